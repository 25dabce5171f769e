//! Schedule lookups and the follow-the-sun order of regions.

use std::collections::BTreeMap;

use meridian_time::{Millis, UtcTime};

use crate::ids::*;
use crate::limits::SHIFT_ENDING_MS;
use crate::model::*;
use crate::state::State;

/// The place of each region in sun order, 0 the best. Regions that tie share a place.
pub type SunOrder = BTreeMap<RegionId, usize>;

/// Maximum gap between spans of one working day, so that a lunch break does not end it.
pub(crate) const SAME_DAY_MS: Millis = Millis::from_hours(6);

impl Schedule {
    /// Returns the span that contains `at`.
    pub fn span_at(&self, at: UtcTime) -> Option<Span> {
        let next = self.spans.partition_point(|s| s.end <= at);
        self.spans.get(next).copied().filter(|s| s.start <= at)
    }
    /// Returns true if `at` is working time.
    pub fn contains(&self, at: UtcTime) -> bool {
        self.span_at(at).is_some()
    }
    /// Returns the first known start after `at`.
    pub fn next_start(&self, at: UtcTime) -> Option<UtcTime> {
        let next = self.spans.partition_point(|s| s.start <= at);
        self.spans.get(next).map(|s| s.start)
    }
    /// Returns the end of a span's working day. Later spans extend the day across breaks, up to 24
    /// hours.
    pub fn day_end(&self, span: Span) -> UtcTime {
        let mut end = span.end;
        let from = self.spans.partition_point(|s| s.start <= span.start);
        for next in &self.spans[from..] {
            let day_over = next.start - end > SAME_DAY_MS || next.end - span.start > Millis::DAY;
            if day_over {
                break;
            }
            end = next.end;
        }
        end
    }
    /// Returns true if `at` is too close to the end of the working day for new offers.
    pub fn past_offer_cutoff(&self, at: UtcTime) -> bool {
        self.offer_cutoff_ms > Millis::ZERO && self.day_ends_within(at, self.offer_cutoff_ms)
    }
    /// Returns true if `at` is working time, and at most `margin_ms` before the end of the day.
    pub(crate) fn day_ends_within(&self, at: UtcTime, margin_ms: Millis) -> bool {
        self.span_at(at)
            .is_some_and(|span| self.day_end(span) - at <= margin_ms)
    }
    /// Returns the first time after `at` at which the schedule changes its agents' offers or rank.
    pub(crate) fn next_change(&self, at: UtcTime) -> Option<UtcTime> {
        let edge = self.next_edge(at)?;
        let Some(span) = self.span_at(at) else {
            return Some(edge);
        };

        let end = self.day_end(span);
        let changes = [self.offer_cutoff_ms, SHIFT_ENDING_MS].map(|ms| end - ms);
        let later = changes.into_iter().filter(|change| *change > at);
        Some(later.fold(edge, UtcTime::min))
    }
    /// Returns the first start or end after `at`.
    pub(crate) fn next_edge(&self, at: UtcTime) -> Option<UtcTime> {
        let end = self.span_at(at).map(|s| s.end);
        end.or_else(|| self.next_start(at))
    }
}

impl State {
    /// Returns true if a region is inside its working hours, and not closed.
    pub(crate) fn region_at_work(&self, region: &RegionId) -> bool {
        let hours = self.regions.get(region).map(|r| &r.schedule);
        hours.is_some_and(|s| self.schedule_open(s)) && !self.is_region_closed(region)
    }
    /// Ranks the regions. Working regions come first, by most working time left, up to a day. The
    /// others follow, by earliest start.
    pub fn sun_order(&self) -> SunOrder {
        let now = self.meta.now;
        let mut order: Vec<_> = self
            .regions
            .values()
            .map(|region| {
                let open = |_: &&Schedule| !self.is_region_closed(&region.id);
                let schedule = self.schedules.get(&region.schedule).filter(open);
                let at_work = schedule.and_then(|s| Some(s.day_end(s.span_at(now)?)));
                let key = match at_work {
                    Some(end) => (0, -(end - now).min(Millis::DAY)),
                    None => (
                        1,
                        schedule
                            .and_then(|s| s.next_start(now))
                            .map_or(Millis::MAX, |start| start - now),
                    ),
                };
                (key, &region.id)
            })
            .collect();
        order.sort();
        order
            .iter()
            .map(|&(key, id)| (id.clone(), order.partition_point(|other| other.0 < key)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(spans: &[(i64, i64)]) -> Schedule {
        let spans = spans
            .iter()
            .map(|(start, end)| Span {
                start: UtcTime::from_millis(*start),
                end: UtcTime::from_millis(*end),
            })
            .collect();
        Schedule {
            id: "s".into(),
            spans,
            horizon: UtcTime::from_millis(100),
            zone_data: String::new(),
            source: vec![],
            offer_cutoff_ms: Millis::ZERO,
            handover_ms: None,
            requeue_on_timeout: false,
        }
    }

    #[test]
    fn edges_are_half_open() {
        let s = schedule(&[(10, 20), (30, 40)]);
        assert!(
            !s.contains(UtcTime::from_millis(9))
                && s.contains(UtcTime::from_millis(10))
                && s.contains(UtcTime::from_millis(19))
                && !s.contains(UtcTime::from_millis(20))
        );
        let at = UtcTime::from_millis;
        assert_eq!(
            [0, 10, 20, 40].map(|ms| s.next_edge(at(ms))),
            [Some(at(10)), Some(at(20)), Some(at(30)), None]
        );
        assert_eq!(s.next_start(at(10)), Some(at(30)));
    }

    #[test]
    fn a_lunch_break_does_not_end_the_day() {
        const H: i64 = 3_600_000;
        let s = schedule(&[(8 * H, 12 * H), (13 * H, 17 * H), (32 * H, 36 * H)]);
        assert_eq!(s.day_end(s.spans[0]), UtcTime::from_millis(17 * H));
        assert_eq!(s.day_end(s.spans[1]), UtcTime::from_millis(17 * H));
        let round = schedule(&[(0, 20 * H), (20 * H, 24 * H), (24 * H, 48 * H)]);
        assert_eq!(
            round.day_end(round.spans[0]),
            UtcTime::from_millis(24 * H),
            "a day at most"
        );
    }

    #[test]
    fn the_region_with_most_of_its_day_left_leads() {
        let mut state = State::default();
        for (id, spans) in [
            ("ap", &[(0, 50)][..]),
            ("eu", &[(40, 90)]),
            ("us", &[(70, 120)]),
            ("xx", &[(60, 70)]),
        ] {
            let mut s = schedule(spans);
            s.id = id.into();
            state.regions.insert(
                id.into(),
                Region {
                    id: id.into(),
                    name: String::new(),
                    time_zone: String::new(),
                    schedule: id.into(),
                    neighbors: vec![],
                },
            );
            state.schedules.insert(id.into(), s);
        }
        let order = |state: &State| {
            let mut order: Vec<_> = state
                .sun_order()
                .into_iter()
                .map(|(id, at)| (at, String::from(id)))
                .collect();
            order.sort();
            order
                .into_iter()
                .map(|(_, id)| id)
                .collect::<Vec<_>>()
                .join(" ")
        };
        state.meta.now = UtcTime::from_millis(45);
        assert_eq!(order(&state), "eu ap xx us");
        state.meta.now = UtcTime::from_millis(80);
        assert_eq!(order(&state), "us eu ap xx");
    }
}
