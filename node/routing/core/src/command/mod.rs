//! The commands that change the state, and their stateless validation.

mod chat_action;
mod columns;
pub(crate) mod describe;
#[cfg(test)]
mod describe_tests;
mod free_text;
mod received;
mod returned;
mod table;
mod validate;
mod validate_messages;
pub mod version;

use std::num::{NonZeroU32, NonZeroU64};

use meridian_markup::TextSpan;
use meridian_time::{Millis, UtcTime};

pub use self::columns::{Ending, StoredText, Wake};
pub use self::free_text::{FreeText, TextOwner};
pub use self::received::ReceivedMessage;
pub use self::returned::ReturnedAnswer;
use crate::ids::*;
use crate::model::access::{ApiKey, Digest, Secret};
use crate::model::account::AccountChange;
use crate::model::block::NewBlock;
use crate::model::bot::TurnAnswer;
use crate::model::channel::ChannelReceipt;
use crate::model::contact::{Adoption, ContactChange, ContactDetails, ContactProfile};
use crate::model::conversation::{
    Attachment, EntryRow, MessageBatch, Participant, ReadMark, VisitContext,
};
use crate::model::copies::CopyId;
use crate::model::handover::HandoverChoice;
use crate::model::hooks::HookRound;
use crate::model::ignored::IgnoredEmail;
use crate::model::invitation::{InvitationCohort, InvitationCounts};
use crate::model::language::{LanguageSource, ResolvedLanguage};
use crate::model::nodes::JoinToken;
use crate::model::outbox::{AttemptReport, DeliveryId};
use crate::model::quality::ChatFeedback;
use crate::model::redaction::Redaction;
use crate::model::roster::{RosterEntry, RosterKey};
use crate::model::scope::{CallerAccess, SessionScope};
use crate::model::ticket::ErasedTicket;
use crate::model::translation::TranslationBatch;
use crate::model::turn::DismissalReason;
use crate::model::*;

/// A committed command with its log index, the leader's timestamp and request metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StampedCommand {
    /// Raft log index of the entry; recorded in explanations.
    pub index: u64,
    /// The leader's time. The state uses the largest value seen. Only [`Command::SetTime`] can move
    /// time backwards, by offsetting later timestamps.
    pub at: UtcTime,
    /// Client request id, 1..=64 bytes; `None` for commands that are never retried. A retry within
    /// [`crate::limits::REQUEST_KEPT_MS`] gets the cached answer or final rejection, and is not
    /// executed again.
    pub request_id: Option<RequestId>,
    /// Digest of the whole request. A retry with a different digest is rejected, so the cached
    /// answer cannot leak.
    pub request_digest: Digest,
    /// The caller, for the audit log: agent and session, visitor, chat, operator or node. At most
    /// [`crate::limits::ACTOR_BYTES_MAX`] bytes. Request ids are scoped to the actor.
    pub actor: Actor,
    /// The limits of the caller's credential.
    pub access: CallerAccess,
    /// The command.
    pub command: Command,
}

impl StampedCommand {
    /// Stamps a command that is never retried, and thus has no request id.
    pub fn new(index: u64, at: UtcTime, actor: impl Into<Actor>, command: Command) -> Self {
        Self {
            index,
            at,
            request_id: None,
            request_digest: [0; 32],
            actor: actor.into(),
            access: CallerAccess::default(),
            command,
        }
    }
}

/// A change to the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Command {
    /// Applies a set of configuration changes atomically.
    Configure(Vec<ConfigChange>),
    /// A visitor starts a chat.
    StartChat(NewChat),
    /// A helpdesk states a whole ticket. The chat's `visit` has its `reference` and its `ticket`,
    /// and the chat's id is used only if the ticket has no open chat.
    PutTicket(NewChat),
    /// The staff writes to the visitor of a closed chat. This starts a pending chat.
    FollowUpChat(Box<FollowUp>),
    /// Appends a message from a messenger to its sender's open chat, or starts a chat with it.
    ReceiveMessage(Box<ReceivedMessage>),
    /// Records a messenger's report about a sent message.
    RecordChannelReceipt(ChannelReceipt),
    /// The visitor leaves: abandons a waiting chat, ends an active one.
    LeaveChat {
        /// The chat.
        chat: ChatId,
    },
    /// Adds a survey answer, a resolution or a review to a chat.
    RecordFeedback(Box<ChatFeedback>),
    /// The visitor chooses the chat's language, or a node has found better evidence of it.
    ChooseLanguage {
        /// The chat.
        chat: ChatId,
        /// The language.
        language: Language,
        /// Locale data for the tag, if the proposer did not find it in the state.
        resolved: Option<ResolvedLanguage>,
        /// True if the visitor's words or their contact's record told it.
        inferred: bool,
        /// True if the inferred language is only a guess, for which the chat must not wait.
        doubtful: bool,
    },
    /// Opens an agent session on a node. Its new epoch fences all older ones.
    ///
    /// The agent keeps chats and presence if `resume` is the current epoch and the grace has not
    /// ended. A `resume` that predates the last fresh session is rejected while the agent is
    /// connected.
    OpenSession {
        /// The agent.
        agent: AgentId,
        /// The node that holds the stream.
        node: NodeId,
        /// Epoch to resume, if any.
        resume: Option<NonZeroU64>,
        /// Time for which a lost session keeps its chats.
        grace_ms: Millis,
        /// True if a fresh session takes chats at once, instead of beginning on a break.
        available: bool,
        /// True if the session fetches mail with [`Self::TakeNextMail`], and gets no offers for it.
        pulls_mail: bool,
        /// The queues of the session's key; `None` = all. The agent's other chats are released.
        scope: Option<SessionScope>,
    },
    /// The stream of a session broke; its grace begins.
    LoseSession {
        /// The agent.
        agent: AgentId,
        /// The session's epoch; an older one changes nothing.
        epoch: Epoch,
    },
    /// Signs the agent off without a grace. Open chats return to their place in line.
    CloseSession {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
    },
    /// A node is gone: every session it held is lost, as by `LoseSession`.
    NodeLost {
        /// The node.
        node: NodeId,
    },
    /// Gives a team's backend a new stream, and resumes its members' sessions there.
    OpenTeamSession {
        /// The team's id.
        team: String,
        /// The run of the backend. A new one fences the one before it.
        instance: String,
        /// The node that holds the stream.
        node: NodeId,
        /// Time for which the members keep their chats without a stream.
        grace_ms: Millis,
        /// The scope of the backend's key, as in [`team_session::TeamSession::key_scope`].
        key_scope: Option<SessionScope>,
    },
    /// The stream of a team's backend broke; the grace of its members begins.
    LoseTeamSession {
        /// The team's id.
        team: String,
        /// The stream's epoch; an older one changes nothing.
        epoch: Epoch,
    },
    /// A team's backend chooses a member's presence, which also signs them on.
    SetTeamPresence {
        /// The team's id.
        team: String,
        /// The run of the backend.
        instance: String,
        /// The member.
        agent: AgentId,
        /// Available, on a break, or finishing.
        presence: Presence,
        /// True if the member also takes chats off shift.
        overtime: bool,
    },
    /// The agent chooses a presence.
    SetPresence {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chosen presence.
        presence: Presence,
        /// True if the agent also takes chats off shift. Applies only to `Available`.
        overtime: bool,
    },
    /// The agent takes an offered chat.
    AcceptOffer {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat offered.
        chat: ChatId,
        /// The assignment number of the offer. A stale one is rejected.
        assignment: u64,
    },
    /// The agent declines an offer. The chat keeps its place in line.
    DeclineOffer {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat offered.
        chat: ChatId,
        /// The assignment epoch in the offer.
        assignment: u64,
        /// The reason, at most 256 bytes.
        reason: String,
    },
    /// The owner ends the chat; wrap-up begins.
    EndChat {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The owned chat.
        chat: ChatId,
        /// The newest public entry that the agent has seen; `None` = unchecked.
        last_seen: Option<u32>,
    },
    /// An agent closes a chat without a further message.
    DismissChat {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// A chat that the agent owns or may take.
        chat: ChatId,
        /// The reason.
        reason: DismissalReason,
        /// The newest public entry that the agent has seen; `None` = unchecked.
        last_seen: Option<u32>,
    },
    /// The owner finishes wrap-up; the units come free.
    FinishWrapUp {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat in wrap-up.
        chat: ChatId,
    },
    /// The owner transfers the chat. It keeps its arrival time.
    TransferChat {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The owned chat.
        chat: ChatId,
        /// The target.
        to: TransferTo,
        /// A note for the next agent, at most `limits::TEXT_BYTES_MAX`.
        note: String,
        /// True if the chat returns to this agent when no other agent takes it.
        take_back: bool,
    },
    /// The owner requests a second agent to take over, advise or join. The owner keeps the chat
    /// meanwhile.
    RequestAssist {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The owned chat.
        chat: ChatId,
        /// The purpose; must not be `ShiftHandover` or `SilentOwner`.
        purpose: AssistPurpose,
        /// The target of the request.
        to: TransferTo,
        /// Maximum wait for an agent; `None` = `limits::PATIENCE_DEFAULT_MS`.
        patience_ms: Option<Millis>,
        /// A note for the assisting agent, at most `limits::TEXT_BYTES_MAX`.
        note: String,
    },
    /// The visitor's page subscribed to a chat through a node.
    VisitorSeen {
        /// The chat.
        chat: ChatId,
        /// The node that holds the subscription.
        node: NodeId,
    },
    /// The visitor's page disconnected from a node. Starts the visitor's lease.
    VisitorGone {
        /// The chat.
        chat: ChatId,
        /// The node. The command does nothing unless the page is connected to it.
        node: NodeId,
    },
    /// The visitor asks for a call. The chat is not offered before that time.
    RequestCallBack {
        /// The chat; it must wait for an agent.
        chat: ChatId,
        /// A time within the queue's staffed hours; `None` withdraws the request.
        at: Option<UtcTime>,
    },
    /// The owner releases the chat until its visitor writes.
    SetPending {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The owned chat.
        chat: ChatId,
        /// Time at which the chat returns to the line even without a reply.
        snooze_until: Option<UtcTime>,
        /// The newest public entry that the agent has seen; `None` = unchecked.
        last_seen: Option<u32>,
    },
    /// An agent takes a chat that nobody holds.
    TakeChat {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat.
        chat: ChatId,
        /// True if the chat must be pending, with this agent as its last owner.
        resume_only: bool,
    },
    /// An agent takes the waiting mail that suits them best. The answer names it, if there is any.
    TakeNextMail {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
    },
    /// An agent decides what becomes of a chat when they leave.
    DecideHandover {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat.
        chat: ChatId,
        /// The decision.
        choice: HandoverChoice,
        /// A note for the next agent; empty = none.
        summary: String,
        /// The agent's unsent text, which becomes a note; empty = none.
        draft: String,
        /// The sender id of the notes. It makes a repeat harmless, also in a later session.
        sender: String,
    },
    /// The owner is typing, and that changes something; see
    /// [`crate::state::State::needs_typing_mark`].
    MarkTyping {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The active chat.
        chat: ChatId,
    },
    /// An operator signs an agent off, whichever session they have.
    SignOffAgent {
        /// The agent.
        agent: AgentId,
    },
    /// An agent works [`crate::limits::SHIFT_EXTENSION_MS`] longer.
    ExtendShift {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
    },
    /// The owner postpones the chat's offer to others, once in each wait of its customer.
    PostponeHandover {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The active chat.
        chat: ChatId,
    },
    /// An agent corrects the language of a chat that they own or may take.
    CorrectLanguage {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat.
        chat: ChatId,
        /// The customer's language.
        language: Language,
        /// The tag's locale data, if the proposer's state lacked it.
        resolved: Option<ResolvedLanguage>,
    },
    /// The owner or the last agent replaces the chat's tags.
    SetTags {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The chat.
        chat: ChatId,
        /// At most `limits::TAGS_MAX` distinct tags.
        tags: Vec<String>,
    },
    /// The actor, a supervisor, closes an open chat regardless of its owner.
    CloseChat {
        /// The chat.
        chat: ChatId,
        /// The reason, at most `limits::REASON_BYTES_MAX`.
        reason: String,
        /// The newest public entry that the supervisor has seen; `None` = unchecked.
        last_seen: Option<u32>,
    },
    /// The owner continues on an external channel. The chat stays open until it is resolved.
    Escalate {
        /// The agent.
        agent: AgentId,
        /// The session's epoch.
        epoch: Epoch,
        /// The owned chat.
        chat: ChatId,
        /// The external channel, reference and deadline.
        escalation: Escalation,
    },
    /// An agent, a supervisor or the external system resolves an escalated chat.
    ResolveEscalation {
        /// The agent and their session; `None` for a supervisor or the external system.
        agent: Option<(AgentId, Epoch)>,
        /// The chat.
        chat: ChatId,
        /// The outcome, at most `limits::TEXT_BYTES_MAX`.
        outcome: String,
    },
    /// Starts or ends an emergency close of a queue or region.
    #[strum(serialize = "set_emergency_close")]
    EmergencyClose {
        /// The queue or region.
        target: CloseTarget,
        /// End time; `None` = reopen now; `limits::TIME_MAX` = until reopened.
        until: Option<UtcTime>,
        /// The reason, at most `limits::REASON_BYTES_MAX`.
        why: String,
    },
    /// The actor starts, changes or stops supervising a chat.
    Supervise {
        /// The chat.
        chat: ChatId,
        /// The mode; `None` stops supervising.
        mode: Option<SupervisionMode>,
    },
    /// The actor, a supervisor, moves an open chat regardless of its owner.
    MoveChat {
        /// The chat.
        chat: ChatId,
        /// The target.
        to: TransferTo,
        /// A note for the next agent, at most `limits::TEXT_BYTES_MAX`; empty = the last one stays.
        note: String,
    },
    /// Appends messages or notes. Sequences make retries safe, so it needs no request id.
    SendMessages(MessageBatch),
    /// Stores the translations of a visitor's messages.
    RecordTranslations(TranslationBatch),
    /// Removes the content of a message.
    RemoveMessage {
        /// The participant who removes it.
        by: Participant,
        /// The stored row without its content. The proposer reads it, because the core has no rows.
        row: Box<EntryRow>,
        /// True if the chat's topic copies the message.
        clears_topic: bool,
    },
    /// Erases one person's emails and address from the chat of another.
    RedactChat(Box<Redaction>),
    /// Queues the visitor's transcript in the [`crate::model::outbox`].
    EmailTranscript {
        /// The chat.
        chat: ChatId,
        /// The recipient.
        address: String,
    },
    /// Reserves deliveries for one attempt each. The command's log index identifies the claim.
    ClaimDeliveries(Vec<DeliveryId>),
    /// Finishes or postpones claimed deliveries.
    ReportAttempts(Vec<AttemptReport>),
    /// Reserves a hook for one round of calls.
    ClaimHook {
        /// The hook's id.
        hook: HookId,
    },
    /// Records the result of a hook's round.
    ReportHookRound(HookRound),
    /// Sends a hook's events again.
    ReplayHook {
        /// The hook's id.
        hook: HookId,
        /// The first event; `None` = the skipped events.
        from: Option<NonZeroU64>,
    },
    /// Pauses or resumes all deliveries. The outbox keeps filling during a pause.
    PauseDeliveries {
        /// False to resume.
        paused: bool,
    },
    /// Records whether a node has an SMTP server. The core cannot see a node's flags.
    SetEmailNode {
        /// The node.
        node: NodeId,
        /// True if it has one.
        sends: bool,
    },
    /// Advances 1..=`limits::READ_MARKS_MAX` read marks.
    MarkRead(Vec<ReadMark>),
    /// Starts an archive run; see [`crate::model::retention`].
    ArchiveChats {
        /// Chats closed before this time are packed.
        before: UtcTime,
    },
    /// Closes and erases chats.
    EraseChats {
        /// The chats, 1..=[`crate::model::retention::ERASED_CHATS_MAX`].
        chats: Vec<ChatId>,
        /// Their visitors, whose last agents are forgotten.
        visitors: Vec<ContactId>,
        /// The tickets among them. The proposer reads them, because the core has no rows.
        tickets: Vec<ErasedTicket>,
    },
    /// Queues an email with a code for a chat's address.
    SendVerificationCode {
        /// The chat.
        chat: ChatId,
    },
    /// Counts a guess of a code, and verifies the chat's address if it is right.
    VerifyEmail {
        /// The chat.
        chat: ChatId,
        /// The index of the verification that the proposer compared the guess with.
        index: u64,
        /// True if the guess is right.
        is_correct: bool,
    },
    /// Records that an email with a chat's answers came back.
    BounceEmail {
        /// The chat.
        chat: ChatId,
        /// The copies that came back; empty = the email to the chat's address did.
        copies: Vec<CopyId>,
        /// The reason, for the staff.
        reason: String,
    },
    /// Returns the failed answer of a chat that has left the state to the team.
    ReturnAnswer(Box<ReturnedAnswer>),
    /// Deletes the content of emails that are held as spam.
    DiscardHeldEmails {
        /// The digests of the emails.
        ids: Vec<String>,
    },
    /// Stores or deletes the record of an email that reached no chat.
    SetIgnoredEmail {
        /// The email's digest.
        id: String,
        /// The record; `None` deletes it.
        email: Option<Box<IgnoredEmail>>,
    },
    /// Answers a bot's open turn.
    AnswerTurn(Box<TurnAnswer>),
    /// Ends a bot's open turn as failed, so that the chat goes to people before the deadline.
    FailTurn {
        /// The chat.
        chat: ChatId,
        /// The number of the turn.
        turn: u32,
        /// The cause, for the chat's timeline.
        reason: String,
    },
    /// Takes a chat from its bot, and keeps it from all bots.
    RequestPerson {
        /// The chat.
        chat: ChatId,
    },
    /// Makes a called bot available again after a successful probe.
    RestoreBot {
        /// The bot.
        agent: AgentId,
    },
    /// Changes some fields of a chat's contact.
    UpdateContact {
        /// The chat.
        chat: ChatId,
        /// The change.
        change: Box<ContactChange>,
        /// True to change the contact's other chats in the state too.
        all_chats: bool,
    },
    /// Blocks a chat's visitor, and closes their open chats.
    BlockVisitor(Box<NewBlock>),
    /// Ends a block early.
    UnblockVisitor {
        /// The chat that caused the block.
        chat: ChatId,
    },
    /// Gives a browser's open chat to the contact who signed in.
    AdoptChat(Box<Adoption>),
    /// Ends a browser's access to its chats in the state.
    RevokeBrowser {
        /// The browser's contact id.
        browser: ContactId,
    },
    /// Replaces the record of a chat that has left the state.
    RewriteClosedChat {
        /// The chat.
        chat: ChatId,
        /// The chat's queue, for the event.
        queue: QueueId,
        /// The encoded record. The proposer reads and changes it, because the core has no rows.
        record: Vec<u8>,
        /// The reference of the ticket whose revision the record changes. The command is rejected
        /// if that ticket is in the state, where later statements would not see the revision.
        ticket: Option<String>,
    },
    /// The cluster did not work until `at`, so the timeouts of agents and visitors restart then.
    /// The leader puts it before other commands. A repeat only moves the end of the outage.
    EndOutage,
    /// A node is too busy to serve its clients in time, so the timeouts of agents and visitors
    /// restart, within a limit. The node repeats this for as long as it lags.
    ReportLag,
    /// Time passed: every deadline at or before `at` fires. Also the probe of a quiet cluster.
    Tick,
    /// Pins leadership to a region, or unpins it; see [`crate::model::nodes`].
    PinLeader {
        /// The region, 1..=`limits::ID_BYTES_MAX` bytes; `None` unpins.
        region: Option<RegionId>,
    },
    /// Creates an API key. `by` and `at` are ignored.
    PutApiKey(ApiKey),
    /// Revokes an API key.
    RemoveApiKey {
        /// The name of the key.
        id: String,
    },
    /// Revokes a client's certificates, and ends the sessions of that name.
    RevokeCertificates {
        /// The client, 1..=`limits::NAME_BYTES_MAX` bytes.
        name: String,
        /// The time from which newly issued certificates are valid.
        before: UtcTime,
    },
    /// Sets the signing key for visitor tokens.
    #[strum(serialize = "set_token_secret")]
    SignTokens {
        /// The secret.
        secret: Secret,
        /// True to replace an existing secret, which invalidates all tokens.
        replace: bool,
    },
    /// Ends sessions of a staff member's browsers.
    RevokeSessions {
        /// The person, 1..=`limits::ACTOR_BYTES_MAX` bytes.
        name: String,
        /// The id of the session that signs out; `None` = all sessions so far.
        session: Option<String>,
    },
    /// Changes the account of a person who signs in by link; see [`crate::model::account`].
    ChangeAccount {
        /// An agent's id, or a supervisor's name.
        name: String,
        /// The change.
        change: AccountChange,
    },
    /// Adds a node's counts of invitations to the event stream.
    CountInvitations(Vec<(InvitationCohort, InvitationCounts)>),
    /// Marks the history of a new cluster as generated.
    MarkExample {
        /// The end of the generated history.
        until: UtcTime,
    },
    /// Audits an action that has no command of its own, such as a backup; see
    /// [`crate::model::audit`].
    #[strum(serialize = "record_audit")]
    Record {
        /// Description of the action, 1..=`limits::AUDIT_BYTES_MAX` bytes.
        what: String,
    },
    /// Starts or ends the drain of nodes; see [`crate::model::nodes`].
    DrainNodes {
        /// The nodes, 1..=`limits::NODES_MAX`.
        nodes: Vec<NodeId>,
        /// Time allowed, within `limits::DRAIN_MS`; `None` ends the drain.
        within_ms: Option<Millis>,
    },
    /// Records the origin at which browsers reach a node.
    SetNodeUrl {
        /// The node.
        node: NodeId,
        /// The origin; `None` = the node has none.
        url: Option<String>,
    },
    /// An operator lets a node join.
    CreateJoinToken {
        /// The new node. It must not reuse the id of a lost node.
        node: NodeId,
        /// The join token. `by` and `at` are ignored.
        join_token: JoinToken,
    },
    /// Deletes a join token.
    DeleteJoinToken {
        /// The joining node.
        node: NodeId,
        /// The reason, 1..=`limits::REASON_BYTES_MAX` bytes.
        why: String,
    },
    /// Corrects the cluster's time. Cluster-generated timestamps shift with it; user-chosen times
    /// do not.
    SetTime {
        /// The right time, 1..=`limits::TIME_MAX`.
        to: UtcTime,
    },
}

impl Command {
    /// Returns the command's name for logs and metrics.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}

/// Counts the changes that the caller requested. Excludes version preconditions and language data
/// added by the proposer.
pub(crate) fn count_requested_changes(changes: &[ConfigChange]) -> u64 {
    changes
        .iter()
        .filter(|c| {
            !matches!(
                c,
                ConfigChange::LearnLanguage(_) | ConfigChange::IfVersion(_)
            )
        })
        .count() as u64
}

/// One change of configuration. `Put` adds or replaces the whole object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    /// The organisation's settings.
    PutWorkspace(Workspace),
    /// A region.
    PutRegion(Region),
    /// A schedule as UTC spans.
    PutSchedule(Schedule),
    /// Replaces a schedule with one resolved further ahead or with newer zone data. Ignored if the
    /// schedule was removed or changed meanwhile, or already has newer zone data.
    ExtendSchedule(Schedule),
    /// A queue.
    PutQueue(Queue),
    /// An agent.
    PutAgent(Agent),
    /// Locale data for a language tag. Ignored if the stored data is at least as new.
    LearnLanguage(ResolvedLanguage),
    /// Rejects the whole set unless the configuration is at this version.
    IfVersion(u64),
    /// Removes a region nothing refers to.
    RemoveRegion(RegionId),
    /// Removes a schedule nothing refers to.
    RemoveSchedule(ScheduleId),
    /// Removes a queue without open chats that nothing refers to.
    RemoveQueue(QueueId),
    /// Removes an agent without open chats.
    RemoveAgent(AgentId),
    /// A team, an absence, an extra shift, a saved reply or a desk edit.
    PutRoster(RosterEntry),
    /// Removes a team, an absence, an extra shift, a saved reply or a desk edit.
    RemoveRoster(RosterKey),
    /// Applies the shorter retention of a queue, or else that of events, without its wait. Starts
    /// an archive run. It follows the change that shortens the retention, if the set has one.
    EndRetentionWait(Option<QueueId>),
}

/// The parameters of a new chat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewChat {
    /// Chosen by the node that took the request.
    pub chat: ChatId,
    /// The queue.
    pub queue: QueueId,
    /// The visitor's languages, best first, 1..=8.
    pub languages: Vec<WantedLanguage>,
    /// True if the visitor chose to wait for the first language.
    pub language_chosen: bool,
    /// The origin of the first language.
    pub language_source: LanguageSource,
    /// True if sure words or the contact's record bear out the first language.
    pub language_confirmed: bool,
    /// Locale data for the tags that the proposer did not find in the state.
    pub resolved: Vec<ResolvedLanguage>,
    /// The visitor's region, when known.
    pub region: Option<RegionId>,
    /// The id of the visitor's contact, if any.
    pub visitor: Option<ContactId>,
    /// The contact's name and addresses.
    pub details: Box<ContactDetails>,
    /// The contact's language and attributes.
    pub profile: Box<ContactProfile>,
    /// The agent of the chat that this one continues; preferred like a sticky agent.
    pub last_agent: Option<AgentId>,
    /// Skills wanted.
    pub skills: Vec<SkillLevel>,
    /// 0 (lowest) ..= 9 (urgent).
    pub priority: u32,
    /// True for a VIP visitor. The queue defines the priority bonus.
    pub vip: bool,
    /// Channel; `None` = [`crate::limits::CHANNEL_DEFAULT`].
    pub channel: Option<ChannelId>,
    /// Kind, if any.
    pub kind: Option<String>,
    /// Capacity units the chat takes, 1..=100; `None` = use the workspace's capacity costs.
    pub weight: Option<NonZeroU32>,
    /// The agent it belongs to; offered to them first.
    pub preferred_agent: Option<AgentId>,
    /// First message or topic, at most `limits::TEXT_BYTES_MAX`.
    pub topic: String,
    /// The start of an email whose messages follow. Offers show it in place of a topic.
    pub excerpt: String,
    /// Information from the visitor's page.
    pub visit: Box<VisitContext>,
    /// The visitor is absent once their page is disconnected for this many ms; within
    /// `limits::LEASE_MS`. `None` = the visitor always counts as present.
    pub lease_ms: Option<Millis>,
    /// True if the visitor wrote by email. They are absent, so the chat joins the backlog.
    pub by_email: bool,
    /// Maximum places that the chat's source may hold in the queue's line; `None` = unlimited.
    pub source_waiting_max: Option<NonZeroU32>,
    /// The id of the configured [`Topic`] that the visitor's words matched, if any. For a message
    /// from a messenger, it also applies to the sender's open chat.
    pub guessed_topic: Option<String>,
    /// The queues into which this or a later guess may move the chat: the widget's `queues`, or the
    /// `topic_queues` of the address or channel. Empty if `queue` was chosen explicitly.
    pub allowed_queues: Vec<QueueId>,
}

/// A message of the staff, with the chat that it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FollowUp {
    /// The chat to start. Its `visit` names the closed chat.
    pub new: NewChat,
    /// The author.
    pub by: Participant,
    /// The message.
    pub text: String,
    /// The formatting of the message; empty = none.
    pub spans: Vec<TextSpan>,
    /// The files. Each is a further message.
    pub files: Vec<Attachment>,
    /// The visitor's address at a messenger, if any.
    pub recipient: Option<String>,
    /// The time of the visitor's last message by that messenger.
    pub visitor_wrote_at: UtcTime,
}

/// The target of a transfer, move or assist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferTo {
    /// The waiting line of a queue.
    Queue(QueueId),
    /// A named agent first; after one unanswered offer, the chat's queue.
    Agent(AgentId),
    /// The agents of a queue who have certain skills.
    Skills {
        /// The skills, in addition to those already required.
        skills: Vec<SkillLevel>,
        /// The queue; `None` = the chat's own.
        queue: Option<QueueId>,
    },
    /// The agents of a region, exclusively for a time.
    Region(RegionHold),
}

impl std::fmt::Display for TransferTo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Queue(queue) => write!(f, "queue '{queue}'"),
            Self::Agent(agent) => write!(f, "agent '{agent}'"),
            Self::Skills { skills, queue } => {
                let names: Vec<_> = skills
                    .iter()
                    .map(|s| format!("{} {}", s.skill, s.level))
                    .collect();
                write!(f, "skills '{}'", names.join(", "))?;
                queue
                    .iter()
                    .try_for_each(|queue| write!(f, " in queue '{queue}'"))
            }
            Self::Region(to) => write!(f, "region '{}'", to.region),
        }
    }
}
