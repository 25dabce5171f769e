//! Commands under "Troubleshooting" in the help.

pub mod doctor;
pub mod support;
