//! Plays a day with transfers and bots, keeps its own books, and compares the reports with them.
//!
//! Several teams work at once. Each has its own queues and plays one chat at a time, so the
//! outcome of every chat is known without asking the cluster. Nodes may fail meanwhile.

mod desk;
mod player;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures::future::try_join_all;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::time::to_duration;
use meridian_traffic::generate::WORKSPACE_NAME;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::timeout;
use tonic::transport::Channel;

use self::player::{Line, TeamPlayer};
use crate::clients::connection::build_rotation;
use crate::error::LoadError;
use crate::target::{ChannelPool, TargetCluster, rejection_error};

/// Teams that work at once.
const TEAMS: u64 = 4;
/// The id of the day's region and schedule.
const PLACE: &str = "books";
/// No timer may end a wait, an offer or a bot's turn, however slow the cluster is.
const HOUR_MS: u64 = 3_600_000;
const BOT_TURN_MS: u64 = 300_000;
/// Time limit for one chat, and for a node's report to become complete.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// Counts by queue and figure, without zeros.
type Counts = BTreeMap<(String, &'static str), u32>;

/// The counts of a played day.
#[derive(Clone, Debug)]
pub struct Books {
    /// The start of the ids of this day's queues.
    prefix: String,
    counts: Counts,
}

/// A count in which a node's report differs from the books.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BooksDifference {
    /// The queue.
    pub queue: String,
    /// The figure, as the report names it.
    pub figure: &'static str,
    /// The count in the books.
    pub played: u32,
    /// The count in the report.
    pub reported: u32,
}

/// Plays `chats` chats in new queues. Passes the number of finished chats to `on_progress`.
///
/// `on_configured` allows a cluster with another workspace's configuration.
///
/// # Errors
/// [`LoadError`] if the cluster is unreachable, rejects a step, or stalls.
pub async fn play_day(
    pools: Vec<ChannelPool>,
    chats: u64,
    on_configured: bool,
    mut on_progress: impl FnMut(u64),
) -> Result<Books, LoadError> {
    let cluster = TargetCluster::discover(pools).await?;
    cluster.check_test_cluster(on_configured).await?;

    // The end of this UUID is random.
    let prefix = format!("books-{:08x}", uuid::Uuid::now_v7().as_u128() as u32);
    let teams: Vec<_> = (0..TEAMS).map(|n| format!("{prefix}-{n}")).collect();
    let config = build_configuration(&teams);
    cluster.apply_configuration("the teams", config).await?;

    let mut finished = 0;
    let count_chat = Mutex::new(|| {
        finished += 1;
        on_progress(finished);
    });
    let players = (0..).zip(teams).map(|(number, team)| {
        let player = TeamPlayer::new(team, |n| cluster.rotation_from(PLACE, number + n));
        let stories = number..number + (chats + number) / TEAMS;
        play_team(player, stories, &count_chat)
    });

    let counts = try_join_all(players).await?.into_iter().flatten().collect();
    Ok(Books { prefix, counts })
}

async fn play_team(
    mut player: TeamPlayer,
    stories: Range<u64>,
    count_chat: &Mutex<impl FnMut()>,
) -> Result<Counts, LoadError> {
    for story in stories {
        let played = timeout(STALL_TIMEOUT, player.play_story(story)).await;
        played.map_err(|_| LoadError::Stalled("a chat"))??;
        count_chat.lock()();
    }
    Ok(player.counts)
}

fn build_configuration(teams: &[String]) -> api::Configuration {
    let mut config = api::Configuration {
        workspace: Some(api::Workspace {
            name: WORKSPACE_NAME.to_owned(),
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
    /// Returns each figure's sum over all queues.
    pub fn sum_figures(&self) -> BTreeMap<&'static str, u32> {
        let mut sums = BTreeMap::new();
        for ((_, figure), count) in &self.counts {
            *sums.entry(*figure).or_default() += count;
        }
        sums
    }

    /// Compares every count of one node's report with the books, once that report is complete.
    ///
    /// # Errors
    /// [`LoadError`] if the node rejects the request, or has no complete report in time.
    pub async fn compare_report(&self, node: Channel) -> Result<Vec<BooksDifference>, LoadError> {
        let rows = timeout(STALL_TIMEOUT, fetch_rows(node)).await;
        let rows = rows.map_err(|_| LoadError::Stalled("a report"))??;

        let mut reported = Counts::new();
        for row in rows {
            let queue = row.key.and_then(|key| key.queue_id).unwrap_or_default();
            if queue.starts_with(&self.prefix) {
                let counts = list_counts(&row.metrics.unwrap_or_default());
                reported.extend(counts.map(|(figure, count)| ((queue.clone(), figure), count)));
            }
        }

        let keys: BTreeSet<_> = self.counts.keys().chain(reported.keys()).collect();
        let compared = keys.into_iter().map(|key| BooksDifference {
            queue: key.0.clone(),
            figure: key.1,
            played: self.counts.get(key).copied().unwrap_or(0),
            reported: reported.get(key).copied().unwrap_or(0),
        });
        Ok(compared.filter(|c| c.played != c.reported).collect())
    }
}

/// Returns the report by queue. A node with an incomplete store waits before each response.
async fn fetch_rows(node: Channel) -> Result<Vec<api::ReportRow>, LoadError> {
    let mut node = build_rotation(vec![node]);
    let request = api::GetReportRequest {
        group_by: vec![api::ReportDimension::Queue.into()],
        ..Default::default()
    };

    loop {
        let report = node.call(request.clone(), |channel, request| async move {
            ReportServiceClient::new(channel).get_report(request).await
        });
        let report = report.await;
        let report = report.map_err(|status| rejection_error("a request for a report", &status))?;
        if report.status.is_some_and(|status| status.complete) {
            return Ok(report.rows);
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
