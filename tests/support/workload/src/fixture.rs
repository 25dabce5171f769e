//! The test configuration: three regions with overlapping shifts, two queues, and agents with one
//! or two languages.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_duration, to_timestamp};
use tokio::time::Instant;

/// Languages spoken.
pub const LANGUAGES: [&str; 3] = ["en", "pt-BR", "de"];
/// Languages of visitors. No agent speaks the last one, so it needs the default language.
pub const VISITOR_LANGUAGES: [&str; 4] = ["en", "pt-BR", "de", "fr-FR"];
/// Queue ids. The second queue has opening hours.
pub const QUEUES: [&str; 2] = ["q", "desk"];
/// A question that matches a topic. Half of the agents have that topic's skill.
pub const BILLING_QUESTION: &str = "I was charged twice";
/// The number of agents for a short run.
pub const AGENTS: u64 = 9;
/// Longest wait in the first queue, in ms. Then a chat is deferred and must still be offered to the
/// next free agent.
const MAX_WAIT_MS: u64 = 8_000;
/// Returns the capacity of agent `n`.
pub fn capacity(n: u64) -> u32 {
    1 + n as u32 % 2
}

/// Returns the name of a region.
pub fn region_name(region: usize) -> String {
    ["ap", "eu", "us"][region % 3].to_owned()
}

/// Divides a run into compressed days with shifts.
#[derive(Clone, Copy, Debug)]
pub struct RunCalendar {
    /// The moment that the clocks count from.
    pub origin: Instant,
    /// The correct wall-clock time at `origin`, in ms.
    pub origin_ms: i64,
    /// The start of the first day.
    pub begins: Instant,
    /// The length of a day.
    pub day_length: Duration,
    /// The end of the last day.
    pub ends: Instant,
}

impl RunCalendar {
    /// Returns the correct wall-clock time at an instant, in ms.
    pub fn wall_ms(&self, at: Instant) -> i64 {
        let passed = (at - self.origin).as_millis();
        self.origin_ms + i64::try_from(passed).unwrap_or(i64::MAX)
    }

    /// The shifts of a region's agents: ten of 24 hours, eight hours later in each region.
    pub fn shifts(&self, region: usize) -> Vec<(Instant, Instant)> {
        let days = (self.ends - self.begins)
            .div_duration_f64(self.day_length)
            .ceil() as i32;
        let hour = |n: i32| {
            let at = self.begins + self.day_length.mul_f64(f64::from(n.max(0)) / 24.0);
            at.min(self.ends)
        };
        let firsts = (-1..days).map(|day| 24 * day + 8 * region as i32);
        let shifts = firsts.map(|from| (hour(from), hour(from + 10)));
        shifts.filter(|(from, to)| from < to).collect()
    }

    /// Builds a schedule from shifts. It stays open after the last day, so that all chats can
    /// finish.
    fn build_schedule(
        &self,
        id: String,
        shifts: &[(Instant, Instant)],
        handover: bool,
    ) -> Schedule {
        let ms = |at| self.wall_ms(at);
        let shifts = shifts.iter().map(|(from, to)| (ms(*from), ms(*to)));
        let mut spans: Vec<UtcSpan> = Vec::new();
        for (from_ms, to_ms) in shifts.chain([(ms(self.ends), 1 << 47)]) {
            match spans.last_mut() {
                Some(last) if last.ends_at.to_millis() >= from_ms => {
                    last.ends_at = to_timestamp(to_ms)
                }
                _ => spans.push(UtcSpan::from_millis(from_ms, to_ms)),
            }
        }
        let hour = u64::try_from(self.day_length.as_millis() / 24).unwrap_or(u64::MAX);
        Schedule {
            id,
            time_zone: "Etc/UTC".to_owned(),
            spans,
            offer_cutoff: to_duration(if handover { hour / 2 } else { 0 }),
            handover: to_duration(if handover { hour * 2 } else { 0 }),
            requeue_on_timeout: handover,
            ..Default::default()
        }
    }
}

/// Returns the region of agent `n`.
pub fn home_region(n: u64) -> usize {
    n as usize % 3
}

/// Builds the test configuration. With `handover`, agents hand over their chats when their shift
/// ends.
pub fn test_configuration(calendar: &RunCalendar, agents: u64, handover: bool) -> Configuration {
    let region = |n: usize| Region {
        id: region_name(n),
        time_zone: "Etc/UTC".to_owned(),
        schedule: region_name(n),
        ..Default::default()
    };
    let agent = |n: u64| Agent {
        id: format!("a{n}"),
        name: format!("a{n}"),
        region: region_name(home_region(n)),
        schedule: region_name(home_region(n)),
        languages: [n, n + n / 3]
            .into_iter()
            .map(|at| LANGUAGES[at as usize % 3])
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(|language| SpokenLanguage {
                language: language.to_owned(),
                level: LanguageLevel::Native.into(),
            })
            .collect(),
        queues: QUEUES.map(str::to_owned).to_vec(),
        capacity: capacity(n),
        skills: Vec::from_iter(n.is_multiple_of(2).then(|| SkillLevel {
            skill: "billing".to_owned(),
            level: 1,
        })),
        ..Default::default()
    };
    let queue = |id: &str, schedule: String| Queue {
        id: id.to_owned(),
        schedule,
        offer_timeout: to_duration(5_000),
        wrap_up: to_duration(3_000),
        reoffer_after: to_duration(5_000),
        sticky: to_duration(60_000),
        pending_timeout: to_duration(10_000),
        vip_priority: 2,
        ..Default::default()
    };
    let region_hours =
        (0..3).map(|n| calendar.build_schedule(region_name(n), &calendar.shifts(n), handover));
    Configuration {
        workspace: Some(Workspace {
            name: "sim".to_owned(),
            email_unread_after: to_duration(2_000),
            topics: vec![Topic {
                id: "billing".to_owned(),
                examples: vec![BILLING_QUESTION.to_owned()],
                skill: "billing".to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        }),
        schedules: region_hours
            .chain([calendar.build_schedule("desk".to_owned(), &calendar.shifts(1), false)])
            .collect(),
        regions: (0..3).map(region).collect(),
        queues: vec![
            Queue {
                max_wait: to_duration(MAX_WAIT_MS),
                ..queue(QUEUES[0], String::new())
            },
            queue(QUEUES[1], "desk".to_owned()),
        ],
        agents: (0..agents).map(agent).collect(),
        ..Default::default()
    }
}
