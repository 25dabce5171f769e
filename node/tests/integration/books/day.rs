//! Plays a day with transfers and bots, keeps its own books, and compares the reports with them.
//!
//! Several teams work at once. Each has its own queues and plays one chat at a time, so the
//! outcome of every chat is known without asking the cluster. Nodes may fail meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures::future::join_all;
use meridian_client::NodeRotation;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::time::to_duration;
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::player::{Line, TeamPlayer};

/// Teams that work at once.
const TEAMS: u64 = 4;
/// The id of the day's region and schedule.
const PLACE: &str = "books";
/// No timer may end a wait, an offer or a bot's turn, however slow the cluster is.
const HOUR_MS: u64 = 3_600_000;
const BOT_TURN_MS: u64 = 300_000;
/// Time limit for one chat, and for a node's report to become complete.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Time limit for one call. Meanwhile the node itself retries across leader changes.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// Counts by queue and figure, without zeros.
pub(super) type Counts = BTreeMap<(String, &'static str), u32>;

/// The counts of a played day.
pub(super) struct Books {
    counts: Counts,
}

/// Plays `chats` chats on an empty cluster. Passes the number of finished chats to `on_progress`.
pub(super) async fn play_day(
    nodes: &[Channel],
    chats: u64,
    mut on_progress: impl FnMut(u64),
) -> Books {
    let teams: Vec<_> = (0..TEAMS).map(|n| format!("team-{n}")).collect();
    let request = api::ApplyConfigurationRequest {
        request_id: "teams".to_owned(),
        actor: "books".to_owned(),
        put: Some(build_configuration(&teams)),
        ..Default::default()
    };
    let mut admin = AdminServiceClient::new(nodes[0].clone());
    admin
        .apply_configuration(request)
        .await
        .expect("the teams are applied");

    let mut finished = 0;
    let count_chat = Mutex::new(|| {
        finished += 1;
        on_progress(finished);
    });
    let players = (0..).zip(teams).map(|(number, team)| {
        let player = TeamPlayer::new(team, |n| rotate_from(nodes, number + n));
        let stories = number..number + (chats + number) / TEAMS;
        play_team(player, stories, &count_chat)
    });

    let counts = join_all(players).await.into_iter().flatten().collect();
    Books { counts }
}

/// Returns a rotation over all nodes. `number` selects the first.
fn rotate_from(nodes: &[Channel], number: u64) -> NodeRotation {
    let mut channels = nodes.to_vec();
    channels.rotate_left(number as usize % nodes.len());
    NodeRotation::new(channels).with_attempt_timeout(CALL_TIMEOUT)
}

async fn play_team(
    mut player: TeamPlayer,
    stories: Range<u64>,
    count_chat: &Mutex<impl FnMut()>,
) -> Counts {
    for story in stories {
        let played = timeout(STALL_TIMEOUT, player.play_story(story)).await;
        played.expect("the chat ends in time");
        count_chat.lock()();
    }
    player.counts
}

fn build_configuration(teams: &[String]) -> api::Configuration {
    let mut config = api::Configuration {
        workspace: Some(api::Workspace {
            name: "Books".to_owned(),
            ..Default::default()
        }),
        schedules: vec![api::Schedule {
            id: PLACE.to_owned(),
            time_zone: "Etc/UTC".to_owned(),
            spans: vec![api::UtcSpan::from_millis(0, 1 << 47)],
            ..Default::default()
        }],
        regions: vec![api::Region {
            id: PLACE.to_owned(),
            time_zone: "Etc/UTC".to_owned(),
            schedule: PLACE.to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };

    for team in teams {
        for line in Line::ALL {
            let id = line.format_id(team);
            config.queues.push(api::Queue {
                id: id.clone(),
                offer_timeout: to_duration(HOUR_MS),
                reoffer_after: to_duration(HOUR_MS),
                service_level_threshold: to_duration(HOUR_MS),
                bot_turn_timeout: to_duration(BOT_TURN_MS),
                ..Default::default()
            });
            config.agents.push(api::Agent {
                name: id.clone(),
                region: PLACE.to_owned(),
                languages: vec![api::SpokenLanguage {
                    language: "en".to_owned(),
                    level: api::LanguageLevel::Native.into(),
                }],
                queues: vec![id.clone()],
                capacity: 5,
                bot: line == Line::Front,
                id,
                ..Default::default()
            });
        }
    }
    config
}

impl Books {
    /// Returns a figure's sum over all queues.
    pub fn sum_figure(&self, figure: &str) -> u32 {
        let counts = self.counts.iter().filter(|((_, name), _)| *name == figure);
        counts.map(|(_, count)| count).sum()
    }

    /// Describes each count in which a node's complete report differs from the books.
    pub async fn compare_report(&self, node: Channel) -> Vec<String> {
        let rows = timeout(STALL_TIMEOUT, fetch_rows(node)).await;
        let mut reported = Counts::new();
        for row in rows.expect("the report is complete in time") {
            let queue = row.key.and_then(|key| key.queue_id).unwrap_or_default();
            let counts = list_counts(&row.metrics.unwrap_or_default());
            reported.extend(counts.map(|(figure, count)| ((queue.clone(), figure), count)));
        }

        let keys: BTreeSet<_> = self.counts.keys().chain(reported.keys()).collect();
        let mut differences = Vec::new();
        for key in keys {
            let played = self.counts.get(key).copied().unwrap_or(0);
            let reported = reported.get(key).copied().unwrap_or(0);
            if played != reported {
                differences.push(format!("{key:?}: played {played}, reported {reported}"));
            }
        }
        differences
    }
}

/// Returns the report by queue. A node with an incomplete store waits before each response.
async fn fetch_rows(node: Channel) -> Vec<api::ReportRow> {
    let mut node = rotate_from(&[node], 0);
    let request = api::GetReportRequest {
        group_by: vec![api::ReportDimension::Queue.into()],
        ..Default::default()
    };

    loop {
        let report = node.call(request.clone(), |channel, request| async move {
            ReportServiceClient::new(channel).get_report(request).await
        });
        let report = report.await.expect("a report");
        if report.status.is_some_and(|status| status.complete) {
            return report.rows;
        }
    }
}

fn list_counts(metrics: &api::ReportMetrics) -> [(&'static str, u32); 18] {
    [
        ("chats", metrics.chats),
        ("received", metrics.received),
        ("answered", metrics.answered),
        ("answered_in_target", metrics.answered_in_target),
        ("abandoned", metrics.abandoned),
        ("flowed_out", metrics.flowed_out),
        ("waiting", metrics.waiting),
        ("handled", metrics.handled),
        ("resolved", metrics.resolved),
        ("first_contact_chats", metrics.first_contact_chats),
        ("offers", metrics.offers),
        ("offers_declined", metrics.offers_declined),
        ("offers_missed", metrics.offers_missed),
        ("bot_solved", metrics.bot_solved),
        ("bot_left", metrics.bot_left),
        ("bot_handed_over", metrics.bot_handed_over),
        ("bot_failed", metrics.bot_failed),
        ("csat_answers", metrics.csat.map_or(0, |csat| csat.answers)),
    ]
}
