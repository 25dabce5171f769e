//! `meridian chats talk`: takes part in one conversation as its visitor, agent or supervisor.

mod conversation;
mod input;
mod terminal;
mod writer;

use clap::Args;
use meridian_client::ChatParticipant;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::sync::watch;
use tonic::Code;

use self::conversation::run_conversation;
use self::writer::TalkSide;
use super::agent_session::{AgentConsole, AgentSession, OfferPolicy};
use super::chat_actions::{SuperviseMode, set_supervision};
use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id, stop_signal};
use crate::completers;
use crate::credentials::Token;
use crate::error::CliError;

/// Time that an agent keeps the chat after a disconnect, in ms.
const GRACE_MS: u32 = 60_000;

/// Arguments of `meridian chats talk`.
#[derive(Debug, Args)]
pub struct TalkArgs {
    /// Chat id; not needed with --queue or --agent
    #[arg(required_unless_present_any = ["queue", "agent"], add = completers::chat_ids())]
    chat_id: Option<String>,
    /// Start a new chat in this queue, as its visitor
    #[arg(long, value_name = "ID", group = "side", conflicts_with = "chat_id")]
    #[arg(add = completers::queue_ids())]
    queue: Option<String>,
    /// Visitor's languages for --queue, preferred first (pt-BR,es); defaults to any
    #[arg(long, value_name = "TAGS", conflicts_with_all = ["chat_id", "agent"])]
    language: Option<String>,
    /// Sign on as this agent and accept the chat, or the next offer. Replaces any other session
    #[arg(long, value_name = "ID", group = "side", add = completers::agent_ids())]
    agent: Option<String>,
    /// With --agent: take a chat off shift too
    #[arg(long, requires = "agent")]
    overtime: bool,
    /// Take part as a supervisor, until the command exits
    #[arg(long, value_name = "MODE", value_enum, group = "side")]
    supervise: Option<SuperviseMode>,
    #[command(flatten)]
    actor: ActorArgs,
    /// Stay after the end of piped input, until the chat closes
    #[arg(long)]
    follow: bool,
}

/// Runs the command.
pub(super) async fn run(context: &Context, args: TalkArgs) -> Result<(), CliError> {
    match (&args.agent, args.supervise) {
        (Some(agent), _) => talk_as_agent(context, agent, &args).await,
        (None, Some(mode)) => talk_as_supervisor(context, mode, &args).await,
        (None, None) => talk_as_visitor(context, &args).await,
    }
}

async fn talk_as_visitor(context: &Context, args: &TalkArgs) -> Result<(), CliError> {
    let mut nodes = context.cluster.node_rotation();
    let mut chat_id = args.chat_id.clone().unwrap_or_default();
    if let Some(queue) = &args.queue {
        let request = api::StartChatRequest {
            request_id: new_request_id(),
            queue_id: queue.clone(),
            accept_language: args.language.as_deref().unwrap_or("*").to_owned(),
            ..Default::default()
        };
        let call = context.cluster.call(request, async |channel, request| {
            VisitorServiceClient::new(channel).start_chat(request).await
        });
        let started = call.await?.value;
        chat_id = started.chat.unwrap_or_default().chat_id;
        // An anonymous visitor has no other credential.
        if let Ok(token) = started.token.parse::<Token>() {
            nodes = nodes.with_authorization(token.header_value());
        }
        let note = format!("started a chat; return to it with `meridian chats talk {chat_id}`");
        context.output.print_note(&note);
    } else {
        read_last_kind(context, &chat_id, None).await?;
    }
    let visitor = ChatParticipant::new(nodes, &chat_id, None);
    until_stopped(run_conversation(
        context,
        visitor,
        TalkSide::Visitor,
        args.follow,
    ))
    .await
}

async fn talk_as_supervisor(
    context: &Context,
    mode: SuperviseMode,
    args: &TalkArgs,
) -> Result<(), CliError> {
    let (chat_id, name) = (
        args.chat_id.as_deref().unwrap_or_default(),
        &args.actor.name,
    );
    set_supervision(context, chat_id, name, mode).await?;
    let staff = api::StaffMember {
        actor: name.clone(),
        ..Default::default()
    };
    let supervisor = ChatParticipant::new(context.cluster.node_rotation(), chat_id, Some(staff));
    let side = TalkSide::Supervisor(mode);
    let talked = until_stopped(run_conversation(context, supervisor, side, args.follow)).await;
    match set_supervision(context, chat_id, name, SuperviseMode::Off).await {
        // A closed chat has no supervisors.
        Err(CliError::Server(error)) if error.code == Code::FailedPrecondition => talked,
        left => talked.and(left.map(drop)),
    }
}

async fn talk_as_agent(context: &Context, agent: &str, args: &TalkArgs) -> Result<(), CliError> {
    let staff = Some(api::StaffMember {
        agent_id: agent.to_owned(),
        ..Default::default()
    });
    // A mistyped id must not end the agent's other session.
    if let Some(chat_id) = &args.chat_id {
        match read_last_kind(context, chat_id, staff.clone()).await {
            Ok(Some(api::EntryKind::Closed)) => {
                return Err(CliError::Failed(format!("chat {chat_id} is closed")));
            }
            // The agent may read the chat only once it is offered.
            Err(CliError::Server(error)) if error.code != Code::NotFound => {}
            other => drop(other?),
        }
    }

    let policy = OfferPolicy::OneChat(args.chat_id.clone());
    let console = AgentConsole::new(agent, policy, args.overtime);
    let mut session = AgentSession::sign_on(context, console, GRACE_MS).await?;
    let mut console = session.watch_console();

    let talk = async {
        let chat_id = wait_for_chat(&mut console).await;
        context
            .output
            .print_note(&format!("talking in chat {chat_id}"));
        let agent = ChatParticipant::new(context.cluster.node_rotation(), &chat_id, staff);
        run_conversation(context, agent, TalkSide::Agent(console), args.follow).await
    };
    let talked = tokio::select! {
        error = keep_alive(context, &mut session, args) => return Err(error),
        talked = until_stopped(talk) => talked,
    };

    session.sign_off().await;
    context.output.print_note("signed off");
    talked
}

/// Waits until the agent has accepted a chat, and returns the id of its conversation.
async fn wait_for_chat(console: &mut watch::Receiver<AgentConsole>) -> String {
    let console = console.wait_for(|c| c.conversation_id.is_some()).await;
    let chat_id = console.ok().and_then(|c| c.conversation_id.clone());
    chat_id.unwrap_or_default()
}

/// Runs the agent's session until it fails for good.
async fn keep_alive(
    context: &Context,
    session: &mut AgentSession<'_>,
    args: &TalkArgs,
) -> CliError {
    let console = session.watch_console();
    loop {
        match session.next_event().await {
            Ok(Event::Welcome(welcome)) if console.borrow().conversation_id.is_none() => {
                let on_shift = welcome.state.is_none_or(|state| state.on_shift);
                context.output.print_note(&describe_sign_on(on_shift, args));
            }
            Ok(_) => {}
            Err(error) => return error,
        }
    }
}

fn describe_sign_on(on_shift: bool, args: &TalkArgs) -> String {
    if !(on_shift || args.overtime) {
        return "signed on, off shift; add --overtime to get a chat now".to_owned();
    }

    match &args.chat_id {
        Some(id) => format!("signed on, waiting for the offer; see `meridian chats explain {id}`"),
        None => "signed on, waiting for a chat".to_owned(),
    }
}

/// Returns the kind of the newest entry. It also checks the chat, endpoints and credentials early.
async fn read_last_kind(
    context: &Context,
    chat_id: &str,
    staff: Option<api::StaffMember>,
) -> Result<Option<api::EntryKind>, CliError> {
    let request = api::ListEntriesRequest {
        chat_id: chat_id.to_owned(),
        staff,
        before_number: 0,
        page_size: 1,
    };
    let call = context.cluster.call(request, async |channel, request| {
        ConversationServiceClient::new(channel)
            .list_messages(request)
            .await
    });
    Ok(call.await?.value.entries.last().map(|entry| entry.kind()))
}

async fn until_stopped(work: impl Future<Output = Result<(), CliError>>) -> Result<(), CliError> {
    tokio::select! {
        biased;
        stopped = stop_signal() => Err(stopped),
        done = work => done,
    }
}
