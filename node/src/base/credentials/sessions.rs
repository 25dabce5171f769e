//! The sessions of the staff's browsers.
//!
//! A session is signed, not stored. Only its revocation enters the replicated state, so a sign-out
//! ends every copy of the cookie on every node.

use aws_lc_rs::aead::Aad;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_routing::ids::Millis;
use meridian_routing::state::State;
use serde::{Deserialize, Serialize};

use super::AccessRole;
use super::tokens::{VALUE_MS_MAX, derive_cipher, sign_value, verify_value};

/// Prefix of staff sessions.
pub const SESSION_PREFIX: &str = "msession.";
/// Lifetime of a session: one long shift.
pub const SESSION_MS: Millis = VALUE_MS_MAX;
/// The highest role of a session without an API key. Every node's disk has the signing secret,
/// which must not grant control of the cluster.
pub const SESSION_ROLE_MAX: AccessRole = AccessRole::Supervisor;
/// The purpose of the cipher that encrypts a session's API key.
const SEAL_PURPOSE: &str = "mseal.";

/// One sign-in of a person.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StaffSession {
    /// A random id, by which a sign-out revokes the session.
    pub id: String,
    /// The user name.
    pub name: String,
    /// The name of the role.
    pub role: String,
    /// The log index at the sign-in.
    index: u64,
    /// The encrypted API key of the sign-in. A thief of the cookie must not learn it.
    sealed_key: Option<String>,
}

impl StaffSession {
    /// Creates the session of a person for whom the identity provider vouches.
    pub fn new(name: String, role: AccessRole, state: &State) -> Self {
        Self {
            id: URL_SAFE_NO_PAD.encode(rand::random::<[u8; 16]>()),
            name,
            role: role.as_str().to_owned(),
            index: state.meta().index,
            sealed_key: None,
        }
    }

    /// Gives the session the rights of an API key, for as long as that is valid.
    ///
    /// Returns `None` if there is no signing secret yet.
    pub fn with_key(mut self, key: &str, state: &State) -> Option<Self> {
        let (cipher, nonce) = derive_cipher(SEAL_PURPOSE, &self.id, state)?;
        let mut bytes = key.as_bytes().to_vec();
        let sealed = cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes);
        sealed.ok()?;

        self.sealed_key = Some(URL_SAFE_NO_PAD.encode(bytes));
        Some(self)
    }

    /// Returns true if the person signed in with an API key.
    pub(super) fn has_key(&self) -> bool {
        self.sealed_key.is_some()
    }

    pub(super) fn unseal_key(&self, state: &State) -> Option<String> {
        let (cipher, nonce) = derive_cipher(SEAL_PURPOSE, &self.id, state)?;
        let mut bytes = URL_SAFE_NO_PAD.decode(self.sealed_key.as_ref()?).ok()?;
        let key = cipher.open_in_place(nonce, Aad::empty(), &mut bytes).ok()?;
        String::from_utf8(key.to_vec()).ok()
    }

    /// Signs a session that begins now. Returns `None` if there is no signing secret yet.
    pub fn sign(&self, state: &State, now: Millis) -> Option<String> {
        sign_value(SESSION_PREFIX, self, state, now + SESSION_MS)
    }

    /// Returns `None` if a token is forged, expired, valid for too long or revoked.
    pub fn verify(token: &str, state: &State, now: Millis) -> Option<Self> {
        let session: Self = verify_value(SESSION_PREFIX, token, state, now)?;

        let revoked = state.keyring().revoked_sessions().get(&session.name);
        let is_revoked = revoked.is_some_and(|revoked| {
            session.index < revoked.before_index || revoked.signed_out.contains(&session.id)
        });
        (!is_revoked).then_some(session)
    }
}
