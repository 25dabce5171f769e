//! `meridian cluster`, and the other commands under "Cluster" in the help.

pub mod backup;
mod barrier;
pub mod deploy;
pub(super) mod leader_faults;
pub(super) mod nodes;
mod replace_pods;
mod restore;
mod set_time;
mod upgrade;

use clap::{Args, Subcommand};
use futures::future::join_all;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::time::{ToMillis as _, to_nonzero_duration};
use meridian_tls::address::parse_address;

use self::nodes::{DrainArgs, JoinTokenArgs, RebuildArgs};
use self::replace_pods::ReplacePodsArgs;
use self::restore::{RecoverArgs, ReinstateArgs};
use self::set_time::SetTimeArgs;
use self::upgrade::UpgradeArgs;
use crate::args::{ActorArgs, WatchArgs};
use crate::client::{ClusterClient, NodeResponse};
use crate::commands::{Context, confirm, new_request_id, watch};
use crate::completers;
use crate::error::CliError;
use crate::render::{ClusterReport, EndpointStatusResult, NodeLogFilter, render_leadership};
use crate::time::parse_millis;

/// Subcommands of `meridian cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show the status of every endpoint; exits with 1 if the cluster is unhealthy
    ///
    /// One endpoint is enough. That node reports what it and the leader know of the other voters.
    ///
    /// The first line is the verdict. Each problem follows the tables on a line of its own.
    ///
    /// The first table has each endpoint's own answer. READY says whether it serves clients. TERM
    /// rises with each election. LAST, COMMITTED, APPLIED and SNAPSHOT are log indexes: the newest
    /// entry that the node has, that a majority has, that the node has carried out, and that its
    /// snapshot covers. WRITES counts the node's writes in flight.
    ///
    /// The second table lists all members, including those that are down. MATCHED is the newest
    /// entry that the leader knows a member to have, and AGENTS counts the sessions on it.
    Status(WatchArgs),
    /// List, add, promote and delete members
    Members(MembersCommand),
    /// Form a new cluster and wait for a leader
    Init {
        /// Initial member as ID=REGION@HOST:PORT, with its peer address; repeat for each member
        #[arg(long = "member", value_name = "MEMBER", required = true, value_parser = parse_member)]
        members: Vec<api::Member>,
    },
    /// Create a token that lets a node join the cluster, or replace a member
    ///
    /// Prints the token to pass to the node as --join-token. An existing learner can get one too.
    ///
    /// The node becomes a voter once it has caught up and can communicate with all voters. A second
    /// or fourth voter waits for one more. A node also waits if its vote would make one region
    /// indispensable. `meridian cluster status` shows why a node is waiting.
    JoinToken(JoinTokenArgs),
    /// Drain a node or a region for maintenance, and wait until it can be stopped
    ///
    /// A drained node accepts no new clients and gives up leadership. Agents and visitors move to
    /// other nodes once they are idle. The drain continues if you interrupt this command. It lasts
    /// until --undo, even across restarts.
    Drain(DrainArgs),
    /// Rebuild a node that has diverged, lost entries or cannot catch up
    ///
    /// The node must be running. It exits, and copies the data from the leader at its next start.
    /// It keeps its id and its certificate. Its old data stays in the folder `replaced` of its data
    /// directory until the next daily archive run, so the disk needs room for a second copy.
    ///
    /// Rejected if the other voters would not form a majority.
    Rebuild(RebuildArgs),
    /// Show the leader, transfer leadership, or pin it to a region
    ///
    /// Without options, shows the leader, why leadership stays there, the origin of writes, and the
    /// estimated write latency under each voter.
    ///
    /// Leadership follows the sun. It moves to another region once writes would be clearly faster
    /// there for 30 seconds. It moves at most once a minute, and avoids a voter with a slow disk.
    /// A move needs 20 recent writes.
    Leader(LeaderCommand),
    /// Write a snapshot on the first endpoint that responds
    Snapshot,
    /// Create a new cluster from a surviving node after permanently losing the majority
    ///
    /// If a majority of the voters can still return, start them instead: that loses no data.
    ///
    /// Works offline. It reads the data directory of a stopped node without changing it. Every
    /// entry in that node's log is applied, even if it was never committed. Entries that only the
    /// lost nodes had are gone.
    ///
    /// If the directory is damaged, it takes the part before the damage, and says when that ends.
    ///
    /// The new cluster replaces the old one, whose nodes stop serving once they hear of it.
    Recover(RecoverArgs),
    /// Return a cluster to service after a recovery or a restore has replaced it
    ///
    /// Stop the nodes of the successor first, or both clusters take chats. The successor's writes
    /// are not copied back.
    ///
    /// One reachable node is enough, because it tells the others. They ignore this successor for
    /// good, but not a later one.
    Reinstate(ReinstateArgs),
    /// Correct the cluster's time, forwards or backwards
    ///
    /// `meridian doctor` reports a wrong time. Arrival times and deadlines shift with the
    /// correction, so waits keep their length. Schedules, callbacks and expiry dates do not shift.
    SetTime(SetTimeArgs),
    /// Pause writes, so that all nodes can switch to a build with other rules
    ///
    /// `meridian deploy --package` and `helm upgrade` do this for you. By hand, run this command
    /// and then restart all nodes together on the next build. Writes resume once a majority of the
    /// voters runs it.
    ///
    /// To cancel, name the previous rules. A build with the same rules needs no pause, and neither
    /// does a single server.
    Upgrade(UpgradeArgs),
    /// Replace a Helm release's outdated pods; the chart's hooks run this
    #[command(hide = true)]
    ReplacePods(ReplacePodsArgs),
    /// Show or temporarily change the log level
    ///
    /// Applies to every endpoint. To change one node, pass only that node with --endpoint.
    LogLevel(LogLevelCommand),
}

/// Arguments of `meridian cluster log-level`.
#[derive(Debug, Args)]
pub struct LogLevelCommand {
    /// Level (error, warn, info, debug, trace, off) or TARGET=LEVEL, such as openraft=debug;
    /// comma-separated
    filter: Option<String>,
    /// Time until the level reverts, at most 24h
    #[arg(long = "for", value_name = "DURATION", default_value = "15m", value_parser = parse_millis, requires = "filter")]
    lasts: u64,
    /// Revert to the level that the nodes started with
    #[arg(long, conflicts_with = "filter")]
    reset: bool,
}

/// Arguments of `meridian cluster members`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct MembersCommand {
    #[command(flatten)]
    watch: WatchArgs,
    #[command(subcommand)]
    verb: Option<MembersSubcommand>,
}

#[derive(Debug, Subcommand)]
enum MembersSubcommand {
    /// List members (default)
    List(WatchArgs),
    /// Add a non-voting member, or update a member's address; a voter keeps its vote
    AddLearner {
        /// Node as ID=REGION@HOST:PORT, with its peer address
        #[arg(value_parser = parse_member)]
        member: api::Member,
    },
    /// Promote a learner to voter once it has caught up
    Promote {
        /// Node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
    },
    /// Delete a voter or a learner; drain it first if it has clients
    Delete {
        /// Node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
}

/// Arguments of `meridian cluster leader`.
#[derive(Debug, Args)]
pub struct LeaderCommand {
    /// Transfer leadership to this voter; it may move again unless pinned
    #[arg(long, value_name = "ID", conflicts_with_all = ["pin", "unpin", "watch"], add = completers::node_ids())]
    move_to: Option<u64>,
    /// Keep leadership in this region whenever a voter there has caught up; survives restarts
    #[arg(long, value_name = "REGION", conflicts_with_all = ["unpin", "watch"], add = completers::node_region_ids())]
    pin: Option<String>,
    /// Let leadership follow the sun again
    #[arg(long, conflicts_with = "watch")]
    unpin: bool,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    actor: ActorArgs,
}

fn parse_member(text: &str) -> Result<api::Member, String> {
    let rule = "write it like 1=eu-west@10.0.0.1:7100";
    let parts = text
        .split_once('=')
        .and_then(|(id, rest)| Some((id, rest.split_once('@')?)));
    let Some((id, (region, address))) = parts else {
        return Err(rule.to_owned());
    };
    let node_id = id.parse().ok().filter(|id| *id > 0).ok_or_else(|| {
        format!("'{id}' is not a node id; give a whole number above 0, and {rule}")
    })?;
    if region.is_empty() {
        return Err(rule.to_owned());
    }
    let peer_address =
        parse_address(address).map_err(|problem| format!("'{address}' {problem}"))?;
    Ok(api::Member {
        node_id,
        region_id: region.to_owned(),
        peer_address,
        ..Default::default()
    })
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster is unreachable, rejects the request, or is unhealthy.
pub async fn run(context: &Context, command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Status(WatchArgs { watch: true }) => {
            let output = &context.output;
            let page = |status: &ClusterReport| {
                let problems = status.problems().iter();
                let problems = problems.map(|p| format!("{}\n", output.paint.error(p)));
                status.render_status(output) + &problems.collect::<String>()
            };
            watch::poll_document(context, async || collect_status(context).await, page).await
        }
        ClusterCommand::Status(_) => show_status(context).await,
        ClusterCommand::Members(MembersCommand { watch, verb }) => {
            run_members(context, verb.unwrap_or(MembersSubcommand::List(watch))).await
        }
        ClusterCommand::Init { members } => init_cluster(context, members).await,
        ClusterCommand::JoinToken(command) => nodes::run_join_token(context, command).await,
        ClusterCommand::Drain(command) => nodes::drain_nodes(context, command).await,
        ClusterCommand::Rebuild(command) => nodes::rebuild_node(context, command).await,
        ClusterCommand::Leader(command) => run_leader(context, command).await,
        ClusterCommand::Snapshot => trigger_snapshot(context).await,
        ClusterCommand::Recover(command) => {
            restore::recover_cluster(&context.output, command).await
        }
        ClusterCommand::Reinstate(command) => restore::reinstate_cluster(context, command).await,
        ClusterCommand::SetTime(command) => set_time::run(context, command).await,
        ClusterCommand::Upgrade(command) => upgrade::run(context, command).await,
        ClusterCommand::ReplacePods(command) => replace_pods::run(&context.output, &command).await,
        ClusterCommand::LogLevel(command) => run_log_level(context, command).await,
    }
}

/// Fetches the cluster status from the first node that responds.
pub(super) async fn fetch_status(
    cluster: &ClusterClient,
) -> Result<NodeResponse<api::GetClusterStatusResponse>, CliError> {
    let request = api::GetClusterStatusRequest {};
    let call = cluster.call(request, AdminServiceClient::get_cluster_status);
    call.await
}

/// Fetches the cluster status from all endpoints concurrently.
pub(super) async fn fetch_all_statuses(
    cluster: &ClusterClient,
) -> Vec<(
    String,
    Result<NodeResponse<api::GetClusterStatusResponse>, CliError>,
)> {
    let nodes = cluster.per_endpoint().into_iter();
    let answers =
        nodes.map(|(endpoint, node)| async move { (endpoint, fetch_status(&node).await) });
    join_all(answers).await
}

/// Returns the reason why a request to a single endpoint failed.
pub(super) fn failure_reason(failure: &CliError) -> String {
    match failure {
        CliError::Unreachable { tried } => tried.first().map_or_else(String::new, |t| t.1.clone()),
        other => other.to_string(),
    }
}

fn is_access_denied(error: &CliError) -> bool {
    let codes = [tonic::Code::Unauthenticated, tonic::Code::PermissionDenied];
    matches!(error, CliError::Server(error) if codes.contains(&error.code))
}

/// Combines the responses of all endpoints into one status.
pub(super) async fn collect_status(context: &Context) -> Result<ClusterReport, CliError> {
    let mut answers = leader_faults::fetch_full_statuses(&context.cluster).await;
    // Prefer a rejection, so that an authorization error does not look like a network problem.
    if answers.iter().all(|(_, answer)| answer.is_err())
        && let Some(at) = answers
            .iter()
            .position(|(_, answer)| answer.as_ref().is_err_and(is_access_denied))
    {
        answers.swap_remove(at).1?;
    }
    let to_result = |(endpoint, answer): (_, Result<NodeResponse<_>, _>)| {
        (
            endpoint,
            answer.map(|a| a.value).map_err(|f| failure_reason(&f)),
        )
    };
    let answers: Vec<EndpointStatusResult> = answers.into_iter().map(to_result).collect();
    let silent = |(endpoint, answer): &EndpointStatusResult| {
        let why = answer.as_ref().err()?;
        Some((endpoint.clone(), why.clone()))
    };
    let tried = answers.iter().filter_map(silent).collect();
    ClusterReport::new(answers).ok_or(CliError::Unreachable { tried })
}

async fn show_status(context: &Context) -> Result<(), CliError> {
    let status = collect_status(context).await?;
    context
        .output
        .print_document(&status, || status.render_status(&context.output))?;
    match status.is_healthy() {
        true => Ok(()),
        // The indentation lines each problem up with the first, which follows "error: ".
        false => Err(CliError::Failed(status.problems().join("\n       "))),
    }
}

async fn run_members(context: &Context, verb: MembersSubcommand) -> Result<(), CliError> {
    let list = async || Ok(fetch_status(&context.cluster).await?.value.members);
    let changed = match verb {
        MembersSubcommand::List(WatchArgs { watch: true }) => {
            return watch::poll_list(context, list).await;
        }
        MembersSubcommand::List(_) => return context.output.print_list(&list().await?),
        MembersSubcommand::AddLearner { member } => {
            let request = api::AddLearnerRequest {
                member: Some(member),
            };
            let call = context.call(request, AdminServiceClient::add_learner);
            call.await?.members
        }
        MembersSubcommand::Promote { node_id } => {
            let request = api::PromoteMemberRequest { node_id };
            let call = context.call(request, AdminServiceClient::promote_member);
            call.await?.members
        }
        MembersSubcommand::Delete { node_id, yes } => {
            confirm::confirm(&format!("Delete node {node_id} from the cluster?"), yes)?;
            let request = api::RemoveMemberRequest { node_id };
            let call = context.call(request, AdminServiceClient::remove_member);
            call.await?.members
        }
    };

    context.output.print_list(&changed)
}

async fn init_cluster(context: &Context, mut members: Vec<api::Member>) -> Result<(), CliError> {
    let mut seen = std::collections::BTreeSet::new();
    if let Some(twice) = members.iter().find(|m| !seen.insert(m.node_id)) {
        return Err(CliError::Usage(format!(
            "--member: node {} is given twice",
            twice.node_id
        )));
    }
    members.iter_mut().for_each(|member| member.voter = true);
    let request = api::InitializeClusterRequest {
        members: members.clone(),
    };
    // The nodes of a new cluster may still be starting.
    let cluster = context.cluster.with_connect_retries();
    let call = cluster.call(request, AdminServiceClient::initialize_cluster);
    let answer = call.await?;
    let leader_id = answer.value.leader_id;
    let led = match leader_id {
        0 => "no leader yet: start the other members, then check `meridian cluster status`"
            .to_owned(),
        id => format!("node {id} leads"),
    };
    let endpoint = answer.endpoint;
    context
        .output
        .print_note(&format!("{endpoint}: the cluster is formed; {led}"));
    for member in &mut members {
        member.leader = member.node_id == leader_id;
    }
    context.output.print_list(&members)
}

async fn run_leader(context: &Context, command: LeaderCommand) -> Result<(), CliError> {
    let output = &context.output;
    if let Some(node_id) = command.move_to {
        let moved = transfer_leader(&context.cluster, node_id).await?;
        return output.print_document(&moved, || {
            if output.quiet {
                moved.leader_id.to_string()
            } else {
                format!(
                    "node {} leads now; proposals waited {}ms at most",
                    moved.leader_id,
                    moved.write_pause.to_millis()
                )
            }
        });
    }
    if command.watch.watch {
        let fetch = async || fetch_leadership(&context.cluster).await;
        return watch::poll_document(context, fetch, |now| render_leadership(now, output)).await;
    }

    let shown = if command.pin.is_some() || command.unpin {
        let request = api::PinLeaderRequest {
            request_id: new_request_id(),
            actor: command.actor.name,
            region_id: command.pin.unwrap_or_default(),
            unpin: command.unpin,
        };
        let call = context.call(request, AdminServiceClient::pin_leader);
        call.await?.leadership
    } else {
        Some(fetch_leadership(&context.cluster).await?)
    };
    let shown = shown.unwrap_or_default();

    output.print_document(&shown, || render_leadership(&shown, output))?;
    if shown.leader_id == 0 {
        return Err(CliError::Failed(
            "no leader is known; run `meridian doctor`".to_owned(),
        ));
    }
    Ok(())
}

/// Fetches the current leader and the data behind its placement.
pub(super) async fn fetch_leadership(cluster: &ClusterClient) -> Result<api::Leadership, CliError> {
    let request = api::GetLeadershipRequest {};
    let call = cluster.call(request, AdminServiceClient::get_leadership);
    Ok(call.await?.value.leadership.unwrap_or_default())
}

/// Transfers leadership to a voter.
pub(super) async fn transfer_leader(
    cluster: &ClusterClient,
    node_id: u64,
) -> Result<api::TransferLeaderResponse, CliError> {
    let request = api::TransferLeaderRequest { node_id };
    let call = cluster.call(request, AdminServiceClient::transfer_leader);
    Ok(call.await?.value)
}

async fn trigger_snapshot(context: &Context) -> Result<(), CliError> {
    let request = api::CreateSnapshotRequest {};
    let call = context
        .cluster
        .call(request, AdminServiceClient::create_snapshot);
    let answer = call.await?;

    context.output.print_document(&answer.value, || {
        format!(
            "{} wrote a snapshot up to log index {}",
            answer.endpoint, answer.value.log_index
        )
    })
}

async fn run_log_level(context: &Context, command: LogLevelCommand) -> Result<(), CliError> {
    let filter = match command.reset {
        true => Some(String::new()),
        false => command.filter,
    };
    let for_ms = u32::try_from(command.lasts).unwrap_or(u32::MAX);
    let (logged, unreachable) =
        get_or_set_log_filters(context, filter.map(|filter| (filter, for_ms))).await?;
    context.output.print_list(&logged)?;
    match unreachable.first() {
        None => Ok(()),
        Some((endpoint, why)) => Err(CliError::Failed(format!(
            "{endpoint} does not answer: {why}"
        ))),
    }
}

/// Sets the log filter on every endpoint, if a filter and its duration in ms are given.
///
/// Returns the resulting filters and the unreachable endpoints.
pub(super) async fn get_or_set_log_filters(
    context: &Context,
    filter: Option<(String, u32)>,
) -> Result<(Vec<NodeLogFilter>, Vec<(String, String)>), CliError> {
    let (mut logged, mut unreachable) = (Vec::new(), Vec::new());
    for (endpoint, node) in context.cluster.per_endpoint() {
        let answer = match filter.clone() {
            None => {
                let request = api::GetLogFilterRequest {};
                let call = node.call(request, AdminServiceClient::get_log_filter);
                call.await.map(|answer| answer.value.log_filter)
            }
            Some((filter, for_ms)) => {
                let request = api::SetLogFilterRequest {
                    filter,
                    duration: to_nonzero_duration(u64::from(for_ms)),
                };
                let call = node.call(request, AdminServiceClient::set_log_filter);
                call.await.map(|answer| answer.value.log_filter)
            }
        };
        match answer {
            Ok(now) => logged.push(NodeLogFilter {
                endpoint,
                log_filter: now.unwrap_or_default(),
            }),
            // Continue with the other endpoints.
            Err(CliError::Unreachable { tried }) => unreachable.extend(tried),
            Err(error) => return Err(error),
        }
    }
    if logged.is_empty() {
        return Err(CliError::Unreachable { tried: unreachable });
    }
    Ok((logged, unreachable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_members() {
        let member = parse_member("1=eu-west@10.0.0.1:7100").unwrap();
        assert_eq!((member.node_id, member.region_id.as_str()), (1, "eu-west"));
        assert_eq!(
            parse_member("2=eu@[::1]:7").unwrap().peer_address,
            "[::1]:7"
        );
        for bad in ["", "1", "1=eu", "1=@host:1"] {
            assert_eq!(
                parse_member(bad).unwrap_err(),
                "write it like 1=eu-west@10.0.0.1:7100"
            );
        }
        assert_eq!(
            parse_member("1=eu@2001:db8::1:7100").unwrap_err(),
            "'2001:db8::1:7100' is an IPv6 address without brackets; give [2001:db8::1]:7100"
        );
        assert!(
            parse_member("x=eu@h:1")
                .unwrap_err()
                .starts_with("'x' is not a node id")
        );
    }
}
