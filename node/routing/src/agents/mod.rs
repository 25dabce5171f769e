//! The life of agents: sessions, presence, breaks and membership of agent groups.

mod breaks;
mod groups;
mod presence;
