//! Keeps the bug in a discarded log entry from stopping the recovered cluster too.
//!
//! The entry is gone, but its cause is not: a client retries its request, and a timer stays due.
//! So the recovered state refuses that request, or lacks the chat that the operator has set aside.
//! Every recovery also ends all sessions, which removes the agents' timers.
//! These edits are made once, offline, and reach the other nodes as part of the state.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use meridian_core::behaviour::admin::recovery::{ClosingCode, SET_ASIDE_TAG};
use meridian_core::command::{Command, StampedCommand};
use meridian_core::ids::{Actor, ChatId};
use meridian_core::state::State;
use meridian_engine::RULES;
use meridian_engine::apply_watch::STUCK_AFTER;
use meridian_engine::convert::{command, history};
use meridian_engine::refusal::list_fingerprints;
use meridian_raft::backup::OfflineStore;
use meridian_time::{Millis, UtcTime};

use super::erasure::apply_offline;
use super::rehearsal::{
    EntryFault, RehearsedState, SalvageError, rehearse_command, rehearse_log, run_guarded,
};

/// The time from now whose timers a rehearsal fires.
const LOOKAHEAD_MS: Millis = Millis::from_mins(30);
/// Maximum ticks for those timers. Timers that are close together share one.
const LOOKAHEAD_TICKS_MAX: i64 = 2_000;
/// The actor of the audit records. The cluster's origin names the operator.
const ACTOR: &str = "recovery";

/// The handling of a log entry that crashes every node, or never finishes.
#[derive(Clone, Debug, Default, Args)]
pub struct PoisonArgs {
    /// For a data directory: discard this log entry and all later ones, because it stops every
    /// node. The new cluster refuses its request
    #[arg(long, value_name = "INDEX")]
    pub before_index: Option<u64>,
    /// Close this chat and keep its transcript, because its timer stops every node; repeatable
    #[arg(long, value_name = "CHAT", requires = "before_index")]
    pub set_aside: Vec<String>,
    /// Give up on a log entry after this much processor time [default: 5]
    #[arg(
        long,
        value_name = "SECONDS",
        env = "MERIDIAN_ENTRY_SECONDS_MAX",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub entry_seconds_max: Option<u64>,
    /// The present time, if this is only a rehearsal. It then also tries the entry and the timers.
    #[arg(skip)]
    pub rehearse_at: Option<UtcTime>,
}

/// Returns the state that a recovery starts from, and the summary's lines about it.
pub(super) fn prepare_state(
    store: &mut OfflineStore,
    args: &PoisonArgs,
) -> Result<(RehearsedState, String), SalvageError> {
    let seconds = args.entry_seconds_max;
    let limit = seconds.map_or(STUCK_AFTER, Duration::from_secs);
    let (entry, summary) = match args.before_index {
        Some(index) => discard_entries(store, index)?,
        // A plain `verify` describes the data as it is.
        None if args.rehearse_at.is_some() => {
            return Ok((rehearse_log(store, limit)?, String::new()));
        }
        None => (None, String::new()),
    };

    let mut recovery = PoisonRecovery {
        kept: rehearse_log(store, limit)?,
        limit,
        summary,
    };
    let chats = Vec::from_iter(args.set_aside.iter().map(|id| ChatId::from(id.as_str())));
    if !chats.is_empty() {
        recovery.set_aside(&chats)?;
    }
    let with_sessions = recovery.kept.state.clone();
    recovery.end_sessions();
    if let Some(entry) = entry {
        recovery.prevent_repeat(&entry, with_sessions, args);
    }
    Ok((recovery.kept, recovery.summary))
}

/// Makes `store` ignore the entries from `first` on. Returns the command of that entry, if it has a
/// readable one, and the summary's line.
fn discard_entries(
    store: &mut OfflineStore,
    first: u64,
) -> Result<(Option<StampedCommand>, String), SalvageError> {
    let last = store.last_log_id().index;
    let mut entry = None;
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    store.visit_unapplied(RULES, &mut |index, bytes| {
        if index == first {
            entry = command::decode(index, bytes).ok();
        }
        if index >= first {
            *counts.entry(command::decode_name(bytes)).or_default() += 1;
        }
    })?;
    store.stop_before(first)?;

    let counts = counts.iter().map(|(name, count)| format!("{count} {name}"));
    let line = format!(
        "\nDiscarded: log entries {first} to {last}, with these commands: {}.",
        Vec::from_iter(counts).join(", ")
    );
    Ok((entry.map(|(stamped, _)| stamped), line))
}

/// The state before the discarded entry, while it is being edited.
struct PoisonRecovery {
    kept: RehearsedState,
    /// The processor time that one entry may use.
    limit: Duration,
    summary: String,
}

impl PoisonRecovery {
    fn set_aside(&mut self, chats: &[ChatId]) -> Result<(), SalvageError> {
        let known = self.kept.state.chats();
        let is_unknown = |id: &&ChatId| known.get(*id).is_none_or(|chat| chat.assist.is_some());
        if let Some(unknown) = chats.iter().find(is_unknown) {
            return Err(SalvageError::UnknownChat(unknown.clone()));
        }

        let attempt = |code| {
            let (mut state, chats) = (self.kept.state.clone(), chats.to_vec());
            run_guarded("set-aside".to_owned(), self.limit, move || {
                let outcome = state.set_chats_aside(&chats, code);
                let history = history::encode_outcome(&outcome).collect();
                RehearsedState { state, history }
            })
        };
        // Many timers close their chat, so the bug may be in the code that does that.
        let edited = attempt(ClosingCode::Ordinary).or_else(|_| attempt(ClosingCode::Minimal));
        let edited = edited.map_err(SalvageError::SetAside)?;
        self.kept.state = edited.state;
        self.kept.history.extend(edited.history);

        for chat in chats {
            self.append_audit_record(format!("set chat '{chat}' aside"));
            self.summary += &format!(
                "\nSet aside: chat '{chat}' is closed, and its unsent answers are dropped. Ask a \
                 supervisor to follow it up. The desk's search finds it and its transcript by the \
                 tag '{SET_ASIDE_TAG}'."
            );
        }
        Ok(())
    }

    /// Ends all sessions. It keeps them if that hits a bug too, because a fixed build can still use
    /// the recovered data.
    fn end_sessions(&mut self) {
        let mut state = self.kept.state.clone();
        let ended = run_guarded("end-sessions".to_owned(), self.limit, move || {
            let history = Vec::from_iter(history::encode_outcome(&state.end_all_sessions()));
            (state, history)
        });

        match ended {
            Ok((state, history)) => {
                self.kept.state = state;
                self.kept.history.extend(history);
            }
            Err(effect) => {
                self.summary += &format!(
                    "\nWARNING: the agents keep their sessions, because ending them {effect}. \
                     Start the node on the previous or a fixed build."
                );
            }
        }
    }

    /// Refuses the entry's request, unless setting chats aside has cured it. A rehearsal also warns
    /// of an entry that is sound, and of timers that still fail.
    ///
    /// The entry runs on `with_sessions`, because an agent's command would otherwise be fenced
    /// before it reaches the bug.
    fn prevent_repeat(&mut self, entry: &StampedCommand, with_sessions: State, args: &PoisonArgs) {
        let has_set_aside = !args.set_aside.is_empty();
        // The bug may overflow the stack or use up the memory, which no guard survives. So a plain
        // recovery does not run the entry.
        if !has_set_aside && args.rehearse_at.is_none() {
            return self.refuse_request(entry);
        }

        let fault = rehearse_command(with_sessions, entry.clone(), self.limit).err();
        if !has_set_aside || fault.as_deref().is_some_and(EntryFault::is_in_command) {
            self.refuse_request(entry);
        }
        match fault {
            Some(fault) if !fault.is_in_command() => {
                // The timer may have ended with its session.
                let state = self.kept.state.clone();
                if let Err(fault) = rehearse_command(state, entry.clone(), self.limit) {
                    return self.add_warning("the new cluster would stop at once", &fault);
                }
            }
            None if !has_set_aside => {
                self.summary += &format!(
                    "\nWARNING: log entry {} applies without a fault here. Discard it only if \
                     every node names it.",
                    entry.index
                );
            }
            _ => {}
        }

        if let Some(now) = args.rehearse_at
            && let Err(fault) = fire_next_timers(self.kept.state.clone(), now, self.limit)
        {
            self.add_warning("the new cluster may stop within minutes", &fault);
        }
    }

    fn refuse_request(&mut self, entry: &StampedCommand) {
        let (index, kind) = (entry.index, entry.command.name());
        let fingerprints = list_fingerprints(entry);
        if fingerprints.is_empty() {
            return;
        }

        self.kept.state.refuse_commands(&fingerprints, RULES.0);
        self.append_audit_record(format!("refused the request of log entry {index} ({kind})"));
        self.summary += &format!(
            "\nRefused: the new cluster rejects the request of log entry {index} ({kind}), until \
             it runs a build with other rules."
        );

        let chats = self.kept.state.chats();
        let named = entry.command.find_named_chat();
        if let Some(chat) = named.filter(|id| chats.contains_key(*id)) {
            self.summary += &format!(" It concerns chat '{chat}'.");
        }
    }

    fn add_warning(&mut self, consequence: &str, fault: &EntryFault) {
        let flag = fault.suggest_flag();
        let cure = match flag.trim_start() {
            "" => "Leave out --set-aside, and start it on the previous or a fixed build".to_owned(),
            flag => format!("Add `{flag}`"),
        };
        self.summary += &format!("\nWARNING: on this build, {consequence}: {fault}. {cure}.");
    }

    fn append_audit_record(&mut self, what: String) {
        let record = Command::Record { what };
        let outcome = apply_offline(&mut self.kept.state, &Actor::from(ACTOR), record);
        self.kept.history.extend(history::encode_outcome(&outcome));
    }
}

/// Fires the timers until [`LOOKAHEAD_MS`] after `now`, as if nobody acted. A bug in one chat's
/// timer is often in that of others too.
fn fire_next_timers(
    mut state: State,
    now: UtcTime,
    limit: Duration,
) -> Result<(), Box<EntryFault>> {
    let until = state.meta().now.max(now) + LOOKAHEAD_MS;
    let step = (until - state.meta().now) / LOOKAHEAD_TICKS_MAX;

    while let Some(due) = state.next_deadline() {
        let meta = state.meta();
        let at = due.max(meta.now + step);
        if at > until {
            break;
        }

        let tick = StampedCommand::new(meta.index + 1, meta.stamp_of(at), ACTOR, Command::Tick);
        state = rehearse_command(state, tick, limit)?.state;
    }
    Ok(())
}
