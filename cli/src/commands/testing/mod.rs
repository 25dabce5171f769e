//! Commands under "Testing" in the help.

pub mod demo;
pub mod drill;
mod export;
pub mod load;
pub mod trial;
