//! Backups in a store that speaks the S3 protocol.

use std::error::Error as _;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::HttpError;
use object_store::path::Path;
use object_store::{
    BackoffConfig, ClientOptions, Error, MultipartUpload, ObjectStore as _, ObjectStoreExt as _,
    PutMode, RetryConfig,
};

use crate::settings::S3Settings;
use crate::{
    BackupDigest, BackupStoreError, DigestBuilder, ExistingBackup, StoredBackup, parse_log_index,
};

/// Part size in bytes; S3 requires at least 5 MiB. Backups up to this size use a single request.
const PART_BYTES: u64 = 8 << 20;

/// Maximum number of parts in an S3 upload.
const PARTS_MAX: u64 = 10_000;

/// Timeout for a silent store. One part must upload within this time.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Time limit for retries after network or server errors.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of retries.
const RETRIES: usize = 4;

/// A prefix or object in an S3 bucket.
#[derive(Debug)]
pub(crate) struct S3Store {
    pub(crate) s3: AmazonS3,
    bucket: String,
    /// A prefix, or the key of one object.
    path: Path,
    endpoint: String,
}

/// An upload in progress. The object is invisible until it is complete.
pub(crate) struct S3Upload<'a> {
    store: &'a S3Store,
    path: Path,
    expected: BackupDigest,
    part_bytes: usize,
    buffer: Vec<u8>,
    /// `None` for a single-request upload.
    upload: Option<Box<dyn MultipartUpload>>,
}

impl S3Store {
    /// Parses `s3://BUCKET/PATH` and configures the client from the environment.
    pub(crate) fn from_url(given: &str) -> Result<Self, BackupStoreError> {
        let wrong = |problem: String| BackupStoreError::Address {
            given: given.to_owned(),
            problem,
        };
        let rest = given.strip_prefix("s3://").unwrap_or_default();
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let named = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if bucket.is_empty() || !bucket.chars().all(named) {
            return Err(wrong("names no bucket: give s3://BUCKET/PREFIX".to_owned()));
        }
        let path = Path::parse(path)
            .map_err(|e| wrong(format!("{e}: give s3://BUCKET/PREFIX with a plain path")))?;
        let settings = S3Settings::from_env(|name| std::env::var(name).ok())?;
        let retry = RetryConfig {
            backoff: BackoffConfig {
                max_backoff: Duration::from_secs(3),
                ..BackoffConfig::default()
            },
            max_retries: RETRIES,
            retry_timeout: RETRY_TIMEOUT,
        };
        // A large backup may take any time, so only inactivity times out.
        let client = ClientOptions::new()
            .with_timeout_disabled()
            .with_read_timeout(READ_TIMEOUT)
            .with_allow_http(settings.allows_http());
        let mut builder = AmazonS3Builder::new()
            .with_client_options(client)
            .with_retry(retry)
            .with_disable_bulk_delete(true)
            .with_bucket_name(bucket)
            .with_region(&settings.region)
            .with_access_key_id(&settings.key_id)
            .with_secret_access_key(&settings.secret);
        if let Some(token) = &settings.token {
            builder = builder.with_token(token);
        }
        if let Some(endpoint) = &settings.endpoint {
            builder = builder.with_endpoint(endpoint);
        }
        let s3 = builder.build().map_err(|e| wrong(root_cause(&e)))?;
        Ok(Self {
            s3,
            bucket: bucket.to_owned(),
            path,
            endpoint: settings.display_name(),
        })
    }

    /// Returns the path of a relative key, which may contain slashes.
    pub(crate) fn resolve_key(&self, key: &str) -> Path {
        key.split('/').fold(self.path.clone(), Path::join)
    }

    fn url(&self, path: &Path) -> String {
        format!("s3://{}/{path}", self.bucket)
    }

    pub(crate) fn full_name(&self, name: &str) -> String {
        self.url(&self.path.clone().join(name))
    }

    /// Checks that the bucket exists and can be listed.
    pub(crate) async fn check_access(&self) -> Result<(), BackupStoreError> {
        let mut listed = self.s3.list(Some(&self.path));
        match listed.next().await {
            None | Some(Ok(_)) => Ok(()),
            Some(Err(error)) => Err(self.convert_error(&self.path, &error)),
        }
    }

    pub(crate) async fn list(
        &self,
        extension: &str,
    ) -> Result<Vec<StoredBackup>, BackupStoreError> {
        let listed = self.s3.list_with_delimiter(Some(&self.path)).await;
        let listed = listed.map_err(|e| self.convert_error(&self.path, &e))?;
        let backups = listed.objects.into_iter().filter_map(|object| {
            let name = object.location.filename()?.to_owned();
            name.ends_with(extension).then(|| StoredBackup {
                log_index: parse_log_index(&name),
                bytes: object.size,
                written_ms: object.last_modified.timestamp_millis(),
                name,
            })
        });
        Ok(backups.collect())
    }

    pub(crate) async fn read_file(&self, name: &str) -> Result<Vec<u8>, BackupStoreError> {
        let mut bytes = Vec::new();
        let append = &mut |data: &[u8]| {
            bytes.extend_from_slice(data);
            Ok(())
        };
        self.read_at(&self.path.clone().join(name), append).await?;
        Ok(bytes)
    }

    pub(crate) async fn delete_file(&self, name: &str) -> Result<(), BackupStoreError> {
        let path = self.path.clone().join(name);
        self.s3
            .delete(&path)
            .await
            .map_err(|e| self.convert_error(&path, &e))
    }

    pub(crate) async fn find_existing(
        &self,
        name: &str,
        bytes: u64,
    ) -> Result<ExistingBackup, BackupStoreError> {
        self.find_existing_at(&self.path.clone().join(name), bytes)
            .await
    }

    async fn find_existing_at(
        &self,
        path: &Path,
        bytes: u64,
    ) -> Result<ExistingBackup, BackupStoreError> {
        match self.s3.head(path).await {
            Err(Error::NotFound { .. }) => return Ok(ExistingBackup::Absent),
            Err(error) => return Err(self.convert_error(path, &error)),
            Ok(metadata) if metadata.size != bytes => return Ok(ExistingBackup::OtherLength),
            Ok(_) => {}
        }
        let mut check = DigestBuilder::default();
        let add = &mut |data: &[u8]| {
            check.update(data);
            Ok(())
        };
        self.read_at(path, add).await?;
        Ok(ExistingBackup::SameLength(check.digest()))
    }

    /// Passes the object's content to `each`, chunk by chunk.
    pub(crate) async fn read_object(
        &self,
        each: &mut impl FnMut(&[u8]) -> Result<(), BackupStoreError>,
    ) -> Result<(), BackupStoreError> {
        if self.path.as_ref().is_empty() {
            return Err(BackupStoreError::Address {
                given: self.url(&self.path),
                problem: "names no backup: give s3://BUCKET/PREFIX/NAME.backup".to_owned(),
            });
        }
        self.read_at(&self.path, each).await
    }

    async fn read_at(
        &self,
        path: &Path,
        each: &mut impl FnMut(&[u8]) -> Result<(), BackupStoreError>,
    ) -> Result<(), BackupStoreError> {
        let failed = |e: Error| self.convert_error(path, &e);
        let got = self.s3.get(path).await.map_err(failed)?;
        let (announced, mut arrived) = (got.meta.size, 0);
        let mut parts = got.into_stream();
        while let Some(part) = parts.try_next().await.map_err(failed)? {
            arrived += part.len() as u64;
            each(&part)?;
        }
        match arrived == announced {
            true => Ok(()),
            false => Err(BackupStoreError::Incomplete { arrived, announced }),
        }
    }

    pub(crate) async fn start_upload(
        &self,
        name: &str,
        expected: BackupDigest,
    ) -> Result<S3Upload<'_>, BackupStoreError> {
        let path = self.path.clone().join(name);
        let part_bytes = PART_BYTES.max(expected.bytes.div_ceil(PARTS_MAX));
        let upload = match expected.bytes > part_bytes {
            true => {
                let begun = self.s3.put_multipart(&path).await;
                Some(begun.map_err(|e| self.convert_error(&path, &e))?)
            }
            false => None,
        };
        Ok(S3Upload {
            store: self,
            path,
            expected,
            part_bytes: part_bytes as usize,
            buffer: Vec::new(),
            upload,
        })
    }

    pub(crate) fn convert_error(&self, path: &Path, error: &Error) -> BackupStoreError {
        let (place, endpoint) = (self.url(path), self.endpoint.clone());
        let (code, why) = parse_s3_error(error);
        match (error, code.as_deref()) {
            (_, Some("NoSuchBucket")) => BackupStoreError::NoBucket {
                bucket: self.bucket.clone(),
                endpoint,
            },
            (Error::NotFound { .. }, _) => BackupStoreError::Missing(place),
            (Error::AlreadyExists { .. } | Error::Precondition { .. }, _) => {
                BackupStoreError::Conflict(place)
            }
            (Error::Unauthenticated { .. } | Error::PermissionDenied { .. }, _)
            | (_, Some("ExpiredToken" | "InvalidToken")) => BackupStoreError::AccessDenied {
                endpoint,
                place,
                why,
            },
            _ if is_network_error(error) => BackupStoreError::Unreachable { endpoint, why },
            _ => BackupStoreError::Store { place, why },
        }
    }
}

impl S3Upload<'_> {
    pub(crate) async fn write_chunk(&mut self, data: &[u8]) -> Result<(), BackupStoreError> {
        self.buffer.extend_from_slice(data);
        while self.upload.is_some() && self.buffer.len() >= self.part_bytes {
            let rest = self.buffer.split_off(self.part_bytes);
            let part = std::mem::replace(&mut self.buffer, rest);
            self.upload_part(part).await?;
        }
        Ok(())
    }

    async fn upload_part(&mut self, part: Vec<u8>) -> Result<(), BackupStoreError> {
        match &mut self.upload {
            Some(upload) => {
                let sent = upload.put_part(part.into()).await;
                sent.map_err(|e| self.store.convert_error(&self.path, &e))
            }
            None => Ok(()),
        }
    }

    pub(crate) async fn finish(&mut self) -> Result<(), BackupStoreError> {
        let rest = std::mem::take(&mut self.buffer);
        let failed = if self.upload.is_some() {
            if !rest.is_empty() {
                self.upload_part(rest).await?;
            }
            // Only single-request uploads are conditional here, so check again that the name is
            // free.
            if !matches!(self.find_existing().await?, ExistingBackup::Absent) {
                return Err(BackupStoreError::Conflict(self.store.url(&self.path)));
            }
            match &mut self.upload {
                Some(upload) => upload.complete().await.err(),
                None => None,
            }
        } else {
            let put = self
                .store
                .s3
                .put_opts(&self.path, rest.into(), PutMode::Create.into());
            put.await.err()
        };
        let Some(error) = failed else {
            return Ok(());
        };
        let maybe_retried = matches!(
            error,
            Error::AlreadyExists { .. } | Error::Precondition { .. } | Error::NotFound { .. }
        );
        // If the first response was lost, the retry finds the upload already complete.
        if maybe_retried
            && matches!(self.find_existing().await?, ExistingBackup::SameLength(digest) if digest == self.expected)
        {
            return Ok(());
        }
        Err(self.store.convert_error(&self.path, &error))
    }

    async fn find_existing(&self) -> Result<ExistingBackup, BackupStoreError> {
        self.store
            .find_existing_at(&self.path, self.expected.bytes)
            .await
    }

    /// Aborts the upload, deleting its parts.
    pub(crate) async fn abort(self) -> Result<(), BackupStoreError> {
        match self.upload {
            Some(mut upload) => match upload.abort().await {
                // It is gone already.
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(self.store.convert_error(&self.path, &error)),
            },
            None => Ok(()),
        }
    }
}

/// Returns the S3 error code, if any, and a readable message.
fn parse_s3_error(error: &Error) -> (Option<String>, String) {
    let why = root_cause(error);
    let within = |tag: &str| {
        let (_, rest) = why.split_once(&format!("<{tag}>"))?;
        let (text, _) = rest.split_once(&format!("</{tag}>"))?;
        Some(text.trim().to_owned())
    };
    match (within("Code"), within("Message")) {
        (Some(code), Some(message)) if !message.is_empty() => {
            let text = format!("{code}, {}", message.trim_end_matches('.'));
            (Some(code), text)
        }
        (Some(code), _) => (Some(code.clone()), code),
        (None, _) => (None, why),
    }
}

/// Returns the message of the innermost error.
fn root_cause(error: &Error) -> String {
    let mut at: &dyn std::error::Error = error;
    while let Some(source) = at.source() {
        at = source;
    }
    at.to_string()
}

/// True if the request got no response.
fn is_network_error(error: &Error) -> bool {
    let mut at = error.source();
    while let Some(source) = at {
        if source.is::<HttpError>() {
            return true;
        }
        at = source.source();
    }
    false
}
