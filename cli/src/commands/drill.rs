//! Failover drills on a live cluster: moves leadership, drains nodes, or stops and starts them, measures what users felt, and undoes it.

mod felt;
mod steps;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::drain_nodes_request::What;

use super::{Context, cluster, confirm, nodes, new_request_id};
use crate::args::ActorArgs;
use crate::error::CliError;
use crate::completers;
use crate::time::parse_duration;
use steps::Drill;

/// By when everybody is to have gone from a drained node, as where maintenance says nothing else; in ms.
const EMPTY_WITHIN_MS: u32 = 300_000;

/// Practise a failover on the live cluster: measures what users feel, and undoes itself.
#[derive(Debug, Subcommand)]
pub enum DrillCommand {
    /// Have every other voter lead for a moment, then the one that led before
    Leader {
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Drain a node, or stop it, and undo that
    Node {
        /// Its node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
        /// How it is done
        #[command(flatten)]
        power: Power,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Drain every node of a region, or lead from another one and stop them, and undo that
    Region {
        /// Its id
        #[arg(add = completers::node_region_ids())]
        region_id: String,
        /// How it is done
        #[command(flatten)]
        power: Power,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// How nodes are taken away: drained, or stopped and started by a shell here, with MERIDIAN_NODE_ID and MERIDIAN_PEER_ADDRESS set.
#[derive(Clone, Debug, Args)]
pub struct Power {
    /// What stops a node, such as 'ssh node$MERIDIAN_NODE_ID systemctl stop meridian-node'; left out = it is drained, as before
    /// maintenance
    #[arg(long, value_name = "COMMAND", requires = "start")]
    stop: Option<String>,
    /// What starts it again
    #[arg(long, value_name = "COMMAND", requires = "stop")]
    start: Option<String>,
    /// How long it stays down, or drained once it is empty
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    down_for: Duration,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// [`Failure::Usage`] when the cluster would not survive it, or leadership is pinned, and [`Failure::Server`] when it refuses to drain the
/// nodes, before anything is done; [`Failure::Failed`] when users waited longer than the cluster's timings allow, or something could not be
/// undone.
pub async fn run(context: &Context, command: DrillCommand) -> Result<(), CliError> {
    let (question, yes) = command.question();
    let drill = Drill::new(context, everybody(context).await?);
    let affected = drill.affected(&command)?;
    drill.survives(&affected)?;
    let pin = cluster::fetch_leadership(&context.cluster).await?.pin;
    drill.may_lead(&command, &affected, pin.as_ref())?;
    if let Some((ask, _)) = command.drains() {
        undrained(&affected)?;
        // Whoever may not drain them could not undo it either, and would wait for that in vain.
        let dry_run = api::DrainNodesRequest {
            dry_run: true,
            ..ask
        };
        nodes::send_drain_request(context, &dry_run).await?;
    }
    confirm::confirm(&question, yes)?;
    let report = drill.run(command, affected).await?;
    context
        .output
        .document(&report, || report.page(&context.output))?;
    match report.verdict() {
        None => Ok(()),
        Some(why) => Err(CliError::Failed(why)),
    }
}

impl DrillCommand {
    fn question(&self) -> (String, bool) {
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

    fn power(&self) -> Option<&Power> {
        match self {
            Self::Leader { .. } => None,
            Self::Node { power, .. } | Self::Region { power, .. } => Some(power),
        }
    }

    /// What stops nodes, what starts them, and how long they stay down; `None` = none is stopped.
    fn stops(&self) -> Option<(&str, &str, Duration)> {
        let power = self.power()?;
        let (stop, start) = (power.stop.as_deref()?, power.start.as_deref()?);
        Some((stop, start, power.down_for))
    }

    /// What drains nodes, and how long they stay so once they are empty; `None` = none is drained.
    fn drains(&self) -> Option<(api::DrainNodesRequest, Duration)> {
        let power = self.power().filter(|power| power.stop.is_none())?;
        let ask = api::DrainNodesRequest {
            request_id: new_request_id(),
            actor: power.actor.name.clone(),
            what: match self {
                Self::Leader { .. } => None,
                Self::Node { node_id, .. } => Some(What::NodeId(*node_id)),
                Self::Region { region_id, .. } => Some(What::RegionId(region_id.clone())),
            },
            within_ms: EMPTY_WITHIN_MS,
            ..Default::default()
        };
        Some((ask, power.down_for))
    }
}

impl Power {
    fn verb(&self) -> &'static str {
        match self.stop {
            Some(_) => "Stop",
            None => "Drain",
        }
    }
}

/// What every endpoint says; a drill on a cluster that is not whole would be an accident.
async fn everybody(context: &Context) -> Result<Vec<steps::Node>, CliError> {
    let channels = context.cluster.ensure_no_token()?.channels();
    let answers = cluster::fetch_all_statuses(&context.cluster).await;
    let heard = answers.iter().any(|(_, answer)| answer.is_ok());
    let mut nodes = Vec::new();
    let each = context.cluster.per_endpoint().into_iter().zip(channels);
    for (((endpoint, one), channel), (_, answer)) in each.zip(answers) {
        let status = match answer {
            Err(why @ CliError::Unreachable { .. }) if heard => {
                let why = cluster::failure_reason(&why);
                return Err(CliError::Failed(format!(
                    "{endpoint} does not answer ({why}); a drill starts on a cluster that is well"
                )));
            }
            answer => answer?.value,
        };
        if status.leader_id == 0 {
            return Err(CliError::Failed(format!(
                "{endpoint} knows no leader; a drill starts on a cluster that is well"
            )));
        }
        nodes.push(steps::Node {
            endpoint,
            cluster: one,
            channel,
            status,
        });
    }
    let leaders: BTreeSet<u64> = nodes.iter().map(|n| n.status.leader_id).collect();
    if leaders.len() > 1 {
        return Err(CliError::Failed(
            "the nodes name different leaders; a drill starts on a cluster that is well".to_owned(),
        ));
    }
    let named: BTreeSet<u64> = nodes.iter().map(|n| n.status.node_id).collect();
    let members = nodes.iter().flat_map(|n| &n.status.members);
    let mut unnamed = members.filter(|m: &&api::Member| !named.contains(&m.node_id));
    match unnamed.next() {
        None => Ok(nodes),
        Some(member) => Err(CliError::Usage(format!(
            "node {} at {} has no endpoint here; name every node with --endpoint, so that all can be watched",
            member.node_id, member.peer_address
        ))),
    }
}

/// Whether none is drained already: to undo a drill would undo that as well.
fn undrained(affected: &[api::Member]) -> Result<(), CliError> {
    let drained = |m: &api::Member| Some((m.node_id, m.drain.as_ref()?.by.clone()));
    match affected.iter().find_map(drained) {
        None => Ok(()),
        Some((id, by)) => Err(CliError::Usage(format!(
            "{by} had node {id} drained, and the drill would have it take people in again: nothing was done; \
             `meridian cluster drain {id} --undo` once the work on it is done"
        ))),
    }
}
