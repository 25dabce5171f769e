//! `meridian chats`.

use clap::{Args, Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::explain_chat_request::AsOf;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::time::{to_nonzero_duration, to_timestamp};

use super::chat_watch::watch_chat;
use super::{chat_actions, chat_search, transcript};
use crate::args::{ConsistencyArgs, WatchArgs};
use crate::commands::{Context, new_request_id, pagination, watch};
use crate::completers;
use crate::error::CliError;
use crate::output::DisplayClock;
use crate::render::{render_chat, render_explanation};
use crate::time::parse_timestamp_ms;

/// Subcommands of `meridian chats`.
#[derive(Debug, Subcommand)]
pub enum ChatsCommand {
    /// List chats by id
    List(ListChatsArgs),
    /// List or search open and closed chats, newest first
    ///
    /// Finds words by their beginning, in messages, notes, tags, rating comments and contact
    /// details. A chat's date is its close, or else its arrival. The audit log names the chats that
    /// it shows.
    Search(chat_search::SearchChatsArgs),
    /// Show one chat
    Show(ShowChatArgs),
    /// Show a chat's timeline and routing decisions, now or at a past time
    Explain(ExplainChatArgs),
    /// Show the changes and messages of a chat until it is closed
    Watch {
        /// Chat id
        #[arg(add = completers::chat_ids())]
        chat_id: String,
    },
    /// Show a chat's messages, notes and response times, or share the visitor's transcript
    Transcript(transcript::TranscriptArgs),
    /// Start a chat as a visitor
    Start(StartChatArgs),
    /// Estimate the wait for a new chat, without starting one
    EstimateWait(StartChatArgs),
    /// Transfer a chat as a supervisor
    Move(chat_actions::MoveChatArgs),
    /// Close a chat as a supervisor
    Close(chat_actions::CloseChatArgs),
    /// Resolve a chat that was escalated to email or phone
    ResolveEscalation(chat_actions::ResolveEscalationArgs),
}

/// Arguments of `meridian chats list`.
#[derive(Debug, Args)]
pub struct ListChatsArgs {
    /// Only chats of this queue
    #[arg(long, value_name = "ID", add = completers::queue_ids())]
    queue: Option<String>,
    /// Only chats offered to or owned by this agent
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: Option<String>,
    /// Only chats in this phase
    #[arg(long, value_enum)]
    phase: Option<PhaseArg>,
    /// Only the waiting chats of absent visitors
    #[arg(long)]
    backlog: bool,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// Arguments for reading one chat.
#[derive(Debug, Args)]
pub struct ReadChatArgs {
    /// Chat id
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// Arguments of `meridian chats show`.
#[derive(Debug, Args)]
pub struct ShowChatArgs {
    #[command(flatten)]
    one: ReadChatArgs,
    #[command(flatten)]
    watch: WatchArgs,
}

/// Arguments of `meridian chats explain`.
#[derive(Debug, Args)]
pub struct ExplainChatArgs {
    #[command(flatten)]
    one: ReadChatArgs,
    /// Explain as of this time, with all candidate agents; for example 2026-11-25T14:30Z
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp_ms, conflicts_with = "at_index")]
    at: Option<i64>,
    /// Explain as of just after this log index, as listed in the timeline
    #[arg(long, value_name = "INDEX")]
    at_index: Option<u64>,
}

/// Arguments of `meridian chats start` and `meridian chats estimate-wait`.
#[derive(Debug, Args)]
pub struct StartChatArgs {
    /// Queue to join
    #[arg(long, value_name = "ID", add = completers::queue_ids())]
    queue: String,
    /// Visitor's languages, preferred first (pt-BR,es) or weighted ('es;q=0.8'); repeatable
    #[arg(
        long = "language",
        value_name = "TAG",
        required = true,
        value_delimiter = ','
    )]
    languages: Vec<String>,
    /// Region of the visitor, for steps that look for the nearest agents
    #[arg(long, value_name = "ID", default_value = "", add = completers::region_ids())]
    region: String,
    /// Visitor's IANA time zone, such as Asia/Tokyo; the nearest office is preferred
    #[arg(long, value_name = "ZONE", value_parser = parse_time_zone)]
    time_zone: Option<String>,
    /// Visitor id, stable across visits
    #[arg(long, value_name = "ID", default_value = "")]
    visitor: String,
    /// Requested skill, as NAME:LEVEL with a level of 1 to 10; repeatable
    #[arg(long = "skill", value_name = "SKILL", value_parser = parse_skill)]
    skills: Vec<api::SkillLevel>,
    /// Priority, from 0 (lowest) to 9 (urgent)
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=9))]
    priority: u32,
    /// Units of agent capacity that the chat uses; 0 uses the workspace's capacity costs
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=100))]
    weight: u32,
    /// Mark the visitor as a VIP; the queue's settings define the effect
    #[arg(long)]
    vip: bool,
    /// Channel, such as sms; defaults to chat
    #[arg(long, value_name = "ID", default_value = "")]
    channel: String,
    /// Kind of chat, such as sales
    #[arg(long, value_name = "ID", default_value = "")]
    kind: String,
    /// Preferred agent, who gets the first offer
    #[arg(long, value_name = "ID", default_value = "", add = completers::agent_ids())]
    preferred_agent: String,
    /// Count the visitor as absent after this long without a watch; 5s to 10m, or 0s for never
    #[arg(long, value_name = "DURATION", value_parser = crate::time::parse_millis, default_value = "0s")]
    reconnect_timeout: u64,
    /// First message
    #[arg(long, default_value = "")]
    topic: String,
    /// Your own name for the chat, such as a ticket number; a repeat finds the same chat
    #[arg(long)]
    reference: Option<String>,
    /// Idempotency key: a retry with the same id returns the same response
    #[arg(long, value_name = "ID")]
    request_id: Option<String>,
    /// Watch the chat after starting it
    #[arg(long)]
    watch: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
#[repr(i32)]
enum PhaseArg {
    Waiting = api::ChatPhase::Waiting as i32,
    Offered = api::ChatPhase::Offered as i32,
    Active = api::ChatPhase::Active as i32,
    WrapUp = api::ChatPhase::WrapUp as i32,
    Deferred = api::ChatPhase::Deferred as i32,
    Pending = api::ChatPhase::Pending as i32,
    Escalated = api::ChatPhase::Escalated as i32,
    Closed = api::ChatPhase::Closed as i32,
}

pub(super) fn parse_skill(text: &str) -> Result<api::SkillLevel, String> {
    let parts = text.rsplit_once(':').filter(|(skill, _)| !skill.is_empty());
    let level = parts.and_then(|(skill, level)| Some((skill, level.parse::<u32>().ok()?)));
    match level {
        Some((skill, level @ 1..=10)) => Ok(api::SkillLevel {
            skill: skill.to_owned(),
            level,
        }),
        _ => Err("write it like billing:7, with a level of 1 to 10".to_owned()),
    }
}

/// Rejects a mistyped zone, which the node would silently ignore.
fn parse_time_zone(text: &str) -> Result<String, String> {
    if !text.is_empty() && meridian_calendar::zone(text).is_err() {
        return Err("use an IANA time zone, such as Europe/Lisbon".to_owned());
    }
    Ok(text.to_owned())
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn run(context: &Context, command: ChatsCommand) -> Result<(), CliError> {
    match command {
        ChatsCommand::List(list) if list.watch.watch => {
            watch::poll_list(context, async || fetch_chats(context, &list).await).await
        }
        ChatsCommand::List(list) => context
            .output
            .print_list(&fetch_chats(context, &list).await?),
        ChatsCommand::Search(args) => chat_search::search_chats(context, args).await,
        ChatsCommand::Show(show) if show.watch.watch => watch_chat(context, show.one.chat_id).await,
        ChatsCommand::Show(show) => show_chat(context, show.one.chat_id, show.one.read).await,
        ChatsCommand::Explain(args) => explain_chat(context, args).await,
        ChatsCommand::Watch { chat_id } => watch_chat(context, chat_id).await,
        ChatsCommand::Transcript(args) => transcript::export_transcript(context, args).await,
        ChatsCommand::Start(start_args) => start_chat(context, start_args).await,
        ChatsCommand::EstimateWait(args) => chat_actions::estimate_wait(context, args).await,
        ChatsCommand::Move(args) => chat_actions::move_chat(context, args).await,
        ChatsCommand::Close(args) => chat_actions::close_chat(context, args).await,
        ChatsCommand::ResolveEscalation(args) => {
            chat_actions::resolve_escalation(context, args).await
        }
    }
}

async fn fetch_chats(context: &Context, list: &ListChatsArgs) -> Result<Vec<api::Chat>, CliError> {
    let rows = pagination::fetch_all_pages(async |page_token| {
        let request = api::ListChatsRequest {
            consistency: list.read.consistency(),
            page_size: pagination::PAGE_SIZE,
            page_token,
            phase: list.phase.map_or(0, |phase| phase as i32),
            backlog: list.backlog.then_some(true),
            queue_id: list.queue.clone().unwrap_or_default(),
            agent_id: list.agent.clone().unwrap_or_default(),
        };
        let call = context.call(request, SupervisorServiceClient::list_chats);
        let page = call.await?;
        Ok((page.chats, page.next_page_token))
    });
    rows.await
}

pub(super) fn print_chat(context: &Context, chat: Option<api::Chat>) -> Result<(), CliError> {
    let chat = chat.unwrap_or_default();
    if context.output.only_ids() {
        return context.output.print_text(&chat.chat_id);
    }

    context.output.print_document(&chat, || {
        render_chat(&chat, &DisplayClock::system(), context.output.paint)
    })
}

/// Fetches and prints a chat after a visitor's request, whose own response has only visitor fields.
async fn show_changed(context: &Context, chat_id: &str) -> Result<(), CliError> {
    if context.output.only_ids() {
        return context.output.print_text(chat_id);
    }
    show_chat(context, chat_id.to_owned(), ConsistencyArgs { fresh: true }).await
}

async fn show_chat(
    context: &Context,
    chat_id: String,
    read: ConsistencyArgs,
) -> Result<(), CliError> {
    let request = api::GetChatRequest {
        consistency: read.consistency(),
        chat_id,
    };
    let call = context.call(request, SupervisorServiceClient::get_chat);
    print_chat(context, call.await?.chat)
}

async fn explain_chat(context: &Context, args: ExplainChatArgs) -> Result<(), CliError> {
    let at = args.at.and_then(to_timestamp).map(AsOf::AtTime);
    let request = api::ExplainChatRequest {
        consistency: args.one.read.consistency(),
        chat_id: args.one.chat_id,
        as_of: at.or(args.at_index.map(AsOf::AtIndex)),
    };
    let historical = request.as_of.is_some();
    let call = context.call(request, SupervisorServiceClient::explain_chat);
    let explanation = call.await?;

    context.output.print_document(&explanation, || {
        render_explanation(
            &explanation,
            historical,
            &DisplayClock::system(),
            context.output.paint,
        )
    })
}

impl StartChatArgs {
    /// Builds the API request.
    pub(super) fn to_request(&self) -> api::StartChatRequest {
        // If any language has a weight, send them all in `Accept-Language` syntax.
        let weighted = self.languages.iter().any(|l| l.contains(';'));
        let (languages, accept_language) = if weighted {
            (Vec::new(), self.languages.join(", "))
        } else {
            (self.languages.clone(), String::new())
        };
        api::StartChatRequest {
            request_id: self.request_id.clone().unwrap_or_else(new_request_id),
            queue_id: self.queue.clone(),
            languages,
            accept_language,
            region_id: self.region.clone(),
            time_zone: self.time_zone.clone().unwrap_or_default(),
            visitor_id: self.visitor.clone(),
            skills: self.skills.clone(),
            priority: self.priority,
            weight: self.weight,
            topic: self.topic.clone(),
            reference: self.reference.clone().unwrap_or_default(),
            vip: self.vip,
            channel: self.channel.clone(),
            kind: self.kind.clone(),
            preferred_agent_id: self.preferred_agent.clone(),
            reconnect_timeout: to_nonzero_duration(self.reconnect_timeout),
            ..Default::default()
        }
    }
}

async fn start_chat(context: &Context, start: StartChatArgs) -> Result<(), CliError> {
    let request = start.to_request();
    let call = context.call(request, VisitorServiceClient::start_chat);
    let started = call.await?;
    if started.resumed {
        context
            .output
            .print_note("this reference has a chat already");
    }
    for ignored in &started.ignored {
        context.output.print_note(&format!(
            "started without {} '{}': {}",
            ignored.field, ignored.value, ignored.reason
        ));
    }
    let chat_id = started.chat.unwrap_or_default().chat_id;
    if start.watch {
        return watch_chat(context, chat_id).await;
    }
    show_changed(context, &chat_id).await?;
    context.output.print_note(&format!(
        "watch it: meridian chats watch {chat_id}\nexplain it: meridian chats explain {chat_id}"
    ));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_skills() {
        assert_eq!(parse_skill("billing:7").unwrap().level, 7);
        for bad in ["billing", ":7", "billing:0", "billing:11", "billing:x"] {
            assert_eq!(
                parse_skill(bad).unwrap_err(),
                "write it like billing:7, with a level of 1 to 10"
            );
        }
    }
}
