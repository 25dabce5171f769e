//! What visitors and supervisors do with chats beside starting and leaving them.

use clap::{Args, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;

use super::chats::{self, Start};
use super::{Context, new_request_id};
use crate::args::ActorArgs;
use crate::error::Failure;
use crate::completers;
use crate::output::Clock;
use crate::view::{Outlook, millis_of};

/// A message to leave.
#[derive(Debug, Args)]
pub struct Message {
    /// The chat; it must not be with an agent
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    /// What is to be answered
    #[arg(long, default_value = "")]
    text: String,
    /// How to come back, such as an address or a number
    #[arg(long)]
    contact: String,
    /// When to call back, such as 2026-12-01T09:00:00Z; as soon as possible where it is left out
    #[arg(long, value_name = "TIME", value_parser = millis_of)]
    call_back_at: Option<i64>,
}

/// How a supervisor takes part.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Mode {
    /// Read along, unnoticed by the visitor
    Monitor,
    /// Also speak to the agents, unnoticed by the visitor
    Whisper,
    /// Take part for all to see
    Barge,
    /// No more
    Off,
}

/// A supervisor takes part.
#[derive(Debug, Args)]
pub struct Supervise {
    /// The chat
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    /// How
    #[arg(value_enum)]
    mode: Mode,
    #[command(flatten)]
    actor: ActorArgs,
}

/// A chat sent elsewhere.
#[derive(Debug, Args)]
pub struct Move {
    /// The chat
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    #[command(flatten)]
    to: Destination,
    #[command(flatten)]
    actor: ActorArgs,
    /// For the next agent
    #[arg(long, default_value = "")]
    note: String,
}

/// Where a chat is to go.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Destination {
    /// To the line of this queue
    #[arg(long, value_name = "ID", add = completers::queue_ids())]
    queue: Option<String>,
    /// To this agent first
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: Option<String>,
    /// To whoever has this skill too, as NAME:LEVEL; repeat it for more
    #[arg(long = "skill", value_name = "SKILL", value_parser = chats::parse_skill)]
    skills: Vec<api::SkillLevel>,
    /// To the agents of this region, for a minute alone
    #[arg(long, value_name = "ID", add = completers::region_ids())]
    region: Option<String>,
}

impl Destination {
    /// As the API says it.
    pub(super) fn message(self) -> api::Destination {
        use api::destination::To;
        let to = if let Some(queue) = self.queue {
            To::QueueId(queue)
        } else if let Some(agent) = self.agent {
            To::AgentId(agent)
        } else if let Some(region_id) = self.region {
            To::Region(api::ToRegion {
                region_id,
                hold_ms: 0,
            })
        } else {
            To::Skills(api::SkillSet {
                skills: self.skills,
            })
        };
        api::Destination { to: Some(to) }
    }
}

/// What went on elsewhere is done.
#[derive(Debug, Args)]
pub struct CloseTracked {
    /// The chat
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    #[command(flatten)]
    actor: ActorArgs,
    /// What came of it
    #[arg(long, default_value = "")]
    outcome: String,
}

/// How a chat would fare.
#[derive(Debug, Args)]
pub struct Ask {
    #[command(flatten)]
    chat: Start,
    /// IANA zone of the visitor, for the next opening
    #[arg(long, value_name = "ZONE", default_value = "")]
    zone: String,
}

/// Asks how a chat would fare.
pub(super) async fn outlook(context: &Context, ask: Ask) -> Result<(), Failure> {
    let request = api::GetOutlookRequest {
        chat: Some(ask.chat.request()),
        zone: ask.zone,
    };
    let call = context.cluster.call(request, async |channel, request| {
        VisitorServiceClient::new(channel)
            .get_outlook(request)
            .await
    });
    let outlook = call.await?.value;
    for ignored in &outlook.ignored {
        let api::IgnoredPreference {
            field,
            value,
            reason,
        } = ignored;
        context
            .output
            .note(&format!("asked without {field} '{value}': {reason}"));
    }
    let outlook = Outlook::from(outlook);
    context
        .output
        .document(&outlook, || outlook.sentence(&Clock::system()))
}

/// Leaves a message.
pub(super) async fn message(context: &Context, message: Message) -> Result<(), Failure> {
    let request = api::LeaveMessageRequest {
        request_id: new_request_id(),
        chat_id: message.chat_id,
        text: message.text,
        contact: message.contact,
        call_back_at_ms: message.call_back_at.unwrap_or(0),
    };
    let call = context.cluster.call(request, async |channel, request| {
        VisitorServiceClient::new(channel)
            .leave_message(request)
            .await
    });
    let chat_id = call.await?.value.chat.unwrap_or_default().chat_id;
    chats::show_changed(context, &chat_id).await
}

/// Takes part in a chat.
pub(super) async fn supervise(context: &Context, ask: Supervise) -> Result<(), Failure> {
    let mode = match ask.mode {
        Mode::Monitor => api::WatchMode::Monitor,
        Mode::Whisper => api::WatchMode::Whisper,
        Mode::Barge => api::WatchMode::Barge,
        Mode::Off => api::WatchMode::Unspecified,
    };
    let request = api::SuperviseChatRequest {
        request_id: new_request_id(),
        supervisor_id: ask.actor.name,
        chat_id: ask.chat_id,
        mode: mode.into(),
    };
    let call = context.cluster.call(request, async |channel, request| {
        let mut client = SupervisorServiceClient::new(channel);
        client.supervise_chat(request).await
    });
    chats::print(context, call.await?.value.chat)
}

/// Sends a chat elsewhere.
pub(super) async fn move_chat(context: &Context, ask: Move) -> Result<(), Failure> {
    let request = api::MoveChatRequest {
        request_id: new_request_id(),
        supervisor_id: ask.actor.name,
        chat_id: ask.chat_id,
        to: Some(ask.to.message()),
        note: ask.note,
    };
    let call = context.cluster.call(request, async |channel, request| {
        SupervisorServiceClient::new(channel)
            .move_chat(request)
            .await
    });
    chats::print(context, call.await?.value.chat)
}

/// Closes what went on elsewhere.
pub(super) async fn close_tracked(context: &Context, ask: CloseTracked) -> Result<(), Failure> {
    let request = api::CloseTrackedRequest {
        request_id: new_request_id(),
        supervisor_id: ask.actor.name,
        chat_id: ask.chat_id,
        outcome: ask.outcome,
    };
    let call = context.cluster.call(request, async |channel, request| {
        let mut client = SupervisorServiceClient::new(channel);
        client.close_tracked(request).await
    });
    chats::print(context, call.await?.value.chat)
}
