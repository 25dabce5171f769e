//! Checks DNS, SSH, ports and clocks before any change, and measures the round trip.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};

use super::error::{DeployError, ServerProblem};
use super::record::{Deployment, DeploymentRecord, ServerRecord};
use super::ssh::{RemoteScript, SshTarget};
use super::{CLIENT_PORT, PEER_PORT};
use crate::commands::cluster::fetch_status;
use crate::error::{CliError, Violation};
use crate::output::{Output, pluralize};
use crate::time::now_ms;

const INSPECT: RemoteScript = RemoteScript {
    action: "inspect the server",
    text: include_str!("inspect.sh"),
};
const PROBE: RemoteScript = RemoteScript {
    action: "measure the round trip",
    text: include_str!("probe.sh"),
};
/// Time after which a port counts as blocked by a firewall.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Two servers within this offset of the workstation can still join each other.
const CLOCK_OFFSET_MS_MAX: i64 = 2_500;
/// The limit of the nodes' `--round-trip-ms`.
const ROUND_TRIP_MS_MAX: u64 = 1_000;

/// The state of a server at the start of a run.
#[derive(Clone, Debug)]
pub struct ServerState {
    /// The way to run scripts there.
    pub ssh: SshTarget,
    /// The server's clock.
    pub now_ms: i64,
    /// The host name and boot id, which tell machines apart.
    pub machine: String,
    /// The Debian architecture; empty on an unsupported system.
    pub architecture: String,
    /// The version of the installed package; empty = none.
    pub version: String,
    /// True if the node runs.
    pub is_running: bool,
    /// True if the kernel supports IPv6.
    pub has_ipv6: bool,
    /// True if the data directory is not empty.
    pub has_data: bool,
    /// True if the server's disk holds an attachment store.
    pub has_attachments: bool,
    /// True if the server's disk holds the default backup store.
    pub has_backups: bool,
    /// The deployment's id, followed by the digest of the files with which the node last started.
    pub stamp: String,
    /// The node's ports that have a listener, with its program.
    pub listeners: Vec<(u16, String)>,
    /// The content of `node.env`.
    pub node_env: String,
}

impl ServerState {
    /// Parses the output of `inspect.sh`.
    pub fn parse(ssh: SshTarget, output: &str) -> Self {
        // A login script may print lines of its own first.
        let output = &output[output.find("now_ms=").unwrap_or(0)..];
        let (facts, node_env) = output.split_once("\n\n").unwrap_or((output, ""));
        let facts: BTreeMap<_, _> = facts.lines().filter_map(|l| l.split_once('=')).collect();

        let listeners = facts.iter().filter_map(|(name, program)| {
            let port = name.strip_prefix("port_")?.parse().ok()?;
            Some((port, (*program).to_owned()))
        });
        Self {
            ssh,
            now_ms: read_fact(&facts, "now_ms").parse().unwrap_or(0),
            machine: read_fact(&facts, "machine"),
            architecture: read_fact(&facts, "architecture"),
            version: read_fact(&facts, "version"),
            is_running: facts.contains_key("running"),
            has_ipv6: facts.contains_key("ipv6"),
            has_data: facts.contains_key("data"),
            has_attachments: facts.contains_key("attachments"),
            has_backups: facts.contains_key("backups"),
            stamp: read_fact(&facts, "stamp"),
            listeners: listeners.collect(),
            node_env: node_env.to_owned(),
        }
    }

    /// Finds the problems that need no comparison with other machines.
    pub fn find_problems(&self, deployment_id: &str, server: &ServerRecord) -> Vec<ServerProblem> {
        let mut problems = Vec::new();
        if self.architecture.is_empty() {
            problems.push(ServerProblem::Unsupported);
        }

        let is_foreign = match self.stamp.split(' ').next() {
            // A member's data without a stamp is a restored backup on a new machine.
            None | Some("") => !self.node_env.is_empty() || (self.has_data && !server.has_joined),
            Some(id) => id != deployment_id,
        };
        if is_foreign {
            problems.push(ServerProblem::Foreign);
        }

        for (port, program) in self.listeners.iter().cloned() {
            if program != "meridian-node" {
                problems.push(ServerProblem::PortInUse { port, program });
            }
        }
        problems
    }
}

fn read_fact(facts: &BTreeMap<&str, &str>, name: &str) -> String {
    facts.get(name).unwrap_or(&"").trim().to_owned()
}

/// Checks that no omitted server is still a member.
///
/// # Errors
/// Returns [`DeployError::Omitted`] for a member, also if the cluster cannot be asked.
pub async fn check_omitted(
    output: &Output,
    deployment: &Deployment,
    omitted: &[ServerRecord],
) -> Result<(), CliError> {
    for server in omitted.iter().filter(|server| server.has_joined) {
        let context = deployment.connect(output, &deployment.record.list_hosts())?;
        let is_member = match fetch_status(&context.cluster).await {
            Ok(status) => {
                let mut members = status.value.members.iter();
                members.any(|member| member.node_id == server.node_id)
            }
            Err(_) => true,
        };

        if is_member {
            return Err(CliError::from(DeployError::Omitted {
                host: server.host.clone(),
                node_id: server.node_id,
            }));
        }
    }
    Ok(())
}

/// Inspects all servers, and returns their states in the record's order.
///
/// Raises the record's round trip if a new server needs it. An upgrade leaves out a minority of
/// unreachable members.
///
/// # Errors
/// Returns [`CliError::Invalid`] with every problem found.
pub async fn check_servers(
    output: &Output,
    record: &mut DeploymentRecord,
    is_upgrade: bool,
) -> Result<Vec<ServerState>, CliError> {
    let members = record.servers.iter().filter(|server| server.has_joined);
    let mut spare = members.count().saturating_sub(1) / 2;
    let mut states = Vec::new();
    let mut violations = Vec::new();
    for server in &record.servers {
        let host = &server.host;
        output.print_note(&format!("{host}: checking DNS, SSH, ports and the clock"));

        let (state, problems) = check_server(record, server, &states).await?;
        if is_upgrade && state.is_none() && server.has_joined && spare > 0 {
            output.print_note(&format!("{host}: unreachable; continuing without it"));
            spare -= 1;
            continue;
        }

        states.extend(state);
        for problem in problems {
            violations.push(Violation::new(host, problem.to_string()));
        }
    }
    reject_violations(violations)?;

    if states.len() > 1 && states.iter().any(|state| !state.has_data) {
        let measured_ms = measure_round_trip(&states).await?;
        output.print_note(&format!("the worst round trip takes {measured_ms} ms"));
        // A new value restarts every node, so keep one that still fits.
        if measured_ms >= record.round_trip_ms {
            record.round_trip_ms = add_margin(measured_ms);
        }
    }
    Ok(states)
}

async fn check_server(
    record: &DeploymentRecord,
    server: &ServerRecord,
    others: &[ServerState],
) -> Result<(Option<ServerState>, Vec<ServerProblem>), DeployError> {
    let Ok(addresses) = lookup_host((server.host.as_str(), CLIENT_PORT)).await else {
        return Ok((None, vec![ServerProblem::NoDns]));
    };

    let ssh = SshTarget {
        user: record.ssh_user.clone(),
        host: server.host.clone(),
        socket: None,
    };
    let ports = [CLIENT_PORT, PEER_PORT].map(|port| port.to_string());
    let began_ms = now_ms();
    let state = match ssh.run(&INSPECT, &[&ports[0], &ports[1]], b"").await {
        Ok(output) => ServerState::parse(ssh, &output),
        Err(DeployError::Remote { why, .. }) => {
            let problem = ServerProblem::NoSsh {
                user: ssh.user,
                host: ssh.host,
                why: find_cause(&why),
            };
            return Ok((None, vec![problem]));
        }
        Err(error) => return Err(error),
    };

    let mut problems = state.find_problems(&record.id, server);
    let offset_ms = (began_ms - state.now_ms).max(state.now_ms - now_ms());
    if offset_ms > CLOCK_OFFSET_MS_MAX {
        problems.push(ServerProblem::Clock(offset_ms / 1_000));
    }
    if state.machine == identify_workstation() {
        problems.push(ServerProblem::Workstation);
    }
    if let Some(other) = others.iter().find(|other| other.machine == state.machine) {
        problems.push(ServerProblem::SameMachine(other.ssh.host.clone()));
    }

    for address in addresses {
        if is_blocked(address).await {
            problems.push(ServerProblem::ClientPortBlocked {
                port: address.port(),
                address: address.ip(),
            });
        }
    }
    Ok((Some(state), problems))
}

/// Returns the last line of an error output. Earlier lines are banners and warnings.
fn find_cause(output: &str) -> String {
    let line = output.lines().last().unwrap_or("no answer");
    line.trim_end_matches('.').to_owned()
}

/// Returns this computer's value of [`ServerState::machine`].
fn identify_workstation() -> String {
    let parts = ["hostname", "random/boot_id"].map(|name| {
        let text = std::fs::read_to_string(format!("/proc/sys/kernel/{name}"));
        text.unwrap_or_default().trim().to_owned()
    });
    parts.join(" ")
}

/// True if a firewall drops or rejects connections. A refusal only means that no node runs yet.
async fn is_blocked(address: SocketAddr) -> bool {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        // A workstation without IPv6 gets the same error as from a firewall.
        Ok(Err(error)) => error.kind() == ErrorKind::HostUnreachable && address.is_ipv4(),
        Ok(Ok(_)) => false,
        Err(_) => true,
    }
}

/// Connects from each server to each other's peer port. Returns the worst median, in ms.
async fn measure_round_trip(states: &[ServerState]) -> Result<u64, CliError> {
    let port = PEER_PORT.to_string();
    let mut worst_ms = 0;
    let mut violations = Vec::new();
    for source in states {
        for target in states.iter().filter(|s| s.ssh.host != source.ssh.host) {
            let from = source.ssh.host.clone();
            let probed = source
                .ssh
                .run(&PROBE, &[&target.ssh.host, &port], b"")
                .await;
            let problem = match probed.map(|output| parse_median_ms(&output)) {
                Ok(ms) if add_margin(ms) <= ROUND_TRIP_MS_MAX => {
                    worst_ms = worst_ms.max(ms);
                    continue;
                }
                Ok(ms) => ServerProblem::TooFar { from, ms },
                Err(DeployError::Remote { why, .. }) => ServerProblem::PeerPortBlocked {
                    port: PEER_PORT,
                    from,
                    why: find_cause(&why),
                },
                Err(error) => return Err(error.into()),
            };
            violations.push(Violation::new(&target.ssh.host, problem.to_string()));
        }
    }

    reject_violations(violations)?;
    Ok(worst_ms)
}

/// Returns the median of the output of `probe.sh`, rounded up to ms.
pub fn parse_median_ms(output: &str) -> u64 {
    let mut samples: Vec<u64> = output.lines().filter_map(|l| l.parse().ok()).collect();
    samples.sort_unstable();

    let median_us = samples.get(samples.len() / 2);
    median_us.map_or(0, |us| us.div_ceil(1_000))
}

/// Allows for jitter, because a few samples miss the slowest round trips.
pub fn add_margin(measured_ms: u64) -> u64 {
    measured_ms * 11 / 10 + 5
}

fn reject_violations(violations: Vec<Violation>) -> Result<(), CliError> {
    if violations.is_empty() {
        return Ok(());
    }

    let count = pluralize(violations.len(), "problem");
    Err(CliError::Invalid {
        summary: format!("found {count}; nothing was changed"),
        violations,
    })
}
