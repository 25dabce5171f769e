//! Checks the S3 stores, and moves a single server's attachments into the shared one.

use std::io::{Read as _, Seek as _};
use std::path::Path;

use meridian_blob_store::BlobStore;
use meridian_runtime::scratch::find_scratch_dir;

use super::DeployCommand;
use super::error::DeployError;
use super::node_env::LOCAL_ATTACHMENTS;
use super::record::DeploymentRecord;
use super::ssh::{RemoteScript, SshTarget};
use crate::error::CliError;

/// The key of a blob that tests the permissions.
const PROBE_KEY: &str = "deploy-probe";
/// Exit status 1 of `tar` means that a file was still being written. The second pass copies it.
const PACK: RemoteScript = RemoteScript {
    action: "read the attachments",
    text: r#"cd "$1"
list=$(mktemp)
trap 'rm -f "$list"' EXIT
find . -path './chats/*' -type f -newermt "@$2" -printf '%P\0' >"$list"
tar -c --null -T "$list" || [ $? = 1 ]"#,
};
const DELETE: RemoteScript = RemoteScript {
    action: "delete the moved attachments",
    text: r#"rm -r "$1""#,
};

/// Checks that the credentials can write to the stores that will get them, and delete there.
///
/// # Errors
/// Fails if the credentials are missing or temporary, or if a store rejects them.
pub async fn check_stores(
    command: &DeployCommand,
    record: &DeploymentRecord,
) -> Result<(), DeployError> {
    for (flag, location) in command.list_affected_stores(record) {
        if std::env::var_os("AWS_SESSION_TOKEN").is_some_and(|token| !token.is_empty()) {
            return Err(DeployError::TemporaryCredentials);
        }

        let checked = async {
            let store = BlobStore::new(Path::new(location))?;
            store.put_blob(PROBE_KEY, b"probe".to_vec()).await?;
            store.delete_blob(PROBE_KEY).await
        };
        checked.await.map_err(|why| to_store_error(flag, &why))?;
    }
    Ok(())
}

/// Copies the files that a server has stored since an instant, and returns their number.
///
/// # Errors
/// Fails if the files cannot be read, or if the store rejects one.
pub async fn copy_attachments(
    ssh: &SshTarget,
    location: &str,
    since_ms: i64,
) -> Result<usize, CliError> {
    let store = BlobStore::new(Path::new(location));
    let store = store.map_err(|why| to_store_error("--attachments", &why))?;

    let mut spool = tempfile::tempfile_in(find_scratch_dir())?;
    let since = (since_ms / 1_000).to_string();
    let stdout = spool.try_clone()?.into();
    ssh.run_into(&PACK, &[LOCAL_ATTACHMENTS, &since], b"", stdout)
        .await?;
    spool.rewind()?;

    let mut count = 0;
    let mut archive = tar::Archive::new(spool);
    for entry in archive.entries()? {
        let mut entry = entry?;
        let key = entry.path()?.display().to_string();
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;

        let stored = store.put_blob(&key, content).await;
        stored.map_err(|why| to_store_error("--attachments", &why))?;
        count += 1;
    }
    Ok(count)
}

/// Deletes a server's own store, which erasures and retention no longer reach.
///
/// # Errors
/// Fails if the script fails.
pub async fn delete_local_store(ssh: &SshTarget) -> Result<(), DeployError> {
    ssh.run(&DELETE, &[LOCAL_ATTACHMENTS], b"").await.map(drop)
}

fn to_store_error(flag: &'static str, why: &impl ToString) -> DeployError {
    DeployError::Store {
        flag,
        why: why.to_string(),
    }
}
