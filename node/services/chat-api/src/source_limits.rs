//! Names the network address of a visitor's new chat, and limits its chats per day.
//!
//! Each new chat can create a contact. The routing core limits the chats that wait.
//!
//! The clients behind an unnamed proxy are separate sources, so one block does not reject them all.
//! A caller can invent such clients, so they also share a limit.

use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use meridian_admission::access::Scope;
use meridian_admission::ingress::proxies::parse_hop;
use meridian_admission::request::principal_of;
use meridian_core::ids::SourceDigest;
use meridian_core::limits::SOURCE_FIELD;
use meridian_core::model::Phase;
use meridian_core::model::effect::Reject;
use meridian_core::state::State;
use meridian_engine::driver::WriteError;
use meridian_engine::overload::CallSource;
use meridian_environment::settings::NodeSettings;
use meridian_identity::credentials::tokens::derive_secret;
use meridian_identity::source::{add_claim, build_source, has_claim, strip_claim};
use meridian_rpc::rate_limit::RateLimiter;
use meridian_rpc::status::rate_limited;
use meridian_telemetry::metrics;
use meridian_time::Millis;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

/// A source may start as many chats per day as this many minutes allow at the full rate.
const MINUTES_PER_DAY: u32 = 10;
/// The time in which a source regains all its daily chats.
const DAY: Duration = Duration::from_hours(24);
/// The bits of an IPv6 address that name its /48, the block that one site usually gets.
const NETWORK_MASK: u128 = u128::MAX << 80;
/// Headers that reveal a proxy.
const PROXY_HEADERS: [&str; 2] = ["x-forwarded-for", "forwarded"];
/// All clients behind an unnamed proxy together get this many times the limits of one source.
const PROXY_FACTOR: u32 = 5;
/// Suggested delay before a client behind a proxy with too many waiting chats retries.
const PROXY_RETRY_MS: Millis = Millis::MINUTE;

/// The limits on the chats of one network address.
pub(super) struct SourceLimits {
    /// Maximum places of a source in a queue's line.
    pub(super) waiting_max: u32,
    trusts_proxies: bool,
    /// The daily chats of each source.
    started: RateLimiter<u64>,
    /// The daily chats of all clients behind each unnamed proxy.
    proxied: RateLimiter<u64>,
}

impl SourceLimits {
    pub(super) fn new(settings: &NodeSettings) -> Self {
        let per_minute = settings.access.anonymous_chats_per_minute;
        let daily_max = per_minute.saturating_mul(MINUTES_PER_DAY);

        Self {
            waiting_max: settings.access.max_anonymous_waiting,
            trusts_proxies: !settings.trusted_proxies.is_empty(),
            started: RateLimiter::per_period(daily_max, DAY),
            proxied: RateLimiter::per_period(daily_max.saturating_mul(PROXY_FACTOR), DAY),
        }
    }

    /// Returns the source of an anonymous visitor, or 0 for any other caller.
    pub(super) fn identify_source<T>(
        &self,
        request: &Request<T>,
        state: &State,
    ) -> Result<u64, WriteError> {
        let Some(address) = find_anonymous_address(request) else {
            return Ok(0);
        };

        let digest = derive_secret("msource.", &address.to_string(), state);
        let digest = digest.ok_or(WriteError::Starting)?;
        let source = build_source(&digest, is_private(address));

        // A blocked address must not return as a proxy.
        let may_be_proxy = !self.trusts_proxies
            && (is_private(address) || is_loopback(address))
            && state
                .check_not_blocked(None, SourceDigest::new(source))
                .is_ok();
        let client = find_claimed_client(request.metadata()).filter(|_| may_be_proxy);
        let claim = client.and_then(|client| derive_secret("mclient.", &client, state));
        Ok(claim.map_or(source, |claim| add_claim(source, &claim)))
    }

    /// Rejects a client behind an unnamed proxy if too many chats from that proxy are waiting.
    pub(super) fn check_proxy_share(&self, source: u64, state: &State) -> Result<(), Status> {
        // The scan of all chats is needless while few wait in total.
        let limit = self.waiting_max.saturating_mul(PROXY_FACTOR);
        if !has_claim(source) || count_waiting(state) < limit {
            return Ok(());
        }

        let address = strip_claim(source);
        let chats = state.chats().values();
        let waiting = chats
            .filter(|chat| {
                chat.visit
                    .source
                    .is_some_and(|own| strip_claim(own.get()) == address)
            })
            .filter(|chat| {
                matches!(
                    chat.phase,
                    Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
                )
            });
        if waiting.count() < limit as usize {
            return Ok(());
        }
        Err(reject_waiting(PROXY_RETRY_MS))
    }

    /// Rejects a source that has used up its daily chats, or whose proxy has.
    pub(super) fn check_daily(&self, source: u64) -> Result<(), Status> {
        let own = self.started.check_token(&source);
        let shared = self.proxied.check_token(&strip_claim(source));

        own.and(shared).map_err(|delay| {
            metrics::observe_rejection("call", "rate_limit");
            rate_limited(
                "too many chats started from your address today; retry later \
                 (--anonymous-chats-per-minute)",
                delay,
            )
        })
    }

    /// Counts a chat that has started. Failed calls are free, so an outage uses up nothing.
    pub(super) fn count_start(&self, source: u64) {
        if source == 0 {
            return;
        }

        // Concurrent starts may have passed the check together. Their chats exist regardless.
        let _ = self.started.take_token(source);
        let _ = self.proxied.take_token(strip_claim(source));
    }
}

fn find_anonymous_address<T>(request: &Request<T>) -> Option<IpAddr> {
    let address = request.extensions().get::<CallSource>()?.address;
    address.filter(|_| principal_of(request).scope == Scope::Anonymous)
}

/// Returns the digest of an anonymous visitor's IPv6 /48, and `None` for any other caller.
pub(super) fn identify_network<T>(request: &Request<T>, state: &State) -> Option<SourceDigest> {
    let IpAddr::V6(address) = find_anonymous_address(request)? else {
        return None;
    };

    let network = Ipv6Addr::from_bits(address.to_bits() & NETWORK_MASK);
    let digest = derive_secret("mnetwork.", &network.to_string(), state)?;
    SourceDigest::new(build_source(&digest, false))
}

/// Converts the failure of a start. Names the flag if the source has too many waiting chats.
pub(super) fn start_error_to_status(error: WriteError) -> Status {
    match error {
        WriteError::Rejected(Reject::Full {
            field, retry_ms, ..
        }) if field == SOURCE_FIELD => reject_waiting(retry_ms),
        other => other.into(),
    }
}

/// Counts the chats of all sources that wait, are on offer or are deferred.
fn count_waiting(state: &State) -> u32 {
    let counts = state.queues().keys().map(|queue| state.queue_counts(queue));
    let waiting = counts.map(|c| c.waiting + c.backlog + c.offered + c.deferred + c.handovers);
    waiting.sum()
}

fn reject_waiting(retry_ms: Millis) -> Status {
    metrics::observe_rejection("call", "waiting_limit");
    rate_limited(
        "too many chats from your address are waiting; retry when one is answered \
         (--max-anonymous-waiting)",
        retry_ms.to_std(),
    )
}

/// Returns the last client in a proxy's header. The proxy appends it to any forged ones.
///
/// Drops the port, which changes with each connection.
fn find_claimed_client(headers: &MetadataMap) -> Option<String> {
    let name = PROXY_HEADERS
        .into_iter()
        .find(|name| headers.contains_key(*name))?;
    let line = headers.get_all(name).iter().next_back()?;
    let hop = line.to_str().ok()?.rsplit(',').next()?.trim();

    // `Forwarded` has parameters, such as `for="[2001:db8::7]:4711";proto=https`.
    let mut parameters = hop.split(';').map(str::trim);
    let client = parameters.find_map(|parameter| parameter.strip_prefix("for="));
    let client = client.unwrap_or(hop).trim_matches('"');
    Some(parse_hop(client).map_or_else(|| client.to_owned(), |address| address.to_string()))
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_private() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_unique_local(),
    }
}

fn is_loopback(address: IpAddr) -> bool {
    // The prefix of the IPv6 loopback address is all zeros.
    address.is_loopback() || address.is_unspecified()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn a_claimed_client_has_no_port() {
        for (name, line, client) in [
            ("x-forwarded-for", "10.0.0.1, 192.0.2.7:4711", "192.0.2.7"),
            ("x-forwarded-for", "192.0.2.7", "192.0.2.7"),
            ("forwarded", "proto=https;for=\"[::7]:4711\"", "::7"),
            ("forwarded", "for=_hidden", "_hidden"),
        ] {
            let mut headers = MetadataMap::new();
            headers.insert(name, line.parse().expect("a header value"));

            assert_eq!(find_claimed_client(&headers).as_deref(), Some(client));
        }
    }

    /// Returns limits of ten chats a day.
    fn build_limits() -> SourceLimits {
        let flags = [
            "node",
            "--node-id=1",
            "--data-dir=data",
            "--anonymous-chats-per-minute=1",
        ];
        SourceLimits::new(&NodeSettings::parse_from(flags))
    }

    /// Starts chats until the source is rejected, and returns their number.
    fn use_up_chats(limits: &SourceLimits, source: u64) -> usize {
        let admitted = (0..100).take_while(|_| limits.check_daily(source).is_ok());
        admitted.inspect(|_| limits.count_start(source)).count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_gets_new_chats_on_the_next_day() {
        let limits = build_limits();
        assert_eq!(use_up_chats(&limits, 7), 10);
        assert_eq!(use_up_chats(&limits, 8), 10);
        assert_eq!(use_up_chats(&limits, 0), 100);

        tokio::time::advance(DAY).await;
        assert_eq!(use_up_chats(&limits, 7), 10);
    }

    #[test]
    fn invented_clients_share_the_daily_limit_of_their_address() {
        let limits = build_limits();
        for client in 1..=5 {
            assert_eq!(use_up_chats(&limits, add_claim(7, &[client; 32])), 10);
        }

        assert!(limits.check_daily(add_claim(7, &[6; 32])).is_err());
        assert!(limits.check_daily(add_claim(8, &[6; 32])).is_ok());
    }
}
