//! Converts API keys and digests to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::model::access::{ApiKey, Digest};

use super::CodecError;
use super::model::CodecResult;

/// Reads a digest or secret. Fails if the length is wrong.
pub(super) fn read_exact_digest(bytes: &[u8], what: &'static str) -> CodecResult<Digest> {
    bytes.try_into().map_err(|_| CodecError::Missing(what))
}

pub(super) fn write_api_key(key: &ApiKey) -> log::ApiKey {
    log::ApiKey {
        id: key.id.clone(),
        role: key.role.clone(),
        subject: key.subject.clone(),
        namespace: key.namespace.clone(),
        queues: key.queues.iter().map(ToString::to_string).collect(),
        secret: key.secret.to_vec(),
        until: key.until,
        by: key.by.clone(),
        at: key.at,
    }
}

pub(super) fn read_api_key(key: log::ApiKey) -> CodecResult<ApiKey> {
    Ok(ApiKey {
        secret: read_exact_digest(&key.secret, "api_key.secret")?,
        id: key.id,
        role: key.role,
        subject: key.subject,
        namespace: key.namespace,
        queues: key.queues.into_iter().map(Into::into).collect(),
        until: key.until,
        by: key.by,
        at: key.at,
    })
}
