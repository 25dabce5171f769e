//! Counts real and simulated events alike, with the definitions of the reports.

use std::collections::BTreeMap;
use std::ops::Range;

use meridian_core::apply::Outcome;
use meridian_core::command::{Command, StampedCommand};
use meridian_core::ids::OrEmpty;
use meridian_core::model::event::Fact;
use meridian_engine::convert::event::event_to_api;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use meridian_report_store::report::{strip_subtags, tally_waits};
use meridian_time::{Millis, UtcTime};

use crate::simulator::Script;

/// The prefix of the chats that make work, but whose waits do not count.
pub(crate) const UNCOUNTED_PREFIX: &str = "uncounted-";

/// The waits and the staffed time of a period.
pub struct Measurement {
    period: Range<UtcTime>,
    /// The waits for a person that began in the period, by their numbers.
    waits: BTreeMap<u64, api::ChatWait>,
    /// The time since which each agent is available and on shift.
    staffed_since: BTreeMap<String, UtcTime>,
    staffed_ms: Millis,
    /// The number of chats that could not start.
    pub turned_away: u32,
}

impl Measurement {
    /// Starts to measure a period.
    pub fn new(period: Range<UtcTime>) -> Self {
        Self {
            period,
            waits: BTreeMap::new(),
            staffed_since: BTreeMap::new(),
            staffed_ms: Millis::ZERO,
            turned_away: 0,
        }
    }

    /// Adds the next event.
    pub fn add(&mut self, event: &api::Event) {
        match &event.fact {
            Some(api::event::Fact::WaitEnded(wait)) if wait.result() == api::WaitResult::Bot => {
                self.waits.remove(&wait.start_number);
            }
            Some(api::event::Fact::WaitStarted(wait) | api::event::Fact::WaitEnded(wait))
                if self
                    .period
                    .contains(&UtcTime::from_millis(wait.started_at.to_millis())) =>
            {
                self.waits.insert(wait.start_number, wait.clone());
            }
            Some(api::event::Fact::AgentChanged(changed)) => {
                self.count_staffed_time(
                    UtcTime::from_millis(event.occurred_at.to_millis()),
                    changed,
                );
            }
            _ => {}
        }
    }

    fn count_staffed_time(&mut self, at: UtcTime, changed: &api::AgentChanged) {
        let Some(agent) = changed.agent.as_ref().filter(|agent| !agent.bot) else {
            return;
        };
        let at = at.clamp(self.period.start, self.period.end);

        if let Some(since) = self.staffed_since.remove(&agent.agent_id) {
            self.staffed_ms += at - since;
        }
        if changed.presence() == api::Presence::Available && changed.on_shift {
            self.staffed_since.insert(agent.agent_id.clone(), at);
        }
    }

    /// Returns the hours for which agents were available and on shift.
    pub fn sum_staff_hours(&self) -> f64 {
        let open = self.staffed_since.values().map(|at| self.period.end - *at);
        (self.staffed_ms + open.sum()).as_millis() as f64 / Millis::HOUR.as_millis() as f64
    }

    /// Returns the figures of all waits.
    pub fn tally_all(&self) -> api::ReportMetrics {
        tally_waits(self.waits.values())
    }

    /// Returns the figures of the waits of each language.
    pub fn tally_languages(&self) -> BTreeMap<String, api::ReportMetrics> {
        self.tally_by(|wait| strip_subtags(&wait.language))
    }

    /// Returns the figures of the waits of each language and UTC hour of the day.
    pub fn tally_language_hours(&self) -> BTreeMap<(String, u32), api::ReportMetrics> {
        self.tally_by(|wait| {
            let hour = wait.started_at.to_millis() / Millis::HOUR.as_millis() % 24;
            (strip_subtags(&wait.language), hour as u32)
        })
    }

    fn tally_by<K: Ord>(
        &self,
        key: impl Fn(&api::ChatWait) -> K,
    ) -> BTreeMap<K, api::ReportMetrics> {
        let mut groups = BTreeMap::<K, Vec<_>>::new();
        for wait in self.waits.values() {
            groups.entry(key(wait)).or_default().push(wait);
        }

        let groups = groups.into_iter();
        groups.map(|(k, waits)| (k, tally_waits(waits))).collect()
    }
}

impl Script for Measurement {
    fn observe(&mut self, stamped: StampedCommand, outcome: &Outcome) {
        if let (Command::StartChat(new), Err(_)) = (&stamped.command, &outcome.result) {
            self.turned_away += u32::from(!new.chat.as_str().starts_with(UNCOUNTED_PREFIX));
        }

        for event in &outcome.events {
            if matches!(
                event.fact,
                Fact::WaitStarted(_) | Fact::WaitEnded(..) | Fact::AgentChanged(_)
            ) && !event.chat.or_empty().starts_with(UNCOUNTED_PREFIX)
            {
                self.add(&event_to_api(event));
            }
        }
    }
}
