//! Revokes tokens and the staff's sessions.

use crate::model::access::Secret;
use crate::state::{EntityKey, State};

impl State {
    /// Sets the signing key. A replacement also ends the tokens from before a restore.
    pub(crate) fn sign_tokens(&mut self, secret: Secret, replace: bool) {
        if self.keyring.set_token_secret(secret, replace) {
            self.work.dirty.push(EntityKey::TokenSecret);
        }

        if replace {
            let ended = self.keyring.take_restored_keys().into_iter();
            self.work.dirty.extend(ended.map(EntityKey::RestoredKey));
        }
    }

    /// Revokes one session of a person, or all that have begun so far.
    pub(crate) fn revoke_sessions(&mut self, name: &str, session: Option<&str>) {
        let now = self.meta.now;
        let evicted = self.keyring.evict_revocations(now);
        self.keyring
            .revoke_sessions(name, session, self.meta.index, now);
        self.end_account_sessions(name, session);

        let changed = evicted.into_iter().chain([name.to_owned()]);
        self.work
            .dirty
            .extend(changed.map(EntityKey::RevokedSessions));
    }
}
