//! Commands under "Testing" in the help.

mod books;
pub mod demo;
pub mod drill;
pub mod load;
pub mod trial;
