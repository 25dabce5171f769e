//! `meridian cluster`.

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_tls::address::parse_address;
use serde::Serialize;
use tonic::transport::Channel;

use super::nodes::{self, Drain, Invite};
use super::restore::{self, Recover, Restore};
use super::set_time::{self, SetTime};
use super::{Context, confirm, watch, ready, new_request_id};
use crate::args::{ActorArgs, WatchArgs};
use crate::error::CliError;
use crate::completers;
use crate::time::parse_millis;
use crate::view::{Answered, Leadership, Logged, Member, Status};

/// The cluster: its health, members, leader and snapshots.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Ask every endpoint how it stands; exit code 1 when something is wrong
    Status(WatchArgs),
    /// Ask every endpoint whether it takes people in; exit code 1 when not. Needs no certificate or key of yours: for
    /// health checks
    Ready,
    /// List members, add one, give it a vote, or take it out
    Members(MembersCommand),
    /// Form a new cluster of the members given, and wait until one of them leads
    Init {
        /// A founding member as ID=REGION@HOST:PORT, the peer address; repeat it for each
        #[arg(long = "member", value_name = "MEMBER", required = true, value_parser = parse_member)]
        members: Vec<NewMember>,
    },
    /// Let a new node in, which gets a vote by itself, or takes another's place
    Invite(Invite),
    /// Empty a node or a region before it is stopped, or have it take people in again
    Drain(Drain),
    /// Show who leads and why, move leadership, or pin it to a region
    Leader(LeaderCommand),
    /// Write a snapshot on the first endpoint that answers
    Snapshot,
    /// Make the first node of a new cluster from what one node left, after a majority was lost for good
    Recover(Recover),
    /// Make the first node of a new cluster from a backup
    Restore(Restore),
    /// Correct the cluster's time, also backwards
    SetTime(SetTime),
    /// Show what every endpoint logs, or have them log more or less for a while
    LogLevel(LogLevelCommand),
}

/// Show what every endpoint logs, or have them log more or less for a while; they go back by themselves.
///
/// Each endpoint is asked for itself: name one alone with --endpoint to change one node.
#[derive(Debug, Args)]
pub struct LogLevelCommand {
    /// A level (error, warn, info, debug, trace, off), or PART=LEVEL such as openraft=debug; several with commas
    filter: Option<String>,
    /// For how long, at most 24h
    #[arg(long = "for", value_name = "DURATION", default_value = "15m", value_parser = parse_millis, requires = "filter")]
    lasts: u64,
    /// Back to what the nodes logged when they were started
    #[arg(long, conflicts_with = "filter")]
    reset: bool,
}

/// List members, add one, give it a vote, or take it out.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct MembersCommand {
    #[command(flatten)]
    watch: WatchArgs,
    #[command(subcommand)]
    verb: Option<MembersVerb>,
}

#[derive(Debug, Subcommand)]
enum MembersVerb {
    /// List members by id; the same as no word at all
    List(WatchArgs),
    /// Add a node that follows without a vote, or give a member its new address; a voter keeps its vote
    AddLearner {
        /// The node as ID=REGION@HOST:PORT, the peer address
        #[arg(value_parser = parse_member)]
        member: NewMember,
    },
    /// Give a learner that has caught up a vote
    Promote {
        /// Its node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
    },
    /// Take a voter or learner out; drain it first where people work through it
    Remove {
        /// Its node id
        #[arg(add = completers::node_ids())]
        node_id: u64,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

/// Show who leads and why, move leadership, or pin it to a region.
///
/// Leadership follows the sun: the leader counts where writes come from, and hands over to another region once writes would
/// take clearly less time there for half a minute, a minute after the last change at the earliest. Without a flag this
/// tells who leads since when, where writes come from, and what a write would take on average with each voter as leader.
#[derive(Debug, Args)]
pub struct LeaderCommand {
    /// Make this voter the leader; unless leadership is pinned, it may go on from there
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

/// A member to add.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewMember {
    node_id: u64,
    region_id: String,
    peer_address: String,
}

fn parse_member(text: &str) -> Result<NewMember, String> {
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
    Ok(NewMember {
        node_id,
        region_id: region.to_owned(),
        peer_address,
    })
}

impl NewMember {
    fn message(self, voter: bool) -> api::Member {
        api::Member {
            node_id: self.node_id,
            region_id: self.region_id,
            peer_address: self.peer_address,
            voter,
            ..Default::default()
        }
    }
}

#[derive(Serialize)]
struct Moved {
    leader_id: u64,
    gap_ms: u32,
}

#[derive(Serialize)]
struct Snapshot {
    endpoint: String,
    log_index: u64,
}

/// Runs it.
///
/// # Errors
/// When the cluster cannot be asked, refuses, or is not well.
pub async fn run(context: &Context, command: ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Status(WatchArgs { watch: true }) => {
            let output = &context.output;
            let page = |status: &Status| {
                let problems = status.problems().iter();
                let problems = problems.map(|p| format!("{}\n", output.paint.error(p)));
                status.page(output) + &problems.collect::<String>()
            };
            watch::poll_document(context, async || look(context).await, page).await
        }
        ClusterCommand::Status(_) => status(context).await,
        ClusterCommand::Ready => ready::run(context).await,
        ClusterCommand::Members(MembersCommand { watch, verb }) => {
            members(context, verb.unwrap_or(MembersVerb::List(watch))).await
        }
        ClusterCommand::Init { members } => init(context, members).await,
        ClusterCommand::Invite(command) => nodes::invite(context, command).await,
        ClusterCommand::Drain(command) => nodes::drain(context, command).await,
        ClusterCommand::Leader(command) => leader(context, command).await,
        ClusterCommand::Snapshot => snapshot(context).await,
        ClusterCommand::Recover(command) => restore::recover(&context.output, command).await,
        ClusterCommand::Restore(command) => restore::restore(&context.output, command).await,
        ClusterCommand::SetTime(command) => set_time::run(context, command).await,
        ClusterCommand::LogLevel(command) => log_level(context, command).await,
    }
}

fn admin(channel: Channel) -> AdminServiceClient<Channel> {
    AdminServiceClient::new(channel)
}

/// What the first node that answers knows of the cluster.
pub(super) async fn ask(
    cluster: &crate::client::ClusterClient,
) -> Result<crate::client::NodeResponse<api::ClusterStatusResponse>, CliError> {
    let request = api::ClusterStatusRequest {};
    let call = cluster.call(request, async |channel, request| {
        admin(channel).cluster_status(request).await
    });
    call.await
}

/// What each endpoint knows of the cluster; asked all at once.
pub(super) async fn ask_each(
    cluster: &crate::client::ClusterClient,
) -> Vec<(
    String,
    Result<crate::client::NodeResponse<api::ClusterStatusResponse>, CliError>,
)> {
    let mut answers = tokio::task::JoinSet::new();
    for (order, (endpoint, node)) in cluster.per_endpoint().into_iter().enumerate() {
        answers.spawn(async move { (order, endpoint, ask(&node).await) });
    }
    let mut answers = answers.join_all().await;
    answers.sort_by_key(|(order, ..)| *order);
    let answers = answers.into_iter();
    answers
        .map(|(_, endpoint, answer)| (endpoint, answer))
        .collect()
}

/// Why one endpoint, asked alone, gave no answer.
pub(super) fn silence(failure: &CliError) -> String {
    match failure {
        CliError::Unreachable { tried } => tried.first().map_or_else(String::new, |t| t.1.clone()),
        other => other.to_string(),
    }
}

/// How the cluster stands by what every endpoint says.
pub(super) async fn look(context: &Context) -> Result<Status, CliError> {
    let answers = ask_each(&context.cluster).await.into_iter();
    let said = |(endpoint, answer): (_, Result<crate::client::NodeResponse<_>, _>)| {
        (endpoint, answer.map(|a| a.value).map_err(|f| silence(&f)))
    };
    let answers: Vec<Answered> = answers.map(said).collect();
    let silent = |(endpoint, answer): &Answered| {
        let why = answer.as_ref().err()?;
        Some((endpoint.clone(), why.clone()))
    };
    let tried = answers.iter().filter_map(silent).collect();
    Status::new(answers).ok_or(CliError::Unreachable { tried })
}

async fn status(context: &Context) -> Result<(), CliError> {
    let status = look(context).await?;
    context
        .output
        .document(&status, || status.page(&context.output))?;
    match status.is_healthy() {
        true => Ok(()),
        false => Err(CliError::Failed(status.problems().join("; "))),
    }
}

async fn members(context: &Context, verb: MembersVerb) -> Result<(), CliError> {
    let cluster = &context.cluster;
    let list = async || {
        let members = ask(cluster).await?.value.members.into_iter();
        Ok::<Vec<_>, CliError>(members.map(Member::from).collect())
    };
    let changed = match verb {
        MembersVerb::List(WatchArgs { watch: true }) => return watch::poll_list(context, list).await,
        MembersVerb::List(_) => return context.output.list(&list().await?),
        MembersVerb::AddLearner { member } => {
            let request = api::AddLearnerRequest {
                member: Some(member.message(false)),
            };
            let call = cluster.call(request, async |channel, request| {
                admin(channel).add_learner(request).await
            });
            call.await?.value.members
        }
        MembersVerb::Promote { node_id } => {
            let request = api::PromoteRequest { node_id };
            let call = cluster.call(request, async |channel, request| {
                admin(channel).promote(request).await
            });
            call.await?.value.members
        }
        MembersVerb::Remove { node_id, yes } => {
            confirm::confirm(&format!("Take node {node_id} out of the cluster?"), yes)?;
            let request = api::RemoveMemberRequest { node_id };
            let call = cluster.call(request, async |channel, request| {
                admin(channel).remove_member(request).await
            });
            call.await?.value.members
        }
    };
    let members: Vec<_> = changed.into_iter().map(Member::from).collect();
    context.output.list(&members)
}

async fn init(context: &Context, members: Vec<NewMember>) -> Result<(), CliError> {
    let mut seen = std::collections::BTreeSet::new();
    if let Some(twice) = members.iter().find(|m| !seen.insert(m.node_id)) {
        return Err(CliError::Usage(format!(
            "--member: node {} is given twice",
            twice.node_id
        )));
    }
    let members: Vec<_> = members.into_iter().map(|m| m.message(true)).collect();
    let request = api::InitializeClusterRequest {
        members: members.clone(),
    };
    // Whoever forms a cluster has just started its nodes.
    let cluster = context.cluster.with_connect_retries();
    let call = cluster.call(request, async |channel, request| {
        admin(channel).initialize_cluster(request).await
    });
    let answer = call.await?;
    let leader_id = answer.value.leader_id;
    let led = match leader_id {
        0 => "nobody leads yet: start the other members, and see `meridian cluster status`"
            .to_owned(),
        id => format!("node {id} leads"),
    };
    let endpoint = answer.endpoint;
    context
        .output
        .note(&format!("{endpoint}: the cluster is formed; {led}"));
    let members = members.into_iter().map(|mut member| {
        member.leader = member.node_id == leader_id;
        Member::from(member)
    });
    let members: Vec<_> = members.collect();
    context.output.list(&members)
}

async fn leader(context: &Context, command: LeaderCommand) -> Result<(), CliError> {
    let output = &context.output;
    if let Some(node_id) = command.move_to {
        let moved = lead(&context.cluster, node_id).await?;
        let moved = Moved {
            leader_id: moved.leader_id,
            gap_ms: moved.gap_ms,
        };
        return output.document(&moved, || match output.quiet {
            true => moved.leader_id.to_string(),
            false => format!(
                "node {} leads now; proposals waited {}ms at most",
                moved.leader_id, moved.gap_ms
            ),
        });
    }
    if command.watch.watch {
        let ask = async || {
            let now = leadership(&context.cluster).await?;
            Ok::<_, CliError>(Leadership::from(now))
        };
        return watch::poll_document(context, ask, |now: &Leadership| now.page(output)).await;
    }
    let shown = if command.pin.is_some() || command.unpin {
        let request = api::PinLeaderRequest {
            request_id: new_request_id(),
            actor: command.actor.name,
            region_id: command.pin.unwrap_or_default(),
            unpin: command.unpin,
        };
        let call = context.cluster.call(request, async |channel, request| {
            admin(channel).pin_leader(request).await
        });
        call.await?.value.leadership
    } else {
        Some(leadership(&context.cluster).await?)
    };
    let shown = Leadership::from(shown.unwrap_or_default());
    output.document(&shown, || shown.page(output))?;
    match shown.leader_id() {
        Some(_) => Ok(()),
        None => Err(CliError::Failed(
            "no leader is known: `meridian doctor` tells what is wrong".to_owned(),
        )),
    }
}

/// Who leads, and where leadership should stand.
pub(super) async fn leadership(
    cluster: &crate::client::ClusterClient,
) -> Result<api::Leadership, CliError> {
    let request = api::GetLeadershipRequest {};
    let call = cluster.call(request, async |channel, request| {
        admin(channel).get_leadership(request).await
    });
    Ok(call.await?.value.leadership.unwrap_or_default())
}

/// Has a voter lead.
pub(super) async fn lead(
    cluster: &crate::client::ClusterClient,
    node_id: u64,
) -> Result<api::TransferLeaderResponse, CliError> {
    let request = api::TransferLeaderRequest { node_id };
    let call = cluster.call(request, async |channel, request| {
        admin(channel).transfer_leader(request).await
    });
    Ok(call.await?.value)
}

async fn snapshot(context: &Context) -> Result<(), CliError> {
    let request = api::SnapshotRequest {};
    let call = context.cluster.call(request, async |channel, request| {
        admin(channel).snapshot(request).await
    });
    let answer = call.await?;
    let snapshot = Snapshot {
        endpoint: answer.endpoint,
        log_index: answer.value.log_index,
    };
    context.output.document(&snapshot, || {
        format!(
            "{} wrote a snapshot up to log index {}",
            snapshot.endpoint, snapshot.log_index
        )
    })
}

async fn log_level(context: &Context, command: LogLevelCommand) -> Result<(), CliError> {
    let filter = match command.reset {
        true => Some(String::new()),
        false => command.filter,
    };
    let for_ms = u32::try_from(command.lasts).unwrap_or(u32::MAX);
    let (logged, silent) = logged(context, filter.map(|filter| (filter, for_ms))).await?;
    context.output.list(&logged)?;
    match silent.first() {
        None => Ok(()),
        Some((endpoint, why)) => Err(CliError::Failed(format!(
            "{endpoint} does not answer: {why}"
        ))),
    }
}

/// What every endpoint logs, after it was given a filter for so many ms, if any; and those that do not answer.
pub(super) async fn logged(
    context: &Context,
    filter: Option<(String, u32)>,
) -> Result<(Vec<Logged>, Vec<(String, String)>), CliError> {
    let (mut logged, mut silent) = (Vec::new(), Vec::new());
    for (endpoint, node) in context.cluster.per_endpoint() {
        let answer = match filter.clone() {
            None => {
                let call = node.call(api::GetLogFilterRequest {}, async |channel, request| {
                    admin(channel).get_log_filter(request).await
                });
                call.await.map(|answer| answer.value.logged)
            }
            Some((filter, for_ms)) => {
                let request = api::SetLogFilterRequest { filter, for_ms };
                let call = node.call(request, async |channel, request| {
                    admin(channel).set_log_filter(request).await
                });
                call.await.map(|answer| answer.value.logged)
            }
        };
        match answer {
            Ok(now) => logged.push(Logged::new(endpoint, now.unwrap_or_default())),
            // The others are asked all the same.
            Err(CliError::Unreachable { tried }) => silent.extend(tried),
            Err(refused) => return Err(refused),
        }
    }
    if logged.is_empty() {
        return Err(CliError::Unreachable { tried: silent });
    }
    Ok((logged, silent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read() {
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
