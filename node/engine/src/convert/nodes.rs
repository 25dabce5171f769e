//! Converts node drains and join tokens to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::model::nodes::{JoinToken, NodeDrain};

use super::access::read_exact_digest;
use super::model::CodecResult;

pub(super) fn write_drain(drain: &NodeDrain) -> log::Drain {
    log::Drain {
        until: drain.until,
        by: drain.by.clone(),
        at: drain.at,
    }
}

pub(super) fn read_drain(drain: log::Drain) -> NodeDrain {
    NodeDrain {
        until: drain.until,
        by: drain.by,
        at: drain.at,
    }
}

pub(super) fn write_join_token(join_token: &JoinToken) -> log::JoinToken {
    log::JoinToken {
        secret: join_token.secret.to_vec(),
        until: join_token.until,
        replaces: join_token.replaces,
        by: join_token.by.clone(),
        at: join_token.at,
    }
}

pub(super) fn read_join_token(join_token: log::JoinToken) -> CodecResult<JoinToken> {
    Ok(JoinToken {
        secret: read_exact_digest(&join_token.secret, "join_token.secret")?,
        until: join_token.until,
        replaces: join_token.replaces,
        by: join_token.by,
        at: join_token.at,
    })
}
