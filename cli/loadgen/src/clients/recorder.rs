//! The interface through which simulated clients report their observations.

use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_traffic::arrivals::Arrival;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout};
use tonic::Status;

/// Time limit for clients to react to the stop signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A measured operation or wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientOperation {
    /// A visitor starts a chat and is admitted.
    Start,
    /// From arrival until the first agent receives an offer.
    Offer,
    /// From arrival until the visitor sees that an agent has answered.
    Answer,
    /// An agent accepts an offer.
    Accept,
    /// From an agent's click on an offer until the visitor sees the answer.
    Notice,
    /// A visitor or agent sends a message.
    Send,
    /// From a message's scheduled time until the other side sees it.
    Deliver,
    /// From the failure of a conversation's stream until its next update.
    Reconnect,
    /// An agent ends a conversation.
    End,
    /// An agent finishes wrap-up.
    WrapUp,
    /// A visitor leaves.
    Leave,
    /// A visitor rates a chat.
    Rate,
    /// An agent opens a session.
    SignOn,
    /// A passer-by opens the website, until it shows the chat button.
    PageView,
}

impl ClientOperation {
    /// All operations with their names.
    pub const ALL: [(Self, &str); 14] = [
        (Self::Start, "start"),
        (Self::Offer, "offer"),
        (Self::Answer, "answer"),
        (Self::Accept, "accept"),
        (Self::Notice, "notice"),
        (Self::Send, "send"),
        (Self::Deliver, "deliver"),
        (Self::Reconnect, "reconnect"),
        (Self::End, "end"),
        (Self::WrapUp, "wrap_up"),
        (Self::Leave, "leave"),
        (Self::Rate, "rate"),
        (Self::SignOn, "sign_on"),
        (Self::PageView, "page_view"),
    ];

    /// Returns the name used in scenarios and reports.
    pub fn name(self) -> &'static str {
        let known = Self::ALL.iter().find(|(operation, _)| *operation == self);
        known.map_or("", |(_, name)| name)
    }

    /// Returns a short description.
    pub fn description(self) -> &'static str {
        match self {
            Self::Start => "a visitor is admitted",
            Self::Offer => "until an agent receives an offer",
            Self::Answer => "until the visitor sees an answer",
            Self::Accept => "an agent accepts",
            Self::Notice => "from accept until the visitor sees it",
            Self::Send => "a message is acknowledged",
            Self::Deliver => "until the other side sees a message",
            Self::Reconnect => "until a broken stream works again",
            Self::End => "an agent ends the chat",
            Self::WrapUp => "an agent finishes wrap-up",
            Self::Leave => "a visitor leaves",
            Self::Rate => "a visitor rates",
            Self::SignOn => "an agent signs on",
            Self::PageView => "until a website shows the chat button",
        }
    }
}

/// The time of a visitor's arrival.
#[derive(Clone, Copy, Debug)]
pub struct ArrivalTime {
    /// The scheduled time, from which latency is measured.
    pub at: Instant,
    /// The actual wall-clock time, in UTC milliseconds.
    pub ms: i64,
}

/// A call of a visitor or an agent.
#[derive(Clone, Debug)]
pub struct ClientCall {
    /// The operation.
    pub operation: ClientOperation,
    /// The agent. Empty for visitor operations.
    pub agent: String,
    /// The visitor's region. Empty for agent operations.
    pub region: String,
    /// The time at which the first attempt was due.
    pub scheduled: Instant,
}

impl ClientCall {
    pub(super) fn by_agent(operation: ClientOperation, agent: &str, scheduled: Instant) -> Self {
        Self {
            operation,
            agent: agent.to_owned(),
            region: String::new(),
            scheduled,
        }
    }
}

/// An acknowledged operation.
#[derive(Clone, Debug)]
pub struct OperationAck {
    /// The operation.
    pub operation: ClientOperation,
    /// The chat.
    pub chat: String,
    /// The agent. Empty for visitor operations.
    pub agent: String,
    /// The visitor's region. Empty for agent operations.
    pub region: String,
}

/// An acknowledged message.
#[derive(Clone, Debug)]
pub struct MessageAck {
    /// The sender, which has one message in flight at a time.
    pub sender_id: String,
    /// The entry number in the response.
    pub number: u32,
    /// The text, unique within the chat.
    pub text: String,
}

/// A broken promise about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFault {
    /// It was acknowledged, but the conversation lacks it.
    Lost,
    /// The conversation holds it twice.
    Doubled,
}

/// Receives the observations of simulated clients.
///
/// Durations count from an operation's scheduled time, not its send time, to avoid coordinated
/// omission.
pub trait ClientRecorder: Send + Sync + 'static {
    /// Records a visitor's arrival.
    fn on_arrival(&self, visitor: &Arrival, arrived: ArrivalTime);
    /// Records an admitted chat, which must not be lost from now on.
    fn on_admitted(&self, visitor: &Arrival, arrived: ArrivalTime, chat: &api::Chat);
    /// Records a rejected visitor.
    fn on_rejected(&self, visitor: &Arrival, arrived: ArrivalTime, why: &Status);
    /// Records a visitor that got no response in time.
    fn on_timeout(&self, visitor: &Arrival, arrived: ArrivalTime);
    /// Records that a visitor saw an agent answer.
    fn on_answered(&self, visitor: &Arrival, arrived: ArrivalTime, chat: &api::Chat);
    /// Records that a visitor saw the chat close.
    fn on_closed(&self, _visitor: &Arrival, _arrived: ArrivalTime, _chat: &api::Chat) {}
    /// Records a chat update that a visitor or agent received.
    fn on_chat_update(&self, _chat: &api::Chat) {}
    /// Records an acknowledged operation and its latency. Admissions go to [`Self::on_admitted`].
    fn on_acknowledged(&self, ack: OperationAck, took: Duration);
    /// Records a call that the cluster rejected for good. Starts go to [`Self::on_rejected`].
    fn on_failed(&self, _call: &ClientCall, problem: String) {
        self.on_client_error(problem);
    }
    /// Records a call or a reconnect that its client stopped waiting for.
    fn on_unfinished(&self, _call: &ClientCall) {}
    /// Records an acknowledged message, which must not be lost from now on.
    fn on_message_sent(&self, _chat: &str, _ack: MessageAck) {}
    /// Records entries that a visitor received.
    fn on_entries_shown(&self, _chat: &str, _entries: Vec<api::ConversationEntry>) {}
    /// Records a latency without an acknowledgement. `agent` or the visitor's `region` is empty.
    fn on_waited(&self, _for: ClientOperation, _agent: &str, _region: &str, _took: Duration) {}
    /// Records a lost or doubled message.
    fn on_message_fault(&self, _fault: MessageFault) {}
    /// Records an offer to an agent.
    fn on_offer(&self, _chat: &api::Chat) {}
    /// Records an update of an agent's load.
    fn on_agent_state(&self, _agent: &api::AgentState) {}
    /// Records a new session and the time to open it.
    fn on_session_opened(&self, _agent: &str, _took: Duration) {}
    /// Records the normal or abnormal end of a session.
    fn on_session_closed(&self, _agent: &str, _broken: bool) {}
    /// Records an unexpected failure of a simulated client.
    fn on_client_error(&self, what: String);
    /// Returns the length of a chat's conversation in ms before speedup, if specified.
    fn talk_ms(&self, chat: &str) -> Option<u32>;
}

/// Records an error if the task of a simulated client has panicked.
pub fn record_task_result(
    recorder: &impl ClientRecorder,
    kind: &str,
    ended: Result<(), JoinError>,
) {
    if let Err(error) = ended {
        recorder.on_client_error(format!("a simulated {kind} failed: {error}"));
    }
}

/// Waits for all tasks to stop. Records an error if one panics or does not stop in time.
pub async fn join_clients(recorder: &impl ClientRecorder, kind: &str, tasks: &mut JoinSet<()>) {
    let all = async {
        while let Some(ended) = tasks.join_next().await {
            record_task_result(recorder, kind, ended);
        }
    };
    if timeout(STOP_TIMEOUT, all).await.is_err() {
        recorder.on_client_error(format!(
            "{} of the simulated {kind}s did not stop within {} s",
            tasks.len(),
            STOP_TIMEOUT.as_secs()
        ));
        tasks.abort_all();
    }
}
