//! What there is to route and how it goes: read when scraped. Every replica tells the same of queues, agents and regions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_routing::lines::Awaited;
use meridian_routing::model::{Presence, Queue};
use meridian_routing::service::Minute;
use meridian_routing::state::{State, Totals};
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;

use super::{About, ReadOf, counter, gauge};
use crate::driver::Driver;

/// So many languages of a queue are told by name, those with most chats; visitors may name any, so the rest is one.
const LANGUAGES_MAX: usize = 30;
const OTHER: &str = "other";

/// Registers them.
pub(super) fn observe(meter: &Meter, driver: &Arc<Driver>) {
    queues(meter, driver);
    languages(meter, driver);
    of_late(meter, driver);
    agents(meter, driver);
    regions(meter, driver);
    totals(meter, driver);
    held_here(meter, driver);
}

fn queue(id: impl ToString) -> KeyValue {
    KeyValue::new("queue", id.to_string())
}

fn queues(meter: &Meter, driver: &Arc<Driver>) {
    let about = ("meridian.chats", "{chat}", "Open chats by queue and phase.");
    gauge(meter, driver, about, |d, tell| {
        let state = d.state();
        for id in state.queues().keys() {
            let c = state.queue_counts(id);
            for (phase, count) in [
                ("waiting", c.waiting),
                ("offered", c.offered),
                ("active", c.active),
                ("wrap_up", c.wrap_up),
                ("deferred", c.deferred),
                ("tracked", c.tracked),
            ] {
                tell(count.into(), &[queue(id), KeyValue::new("phase", phase)]);
            }
        }
    });
    let about = (
        "meridian.queue.agents",
        "{agent}",
        "Agents of a queue who are at work, and those of them who have room for a chat.",
    );
    gauge(meter, driver, about, |d, tell| {
        let state = d.state();
        for id in state.queues().keys() {
            for (who, count) in [
                ("at_work", state.agents_at_work(id)),
                ("ready", state.agents_ready(id)),
            ] {
                tell(count.into(), &[queue(id), KeyValue::new("who", who)]);
            }
        }
    });
    type Figure = fn(&Driver, &State, &Queue) -> Option<f64>;
    let figures: [(About, Figure); 3] = [
        (
            (
                "meridian.queue.oldest_wait",
                "s",
                "How long the longest waiting chat of a queue has waited; 0 when none waits.",
            ),
            |d, state, q| {
                let waited = state.oldest_waiting(&q.id).map(|at| (d.now() - at).max(0));
                Some(waited.unwrap_or(0) as f64 / 1e3)
            },
        ),
        (
            (
                "meridian.queue.waiting_limit",
                "{chat}",
                "So many chats of a queue may wait; more are refused (waiting_max).",
            ),
            |_, _, q| Some(q.waiting_max.into()),
        ),
        (
            (
                "meridian.queue.service_level_target",
                "1",
                "Share of chats to be answered in time, for queues that promise one.",
            ),
            |_, _, q| (q.service_level > 0).then(|| f64::from(q.service_level) / 1e2),
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            let state = d.state();
            for q in state.queues().values() {
                if let Some(value) = figure(d, &state, q) {
                    tell(value, &[queue(&q.id)]);
                }
            }
        });
    }
}

/// Who waits for which language.
fn languages(meter: &Meter, driver: &Arc<Driver>) {
    let figures: [ReadOf<Awaited, u32>; 2] = [
        (
            (
                "meridian.queue.language_waiting",
                "{chat}",
                "Chats that wait, by queue and the language their visitor likes best, without its region.",
            ),
            |a| a.waiting,
        ),
        (
            (
                "meridian.queue.language_uncovered",
                "{chat}",
                "Chats that wait and that nobody at work may take, now or at a later step, by queue and language.",
            ),
            |a| a.uncovered,
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            let state = d.state();
            for ((id, language), awaited) in named(state.awaited()) {
                let labels = [queue(id), KeyValue::new("language", language)];
                tell(figure(&awaited).into(), &labels);
            }
        });
    }
}

/// By queue and language without its region, and no more languages than [`LANGUAGES_MAX`] a queue.
fn named<Q: Ord + Copy, L: std::fmt::Display>(
    awaited: BTreeMap<(Q, L), Awaited>,
) -> BTreeMap<(Q, String), Awaited> {
    let mut queues = BTreeMap::<Q, BTreeMap<String, Awaited>>::new();
    let add = |sum: &mut Awaited, more: Awaited| {
        sum.waiting += more.waiting;
        sum.uncovered += more.uncovered;
    };
    for ((queue, tag), more) in awaited {
        let tag = tag.to_string();
        let language = tag.split('-').next().unwrap_or_default().to_owned();
        let languages = queues.entry(queue).or_default();
        add(languages.entry(language).or_default(), more);
    }
    let mut named = BTreeMap::new();
    for (queue, languages) in queues {
        let mut languages: Vec<_> = languages.into_iter().collect();
        languages.sort_by_key(|(_, a)| Reverse(a.waiting));
        for (place, (language, more)) in languages.into_iter().enumerate() {
            let name = match place < LANGUAGES_MAX {
                true => language,
                false => OTHER.to_owned(),
            };
            add(named.entry((queue, name)).or_default(), more);
        }
    }
    named
}

/// How each queue served within the last half hour.
fn of_late(meter: &Meter, driver: &Arc<Driver>) {
    /// A mean of nothing is left out.
    fn mean(sum_ms: u64, count: u32) -> Option<f64> {
        (count > 0).then(|| sum_ms as f64 / f64::from(count) / 1e3)
    }
    let figures: [ReadOf<Minute, Option<f64>>; 6] = [
        (
            (
                "meridian.queue.service_level",
                "1",
                "Of the chats answered or abandoned within the last half hour, the share answered in time.",
            ),
            |m| m.service_level().map(|percent| f64::from(percent) / 1e2),
        ),
        (
            (
                "meridian.queue.recent_answered",
                "{chat}",
                "Chats answered within the last half hour.",
            ),
            |m| Some(m.answered.into()),
        ),
        (
            (
                "meridian.queue.recent_abandoned",
                "{chat}",
                "Chats given up within the last half hour.",
            ),
            |m| Some(m.abandoned.into()),
        ),
        (
            (
                "meridian.queue.recent_wait",
                "s",
                "How long those answered within the last half hour had waited on average.",
            ),
            |m| mean(m.wait_ms, m.answered),
        ),
        (
            (
                "meridian.queue.recent_wait_error",
                "s",
                "How far the wait told at their arrival was from how long they waited, on average.",
            ),
            |m| mean(m.error_ms, m.estimated),
        ),
        (
            (
                "meridian.queue.recent_handling",
                "s",
                "How long those ended within the last half hour took on average, from the answer to the end of wrap-up.",
            ),
            |m| mean(m.handle_ms, m.handled),
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            let now = d.now();
            let state = d.state();
            for id in state.queues().keys() {
                if let Some(value) = figure(&state.service_at(id, now)) {
                    tell(value, &[queue(id)]);
                }
            }
        });
    }
}

fn agents(meter: &Meter, driver: &Arc<Driver>) {
    let about = (
        "meridian.agents",
        "{agent}",
        "Agents by home region and presence.",
    );
    gauge(meter, driver, about, |d, tell| {
        let mut counts = BTreeMap::<(String, &str), u64>::new();
        for agent in d.state().agents().values() {
            let presence = match agent.presence {
                Presence::Offline => "offline",
                Presence::Available => "available",
                Presence::Break => "break",
                Presence::Draining => "draining",
                Presence::NotResponding => "not_responding",
                Presence::Lost => "lost",
            };
            let region = agent.config.region.to_string();
            *counts.entry((region, presence)).or_default() += 1;
        }
        for ((region, presence), count) in counts {
            let labels = [
                KeyValue::new("region", region),
                KeyValue::new("presence", presence),
            ];
            tell(count as f64, &labels);
        }
    });
    let about = (
        "meridian.agent.units",
        "{unit}",
        "Capacity units of the agents who are available, by home region: those in use, and all. The first by the second is \
         the occupancy.",
    );
    gauge(meter, driver, about, |d, tell| {
        let state = d.state();
        let mut units = BTreeMap::<String, [u64; 2]>::new();
        let available = state.agents().values();
        for agent in available.filter(|a| a.presence == Presence::Available) {
            let region = units.entry(agent.config.region.to_string()).or_default();
            region[0] += u64::from(state.load(&agent.config.id));
            region[1] += u64::from(agent.config.capacity_at(state.meta().now));
        }
        for (region, [used, all]) in units {
            for (kind, count) in [("used", used), ("all", all)] {
                let region = KeyValue::new("region", region.clone());
                tell(count as f64, &[region, KeyValue::new("units", kind)]);
            }
        }
    });
}

/// Where the sun is.
fn regions(meter: &Meter, driver: &Arc<Driver>) {
    let about = (
        "meridian.region.at_work",
        "",
        "1 while a region is within its working hours.",
    );
    gauge(meter, driver, about, |d, tell| {
        let state = d.state();
        for region in state.regions().values() {
            let open = state.schedule_open(&region.schedule);
            let labels = [KeyValue::new("region", region.id.to_string())];
            tell(f64::from(u8::from(open)), &labels);
        }
    });
    let about = (
        "meridian.region.sun_place",
        "",
        "Place of a region in sun order, from 1: the first has most of its working day left and is asked first.",
    );
    gauge(meter, driver, about, |d, tell| {
        for (region, place) in d.state().sun_order() {
            let labels = [KeyValue::new("region", region.to_string())];
            tell((place + 1) as f64, &labels);
        }
    });
}

fn totals(meter: &Meter, driver: &Arc<Driver>) {
    let totals: [ReadOf<Totals, u64>; 6] = [
        (
            (
                "meridian.chats.accepted",
                "{chat}",
                "Chats taken in since the cluster began.",
            ),
            |t| t.accepted,
        ),
        (
            (
                "meridian.chats.answered",
                "{chat}",
                "Chats closed after an agent answered.",
            ),
            |t| t.answered,
        ),
        (
            (
                "meridian.chats.abandoned",
                "{chat}",
                "Chats whose visitor left before an answer.",
            ),
            |t| t.abandoned,
        ),
        (
            (
                "meridian.chats.expired",
                "{chat}",
                "Chats put off too often.",
            ),
            |t| t.expired,
        ),
        (
            (
                "meridian.deferrals",
                "{deferral}",
                "Times a chat was put off.",
            ),
            |t| t.deferrals,
        ),
        (("meridian.offers", "{offer}", "Offers made."), |t| t.offers),
    ];
    for (about, figure) in totals {
        counter(meter, driver, about, move |d, tell| {
            tell(figure(&d.state().meta().totals) as f64, &[]);
        });
    }
}

/// What this node has of its own.
fn held_here(meter: &Meter, driver: &Arc<Driver>) {
    let about = (
        "meridian.watched",
        "{stream}",
        "Chats and agents watched by streams of this node.",
    );
    gauge(meter, driver, about, |d, tell| {
        let (chats, agents) = d.subscriptions().watched();
        tell(chats as f64, &[KeyValue::new("kind", "chat")]);
        tell(agents as f64, &[KeyValue::new("kind", "agent")]);
    });
    let figures: [ReadOf<Driver, usize>; 4] = [
        (
            (
                "meridian.ready",
                "",
                "1 while this node takes agents; /readyz tells why it does not.",
            ),
            |d| usize::from(d.not_ready_reason().is_none()),
        ),
        (
            (
                "meridian.sessions",
                "{session}",
                "Agents whose session this node holds, lost ones not counted.",
            ),
            |d| {
                let state = d.state();
                let all = state.sessions_of(d.node_id());
                let live =
                    all.filter(|a| !matches!(a.presence, Presence::Lost | Presence::Offline));
                live.count()
            },
        ),
        (
            (
                "meridian.writes_in_hand",
                "{write}",
                "Writes this node has in hand.",
            ),
            Driver::writes_in_flight,
        ),
        (
            (
                "meridian.writes_waiting",
                "{write}",
                "Writes that wait for their turn on this node.",
            ),
            Driver::writes_waiting,
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            tell(figure(d) as f64, &[]);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regions_of_a_language_are_one_and_what_is_rare_is_other() {
        let one = Awaited {
            waiting: 1,
            uncovered: 1,
        };
        let mut awaited = BTreeMap::from([
            (("q", "pt-BR".to_owned()), one),
            (("q", "pt".to_owned()), one),
        ]);
        for n in 0..LANGUAGES_MAX + 4 {
            awaited.insert(("q", format!("x{n}-Latn")), one);
        }
        let named = named(awaited);
        assert_eq!(named.len(), LANGUAGES_MAX + 1);
        assert_eq!(named[&("q", "pt".to_owned())].waiting, 2);
        assert_eq!(named[&("q", OTHER.to_owned())].uncovered, 5);
    }
}
