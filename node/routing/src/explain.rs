//! Timeline events, which record each routing decision when it is made.

use crate::ids::*;
use crate::reason::Candidate;
use crate::state::{Chat, State};

/// An event in a chat's timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineEvent {
    /// Log index of the command that decided.
    pub index: u64,
    /// Time of the command.
    pub at: Millis,
    /// The configuration version at that time.
    pub version: u64,
    /// The kind of event.
    pub kind: EventKind,
    /// The agent concerned.
    pub agent: Option<AgentId>,
    /// Human-readable detail; may be empty.
    pub detail: String,
    /// The agents considered, with the chosen one first.
    pub candidates: Vec<Candidate>,
}

/// The kind of a timeline event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// The chat was created.
    Arrived = 1,
    /// Offered to an agent.
    Offered = 2,
    /// The agent took it.
    Accepted = 3,
    /// The agent declined it.
    Declined = 4,
    /// The agent did not answer in time.
    OfferTimedOut = 5,
    /// The offer was withdrawn, for example because the session was lost.
    OfferWithdrawn = 6,
    /// Deferred to a later time.
    Deferred = 7,
    /// Came back to the line.
    Returned = 8,
    /// The agent went offline; the chat returned to its place in line.
    AgentLost = 9,
    /// Transferred by its agent.
    Transferred = 10,
    /// The agent or visitor ended it.
    Ended = 11,
    /// Wrap-up is finished.
    WrappedUp = 12,
    /// The visitor left before an answer.
    Abandoned = 13,
    /// Exceeded the maximum age while waiting.
    Expired = 14,
    /// The visitor rated it.
    Rated = 15,
    /// Its queue is closed; it waits in one it overflows into.
    Overflowed = 16,
    /// The agent requested an assist.
    Asked = 17,
    /// An assisting agent joined.
    Joined = 18,
    /// An assisting agent left.
    Parted = 19,
    /// No agent accepted the assist.
    Unassisted = 20,
    /// Another agent took over through a handover.
    HandedOver = 21,
    /// A supervisor started, changed or stopped supervising.
    Supervised = 22,
    /// A supervisor moved it.
    Moved = 23,
    /// Its agent's working day is over.
    ShiftOver = 24,
    /// The visitor's page was away too long.
    VisitorGone = 25,
    /// The visitor left a message or asked for a call.
    MessageLeft = 26,
    /// Escalated to an external channel, such as e-mail or phone.
    Escalated = 27,
    /// Not closed in time on the external channel.
    Overdue = 28,
}

impl EventKind {
    /// All variants, for decoding a stored discriminant.
    pub const ALL: [Self; 28] = [
        Self::Arrived,
        Self::Offered,
        Self::Accepted,
        Self::Declined,
        Self::OfferTimedOut,
        Self::OfferWithdrawn,
        Self::Deferred,
        Self::Returned,
        Self::AgentLost,
        Self::Transferred,
        Self::Ended,
        Self::WrappedUp,
        Self::Abandoned,
        Self::Expired,
        Self::Rated,
        Self::Overflowed,
        Self::Asked,
        Self::Joined,
        Self::Parted,
        Self::Unassisted,
        Self::HandedOver,
        Self::Supervised,
        Self::Moved,
        Self::ShiftOver,
        Self::VisitorGone,
        Self::MessageLeft,
        Self::Escalated,
        Self::Overdue,
    ];
}

/// A rule that excludes or ranks an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DecisionRule {
    /// Not available.
    Presence = 1,
    /// Off shift.
    Shift = 2,
    /// No free capacity.
    Capacity = 3,
    /// Does not serve a queue in reach.
    Queue = 4,
    /// Does not speak a language well enough.
    Language = 5,
    /// Lacks a skill.
    Skill = 6,
    /// Region not allowed at this step.
    Region = 7,
    /// Recently declined or ignored the chat.
    Declined = 8,
    /// Spoke with the visitor last.
    Sticky = 9,
    /// Better language.
    LanguageRank = 10,
    /// Region earlier in sun order.
    Sun = 11,
    /// Less occupied.
    Occupancy = 12,
    /// Longer idle.
    Idle = 13,
    /// All else equal: the smaller id.
    Id = 14,
    /// Named as the target of a transfer.
    Named = 15,
    /// Nearer queue: fewer overflow hops away.
    Hop = 16,
    /// Lower rank in the queue, or a rank not allowed at this step.
    Rank = 17,
    /// Region that the step prefers.
    PreferredRegion = 18,
    /// Skills that the step prefers.
    PreferredSkill = 19,
    /// Higher levels in the wanted skills.
    SkillLevel = 20,
    /// Least recently offered a chat.
    Turn = 21,
    /// Farther behind their share.
    Share = 22,
    /// Reached the chat limit for the queue.
    QueueCap = 23,
    /// The chat is held for other agents.
    Held = 24,
    /// The overflow conditions do not currently hold.
    Overflow = 25,
    /// The chat belongs to them.
    Owner = 26,
    /// Eligible at an earlier step.
    Step = 27,
    /// Bots rank before people, but are excluded once a bot has transferred or declined the chat.
    Bot = 28,
}

impl State {
    /// Builds an event at the current time, for [`Chat::push_event`].
    pub(crate) fn new_event(
        &self,
        kind: EventKind,
        agent: Option<&AgentId>,
        detail: &str,
    ) -> TimelineEvent {
        let (index, at) = (self.meta.index, self.meta.now);
        TimelineEvent {
            index,
            at,
            version: self.meta.version,
            kind,
            agent: agent.cloned(),
            detail: detail.to_owned(),
            candidates: Vec::new(),
        }
    }
}

impl Chat {
    pub(crate) fn push_event(&mut self, event: TimelineEvent) {
        if self.events.len() >= crate::limits::EVENTS_MAX {
            // Keep the first event and drop the oldest of the rest.
            self.events.remove(1);
        }
        // Most waiting chats have one event. The default capacity of four would be half of their
        // memory.
        self.events.reserve_exact(1);
        self.events.push(event);
    }
}
