//! Names the network address of a visitor's new chat, and limits its chats per day.
//!
//! Each new chat can create a contact. The routing core limits the chats that wait.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use meridian_routing::ids::Millis;
use meridian_routing::limits::{DAY_MS, SOURCE_FIELD};
use meridian_routing::model::effect::Reject;
use meridian_routing::model::retention::day_of;
use meridian_routing::state::State;
use parking_lot::Mutex;
use tonic::{Request, Status};

use super::principal_of;
use crate::admission::access::Scope;
use crate::base::credentials::tokens::derive_secret;
use crate::base::metrics;
use crate::base::settings::NodeSettings;
use crate::base::status::rate_limited;
use crate::engine::driver::{CallSource, WriteError};

/// A source may start as many chats per day as this many minutes allow at the full rate.
const MINUTES_PER_DAY: u32 = 10;
/// Number of sources at which those with few chats are forgotten.
const SOURCES_MAX: usize = 100_000;
/// Headers that reveal a proxy.
const PROXY_HEADERS: [&str; 2] = ["x-forwarded-for", "forwarded"];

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

    /// Returns a keyed digest of a visitor's address, or 0 if the address is not the visitor's own.
    ///
    /// One block would otherwise shut out everybody behind a proxy that the operator has not named.
    pub(super) fn identify_source<T>(
        &self,
        request: &Request<T>,
        state: &State,
    ) -> Result<u64, WriteError> {
        let call = request.extensions().get::<CallSource>();
        let Some(address) = call.and_then(|call| call.address) else {
            return Ok(0);
        };

        let headers = request.metadata();
        let is_forwarded = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
        let is_proxy = is_forwarded && !self.trusts_proxies && is_private(address);
        if is_proxy || principal_of(request).scope != Scope::Anonymous {
            return Ok(0);
        }

        let digest = derive_secret("msource.", &address.to_string(), state);
        let start = digest.and_then(|digest| digest.first_chunk::<8>().copied());
        start.map(u64::from_be_bytes).ok_or(WriteError::Starting)
    }

    /// Rejects a source that has started its chats for today.
    pub(super) fn check_daily(&self, source: u64, now: Millis) -> Result<(), Status> {
        let started = self.started.lock();
        let count = started.by_source.get(&source).copied().unwrap_or(0);
        if started.day != day_of(now) || count < self.daily_max {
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
    }
}

/// Converts the failure of a start. Names the flag if the source has too many waiting chats.
pub(super) fn start_error_to_status(error: WriteError) -> Status {
    match error {
        WriteError::Rejected(Reject::Full {
            field, retry_ms, ..
        }) if field == SOURCE_FIELD => {
            metrics::observe_rejection("call", "waiting_limit");
            rate_limited(
                "too many chats from your address are waiting; retry when one is answered \
                 (--anonymous-waiting-max)",
                Duration::from_millis(retry_ms.into()),
            )
        }
        other => other.into(),
    }
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_private() || v4.is_link_local(),
        // The prefix of the loopback address is all zeros.
        IpAddr::V6(v6) => v6.is_unspecified() || v6.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
