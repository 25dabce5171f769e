//! Revoked client certificates.
//!
//! No node has a list of the certificates that a CA has issued, and a stolen one is not at hand.
//! A revocation therefore names a client and a time, and covers everything issued before it.

use meridian_time::UtcTime;

use crate::ids::Actor;

/// The revocation of one client's certificates. It is kept for ever.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokedCertificates {
    /// The client's name in the certificates.
    pub name: String,
    /// Certificates that were issued before this time are revoked. It is a time of the wall clock.
    pub before: UtcTime,
    /// The actor of the last revocation.
    pub by: Actor,
}
