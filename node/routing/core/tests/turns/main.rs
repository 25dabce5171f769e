//! Simulates weeks of a support team on the core.
//!
//! The tests of this file play two teams with default settings. The [`ledger`] lists what they owe,
//! from the people's intentions. `TURN_SEEDS=200` plays more seeds, and `--nocapture` shows the
//! figures. The tests of [`routing`] play random organisations for the [`judge`].

mod agents;
mod customers;
mod desk;
mod hours;
mod intentions;
mod judge;
mod known;
mod ledger;
mod mutants;
mod needs;
mod office;
mod organisation;
mod routing;
mod shrink;
#[allow(dead_code)] // each test uses its part
#[path = "../support/mod.rs"]
mod support;
mod table;
mod tickets;
mod trial;
mod week;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use meridian_core::model::Queue;
use meridian_time::{Millis, UtcTime};
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;

use crate::agents::Habit;
use crate::customers::{Customer, Medium};
use crate::hours::{MONDAY, find_hour};
use crate::ledger::{DebtKind, MAIL_TARGET};
use crate::office::Helpdesk;
use crate::organisation::{BILLING, Organisation, SUPPORT};

/// The day by which the first week's chats have reached `pending_timeout`.
const LAST_DAY: i64 = 21;

#[test]
#[ignore = "slow"]
fn slow_everything_owed_reaches_a_person_or_now() {
    let mut findings = Findings::default();
    for seed in list_seeds(3) {
        let mut office = build_office(seed, [Habit::Erratic, Habit::Erratic, Habit::DefaultKey]);
        office.hire_clerk(BILLING, Habit::Erratic);
        office.mishap_share = 0.2;
        plan_week(&mut office);

        run_with_ledger(&mut office, find_hour(LAST_DAY, 0), |_| {});
        findings.add_run(seed, office);
    }

    findings.assert_sound(&[
        "forgot a chat",
        "went home with a chat",
        "closed a chat in Mine",
        "chose HandOver on the sheet",
        "chose Keep on the sheet",
        "was told of a failed handover",
        "a crossing message kept its chat open",
        "a bounce came after the close",
        "closed as Answered",
        "closed as TimedOut",
    ]);
    for kind in DebtKind::ALL {
        findings.assert_occurred(&format!("{kind:?} reached a person"));
        findings.assert_occurred(&format!("{kind:?} reached Now"));
    }
}

#[test]
fn a_team_that_never_closes_gets_no_chat_again() {
    let mut findings = Findings::default();
    for seed in list_seeds(1) {
        let mut office = build_office(seed, [Habit::NeverCloses; 3]);
        plan_week(&mut office);

        run_with_ledger(
            &mut office,
            find_hour(LAST_DAY, 0),
            check_answered_chats_rest,
        );
        findings.add_run(seed, office);
    }

    findings.assert_sound(&[
        "went home with a chat",
        "minutes with 3 agents' lines on Now",
        "closed as TimedOut",
    ]);
}

/// Checks that no answered chat returns, and that Now shows it only in its own agent's line.
fn check_answered_chats_rest(office: &mut Helpdesk) {
    let (state, now) = (office.trial.state(), office.trial.now());
    let ledger = &mut office.ledger;
    let mut lines = BTreeSet::new();

    for (id, chat) in state.chats().iter().filter(|(_, chat)| !chat.is_closed()) {
        // A visitor who is still on the page when her agent goes home rightly gets another.
        if chat.visitor_present() || !office.customers.get(id).is_some_and(|c| c.has_answer) {
            continue;
        }

        let keeper = chat.active_agent().or(chat.parked_by());
        if keeper.is_none() || chat.waits_since().is_some() {
            ledger.report_breach("an answered chat came back", id);
        }
        if desk::has_row_on_now(state, chat, now) {
            ledger.report_breach("an answered chat has its own row on Now", id);
        }
        if desk::is_in_agents_line(state, chat, now) {
            lines.insert(chat.parked_by());
        }
    }
    ledger.count(format!("minutes with {} agents' lines on Now", lines.len()));
}

#[test]
fn agents_who_never_press_next_learn_of_each_mail() {
    let mut findings = Findings::default();
    for seed in list_seeds(1) {
        let mut office = build_office(seed, [Habit::IgnoresMail; 3]);
        plan_week(&mut office);

        run_with_ledger(&mut office, find_hour(MONDAY + 8, 0), check_desks_show_mail);
        findings.add_run(seed, office);
    }

    findings.assert_sound(&[
        "minutes with overdue mail at a desk",
        "Question reached Now",
    ]);
}

/// Checks that each desk counts each mail at once, and knows if it is overdue.
fn check_desks_show_mail(office: &mut Helpdesk) {
    let now = office.now();
    let hours = &office.organisation.schedules[SUPPORT];
    let ledger = &mut office.ledger;

    for clerk in office.clerks.iter().filter(|clerk| clerk.is_signed_on) {
        let mails = office
            .customers
            .values()
            .filter(|c| c.medium == Medium::Mail);
        let Some(newest) = mails.clone().max_by_key(|mail| mail.arrived_at) else {
            continue;
        };
        let is_overdue = |c: &&Customer| hours.add_working_time(c.arrived_at, MAIL_TARGET) < now;

        // The questions of visitors who have left are on the pile too, so it may be larger.
        let pile = desk::read_pile(&office.trial, &clerk.id);
        if pile.count < mails.clone().count() || pile.newest_at < Some(newest.arrived_at) {
            ledger.report_breach("a desk does not announce a mail", &newest.chat);
        }
        if pile.overdue < mails.filter(is_overdue).count() {
            ledger.report_breach("a desk misses an overdue mail", &newest.chat);
        }
        if pile.overdue > 0 {
            ledger.count("minutes with overdue mail at a desk");
        }
    }
}

#[test]
#[ignore = "make test-variants"]
fn variant_mondays_mail_costs_visitors_at_most_two_points() {
    let mut findings = Findings::default();
    let seeds = list_seeds(10);

    // One day's level swings by more than two points with the order of its chats, so the test
    // compares the means of the same days.
    let [without_mail, with_mail] = [0, 60].map(|mails| {
        let levels = seeds.clone().map(|seed| {
            let office = play_monday(seed, mails);
            let level = measure_service_level(&office);
            findings.add_run(seed, office);
            level
        });
        levels.sum::<f64>() / *seeds.end() as f64
    });

    println!("service level: {without_mail:.1} % without mail, {with_mail:.1} % with it");
    findings.assert_sound(&["put a mail aside for a visitor"]);
    assert!(without_mail < 98.0, "an idle team would prove nothing");
    assert!(without_mail - with_mail <= 2.0);
}

fn play_monday(seed: u64, mails: usize) -> Helpdesk {
    let opening = find_hour(MONDAY, 9);
    let closing = find_hour(MONDAY, 17);
    let mut office = build_office(seed, [Habit::Tidy; 3]);
    office.plan_arrivals(300, Medium::Page, opening..closing - Millis::from_mins(10));
    office.plan_arrivals(mails, Medium::Mail, find_hour(0, 0)..opening);
    run_with_ledger(&mut office, closing, |_| {});

    for mail in office
        .customers
        .values()
        .filter(|c| c.medium == Medium::Mail)
    {
        match mail.first_reply_at {
            Some(at) if at <= opening + MAIL_TARGET => office.ledger.count("mail done in time"),
            Some(_) => office.ledger.count("mail done in the afternoon"),
            None => office.ledger.report_breach("mail is not done", &mail.chat),
        }
    }
    office
}

/// Returns the percentage of visitors whom an agent accepted within `service_level_threshold`, and
/// then answered within `reply_timeout`.
fn measure_service_level(office: &Helpdesk) -> f64 {
    let queue = Queue::default();
    let visitors = office
        .customers
        .values()
        .filter(|c| c.medium == Medium::Page);
    let served = visitors.clone().filter(|visitor| {
        let times = visitor.accepted_at.zip(visitor.first_reply_at);
        times.is_some_and(|(accepted, replied)| {
            accepted - visitor.arrived_at <= queue.service_level_threshold_ms
                && replied - accepted <= queue.reply_timeout_ms
        })
    });

    100.0 * served.count() as f64 / visitors.count() as f64
}

#[allow(clippy::disallowed_methods)] // The test reads a variable; the core reads none.
fn list_seeds(default: u64) -> RangeInclusive<u64> {
    let given = std::env::var("TURN_SEEDS");
    1..=given.map_or(default, |text| text.parse().expect("a number"))
}

fn build_office(seed: u64, habits: [Habit; 3]) -> Helpdesk {
    let mut office = Helpdesk::new(
        Organisation::build_two_teams(),
        ChaCha8Rng::seed_from_u64(seed),
    );
    office.require("smtp on");
    for habit in habits {
        office.hire_clerk(SUPPORT, habit);
    }
    office
}

/// Plays until `end`. Checks the ledger and calls `observe` once in each minute.
fn run_with_ledger(office: &mut Helpdesk, end: UtcTime, observe: fn(&mut Helpdesk)) {
    office.run_until(end, |office| {
        office.check_debts();
        observe(office);
    });
}

/// Plans a week of mail around the clock, and of visitors in the working hours.
fn plan_week(office: &mut Helpdesk) {
    office.plan_arrivals(100, Medium::Mail, find_hour(0, 0)..find_hour(7, 0));
    let shifts = office.find_hours(0).shifts[..5].to_vec();
    for shift in shifts {
        office.plan_arrivals(30, Medium::Page, shift.start..shift.end);
    }
}

/// The sum of several runs' ledgers.
#[derive(Default)]
struct Findings {
    counts: BTreeMap<String, usize>,
    /// The seeds and chats in which each rule was broken.
    breaches: BTreeMap<String, Vec<String>>,
}

impl Findings {
    fn add_run(&mut self, seed: u64, office: Helpdesk) {
        *self.counts.entry("customers".into()).or_default() += office.customers.len();
        for (situation, count) in office.ledger.counts {
            *self.counts.entry(situation).or_default() += count;
        }
        for (rule, chats) in office.ledger.breaches {
            let places = chats.iter().map(|chat| format!("{chat} of seed {seed}"));
            self.breaches.entry(rule).or_default().extend(places);
        }
    }

    /// Prints the figures. Fails if a rule was broken, or if one of the situations never occurred.
    fn assert_sound(&self, situations: &[&str]) {
        for (situation, count) in &self.counts {
            println!("{count:6} {situation}");
        }
        for (rule, places) in &self.breaches {
            println!("{:6} BROKEN: {rule}, as in {}", places.len(), places[0]);
        }

        assert!(self.breaches.is_empty(), "{:?}", self.breaches.keys());
        for situation in situations {
            self.assert_occurred(situation);
        }
    }

    fn assert_occurred(&self, situation: &str) {
        assert!(
            self.counts.contains_key(situation),
            "never saw: {situation}"
        );
    }
}
