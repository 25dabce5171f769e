//! `meridian cluster invite` and `drain`: nodes come in, and are drained before they stop.

use std::time::{Duration, Instant};

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::drain_nodes_request::What;
use serde::Serialize;

use super::{Context, keys, new_request_id};
use crate::args::ActorArgs;
use crate::error::CliError;
use crate::output::counted;
use crate::time::{format_rough, now_ms, parse_millis};
use crate::view::Member;

/// How often it is looked who is left.
const LOOKS_EVERY: Duration = Duration::from_millis(500);
/// How long after everybody had to go the last may be seen.
const SEEN_WITHIN: Duration = Duration::from_secs(30);

/// Let a new node in, which then gets a vote by itself; or give a member without a vote one.
///
/// Prints what the node shows as --join-token. It is brought up to date, and votes as soon as it has caught up, all voters and it reach
/// each other, and the cluster is the better for it: not as the second or fourth voter, for which it waits for one more, and not where
/// a region would come to be indispensable. `meridian cluster status` tells what it waits for.
#[derive(Debug, Args)]
pub struct Invite {
    /// Its number, never used before in this cluster
    node_id: u64,
    /// The voter whose place it takes, in one step; for a node that is lost, or is to go
    #[arg(long, value_name = "ID")]
    replaces: Option<u64>,
    /// How long it may take to come in
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_millis)]
    expires: u64,
    /// Take the invitation back
    #[arg(long, conflicts_with_all = ["replaces", "expires"])]
    undo: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Empty a node or a region before its machines are worked on, and wait until it may be stopped.
///
/// It takes nobody in any more, agents and visitors go on by other nodes as soon as they have nothing in hand, and leadership goes.
/// All of that goes on when this command is stopped, and lasts until --undo, whatever is started anew meanwhile.
#[derive(Debug, Args)]
pub struct Drain {
    /// Its number
    #[arg(required_unless_present = "region", conflicts_with = "region")]
    node_id: Option<u64>,
    /// Every node that stands there, all at once, so that nobody moves twice
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// By when everybody is to have gone, whatever they have in hand; 1s to 1h
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_millis)]
    within: u64,
    /// Have it take people in again
    #[arg(long, conflicts_with_all = ["within", "dry_run"])]
    undo: bool,
    /// Tell whether it can be done and who would have to go, but change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

#[derive(Serialize)]
struct Invited {
    node_id: u64,
    token: String,
}

/// Runs it.
///
/// # Errors
/// When the cluster cannot be asked or refuses.
pub async fn invite(context: &Context, command: Invite) -> Result<(), CliError> {
    let (secret, digest) = keys::generate_secret();
    let node_id = command.node_id;
    let ask = api::InviteNodeRequest {
        request_id: new_request_id(),
        actor: command.actor.name,
        node_id,
        replaces_node_id: command.replaces.unwrap_or(0),
        until_ms: now_ms().saturating_add_unsigned(command.expires),
        secret_sha256: digest,
        undo: command.undo,
    };
    let call = context.cluster.call(ask, async |channel, ask| {
        AdminServiceClient::new(channel).invite_node(ask).await
    });
    call.await?;
    if command.undo {
        let output = &context.output;
        output.note(&format!("Node {node_id} is not invited any more."));
        return Ok(());
    }
    let invited = Invited {
        node_id,
        token: format!("mjoin.{node_id}.{secret}"),
    };
    context
        .output
        .document(&invited, || format!("{}\n", invited.token))?;
    context.output.note(&format!(
        "Start node {node_id} within {} with this as --join-token, and with --join HOST:PORT of any node. It is shown this once.",
        format_rough(command.expires)
    ));
    Ok(())
}

/// Runs it.
///
/// # Errors
/// When the cluster refuses, or somebody is left when the time is over.
pub async fn drain(context: &Context, command: Drain) -> Result<(), CliError> {
    let output = &context.output;
    let ask = api::DrainNodesRequest {
        request_id: new_request_id(),
        actor: command.actor.name,
        what: match (command.node_id, command.region) {
            (Some(id), _) => Some(What::NodeId(id)),
            (None, region) => region.map(What::RegionId),
        },
        within_ms: u32::try_from(command.within).unwrap_or(u32::MAX),
        undo: command.undo,
        dry_run: command.dry_run,
    };
    let members = ask_to_drain(context, &ask).await?;
    if command.undo || command.dry_run {
        return list(context, members);
    }
    let members = emptied(context, ask, members).await?;
    let ids = ids(&members);
    list(context, members)?;
    output.note(&format!(
        "Node {ids} may be stopped. When it is back, --undo has it take people in again."
    ));
    Ok(())
}

/// Waits until nobody works through these nodes, which were just asked to be drained, and none of them leads.
///
/// # Errors
/// Somebody is left when the time is over, or another node is lost meanwhile; they stay drained.
pub(super) async fn emptied(
    context: &Context,
    mut ask: api::DrainNodesRequest,
    mut members: Vec<api::Member>,
) -> Result<Vec<api::Member>, CliError> {
    let within = Duration::from_millis(ask.within_ms.into());
    let ids = ids(&members);
    ask.dry_run = true;
    let (began, mut told) = (Instant::now(), None);
    loop {
        let agents: u32 = members.iter().map(|m| m.agents).sum();
        let leads = members.iter().any(|m| m.leader);
        if agents == 0 && !leads {
            return Ok(members);
        }
        let mut left = counted(agents as usize, "agent");
        if leads {
            left += " and leadership";
        }
        if began.elapsed() > within + SEEN_WITHIN {
            return Err(CliError::Failed(format!(
                "node {ids} is not empty, with {left} left; a drain lasts until --undo"
            )));
        }
        if told.as_ref() != Some(&left) {
            context.output.note(&format!("node {ids}: {left} are left"));
            told = Some(left);
        }
        tokio::time::sleep(LOOKS_EVERY).await;
        // Refused when another node is lost meanwhile: then these must not stop, too.
        members = ask_to_drain(context, &ask).await?;
    }
}

/// Their numbers, for people.
pub(super) fn ids(members: &[api::Member]) -> String {
    let ids: Vec<_> = members.iter().map(|m| m.node_id.to_string()).collect();
    ids.join(", ")
}

/// Has nodes drained, or not any more, or asks how far that has come; gives how they stand.
///
/// # Errors
/// The cluster cannot be asked, or refuses.
pub(super) async fn ask_to_drain(
    context: &Context,
    ask: &api::DrainNodesRequest,
) -> Result<Vec<api::Member>, CliError> {
    let call = context.cluster.call(ask.clone(), async |channel, ask| {
        AdminServiceClient::new(channel).drain_nodes(ask).await
    });
    Ok(call.await?.value.members)
}

fn list(context: &Context, members: Vec<api::Member>) -> Result<(), CliError> {
    let members: Vec<_> = members.into_iter().map(Member::from).collect();
    context.output.list(&members)
}
