//! Orders the regions by the working time that they have left.

use std::collections::BTreeMap;

use meridian_time::Millis;

use crate::ids::*;
use crate::model::*;
use crate::state::State;

/// The place of each region in sun order, 0 the best. Regions that tie share a place.
pub type SunOrder = BTreeMap<RegionId, usize>;

/// Returns the place of a region in sun order. An unknown region comes last.
pub(super) fn find_place(sun: &SunOrder, region: &RegionId) -> usize {
    sun.get(region).copied().unwrap_or(usize::MAX)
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
    use meridian_time::UtcTime;

    use super::*;

    #[test]
    fn the_region_with_most_of_its_day_left_leads() {
        let mut state = State::default();
        for (id, start, end) in [
            ("ap", 0, 50),
            ("eu", 40, 90),
            ("us", 70, 120),
            ("xx", 60, 70),
        ] {
            let s = Schedule {
                id: id.into(),
                spans: vec![Span {
                    start: UtcTime::from_millis(start),
                    end: UtcTime::from_millis(end),
                }],
                horizon: UtcTime::from_millis(100),
                zone_data: String::new(),
                source: vec![],
                offer_cutoff_ms: Millis::ZERO,
                handover_ms: None,
                requeue_on_timeout: false,
            };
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
