//! Keeps everything that opens the live cluster out of its backups.
//!
//! | in the state | in a backup |
//! |---|---|
//! | the secret that signs tokens | the public key that verifies visitors' tokens |
//! | request ids of unproven visitors, whose retry opens the chat | nothing |
//! | digests of API keys and join tokens, public keys of widgets | the same; they open nothing |

use meridian_core::model::access::Secret;
use meridian_core::state::{Entity, EntityKey};
use meridian_engine::convert::entity;
use meridian_engine::replica::fingerprint;
use meridian_identity::contact_id::UNPROVEN_VISITOR_ACTOR;
use meridian_identity::credentials::visitor_tokens::derive_public_key;
use meridian_raft::backup::{StateFilter, StateRecord};

/// Tells the operator of a restore which credentials still work.
pub const RESTORE_NOTICE: &str = "\
A backup holds no signing secret, so this cluster has a new one.
  Still valid: wallboards with a key, and visitors' cookies, links and chat tokens.
  Ended: sessions at the desk (the staff signs in again), sign-in links, email codes and join tokens.
    A reply to an email already sent starts a new chat. The email's link still opens the old one.
    Blocks of visitors now cover only their contacts, not their network addresses.";

/// The filter of every backup.
pub(super) const REMOVE_SECRETS: StateFilter = StateFilter {
    filter: remove_secret,
    hash: fingerprint,
};

/// The filter of a recovery, whose copy is private and temporary.
pub(super) const KEEP_SECRETS: StateFilter = StateFilter {
    filter: |key, value| Some((key.to_vec(), value.to_vec())),
    hash: fingerprint,
};

#[deny(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants
)]
fn remove_secret(key: &[u8], value: &[u8]) -> Option<StateRecord> {
    let unchanged = || Some((key.to_vec(), value.to_vec()));
    let Ok(entity) = entity::decode(value) else {
        return unchanged();
    };

    match entity {
        Entity::TokenSecret(secret) => {
            let public = derive_public_key(secret)?;
            let key = entity::encode_key(&EntityKey::RestoredKey(public));
            Some((key, entity::encode(&Entity::RestoredKey(public))))
        }
        Entity::Request(_, request) if request.actor.as_str() == UNPROVEN_VISITOR_ACTOR => None,
        Entity::Rejection(_, request) if request.actor.as_str() == UNPROVEN_VISITOR_ACTOR => None,
        Entity::Meta(_)
        | Entity::Workspace(_)
        | Entity::Region(_)
        | Entity::Schedule(_)
        | Entity::Queue(_)
        | Entity::RemovedQueue(_)
        | Entity::Roster(_)
        | Entity::Agent(_)
        | Entity::Chat(_)
        | Entity::Visitor(..)
        | Entity::Request(..)
        | Entity::Rejection(..)
        | Entity::Language(_)
        | Entity::Stats(..)
        | Entity::EmergencyClose(..)
        | Entity::Block(..)
        | Entity::TeamSession(_)
        | Entity::Delivery(..)
        | Entity::HookCursor(..)
        | Entity::ApiKey(_)
        | Entity::RevokedCertificates(_)
        | Entity::RestoredKey(_)
        | Entity::RevokedSessions(..)
        | Entity::Account(..)
        | Entity::IgnoredEmail(..) => unchanged(),
    }
}

/// Adds a new signing secret to a state without one, so that the first call can be served.
/// Drops the sessions and links that the former secret signed, and the join tokens, which may have
/// been revoked since.
pub(super) fn ensure_secret(mut state: Vec<StateRecord>) -> Vec<StateRecord> {
    let key = entity::encode_key(&EntityKey::TokenSecret);
    if state.iter().all(|(other, _)| *other != key) {
        for (_, value) in &mut state {
            if let Ok(Entity::Account(name, mut account)) = entity::decode(value) {
                account.end_credentials();
                *value = entity::encode(&Entity::Account(name, account));
            } else if let Ok(Entity::Meta(mut meta)) = entity::decode(value) {
                meta.join_tokens = Default::default();
                *value = entity::encode(&Entity::Meta(meta));
            }
        }

        let secret = Entity::TokenSecret(Secret(rand::random()));
        state.push((key, entity::encode(&secret)));
    }
    state
}

#[cfg(test)]
mod tests {
    use meridian_core::model::account::Account;
    use meridian_core::model::session::SessionRecord;

    use super::*;

    fn encode_account(sessions: Vec<SessionRecord>) -> StateRecord {
        let account = Account {
            email: Some("ana@example.com".to_owned()),
            sessions,
            ..Account::default()
        };
        let key = entity::encode_key(&EntityKey::Account("ana".to_owned()));
        (
            key,
            entity::encode(&Entity::Account("ana".to_owned(), account)),
        )
    }

    #[test]
    fn only_a_new_secret_drops_the_sessions() {
        let signed_in = encode_account(vec![SessionRecord {
            id: "1".to_owned(),
            ..SessionRecord::default()
        }]);

        let mut state = ensure_secret(vec![signed_in.clone()]);
        assert_eq!(state[0], encode_account(Vec::new()));

        state[0] = signed_in.clone();
        assert_eq!(ensure_secret(state)[0], signed_in);
    }
}
