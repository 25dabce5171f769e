//! Generates seeded organisations and chat traffic for tests and demos.
//!
//! [`world::Demographics`] holds published populations, languages, zones and holidays
//! (`world/SOURCE.md`). From these, [`generate::generate`] builds the API's
//! `Configuration`, and [`arrivals::Arrivals`] yields chats.
//!
//! The same seed gives the same bytes on every platform. The crate uses no clock, threads or
//! network. It depends on neither the node nor the routing core.

pub mod arrivals;
pub mod audience;
pub mod draw;
pub mod error;
pub mod generate;
pub mod shifts;
pub mod topics;
pub mod world;
