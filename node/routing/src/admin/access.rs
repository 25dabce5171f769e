//! Manages API keys and the secret that signs tokens.

use crate::limits::{API_KEYS_MAX, TIME_MAX};
use crate::model::access::{ApiKey, Secret};
use crate::model::effect::{Answer, Reject};
use crate::model::validate::{check_not_expired, unknown_object};
use crate::state::{EntityKey, State};

impl State {
    /// Returns the API keys by name.
    pub fn api_keys(&self) -> &std::collections::BTreeMap<String, ApiKey> {
        &self.api_keys
    }

    /// Returns the signing key for visitor tokens, if set.
    pub fn token_secret(&self) -> Option<Secret> {
        self.token_secret
    }

    /// Adds a key, idempotently. Rejects a different key of the same name, since the old one may be
    /// in use.
    pub(crate) fn put_api_key(&mut self, key: &ApiKey, by: &str) -> Result<Answer, Reject> {
        let now = self.meta.now;
        check_not_expired(key.until, now)?;
        let key = ApiKey {
            until: key.until.min(TIME_MAX),
            by: by.to_owned(),
            at: now,
            ..key.clone()
        };
        if let Some(known) = self.api_keys.get(&key.id) {
            let (by, at) = (known.by.clone(), known.at);
            if *known == (ApiKey { by, at, ..key }) {
                return Ok(Answer::Done);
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
        self.work.dirty.push(EntityKey::ApiKey(key.id.clone()));
        self.api_keys.insert(key.id.clone(), key);
        Ok(Answer::Done)
    }

    /// Revokes a key.
    pub(crate) fn remove_api_key(&mut self, id: &str) -> Result<Answer, Reject> {
        if self.api_keys.remove(id).is_none() {
            return Err(unknown_object("id", "API key", id));
        }
        self.work.dirty.push(EntityKey::ApiKey(id.to_owned()));
        Ok(Answer::Done)
    }

    /// Sets the signing key, which invalidates existing tokens.
    ///
    /// Without `replace`, an existing key stays: several nodes may propose the first one
    /// concurrently.
    pub(crate) fn set_token_secret(
        &mut self,
        secret: Secret,
        replace: bool,
    ) -> Result<Answer, Reject> {
        if replace || self.token_secret.is_none() {
            self.token_secret = Some(secret);
            self.work.dirty.push(EntityKey::TokenSecret);
        }
        Ok(Answer::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, StampedCommand};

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
        let kept = &state.api_keys()["site"];
        assert_eq!((kept.by.as_str(), kept.at), ("operator:ann", 1_000));

        let parts = state.keys();
        let again = State::restore(parts.iter().filter_map(|key| state.entity(key)));
        assert_eq!(again.api_keys(), state.api_keys());
        let remove = || Command::RemoveApiKey { id: "site".into() };
        apply(&mut state, remove()).expect("it goes");
        assert!(apply(&mut state, remove()).is_err());
        assert!(state.api_keys().is_empty());
    }

    #[test]
    fn the_first_secret_stays_until_it_is_replaced() {
        let mut state = State::default();
        for (secret, replace, stands) in [(1, false, 1), (2, false, 1), (3, true, 3)] {
            let secret = Secret([secret; 32]);
            apply(&mut state, Command::SignTokens { secret, replace }).expect("a secret");
            assert_eq!(state.token_secret(), Some(Secret([stands; 32])));
        }
    }
}
