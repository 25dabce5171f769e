//! Chat features that need more than the replicated state.

pub mod answers;
pub mod attachments;
pub mod bots;
pub mod channels;
pub(crate) mod contacts;
pub mod email;
pub mod hooks;
pub mod invitations;
pub mod reporting;
pub mod transcript;
pub mod translation;
pub mod visitor_presence;
