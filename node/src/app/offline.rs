//! Offline commands for data directories and backups: verify, restore and recover.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use clap::{Args, Parser};
use meridian_blob_store::{BackupStore, BackupStoreError, download, is_s3_url};
use meridian_proto::log::v1 as log;
use meridian_raft::RaftNode;
use meridian_raft::backup::{RestoreError, SeedNode};
use meridian_routing::ids::{ChatId, Millis};
use meridian_routing::limits;
use meridian_runtime::blocking::spawn_blocking;
use meridian_storage::Storage;
use meridian_tls::address::parse_address;
use tempfile::TempDir;

use crate::base::env::Environment;
use crate::ops::backup::{self, RestoreAudit, VerifiedBackup, last_applied_index};

/// Maximum length of an operator's name, as elsewhere in the audit log.
const ACTOR_BYTES_MAX: usize = limits::NAME_BYTES_MAX - "operator:".len();

/// Verify backups and create clusters from them. No node may be running on the given directories.
#[derive(Debug, Parser)]
#[command(name = "meridian-node", version)]
pub enum OfflineCommand {
    /// Check a backup or a data directory, and describe its contents
    Verify {
        /// Backup file, s3://BUCKET/KEY (see `meridian backup create --help`), or the data
        /// directory of a stopped node. For a directory, uncommitted log entries are included
        file: PathBuf,
    },
    /// Create the first node of a new cluster from a backup
    ///
    /// The original cluster is not changed. Nodes of the two clusters reject each other.
    Restore {
        /// Backup file, or s3://BUCKET/KEY with credentials from the environment (see
        /// `meridian backup create --help`)
        #[arg(long)]
        from: PathBuf,
        /// The node to create
        #[command(flatten)]
        first: NewClusterArgs,
    },
    /// Create the first node of a new cluster from a surviving node, after permanently losing the
    /// majority
    ///
    /// Keeps every log entry of that node, committed or not. Data that only the lost nodes had is
    /// gone. Never start the old nodes again. Old and new nodes reject each other.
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
    },
}

/// The first node of a new cluster.
#[derive(Debug, Args)]
pub struct NewClusterArgs {
    /// Data directory of the new node. Must be empty or not exist
    #[arg(long)]
    pub data_dir: PathBuf,
    /// Id of the new node, 1 or higher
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
        "--accept-loss is missing: recovery discards data that only the lost nodes had; if they \
         can come back, start those nodes instead"
    )]
    LossNotAccepted,
    /// A flag is wrong.
    #[error("--{flag}: {problem}")]
    Flag {
        /// The flag's name.
        flag: &'static str,
        /// The problem and its fix.
        problem: &'static str,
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
    #[error("{}: {why}", given.display())]
    InvalidDownload {
        /// The backup's location as given.
        given: PathBuf,
        /// The cause.
        why: RestoreError,
    },
    /// The task panicked or was cancelled.
    #[error("the task failed: {0}")]
    TaskFailed(tokio::task::JoinError),
    /// The file or directory is unusable.
    #[error(transparent)]
    Restore(#[from] RestoreError),
}

/// A backup to be read.
struct BackupInput {
    /// The location as given.
    given: PathBuf,
    /// The local file.
    local: PathBuf,
}

impl BackupInput {
    /// Reads and verifies the backup.
    fn open(&self) -> Result<VerifiedBackup, OfflineError> {
        VerifiedBackup::open(&self.local).map_err(|e| self.add_context(e))
    }

    /// Adds the given location to an error, because the user does not know the temporary file.
    fn add_context(&self, why: RestoreError) -> OfflineError {
        match self.local == self.given {
            true => why.into(),
            false => OfflineError::InvalidDownload {
                given: self.given.clone(),
                why,
            },
        }
    }
}

impl OfflineCommand {
    /// Names of the subcommands.
    pub const NAMES: [&str; 3] = ["verify", "restore", "recover"];

    /// Runs the command and returns a summary with the next steps. Removes temporary copies even if
    /// cancelled.
    ///
    /// # Errors
    /// [`OfflineError`].
    pub async fn execute(self, env: Environment) -> Result<String, OfflineError> {
        let (local, _temp_dir) = self.prepare_local_copy().await?;
        let now = env.clock.now();
        let listed = match &self {
            // A missing backup has its own error.
            Self::Restore { from, .. } if local.is_file() => {
                BackupStore::of_backup(from)?.read_erased_chats().await?
            }
            _ => BTreeSet::new(),
        };
        let erased = listed.into_iter().map(ChatId::from).collect();
        let work = spawn_blocking(move || {
            self.run_blocking(&*env.storage, env.new_id(), now, local, erased)
        });
        // Dropping `_temp_dir` afterwards removes the copy.
        work.await.map_err(OfflineError::TaskFailed)?
    }

    /// Returns the local path of the backup, downloading it if needed, or a path for a salvaged
    /// copy.
    ///
    /// Copies contain chats, so they go into a private temporary directory, which is returned too.
    async fn prepare_local_copy(&self) -> Result<(PathBuf, Option<TempDir>), OfflineError> {
        let (from, parent, is_salvage) = match self {
            Self::Verify { file } => (file, std::env::temp_dir(), file.is_dir()),
            Self::Restore { from, first } => (from, first.temp_parent()?, false),
            Self::Recover {
                accept_loss: false, ..
            } => return Err(OfflineError::LossNotAccepted),
            Self::Recover { from, first, .. } => (from, first.temp_parent()?, true),
        };
        let stored = !is_salvage && is_s3_url(from);
        if !is_salvage && !stored {
            return Ok((from.clone(), None));
        }
        let temp_dir = tempfile::Builder::new()
            .prefix("meridian-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent);
        let temp_dir = temp_dir.map_err(|why| OfflineError::Directory { dir: parent, why })?;
        let local = temp_dir.path().join("copy");
        if stored {
            download(from, &local).await?;
        }
        Ok((local, Some(temp_dir)))
    }

    /// Runs the command on the `local` file. Blocks. `cluster_uuid` identifies the new cluster.
    fn run_blocking(
        self,
        storage: &dyn Storage,
        cluster_uuid: String,
        now: Millis,
        local: PathBuf,
        erased: BTreeSet<ChatId>,
    ) -> Result<String, OfflineError> {
        match self {
            Self::Verify { file } if file.is_dir() => {
                let salvaged = backup::salvage(storage, &file, local)?;
                Ok(format!(
                    "{} is intact: {}",
                    file.display(),
                    describe_backup(salvaged.header())
                ))
            }
            Self::Verify { file } => {
                let source = BackupInput { given: file, local };
                let backup = source.open()?;
                Ok(format!(
                    "{} is intact: {}",
                    source.given.display(),
                    describe_backup(backup.header())
                ))
            }
            Self::Restore { from, first } => {
                let source = BackupInput { given: from, local };
                let backup = source.open()?;
                let audit = first.restore_audit(&source.given, false, now);
                let node = first.first_node(backup.header(), cluster_uuid);
                backup
                    .restore(storage, &first.data_dir, &node, &audit, erased)
                    .map_err(|e| source.add_context(e))?;
                Ok(first.describe_next_steps(backup.header(), &node))
            }
            Self::Recover {
                from,
                first,
                accept_loss,
            } => {
                let salvaged = backup::salvage(storage, &from, local)?;
                let backup = VerifiedBackup::open(salvaged.path())?;
                let node = first.first_node(backup.header(), cluster_uuid);
                let audit = first.restore_audit(&from, accept_loss, now);
                backup.restore(storage, &first.data_dir, &node, &audit, erased)?;
                Ok(first.describe_next_steps(backup.header(), &node))
            }
        }
    }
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

    fn restore_audit(&self, from: &Path, loss_accepted: bool, at: Millis) -> RestoreAudit {
        RestoreAudit {
            actor: format!("operator:{}", self.actor),
            from: from.display().to_string(),
            loss_accepted,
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
             then add the others, each on an empty directory: meridian cluster members add-learner, then promote",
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

    #[tokio::test]
    async fn temporary_copy_is_private() {
        let left = tempfile::tempdir().unwrap();
        let file = left.path().to_owned();
        let (here, room) = OfflineCommand::Verify { file }
            .prepare_local_copy()
            .await
            .unwrap();
        let room = room.unwrap();
        assert_eq!(here.parent(), Some(room.path()));
        let mode = room.path().metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }
}
