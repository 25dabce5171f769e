//! The client side of the public API, shared by the command line and the test workloads.
//!
//! - [`NodeRotation`] retries a request on one node after another.
//! - [`SessionClient`] opens and resumes an agent's session.
//! - [`ChatWatcher`] follows the state of a visitor's chat.
//! - [`ChatParticipant`], [`MessageSender`] and [`ConversationFollower`] carry a conversation.
//! - [`NewApiKey`] generates an API key and its token.
//!
//! Calls retry until the cluster gives a final answer, so the caller sets the time limit. They use
//! only tokio's clock and the caller's seeds and ids, so they are deterministic in the simulator.

mod chat_watcher;
mod failure;
mod follower;
mod keys;
mod participant;
mod rotation;
mod sender;
mod session;

pub use chat_watcher::ChatWatcher;
pub use failure::{FailureCause, error_reason};
pub use follower::{ConversationFollower, FollowEvent, FollowOptions, FollowUpdate};
pub use keys::{NewApiKey, generate_secret};
pub use participant::{ChatParticipant, EntryList};
pub use rotation::{NodeRotation, Transport};
pub use sender::MessageSender;
pub use session::{SessionClient, SessionConnection};
