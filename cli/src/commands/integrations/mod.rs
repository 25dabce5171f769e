//! Commands under "Integrations" in the help.

pub mod bots;
pub mod channels;
pub mod deliveries;
pub mod email;
pub mod hooks;
