//! Commands under "Testing" in the help.

pub mod demo;
pub mod drill;
pub mod load;
pub mod trial;
