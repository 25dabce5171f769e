//! Compares plans with the truth, in a team whose visitors and pauses are known.

use std::collections::BTreeMap;

use meridian_core::command::NewChat;
use meridian_core::model::{Presence, WantedLanguage};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::event::Fact;
use meridian_proto::time::{to_duration, to_timestamp};
use meridian_time::{Millis, UtcTime};

use super::Planner;
use super::tests::{Recorder, START, assert_near};
use super::variant::States;
use crate::chance::Dice;
use crate::forecast::list_shifts;
use crate::measurement::Measurement;
use crate::simulator::{Act, People, PresenceChange, Task, Visit, simulate};

const WORK_S: f64 = 360.0;
const PATIENCE_S: f64 = 180.0;
const TARGET_S: f64 = 30.0;

/// Agents with one slot, and Poisson arrivals with exponential work and patience.
#[derive(Clone, Copy)]
struct World {
    agents: usize,
    /// The hours of each day, from midnight, in which agents work and visitors come.
    hours: i64,
    days: i64,
    hourly_chats: f64,
    /// The agents' rest in each hour, after their chat.
    rest: Option<Millis>,
    /// True if every third visitor and agent speaks Japanese.
    is_bilingual: bool,
}

const SMALL: World = World {
    agents: 3,
    hours: 8,
    days: 2,
    hourly_chats: 15.0,
    rest: None,
    is_bilingual: false,
};
const LARGE: World = World {
    agents: 13,
    hours: 23,
    days: 3,
    hourly_chats: 95.0,
    ..SMALL
};

fn build_schedule(id: &str, hours: i64) -> api::Schedule {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    api::Schedule {
        id: id.into(),
        time_zone: "UTC".into(),
        week: vec![api::WeeklyShift {
            days: days.map(Into::into).into(),
            from: "00:00".into(),
            to: format!("{hours:02}:00"),
        }],
        ..Default::default()
    }
}

fn draw_exponential(dice: &Dice, mean_s: f64) -> Millis {
    Millis::new((-1_000.0 * mean_s * dice.draw_fraction().ln()) as i64)
}

impl World {
    fn list_languages(self, number: usize) -> &'static [&'static str] {
        if self.is_bilingual && number.is_multiple_of(3) {
            &["ja", "en"]
        } else {
            &["en"]
        }
    }

    fn build_config(self) -> api::Configuration {
        let agents = (0..self.agents).map(|number| api::Agent {
            id: format!("agent-{number}"),
            name: format!("Agent {number}"),
            region: "eu".into(),
            schedule: "shift".into(),
            languages: Vec::from_iter(self.list_languages(number).iter().map(|tag| {
                api::SpokenLanguage {
                    language: (*tag).into(),
                    level: api::LanguageLevel::Native.into(),
                }
            })),
            queues: vec!["q".into()],
            capacity: 1,
            ..Default::default()
        });

        api::Configuration {
            workspace: Some(api::Workspace {
                name: "Shop".into(),
                ..Default::default()
            }),
            schedules: vec![
                build_schedule("shift", self.hours),
                build_schedule("open", self.hours),
            ],
            regions: vec![api::Region {
                id: "eu".into(),
                time_zone: "UTC".into(),
                schedule: "shift".into(),
                ..Default::default()
            }],
            queues: vec![api::Queue {
                id: "q".into(),
                schedule: "open".into(),
                service_level_threshold: to_duration(1_000 * TARGET_S as u64),
                ..Default::default()
            }],
            agents: agents.collect(),
            ..Default::default()
        }
    }

    fn find_end(self) -> UtcTime {
        START + self.days * Millis::DAY
    }

    fn build_setup(self) -> api::PlanSetup {
        api::PlanSetup {
            starts_at: to_timestamp(START),
            ends_at: to_timestamp(self.find_end()),
            current: Some(self.build_config()),
            ..Default::default()
        }
    }

    /// Returns the setup that tries another configuration.
    fn build_change(self, changed: api::Configuration) -> api::PlanSetup {
        api::PlanSetup {
            change: Some(api::ApplyConfigurationRequest {
                put: Some(changed),
                prune: true,
                ..Default::default()
            }),
            ..self.build_setup()
        }
    }

    fn draw_visits(self, seed: u64) -> Vec<Visit> {
        let dice = Dice::new(seed);
        let mut visits = Vec::new();
        let mut arrival = START;
        while arrival < self.find_end() {
            let languages = self.list_languages(visits.len()).iter().zip([1_000, 800]);
            let visit = Visit {
                arrival,
                chat: NewChat {
                    chat: visits.len().to_string().into(),
                    queue: "q".into(),
                    languages: Vec::from_iter(languages.map(|(tag, weight)| WantedLanguage {
                        language: (*tag).into(),
                        weight,
                    })),
                    ..NewChat::default()
                },
                patience: Some(draw_exponential(&dice, PATIENCE_S)),
                leaves_question: false,
                responses: [].into(),
                tasks: [Task::new(draw_exponential(&dice, WORK_S), Act::End)].into(),
            };

            let is_open = arrival - arrival.floor(Millis::DAY) < self.hours * Millis::HOUR;
            visits.extend(is_open.then_some(visit));
            arrival += draw_exponential(&dice, 3_600.0 / self.hourly_chats);
        }
        visits
    }

    fn record(self, seed: u64) -> Recorder {
        let state = States::new(&self.build_setup()).unwrap().current;
        let mut presence = Vec::new();
        for id in state.agents().keys() {
            let dice = Dice::from_key((seed, id));
            for shift in list_shifts(&state, id, START..self.find_end()) {
                presence.push(PresenceChange::new(shift.start, id, Presence::Available));
                for hour in (0..self.hours).filter(|_| self.rest.is_some()) {
                    let at = shift.start
                        + hour * Millis::HOUR
                        + dice.draw_millis(Millis::ONE..Millis::HOUR);
                    let pause = PresenceChange::new(at, id, Presence::Finishing);
                    presence.push(PresenceChange {
                        rest: self.rest,
                        ..pause
                    });
                }
                presence.push(PresenceChange::new(shift.end, id, Presence::Offline));
            }
        }

        let people = People {
            visits: self.draw_visits(seed),
            presence,
            slowdown: 0.0,
        };
        let mut recorder = Recorder {
            measurement: Measurement::new(START..self.find_end()),
            events: Vec::new(),
        };
        simulate(state, 1, people, self.find_end(), &mut recorder);
        recorder
    }

    fn measure_truth(self, seed: u64) -> f64 {
        let figures = self.record(seed).measurement.to_figures();
        figures.visitors.answered_in_time().unwrap()
    }

    fn plan(self, setup: api::PlanSetup, seed: u64, runs: u64) -> api::Plan {
        run_plan(setup, &self.record(seed).events, runs)
    }
}

fn run_plan(setup: api::PlanSetup, events: &[api::Event], runs: u64) -> api::Plan {
    let mut planner = Planner::new(setup).unwrap().with_runs(runs);
    events.iter().for_each(|event| planner.add_event(event));

    let mut last = api::Plan::default();
    planner.run(|plan| last = plan).unwrap();
    assert_eq!((last.mismatch.as_str(), last.progress), ("", 100));
    last
}

fn has_note(plan: &api::Plan, text: &str) -> bool {
    plan.notes.iter().any(|note| note.text.contains(text))
}

#[test]
fn an_english_only_team_scores_worse() {
    let world = World {
        is_bilingual: true,
        ..SMALL
    };
    let plan = world.plan(world.build_change(SMALL.build_config()), 1, 1);

    assert!(
        plan.language_service_level.unwrap().change() < -10.0,
        "{plan:?}"
    );
    let worst = &plan.languages[0];
    assert_eq!(worst.language, "ja");
    assert_eq!(worst.language_service_level.unwrap().planned, Some(0.0));
    assert!(worst.answered_in_time.unwrap().planned() > 50.0);
    assert_eq!(plan.worst_hours[0].language, "ja");
}

#[test]
fn turning_visitors_away_is_no_gain() {
    let mut short = SMALL.build_config();
    short.schedules[1] = build_schedule("open", 4);
    let mut full = SMALL.build_config();
    full.queues[0].max_size = 1;
    let mut gone = SMALL.build_config();
    gone.queues[0].id = "other".into();
    gone.agents
        .iter_mut()
        .for_each(|it| it.queues = vec!["other".into()]);

    for (config, most) in [(short, -30.0), (full, 3.0), (gone, -70.0)] {
        let plan = SMALL.plan(SMALL.build_change(config), 1, 1);
        for figure in [plan.answered_in_time, plan.language_service_level] {
            assert!(figure.unwrap().change() < most, "{most}: {figure:?}");
        }
        assert_near(plan.languages[0].chats, f64::from(plan.chats) * 3.5, 0.01);
    }
}

#[test]
fn a_holiday_counts_if_it_is_near_and_is_named_otherwise() {
    // The record ends with Tuesday, 2026-01-06.
    let mut config = SMALL.build_config();
    config.schedules[0].holidays = vec!["2026-01-15".into(), "2026-12-25".into()];
    let plan = SMALL.plan(SMALL.build_change(config.clone()), 1, 1);

    assert_eq!(plan.week_starts_at, to_timestamp(START + 10 * Millis::DAY));
    assert!(plan.answered_in_time.unwrap().change() < -7.0, "{plan:?}");
    assert_near(plan.staff_hours.unwrap().change(), -24.0, 0.1);
    assert!(has_note(&plan, "do not count: 2026-12-25."), "{plan:?}");

    config.schedules[0].holidays.remove(0);
    let plan = SMALL.plan(SMALL.build_change(config), 1, 1);
    assert_eq!(plan.week_starts_at, None);
    assert!(has_note(&plan, "do not count: 2026-12-25."), "{plan:?}");
}

#[test]
fn a_coming_absence_or_closure_counts() {
    let mut absent = SMALL.build_config();
    absent.absences = vec![api::Absence {
        id: "leave".into(),
        agent: "agent-0".into(),
        starts_at: to_timestamp(START + 3 * Millis::DAY),
        ends_at: to_timestamp(START + 5 * Millis::DAY),
        ..Default::default()
    }];
    let mut closed = SMALL.build_config();
    closed.schedules[0].closures = vec![api::ScheduleClosure {
        from: "2026-01-09T04:00".into(),
        to: "2026-01-10T00:00".into(),
        ..Default::default()
    }];

    for (config, hours) in [(absent, -16.0), (closed, -12.0)] {
        let plan = SMALL.plan(SMALL.build_change(config), 1, 1);
        assert_near(plan.staff_hours.unwrap().change(), hours, 0.1);
    }
}

#[test]
fn only_the_chosen_queues_count_and_a_silent_owner_is_a_miss() {
    let mut events = SMALL.record(1).events;
    let mut config = SMALL.build_config();
    config.queues.push(api::Queue {
        id: "sales".into(),
        ..config.queues[0].clone()
    });
    config
        .agents
        .iter_mut()
        .for_each(|it| it.queues.push("sales".into()));

    // Even chats came to sales. Their owners lost every other one, without a word.
    let mut came = 0;
    for event in &mut events {
        let number = event.chat_id.parse::<u32>().unwrap_or(1);
        if number % 2 == 0 {
            event.queue_id = "sales".into();
            came += u32::from(matches!(event.fact, Some(Fact::ChatStarted(_))));
        }
        if let (Some(Fact::HandlingEnded(handling)), 0) = (&mut event.fact, number % 4) {
            handling.set_result(api::HandlingResult::VisitorLeft);
        }
    }

    let setup = api::PlanSetup {
        current: Some(config),
        queue_ids: vec!["sales".into()],
        ..SMALL.build_setup()
    };
    let plan = run_plan(setup, &events, 1);
    let figure = plan.answered_in_time.unwrap();
    assert_eq!(plan.chats, came);
    assert_near(figure.was(), plan.service_level.unwrap().was() / 2.0, 5.0);
    assert_near(figure.replayed(), figure.was(), 3.0);
}

#[test]
fn volumes_need_no_history() {
    let world = World { days: 0, ..SMALL };
    let setup = api::PlanSetup {
        volumes_csv: "day,hour,en,ja\nMon-Fri,03:00,15,5\nMon-Fri,12:00,20,0".into(),
        shrinkage: Some(0),
        ..world.build_setup()
    };
    let plan = world.plan(setup, 1, 4);

    // Half of the visitors come after hours, and nobody speaks Japanese.
    assert_near(plan.answered_in_time.unwrap().replayed(), 38.0, 8.0);
    assert_eq!(
        plan.languages[0].language_service_level.unwrap().planned,
        Some(0.0)
    );
    assert!(has_note(&plan, "200 chats in this week, with times in UTC"));
    assert!(has_note(&plan, "a chat takes 6m"), "{:?}", plan.notes);
}

#[test]
fn shrinkage_is_assumed_recorded_or_given_but_never_added_up() {
    let new = World { days: 0, ..SMALL };
    let pausing = World {
        rest: Some(Millis::from_mins(10)),
        ..SMALL
    };

    for (world, shrinkage, note, share) in [
        (
            new,
            None,
            "15 % of their shifts to pauses and sickness, as assumed",
            0.85,
        ),
        (
            SMALL,
            None,
            " 0 % of their shifts to pauses and sickness, as recorded",
            1.0,
        ),
        (
            pausing,
            Some(30),
            "30 % of their shifts to pauses and sickness, as given",
            0.7,
        ),
    ] {
        let setup = api::PlanSetup {
            volumes_csv: "day,hour,chats\nMon,03:00,5".into(),
            shrinkage,
            ..world.build_setup()
        };
        let plan = world.plan(setup, 1, 8);

        assert!(has_note(&plan, note), "{:?}", plan.notes);
        assert_near(plan.staff_hours.unwrap().replayed() / 168.0, share, 0.06);
    }
}

#[test]
fn a_short_record_has_wide_ranges_and_says_so() {
    let world = World { days: 1, ..SMALL };
    let setup = api::PlanSetup {
        without: vec!["agent=agent-0".into()],
        ..world.build_setup()
    };
    let plan = world.plan(setup, 1, 4);
    let figure = plan.answered_in_time.unwrap();
    let range = figure.planned_range.unwrap();

    assert!(has_note(&plan, "chats of one day"), "{:?}", plan.notes);
    assert!(figure.margin() > 2.0, "{figure:?}");
    assert!(range.low < figure.planned() - 3.0 && range.high > figure.planned() + 3.0);
}

#[test]
fn a_coming_week_has_the_recorded_pauses() {
    let world = World {
        rest: Some(Millis::from_mins(10)),
        ..SMALL
    };
    let mut config = world.build_config();
    config.schedules[0].holidays = vec!["2026-01-08".into()];
    let plan = world.plan(world.build_change(config), 1, 2);

    let figure = plan.answered_in_time.unwrap();
    assert!(figure.was() < SMALL.measure_truth(1) - 5.0, "{figure:?}");
    assert_near(figure.replayed(), figure.was(), 4.0);
}

/// Returns the record of agents who announce a pause only when their chat has ended.
fn delay_pauses(events: Vec<api::Event>) -> Vec<api::Event> {
    let mut busy = BTreeMap::new();
    let mut record = Vec::new();
    for event in events {
        let mut announcement = None;
        match &event.fact {
            Some(Fact::HandlingStarted(it)) => drop(busy.insert(get_id(&it.agent), None)),
            Some(Fact::HandlingEnded(it)) => {
                announcement = busy.remove(&get_id(&it.agent)).flatten()
            }
            Some(Fact::AgentChanged(it)) if it.presence() == api::Presence::Finishing => {
                if let Some(held) = busy.get_mut(&get_id(&it.agent)) {
                    *held = Some(event);
                    continue;
                }
            }
            _ => {}
        }

        let occurred_at = event.occurred_at;
        record.push(event);
        record.extend(announcement.map(|it| api::Event { occurred_at, ..it }));
    }
    record
}

fn get_id(agent: &Option<api::EventAgent>) -> String {
    agent.clone().unwrap_or_default().agent_id
}

#[test]
#[ignore = "make test-variants"]
fn variant_predicts_a_smaller_team_with_hourly_pauses() {
    let world = World {
        rest: Some(Millis::from_mins(5)),
        ..LARGE
    };
    let smaller = World {
        agents: 11,
        ..world
    };
    let events = delay_pauses(world.record(1).events);
    let plan = run_plan(world.build_change(smaller.build_config()), &events, 1);

    let figure = plan.answered_in_time.unwrap();
    assert_near(figure.planned(), smaller.measure_truth(1), 3.0);
}

/// Returns the percentage of visitors who are answered within the target in Erlang A.
///
/// It takes the means of the drawn visits, which removes most of their chance from a comparison.
fn compute_erlang_a(world: World, visits: &[Visit]) -> f64 {
    let count = visits.len() as f64;
    let arrivals = count / (3_600 * world.hours * world.days) as f64;
    let work_s = visits.iter().map(|it| it.tasks[0].effort).sum::<f64>() / count / 1_000.0;
    let service = world.agents as f64 / work_s;

    let mut weight = 1.0;
    let mut free = 0.0;
    for busy in 1..=world.agents {
        free += weight;
        weight *= arrivals * work_s / busy as f64;
    }

    // Integrates the density of the wait of a visitor who would never leave.
    let mut waiting = 0.0;
    let mut in_time = 0.0;
    for step in 0..36_000 {
        let wait = (f64::from(step) + 0.5) / 10.0;
        let stays = (-wait / PATIENCE_S).exp();
        let density = service * (arrivals * PATIENCE_S * (1.0 - stays) - service * wait).exp();
        waiting += weight * density / 10.0;
        if wait < TARGET_S {
            in_time += weight * density * stays / 10.0;
        }
    }
    100.0 * (free + in_time) / (free + waiting)
}

#[test]
#[ignore = "slow"]
fn slow_matches_erlang_a() {
    let smaller = World {
        agents: 11,
        ..LARGE
    };
    let plan = LARGE.plan(LARGE.build_change(smaller.build_config()), 1, 1);

    let figure = plan.answered_in_time.unwrap();
    let visits = LARGE.draw_visits(1);
    assert_near(figure.replayed(), compute_erlang_a(LARGE, &visits), 2.0);
    assert_near(figure.planned(), compute_erlang_a(smaller, &visits), 2.0);
}

#[test]
#[ignore = "make test-release ARGS=plan"]
fn manual_the_ranges_of_one_week_hold_other_weeks() {
    let world = World {
        days: 7,
        hours: 4,
        ..SMALL
    };
    let smaller = World { agents: 2, ..world };
    let weeks = Vec::from_iter((100..140).map(|seed| smaller.measure_truth(seed)));
    let changes = (100..140)
        .zip(&weeks)
        .map(|(seed, week)| week - world.measure_truth(seed));
    let change = changes.sum::<f64>() / weeks.len() as f64;

    let mut held = 0;
    let mut covered = 0;
    for seed in 0..20 {
        let plan = world.plan(world.build_change(smaller.build_config()), seed, 6);
        let figure = plan.answered_in_time.unwrap();
        let range = figure.planned_range.unwrap();
        held += weeks
            .iter()
            .filter(|week| (range.low..=range.high).contains(*week))
            .count();
        covered += usize::from((figure.change() - change).abs() <= figure.margin());
    }

    assert_near(held as f64 / (20.0 * weeks.len() as f64), 0.9, 0.08);
    assert!(covered >= 17, "{covered}");
}
