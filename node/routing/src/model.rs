//! The domain model: configuration objects and chat phases.

use crate::ids::*;

/// Language proficiency. A higher value is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Through machine translation.
    Translated = 1,
    /// Working proficiency.
    Working = 2,
    /// Fluent speaker.
    Fluent = 3,
    /// Native speaker.
    Native = 4,
}

/// A language with a level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LanguageLevel {
    /// Canonical tag.
    pub language: Language,
    /// The proficiency.
    pub level: Level,
}

/// A skill with a level 1..=10.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkillLevel {
    /// The skill.
    pub skill: SkillId,
    /// 1..=10.
    pub level: u32,
}

/// A language a visitor asks for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WantedLanguage {
    /// Canonical tag.
    pub language: Language,
    /// The `q` value of Accept-Language in thousandths, 100..=1000 in steps of 100.
    pub weight: u32,
}

/// The organisation's settings.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Workspace {
    /// Shown to people; 1..=128 bytes.
    pub name: String,
    /// `fallbacks[wanted]` = languages also acceptable, in order, once a relaxation step allows it.
    pub fallbacks: Vec<(Language, Vec<Language>)>,
    /// The serving order of waiting chats.
    pub order: ServingOrder,
    /// Chat weights by channel and kind; at most `limits::LOADS_MAX`. Other chats take one unit.
    pub loads: Vec<ChannelLoad>,
    /// Working time after which an agent is reminded to take a break; 0 = never; at most a day.
    pub break_after_ms: u32,
    /// Minimum time on a break or signed off that counts as a break.
    pub break_ms: u32,
}

/// The base order of waiting chats, before their head start (see [`crate::priority`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum ServingOrder {
    /// Earliest arrival first.
    #[default]
    Arrival = 1,
    /// Earliest deadline first: the arrival plus the queue's answer target.
    Deadline = 2,
}

/// The capacity that a chat of one channel and kind takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChannelLoad {
    /// Channel, such as `chat` or `e-mail`; a plain id.
    pub channel: String,
    /// Kind, such as `sales`; empty = every kind of the channel that no other load names.
    pub kind: String,
    /// Capacity units, 1..=100.
    pub weight: u32,
    /// True if it may also take the agent's extra units.
    pub interrupting: bool,
}

/// A region of the organisation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    /// Id.
    pub id: RegionId,
    /// IANA zone, for display only; the core never reads it.
    pub zone: String,
    /// The region's working day as a schedule; gives the sun order.
    pub schedule: ScheduleId,
    /// Backup regions, nearest first. A relaxation step may allow the first few.
    pub neighbours: Vec<RegionId>,
}

/// Half-open span of UTC time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// First millisecond inside.
    pub start: Millis,
    /// First millisecond after.
    pub end: Millis,
}

/// Working hours resolved to UTC spans: ordered, not overlapping, not empty, at most
/// `limits::SPANS_MAX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Id.
    pub id: ScheduleId,
    /// The spans.
    pub spans: Vec<Span>,
    /// End of the resolved period. The node proposes an extension to go beyond it.
    pub horizon: Millis,
    /// Version of the zone data the spans were made with, such as `2026f`.
    pub zone_data: String,
    /// The source text the spans came from, opaque to the core, so that every node can resolve
    /// again.
    pub source: Vec<u8>,
    /// Offers stop this long before the working day ends, so that agents can finish; at most a day.
    pub last_offer_ms: u32,
    /// Maximum wait for a handover of active chats at the end of the working day. The agent keeps
    /// them meanwhile. 0 = no handover; at most a day.
    pub handover_ms: u32,
    /// True if a chat is requeued when its handover times out. Otherwise it stays with the agent.
    pub handover_to_line: bool,
}

/// A queue's requirements and preferences for agents once a chat has waited `after_ms`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelaxationStep {
    /// Waiting time from which the step applies. 0 for the first step, then strictly increasing.
    pub after_ms: u32,
    /// The level the agent must speak one of the chat's languages at.
    pub language_level: Level,
    /// Maximum language distance, 0 (exact) ..= `limits::LANGUAGE_DISTANCE_MAX`.
    pub language_distance_max: u32,
    /// Minimum weight of the visitor's second and later languages. Above 1000, only the first
    /// counts.
    pub language_weight_min: u32,
    /// True to allow the workspace's fallbacks and all of the visitor's languages.
    pub fallback_languages: bool,
    /// Subtracted from every wanted skill level; a result of 0 or less drops the skill.
    pub skill_levels_off: u32,
    /// Skills that this step does not require.
    pub skills_off: Vec<SkillId>,
    /// Regions whose agents may take the chat, empty = all.
    pub regions: Vec<RegionId>,
    /// Allows the chat's region and this many of its neighbours; `None` = use `regions`. A chat
    /// without a region allows all regions.
    pub near: Option<u32>,
    /// Preferred regions, best first. Overrides the sun order.
    pub prefer_regions: Vec<RegionId>,
    /// Preferred skills. Agents who lack fewer of them rank higher.
    pub prefer_skills: Vec<SkillLevel>,
    /// Maximum allowed rank of an agent in the queue, 1..=`limits::RANK_MAX`.
    pub rank_max: u32,
    /// True if the next step applies while no agent eligible at this step is at work.
    pub skip_if_nobody: bool,
}

impl Default for RelaxationStep {
    /// Fluent, in a near form of the first language; all skills; every region and rank.
    fn default() -> Self {
        Self {
            after_ms: 0,
            language_level: Level::Fluent,
            language_distance_max: crate::limits::LANGUAGE_FORM_MAX,
            language_weight_min: crate::limits::LANGUAGE_WEIGHT_MAX + 1,
            fallback_languages: false,
            skill_levels_off: 0,
            skills_off: Vec::new(),
            regions: Vec::new(),
            near: None,
            prefer_regions: Vec::new(),
            prefer_skills: Vec::new(),
            rank_max: crate::limits::RANK_MAX,
            skip_if_nobody: false,
        }
    }
}

/// A waiting line with one policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue {
    /// Id.
    pub id: QueueId,
    /// Opening hours; `None` = always open.
    pub schedule: Option<ScheduleId>,
    /// 1..=`limits::STEPS_MAX` steps.
    pub steps: Vec<RelaxationStep>,
    /// An offer not answered for this long goes to another agent; 1_000..=3_600_000.
    pub offer_timeout_ms: u32,
    /// Number of agents offered a chat at once, 1..=`limits::OFFER_TO_MAX`. The first to accept
    /// gets it.
    pub offer_to: u32,
    /// The offer is accepted as soon as it is made; only with `offer_to` 1.
    pub auto_accept: bool,
    /// Allowed reasons for declining; empty = any reason, or none.
    pub decline_reasons: Vec<String>,
    /// Time for which an agent who declined or ignored a chat is excluded from it; at most a day.
    pub refusal_ms: u32,
    /// Offers ignored in a row before the agent counts as not responding, 1..=100.
    pub ignored_max: u32,
    /// Wrap-up ends by itself after this; 0 = no wrap-up; at most 3_600_000.
    pub wrap_up_ms: u32,
    /// A visitor who waited this long is given the out-of-hours answer; 1_000..=86_400_000.
    pub wait_ms_max: u32,
    /// Maximum waiting chats, 1..=1_000_000. Further chats are rejected.
    pub waiting_max: u32,
    /// Points of priority of every chat of the queue, 0..=9.
    pub priority: u32,
    /// Priority points added for a VIP visitor, 0..=9.
    pub vip_priority: u32,
    /// A point of priority is worth this many ms of waiting; 1..=86_400_000.
    pub ageing_ms: u32,
    /// Target of the first answer, for the service level.
    pub answer_target_ms: u32,
    /// Percentage of chats to answer within the target, 1..=100; 0 = no goal.
    pub service_level: u32,
    /// Overflow rules; at most `limits::OVERFLOWS_MAX`. They must not form a cycle.
    pub overflow: Vec<Overflow>,
    /// The strategy for choosing among agents who fit equally well.
    pub strategy: Strategy,
    /// A returning visitor is offered to the last agent first for this long after the chat ended; 0
    /// = off.
    pub sticky_ms: u32,
    /// Time for which a chat is held for its preferred agent, if at work; at most an hour.
    pub hold_agent_ms: u32,
    /// Additional time for which a chat is held for that agent's team, if at work; at most an hour.
    pub hold_team_ms: u32,
    /// A break is rejected if it would leave fewer agents at work; 0 = no minimum.
    pub staff_min: u32,
    /// Languages that the queue promises to serve, at most `limits::AGENT_LANGUAGES_MAX`. Reports
    /// use them, routing does not.
    pub languages: Vec<Language>,
}

impl Default for Queue {
    /// Always open, nothing relaxed, nothing held; with the bounds that the public API documents as
    /// defaults.
    fn default() -> Self {
        Self {
            id: QueueId::default(),
            schedule: None,
            steps: vec![RelaxationStep::default()],
            offer_timeout_ms: 20_000,
            offer_to: 1,
            auto_accept: false,
            decline_reasons: Vec::new(),
            refusal_ms: crate::limits::REFUSAL_MS,
            ignored_max: crate::limits::IGNORED_MAX_DEFAULT,
            wrap_up_ms: 0,
            wait_ms_max: 900_000,
            waiting_max: 10_000,
            priority: 0,
            vip_priority: 0,
            ageing_ms: 360_000,
            answer_target_ms: 46_000,
            service_level: 0,
            overflow: Vec::new(),
            strategy: Strategy::default(),
            sticky_ms: 0,
            hold_agent_ms: 0,
            hold_team_ms: 0,
            staff_min: 0,
            languages: Vec::new(),
        }
    }
}

/// Chooses among agents with equal fit and sun order. Ties go to the longest idle, then to the
/// smaller id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Strategy {
    /// The agent with the smallest fraction of capacity in use.
    #[default]
    LeastOccupied = 1,
    /// The agent idle longest, regardless of load.
    LongestIdle = 2,
    /// The agent least recently offered a chat.
    RoundRobin = 3,
    /// The agent farthest behind their share (stride scheduling: Waldspurger and Weihl, 1995).
    Weighted = 4,
    /// The agent with the highest levels in the wanted skills, then as `LeastOccupied`.
    MostSkilled = 5,
}

/// A rule that lets another queue's agents serve a chat. All its conditions must hold; use separate
/// rules for alternatives.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Overflow {
    /// Waiting time from which the rule applies.
    pub after_ms: u32,
    /// The other queue.
    pub queue: QueueId,
    /// Requires at least this many waiting chats in the source queue; 0 = no condition.
    pub waiting_min: u32,
    /// Requires that no agent of the source queue is at work.
    pub no_agent: bool,
    /// Requires the source queue's service level to be below this percentage; 0 = no condition.
    pub service_level_below: u32,
}

/// A person who answers chats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agent {
    /// Id.
    pub id: AgentId,
    /// Shown to visitors; 1..=128 bytes.
    pub name: String,
    /// Home region.
    pub region: RegionId,
    /// The team they belong to, a plain id; may be empty.
    pub team: String,
    /// Shift; `None` = may work whenever available.
    pub schedule: Option<ScheduleId>,
    /// Languages spoken, 1..=32, none twice.
    pub languages: Vec<LanguageLevel>,
    /// Skills, at most 64, none twice.
    pub skills: Vec<SkillLevel>,
    /// Queues served, at least one, none twice.
    pub queues: Vec<QueueAssignment>,
    /// Capacity units, 1..=1000.
    pub capacity: u32,
    /// Units above capacity that interrupting chats alone may take, 0..=1000.
    pub extra: u32,
    /// Reduced capacities for a new agent, ordered by end time; at most `limits::RAMPS_MAX`.
    pub ramp_up: Vec<Ramp>,
    /// Relative share of chats in a weighted queue, 1..=`limits::SHARE_MAX`.
    pub share: u32,
    /// True for a bot. Bots rank before people, but are excluded once a bot has transferred or
    /// declined the chat.
    pub bot: bool,
}

impl Default for Agent {
    /// One unit, no skills, no queues; not valid as it is.
    fn default() -> Self {
        Self {
            id: AgentId::default(),
            name: String::new(),
            region: RegionId::default(),
            team: String::new(),
            schedule: None,
            languages: Vec::new(),
            skills: Vec::new(),
            queues: Vec::new(),
            capacity: 1,
            extra: 0,
            ramp_up: Vec::new(),
            share: crate::limits::SHARE_DEFAULT,
            bot: false,
        }
    }
}

/// A queue an agent serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueAssignment {
    /// The queue.
    pub queue: QueueId,
    /// 1 = first line; agents of a higher rank come after those of a lower one, or only from a
    /// later step on.
    pub rank: u32,
    /// Maximum concurrent chats from this queue; 0 = limited only by capacity.
    pub chats_max: u32,
}

impl From<&str> for QueueAssignment {
    fn from(queue: &str) -> Self {
        Self {
            queue: queue.into(),
            rank: 1,
            chats_max: 0,
        }
    }
}

/// A smaller capacity until a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ramp {
    /// End time.
    pub until: Millis,
    /// Units, 1..=the agent's capacity.
    pub capacity: u32,
}

/// An agent's status, chosen by the agent or set by session events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Presence {
    /// No session.
    Offline,
    /// Connected, takes chats while on shift.
    Available,
    /// Connected, on a break; open chats stay.
    Break,
    /// Connected, finishes open chats, takes no new ones.
    Draining,
    /// Connected, but ignored offers in a row; back with `SetPresence(Available)`.
    NotResponding,
    /// The session is lost and its grace runs.
    Lost,
}

/// The reason a chat was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChatOutcome {
    /// An agent answered and ended it.
    Answered,
    /// The visitor left before an agent answered.
    Abandoned,
    /// The chat was older than `limits::CHAT_AGE_MS_MAX` when it would have been deferred.
    Expired,
}

/// The purpose of an assist, a request for a second agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Takes the chat over. The current owner keeps it until then.
    Handover = 1,
    /// Advises the agent; the visitor does not notice.
    Consult = 2,
    /// Joins the conversation.
    Join = 3,
    /// An automatic handover at the end of the agent's working day.
    Relief = 4,
}

/// A supervisor's mode of participation in a chat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SupervisionMode {
    /// Reads the chat, invisibly to the visitor.
    Monitor = 1,
    /// Also speaks to the agents, unnoticed by the visitor.
    Whisper = 2,
    /// Takes part, visibly to the visitor.
    Barge = 3,
}

/// A supervisor who takes part in a chat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watcher {
    /// The supervisor's actor name; 1..=192 bytes.
    pub who: String,
    /// The mode.
    pub mode: SupervisionMode,
}

/// The connection state of the visitor's page. Relevant only for a live chat, which has a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PageState {
    /// Never connected, or no longer relevant.
    #[default]
    Unknown,
    /// Connected to this node.
    Connected(NodeId),
    /// Disconnected; the lease ends at this time.
    Disconnected(Millis),
}

/// The details of an escalation to an external channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// The channel, such as `e-mail` or `phone`; a plain id.
    pub channel: String,
    /// External reference, such as a ticket number; at most `limits::CONTACT_BYTES_MAX` bytes.
    pub reference: String,
    /// Time allowed for closing the chat, in ms, within `limits::TRACKED_MS`.
    pub due_ms: u32,
    /// A note for the next agent; empty keeps the previous note.
    pub note: String,
}

/// The region that a chat should go to first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RegionHold {
    /// The region.
    pub region: RegionId,
    /// Time for which the chat is held for the region, if an agent there is at work.
    pub hold_ms: u32,
}

/// The reason a chat is deferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DeferralReason {
    /// Its queue was closed: it comes back as soon as that opens.
    Closed = 1,
    /// It reached the maximum wait. It keeps its place in line and is still offered.
    MaxWait = 2,
    /// The visitor requested a call back at the due time.
    CallBack = 3,
    /// The chat could be served, but the visitor's page is disconnected. It ends at the due time
    /// unless the page reconnects.
    PageGone = 4,
}

impl DeferralReason {
    /// All variants, for decoding a stored discriminant.
    pub const ALL: [Self; 4] = [Self::Closed, Self::MaxWait, Self::CallBack, Self::PageGone];

    /// Returns a human-readable description.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Closed => "outside opening hours",
            Self::MaxWait => "reached the queue's maximum wait",
            Self::CallBack => "the visitor asked for a later time",
            Self::PageGone => "the visitor's page is gone",
        }
    }
}

/// The lifecycle phase of a chat. Every phase except `Closed` has an owner or a deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// In line since its arrival.
    Waiting,
    /// Shown to one agent, or to several at once, until `until`.
    Offered {
        /// The recipients: at least one, ordered by id.
        to: Vec<AgentId>,
        /// Expiry time of the offer.
        until: Millis,
    },
    /// Owned by one agent.
    Active {
        /// The owner.
        agent: AgentId,
    },
    /// The conversation has ended. The owner's capacity stays in use until `until`.
    WrapUp {
        /// The owner.
        agent: AgentId,
        /// Time at which wrap-up ends automatically.
        until: Millis,
    },
    /// The visitor was given the out-of-hours answer. The chat keeps its arrival time.
    Deferred {
        /// Time at which the chat returns to the line, or an agent is expected to be free.
        due: Millis,
        /// The reason.
        why: DeferralReason,
    },
    /// Continues on an external channel and must be closed by `due`.
    Tracked {
        /// The external channel.
        channel: String,
        /// The external reference.
        reference: String,
        /// Time at which the chat is requeued.
        due: Millis,
    },
    /// The chat has ended.
    Closed(ChatOutcome),
}
