//! The node's settings. Each flag has an environment variable; the flag takes precedence.

pub mod access;
pub mod acme;
pub mod backup;
pub mod files;
pub mod join;
#[cfg(test)]
mod reference_tests;
pub mod web;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use ipnet::IpNet;
use meridian_tls::address::parse_address;

use crate::settings::access::AccessSettings;
use crate::settings::acme::AcmeSettings;
use crate::settings::backup::BackupSettings;
use crate::settings::files::{AttachmentSettings, EmailSettings};
use crate::settings::join::JoinSettings;
use crate::settings::web::WebSettings;

/// Default round trip between voters. Too low a value prevents elections, whereas too high a value
/// only delays them.
const DEFAULT_ROUND_TRIP_MS: u64 = 250;

/// The leader placement policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LeadershipMode {
    /// Move leadership to the region where most writes originate, if that is clearly and steadily
    /// faster.
    Follow,
    /// Keep leadership, wherever writes originate.
    Stay,
}

/// Run a Meridian node. Nodes form a replicated cluster that routes chats to agents.
#[derive(Clone, Debug, Parser)]
#[command(name = "meridian-node", version)]
pub struct NodeSettings {
    /// Unique id of this node in the cluster, 1 or higher. Never reuse an id for another node.
    #[arg(long, env = "MERIDIAN_NODE_ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub node_id: u64,
    /// Region in which this node runs, such as eu. Use the configuration's id if agents work there.
    #[arg(long, env = "MERIDIAN_REGION", default_value = "local")]
    pub region: String,
    /// Name of the cluster. Nodes of other clusters are rejected.
    #[arg(long, env = "MERIDIAN_CLUSTER", default_value = "meridian")]
    pub cluster: String,
    /// Data directory. Created if it does not exist.
    #[arg(long, env = "MERIDIAN_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Address to listen on for clients (gRPC, gRPC-web and JSON).
    #[arg(long, env = "MERIDIAN_LISTEN", default_value = "127.0.0.1:7001", value_parser = parse_listen_address)]
    pub listen: SocketAddr,
    /// Address to listen on for other nodes.
    #[arg(long, env = "MERIDIAN_PEER_LISTEN", default_value = "127.0.0.1:7101", value_parser = parse_listen_address)]
    pub peer_listen: SocketAddr,
    /// Address on which to serve Prometheus metrics, /healthz and /readyz. Off by default.
    #[arg(long, env = "MERIDIAN_METRICS_LISTEN", value_parser = parse_listen_address)]
    pub metrics_listen: Option<SocketAddr>,
    /// Certificate of this node, from `meridian certs`. Enables TLS on all ports; requires --key
    /// and --ca. Reloaded on change and on SIGHUP.
    #[arg(long, env = "MERIDIAN_CERT", value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Private key for --cert.
    #[arg(long, env = "MERIDIAN_KEY", value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// CA certificates used to verify nodes and clients.
    #[arg(long, env = "MERIDIAN_CA", value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Certificate chain for browsers on the client port, from a CA that they trust. Nodes and
    /// `meridian` still get --cert. Reloaded on change and on SIGHUP.
    #[arg(
        long,
        env = "MERIDIAN_LISTEN_CERT",
        value_name = "FILE",
        requires_all = ["listen_key", "cert"]
    )]
    pub listen_cert: Option<PathBuf>,
    /// Private key for --listen-cert.
    #[arg(
        long,
        env = "MERIDIAN_LISTEN_KEY",
        value_name = "FILE",
        requires = "listen_cert"
    )]
    pub listen_key: Option<PathBuf>,
    /// Public certificates by ACME.
    #[command(flatten)]
    pub acme: AcmeSettings,
    /// Reject clients without a certificate signed by --ca.
    #[arg(long, env = "MERIDIAN_REQUIRE_CLIENT_CERTS")]
    pub require_client_certs: bool,
    /// Directory with one file per secret, such as smtp-password. Give every node the same files.
    /// A file is read on each use.
    #[arg(long, env = "MERIDIAN_SECRETS", value_name = "DIR")]
    pub secrets: Option<PathBuf>,
    /// Let hooks and customer lookups call these private addresses or networks, such as 10.0.0.0/8.
    /// Repeatable. Without this, they reach only public addresses.
    #[arg(long, env = "MERIDIAN_ALLOW_PRIVATE_DESTINATIONS", value_name = "NETWORK", value_parser = parse_network, value_delimiter = ',')]
    pub allow_private_destinations: Vec<IpNet>,
    /// Authentication and rate limits.
    #[command(flatten)]
    pub access: AccessSettings,
    /// Access from web pages.
    #[command(flatten)]
    pub web: WebSettings,
    /// Attachments.
    #[command(flatten)]
    pub files: AttachmentSettings,
    /// Scheduled backups.
    #[command(flatten)]
    pub backup: BackupSettings,
    /// Email to visitors.
    #[command(flatten)]
    pub email: EmailSettings,
    /// Joining an existing cluster.
    #[command(flatten)]
    pub joining: JoinSettings,
    /// Worst round trip between voters, in ms (99.9th percentile, at most 1000). Determines
    /// heartbeat and election timeouts. The default is 250, which spans continents. It is 0 if all
    /// nodes share one machine: --peer-listen is a loopback address, and no address is overridden.
    /// Use at least 250 under a CPU quota, whose pauses delay the nodes as distance does.
    #[arg(long, env = "MERIDIAN_ROUND_TRIP_MS")]
    pub round_trip_ms: Option<u64>,
    /// Worst fsync time of any voter, in ms (99.9th percentile, at most 1000). Election timeouts
    /// allow for it.
    #[arg(long, env = "MERIDIAN_FSYNC_P999_MS", default_value_t = 50)]
    pub fsync_p999_ms: u64,
    /// Leader placement policy while this node leads. A pinned region overrides it.
    #[arg(
        long,
        env = "MERIDIAN_LEADERSHIP",
        value_enum,
        default_value = "follow"
    )]
    pub leadership: LeadershipMode,
    /// Maximum client connections. One address may use half. Idle ones and those without a
    /// credential give way to new ones.
    #[arg(long, env = "MERIDIAN_MAX_CONNECTIONS", default_value_t = 20_000, value_parser = parse_limit)]
    pub max_connections: usize,
    /// Maximum concurrent client calls with a credential, including streams. One address may use
    /// half. Further calls are rejected.
    #[arg(long, env = "MERIDIAN_MAX_CALLS", default_value_t = 50_000, value_parser = parse_limit)]
    pub max_calls: usize,
    /// Free disk space, in MiB, below which visitors can store nothing. Files and email stop
    /// earlier, and answered chats go on until half of it is left. By default 5% of the disk, and
    /// at most 2048.
    #[arg(long, env = "MERIDIAN_DISK_RESERVE_MIB", value_name = "MIB")]
    pub disk_reserve_mib: Option<u64>,
    /// Trust `X-Forwarded-For` from these proxy addresses or networks, such as 10.0.0.0/8.
    /// Repeatable. Each proxy must append its client's address; the last untrusted address counts.
    /// Without this, all clients behind a proxy share its limits.
    #[arg(long, env = "MERIDIAN_TRUSTED_PROXIES", value_name = "NETWORK", value_parser = parse_network, value_delimiter = ',')]
    pub trusted_proxies: Vec<IpNet>,
    /// Override the address of a peer, as ID=HOST:PORT. Useful for tunnels and tests. Repeatable.
    #[arg(long = "peer-address-override", env = "MERIDIAN_PEER_ADDRESS_OVERRIDE", value_parser = parse_address_override, value_delimiter = ',')]
    pub peer_address_overrides: Vec<(u64, String)>,
    /// Number of log entries between snapshots, at least 100. A snapshot also follows 64 MiB of
    /// log, and each day. A larger snapshot waits until the log is as large.
    #[arg(long, env = "MERIDIAN_SNAPSHOT_EVERY", default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(100..))]
    pub snapshot_every: u64,
    /// Extra disk space for old states and log entries, in MiB. They are replayed to explain past
    /// routing decisions. 0 keeps none. Nothing older than 7 days is kept.
    #[arg(long, env = "MERIDIAN_REPLAY_RETENTION_MIB", default_value_t = 1_024)]
    pub replay_retention_mib: u64,
    /// Send traces and metrics to this OTLP collector over gRPC, such as https://collector:4317.
    /// Without it, OTEL_EXPORTER_OTLP_ENDPOINT and the other standard variables apply. Plain
    /// http:// to another machine needs OTEL_EXPORTER_OTLP_INSECURE=true. Off by default.
    #[arg(long, env = "MERIDIAN_OTLP", default_value = "")]
    pub otlp: String,
    /// Reads OpenTelemetry's environment variables. `None` for a node that must ignore them, such
    /// as a simulated one.
    #[arg(skip)]
    pub read_variable: Option<fn(&str) -> Option<String>>,
    /// Check all invariants after every command and abort on a violation. Slow; for tests.
    #[arg(long, env = "MERIDIAN_CHECK_INVARIANTS", hide = true)]
    pub check_invariants: bool,
    /// Generate an example week in a new data directory, and exit. For `meridian try`.
    #[arg(long, hide = true, conflicts_with = "cert")]
    pub example_week: bool,
    /// Time between archive runs, in ms. For tests.
    #[arg(long, env = "MERIDIAN_ARCHIVE_INTERVAL_MS", hide = true, default_value_t = 86_400_000, value_parser = clap::value_parser!(i64).range(1_000..=86_400_000))]
    pub archive_interval_ms: i64,
    /// Write every applied command and the resulting state hash to this file. For tests.
    #[arg(long, env = "MERIDIAN_APPLY_TRACE", hide = true)]
    pub apply_trace: Option<PathBuf>,
    /// Claim another rules id, as the next build would. For tests.
    #[arg(long, env = "MERIDIAN_IMITATE_NEXT_RULES", hide = true)]
    pub imitate_next_rules: bool,
    /// Write logs as JSON, one object per line.
    #[arg(long, env = "MERIDIAN_LOG_JSON")]
    pub log_json: bool,
}

/// Parses a limit of at least 2, so that one address cannot use all of it.
fn parse_limit(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(max) if max >= 2 => Ok(max),
        _ => Err(format!("'{text}' must be a whole number of at least 2")),
    }
}

fn parse_network(text: &str) -> Result<IpNet, String> {
    let one = || Some(text.parse::<IpAddr>().ok()?.to_canonical().into());
    let network = text.parse().ok().or_else(one);
    network.ok_or_else(|| {
        format!("'{text}' is neither an address nor a network, such as 10.0.0.7 or 10.0.0.0/8")
    })
}

fn parse_address_override(text: &str) -> Result<(u64, String), String> {
    let parsed = text
        .split_once('=')
        .and_then(|(id, address)| Some((id.parse().ok()?, address)));
    let (id, address) = parsed.ok_or_else(|| format!("'{text}' is not ID=HOST:PORT"))?;
    Ok((id, parse_address(address)?))
}

/// Parses an address of this machine to listen on.
fn parse_listen_address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| match parse_address(text) {
        // A name, or an IPv6 address without brackets.
        Ok(_) => "is a name; give the IP address to listen on, such as 0.0.0.0:7001".to_owned(),
        Err(problem) => problem,
    })
}

impl NodeSettings {
    /// Returns true if the desk signs people in at an OIDC provider.
    pub fn has_oidc_sign_in(&self) -> bool {
        self.access.sign_on.issuer.is_some() && self.web.public_url().is_some()
    }

    /// Returns the peer addresses that override those in the membership.
    pub fn peer_address_overrides(&self) -> BTreeMap<u64, String> {
        self.peer_address_overrides.iter().cloned().collect()
    }

    /// Returns the configured round trip between voters, or its default.
    pub fn worst_round_trip_ms(&self) -> u64 {
        // An overridden address may be a tunnel to another machine.
        let is_local =
            self.peer_listen.ip().is_loopback() && self.peer_address_overrides.is_empty();
        let default = if is_local { 0 } else { DEFAULT_ROUND_TRIP_MS };
        self.round_trip_ms.unwrap_or(default)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_round_trip_ms(flags: &[&str]) -> u64 {
        let required = ["node", "--node-id=1", "--data-dir=."];
        NodeSettings::parse_from([&required[..], flags].concat()).worst_round_trip_ms()
    }

    #[test]
    fn default_round_trip_spans_continents_unless_peers_are_local() {
        let public = "--peer-listen=0.0.0.0:7101";
        let tunnel = "--peer-address-override=2=127.0.0.1:7102";

        assert_eq!(read_round_trip_ms(&[]), 0);
        assert_eq!(read_round_trip_ms(&[public]), 250);
        assert_eq!(read_round_trip_ms(&[tunnel]), 250);
        assert_eq!(read_round_trip_ms(&[public, "--round-trip-ms=0"]), 0);
    }
}
