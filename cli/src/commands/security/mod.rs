//! Commands under "Security" in the help.

pub mod accounts;
pub mod audit;
pub mod certs;
pub mod keys;
pub mod revoked_certs;
mod suspended;
pub mod visitors;
