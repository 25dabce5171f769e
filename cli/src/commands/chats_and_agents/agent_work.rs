//! `meridian agents work`: runs an agent that accepts every offer, to test routing.

use std::time::Duration;

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::server_message::Event;
use serde_json::json;

use super::agent_session::{AgentConsole, AgentSession};
use crate::commands::{Context, stop_signal};
use crate::completers;
use crate::error::{CliError, code_name};
use crate::output::{DisplayClock, pluralize, printable};
use crate::render::{describe_for_agent, format_offer, summarize_agent, summarize_chat};
use crate::time::parse_duration;

/// Arguments of `meridian agents work`.
#[derive(Debug, Args)]
pub struct AgentWorkArgs {
    /// Agent to sign on as
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: String,
    /// Duration of each chat
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    talk: Duration,
    /// Take chats off shift too
    #[arg(long)]
    overtime: bool,
    /// Time that the agent keeps their chats after a disconnect
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_duration)]
    grace: Duration,
}

/// Runs the session until a stop signal.
///
/// # Errors
/// Fails if the first attempt reaches no node, the agent is rejected, or another session takes
/// over.
pub async fn run(context: &Context, work: AgentWorkArgs) -> Result<(), CliError> {
    let grace_ms = u32::try_from(work.grace.as_millis()).unwrap_or(u32::MAX);
    let console = AgentConsole::new(&work.agent, work.talk, work.overtime);

    let mut session = AgentSession::sign_on(context, console, grace_ms).await?;
    let mut stopped = std::pin::pin!(stop_signal());
    loop {
        tokio::select! {
            signal = &mut stopped => {
                if session.is_connected() {
                    break;
                }
                // Signing off needs a stream, so the session expires with its grace period.
                return Err(signal);
            }
            event = session.next_event() => print_server_event(context, event?)?,
        }
    }

    session.sign_off().await;

    // The API has no event for this.
    let signed_off = json!({ "signedOff": {} });
    context
        .output
        .print_event(&signed_off, || prefix_time("signed off"))
}

fn print_server_event(context: &Context, event: Event) -> Result<(), CliError> {
    let Some(text) = describe_event(&event) else {
        return Ok(());
    };

    let message = api::ServerMessage { event: Some(event) };
    context.output.print_event(&message, || prefix_time(&text))
}

/// Describes an event in one line. Returns `None` for the reply to a successful action.
fn describe_event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Welcome(welcome) => {
            let count = pluralize(welcome.chats.len(), "open chat");
            let mut text = format!("signed on, session {}, {count}", welcome.epoch);
            for chat in &welcome.chats {
                text += &format!("; {}, {}", summarize_chat(chat), describe_for_agent(chat));
            }
            text
        }
        Event::Reply(reply) if reply.code == 0 => return None,
        Event::Reply(reply) => {
            format!(
                "rejected ({}): {}",
                code_name(reply.code.into()),
                reply.message
            )
        }
        Event::Offer(offer) => format_offer(offer, &DisplayClock::system()),
        Event::OfferWithdrawn(offer) => format!("offer of {} withdrawn", offer.chat_id),
        // An automatically accepted chat had no offer, so print its details here.
        Event::Chat(chat) if chat.phase() == api::ChatPhase::Active => {
            format!("{}, {}", summarize_chat(chat), describe_for_agent(chat))
        }
        Event::Chat(chat) => summarize_chat(chat),
        Event::State(agent) => summarize_agent(agent),
        Event::Fenced(fenced) => format!("session {} took over", fenced.epoch),
    })
}

fn prefix_time(text: &str) -> String {
    let clock = DisplayClock::system();
    format!("{}  {}", clock.format_local(clock.now_ms), printable(text))
}
