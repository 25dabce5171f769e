//! Finds a backup in a store, and reads its state and its parts.

use std::fs::File;
use std::io::{BufReader, Seek as _, Write};
use std::path::{Path, PathBuf};

use futures::TryStreamExt as _;

use crate::directory::io_error;
use crate::encryption::decrypt_file;
use crate::names::BACKUP_EXTENSION;
use crate::thinning::list_takeovers;
use crate::{BackupId, BackupIdentity, BackupPart, BackupStore, BackupStoreError, is_s3_url};

/// Reads one backup, and decrypts it if needed. Its methods block.
pub struct BackupReader {
    store: BackupStore,
    name: String,
    identity: Option<BackupIdentity>,
    /// A private directory for downloads.
    scratch: PathBuf,
    part_folders: Vec<String>,
}

impl BackupReader {
    /// Opens the backup at `location`, or the newest one if `location` is a store. In a store, a
    /// backup from before `before_ms` is preferred.
    ///
    /// # Errors
    /// The store cannot be read, or has no backup that is clearly the newest.
    pub async fn open(
        location: &Path,
        identity: Option<BackupIdentity>,
        scratch: &Path,
        before_ms: Option<i64>,
    ) -> Result<Self, BackupStoreError> {
        let name = location.file_name().unwrap_or_default().to_string_lossy();
        let is_store =
            location.is_dir() || (is_s3_url(location) && !name.ends_with(BACKUP_EXTENSION));
        let parent = location.parent().filter(|parent| *parent != Path::new(""));

        let (store, name) = if is_store {
            let store = BackupStore::new(location)?;
            let name = find_newest(&store, before_ms).await?;
            (store, name)
        } else {
            let store = BackupStore::new(parent.unwrap_or(Path::new(".")))?;
            (store, name.into_owned())
        };
        Ok(Self {
            part_folders: store.list_part_folders().await?,
            store,
            name,
            identity,
            scratch: scratch.to_owned(),
        })
    }

    /// Returns the store that holds the backup.
    pub fn store(&self) -> &BackupStore {
        &self.store
    }

    /// Returns the backup's path or URL.
    pub fn full_name(&self) -> String {
        self.store.full_name(&self.name)
    }

    /// Returns the id in the backup's name, unless it was renamed.
    pub fn id(&self) -> Option<BackupId> {
        BackupId::of_file(&self.name).map(|(id, _)| id)
    }

    /// Copies the backup's state into a new file.
    ///
    /// # Errors
    /// The backup is missing or cannot be decrypted, or the store fails.
    pub async fn download_state(&self, to: &Path) -> Result<(), BackupStoreError> {
        let mut file = File::create(to).map_err(|why| io_error(to, why))?;
        self.read_file(&self.name, &mut file).await
    }

    /// Copies a part into a new file.
    ///
    /// # Errors
    /// The part is missing or cannot be decrypted, or the store fails.
    pub async fn download_part(
        &self,
        part: &BackupPart,
        to: &Path,
    ) -> Result<(), BackupStoreError> {
        let mut file = File::create(to).map_err(|why| io_error(to, why))?;
        self.read_part(part, &mut file).await
    }

    /// Reads a part from the first folder whose copy the private key opens.
    ///
    /// # Errors
    /// [`BackupStoreError::MissingPart`], the part is damaged, or the store fails.
    pub async fn read_part(
        &self,
        part: &BackupPart,
        output: &mut impl Write,
    ) -> Result<(), BackupStoreError> {
        for folder in &self.part_folders {
            match self.read_file(&format!("{folder}/{part}"), output).await {
                // These errors come before any output.
                Err(
                    BackupStoreError::Missing(_)
                    | BackupStoreError::KeyRequired(_)
                    | BackupStoreError::WrongKey(_),
                ) => {}
                other => return other,
            }
        }

        Err(BackupStoreError::MissingPart {
            place: self.store.full_name(""),
            part: part.to_string(),
        })
    }

    pub(crate) async fn read_file(
        &self,
        key: &str,
        output: &mut impl Write,
    ) -> Result<(), BackupStoreError> {
        let place = self.store.full_name(key);
        let Some(mut content) = self.store.blobs.open_blob(key).await? else {
            return Err(BackupStoreError::Missing(place));
        };

        let scratch = &self.scratch;
        let mut copy = tempfile::tempfile_in(scratch).map_err(|why| io_error(scratch, why))?;
        while let Some(chunk) = content
            .try_next()
            .await
            .map_err(|why| self.store.file_error(key, why))?
        {
            copy.write_all(&chunk)
                .map_err(|why| io_error(scratch, why))?;
        }
        copy.rewind().map_err(|why| io_error(scratch, why))?;

        decrypt_file(BufReader::new(copy), self.identity.as_ref(), &place, output)
    }
}

/// Returns the name of the newest backup. It never guesses: after a disaster, the newest one may be
/// that of an empty cluster that was started by mistake.
async fn find_newest(
    store: &BackupStore,
    before_ms: Option<i64>,
) -> Result<String, BackupStoreError> {
    let mut backups = store.list().await?;
    if let Some(before_ms) = before_ms {
        // Without an earlier backup, the oldest stays, so that the caller can name its time.
        let earlier = backups.partition_point(|backup| backup.taken_ms() < before_ms);
        backups.truncate(earlier.max(1));
    }

    let named = backups
        .iter()
        .filter_map(|backup| Some((&backup.file.key, backup.id.as_ref()?)));
    let named: Vec<(&String, &BackupId)> = named.collect();
    let Some(&(_, last)) = named.last() else {
        return Err(BackupStoreError::Empty(store.full_name("")));
    };

    // Within one cluster, the log index orders backups better than any clock.
    let own = named.iter().filter(|(_, id)| id.lineage == last.lineage);
    let &(name, newest) = own
        .max_by_key(|(_, id)| id.log_index)
        .ok_or_else(|| BackupStoreError::Empty(store.full_name("")))?;
    let rival = named
        .iter()
        .rfind(|(_, id)| id.cluster != newest.cluster || id.log_index > newest.log_index);
    let takeovers = list_takeovers(&backups);
    let displaced = takeovers.first().map(|takeover| &takeover.before.file.key);

    match rival.map(|&(other, _)| other).or(displaced) {
        None => Ok(name.clone()),
        Some(other) => Err(BackupStoreError::Ambiguous {
            newest: store.full_name(name),
            other: store.full_name(other),
        }),
    }
}
