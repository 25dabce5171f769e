//! Converts API keys, digests and revocations to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::model::access::{ApiKey, Digest, RevokedSessions};

use super::CodecError;
use super::model::CodecResult;
use super::stored::*;

/// Reads a digest or secret. Fails if the length is wrong.
pub(super) fn read_exact_digest(bytes: &[u8], what: &'static str) -> CodecResult<Digest> {
    bytes.try_into().map_err(|_| CodecError::Missing(what))
}

convert_record! {
    ApiKey as log::ApiKey { id, role, subject, namespace, queues, secret, until, by, at }
}

pub(super) fn write_revoked_sessions(
    name: &str,
    revoked: &RevokedSessions,
) -> log::RevokedSessions {
    log::RevokedSessions {
        name: name.to_owned(),
        before_index: revoked.before_index,
        before: revoked.before,
        signed_out: revoked.signed_out.iter().cloned().collect(),
        changed: revoked.changed,
    }
}

pub(super) fn read_revoked_sessions(stored: log::RevokedSessions) -> (String, RevokedSessions) {
    let revoked = RevokedSessions {
        before_index: stored.before_index,
        before: stored.before,
        signed_out: stored.signed_out.into_iter().collect(),
        changed: stored.changed,
    };
    (stored.name, revoked)
}
