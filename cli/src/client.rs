//! The way to the cluster: tries one endpoint after another until the deadline.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::time::{Duration, Instant};

use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_tls::address::bracketed;
use meridian_tls::dial::Dialler;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt as _;

use crate::error::{Failure, ServerError};
use crate::time::format_millis;
use crate::credentials::{Token, Trust};

/// Longest wait for one TCP connection while other endpoints are left to try.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// First and longest pause between rounds while the cluster answers UNAVAILABLE, as during an election.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// Largest answer read: a page of 1000 agents or the configuration of a large organisation.
pub const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The service of supervisors, whose lists are long.
pub fn supervisor(channel: Channel) -> SupervisorServiceClient<Channel> {
    SupervisorServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// One node's address, checked.
#[derive(Clone, Debug)]
pub struct Node {
    /// As the user wrote it.
    pub url: String,
    endpoint: Endpoint,
    /// What speaks TLS there, if it does.
    tls: Option<Dialler>,
}

/// The cluster as a list of nodes of which any will do.
#[derive(Clone, Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    timeout: Duration,
    verbose: bool,
    /// Whether a node that cannot be connected may just be starting.
    patient: bool,
    /// Whether nobody reads notes.
    silent: bool,
    token: Option<Token>,
}

/// An answer and the endpoint it came from.
#[derive(Clone, Debug)]
pub struct Answer<R> {
    /// The answer.
    pub value: R,
    /// Who gave it.
    pub endpoint: String,
    /// Since when that node has had no leader, in ms: what it says may be that old. `None` while it has one.
    pub stale_ms: Option<u64>,
}

impl Cluster {
    /// Checks the addresses; nothing is connected yet.
    ///
    /// # Errors
    /// [`Failure::Usage`] for a URL that cannot be used, or when there is none.
    pub fn new(
        urls: &[String],
        trust: &Trust,
        timeout: Duration,
        verbose: bool,
    ) -> Result<Self, Failure> {
        let urls = urls.iter().map(|u| u.trim()).filter(|u| !u.is_empty());
        let nodes: Vec<Node> = urls.map(|url| node(url, trust)).collect::<Result<_, _>>()?;
        if nodes.is_empty() {
            return Err(Failure::Usage(
                "no endpoint is given; name one with --endpoint".to_owned(),
            ));
        }
        Ok(Self {
            nodes,
            timeout,
            verbose,
            patient: false,
            silent: false,
            token: trust.token.clone(),
        })
    }

    /// Refuses a token where many connections are used that cannot show one.
    ///
    /// # Errors
    /// [`Failure::Usage`].
    pub fn without_token(&self) -> Result<&Self, Failure> {
        match self.token {
            None => Ok(self),
            Some(_) => Err(Failure::Usage(
                "--token: this command needs a certificate in its place; give --cert and --key"
                    .to_owned(),
            )),
        }
    }

    /// Every node on its own, for commands that ask each.
    pub fn each(&self) -> Vec<(String, Cluster)> {
        let one = |n: &Node| Cluster {
            nodes: vec![n.clone()],
            ..self.clone()
        };
        self.nodes.iter().map(|n| (n.url.clone(), one(n))).collect()
    }

    /// A connection to every node in turn, made when first used and again after every loss.
    pub fn channels(&self) -> Vec<Channel> {
        let connect = |node: &Node| {
            let endpoint = node.endpoint.clone().connect_timeout(CONNECT_MAX);
            match &node.tls {
                Some(tls) => endpoint.connect_with_connector_lazy(tls.clone()),
                None => endpoint.connect_lazy(),
            }
        };
        self.nodes.iter().map(connect).collect()
    }

    /// Every node, with so many connections to it, made when first used and again after every loss.
    pub fn ways(&self, connections: usize) -> Vec<(String, Vec<Channel>)> {
        let all: Vec<Vec<Channel>> = (0..connections).map(|_| self.channels()).collect();
        let of = |i: usize| all.iter().map(|channels| channels[i].clone()).collect();
        let nodes = self.nodes.iter().enumerate();
        nodes.map(|(i, node)| (node.url.clone(), of(i))).collect()
    }

    /// The same nodes, for a caller who waits until the deadline for one that can be connected.
    pub fn patient(&self) -> Cluster {
        Cluster {
            patient: true,
            ..self.clone()
        }
    }

    /// The same nodes, for a caller whose screen no note may disturb, and who tells [`Answer::stale_ms`] by itself.
    pub fn silent(&self) -> Cluster {
        Cluster {
            silent: true,
            ..self.clone()
        }
    }

    /// The same nodes, of which these are asked before the others.
    pub fn preferring(&self, endpoints: &BTreeSet<String>) -> Cluster {
        let mut nodes = self.nodes.clone();
        nodes.sort_by_key(|node| !endpoints.contains(&node.url));
        Cluster {
            nodes,
            ..self.clone()
        }
    }

    /// The same nodes, for a caller who waits no longer than this, however long the user would.
    pub fn within(&self, timeout: Duration) -> Cluster {
        Cluster {
            timeout: self.timeout.min(timeout),
            ..self.clone()
        }
    }

    /// The same nodes, for a question that takes them long: the caller waits for so long, however short the user would.
    pub fn at_least(&self, timeout: Duration) -> Cluster {
        Cluster {
            timeout: self.timeout.max(timeout),
            ..self.clone()
        }
    }

    /// Longest time for one question.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Calls the first node that is able to answer.
    ///
    /// A node that cannot be connected, or cannot answer now, is passed over. After all were tried, the round is repeated
    /// if a node said that time helps: an election takes seconds. Otherwise the call fails at once. A write may be
    /// sent twice, which its request id makes harmless.
    ///
    /// # Errors
    /// [`Failure::Unreachable`] or [`Failure::Server`].
    pub async fn call<Q, R, F>(&self, request: Q, send: F) -> Result<Answer<R>, Failure>
    where
        Q: Clone,
        F: AsyncFn(Channel, Request<Q>) -> Result<Response<R>, Status>,
    {
        self.run(request, send, true).await
    }

    /// As [`Cluster::call`] for a stream that may last: the deadline only holds until it is open.
    ///
    /// # Errors
    /// As [`Cluster::call`].
    pub async fn open<Q, R, F>(&self, request: Q, send: F) -> Result<Answer<R>, Failure>
    where
        Q: Clone,
        F: AsyncFn(Channel, Request<Q>) -> Result<Response<R>, Status>,
    {
        self.run(request, send, false).await
    }

    async fn run<Q, R, F>(&self, request: Q, send: F, timed: bool) -> Result<Answer<R>, Failure>
    where
        Q: Clone,
        F: AsyncFn(Channel, Request<Q>) -> Result<Response<R>, Status>,
    {
        let started = Instant::now();
        let mut pause = PAUSE.0;
        loop {
            let mut tried = Vec::new();
            let mut spoke: Option<ServerError> = None;
            let mut again = self.patient;
            for (i, node) in self.nodes.iter().enumerate() {
                let left = self.timeout.saturating_sub(started.elapsed());
                if left.is_zero() {
                    tried.push((node.url.clone(), "not tried: no time left".to_owned()));
                    continue;
                }
                // Of the time left an endpoint gets its share, so that a silent one starves no other.
                let share = left / u32::try_from(self.nodes.len() - i).unwrap_or(u32::MAX);
                let mut attempt = Request::new(request.clone());
                if let Some(token) = &self.token {
                    token.show(&mut attempt);
                }
                if timed {
                    attempt.set_timeout(share);
                }
                let why = match node.ask(attempt, &send, share).await {
                    Ok(response) => {
                        let endpoint = node.url.clone();
                        let stale_ms = stale_ms(response.metadata());
                        if let Some(ms) = stale_ms.filter(|_| !self.silent) {
                            // Without a stderr there is nobody to tell.
                            let _ = writeln!(
                                std::io::stderr(),
                                "note: {endpoint} has had no leader for {}: what it shows may be that old",
                                format_millis(ms)
                            );
                        }
                        return Ok(Answer {
                            value: response.into_inner(),
                            endpoint,
                            stale_ms,
                        });
                    }
                    Err(Silence::Status(status)) => {
                        let error = ServerError::new(&status, &node.url);
                        match retry(&status) {
                            Retry::Never => return Err(Failure::Server(Box::new(error))),
                            Retry::Later => again = true,
                            Retry::Elsewhere => {}
                        }
                        spoke = Some(error);
                        status.message().to_owned()
                    }
                    Err(Silence::Transport(why)) => why,
                };
                if self.verbose && !self.silent {
                    // Without a stderr there is nobody to tell.
                    let _ = writeln!(std::io::stderr(), "{}: {why}; trying the next", node.url);
                }
                tried.push((node.url.clone(), why));
            }
            let left = self.timeout.saturating_sub(started.elapsed());
            let wait = spoke.as_ref().and_then(|s| s.retry_after);
            let wait = wait.unwrap_or(pause);
            match spoke {
                None if !again || left <= wait => {
                    return Err(Failure::Unreachable { tried });
                }
                Some(spoke) if !again || left <= wait => {
                    return Err(Failure::Server(Box::new(spoke)));
                }
                _ => {}
            }
            tokio::time::sleep(wait).await;
            pause = (pause * 2).min(PAUSE.1);
        }
    }
}

fn node(url: &str, trust: &Trust) -> Result<Node, Failure> {
    // A bare host:port is what people paste from a configuration.
    let full = match trust.is_given() {
        _ if url.contains("://") => url.to_owned(),
        true => format!("https://{url}"),
        false => format!("http://{url}"),
    };
    let refuse = |why: &str| Failure::Usage(format!("--endpoint: '{url}' {why}"));
    let uri: tonic::transport::Uri = full.parse().map_err(|_| {
        let host = url.split_once("://").map_or(url, |(_, host)| host);
        let host = host.trim_end_matches('/');
        match bracketed(host) {
            Some(right) => {
                let right = url.replace(host, &right);
                refuse(&format!(
                    "is an IPv6 address without brackets; give {right}"
                ))
            }
            None => refuse("is not a URL; give https://HOST:PORT"),
        }
    })?;
    let tls = match uri.scheme_str() {
        Some("https") => Some(trust.dialler("h2")?),
        Some("http") if trust.is_given() => {
            return Err(refuse(
                "has no use for certificates, which are given; give https://HOST:PORT",
            ));
        }
        Some("http") if trust.token.is_some() && !is_here(uri.host()) => {
            return Err(refuse(
                "would let others read the token on its way; give https://HOST:PORT",
            ));
        }
        Some("http") => None,
        _ => return Err(refuse("has an unknown scheme; give https://HOST:PORT")),
    };
    if uri.port().is_none() {
        return Err(refuse("names no port; give https://HOST:PORT"));
    }
    let endpoint = Endpoint::from(uri)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(20));
    Ok(Node {
        url: full,
        endpoint,
        tls,
    })
}

/// Whether a host is this machine.
fn is_here(host: Option<&str>) -> bool {
    let host = host.unwrap_or_default().trim_matches(['[', ']']);
    let address = host.parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Since when the node that answered has had no leader, in ms.
fn stale_ms(headers: &MetadataMap) -> Option<u64> {
    headers
        .get("meridian-stale-ms")?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

/// The nodes at which a retry may succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retry {
    /// Every node, after a pause: there is no leader, a node lags, or the cluster is overloaded.
    Later,
    /// At other nodes only: this one stops, or is drained.
    Elsewhere,
    /// Nowhere: the question or the state of the cluster must change first.
    Never,
}

/// Reads from a refusal whether to ask again. Nodes send RetryInfo where time alone helps.
fn retry(status: &Status) -> Retry {
    let info = status.get_details_error_info();
    let time_helps = status.get_details_retry_info().is_some();
    match status.code() {
        // A proxy knows no details.
        Code::Unavailable if time_helps || info.is_none() => Retry::Later,
        Code::Unavailable => Retry::Elsewhere,
        Code::FailedPrecondition if time_helps => Retry::Later,
        // Any other limit is told: it may last.
        Code::ResourceExhausted if info.is_some_and(|info| info.reason == "OVERLOADED") => {
            Retry::Later
        }
        _ => Retry::Never,
    }
}

/// Why a node gave no answer.
enum Silence {
    /// It could not be reached, or took too long.
    Transport(String),
    /// It answered with an error.
    Status(Status),
}

impl Node {
    async fn connect(&self) -> Result<Channel, tonic::transport::Error> {
        match &self.tls {
            Some(tls) => self.endpoint.connect_with_connector(tls.clone()).await,
            None => self.endpoint.connect().await,
        }
    }

    /// Tells why a connection broke. TLS knows more than what runs inside it.
    fn broken(&self, error: &dyn std::error::Error) -> Silence {
        let refusal = self.tls.as_ref().and_then(Dialler::refusal);
        Silence::Transport(refusal.unwrap_or_else(|| root_cause(error)))
    }

    async fn ask<Q, R, F>(
        &self,
        request: Request<Q>,
        send: &F,
        share: Duration,
    ) -> Result<Response<R>, Silence>
    where
        F: AsyncFn(Channel, Request<Q>) -> Result<Response<R>, Status>,
    {
        let late = |what: &str, within: Duration| {
            let within = crate::time::format_millis(within.as_millis() as u64);
            Silence::Transport(format!("no {what} within {within}"))
        };
        let started = Instant::now();
        let within = share.min(CONNECT_MAX);
        let channel = match tokio::time::timeout(within, self.connect()).await {
            Ok(Ok(channel)) => channel,
            Ok(Err(error)) => return Err(self.broken(&error)),
            Err(_) => return Err(late("connection", within)),
        };
        match tokio::time::timeout_at((started + share).into(), send(channel, request)).await {
            Ok(Ok(response)) => Ok(response),
            // The transport keeps the same time, and may notice first.
            Ok(Err(_)) | Err(_) if started.elapsed() >= share => {
                Err(late("answer (a change may still have been made)", share))
            }
            // What a node sends has no source; what has one broke on the way.
            Ok(Err(status)) if std::error::Error::source(&status).is_some() => {
                Err(match self.broken(&status) {
                    // Of a node that speaks TLS nothing comes that would tell so.
                    Silence::Transport(why) if self.tls.is_none() => {
                        Silence::Transport(format!("{why} (a node with TLS wants https://)"))
                    }
                    silence => silence,
                })
            }
            Ok(Err(status)) => Err(Silence::Status(status)),
            Err(_) => Err(late("answer", share)),
        }
    }
}

/// The transport's own text is only "transport error"; what helps is at the end of the chain.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;
    use tonic_types::ErrorDetails;

    fn cluster(url: &str, trust: &Trust) -> Result<Cluster, Failure> {
        Cluster::new(&[url.to_owned()], trust, Duration::from_secs(1), false)
    }

    fn refused(url: &str) -> String {
        cluster(url, &Trust::default()).unwrap_err().to_string()
    }

    #[test]
    fn only_what_time_helps_is_asked_again() {
        let refused = |code, reason: &str, retry_ms: Option<u64>| {
            let mut details = ErrorDetails::with_error_info(reason, "meridian", HashMap::new());
            if let Some(ms) = retry_ms {
                details.set_retry_info(Some(Duration::from_millis(ms)));
            }
            retry(&Status::with_error_details(code, "no", details))
        };
        for (code, reason, retry_ms, expected) in [
            (
                Code::ResourceExhausted,
                "OVERLOADED",
                Some(200),
                Retry::Later,
            ),
            (Code::ResourceExhausted, "LIMIT", Some(200), Retry::Never),
            (Code::Unavailable, "NO_LEADER", Some(500), Retry::Later),
            (Code::Unavailable, "STOPPING", None, Retry::Elsewhere),
            (
                Code::FailedPrecondition,
                "LAGGING",
                Some(1_000),
                Retry::Later,
            ),
            (Code::FailedPrecondition, "CONFLICT", None, Retry::Never),
            (Code::NotFound, "UNKNOWN", None, Retry::Never),
        ] {
            assert_eq!(refused(code, reason, retry_ms), expected, "{reason}");
        }
        assert_eq!(retry(&Status::unavailable("a proxy")), Retry::Later);
    }

    #[test]
    fn endpoints_are_checked() {
        assert_eq!(
            refused("ftp://a:1"),
            "--endpoint: 'ftp://a:1' has an unknown scheme; give https://HOST:PORT"
        );
        assert_eq!(
            refused("http://a"),
            "--endpoint: 'http://a' names no port; give https://HOST:PORT"
        );
        assert_eq!(
            refused("a b"),
            "--endpoint: 'a b' is not a URL; give https://HOST:PORT"
        );
        assert_eq!(
            refused("::1:7001"),
            "--endpoint: '::1:7001' is an IPv6 address without brackets; give [::1]:7001"
        );
        assert_eq!(
            refused("https://2001:db8::1:7001/"),
            "--endpoint: 'https://2001:db8::1:7001/' is an IPv6 address without brackets; give https://[2001:db8::1]:7001/"
        );
        assert_eq!(
            refused(" "),
            "no endpoint is given; name one with --endpoint"
        );
        let bare = cluster("h:7001", &Trust::default()).unwrap();
        assert_eq!(bare.each()[0].0, "http://h:7001");
        let named = Trust {
            server_name: Some("n".to_owned()),
            ..Trust::default()
        };
        let shows = Trust {
            token: Some("mkey.site.x".parse().unwrap()),
            ..Trust::default()
        };
        assert!(cluster("http://[::1]:7001", &shows).is_ok());
        let open = cluster("http://h:7001", &shows).unwrap_err().to_string();
        assert!(open.contains("read the token"), "{open}");
        let useless = cluster("http://h:7001", &named).unwrap_err().to_string();
        assert!(useless.contains("has no use for certificates"), "{useless}");
    }
}
