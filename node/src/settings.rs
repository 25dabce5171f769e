//! What the operator sets. Every flag also reads an environment variable; a flag goes first.

#[cfg(test)]
mod reference;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use ipnet::IpNet;
use meridian_routing::feature_level;
use meridian_tls::address::parse_address;

use crate::access::settings::AccessSettings;
use crate::membership::settings::JoinSettings;
use crate::web::settings::WebSettings;

/// What a node does that has come to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Leading {
    /// Hands leadership on to the region where most writes begin, once that is clearly better for a while.
    Follow,
    /// Leads on, wherever writes come from.
    Stay,
}

/// A Meridian node: takes chats, shares agents and queues with its peers, and finds each chat its agent.
#[derive(Clone, Debug, Parser)]
#[command(name = "meridian-node", version)]
pub struct Settings {
    /// This node's number in the cluster, from 1; never used again for another.
    #[arg(long, env = "MERIDIAN_NODE_ID", value_parser = clap::value_parser!(u64).range(1..))]
    pub node_id: u64,
    /// Region this node stands in.
    #[arg(long, env = "MERIDIAN_REGION", default_value = "local")]
    pub region: String,
    /// Name of the cluster; nodes of other clusters are refused.
    #[arg(long, env = "MERIDIAN_CLUSTER", default_value = "meridian")]
    pub cluster: String,
    /// Directory for everything this node keeps; made if absent.
    #[arg(long, env = "MERIDIAN_DATA")]
    pub data: PathBuf,
    /// Where clients connect.
    #[arg(long, env = "MERIDIAN_LISTEN", default_value = "127.0.0.1:7001", value_parser = listen)]
    pub listen: SocketAddr,
    /// Where other nodes connect.
    #[arg(long, env = "MERIDIAN_PEER_LISTEN", default_value = "127.0.0.1:7101", value_parser = listen)]
    pub peer_listen: SocketAddr,
    /// Where Prometheus metrics, /healthz and /readyz are served; left out = nowhere.
    #[arg(long, env = "MERIDIAN_METRICS_LISTEN", value_parser = listen)]
    pub metrics_listen: Option<SocketAddr>,
    /// Certificate of this node, which switches TLS on for every port; `meridian certs` makes one. New files are taken
    /// while the node runs, at once on SIGHUP.
    #[arg(long, env = "MERIDIAN_CERT", value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// Private key of the certificate.
    #[arg(long, env = "MERIDIAN_KEY", value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// Authorities that sign the certificates of this cluster's nodes and clients.
    #[arg(long, env = "MERIDIAN_CA", value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Certificate to show to browsers on the port of clients, from an authority that they trust, with the certificates that lead
    /// to it. Nodes and `meridian` still see the one of --cert. New files are taken while the node runs, at once on SIGHUP.
    #[arg(
        long,
        env = "MERIDIAN_LISTEN_CERT",
        value_name = "FILE",
        requires_all = ["listen_key", "cert"]
    )]
    pub listen_cert: Option<PathBuf>,
    /// Private key of the public certificate.
    #[arg(
        long,
        env = "MERIDIAN_LISTEN_KEY",
        value_name = "FILE",
        requires = "listen_cert"
    )]
    pub listen_key: Option<PathBuf>,
    /// Refuse clients that show no certificate of these authorities.
    #[arg(long, env = "MERIDIAN_REQUIRE_CLIENT_CERTS")]
    pub require_client_certs: bool,
    /// How it is found out who calls.
    #[command(flatten)]
    pub access: AccessSettings,
    /// Which web pages may call.
    #[command(flatten)]
    pub web: WebSettings,
    /// How it comes into a cluster that is there.
    #[command(flatten)]
    pub joining: JoinSettings,
    /// Worst round trip between voters, in ms (its 99.9th percentile, at most 1000); heartbeats and elections
    /// follow from it.
    #[arg(long, env = "MERIDIAN_ROUND_TRIP_MS", default_value_t = 0)]
    pub round_trip_ms: u64,
    /// Slowest sync of a voter's disk, in ms (its 99.9th percentile, at most 1000); elections wait for that long.
    #[arg(long, env = "MERIDIAN_SLOWEST_SYNC_MS", default_value_t = 50)]
    pub slowest_sync_ms: u64,
    /// What this node does when it leads; where an operator pins leadership counts either way.
    #[arg(
        long,
        env = "MERIDIAN_LEADERSHIP",
        value_enum,
        default_value = "follow"
    )]
    pub leadership: Leading,
    /// Most connections of clients, and half as many from one address; more are closed at once.
    #[arg(long, env = "MERIDIAN_CONNECTIONS_MAX", default_value_t = 20_000, value_parser = at_least_two)]
    pub connections_max: usize,
    /// Most calls of clients that are open, streams included, and half as many from one address; more are refused.
    #[arg(long, env = "MERIDIAN_CALLS_MAX", default_value_t = 50_000, value_parser = at_least_two)]
    pub calls_max: usize,
    /// Proxies in front of this node, by address or network, such as 10.0.0.0/8; repeatable. Who asks through them is the last
    /// address in `X-Forwarded-For` that is none of theirs, where without this all behind a proxy have its address. They must
    /// add to it whoever asks them.
    #[arg(long, env = "MERIDIAN_TRUSTED_PROXIES", value_name = "NETWORK", value_parser = network, value_delimiter = ',')]
    pub trusted_proxies: Vec<IpNet>,
    /// Dial a peer elsewhere than the membership says, as ID=HOST:PORT; for tunnels and tests; repeatable.
    #[arg(long = "dial", env = "MERIDIAN_DIAL", value_parser = dial, value_delimiter = ',')]
    pub dial: Vec<(u64, String)>,
    /// A snapshot is taken every so many log entries.
    #[arg(long, env = "MERIDIAN_SNAPSHOT_EVERY", default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(100..))]
    pub snapshot_every: u64,
    /// Most MiB kept of the past (former states with the log since, beside what runs the node), so that decisions can
    /// be explained as of then; 0 = none.
    #[arg(long, env = "MERIDIAN_PAST_MIB", default_value_t = 1_024)]
    pub past_mib: u64,
    /// OTLP collector for traces and metrics, such as https://collector:4317, or http://127.0.0.1:4317 on this machine; left
    /// out = none.
    #[arg(long, env = "MERIDIAN_OTLP", default_value = "")]
    pub otlp: String,
    /// Check every invariant after every command and stop at the first broken one; slow, for tests.
    #[arg(long, env = "MERIDIAN_CHECK_INVARIANTS", hide = true)]
    pub check_invariants: bool,
    /// Write every command and the hash of the state after it into this file, for a test that checks them from outside.
    #[arg(long, env = "MERIDIAN_WITNESS", hide = true)]
    pub witness: Option<PathBuf>,
    /// Newest feature level that the node claims to support. Tests of upgrades claim one more than there is, as the next version will.
    #[arg(long, env = "MERIDIAN_SUPPORTED_FEATURE_LEVEL", hide = true, default_value_t = feature_level::SUPPORTED, value_parser = clap::value_parser!(u32).range(1..=i64::from(feature_level::SUPPORTED) + 1))]
    pub supported_feature_level: u32,
    /// Write logs as one JSON object a line.
    #[arg(long, env = "MERIDIAN_LOG_JSON")]
    pub log_json: bool,
}

/// One for others than the first address.
fn at_least_two(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(max) if max >= 2 => Ok(max),
        _ => Err(format!("'{text}' is no number from 2 on")),
    }
}

fn network(text: &str) -> Result<IpNet, String> {
    let one = || Some(text.parse::<IpAddr>().ok()?.to_canonical().into());
    let network = text.parse().ok().or_else(one);
    network.ok_or_else(|| {
        format!("'{text}' is neither an address nor a network, such as 10.0.0.7 or 10.0.0.0/8")
    })
}

fn dial(text: &str) -> Result<(u64, String), String> {
    let parsed = text
        .split_once('=')
        .and_then(|(id, address)| Some((id.parse().ok()?, address)));
    let (id, address) = parsed.ok_or_else(|| format!("'{text}' is not ID=HOST:PORT"))?;
    Ok((id, parse_address(address)?))
}

/// Parses an address of this machine to listen on.
fn listen(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| match parse_address(text) {
        // A name, or an IPv6 address without brackets.
        Ok(_) => "is a name; give the IP address to listen on, such as 0.0.0.0:7001".to_owned(),
        Err(problem) => problem,
    })
}

impl Settings {
    /// Addresses dialled in place of the membership's.
    pub fn dial_map(&self) -> BTreeMap<u64, String> {
        self.dial.iter().cloned().collect()
    }
}
