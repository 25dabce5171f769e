//! Emulates a wide area network on one machine: TCP links with delay, jitter, rate limits and cuts.
//!
//! Each link of a [`Wan`] listens on a loopback port and forwards to a target. Nodes connect to the
//! links instead of each other. Each ordered pair of nodes has a link ([`Geography::links`]), so
//! cuts can be asymmetric.
//!
//! # Model
//! - **Delay.** Bytes are delivered in order after the one-way delay plus seeded jitter.
//!   Back-pressure starts at [`WINDOW_BYTES`] or [`WINDOW_CHUNKS`] in flight.
//! - **Connecting** takes one round trip.
//! - **Rate limits** apply per connection and direction.
//! - **Cuts**: see [`Cut`].
//! - **Closing.** A half-close or reset arrives after the last byte.
//!
//! # Limitations
//! - There is no packet loss, duplication, reordering or slow start.
//! - Held bytes arrive right after [`Wan::heal`], without waiting for a retransmission.
//! - Kernel socket buffers add to the window.
//! - Connecting to a held link succeeds, but no response arrives.

mod connection;
mod geography;
mod link;
mod listener;
mod wan;

pub use connection::{WINDOW_BYTES, WINDOW_CHUNKS};
pub use geography::{Geography, GeographyError, NodeLocation};
pub use link::{Cut, LinkId, LinkShape, LinkSpec, LinkStats};
pub use listener::CONNECTIONS_MAX;
pub use wan::{Wan, WanError};
