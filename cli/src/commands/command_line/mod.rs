//! Commands under "Command line" in the help.

pub mod completion;
pub mod context;
pub mod man;
pub mod wait;
