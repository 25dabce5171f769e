//! Builds the files of the journal on a node, and joins them for a restore.
//!
//! A file has the [rows](meridian_engine::convert::journal) that the store lacked, and complete
//! lists of the credentials, blocks and removed members. Those lists are small, and a complete list
//! stays right after any gap. A block also names its visitor, which no row may do.

use std::collections::BTreeMap;

use meridian_blob_store::{ApiKeyList, digest_name};
use meridian_core::model::access::ApiKey;
use meridian_core::model::block::VisitorBlock;
use meridian_core::state::{Entity, State};
use meridian_engine::convert::journal::decode_file;
use meridian_engine::convert::{CodecError, entity};
use meridian_engine::driver::Driver;
use meridian_identity::credentials::visitor_tokens::derive_public_key;
use meridian_proto::log::v1 as log;
use meridian_time::UtcTime;

/// Begins a revocation of certificates in the list of credentials. No fingerprint has a colon.
const REVOCATION_PREFIX: &str = "revoked:";

/// All that a store knows of the time after a backup.
#[derive(Debug, Default)]
pub struct Journal {
    /// The newest file, without its entries.
    pub(super) newest: Option<log::JournalFile>,
    /// The newest list of credentials.
    pub(super) credentials: Option<ApiKeyList>,
    /// The entries after the backup, oldest first.
    pub(super) entries: Vec<log::JournalEntry>,
}

impl Journal {
    /// Joins the journal's files and the list of keys of an earlier release, as far as they are
    /// newer than the backup at `backup_index`.
    ///
    /// # Errors
    /// A newer build wrote a file.
    pub fn join(
        files: &[Vec<u8>],
        key_list: Option<ApiKeyList>,
        backup_index: u64,
    ) -> Result<Self, CodecError> {
        let mut entries = BTreeMap::new();
        let mut heads = Vec::new();
        for bytes in files {
            let mut file = decode_file(bytes)?;
            entries.extend(file.entries.drain(..).map(|entry| (entry.index, entry)));
            heads.push(file);
        }

        let newest = heads.into_iter().max_by_key(|file| file.index);
        let listed = newest.as_ref().map(|file| ApiKeyList {
            log_index: file.index,
            fingerprints: file.credentials.clone(),
        });
        let lists = key_list.into_iter().chain(listed);
        let credentials = lists.max_by_key(|list| list.log_index);

        Ok(Self {
            newest,
            credentials: credentials.filter(|list| list.log_index > backup_index),
            entries: entries
                .split_off(&(backup_index + 1))
                .into_values()
                .collect(),
        })
    }
}

/// Builds a file with this node's entries after the log index `after`.
///
/// # Errors
/// The history is unreadable.
pub async fn build_file(driver: &Driver, after: u64) -> anyhow::Result<log::JournalFile> {
    let group = driver.group()?;
    // The index comes first, so that all else is at least as new.
    let index = *group.watch_applied().borrow();
    let mut entries = driver.history().read_journal(after).await?;
    entries.retain(|entry| entry.index <= index);

    let state = driver.state();
    let keyring = state.keyring();
    let own_key = keyring.token_secret().and_then(derive_public_key);
    let token_keys = keyring.restored_keys().iter().chain(&own_key);
    let blocks = state.blocks().iter().map(|(chat, block)| {
        let block = VisitorBlock {
            reason: String::new(),
            ..block.clone()
        };
        entity::encode(&Entity::Block(chat.clone(), block))
    });

    Ok(log::JournalFile {
        index,
        at: state.meta().now.as_millis(),
        credentials: list_credentials(&state).fingerprints,
        token_keys: token_keys.map(|key| key.to_vec()).collect(),
        blocks: blocks.collect(),
        removed_nodes: group.state_reader().list_removed(),
        entries,
    })
}

/// Lists the API keys and the revoked certificates of a state.
pub fn list_credentials(state: &State) -> ApiKeyList {
    let keys = state.keyring().api_keys().values().map(fingerprint_key);
    let revoked = state.keyring().revoked_certificates().values();
    let revocations = revoked.map(|revoked| {
        let before_ms = revoked.before.as_millis();
        format!("{REVOCATION_PREFIX}{before_ms}:{}", revoked.name)
    });

    ApiKeyList {
        log_index: state.meta().index,
        fingerprints: keys.chain(revocations).collect(),
    }
}

/// Identifies a key by its secret, because a new key may take the name of a leaked one.
pub(super) fn fingerprint_key(key: &ApiKey) -> String {
    digest_name(&key.secret, 16)
}

/// Returns the client's name and the time of a line that revokes certificates.
pub(super) fn parse_revocation(line: &str) -> Option<(&str, UtcTime)> {
    let (before_ms, name) = line.strip_prefix(REVOCATION_PREFIX)?.split_once(':')?;
    Some((name, UtcTime::from_millis(before_ms.parse().ok()?)))
}
