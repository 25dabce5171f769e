//! Replays the [journal](super::journal) on a backup, so that a restore gives nothing back that
//! was taken away.
//!
//! The journal says which access is left, and the replay changes the backup until it grants the
//! same. It uses the core's commands where they exist, so that the consequences are the usual ones.
//! It adds no agent, queue or key, because the journal does not describe those.

mod chats;
mod credentials;
mod staff;
mod workspace;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId};
use meridian_core::limits::AUDIT_BYTES_MAX;
use meridian_core::state::{Entity, EntityKey, State};
use meridian_engine::convert::{CodecError, entity, history};
use meridian_engine::replica::encode_records;
use meridian_raft::backup::{RestoreError, StateRecord};
use meridian_time::UtcTime;

use super::attachments::SentFile;
use super::erasure::apply_offline;
use super::journal::Journal;
use super::pause::read_state;
use super::{VerifiedBackup, last_applied_index};

/// The inputs of a replay, other than the backup.
pub struct ReplayInputs<'a> {
    /// The store's journal.
    pub journal: &'a Journal,
    /// The folder that holds the backup's archive files.
    pub archive_folder: &'a Path,
    /// The operator, for the audit log.
    pub actor: &'a Actor,
    /// Changes of the configuration and of accounts from this time on are left out.
    pub until: Option<UtcTime>,
}

/// A backup's content after a replay.
#[derive(Clone, Default)]
pub struct ReplayedBackup {
    pub(super) state: Vec<StateRecord>,
    /// The rows to add to the history, or to replace there.
    pub(super) history: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(super) removed_nodes: Vec<u64>,
    /// The files of removed messages and of erased email, each by its chat and its id.
    removed_files: BTreeSet<(ChatId, String)>,
    /// The lines for the operator.
    pub summary: String,
}

impl ReplayedBackup {
    /// Returns true unless the file's message or email is gone.
    pub fn keeps_file(&self, file: &SentFile) -> bool {
        let key = (file.chat.clone(), file.id.clone());
        !self.removed_files.contains(&key)
    }
}

/// A replay in progress.
#[derive(Clone)]
struct Replay<'a> {
    state: State,
    actor: &'a Actor,
    result: ReplayedBackup,
    /// The changes so far, for the summary.
    lines: Vec<String>,
}

impl Replay<'_> {
    /// Applies a command. A rejection must not stop the restore, so the summary warns of it.
    fn apply(&mut self, command: Command) -> bool {
        let name = command.name();
        let outcome = apply_offline(&mut self.state, self.actor, command);
        let rows = history::encode_outcome(&outcome);
        self.result.history.extend(rows);

        if let Err(reject) = &outcome.result {
            let warning = format!("WARNING: {name} failed, so repeat it yourself: {reject}");
            self.lines.push(warning);
        }
        outcome.result.is_ok()
    }

    /// Replaces or removes entities that no command can set.
    fn set_entities(&mut self, changed: Vec<(EntityKey, Option<Entity>)>) {
        if changed.is_empty() {
            return;
        }

        let keys = self.state.keys().into_iter();
        let mut entities: BTreeMap<_, _> = keys
            .map(|key| (key.clone(), self.state.entity(&key)))
            .collect();
        entities.extend(changed);
        self.state = State::restore(entities.into_values().flatten());
    }

    /// Notes a change in the summary and in the audit log.
    fn report(&mut self, line: String) {
        let mut what = format!("replayed after a restore: {line}");
        what.truncate(what.floor_char_boundary(AUDIT_BYTES_MAX));
        self.apply(Command::Record { what });
        self.lines.push(line);
    }
}

impl VerifiedBackup {
    /// Replays a journal on the backup's content, without changing the backup.
    ///
    /// # Errors
    /// The backup cannot be read, or a newer build wrote the journal.
    pub fn replay_journal(&self, inputs: &ReplayInputs) -> Result<ReplayedBackup, RestoreError> {
        let journal = inputs.journal;
        let records = read_state(&self.file)?;
        let entities = records.iter().map(|(_, value)| entity::decode(value));
        let mut replay = Replay {
            state: State::restore(entities.flatten()),
            actor: inputs.actor,
            result: ReplayedBackup::default(),
            lines: Vec::new(),
        };

        let rows = chats::read_rows(&self.file, inputs.archive_folder, &journal.entries)?;
        let skipped = replay.replay_all(inputs, rows, self.list_removed_nodes());
        let skipped = skipped.map_err(|error| RestoreError::Invalid {
            path: "the journal".into(),
            what: error.to_string(),
        })?;

        let backup_index = last_applied_index(self.header());
        let summary = describe_replay(&replay, journal, &skipped, backup_index);
        let is_unchanged = journal.newest.is_none() && journal.credentials.is_none();
        Ok(ReplayedBackup {
            // A recovery from a bug must not depend on more code than it has to.
            state: if is_unchanged {
                records
            } else {
                encode_records(&replay.state).collect()
            },
            summary,
            ..replay.result
        })
    }

    fn list_removed_nodes(&self) -> &[u64] {
        let membership = self.header().membership.as_ref();
        membership.map_or(&[], |stored| &stored.removed)
    }
}

impl Replay<'_> {
    /// Replays everything. Returns the changes that `inputs.until` has left out.
    fn replay_all(
        &mut self,
        inputs: &ReplayInputs,
        rows: chats::ChatRows,
        removed_before: &[u64],
    ) -> Result<Vec<String>, CodecError> {
        let Journal {
            newest,
            credentials,
            entries,
        } = inputs.journal;

        let is_wanted = |at| inputs.until.is_none_or(|until| at < until.as_millis());
        let wanted = entries.iter().take_while(|entry| is_wanted(entry.at));
        let (wanted, unwanted) = entries.split_at(wanted.count());
        self.replay_staff(wanted)?;

        let mut skipped = Vec::new();
        if !unwanted.is_empty() {
            let mut trial = self.clone();
            trial.replay_staff(unwanted)?;
            skipped = trial.lines.split_off(self.lines.len());
            // Each line begins with its time, so the changes after the mistake come last.
            skipped.sort();
        }

        if let Some(list) = credentials {
            self.replay_credentials(list);
        }
        self.replay_revoked_sessions(entries)?;
        self.replay_chats(entries, rows)?;
        if let Some(file) = newest {
            self.replay_token_keys(file);
            self.replay_blocks(file)?;
            self.replay_removed_nodes(file, removed_before);
        }
        Ok(skipped)
    }
}

fn describe_replay(
    replay: &Replay,
    journal: &Journal,
    skipped: &[String],
    backup_index: u64,
) -> String {
    let indent = |lines: &[String]| -> String {
        let lines = lines.iter();
        lines.flat_map(|line| ["\n  ", line.as_str()]).collect()
    };

    let mut summary = String::new();
    if !replay.lines.is_empty() {
        summary += &format!("\nReplayed after the backup:{}", indent(&replay.lines));
    }
    if !skipped.is_empty() {
        summary += &format!(
            "\nNot replayed, because of --replay-until. Repeat those that were no mistake:{}",
            indent(skipped)
        );
    }

    let keys: Vec<_> = replay.state.keyring().api_keys().keys().cloned().collect();
    if !keys.is_empty() {
        let names = keys.join(", ");
        summary += &format!("\nThese API keys work in the new cluster: {names}.");
    }

    summary += &match &journal.newest {
        Some(file) => format!(
            "\nThe journal ends at {}, log index {}. If you ended access or removed data after \
             that, do it again.",
            format_time(file.at),
            file.index
        ),
        None => format!(
            "\nWARNING: no journal tells of the time after log index {backup_index}. If you ended \
             access, revoked a certificate or removed data after it, do that again as soon as the \
             node runs."
        ),
    };
    summary
}

/// Formats a time in whole seconds, as `--replay-until` takes it.
pub(crate) fn format_time(at_ms: i64) -> String {
    let at = Timestamp::from_millisecond(at_ms).unwrap_or_default();
    format!("{at:.0}")
}
