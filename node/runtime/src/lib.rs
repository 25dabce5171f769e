//! Runtime helpers that the server and its Raft layer share.

pub mod blocking;
pub mod clock;
pub mod log_throttle;
