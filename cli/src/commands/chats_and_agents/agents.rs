//! `meridian agents`.

use clap::{Args, Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tonic::Streaming;

use super::agent_work;
use crate::args::{ActorArgs, ConsistencyArgs, WatchArgs};
use crate::client::NodeResponse;
use crate::commands::{Context, new_request_id, pagination, watch};
use crate::completers;
use crate::error::CliError;
use crate::output::pluralize;
use crate::render::summarize_chat;

const AFTER_HELP: &str = "\
Agents are part of the configuration:
  meridian config show agent ID      # print one, to edit for `meridian apply`
  meridian config delete agent ID    # delete one";

/// Arguments of `meridian agents`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = AFTER_HELP)]
pub struct AgentsCommand {
    #[command(flatten)]
    list: ListAgentsArgs,
    #[command(subcommand)]
    verb: Option<AgentsSubcommand>,
}

#[derive(Debug, Subcommand)]
enum AgentsSubcommand {
    /// List agents (default)
    List(ListAgentsArgs),
    /// Show one agent
    Show(ShowAgentArgs),
    /// Sign an agent off, and pass their chats on
    ///
    /// Withdraws their offers, and returns the chats that need an agent to their places in line.
    /// Prints what became of each chat. The audit log records the sign-off. The agent may sign on
    /// again; `meridian accounts delete` ends their access.
    SignOff(SignOffArgs),
    /// Sign on as an agent and accept every offer, for testing
    ///
    /// Prints each offer, and ends each chat after --talk. Ctrl-C or SIGTERM signs off. To write to
    /// a visitor, use the desk.
    Work(agent_work::AgentWorkArgs),
}

#[derive(Debug, Args)]
struct ListAgentsArgs {
    /// Only agents of this region
    #[arg(long, value_name = "ID", add = completers::region_ids())]
    region: Option<String>,
    /// Only agents with this presence
    #[arg(long, value_enum)]
    presence: Option<PresenceArg>,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

#[derive(Debug, Args)]
struct ShowAgentArgs {
    /// Agent id
    #[arg(add = completers::agent_ids())]
    agent_id: String,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

#[derive(Debug, Args)]
struct SignOffArgs {
    /// Agent id
    #[arg(add = completers::agent_ids())]
    agent_id: String,
    #[command(flatten)]
    actor: ActorArgs,
}

/// An agent's presence, as a command-line value.
#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
#[repr(i32)]
pub enum PresenceArg {
    /// Not signed on
    Offline = api::Presence::Offline as i32,
    /// Takes chats while on shift
    Available = api::Presence::Available as i32,
    /// On a break; open chats stay
    Break = api::Presence::Break as i32,
    /// Finishes open chats, takes no new ones
    Finishing = api::Presence::Finishing as i32,
    /// Missed several offers in a row
    NotResponding = api::Presence::NotResponding as i32,
    /// Disconnected, but still within the grace period
    Disconnected = api::Presence::Disconnected as i32,
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn run(context: &Context, command: AgentsCommand) -> Result<(), CliError> {
    let list = match command.verb {
        Some(AgentsSubcommand::List(list)) => list,
        Some(AgentsSubcommand::Show(show)) => return show_agent(context, show).await,
        Some(AgentsSubcommand::SignOff(args)) => return sign_off_agent(context, args).await,
        Some(AgentsSubcommand::Work(args)) => return agent_work::run(context, args).await,
        None => command.list,
    };
    let region_id = list.region.unwrap_or_default();
    let presence = list.presence.map_or(0, |presence| presence as i32);
    if list.watch.watch {
        let keep = |agent: &api::AgentState| presence == 0 || agent.presence == presence;
        return watch::stream_table(
            context,
            async || watch_agents(context, &region_id).await,
            keep,
        )
        .await;
    }
    let request = api::ListAgentsRequest {
        consistency: list.read.consistency(),
        region_id,
        presence,
        ..Default::default()
    };
    let rows = fetch_agents(context, request).await?;
    context.output.print_list(&rows)
}

async fn show_agent(context: &Context, show: ShowAgentArgs) -> Result<(), CliError> {
    let agent = fetch_agent(context, &show.agent_id, show.read).await?;
    if show.watch.watch {
        let keep = |agent: &api::AgentState| agent.agent_id == show.agent_id;
        let open = async || watch_agents(context, &agent.region_id).await;
        return watch::stream_table(context, open, keep).await;
    }
    context.output.print_object(&agent)
}

async fn sign_off_agent(context: &Context, args: SignOffArgs) -> Result<(), CliError> {
    let request = api::SignOffAgentRequest {
        request_id: new_request_id(),
        agent_id: args.agent_id.clone(),
        actor: args.actor.name,
    };
    let call = context.call(request, SupervisorServiceClient::sign_off_agent);
    let response = call.await?;

    if context.output.only_ids() {
        return context.output.print_list(&response.chats);
    }
    context.output.print_document(&response, || {
        let count = pluralize(response.chats.len(), "chat");
        let mut lines = vec![format!(
            "signed {} off, and released {count}",
            args.agent_id
        )];
        lines.extend(response.chats.iter().map(summarize_chat));
        lines.join("\n")
    })
}

/// Fetches one agent.
pub(crate) async fn fetch_agent(
    context: &Context,
    agent_id: &str,
    read: ConsistencyArgs,
) -> Result<api::AgentState, CliError> {
    let request = api::GetAgentRequest {
        consistency: read.consistency(),
        agent_id: agent_id.to_owned(),
    };
    let call = context.call(request, SupervisorServiceClient::get_agent);
    Ok(call.await?.agent.unwrap_or_default())
}

/// Fetches all pages of the agents that match `request`.
pub(crate) async fn fetch_agents(
    context: &Context,
    request: api::ListAgentsRequest,
) -> Result<Vec<api::AgentState>, CliError> {
    let agents = pagination::fetch_all_pages(async |page_token| {
        let request = api::ListAgentsRequest {
            page_size: pagination::PAGE_SIZE,
            page_token,
            ..request.clone()
        };
        let call = context.call(request, SupervisorServiceClient::list_agents);
        let page = call.await?;
        Ok((page.agents, page.next_page_token))
    });
    agents.await
}

/// Streams the current agents, then their changes. An empty `region_id` selects all regions.
pub(crate) async fn watch_agents(
    context: &Context,
    region_id: &str,
) -> Result<NodeResponse<Streaming<api::AgentState>>, CliError> {
    let request = api::WatchAgentsRequest {
        region_id: region_id.to_owned(),
    };
    let open = context
        .cluster
        .open_stream(request, SupervisorServiceClient::watch_agents);
    open.await
}
