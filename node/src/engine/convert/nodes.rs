//! Converts node drains and invitations to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::nodes::{Invitation, NodeDrain};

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

pub(super) fn write_invitation(invitation: &Invitation) -> log::Invitation {
    log::Invitation {
        secret: invitation.secret.to_vec(),
        until: invitation.until,
        replaces: invitation.replaces,
        by: invitation.by.clone(),
        at: invitation.at,
    }
}

pub(super) fn read_invitation(invitation: log::Invitation) -> CodecResult<Invitation> {
    Ok(Invitation {
        secret: read_exact_digest(&invitation.secret, "invitation.secret")?,
        until: invitation.until,
        replaces: invitation.replaces,
        by: invitation.by,
        at: invitation.at,
    })
}
