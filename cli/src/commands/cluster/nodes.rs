//! `meridian cluster join-token`, `drain` and `rebuild`, and the readiness of nodes.

use std::time::{Duration, Instant};

use clap::Args;
use meridian_client::generate_secret;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_proto::time::{ToMillis as _, to_nonzero_duration, to_timestamp};
use serde::Serialize;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::args::ActorArgs;
use crate::commands::{Context, confirm, new_request_id};
use crate::completers;
use crate::error::CliError;
use crate::json;
use crate::output::pluralize;
use crate::time::{format_rough, now_ms, parse_millis};

/// Interval between checks of a drain's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Extra time after the drain deadline for the last disconnects to become visible.
const DRAIN_MARGIN: Duration = Duration::from_secs(30);

/// Arguments of `meridian cluster join-token`.
#[derive(Debug, Args)]
pub struct JoinTokenArgs {
    /// Node id; a new node needs an id that this cluster has never used
    node_id: u64,
    /// Lost or retiring voter to replace in a single membership change
    #[arg(long, value_name = "ID")]
    replaces: Option<u64>,
    /// Validity of the join token
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_millis)]
    expires: u64,
    /// Revoke the join token
    #[arg(long, conflicts_with_all = ["replaces", "expires"])]
    undo: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian cluster drain`.
#[derive(Debug, Args)]
pub struct DrainArgs {
    /// Node id
    #[arg(required_unless_present = "region", conflicts_with = "region")]
    node_id: Option<u64>,
    /// Drain all nodes of this region together, so that no client moves twice
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    /// Deadline after which even busy clients must move; 1s to 1h
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_millis)]
    within: u64,
    /// End the drain and accept clients again
    #[arg(long, conflicts_with_all = ["within", "dry_run"])]
    undo: bool,
    /// Check that the drain is possible and show its impact, without draining
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian cluster rebuild`.
#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// Node id
    #[arg(add = completers::node_ids())]
    node_id: u64,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JoinTokenOutput {
    #[serde(serialize_with = "json::serialize_u64")]
    node_id: u64,
    token: String,
}

/// Creates or revokes a join token.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn run_join_token(context: &Context, command: JoinTokenArgs) -> Result<(), CliError> {
    let node_id = command.node_id;
    let request = api::CreateJoinTokenRequest {
        actor: command.actor.name,
        node_id,
        replaces_node_id: command.replaces.unwrap_or(0),
        undo: command.undo,
        ..Default::default()
    };
    let token = create_join_token(context, request, command.expires).await?;

    if command.undo {
        let output = &context.output;
        output.print_note(&format!("Revoked the join token of node {node_id}."));
        return Ok(());
    }
    let output = JoinTokenOutput { node_id, token };
    context
        .output
        .print_document(&output, || format!("{}\n", output.token))?;
    context.output.print_note(&format!(
        "Start node {node_id} within {} with this token as --join-token, and --join HOST:PORT of \
         any member. The token is shown only once.",
        format_rough(command.expires)
    ));
    Ok(())
}

/// Creates a join token that is valid for `valid_ms`.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub(super) async fn create_join_token(
    context: &Context,
    terms: api::CreateJoinTokenRequest,
    valid_ms: u64,
) -> Result<String, CliError> {
    let (secret, secret_sha256) = generate_secret();
    let token = format!("mjoin.{}.{secret}", terms.node_id);
    let request = api::CreateJoinTokenRequest {
        request_id: new_request_id(),
        expires_at: to_timestamp(now_ms().saturating_add_unsigned(valid_ms)),
        secret_sha256,
        ..terms
    };

    let call = context.call(request, AdminServiceClient::create_join_token);
    call.await?;
    Ok(token)
}

/// Orders a node to rebuild its replica from its peers.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn rebuild_node(context: &Context, command: RebuildArgs) -> Result<(), CliError> {
    let node_id = command.node_id;
    let question = format!("Set the data of node {node_id} aside, and copy it from its peers?");
    confirm::confirm(&question, command.yes)?;

    let request = api::RebuildNodeRequest { node_id };
    let call = context.call(request, AdminServiceClient::rebuild_node);
    call.await?;

    context.output.print_note(&format!(
        "Node {node_id} exits now, and is rebuilt at its next start. systemd, Compose and \
         Kubernetes restart it. `meridian cluster status` shows when it is ready."
    ));
    Ok(())
}

/// Drains nodes, or ends a drain.
///
/// # Errors
/// Fails if the cluster rejects the request, or the nodes are not empty by the deadline.
pub async fn drain_nodes(context: &Context, command: DrainArgs) -> Result<(), CliError> {
    let output = &context.output;
    let request = api::DrainNodesRequest {
        request_id: new_request_id(),
        actor: command.actor.name,
        target: match (command.node_id, command.region) {
            (Some(id), _) => Some(Target::NodeId(id)),
            (None, region) => region.map(Target::RegionId),
        },
        timeout: to_nonzero_duration(command.within),
        undo: command.undo,
        dry_run: command.dry_run,
    };
    let members = send_drain_request(context, &request).await?;
    if command.undo || command.dry_run {
        return output.print_list(&members);
    }
    let members = wait_drained(context, request, members).await?;
    let ids = format_node_ids(&members);
    output.print_list(&members)?;
    output.print_note(&format!(
        "Node {ids} may be stopped. When it is back, end the drain with --undo."
    ));
    Ok(())
}

/// Waits until the draining nodes have no agents and none of them is the leader.
///
/// # Errors
/// Fails on timeout, or if another node fails in the meantime. The nodes stay drained.
pub(crate) async fn wait_drained(
    context: &Context,
    mut request: api::DrainNodesRequest,
    mut members: Vec<api::Member>,
) -> Result<Vec<api::Member>, CliError> {
    let within = Duration::from_millis(request.timeout.to_millis());
    let ids = format_node_ids(&members);
    request.dry_run = true;
    let (began, mut last_progress) = (Instant::now(), None);
    loop {
        let agents: u32 = members.iter().map(|m| m.agents).sum();
        let leads = members.iter().any(|m| m.leader);
        if agents == 0 && !leads {
            return Ok(members);
        }
        let mut left = pluralize(agents as usize, "agent");
        if leads {
            left += " and leadership";
        }
        if began.elapsed() > within + DRAIN_MARGIN {
            return Err(CliError::Failed(format!(
                "node {ids} still has {left}; the drain continues until --undo"
            )));
        }
        if last_progress.as_ref() != Some(&left) {
            context
                .output
                .print_note(&format!("node {ids}: {left} remaining"));
            last_progress = Some(left);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        // The dry run is rejected if another node has failed, because stopping these is then
        // unsafe.
        members = send_drain_request(context, &request).await?;
    }
}

/// Returns the node ids, separated by commas.
pub(crate) fn format_node_ids(members: &[api::Member]) -> String {
    let ids: Vec<_> = members.iter().map(|m| m.node_id.to_string()).collect();
    ids.join(", ")
}

/// Sends a drain, undo or dry-run request, and returns the affected members.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub(crate) async fn send_drain_request(
    context: &Context,
    request: &api::DrainNodesRequest,
) -> Result<Vec<api::Member>, CliError> {
    let call = context.call(request.clone(), AdminServiceClient::drain_nodes);
    Ok(call.await?.members)
}

/// Describes the first endpoint that fails the gRPC health check, which needs no credentials.
///
/// # Errors
/// Fails if an endpoint is unreachable.
pub(crate) async fn find_unready(context: &Context) -> Result<Option<String>, CliError> {
    for (endpoint, node) in context.cluster.per_endpoint() {
        // An empty service name checks the whole node.
        let call = node.call(HealthCheckRequest::default(), HealthClient::check);
        if call.await?.value.status() != ServingStatus::Serving {
            return Ok(Some(format!(
                "{endpoint} is not ready; see `meridian cluster status` for the reason"
            )));
        }
    }
    Ok(None)
}
