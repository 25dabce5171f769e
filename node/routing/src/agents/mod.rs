//! The life of agents: sessions, presence, breaks, load and membership of agent groups.

mod breaks;
mod groups;
mod load;
mod presence;
