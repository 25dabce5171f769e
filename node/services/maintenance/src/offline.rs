//! Offline commands for data directories and backups: check, verify, restore and recover.

mod damage;
mod download;

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::backup::journal::Journal;
use crate::backup::replay::format_time;
use crate::backup::{
    self, PoisonArgs, ReplayInputs, RestoreAudit, RestoreInputs, SalvageError, SalvagedBackup,
    VerifiedBackup, last_applied_index,
};
use clap::{Args, Parser};
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use meridian_blob_store::{BackupStore, BackupStoreError};
use meridian_core::ids::Actor;
use meridian_core::limits;
use meridian_environment::env::Environment;
use meridian_proto::log::v1 as log;
use meridian_raft::RaftNode;
use meridian_raft::backup::{RestoreError, SeedNode};
use meridian_runtime::blocking::spawn_blocking;
use meridian_runtime::scratch::find_scratch_dir;
use meridian_storage::{StorageError, archive};
use meridian_time::UtcTime;
use meridian_tls::address::parse_address;
use tempfile::TempDir;

use self::damage::{describe_damage, describe_newest_backup, point_to_backup};
use self::download::DownloadedBackup;

/// Maximum length of an operator's name, as elsewhere in the audit log.
const ACTOR_BYTES_MAX: usize = limits::NAME_BYTES_MAX - "operator:".len();
/// The summary's line for a new cluster that replaces its source.
const REPLACEMENT_NOTICE: &str =
    "This cluster replaces the old one, whose nodes stop serving once they hear of it.";
/// The summary's line for a new cluster that leaves its source alone.
const TRIAL_NOTICE: &str = "This is a trial restore, which stops nothing: old nodes that run or \
     return go on serving. After a disaster, restore with --replace-cluster instead.";

/// Verify data and create clusters from it. Only `check-data` works on a running node's directory.
#[derive(Debug, Parser)]
#[command(name = "meridian-node", version)]
pub enum OfflineCommand {
    /// Check that this build can use a data directory, before an upgrade or a rollback
    ///
    /// Changes nothing, and works while a node of another build runs on the directory.
    CheckData {
        /// Data directory of a node
        #[arg(long)]
        data_dir: PathBuf,
    },
    /// Check a backup or a data directory, and describe its contents
    Verify {
        /// A backup, a store of backups for its newest one, or the data directory of a stopped
        /// node. For a data directory, uncommitted log entries are included
        file: PathBuf,
        /// Private key from `meridian backup keygen`, for an encrypted backup
        #[arg(long, value_name = "FILE")]
        identity: Option<PathBuf>,
        /// The flags of `recover`, whose effect is only shown
        #[command(flatten)]
        poison: PoisonArgs,
    },
    /// Create the first node of a new cluster from a backup
    ///
    /// Without --replace-cluster, this is a trial that stops nothing. Nodes of the two clusters
    /// reject each other.
    Restore {
        /// The backup and the place for its attachments
        #[command(flatten)]
        source: RestoreSourceArgs,
        /// The node to create
        #[command(flatten)]
        first: NewClusterArgs,
    },
    /// Create the first node of a new cluster from a surviving node, after permanently losing the
    /// majority, or from the damaged data of the only voter
    ///
    /// Keeps every log entry of that node, committed or not, up to any damage. Data that only the
    /// lost nodes had is gone. Old nodes stop serving once they hear of the new cluster.
    Recover {
        /// Data directory of the surviving node. It is not changed
        #[arg(long)]
        from: PathBuf,
        /// The node to create
        #[command(flatten)]
        first: NewClusterArgs,
        /// Confirm that the majority is permanently lost, and accept losing data that only it had
        #[arg(long)]
        accept_loss: bool,
        /// The entry that stops every node, if any
        #[command(flatten)]
        poison: PoisonArgs,
    },
}

/// The backup of a restore, and the place for its attachments.
#[derive(Debug, Args)]
pub struct RestoreSourceArgs {
    /// A backup, or a directory or s3://BUCKET/PREFIX for its newest backup. For S3 credentials,
    /// see `meridian backup create --help`
    #[arg(long)]
    pub from: PathBuf,
    /// Private key from `meridian backup keygen`, for an encrypted backup
    #[arg(long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
    /// Put the attachments into this directory or s3://BUCKET/PREFIX, the new nodes' --attachments
    #[arg(long, value_name = "LOCATION")]
    pub attachments: Option<PathBuf>,
    /// Restore the chats without their attachments
    #[arg(long, conflicts_with = "attachments")]
    pub skip_attachments: bool,
    /// Replace the backup's cluster, after a disaster: its nodes stop serving once they hear of
    /// the new one. Without this, the restore is a trial that stops nothing
    #[arg(long)]
    pub replace_cluster: bool,
    /// Undo a mistake: leave out the changes of people, accounts and the configuration from this
    /// time on, such as 2026-11-25T14:30Z. From a store, take the last backup before it
    #[arg(long, value_name = "TIME")]
    pub replay_until: Option<Timestamp>,
}

/// The first node of a new cluster.
#[derive(Debug, Args)]
pub struct NewClusterArgs {
    /// Data directory of the new node. Must be empty or not exist
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Id of the new node. To replace a cluster, give the id of one of its members
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub node_id: u64,
    /// Region of the new node
    #[arg(long)]
    pub region: String,
    /// Address at which other nodes reach the new node, as HOST:PORT
    #[arg(long, value_parser = parse_address)]
    pub peer_address: String,
    /// Name of the new cluster. Defaults to the name of the old one
    #[arg(long)]
    pub cluster: Option<String>,
    /// Your name for the audit log. `meridian cluster status` shows it permanently
    #[arg(
        long,
        value_name = "NAME",
        env = "USER",
        default_value = "meridian-node"
    )]
    pub actor: String,
}

/// An error of an offline command.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The loss was not accepted.
    #[error(
        "--accept-loss is missing: recovery discards data that only the lost nodes had, and \
         writes after any damage; if they can come back, start those nodes instead"
    )]
    LossNotAccepted,
    /// The data directory is damaged, but a recovery can use it.
    #[error("{} is damaged, but can be recovered: {content}", dir.display())]
    Damaged {
        /// The directory.
        dir: PathBuf,
        /// The readable part, and the damage.
        content: String,
    },
    /// The damage leaves nothing to recover.
    #[error(
        "{damage}.\nThis data cannot be recovered. Use another node, or else `meridian backup \
         restore`. {backups}"
    )]
    Unreadable {
        /// The damage.
        damage: StorageError,
        /// The newest backup, or the way to find it.
        backups: String,
    },
    /// The chats have attachments, and no place for them was given.
    #[error(
        "--attachments is missing: the chats have attachments ({0}); give the new nodes' \
         attachment store, or --skip-attachments"
    )]
    NoAttachmentStore(usize),
    /// The backup has its chats, but not all of their attachments.
    #[error("{given} has intact chats, but these attachments are missing or damaged: {files}")]
    MissingAttachments {
        /// The backup's location.
        given: String,
        /// The first files, with their chats.
        files: String,
    },
    /// The backup already has the changes that should be left out.
    #[error(
        "--replay-until: {given} is from {at}, so it has the changes up to then; take an earlier \
         backup from `meridian backup list`, or write one with `meridian backup create --at`"
    )]
    BackupTooLate {
        /// The backup's location.
        given: String,
        /// The time of its state.
        at: String,
    },
    /// A flag is wrong.
    #[error("--{flag}: {problem}")]
    Flag {
        /// The flag's name.
        flag: &'static str,
        /// The problem and its fix.
        problem: &'static str,
    },
    /// The first node of a successor has an id that the old nodes do not know.
    #[error(
        "--node-id: node {id} was not a member, so old nodes would ignore it and go on serving; \
         give one of: {members}"
    )]
    NotFormerMember {
        /// The given id.
        id: u64,
        /// The ids of the old cluster's members.
        members: String,
    },
    /// The temporary directory cannot be created.
    #[error("{}: {why}", dir.display())]
    Directory {
        /// The parent directory.
        dir: PathBuf,
        /// The cause.
        why: std::io::Error,
    },
    /// The backup store failed.
    #[error(transparent)]
    Store(#[from] BackupStoreError),
    /// The downloaded backup is invalid.
    #[error("{given}: {why}")]
    InvalidDownload {
        /// The backup's location. The user does not know the temporary file in the cause.
        given: String,
        /// The cause.
        why: RestoreError,
    },
    /// The task panicked or was cancelled.
    #[error("the task failed: {0}")]
    TaskFailed(tokio::task::JoinError),
    /// The file or directory is unusable.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The data directory gives no state.
    #[error(transparent)]
    Salvage(#[from] SalvageError),
}

impl OfflineCommand {
    /// Names of the subcommands.
    pub const NAMES: [&str; 4] = ["check-data", "verify", "restore", "recover"];

    /// Runs the command and returns a summary with the next steps. Removes temporary copies even if
    /// cancelled.
    ///
    /// # Errors
    /// [`OfflineError`].
    pub fn execute(
        self,
        env: Environment,
    ) -> LocalBoxFuture<'static, Result<String, OfflineError>> {
        // The box compiles the commands in this crate, not in each program.
        Box::pin(self.run_command(env))
    }

    async fn run_command(self, env: Environment) -> Result<String, OfflineError> {
        let near = match &self {
            Self::CheckData { .. } | Self::Verify { .. } => find_scratch_dir(),
            Self::Recover {
                accept_loss: false, ..
            } => return Err(OfflineError::LossNotAccepted),
            Self::Restore { first, .. } | Self::Recover { first, .. } => first.temp_parent()?,
        };
        // The parent of a mounted data directory is often read-only.
        let temp_dir =
            create_private_dir(near).or_else(|_| create_private_dir(find_scratch_dir()))?;
        let scratch = temp_dir.path().to_owned();

        match self {
            Self::CheckData { data_dir } => run_blocking(move || check_data(&env, &data_dir)).await,
            Self::Verify { file, poison, .. } if is_data_directory(&file).await => {
                let poison = PoisonArgs {
                    rehearse_at: Some(env.clock.now()),
                    ..poison
                };
                let backups = describe_newest_backup().await;
                run_blocking(move || {
                    verify_directory(&env, &file, &poison, &scratch, &backups)
                        .map_err(|error| point_to_backup(error, &backups))
                })
                .await
            }
            Self::Verify { file, identity, .. } => {
                let download =
                    DownloadedBackup::fetch(&file, identity.as_deref(), None, scratch).await?;
                let files = download.verify_attachments().await?;
                let content = describe_backup(download.backup.header());
                Ok(format!("{} is intact: {content}{files}", download.name))
            }
            Self::Restore { source, first } => restore_cluster(env, source, first, scratch).await,
            Self::Recover {
                from,
                first,
                poison,
                ..
            } => {
                let backups = describe_newest_backup().await;
                run_blocking(move || {
                    recover_cluster(&env, &from, &poison, &first, &scratch, &backups)
                        .map_err(|error| point_to_backup(error, &backups))
                })
                .await
            }
        }
    }
}

/// Creates a temporary directory that only this user can read, because copies contain chats.
fn create_private_dir(parent: PathBuf) -> Result<TempDir, OfflineError> {
    tempfile::Builder::new()
        .prefix("meridian-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(&parent)
        .map_err(|why| OfflineError::Directory { dir: parent, why })
}

/// Runs `work` on another thread, so that a signal can end the command.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, OfflineError> + Send + 'static,
) -> Result<T, OfflineError> {
    let done = spawn_blocking(work).await;
    done.map_err(OfflineError::TaskFailed)?
}

/// True if `path` is a directory without backups.
async fn is_data_directory(path: &Path) -> bool {
    match BackupStore::new(path) {
        Ok(store) if path.is_dir() => store.list().await.unwrap_or_default().is_empty(),
        _ => false,
    }
}

fn check_data(env: &Environment, data: &Path) -> Result<String, OfflineError> {
    if !backup::check_data(&*env.storage, data).map_err(RestoreError::from)? {
        return Ok(format!("{} holds no data", data.display()));
    }
    Ok(format!("this build can use the data in {}", data.display()))
}

fn verify_directory(
    env: &Environment,
    data: &Path,
    poison: &PoisonArgs,
    scratch: &Path,
    backups: &str,
) -> Result<String, OfflineError> {
    let salvaged = salvage_directory(env, data, poison, scratch)?;

    let content = describe_backup(salvaged.file.header()) + &salvaged.warnings;
    match describe_damage(&salvaged, backups) {
        None => Ok(format!("{} is intact: {content}", data.display())),
        Some(damage) => Err(OfflineError::Damaged {
            dir: data.to_owned(),
            content: content + &damage,
        }),
    }
}

/// Makes a backup of a data directory, and checks the archive files that it needs.
fn salvage_directory(
    env: &Environment,
    data: &Path,
    poison: &PoisonArgs,
    scratch: &Path,
) -> Result<SalvagedBackup, OfflineError> {
    let salvaged = backup::salvage(&*env.storage, data, scratch.join("copy"), poison)?;

    let folder = archive::directory_in(data);
    for file in &salvaged.file.header().archive {
        let read = meridian_raft::backup::visit_archive_file(&folder, file, |_, _| Ok(()));
        read.map_err(|error| match error {
            StorageError::Io { path, source } if source.kind() == ErrorKind::NotFound => {
                let what = "it is missing".to_owned();
                RestoreError::from(StorageError::CorruptArchive { path, what })
            }
            other => other.into(),
        })?;
    }
    Ok(salvaged)
}

fn recover_cluster(
    env: &Environment,
    from: &Path,
    poison: &PoisonArgs,
    first: &NewClusterArgs,
    scratch: &Path,
    backups: &str,
) -> Result<String, OfflineError> {
    let salvaged = salvage_directory(env, from, poison, scratch)?;
    let backup = VerifiedBackup::open(salvaged.file.path())?;
    first.check_former_member(backup.header())?;

    let node = first.first_node(backup.header(), env.new_id());
    let audit = RestoreAudit {
        loss_accepted: true,
        ..first.restore_audit(from, true, env.clock.now())
    };
    let archive_folder = &archive::directory_in(from);
    let replayed = backup.replay_journal(&ReplayInputs {
        journal: &Journal::default(),
        archive_folder,
        actor: &audit.actor,
        until: None,
    })?;
    let inputs = RestoreInputs {
        archive_folder,
        erased: &BTreeSet::new(),
        replayed: &replayed,
    };
    backup.restore(&*env.storage, &first.data_dir, &node, &audit, &inputs)?;

    let steps = first.describe_next_steps(backup.header(), &node);
    let damage = describe_damage(&salvaged, backups).map_or_else(String::new, |lines| {
        format!("{lines}\n{} stays as it was.", from.display())
    });
    Ok(format!(
        "{steps}{}{}\n{REPLACEMENT_NOTICE}{damage}",
        salvaged.warnings, replayed.summary
    ))
}

async fn restore_cluster(
    env: Environment,
    source: RestoreSourceArgs,
    first: NewClusterArgs,
    scratch: PathBuf,
) -> Result<String, OfflineError> {
    let identity = source.identity.as_deref();
    let until = source.replay_until;
    let until = until.map(|until| UtcTime::from_millis(until.as_millisecond()));
    let mut download = DownloadedBackup::fetch(&source.from, identity, until, scratch).await?;
    if source.replace_cluster {
        first.check_former_member(download.backup.header())?;
    }
    let metadata = download.backup.header().backup.clone().unwrap_or_default();
    if until.is_some_and(|until| until.as_millis() <= metadata.at_ms) {
        return Err(OfflineError::BackupTooLate {
            given: download.name,
            at: format_time(metadata.at_ms),
        });
    }

    let actor = Actor::new("operator", &first.actor);
    let (download, replayed) = run_blocking(move || {
        let replayed = download.replay_journal(&actor, until)?;
        Ok((download, replayed))
    })
    .await?;

    // The files come first, so that a complete data directory means a complete restore.
    let files = match (&source.attachments, download.files.len()) {
        (_, 0) => String::new(),
        (Some(location), _) => download.restore_attachments(location).await?,
        (None, count) if source.skip_attachments => format!(
            "\nAttachments: {count} skipped. If the new nodes' --attachments lacks them too, create \
             the empty file new.store in it."
        ),
        (None, count) => return Err(OfflineError::NoAttachmentStore(count)),
    };

    let replaces_source = source.replace_cluster;
    run_blocking(move || {
        let backup = &download.backup;
        let node = first.first_node(backup.header(), env.new_id());
        let from = Path::new(&download.name);
        let audit = first.restore_audit(from, replaces_source, env.clock.now());
        let inputs = RestoreInputs {
            archive_folder: &download.folder,
            erased: &download.erased,
            replayed: &replayed,
        };
        backup.restore(&*env.storage, &first.data_dir, &node, &audit, &inputs)?;

        let steps = first.describe_next_steps(backup.header(), &node);
        let replay = &replayed.summary;
        let tokens = backup::RESTORE_NOTICE;
        let effect = if replaces_source {
            REPLACEMENT_NOTICE
        } else {
            TRIAL_NOTICE
        };
        Ok(format!(
            "Restored {}.\n{steps}{files}{replay}\n{tokens}\n{effect}",
            download.name
        ))
    })
    .await
}

fn describe_backup(header: &log::SnapshotHeader) -> String {
    let metadata = header.backup.clone().unwrap_or_default();
    format!(
        "cluster '{}' up to log index {} of term {}, its state {:016x} at {} ms, written by node {}",
        metadata.cluster_id,
        last_applied_index(header),
        header.last_applied.map_or(0, |id| id.term),
        metadata.state_hash,
        metadata.at_ms,
        metadata.node_id
    )
}

impl NewClusterArgs {
    /// Validates the values that are stored permanently.
    fn validate(&self) -> Result<(), OfflineError> {
        let reject = |flag, problem| Err(OfflineError::Flag { flag, problem });
        if !(1..=64).contains(&self.region.len()) {
            return reject("region", "must be 1 to 64 bytes");
        }
        let printable =
            |name: &str| !name.is_empty() && name.bytes().all(|b| (32..127).contains(&b));
        let actor = &self.actor;
        if !(1..=ACTOR_BYTES_MAX).contains(&actor.len()) || actor.contains(char::is_control) {
            return reject(
                "actor",
                "must be 1 to 119 bytes, without control characters",
            );
        }
        match self.cluster.as_deref() {
            Some(name) if !printable(name) => {
                reject("cluster", "must be printable ASCII and not empty")
            }
            _ => Ok(()),
        }
    }

    /// Rejects an id that the old cluster lacks. Its nodes hear of a successor only from members.
    fn check_former_member(&self, header: &log::SnapshotHeader) -> Result<(), OfflineError> {
        let stored = header.membership.clone().unwrap_or_default();
        let nodes = stored.membership.unwrap_or_default().nodes;
        let ids: BTreeSet<u64> = nodes.into_keys().collect();
        if ids.is_empty() || ids.contains(&self.node_id) {
            return Ok(());
        }

        let members: Vec<String> = ids.iter().map(u64::to_string).collect();
        Err(OfflineError::NotFormerMember {
            id: self.node_id,
            members: members.join(", "),
        })
    }

    /// Returns the closest existing ancestor of the data directory, to hold a temporary copy.
    /// Validates the arguments first, so that nothing is copied in vain.
    fn temp_parent(&self) -> Result<PathBuf, OfflineError> {
        self.validate()?;
        backup::ensure_empty(&self.data_dir)?;
        let data = self.data_dir.canonicalize();
        let data = data.or_else(|_| std::path::absolute(&self.data_dir));
        let data = data.unwrap_or_default();
        let near = data.ancestors().skip(1).find(|dir| dir.is_dir());
        Ok(near.map_or_else(std::env::temp_dir, Path::to_owned))
    }

    fn restore_audit(&self, from: &Path, replaces_source: bool, at: UtcTime) -> RestoreAudit {
        RestoreAudit {
            actor: Actor::new("operator", &self.actor),
            from: from.display().to_string(),
            loss_accepted: false,
            replaces_source,
            at,
        }
    }

    fn first_node(&self, header: &log::SnapshotHeader, cluster_uuid: String) -> SeedNode {
        let metadata = header.backup.clone().unwrap_or_default();
        SeedNode {
            cluster_id: self.cluster.clone().unwrap_or(metadata.cluster_id),
            node_id: self.node_id,
            node: RaftNode {
                address: self.peer_address.clone(),
                region: self.region.clone(),
                cluster_uuid,
            },
        }
    }

    fn describe_next_steps(&self, header: &log::SnapshotHeader, first: &SeedNode) -> String {
        let (data, id) = (self.data_dir.display(), self.node_id);
        let (cluster, region) = (&first.cluster_id, &self.region);
        format!(
            "{data} holds node {id} of the new cluster '{cluster}': {}\n\
             Next: meridian-node --node-id {id} --region {region} --cluster {cluster} --data-dir {data} --peer-listen 0.0.0.0:{} --ca FILE --cert FILE --key FILE ...\n\
             then add the others, each on an empty directory: meridian cluster members add-learner, then promote\n\
             Email, bots and hooks start paused. Unless this is a trial, run `meridian deliveries resume`.",
            describe_backup(header),
            self.peer_address
                .rsplit_once(':')
                .map_or("", |(_, port)| port)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_copy_is_private() {
        let parent = tempfile::tempdir().unwrap();
        let room = create_private_dir(parent.path().to_owned()).unwrap();
        let mode = room.path().metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }
}
