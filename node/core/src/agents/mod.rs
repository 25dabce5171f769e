//! The life of agents: sessions, presence, breaks, load and membership of agent groups.

mod absences;
mod breaks;
mod groups;
mod load;
mod presence;
mod team_session;
