//! Names the network address of a visitor's new chat, and limits its chats per day.
//!
//! Each new chat can create a contact. The routing core limits the chats that wait.
//!
//! The clients behind an unnamed proxy are separate sources, so one block does not reject them all.
//! A caller can invent such clients, so they also share a limit.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use meridian_routing::ids::Millis;
use meridian_routing::limits::{DAY_MS, SOURCE_FIELD};
use meridian_routing::model::Phase;
use meridian_routing::model::effect::Reject;
use meridian_routing::model::retention::day_of;
use meridian_routing::state::State;
use parking_lot::Mutex;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::principal_of;
use crate::admission::access::Scope;
use crate::admission::ingress::proxies::parse_hop;
use crate::base::credentials::tokens::derive_secret;
use crate::base::metrics;
use crate::base::settings::NodeSettings;
use crate::base::source::{add_claim, build_source, has_claim, strip_claim};
use crate::base::status::rate_limited;
use crate::engine::driver::{CallSource, WriteError};

/// A source may start as many chats per day as this many minutes allow at the full rate.
const MINUTES_PER_DAY: u32 = 10;
/// Number of sources at which those with few chats are forgotten.
const SOURCES_MAX: usize = 100_000;
/// Headers that reveal a proxy.
const PROXY_HEADERS: [&str; 2] = ["x-forwarded-for", "forwarded"];
/// All clients behind an unnamed proxy together get this many times the limits of one source.
const PROXY_FACTOR: u32 = 5;
/// Suggested delay before a client behind a proxy with too many waiting chats retries.
const PROXY_RETRY_MS: u32 = 60_000;

/// The limits on the chats of one network address.
pub(super) struct SourceLimits {
    /// Maximum places of a source in a queue's line.
    pub(super) waiting_max: u32,
    daily_max: u32,
    trusts_proxies: bool,
    started: Mutex<DailyCounts>,
}

/// The chats that each source has started through this node on one UTC day.
#[derive(Default)]
struct DailyCounts {
    day: i64,
    by_source: HashMap<u64, u32>,
}

impl DailyCounts {
    fn count_chats(&self, source: u64) -> u32 {
        self.by_source.get(&source).copied().unwrap_or(0)
    }
}

impl SourceLimits {
    pub(super) fn new(settings: &NodeSettings) -> Self {
        let per_minute = settings.access.anonymous_chats_per_minute;
        Self {
            waiting_max: settings.access.anonymous_waiting_max,
            daily_max: per_minute.saturating_mul(MINUTES_PER_DAY),
            trusts_proxies: !settings.trusted_proxies.is_empty(),
            started: Mutex::default(),
        }
    }

    /// Returns the source of an anonymous visitor, or 0 for any other caller.
    pub(super) fn identify_source<T>(
        &self,
        request: &Request<T>,
        state: &State,
    ) -> Result<u64, WriteError> {
        let call = request.extensions().get::<CallSource>();
        let Some(address) = call.and_then(|call| call.address) else {
            return Ok(0);
        };

        if principal_of(request).scope != Scope::Anonymous {
            return Ok(0);
        }

        let digest = derive_secret("msource.", &address.to_string(), state);
        let digest = digest.ok_or(WriteError::Starting)?;
        let source = build_source(&digest, is_private(address));

        // A blocked address must not return as a proxy.
        let may_be_proxy = !self.trusts_proxies
            && (is_private(address) || is_loopback(address))
            && state.check_not_blocked("", source).is_ok();
        let client = find_claimed_client(request.metadata()).filter(|_| may_be_proxy);
        let claim = client.and_then(|client| derive_secret("mclient.", &client, state));
        Ok(claim.map_or(source, |claim| add_claim(source, &claim)))
    }

    /// Rejects a client behind an unnamed proxy if too many chats from that proxy are waiting.
    pub(super) fn check_proxy_share(&self, source: u64, state: &State) -> Result<(), Status> {
        if !has_claim(source) {
            return Ok(());
        }

        let address = strip_claim(source);
        let chats = state.chats().values();
        let waiting = chats
            .filter(|chat| strip_claim(chat.visit.source) == address)
            .filter(|chat| {
                matches!(
                    chat.phase,
                    Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
                )
            });
        if waiting.count() < self.waiting_max.saturating_mul(PROXY_FACTOR) as usize {
            return Ok(());
        }
        Err(reject_waiting(PROXY_RETRY_MS))
    }

    /// Rejects a source that has started its chats for today, or whose proxy has.
    pub(super) fn check_daily(&self, source: u64, now: Millis) -> Result<(), Status> {
        let started = self.started.lock();
        let proxy_max = self.daily_max.saturating_mul(PROXY_FACTOR);
        let has_room = started.count_chats(source) < self.daily_max
            && started.count_chats(strip_claim(source)) < proxy_max;
        if started.day != day_of(now) || has_room {
            return Ok(());
        }

        metrics::observe_rejection("call", "rate_limit");
        let left_ms = (started.day + 1) * Millis::from(DAY_MS) - now;
        Err(rate_limited(
            "too many chats started from your address today; retry tomorrow \
             (--anonymous-chats-per-minute)",
            Duration::from_millis(left_ms.unsigned_abs()),
        ))
    }

    /// Counts a chat that has started. Failed calls are free, so an outage uses up nothing.
    pub(super) fn count_start(&self, source: u64, now: Millis) {
        if source == 0 {
            return;
        }

        let mut started = self.started.lock();
        if started.day != day_of(now) {
            started.day = day_of(now);
            started.by_source.clear();
        }
        while started.by_source.len() >= SOURCES_MAX {
            started.by_source.retain(|_, count| {
                *count /= 2;
                *count > 0
            });
        }
        *started.by_source.entry(source).or_default() += 1;
        if has_claim(source) {
            *started.by_source.entry(strip_claim(source)).or_default() += 1;
        }
    }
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

fn reject_waiting(retry_ms: u32) -> Status {
    metrics::observe_rejection("call", "waiting_limit");
    rate_limited(
        "too many chats from your address are waiting; retry when one is answered \
         (--anonymous-waiting-max)",
        Duration::from_millis(retry_ms.into()),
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

    #[test]
    fn a_source_gets_new_chats_on_the_next_day() {
        let limits = SourceLimits {
            waiting_max: 1,
            daily_max: 2,
            trusts_proxies: false,
            started: Mutex::default(),
        };
        for source in [7, 7, 8, 0, 0] {
            limits.count_start(source, 1_000);
        }

        assert!(limits.check_daily(7, 2_000).is_err());
        assert!(limits.check_daily(8, 2_000).is_ok());
        assert!(limits.check_daily(0, 2_000).is_ok());

        let tomorrow = Millis::from(DAY_MS);
        assert!(limits.check_daily(7, tomorrow).is_ok());
        limits.count_start(7, tomorrow);
        assert!(limits.check_daily(7, tomorrow).is_ok());
    }

    #[test]
    fn invented_clients_share_the_daily_limit_of_their_address() {
        let limits = SourceLimits {
            waiting_max: 1,
            daily_max: 1,
            trusts_proxies: false,
            started: Mutex::default(),
        };
        for client in 1..=5 {
            let source = add_claim(7, &[client; 32]);
            assert!(limits.check_daily(source, 1_000).is_ok());
            limits.count_start(source, 1_000);
            assert!(limits.check_daily(source, 1_000).is_err());
        }

        assert!(limits.check_daily(add_claim(7, &[6; 32]), 1_000).is_err());
        assert!(limits.check_daily(add_claim(8, &[6; 32]), 1_000).is_ok());
    }
}
