//! `meridian doctor`: checks a live cluster for inconsistencies, risks and likely mistakes. Each
//! finding includes a fix.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::Args;
use futures::future::join_all;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::time::ToMillis as _;
use serde::Serialize;

use crate::client::ClusterClient;
use crate::commands::Context;
use crate::commands::cluster::leader_faults::add_leader_faults;
use crate::commands::cluster::{failure_reason, fetch_status};
use crate::error::CliError;
use crate::output::{DisplayClock, TableCell, Tabular, pluralize};
use crate::render::{LAG_MAX, describe_lost_volumes, list_broken_links, list_vital_regions};
use crate::time::{format_millis, format_rough, now_ms};

mod readiness;
mod secrets;
#[cfg(test)]
mod tests;

/// Clock skew above which doctor warns, in ms. Skew does not affect ordering, but makes logs hard
/// to compare.
const CLOCK_SKEW_MAX_MS: u64 = 500;
/// Attempts to observe all nodes at the same log index, to compare their state hashes.
const HASH_ATTEMPTS: usize = 10;
/// Pause between those attempts, so that an entry in flight reaches all nodes.
const HASH_PAUSE: Duration = Duration::from_millis(100);
/// Minimum timeout for a node's diagnostics, which load an earlier state and replay commands for
/// several seconds.
const DIAGNOSTICS_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum timeout for the diagnostics of a node that is out of order. They may hang with its disk,
/// and must not delay the cause, which its status gives.
const OUTAGE_DIAGNOSTICS_TIMEOUT: Duration = Duration::from_secs(5);

/// Arguments of `meridian doctor`.
#[derive(Debug, Args)]
pub struct DoctorCommand {}

/// The severity of a finding, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Severity {
    Notice,
    /// A warning about a layout that may be intended. It does not fail the run, because a run that
    /// always fails would hide real faults.
    #[serde(rename = "warning")]
    Layout,
    Warning,
    Critical,
}

impl Severity {
    fn fails_run(self) -> bool {
        self >= Self::Warning
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Layout | Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// One finding and its fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct DoctorFinding {
    severity: Severity,
    subject: String,
    pub(super) problem: String,
    fix: String,
}

impl Tabular for DoctorFinding {
    const HEADER: &'static [&'static str] = &["SEVERITY", "SUBJECT", "FINDING", "FIX"];
    const EMPTY_NOTE: Option<&'static str> = None;
    fn id(&self) -> String {
        self.subject.clone()
    }
    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            self.severity.as_str().into(),
            self.subject.clone().into(),
            self.problem.clone().into(),
            self.fix.clone().into(),
        ]
    }
}

/// One node's status and diagnostics.
struct NodeDiagnosis {
    endpoint: String,
    status: api::GetClusterStatusResponse,
    diagnostics: api::DiagnoseResponse,
    /// Lower and upper bound of the node's clock minus the local clock, in ms.
    clock_offset_ms: (i64, i64),
}

/// Runs the command.
///
/// # Errors
/// Fails if a finding needs a fix, or if no node responds.
pub async fn run(context: &Context, _: &DoctorCommand) -> Result<(), CliError> {
    let DoctorReport {
        findings: found,
        node_count: asked,
        backup_age_ms,
    } = diagnose_cluster(context).await?;
    context.output.print_list(&found)?;
    if let Some(age) = backup_age_ms.map(format_rough) {
        let note = format!("the newest backup is {age} old");
        context.output.print_note(&note);
    }
    let bad = found.iter().filter(|f| f.severity.fails_run());
    match bad.count() {
        0 => {
            let notices = found.iter().filter(|f| f.severity == Severity::Notice);
            let notices = notices.count();
            let verdict = match found.len() - notices {
                0 => "no problems".to_owned(),
                count => format!(
                    "{} about the layout, which this check allows",
                    pluralize(count, "warning")
                ),
            };
            context.output.print_note(&format!(
                "{} checked, {}, {verdict}",
                pluralize(asked, "node"),
                pluralize(notices, "notice")
            ));
            Ok(())
        }
        bad => Err(CliError::Failed(format!(
            "{} to fix",
            pluralize(bad, "finding")
        ))),
    }
}

/// The result of checking the cluster.
pub(super) struct DoctorReport {
    /// Findings, most severe first.
    pub(super) findings: Vec<DoctorFinding>,
    /// Number of nodes that responded.
    node_count: usize,
    /// Age of the newest complete backup that any node knows.
    backup_age_ms: Option<u64>,
}

/// Queries every endpoint and runs all checks.
pub(super) async fn diagnose_cluster(context: &Context) -> Result<DoctorReport, CliError> {
    let clients = context.cluster.per_endpoint().into_iter();
    let diagnoses = clients.map(|(endpoint, cluster)| async move {
        (endpoint.clone(), diagnose_node(endpoint, &cluster).await)
    });
    let (mut nodes, mut found, mut unreachable) = (Vec::new(), Vec::new(), Vec::new());
    let mut rejection = None;
    let mut undiagnosed = Vec::new();
    for (endpoint, answer) in join_all(diagnoses).await {
        match answer {
            Ok((node, None)) => nodes.push(node),
            Ok((node, Some(failure))) => {
                undiagnosed.push(node);
                found.push(failure);
            }
            Err(why) => {
                found.push(unreachable_finding(&endpoint, &why));
                unreachable.push((endpoint, failure_reason(&why)));
                if matches!(why, CliError::Server(_)) {
                    rejection = Some(why);
                }
            }
        }
    }
    if nodes.is_empty() && undiagnosed.is_empty() {
        // Prefer a rejection, so that an authorization error does not look like a network problem.
        return Err(rejection.unwrap_or(CliError::Unreachable { tried: unreachable }));
    }
    nodes.sort_by(|a, b| a.endpoint.cmp(&b.endpoint));
    check_clocks(&nodes, &mut found);
    secrets::check_secrets(&nodes, &mut found);
    check_backups(&nodes, &mut found);

    let reachable: BTreeSet<_> = nodes.iter().map(|n| n.endpoint.clone()).collect();
    let statuses = async || fetch_statuses(context, &reachable).await;
    if !nodes.is_empty() {
        found.extend(check_state_hashes(joined_nodes(&nodes).len(), statuses).await);
    }

    // The remaining checks need only a node's status.
    nodes.extend(undiagnosed);
    let known = nodes
        .iter_mut()
        .map(|n| (n.endpoint.as_str(), &mut n.status));
    let known: Vec<_> = known.collect();
    add_leader_faults(&context.cluster, known).await;
    check_agreement(&nodes, &mut found);
    check_membership(&nodes, &mut found);
    readiness::check_barrier(&nodes, &mut found);
    readiness::check_readiness(&nodes, &mut found);
    add_node_findings(&nodes, &mut found);
    // Sort by severity. Equal findings from several replicas become adjacent and are merged.
    let sort_key = |f: &DoctorFinding| (Reverse(f.severity), f.subject.clone(), f.problem.clone());
    found.sort_by_cached_key(sort_key);
    found.dedup();
    let node_count = nodes.len();
    let backup_ages = nodes.iter().filter_map(|node| node.diagnostics.backup_age);
    Ok(DoctorReport {
        findings: found,
        node_count,
        backup_age_ms: backup_ages.map(|age| age.to_millis()).min(),
    })
}

fn unreachable_finding(endpoint: &str, why: &CliError) -> DoctorFinding {
    DoctorFinding {
        severity: Severity::Critical,
        subject: endpoint.to_owned(),
        problem: format!("does not answer: {}", failure_reason(why)),
        fix: "check that the node is running, and read its log".to_owned(),
    }
}

/// Queries one node. Also returns a finding if it is out of order and gave only its status.
async fn diagnose_node(
    endpoint: String,
    cluster: &ClusterClient,
) -> Result<(NodeDiagnosis, Option<DoctorFinding>), CliError> {
    let mut status = fetch_status(cluster).await?.value;
    let is_out_of_order = readiness::is_out_of_order(&status);
    let client = if is_out_of_order {
        cluster.with_max_timeout(OUTAGE_DIAGNOSTICS_TIMEOUT)
    } else {
        cluster.with_min_timeout(DIAGNOSTICS_TIMEOUT)
    };

    let (began, before) = (Instant::now(), now_ms());
    let examined = client.call(api::DiagnoseRequest {}, AdminServiceClient::diagnose);
    let examined = tokio::select! {
        answer = examined => answer,
        newer = readiness::wait_out_of_order(cluster), if !is_out_of_order => {
            status = newer;
            Err(CliError::Failed("it stopped being ready".to_owned()))
        }
    };
    let examined = match examined {
        Ok(answer) => answer.value,
        Err(why) if readiness::is_out_of_order(&status) => {
            let failure = readiness::describe_skipped_checks(status.node_id, &why);
            let node = NodeDiagnosis {
                endpoint,
                status,
                diagnostics: api::DiagnoseResponse::default(),
                clock_offset_ms: (0, 0),
            };
            return Ok((node, Some(failure)));
        }
        Err(why) => return Err(why),
    };

    // The node read its clock during the round trip, before it ran the diagnostics.
    let processing = Duration::from_millis(examined.duration.to_millis());
    let round_trip = began.elapsed().saturating_sub(processing);
    let took = i64::try_from(round_trip.as_millis()).unwrap_or(i64::MAX);
    let ahead = examined.started_at.to_millis() - before;
    let node = NodeDiagnosis {
        endpoint,
        status,
        diagnostics: examined,
        clock_offset_ms: (ahead - took, ahead),
    };
    Ok((node, None))
}

/// Returns the nodes that belong to a cluster, or all nodes if none does.
fn joined_nodes(nodes: &[NodeDiagnosis]) -> Vec<&NodeDiagnosis> {
    let none = nodes.iter().all(|n| n.status.cluster_uuid.is_empty());
    let joined = nodes
        .iter()
        .filter(|n| none || !n.status.cluster_uuid.is_empty());
    joined.collect()
}

/// Reports nodes that have no data yet, while others form a cluster. If the leader knows a fault of
/// such a node, for example a lost disk, that finding has the only cure.
fn check_unjoined_nodes(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let formed = nodes.iter().find(|n| !n.status.cluster_uuid.is_empty());
    let Some(formed) = formed else { return };
    let statuses = Vec::from_iter(nodes.iter().map(|node| &node.status));
    if let Some((problem, fix)) = describe_lost_volumes(&statuses) {
        return found.push(DoctorFinding {
            severity: Severity::Critical,
            subject: "cluster".to_owned(),
            problem,
            fix,
        });
    }

    for node in nodes.iter().filter(|n| n.status.cluster_uuid.is_empty()) {
        let id = node.status.node_id;
        let member = formed.status.members.iter().find(|m| m.node_id == id);
        let (what, fix) = match member {
            Some(_) if readiness::has_replica_fault(nodes, id) => continue,
            Some(_) if node.status.term > 0 => (
                format!("it is not ready: {}", node.status.not_ready),
                "wait until it has caught up".to_owned(),
            ),
            Some(member) => (
                format!(
                    "it has no data of this cluster, and no leader has reached it at {}",
                    member.peer_address
                ),
                format!(
                    "allow the other nodes to reach that address, or correct it with \
                     `meridian cluster members add-learner {id}={}@HOST:PORT`",
                    member.region_id
                ),
            ),
            None => (
                "it is not a member of the cluster".to_owned(),
                format!("`meridian cluster join-token {id}`, and start it with --join"),
            ),
        };
        found.push(DoctorFinding {
            severity: Severity::Warning,
            subject: format!("node {id}"),
            problem: what,
            fix,
        });
    }
}

/// Reports nodes that were removed from the cluster and still run.
fn check_removed_nodes(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let newest = nodes.iter().max_by_key(|n| n.status.applied_index);
    let members = newest.map(|n| &n.status.members);
    let Some(members) = members.filter(|members| !members.is_empty()) else {
        return;
    };
    let member = |id| members.iter().any(|m| m.node_id == id);
    let left = nodes
        .iter()
        .filter(|n| !n.status.cluster_uuid.is_empty() && !member(n.status.node_id));
    found.extend(left.map(|node| DoctorFinding {
        severity: Severity::Warning,
        subject: format!("node {}", node.status.node_id),
        problem: "it was removed from the cluster and still runs".to_owned(),
        fix: "stop it; it rejects all clients".to_owned(),
    }));
}

/// Checks that the nodes agree on cluster, leader and version, and that none lags.
fn check_agreement(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    check_unjoined_nodes(nodes, found);
    check_removed_nodes(nodes, found);
    let nodes = joined_nodes(nodes);
    let mut differ =
        |what: &str, severity, value_of: &dyn Fn(&NodeDiagnosis) -> String, fix: &str| {
            let mut by: BTreeMap<String, Vec<&str>> = BTreeMap::new();
            for node in &nodes {
                by.entry(value_of(node)).or_default().push(&node.endpoint);
            }
            if by.len() > 1 {
                let groups = by
                    .iter()
                    .map(|(value, endpoints)| format!("{} say {value}", endpoints.join(", ")));
                found.push(DoctorFinding {
                    severity,
                    subject: "cluster".to_owned(),
                    problem: format!(
                        "nodes differ in {what}: {}",
                        groups.collect::<Vec<_>>().join("; ")
                    ),
                    fix: fix.to_owned(),
                });
            }
        };
    let name = |n: &NodeDiagnosis| {
        format!(
            "'{}' founded {}",
            n.status.cluster_id, n.status.cluster_uuid
        )
    };
    differ(
        "cluster identity",
        Severity::Critical,
        &name,
        "the endpoints belong to two clusters, perhaps after a restore or recovery: stop the \
         nodes of the old one",
    );
    let leader = |n: &NodeDiagnosis| match n.status.leader_id {
        0 => "none".to_owned(),
        id => format!("node {id}"),
    };
    differ(
        "their leader",
        Severity::Warning,
        &leader,
        "retry, as an election may be in progress; if it persists, check connectivity between the \
         nodes in both directions",
    );
    let version = |n: &NodeDiagnosis| n.status.version.clone();
    differ(
        "their version",
        Severity::Notice,
        &version,
        "finish the upgrade: new features stay off until every node supports them",
    );
    if nodes.iter().all(|n| n.status.leader_id == 0) {
        found.push(DoctorFinding {
            severity: Severity::Critical,
            subject: "cluster".to_owned(),
            problem: "there is no leader, so no write can commit".to_owned(),
            fix: "first run `meridian cluster status` from another region, where the others may \
                  still serve; then start the voters that are down; only if they are permanently \
                  lost, see docs/operate/recovery.md"
                .to_owned(),
        });
    }
    let last = nodes
        .iter()
        .map(|n| n.status.applied_index)
        .max()
        .unwrap_or(0);
    for node in nodes {
        let behind = last - node.status.applied_index;
        if behind > LAG_MAX {
            found.push(DoctorFinding {
                severity: Severity::Warning,
                subject: format!("node {}", node.status.node_id),
                problem: format!("is {behind} log entries behind"),
                fix: "check its log, its disk and its connection to the leader".to_owned(),
            });
        }
    }
}

/// Checks the fault tolerance of the membership.
fn check_membership(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    // Use the membership of the most up-to-date node.
    let Some(newest) = nodes.iter().max_by_key(|n| n.status.applied_index) else {
        return;
    };
    let members = &newest.status.members;
    let voters: Vec<_> = members.iter().filter(|m| m.voter).collect();
    let mut report = |severity, what: String, fix: &str| {
        found.push(DoctorFinding {
            severity,
            subject: "membership".to_owned(),
            problem: what,
            fix: fix.to_owned(),
        });
    };
    match voters.len() {
        0 => report(
            Severity::Critical,
            "no cluster is formed".to_owned(),
            "`meridian cluster init`",
        ),
        1 => report(
            Severity::Layout,
            "only one voter: losing it loses all data since the last backup".to_owned(),
            "add two more (`meridian cluster join-token`)",
        ),
        count if count % 2 == 0 => report(
            Severity::Notice,
            format!(
                "{count} voters tolerate no more failures than {} would",
                count - 1
            ),
            "add or remove one voter",
        ),
        _ => {}
    }
    if voters.len() > 1 {
        for (region, count) in list_vital_regions(members) {
            report(
                Severity::Layout,
                format!(
                    "region {region} has {count} of {} voters: there is no majority without it",
                    voters.len()
                ),
                "unless this is intended, spread the voters over at least three regions, each \
                 with fewer than half",
            );
        }
    }
    let checked: BTreeSet<_> = nodes.iter().map(|n| n.status.node_id).collect();
    for member in members.iter().filter(|m| !checked.contains(&m.node_id)) {
        report(
            Severity::Notice,
            format!("node {} was not checked", member.node_id),
            "pass its endpoint to check its disk, state and secrets; if it is permanently lost, \
             replace it (`meridian cluster join-token`, `--replaces`)",
        );
    }
    for learner in members.iter().filter(|m| !m.voter) {
        report(
            Severity::Notice,
            format!("node {} has no vote", learner.node_id),
            "`meridian cluster status` shows why it is waiting; `meridian cluster members \
             promote` makes it a voter now",
        );
    }
}

/// Reports a cluster that has no backup. One node that writes backups is enough.
fn check_backups(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let is_formed = nodes.iter().any(|n| !n.status.cluster_uuid.is_empty());
    if is_formed && nodes.iter().all(|n| n.diagnostics.backup_age.is_none()) {
        found.push(DoctorFinding {
            severity: Severity::Layout,
            subject: "backups".to_owned(),
            problem: "no checked node knows of a complete backup".to_owned(),
            fix: "give the nodes --backup-to; see docs/operate/recovery.md#backups".to_owned(),
        });
    }
}

/// Reports clock skew that network delay cannot explain.
fn check_clocks(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let first = nodes.iter().max_by_key(|n| n.clock_offset_ms.0);
    let last = nodes.iter().min_by_key(|n| n.clock_offset_ms.1);
    let (Some(first), Some(last)) = (first, last) else {
        return;
    };
    let apart = u64::try_from(first.clock_offset_ms.0 - last.clock_offset_ms.1).unwrap_or(0);
    let off = |node: &NodeDiagnosis| (node.clock_offset_ms.0 + node.clock_offset_ms.1).abs();
    let nearer = if off(first) < off(last) { first } else { last };
    if apart > CLOCK_SKEW_MAX_MS {
        found.push(DoctorFinding {
            severity: Severity::Warning,
            subject: "clocks".to_owned(),
            problem: format!(
                "node {} is ahead of node {} by {} at least; this machine's clock is nearer to node {}'s",
                first.status.node_id,
                last.status.node_id,
                format_millis(apart),
                nearer.status.node_id
            ),
            fix: "synchronize all clocks with NTP; skew makes logs hard to compare"
                .to_owned(),
        });
    }
}

/// Adds each node's own findings. Replicas with equal state report equal findings.
fn add_node_findings(nodes: &[NodeDiagnosis], found: &mut Vec<DoctorFinding>) {
    let faults = nodes.iter().flat_map(|n| &n.status.replica_faults);
    let own = nodes.iter().flat_map(|n| &n.diagnostics.findings);
    let links = list_broken_links(nodes.iter().map(|n| &n.status));
    for finding in faults.chain(links).chain(own) {
        found.push(DoctorFinding {
            severity: match finding.severity() {
                api::Severity::Critical => Severity::Critical,
                api::Severity::Warning => Severity::Warning,
                api::Severity::Notice | api::Severity::Unspecified => Severity::Notice,
            },
            subject: format!("{} {}", finding.kind, finding.id)
                .trim_end()
                .to_owned(),
            problem: finding.problem.clone(),
            fix: finding.fix.clone(),
        });
    }
    merge_round_trip_advice(found);
    merge_silent_voters(found);
}

/// Keeps the most severe finding about each voter that does not answer. Every other node reports
/// it, each with the address and the error that it sees.
fn merge_silent_voters(found: &mut Vec<DoctorFinding>) {
    let is_silent = |f: &DoctorFinding| f.problem.starts_with("this voter does not answer");
    let mut silent: Vec<_> = found.extract_if(.., |f| is_silent(f)).collect();

    silent.sort_by_key(|f| (f.subject.clone(), Reverse(f.severity)));
    silent.dedup_by(|a, b| a.subject == b.subject);
    found.extend(silent);
}

/// Keeps one advice on `--round-trip-ms`. Each node measures its own value, and the highest is
/// safe.
fn merge_round_trip_advice(found: &mut Vec<DoctorFinding>) {
    let advised_ms = |finding: &DoctorFinding| {
        let (_, rest) = finding.fix.split_once("--round-trip-ms ")?;
        rest.split(',').next()?.parse::<u32>().ok()
    };
    let advice: Vec<_> = found.extract_if(.., |f| advised_ms(f).is_some()).collect();
    if let Some(worst) = advice.iter().max_by_key(|f| (f.severity, advised_ms(f))) {
        let subjects: Vec<_> = advice.iter().map(|f| f.subject.as_str()).collect();
        found.push(DoctorFinding {
            subject: subjects.join(", "),
            ..worst.clone()
        });
    }
}

/// Fetches the current status of the `reachable` endpoints.
async fn fetch_statuses(
    context: &Context,
    reachable: &BTreeSet<String>,
) -> Vec<api::GetClusterStatusResponse> {
    let mut clients = context.cluster.per_endpoint();
    clients.retain(|(endpoint, _)| reachable.contains(endpoint));

    let answers = join_all(clients.iter().map(|(_, cluster)| fetch_status(cluster))).await;
    answers
        .into_iter()
        .flatten()
        .map(|answer| answer.value)
        .collect()
}

/// Compares the state hashes of replicas at equal log indexes.
///
/// Polls until all `nodes` were seen at one index, at most [`HASH_ATTEMPTS`] times.
async fn check_state_hashes(
    nodes: usize,
    statuses: impl AsyncFn() -> Vec<api::GetClusterStatusResponse>,
) -> Option<DoctorFinding> {
    let mut seen: BTreeMap<u64, BTreeMap<u64, u64>> = BTreeMap::new();
    for _ in 0..HASH_ATTEMPTS {
        for status in statuses().await {
            // A node that is not ready may be unable to read its hash.
            if status.state_hash == 0 && !status.not_ready.is_empty() {
                continue;
            }
            let at = seen.entry(status.applied_index).or_default();
            at.insert(status.node_id, status.state_hash);
        }
        for (index, hashes) in &seen {
            let different: BTreeSet<_> = hashes.values().collect();
            if different.len() > 1 {
                let details = hashes
                    .iter()
                    .map(|(node, hash)| format!("node {node} has {hash:016x}"));
                return Some(DoctorFinding {
                    severity: Severity::Critical,
                    subject: "state".to_owned(),
                    problem: format!("replicas differ at log index {index}: {}", details.collect::<Vec<_>>().join(", ")),
                    fix: "take a backup from the majority that agrees, run `meridian cluster rebuild` for the node that differs, and report it".to_owned(),
                });
            }
        }
        if seen.values().any(|hashes| hashes.len() == nodes) {
            return None;
        }
        tokio::time::sleep(HASH_PAUSE).await;
    }
    Some(DoctorFinding {
        severity: Severity::Notice,
        subject: "state".to_owned(),
        problem: "the nodes were never seen at the same log index, so not all states were compared"
            .to_owned(),
        fix: "retry under lower load".to_owned(),
    })
}
