//! Keeps a node from taking another directory for its store.
//!
//! # Problem
//! A share that is not mounted looks like an empty store. Writes to it succeed, and disappear when
//! the share returns. Reads and listings say that no file exists.
//!
//! # Idea
//! An empty file with a random name, `ID.store`, identifies a store. A guarded store looks for that
//! file around each access, and fails without it. It keeps no verdict, so it works again as soon as
//! the file is back. The name is the identity, so nodes that create one at once do not conflict.

use std::sync::Mutex;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::directory::allow_missing;
use crate::{BackupStore, BackupStoreError, BlobStore, StoreBackend};

const IDENTITY_EXTENSION: &str = ".store";
/// Time for which a bucket's check holds. No mount can hide a bucket, and each check is a request.
const BUCKET_CHECK_LIFETIME: Duration = Duration::from_secs(10);

/// The identity that a store must have.
#[derive(Debug, Default)]
pub(crate) struct IdentityGuard {
    identity: OnceCell<String>,
    bucket_checked_at: Mutex<Option<Instant>>,
}

impl BlobStore {
    /// Makes the store fail unless it has the identity that [`BlobStore::learn_identity`] gives.
    pub fn with_guard(self) -> Self {
        Self(self.0, Some(IdentityGuard::default()))
    }

    /// Runs `find` to get the identity that the guard requires, unless it is known.
    ///
    /// # Errors
    /// The error of `find`.
    pub async fn learn_identity<E>(
        &self,
        find: impl Future<Output = Result<String, E>>,
    ) -> Result<(), E> {
        match &self.1 {
            Some(guard) => guard.identity.get_or_try_init(|| find).await.map(drop),
            None => Ok(()),
        }
    }

    /// Returns an identity that the store has, if any.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn find_identity(&self) -> Result<Option<String>, BackupStoreError> {
        let mut names = self.list_folder("").await?;
        names.retain(|name| name.ends_with(IDENTITY_EXTENSION) && !name.contains(' '));
        Ok(names.into_iter().min())
    }

    /// Gives the store an identity, and returns it. `nonce` must be unique, and fit a file's name.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn create_identity(&self, nonce: &str) -> Result<String, BackupStoreError> {
        let identity = format!("{nonce}{IDENTITY_EXTENSION}");
        self.put_blob(&identity, Vec::new()).await?;
        Ok(identity)
    }

    /// Checks that a guarded store has its identity.
    ///
    /// # Errors
    /// [`BackupStoreError::WrongStore`], [`BackupStoreError::Unidentified`], or any of the store.
    pub async fn check_identity(&self) -> Result<(), BackupStoreError> {
        let Some(guard) = &self.1 else {
            return Ok(());
        };
        let identity = guard.identity.get().ok_or(BackupStoreError::Unidentified)?;

        let checked_at = *guard.bucket_checked_at.lock().expect("no holder panics");
        if checked_at.is_some_and(|at| at.elapsed() < BUCKET_CHECK_LIFETIME) {
            return Ok(());
        }

        if self.open_unchecked(identity).await?.is_none() {
            return Err(BackupStoreError::WrongStore(self.full_name(identity)));
        }
        if let StoreBackend::Store(_) = self.0 {
            *guard.bucket_checked_at.lock().expect("no holder panics") = Some(Instant::now());
        }
        Ok(())
    }

    /// Returns true if a folder holds nothing. It reads only the start of the listing.
    ///
    /// # Errors
    /// Any error of the store.
    pub async fn is_folder_empty(&self, key: &str) -> Result<bool, BackupStoreError> {
        match &self.0 {
            StoreBackend::Directory(directory) => {
                let path = directory.path(key);
                let first = async { tokio::fs::read_dir(&path).await?.next_entry().await };
                Ok(allow_missing(&path, first.await)?.flatten().is_none())
            }
            StoreBackend::Store(store) => {
                let path = store.resolve_key(key);
                let mut listed = object_store::ObjectStore::list(&store.s3, Some(&path));
                let first = listed.next().await.transpose();
                Ok(first.map_err(|e| store.convert_error(&path, &e))?.is_none())
            }
        }
    }
}

impl BackupStore {
    /// Guards the store like [`BlobStore::with_guard`].
    pub fn with_guard(mut self) -> Self {
        self.blobs = self.blobs.with_guard();
        self
    }

    /// Returns the store's files.
    pub fn blobs(&self) -> &BlobStore {
        &self.blobs
    }
}
