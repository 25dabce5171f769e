//! Assembles a node, and runs the commands that work on a stopped one.

pub(crate) mod exporter;
pub mod node;
pub mod offline;
