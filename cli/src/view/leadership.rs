//! View of the current leader and its placement.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::role_cell;
use crate::output::{DisplayClock, Output, TableCell, Tabular, printable};
use crate::time::{format_millis, format_relative, rfc3339};

/// The current leader and the inputs for leader placement.
#[derive(Clone, Debug, Serialize)]
pub struct LeadershipView {
    leader_id: Option<u64>,
    region_id: Option<String>,
    term: u64,
    led_ms: Option<u64>,
    follows_sun: bool,
    pin: Option<LeaderPinView>,
    /// Total writes counted for leader placement, over all members.
    writes: u64,
    members: Vec<LeaderCandidateView>,
}

#[derive(Clone, Debug, Serialize)]
struct LeaderPinView {
    region_id: String,
    by: String,
    at: Option<String>,
    #[serde(skip)]
    at_ms: i64,
}

/// A member as a candidate for leadership.
#[derive(Clone, Debug, Serialize)]
struct LeaderCandidateView {
    node_id: u64,
    region_id: String,
    voter: bool,
    leader: bool,
    /// This member's share of the writes; `None` if there are no writes.
    writes_percent: Option<u64>,
    /// Estimated mean write latency with this member as leader.
    write_ms: Option<u64>,
}

impl From<api::Leadership> for LeadershipView {
    fn from(l: api::Leadership) -> Self {
        let (leader_id, writes) = (l.leader_id, l.writes);
        let candidate = |m: api::LeadershipMember| LeaderCandidateView {
            node_id: m.node_id,
            region_id: m.region_id,
            voter: m.voter,
            leader: m.node_id == leader_id,
            writes_percent: m.writes.saturating_mul(100).checked_div(writes),
            write_ms: m.write_us.map(|us| us.div_ceil(1_000)),
        };
        let pin = |pin: api::LeaderPin| LeaderPinView {
            region_id: pin.region_id,
            by: pin.by,
            at: rfc3339(pin.at_ms),
            at_ms: pin.at_ms,
        };
        Self {
            leader_id: (leader_id != 0).then_some(leader_id),
            region_id: super::non_empty(l.region_id),
            term: l.term,
            led_ms: l.led_ms,
            follows_sun: l.follows_sun,
            pin: l.pin.map(pin),
            writes,
            members: l.members.into_iter().map(candidate).collect(),
        }
    }
}

impl Tabular for LeaderCandidateView {
    const HEADER: &'static [&'static str] = &["node", "region", "role", "writes", "write time"];

    fn id(&self) -> String {
        self.node_id.to_string()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let role = role_cell(self.leader, self.voter);
        let percent = self.writes_percent.map(|percent| format!("{percent}%"));
        let time = self.write_ms.map(|ms| format!("{ms}ms"));
        vec![
            TableCell::from(self.node_id),
            TableCell::from(&self.region_id),
            role,
            TableCell::from(percent.unwrap_or("-".to_owned())),
            TableCell::from(time.unwrap_or("-".to_owned())),
        ]
    }
}

impl LeadershipView {
    /// Returns the leader's node id, if known.
    pub fn leader_id(&self) -> Option<u64> {
        self.leader_id
    }

    /// Renders the view as text.
    pub fn render_leadership(&self, output: &Output) -> String {
        if output.quiet {
            return self.leader_id.map_or("-".to_owned(), |id| id.to_string());
        }
        let mut text = self.summary_lines(DisplayClock::system().now_ms).join("\n");
        if !self.members.is_empty() {
            text.push_str(&format!("\n\n{}\n", output.format_table(&self.members)));
        }
        text
    }

    fn summary_lines(&self, now_ms: i64) -> Vec<String> {
        let region = printable(self.region_id.as_deref().unwrap_or("-"));
        let mut lines = vec![match (self.leader_id, self.led_ms) {
            (None, _) => "no leader is known".to_owned(),
            (Some(id), None) => format!("node {id} in {region} leads"),
            (Some(id), Some(ms)) => {
                // Round down to whole seconds after the first second.
                let led = format_millis(if ms < 1_000 { ms } else { ms - ms % 1_000 });
                format!("node {id} in {region} has led for {led}")
            }
        }];
        match &self.pin {
            Some(pin) => {
                lines.push(format!(
                    "leadership is pinned to {} by {}, {}",
                    printable(&pin.region_id),
                    printable(&pin.by),
                    format_relative(pin.at_ms, now_ms)
                ));
                if self.region_id.as_ref() != Some(&pin.region_id) {
                    lines.push("it moves there once a voter there has caught up".to_owned());
                }
            }
            None if self.follows_sun => lines.push(
                "leadership follows the sun: it moves to a region with consistently lower write \
                 latency"
                    .to_owned(),
            ),
            // The leader has disabled it, or runs an older version.
            None if self.led_ms.is_some() => {
                lines.push("this leader does not follow the sun (--leadership stay)".to_owned());
            }
            None => {}
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary_for(led_ms: Option<u64>, follows_sun: bool, pin: Option<&str>) -> Vec<String> {
        let pin = pin.map(|region| api::LeaderPin {
            region_id: region.to_owned(),
            by: "operator:ann".to_owned(),
            at_ms: 10_000,
        });
        let shown = LeadershipView::from(api::Leadership {
            leader_id: 2,
            region_id: "us".to_owned(),
            led_ms,
            follows_sun,
            pin,
            ..Default::default()
        });
        shown.summary_lines(70_000)
    }

    #[test]
    fn shows_leader_and_placement() {
        let sun = summary_for(Some(200_400), true, None);
        assert_eq!(sun[0], "node 2 in us has led for 3m20s");
        assert!(sun[1].starts_with("leadership follows the sun"), "{sun:?}");
        assert!(summary_for(Some(1), false, None)[1].contains("--leadership stay"));
        assert_eq!(summary_for(None, false, None), ["node 2 in us leads"]);
        let here = summary_for(None, true, Some("us"));
        assert_eq!(
            here[1],
            "leadership is pinned to us by operator:ann, 1m ago"
        );
        assert_eq!(here.len(), 2);
        assert!(summary_for(None, true, Some("eu"))[2].starts_with("it moves there"));
        assert_eq!(
            LeadershipView::from(api::Leadership::default()).summary_lines(0),
            ["no leader is known"]
        );
    }
}
