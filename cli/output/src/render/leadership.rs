//! Renders the current leader and its placement.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::{nonzero_or_dash, or_dash, role_cell};
use crate::output::{DisplayClock, Output, TableCell, printable, render_table};
use crate::time::{format_millis, format_relative};

const HEADER: [&str; 5] = ["node", "region", "role", "writes", "write time"];

/// Renders the leader and the inputs for leader placement.
pub fn render_leadership(leadership: &api::Leadership, output: &Output) -> String {
    if output.quiet {
        return nonzero_or_dash(leadership.leader_id);
    }

    let mut text = summary_lines(leadership, DisplayClock::system().now_ms).join("\n");
    if !leadership.members.is_empty() {
        let members = leadership.members.iter();
        let rows = members
            .map(|member| member_row(leadership, member))
            .collect();
        text += &format!("\n\n{}\n", render_table(&HEADER, rows, output.paint));
    }
    text
}

fn member_row(leadership: &api::Leadership, member: &api::LeadershipMember) -> Vec<TableCell> {
    let percent = member
        .writes
        .saturating_mul(100)
        .checked_div(leadership.writes);
    let write_ms = member.write_latency.map(|latency| latency.to_millis());

    vec![
        TableCell::from(member.node_id),
        TableCell::from(&member.region_id),
        role_cell(member.node_id == leadership.leader_id, member.voter),
        TableCell::from(percent.map_or("-".to_owned(), |percent| format!("{percent}%"))),
        TableCell::from(write_ms.map_or("-".to_owned(), |ms| format!("{ms}ms"))),
    ]
}

fn summary_lines(leadership: &api::Leadership, now_ms: i64) -> Vec<String> {
    let region = printable(or_dash(&leadership.region_id));
    let mut lines = vec![match (leadership.leader_id, leadership.time_as_leader) {
        (0, _) => "no leader is known".to_owned(),
        (id, None) => format!("node {id} in {region} leads"),
        (id, Some(led)) => {
            let ms = led.to_millis();
            // Round down to whole seconds after the first second.
            let led = format_millis(if ms < 1_000 { ms } else { ms - ms % 1_000 });
            format!("node {id} in {region} has led for {led}")
        }
    }];

    if let Some(pin) = &leadership.pin {
        lines.push(format!(
            "leadership is pinned to {} by {}, {}",
            printable(&pin.region_id),
            printable(&pin.by),
            format_relative(pin.created_at.to_millis(), now_ms)
        ));
    } else if leadership.follows_sun {
        lines.push(
            "leadership follows the sun: it moves to a region with consistently lower write latency"
                .to_owned(),
        );
    }
    // Only a leader explains its place.
    if !leadership.explanation.is_empty() {
        lines.push(printable(&leadership.explanation));
    }
    lines
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::{to_duration, to_timestamp};

    use super::*;

    fn summary_for(led_ms: Option<u64>, follows_sun: bool, pin: Option<&str>) -> Vec<String> {
        let pin = pin.map(|region| api::LeaderPin {
            region_id: region.to_owned(),
            by: "operator:ann".to_owned(),
            created_at: to_timestamp(10_000),
        });
        let leadership = api::Leadership {
            leader_id: 2,
            region_id: "us".to_owned(),
            time_as_leader: led_ms.and_then(to_duration),
            follows_sun,
            pin,
            ..Default::default()
        };
        summary_lines(&leadership, 70_000)
    }

    #[test]
    fn shows_leader_and_placement() {
        let sun = summary_for(Some(200_400), true, None);
        assert_eq!(sun[0], "node 2 in us has led for 3m20s");
        assert!(sun[1].starts_with("leadership follows the sun"), "{sun:?}");
        assert_eq!(summary_for(None, false, None), ["node 2 in us leads"]);
        let here = summary_for(None, true, Some("us"));
        assert_eq!(
            here[1],
            "leadership is pinned to us by operator:ann, 1m ago"
        );
        assert_eq!(here.len(), 2);
        assert_eq!(
            summary_lines(&api::Leadership::default(), 0),
            ["no leader is known"]
        );
    }
}
