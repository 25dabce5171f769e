//! Replays the journal's complete lists: credentials, blocks and removed members.

use std::collections::{BTreeMap, BTreeSet};

use meridian_blob_store::ApiKeyList;
use meridian_core::command::Command;
use meridian_core::model::access::{PublicKey, RevokedSessions};
use meridian_core::model::block::{BLOCK_MS, NewBlock};
use meridian_core::state::{Entity, EntityKey};
use meridian_engine::convert::{CodecError, entity};
use meridian_proto::log::v1 as log;

use super::{Replay, format_time};
use crate::backup::journal::{fingerprint_key, parse_revocation};

impl Replay<'_> {
    /// Deletes the API keys that the list lacks, and repeats its revocations of certificates.
    pub(super) fn replay_credentials(&mut self, list: &ApiKeyList) {
        for (id, key) in self.state.keyring().api_keys().clone() {
            if !list.fingerprints.contains(&fingerprint_key(&key)) {
                self.report(format!("API key '{id}' is deleted"));
                self.apply(Command::RemoveApiKey { id });
            }
        }

        let lines = list.fingerprints.iter();
        for (name, before) in lines.filter_map(|line| parse_revocation(line)) {
            let known = self.state.keyring().revoked_certificates().get(name);
            if known.is_none_or(|known| known.before < before) {
                let line = format!("the certificates of '{name}' are revoked");
                self.report(line);
                let name = name.to_owned();
                self.apply(Command::RevokeCertificates { name, before });
            }
        }
    }

    /// Repeats the revocations of sessions. A restore ends the cluster's own sessions anyway, but
    /// an identity provider's tokens are rejected only by their time.
    pub(super) fn replay_revoked_sessions(
        &mut self,
        entries: &[log::JournalEntry],
    ) -> Result<(), CodecError> {
        let mut changed = Vec::new();
        for bytes in entries.iter().flat_map(|entry| &entry.people) {
            if let Entity::RevokedSessions(name, revoked) = entity::decode(bytes)? {
                // The new log continues at the backup's index, and its sessions must work.
                let revoked = RevokedSessions {
                    before_index: revoked.before_index.min(self.state.meta().index),
                    ..revoked
                };
                let key = EntityKey::RevokedSessions(name.clone());
                changed.push((key, Some(Entity::RevokedSessions(name, revoked))));
            }
        }

        self.set_entities(changed);
        Ok(())
    }

    /// Accepts exactly the visitors' tokens that the old cluster last accepted.
    pub(super) fn replay_token_keys(&mut self, file: &log::JournalFile) {
        let listed = file.token_keys.iter();
        let listed: BTreeSet<PublicKey> = listed
            .filter_map(|key| key.as_slice().try_into().ok())
            .collect();
        let known = self.state.keyring().restored_keys();
        let has_revoked = !known.is_subset(&listed);

        let changed = known.symmetric_difference(&listed).map(|key| {
            let entity = listed.contains(key).then_some(Entity::RestoredKey(*key));
            (EntityKey::RestoredKey(*key), entity)
        });
        self.set_entities(changed.collect());
        if has_revoked {
            self.report("visitors' tokens from before `keys revoke-tokens` are ended".to_owned());
        }
    }

    /// Blocks exactly the visitors that the old cluster last blocked.
    pub(super) fn replay_blocks(&mut self, file: &log::JournalFile) -> Result<(), CodecError> {
        let mut listed = BTreeMap::new();
        for bytes in &file.blocks {
            if let Entity::Block(chat, block) = entity::decode(bytes)? {
                listed.insert(chat, block);
            }
        }

        for (chat, known) in self.state.blocks().clone() {
            match listed.get(&chat) {
                Some(block) if block.until == known.until => drop(listed.remove(&chat)),
                Some(_) => {}
                None => {
                    self.report(format!("the block of chat '{chat}' is over"));
                    self.apply(Command::UnblockVisitor { chat });
                }
            }
        }

        // The command closes the visitor's chats. It cannot keep the block's author, nor an end
        // that lies more than its longest duration after the backup.
        let mut exact = Vec::new();
        for (chat, block) in listed {
            let duration_ms = block.until - self.state.meta().now;
            let new = NewBlock {
                chat: chat.clone(),
                queue: block.queue.clone(),
                target: block.target.clone(),
                duration_ms: duration_ms.clamp(BLOCK_MS.0, BLOCK_MS.1),
                ..NewBlock::default()
            };
            if self.apply(Command::BlockVisitor(Box::new(new))) {
                let until = format_time(block.until.as_millis());
                let line = format!("the visitor of chat '{chat}' is blocked until {until}");
                self.report(line);
                let key = EntityKey::Block(chat.clone());
                exact.push((key, Some(Entity::Block(chat, block))));
            }
        }
        self.set_entities(exact);
        Ok(())
    }

    /// Keeps the members that were removed after the backup from joining again.
    pub(super) fn replay_removed_nodes(&mut self, file: &log::JournalFile, known: &[u64]) {
        for node in file.removed_nodes.iter().filter(|id| !known.contains(id)) {
            self.result.removed_nodes.push(*node);
            self.report(format!("node {node} is removed"));
        }
    }
}
