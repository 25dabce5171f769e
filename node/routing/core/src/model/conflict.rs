//! The reasons that the state does not allow a valid command.

use crate::ids::{AgentId, ChatId, QueueId};

/// The reason that the state does not allow a valid command.
///
/// A caller that retries must match the exact variant. A conflict is final for its request id,
/// unless [`Conflict::is_stale_view`] names it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message explains its variant and fields")]
pub enum Conflict {
    // Requests.
    #[error("the chat of this request was erased; start with a new request id")]
    RequestErased,
    #[error(
        "this request id was used for a request with other content; give each request an id of \
         its own"
    )]
    RequestIdReused,
    #[error(
        "this request stopped the cluster because of a bug, and is refused until an upgrade; \
         change it, or ask your operator"
    )]
    RequestRefused,
    /// Stands for a cached rejection whose reason is too long, or is unknown to this build.
    #[error("this request was rejected before; to try again, give it a new request id")]
    RequestRejectedBefore,

    // Access.
    #[error("this is not your chat")]
    ForeignChat,
    #[error("you do not supervise this chat's queue")]
    NotSupervisor,

    // The start and the course of a chat.
    /// The proposer's view of the contact is stale. It may read the contact again and retry.
    #[error("the contact has changed; retry")]
    ContactChanged,
    #[error("chat '{chat}' exists already; choose another id")]
    ChatExists { chat: ChatId },
    #[error("another chat has this reference; repeat its visitor_id, or give a new reference")]
    ReferenceInUse,
    #[error("this chat is a ticket of another helpdesk; make the change there")]
    HelpdeskDecides,
    #[error("chat '{chat}' is not active with agent '{agent}'; look at the chat again")]
    NotActive { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' is not in wrap-up with agent '{agent}'; look at the chat again")]
    NotInWrapUp { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' is not an open chat of this browser")]
    NotBrowsersChat { chat: ChatId },
    /// A rewrite names a chat, or a ticket, that has not left the state.
    #[error("chat '{chat}' is not in the history alone; change it directly")]
    ChatInState { chat: ChatId },
    #[error("chat '{chat}' is closed already")]
    ClosedAlready { chat: ChatId },
    #[error("chat '{chat}' does not wait for an agent; write a message instead")]
    NotWaiting { chat: ChatId },
    #[error("chat '{chat}' has ended; give the language when you start another chat")]
    LanguageAfterEnd { chat: ChatId },
    #[error("chat '{chat}' is not with agent '{agent}'; look at the chat again")]
    TagsByOtherAgent { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' has an open turn; answer it first")]
    TurnOpen { chat: ChatId },
    #[error("the customer of chat '{chat}' waits for no reply; there is nothing to postpone")]
    NoReplyOwed { chat: ChatId },
    #[error("the customer of chat '{chat}' has written again; read the new message first")]
    UnseenMessage { chat: ChatId },
    #[error("the offer of chat '{chat}' was postponed before; write to the customer")]
    PostponedAlready { chat: ChatId },
    #[error("chat '{chat}' is not pending with agent '{agent}'; look at the chat again")]
    NotPending { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' needs a person; leave it")]
    ResumeNeedsPerson { chat: ChatId },
    #[error("agent '{agent}' has no free slot for chat '{chat}'; finish another chat first")]
    NoFreeSlot { agent: AgentId, chat: ChatId },
    #[error("agent '{agent}' does not serve the queue of chat '{chat}'; ask a supervisor")]
    OutsideOwnQueues { agent: AgentId, chat: ChatId },
    #[error(
        "your key does not cover the queue of chat '{chat}'; ask an operator for one that does"
    )]
    OutsideScope { chat: ChatId },
    #[error(
        "agent '{agent}' lacks the required skill '{skill}' at level {level}; leave the chat to an \
         agent who has it"
    )]
    LacksRequiredSkill {
        agent: AgentId,
        skill: String,
        level: u32,
    },
    #[error("chat '{chat}' is on offer, has an owner or is closed; look at the chat again")]
    NotFreeToTake { chat: ChatId },
    #[error("chat '{chat}' was not escalated by agent '{agent}'; ask a supervisor")]
    EscalatedByOtherAgent { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' is not escalated; look at the chat again")]
    NotEscalated { chat: ChatId },
    #[error(
        "offer {assignment} of chat '{chat}' is no longer open to agent '{agent}'; wait for the \
         next offer"
    )]
    OfferOver {
        assignment: u64,
        chat: ChatId,
        agent: AgentId,
    },

    // Transfers, assists and supervision.
    #[error("agent '{agent}' cannot take a chat now; choose another agent or a queue")]
    TargetUnavailable { agent: AgentId },
    #[error("chat '{chat}' needs a person, and '{agent}' is a bot; choose a person or a queue")]
    TransferNeedsPerson { chat: ChatId, agent: AgentId },
    #[error("chat '{chat}' is over, so it cannot be moved")]
    MoveAfterEnd { chat: ChatId },
    #[error("chat '{chat}' is over; there is nothing to follow")]
    SupervisionAfterEnd { chat: ChatId },
    #[error("chat '{chat}' is being handed over already; wait for that to end")]
    HandoverPending { chat: ChatId },
    #[error("the queue is closed now; choose another queue or an agent")]
    QueueClosed,
    #[error("agent '{agent}' is a bot, and cannot assist; choose a person")]
    BotCannotAssist { agent: AgentId },
    #[error(
        "agent '{agent}' already assists with chat '{chat}', or has an offer to; transfer the \
         chat to make them its owner"
    )]
    AssistsAlready { agent: AgentId, chat: ChatId },

    // Agents and bots.
    #[error("queue '{queue}' needs {min_staff} at work; take the break when another is back")]
    BelowMinStaff { queue: QueueId, min_staff: u32 },
    #[error("another copy of the backend now acts for team '{team}'; stop this copy")]
    BackendReplaced { team: String },
    #[error("this instance has not subscribed to team '{team}'; call SubscribeTeam first")]
    BackendNotSubscribed { team: String },
    #[error("the cluster calls bot '{agent}'; remove it from the workspace's bots to connect it")]
    BotIsCalled { agent: AgentId },
    #[error("the cluster does not call agent '{agent}'; it must set its own presence")]
    AgentNotCalled { agent: AgentId },
    #[error("turn {turn} of chat '{chat}' is not open; drop the answer and wait for the next turn")]
    TurnOver { turn: u32, chat: ChatId },

    // Blocks.
    #[error("chat '{chat}' is not with agent '{agent}'; ask a supervisor to block its visitor")]
    BlockByOtherAgent { chat: ChatId, agent: AgentId },
    #[error(
        "the visitor of chat '{chat}' is already blocked; ask a supervisor to change the block"
    )]
    BlockedAlready { chat: ChatId },

    // Messages and email.
    #[error("only staff members follow up")]
    FollowUpNotByStaff,
    #[error("the visitor has an open chat")]
    VisitorHasOpenChat,
    #[error("entry {number} of chat '{chat}' is translated already")]
    TranslatedAlready { number: u32, chat: ChatId },
    #[error("a message of chat '{chat}' was removed meanwhile; read the entries again")]
    RemovedMeanwhile { chat: ChatId },
    #[error("chat '{chat}' has no reply yet; ask again after the first reply")]
    NoReplyYet { chat: ChatId },
    #[error("chat '{chat}' has no email address; set it first")]
    NoEmailAddress { chat: ChatId },
    #[error(
        "chat '{chat}' has no valid code: it expired, or was guessed wrong {guesses_max} \
         times; ask for a new one"
    )]
    NoValidCode { chat: ChatId, guesses_max: u32 },
    #[error("deliveries are paused; run `meridian deliveries resume`")]
    DeliveriesPaused,

    // Surveys and reviews.
    #[error("chat '{chat}' is rated already")]
    RatedAlready { chat: ChatId },
    #[error("the queue of chat '{chat}' has no survey")]
    NoSurvey { chat: ChatId },
    #[error("no agent answered chat '{chat}', so there is nothing to rate")]
    NothingToRate { chat: ChatId },
    #[error("chat '{chat}' is not over; rate it once it has ended")]
    RatingBeforeEnd { chat: ChatId },
    #[error("the survey of chat '{chat}' ended seven days after the chat")]
    SurveyOver { chat: ChatId },
    #[error("chat '{chat}' has no low rating")]
    NoLowRating { chat: ChatId },
    #[error("chat '{chat}' is open; review it once it has closed")]
    ReviewBeforeClose { chat: ChatId },
    #[error("{reviewer} has reviewed agent '{agent}' in chat '{chat}' already")]
    ReviewedAlready {
        reviewer: String,
        agent: AgentId,
        chat: ChatId,
    },

    // Configuration, keys and accounts.
    /// Another change of the configuration came first.
    #[error(
        "the configuration is at version {current}, not {given}; read it again and repeat the \
         change"
    )]
    StaleVersion { current: u64, given: u64 },
    #[error("this cluster has a history; generate an example in a new one")]
    HistoryExists,
    #[error("API key '{name}' already exists; delete it first, or choose another name")]
    ApiKeyExists { name: String },
    #[error("only an operator may give '{name}' a link; ask one to run `meridian accounts link`")]
    LinkNeedsOperator { name: String },
    #[error("the link is used or has expired; ask for a new one")]
    LinkExpired,
    #[error(
        "'{name}' has no address, or no node sends email; ask an operator to run `meridian \
         accounts link`"
    )]
    LinkUndeliverable { name: String },
    #[error("'{name}' has a valid link in their mailbox; use that, or try again later")]
    LinkSentAlready { name: String },
}

impl Conflict {
    /// Returns true if the node built the command from a state that has changed since. It then
    /// builds the command again, for the same request.
    pub fn is_stale_view(&self) -> bool {
        matches!(
            self,
            Self::ContactChanged | Self::ChatInState { .. } | Self::StaleVersion { .. }
        )
    }
}
