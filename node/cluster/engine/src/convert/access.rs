//! Converts API keys, digests, revocations and a caller's access to and from the storage format.

use meridian_core::model::access::{ApiKey, Digest, RevokedSessions};
use meridian_core::model::certificate::RevokedCertificates;
use meridian_core::model::scope::{AccessHolder, CallerAccess};
use meridian_proto::log::v1 as log;
use meridian_proto::log::v1::caller_access::Holder;

use super::CodecError;
use super::model::CodecResult;
use super::stored::*;

/// Reads a digest or secret. Fails if the length is wrong.
pub(super) fn read_exact_digest(bytes: &[u8], what: &'static str) -> CodecResult<Digest> {
    bytes.try_into().map_err(|_| CodecError::Missing(what))
}

convert_record! {
    RevokedCertificates as log::RevokedCertificates { name, before, by }
}

convert_record! {
    ApiKey as log::ApiKey { id, role, subject, namespace, queues, secret, until, by, at }
}

convert_record! {
    RevokedSessions as log::RevokedSessions { before_index, before, signed_out, changed }
    write(revoked) { name: String::new() }
    read(stored) {}
}

convert_record! {
    CallerAccess as log::CallerAccess { scope }
    write(access) { holder: access.holder.as_ref().map(write_holder) }
    read(stored) { holder: stored.holder.map(read_holder) }
}

fn write_holder(holder: &AccessHolder) -> Holder {
    match holder {
        AccessHolder::Supervisor(name) => Holder::Supervisor(name.clone()),
        AccessHolder::Agent(id) => Holder::Agent(id.to_string()),
        AccessHolder::Contact(id) => Holder::Contact(id.to_string()),
        AccessHolder::Recipient(hash) => Holder::Recipient(hash.clone()),
    }
}

fn read_holder(holder: Holder) -> AccessHolder {
    match holder {
        Holder::Supervisor(name) => AccessHolder::Supervisor(name),
        Holder::Agent(id) => AccessHolder::Agent(id.into()),
        Holder::Contact(id) => AccessHolder::Contact(id.into()),
        Holder::Recipient(hash) => AccessHolder::Recipient(hash),
    }
}
