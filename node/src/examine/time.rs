//! Whether the cluster's time and the clocks of the nodes are right.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1::{Finding, Severity};
use meridian_routing::ids::{Millis, NodeId};

use super::tell;
use crate::cluster_time::clocks::{CLOCK_OFFSET_MAX, ClockReading};

/// Farther from the clocks than this, the time does not come right by itself within minutes.
const LASTS_FROM: Millis = 60_000;

/// The cluster's time beside the clocks, all at one moment.
#[derive(Clone, Debug, Default)]
pub struct Times {
    /// The cluster's time.
    pub cluster: Millis,
    /// What a majority of the voters' clocks agrees on; `None` if it is not known.
    pub agreed: Option<ClockReading>,
    /// The clocks of the voters that were heard lately.
    pub clocks: BTreeMap<NodeId, ClockReading>,
}

/// Reports clocks that are wrong, and a cluster's time that is.
pub(super) fn times(times: &Times, found: &mut Vec<Finding>) {
    let Some(agreed) = times.agreed else { return };
    if !agreed.is_certain() {
        let shown = times.clocks.iter();
        let shown: Vec<_> = shown
            .map(|(id, clock)| format!("{} by node {id}", minute(clock)))
            .collect();
        tell(
            found,
            (Severity::Warning, "clocks"),
            vec![String::new()],
            &format!(
                "no majority of the voters' clocks agrees; it is {}",
                shown.join(", ")
            ),
            "have every node's clock kept by NTP: until then nothing notices if the cluster's time goes wrong",
        );
    }
    for (id, clock) in &times.clocks {
        let off = agreed.offset_of(clock);
        if off.abs() > CLOCK_OFFSET_MAX {
            tell(
                found,
                (Severity::Warning, "node"),
                vec![id.to_string()],
                &format!("its clock is {} the clocks of a majority", apart(off)),
                "set it right and have it kept by NTP (`timedatectl`); the cluster's time does not follow it",
            );
        }
    }
    let off = agreed.offset_of(&ClockReading::exact(times.cluster));
    if off.abs() > CLOCK_OFFSET_MAX {
        let (severity, cure) = match off {
            LASTS_FROM.. => (
                Severity::Critical,
                "`meridian cluster set-time` puts it right, also backwards (docs/runbooks/time-wrong.md)",
            ),
            _ => (
                Severity::Notice,
                "look again in some minutes: it follows the clocks by itself",
            ),
        };
        tell(
            found,
            (severity, "time"),
            vec![String::new()],
            &format!(
                "the cluster's time is {} the clocks of a majority: hours, shifts and expiry dates are judged by it",
                apart(off)
            ),
            cure,
        );
    }
}

/// `8h ahead of` or `2m behind`. Rounded, since several nodes report the same.
fn apart(off: Millis) -> String {
    let minutes = (off.unsigned_abs() + 30_000) / 60_000;
    let long = match (minutes / 1_440, minutes / 60 % 24, minutes % 60) {
        (0, 0, 0) => "some seconds".to_owned(),
        (0, 0, minutes) => format!("{minutes}m"),
        (0, hours, 0) => format!("{hours}h"),
        (0, hours, minutes) => format!("{hours}h{minutes}m"),
        (days, 0, _) => format!("{days}d"),
        (days, hours, _) => format!("{days}d{hours}h"),
    };
    let side = if off > 0 { "ahead of" } else { "behind" };
    format!("{long} {side}")
}

/// The time of a clock in UTC, to the minute.
fn minute(clock: &ClockReading) -> String {
    match jiff::Timestamp::from_millisecond(clock.earliest) {
        Ok(at) => at.strftime("%Y-%m-%dT%H:%MZ").to_string(),
        Err(_) => "out of all bounds".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_time::clocks::majority_time;

    const HOUR: Millis = 3_600_000;
    const NOW: Millis = 1_767_600_000_000;

    fn found(cluster: Millis, clocks: &[Millis]) -> Vec<String> {
        let clocks = clocks.iter().map(|clock| ClockReading::exact(*clock));
        let clocks: BTreeMap<_, _> = (1..).zip(clocks).collect();
        let known: Vec<_> = clocks.values().copied().collect();
        let mut found = Vec::new();
        let seen = Times {
            cluster,
            agreed: majority_time(clocks.len(), &known),
            clocks,
        };
        times(&seen, &mut found);
        let told = found.iter().map(|f| {
            let (severity, about) = (f.severity(), format!("{} {}", f.kind, f.id));
            format!("{severity:?} {}: {}", about.trim_end(), f.what)
        });
        told.collect()
    }

    #[test]
    fn a_wrong_clock_and_a_wrong_time_are_told_apart() {
        assert!(found(NOW + 1_000, &[NOW, NOW, NOW + 2_000]).is_empty());
        assert_eq!(
            found(NOW, &[NOW, NOW + 8 * HOUR, NOW]),
            ["Warning node 2: its clock is 8h ahead of the clocks of a majority"]
        );
        let wrong = found(NOW + 720 * HOUR, &[NOW, NOW, NOW]);
        assert_eq!(wrong.len(), 1, "{wrong:?}");
        assert!(wrong[0].starts_with("Critical time: the cluster's time is 30d ahead of"));
        let soon_right = found(NOW - 20_000, &[NOW, NOW, NOW]);
        assert!(soon_right[0].starts_with("Notice time: "), "{soon_right:?}");
    }

    #[test]
    fn clocks_without_a_majority_are_all_named() {
        let two = found(NOW, &[NOW, NOW - 90 * 60_000]);
        assert_eq!(two.len(), 1, "{two:?}");
        assert!(
            two[0].ends_with("it is 2026-01-05T08:00Z by node 1, 2026-01-05T06:30Z by node 2"),
            "{two:?}"
        );
    }
}
