//! API keys and the secret that signs visitor tokens.
//!
//! The core only replicates them; nodes do the authorization. They are not configuration: files
//! hold no secrets, and applying a file leaves them unchanged.

use std::collections::BTreeMap;

use crate::ids::{Millis, QueueId};
use crate::limits::{API_KEYS_MAX, TIME_MAX};
use crate::model::effect::Reject;
use crate::model::shift_time;
use crate::model::validate::{check_not_expired, unknown_object};

/// A SHA-256 digest.
pub type Digest = [u8; 32];

/// The signing key for visitor tokens: 32 random bytes, never printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Secret(pub [u8; 32]);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// A key that authenticates a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiKey {
    /// Its name, a plain id.
    pub id: String,
    /// The role that the key grants, as nodes name it; 1..=`limits::ROLE_BYTES_MAX` bytes.
    pub role: String,
    /// The only agent or supervisor that the key may act for; empty = any.
    pub subject: String,
    /// The only queues whose chats the key may access; empty = all.
    pub queues: Vec<QueueId>,
    /// The namespace of the visitor ids that the key names; empty = its own.
    pub namespace: String,
    /// Digest of the secret. The secret itself is not stored.
    pub secret: Digest,
    /// Expiry time; [`TIME_MAX`] = never.
    pub until: Millis,
    /// The actor that created the key.
    pub by: String,
    /// Time of the command.
    pub at: Millis,
}

/// The cluster's API keys and its signing key for visitor tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keyring {
    api_keys: BTreeMap<String, ApiKey>,
    token_secret: Option<Secret>,
}

impl Keyring {
    /// Returns the API keys by name.
    pub fn api_keys(&self) -> &BTreeMap<String, ApiKey> {
        &self.api_keys
    }

    /// Returns the signing key for visitor tokens, if set.
    pub fn token_secret(&self) -> Option<Secret> {
        self.token_secret
    }

    /// Adds a key, idempotently, and returns true if it is new. Rejects a different key of the same
    /// name, since the old one may be in use.
    pub(crate) fn put_api_key(
        &mut self,
        key: &ApiKey,
        by: &str,
        now: Millis,
    ) -> Result<bool, Reject> {
        check_not_expired(key.until, now)?;

        let key = ApiKey {
            until: key.until.min(TIME_MAX),
            by: by.to_owned(),
            at: now,
            ..key.clone()
        };
        if let Some(known) = self.api_keys.get(&key.id) {
            let repeated = ApiKey {
                by: known.by.clone(),
                at: known.at,
                ..key
            };
            if *known == repeated {
                return Ok(false);
            }
            return Err(Reject::Conflict(format!(
                "API key '{}' already exists; delete it first, or choose another name",
                known.id
            )));
        }
        if self.api_keys.len() >= API_KEYS_MAX {
            return Err(Reject::Full {
                field: "api_keys".into(),
                limit: API_KEYS_MAX as u64,
                retry_ms: 0,
            });
        }

        self.insert_api_key(key);
        Ok(true)
    }

    /// Stores a key as it is, without checks.
    pub(crate) fn insert_api_key(&mut self, key: ApiKey) {
        self.api_keys.insert(key.id.clone(), key);
    }

    /// Revokes a key.
    pub(crate) fn remove_api_key(&mut self, id: &str) -> Result<(), Reject> {
        match self.api_keys.remove(id) {
            Some(_) => Ok(()),
            None => Err(unknown_object("id", "API key", id)),
        }
    }

    /// Sets the signing key, which invalidates existing tokens. Returns true if it was set.
    ///
    /// Without `replace`, an existing key stays: several nodes may propose the first one
    /// concurrently.
    pub(crate) fn set_token_secret(&mut self, secret: Secret, replace: bool) -> bool {
        if self.token_secret.is_some() && !replace {
            return false;
        }

        self.token_secret = Some(secret);
        true
    }

    pub(crate) fn move_times(&mut self, by: Millis) {
        for key in self.api_keys.values_mut() {
            key.at = shift_time(key.at, by);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, StampedCommand};
    use crate::model::effect::Answer;
    use crate::state::State;

    fn apply(state: &mut State, command: Command) -> Result<Answer, String> {
        let stamped = StampedCommand {
            index: state.meta().index + 1,
            at: 1_000,
            request_id: String::new(),
            request_digest: [0; 32],
            actor: "operator:ann".into(),
            command,
        };
        state.apply(&stamped).result.map_err(|e| e.to_string())
    }

    fn key(id: &str, secret: u8) -> ApiKey {
        ApiKey {
            id: id.into(),
            role: "visitor".into(),
            subject: String::new(),
            namespace: String::new(),
            queues: Vec::new(),
            secret: [secret; 32],
            until: TIME_MAX,
            by: String::new(),
            at: 0,
        }
    }

    #[test]
    fn key_persists_until_removed_and_cannot_be_overwritten() {
        let mut state = State::default();
        apply(&mut state, Command::PutApiKey(key("site", 1))).expect("a key");
        apply(&mut state, Command::PutApiKey(key("site", 1))).expect("the same");
        let other = apply(&mut state, Command::PutApiKey(key("site", 2))).unwrap_err();
        assert!(other.contains("delete it first"), "{other}");
        let late = ApiKey {
            until: 1_000,
            ..key("late", 1)
        };
        let late = apply(&mut state, Command::PutApiKey(late)).unwrap_err();
        assert!(late.contains("is in the past"), "{late}");
        let kept = &state.keyring().api_keys()["site"];
        assert_eq!((kept.by.as_str(), kept.at), ("operator:ann", 1_000));

        let parts = state.keys();
        let again = State::restore(parts.iter().filter_map(|key| state.entity(key)));
        assert_eq!(again.keyring().api_keys(), state.keyring().api_keys());
        let remove = || Command::RemoveApiKey { id: "site".into() };
        apply(&mut state, remove()).expect("it goes");
        assert!(apply(&mut state, remove()).is_err());
        assert!(state.keyring().api_keys().is_empty());
    }

    #[test]
    fn the_first_secret_stays_until_it_is_replaced() {
        let mut state = State::default();
        for (secret, replace, stands) in [(1, false, 1), (2, false, 1), (3, true, 3)] {
            let secret = Secret([secret; 32]);
            apply(&mut state, Command::SignTokens { secret, replace }).expect("a secret");
            assert_eq!(state.keyring().token_secret(), Some(Secret([stands; 32])));
        }
    }
}
