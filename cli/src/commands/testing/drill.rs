//! `meridian drill`: failover drills on a live cluster.
//!
//! A drill transfers leadership, drains nodes or stops them. It measures the impact on clients,
//! then undoes its changes.

mod latency_probe;
mod steps;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::drain_nodes_request::Target;
use meridian_proto::time::to_nonzero_duration;

use crate::args::ActorArgs;
use crate::commands::cluster::nodes;
use crate::commands::{Context, cluster, confirm, new_request_id};
use crate::completers;
use crate::error::CliError;
use crate::time::parse_duration;
use steps::Drill;

/// Drain deadline in ms; the default of `meridian cluster drain`.
const DRAIN_DEADLINE_MS: u32 = 300_000;

/// Subcommands of `meridian drill`.
#[derive(Debug, Subcommand)]
pub enum DrillCommand {
    /// Transfer leadership to each other voter in turn, then back
    Leader {
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Drain or stop a node, then bring it back
    Node {
        /// Node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
        /// Outage options
        #[command(flatten)]
        power: OutageArgs,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Drain or stop all nodes of a region, then bring them back; leadership moves away first
    Region {
        /// Region id
        #[arg(add = completers::node_region_ids())]
        region_id: String,
        /// Outage options
        #[command(flatten)]
        power: OutageArgs,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
}

/// Options for taking nodes out of service, by a drain or by local shell commands.
#[derive(Clone, Debug, Args)]
pub struct OutageArgs {
    /// Shell command that stops a node; without it the node is drained
    ///
    /// It runs locally, with MERIDIAN_NODE_ID and MERIDIAN_PEER_ADDRESS set. Example: 'ssh
    /// node$MERIDIAN_NODE_ID systemctl stop meridian-node'
    #[arg(long, value_name = "COMMAND", requires = "start")]
    stop: Option<String>,
    /// Shell command that starts the node again
    #[arg(long, value_name = "COMMAND", requires = "stop")]
    start: Option<String>,
    /// Time that the node stays stopped, or stays drained once it is empty
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    down_for: Duration,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// - [`CliError::Usage`] if no majority would remain, or leadership is pinned. Nothing is changed.
/// - [`CliError::Server`] if the cluster rejects the drain. Nothing is changed.
/// - [`CliError::Failed`] if clients waited longer than the failover bound, or a step was not
///   undone.
pub async fn run(context: &Context, command: DrillCommand) -> Result<(), CliError> {
    let (question, yes) = command.confirmation_prompt();
    let drill = Drill::new(context, fetch_healthy_nodes(context).await?);
    let affected = drill.affected_members(&command)?;
    drill.check_quorum(&affected)?;
    let pin = cluster::fetch_leadership(&context.cluster).await?.pin;
    drill.check_leader_pin(&command, &affected, pin.as_ref())?;
    if let Some((request, _)) = command.drain_request() {
        ensure_not_drained(&affected)?;
        // Check with a dry run first. Without permission to drain, the undo would retry until it
        // times out.
        let dry_run = api::DrainNodesRequest {
            dry_run: true,
            ..request
        };
        nodes::send_drain_request(context, &dry_run).await?;
    }
    confirm::confirm(&question, yes)?;
    let report = drill.run(command, affected).await?;
    context
        .output
        .print_document(&report, || report.render(&context.output))?;
    match report.failure_reason() {
        None => Ok(()),
        Some(why) => Err(CliError::Failed(why)),
    }
}

impl DrillCommand {
    fn confirmation_prompt(&self) -> (String, bool) {
        match self {
            Self::Leader { yes } => ("Move leadership through every voter?".to_owned(), *yes),
            Self::Node {
                node_id,
                power,
                yes,
            } => {
                let question = format!("{} node {node_id} of the live cluster?", power.verb());
                (question, *yes)
            }
            Self::Region {
                region_id,
                power,
                yes,
            } => {
                let question = format!("{} every node of region '{region_id}'?", power.verb());
                (question, *yes)
            }
        }
    }

    fn outage_args(&self) -> Option<&OutageArgs> {
        match self {
            Self::Leader { .. } => None,
            Self::Node { power, .. } | Self::Region { power, .. } => Some(power),
        }
    }

    /// Returns the stop command, the start command and the downtime; `None` if no node is stopped.
    fn stop_commands(&self) -> Option<(&str, &str, Duration)> {
        let power = self.outage_args()?;
        let (stop, start) = (power.stop.as_deref()?, power.start.as_deref()?);
        Some((stop, start, power.down_for))
    }

    /// Returns the drain request and the time to stay empty; `None` if no node is drained.
    fn drain_request(&self) -> Option<(api::DrainNodesRequest, Duration)> {
        let power = self.outage_args().filter(|power| power.stop.is_none())?;
        let request = api::DrainNodesRequest {
            request_id: new_request_id(),
            actor: power.actor.name.clone(),
            target: match self {
                Self::Leader { .. } => None,
                Self::Node { node_id, .. } => Some(Target::NodeId(*node_id)),
                Self::Region { region_id, .. } => Some(Target::RegionId(region_id.clone())),
            },
            timeout: to_nonzero_duration(u64::from(DRAIN_DEADLINE_MS)),
            ..Default::default()
        };
        Some((request, power.down_for))
    }
}

impl OutageArgs {
    fn verb(&self) -> &'static str {
        match self.stop {
            Some(_) => "Stop",
            None => "Drain",
        }
    }
}

/// Fetches the status of every node. Fails unless the cluster is healthy, since a drill could then
/// cause an outage.
async fn fetch_healthy_nodes(context: &Context) -> Result<Vec<steps::DrillNode>, CliError> {
    let pools = context.cluster.channel_pools(1);
    let channels = pools.into_iter().flat_map(|pool| pool.channels);
    let answers = cluster::fetch_all_statuses(&context.cluster).await;
    let any_reachable = answers.iter().any(|(_, answer)| answer.is_ok());
    let mut nodes = Vec::new();
    let each = context.cluster.per_endpoint().into_iter().zip(channels);
    for (((endpoint, one), channel), (_, answer)) in each.zip(answers) {
        let status = match answer {
            Err(why @ CliError::Unreachable { .. }) if any_reachable => {
                let why = cluster::failure_reason(&why);
                return Err(CliError::Failed(format!(
                    "{endpoint} does not answer ({why}); a drill requires a healthy cluster"
                )));
            }
            answer => answer?.value,
        };
        if status.leader_id == 0 {
            return Err(CliError::Failed(format!(
                "{endpoint} has no leader; a drill requires a healthy cluster"
            )));
        }
        nodes.push(steps::DrillNode {
            endpoint,
            cluster: one,
            channel,
            status,
        });
    }
    let leaders: BTreeSet<u64> = nodes.iter().map(|n| n.status.leader_id).collect();
    if leaders.len() > 1 {
        return Err(CliError::Failed(
            "the nodes report different leaders; a drill requires a healthy cluster".to_owned(),
        ));
    }
    let named: BTreeSet<u64> = nodes.iter().map(|n| n.status.node_id).collect();
    let members = nodes.iter().flat_map(|n| &n.status.members);
    let mut unnamed = members.filter(|m: &&api::Member| !named.contains(&m.node_id));
    match unnamed.next() {
        None => Ok(nodes),
        Some(member) => Err(CliError::Usage(format!(
            "no endpoint is given for node {} at {}; pass every node with --endpoint",
            member.node_id, member.peer_address
        ))),
    }
}

/// Rejects the drill if an affected node is already drained, because the undo would end that drain.
fn ensure_not_drained(affected: &[api::Member]) -> Result<(), CliError> {
    let drained = |m: &api::Member| Some((m.node_id, m.drain.as_ref()?.by.clone()));
    match affected.iter().find_map(drained) {
        None => Ok(()),
        Some((id, by)) => Err(CliError::Usage(format!(
            "{by} drained node {id}, and the drill would end that drain; finish the maintenance \
             and run `meridian cluster drain {id} --undo` first"
        ))),
    }
}
