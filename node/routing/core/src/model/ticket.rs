//! The data types of a helpdesk's ticket. `chats::tickets` has the rules.

use sha2::{Digest as _, Sha256};

use crate::ids::AgentId;
use crate::model::access::Digest;
use crate::model::effect::UnmetPreference;

/// The facts of a ticket that an ordinary chat lacks, as its helpdesk has stated them last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ticket {
    /// The helpdesk's count of the ticket's changes, from 1.
    pub revision: u64,
    /// The status.
    pub status: TicketStatus,
    /// The owner in the helpdesk, who need not be an agent of this cluster.
    pub owner: Option<AgentId>,
}

/// The status of a ticket. The numbers are stored, and equal those of the API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::FromRepr)]
pub enum TicketStatus {
    /// It needs an agent. Only such a ticket takes a slot, is offered or is handed over.
    #[default]
    Open = 1,
    /// It waits for its customer.
    Pending = 2,
    /// It needs nobody any more.
    Closed = 3,
}

/// The part of a ticket that outlives its erasure, so that a late statement cannot bring it back.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErasedTicket {
    /// The result of [`hash_reference`].
    pub reference_hash: Digest,
    /// The revision that the erased chat had.
    pub revision: u64,
}

/// Returns the stand-in for the `NAMESPACE:REFERENCE` of an erased ticket.
pub fn hash_reference(reference: &str) -> Digest {
    Sha256::digest(reference).into()
}

/// Checks that a statement is newer than the stored one.
///
/// # Errors
/// The reason that the statement is ignored.
pub fn check_newer(stated: u64, stored: u64) -> Result<(), UnmetPreference> {
    if stated > stored {
        return Ok(());
    }

    Err(UnmetPreference {
        field: "revision".to_owned(),
        value: stated.to_string(),
        reason: format!("the ticket has revision {stored} already"),
    })
}
