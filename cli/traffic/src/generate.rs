//! Generates a support organisation from demographic data and a seed.
//!
//! It serves the languages with the largest online populations. Each gets agents in proportion to
//! its population, but at least [`AGENTS_PER_LANGUAGE_MIN`]. Agents live where their language is
//! spoken, work local shifts, and may speak other local languages.

use std::collections::BTreeMap;

use jiff::civil::{Date, Weekday};

use crate::draw::Draw;
use crate::format::{Day, Duration, Level, RegionId, TimeOfDay};
use crate::organisation::*;
use crate::topics::{BILLING, GENERAL, SKILLS, TECHNICAL};
use crate::world::{Demographics, Territory};

/// Maximum number of generated agents.
pub const AGENTS_MAX: u32 = 100_000;
/// Maximum number of served languages. With its own languages, an agent then has at most 32.
pub const LANGUAGES_MAX: u32 = 28;
/// Minimum agents per language: one each for the early, late, night, weekend and weekend night
/// shift.
///
/// These shifts cover the whole week in one zone, except holidays. A language's agents live in
/// several zones, so smaller languages have gaps. [`crate::coverage`] counts them.
pub const AGENTS_PER_LANGUAGE_MIN: u32 = 5;

/// Parameters of a generated organisation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrganisationParameters {
    /// The same seed gives the same organisation.
    pub seed: u64,
    /// Number of agents, [`AGENTS_PER_LANGUAGE_MIN`]..=[`AGENTS_MAX`].
    pub agents: u32,
    /// Number of languages, 1..=[`LANGUAGES_MAX`]. Reduced if there are too few agents.
    pub languages: u32,
}

impl Default for OrganisationParameters {
    fn default() -> Self {
        Self {
            seed: 1,
            agents: 300,
            languages: 24,
        }
    }
}

/// Invalid organisation parameters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenerateError {
    /// A parameter is out of bounds.
    #[error("{field}: {given} is out of bounds; give {min} to {max}")]
    OutOfBounds {
        /// Parameter name.
        field: &'static str,
        /// Rejected value.
        given: u32,
        /// Minimum allowed value.
        min: u32,
        /// Maximum allowed value.
        max: u32,
    },
}

/// Generates an organisation. It passes [`Organisation::check`].
///
/// # Errors
/// [`GenerateError`] for a parameter out of bounds.
pub fn generate(
    world: &Demographics,
    parameters: OrganisationParameters,
) -> Result<Organisation, GenerateError> {
    let OrganisationParameters {
        seed,
        agents,
        languages,
    } = parameters;
    check_bounds("agents", agents, AGENTS_PER_LANGUAGE_MIN, AGENTS_MAX)?;
    check_bounds("languages", languages, 1, LANGUAGES_MAX)?;
    let served = agents_per_language(world, agents, languages);

    let mut schedules: BTreeMap<String, OrgSchedule> = BTreeMap::new();
    let mut people = Vec::new();
    let mut draw = Draw::new(seed, 1);
    for (language, count) in &served {
        let homes: Vec<&Territory> = world.territories().iter().collect();
        for nth in 0..*count {
            let weights = homes.iter().map(|t| t.online_in(language) as f64);
            let home = homes[draw.weighted(weights)];
            let shift = SHIFTS[nth as usize % SHIFTS.len()];
            let schedule = shift.schedule(home);
            people.push(generate_agent(
                world,
                &served,
                language,
                nth,
                home,
                &schedule.id,
                &mut draw,
            ));
            schedules.insert(schedule.id.clone(), schedule);
        }
    }
    people.sort_by(|a, b| a.id.cmp(&b.id));
    for schedule in regions()
        .into_iter()
        .map(|(_, s)| s)
        .chain([billing_hours()])
    {
        schedules.insert(schedule.id.clone(), schedule);
    }
    Ok(Organisation {
        workspace: workspace(),
        regions: regions().into_iter().map(|(r, _)| r).collect(),
        schedules: schedules.into_values().collect(),
        queues: queues(),
        agents: people,
    })
}

fn check_bounds(field: &'static str, given: u32, min: u32, max: u32) -> Result<(), GenerateError> {
    if (min..=max).contains(&given) {
        return Ok(());
    }
    Err(GenerateError::OutOfBounds {
        field,
        given,
        min,
        max,
    })
}

/// Returns the served languages and their agent counts. Each gets the minimum. The rest are
/// apportioned by population, by largest remainder (Hamilton's method). The earlier language wins
/// ties.
fn agents_per_language(world: &Demographics, agents: u32, languages: u32) -> Vec<(String, u32)> {
    let most = languages.min(agents / AGENTS_PER_LANGUAGE_MIN) as usize;
    let top: Vec<_> = world.languages().into_iter().take(most).collect();
    let people: u128 = top.iter().map(|(_, n)| u128::from(*n)).sum();
    let spare = u128::from(agents - top.len() as u32 * AGENTS_PER_LANGUAGE_MIN);
    let mut counts = Vec::new();
    let mut remainders = Vec::new();
    for (i, (language, n)) in top.into_iter().enumerate() {
        let share = u128::from(n) * spare;
        let whole = (share / people) as u32;
        counts.push((language, AGENTS_PER_LANGUAGE_MIN + whole));
        remainders.push((std::cmp::Reverse(share % people), i));
    }
    remainders.sort();
    let given: u32 = counts.iter().map(|(_, n)| n).sum();
    for (_, i) in remainders.into_iter().take((agents - given) as usize) {
        counts[i].1 += 1;
    }
    counts
}

#[derive(Clone, Copy)]
enum LocalShift {
    Early,
    Day,
    Late,
    Night,
    Split,
    Weekend,
    WeekendNight,
}

/// Shift assignment order for a language's agents. The first five cover the whole week in one zone,
/// except holidays.
const SHIFTS: [LocalShift; 11] = [
    LocalShift::Early,
    LocalShift::Late,
    LocalShift::Night,
    LocalShift::Weekend,
    LocalShift::WeekendNight,
    LocalShift::Day,
    LocalShift::Split,
    LocalShift::Early,
    LocalShift::Late,
    LocalShift::Day,
    LocalShift::Night,
];

fn shift(days: Vec<Day>, from: u16, to: u16) -> OrgShift {
    OrgShift {
        days,
        from: TimeOfDay::hour(from),
        to: TimeOfDay::hour(to),
    }
}

/// Shifts each day by `by` days and sorts the result.
fn rotate_days(days: &[Day], by: i64) -> Vec<Day> {
    let mut days: Vec<Day> = days
        .iter()
        .map(|d| Day::from(Weekday::from(*d).wrapping_add(by)))
        .collect();
    days.sort();
    days
}

impl LocalShift {
    /// Returns the shift's schedule in a territory. Only early, day and split shifts close on
    /// public holidays.
    fn schedule(self, home: &Territory) -> OrgSchedule {
        let work = |d: &&Day| !home.weekend.contains(d);
        let work: Vec<Day> = Day::ALL.iter().filter(work).copied().collect();
        let (name, closes, week) = match self {
            Self::Early => ("early", true, vec![shift(work, 6, 14)]),
            Self::Day => ("day", true, vec![shift(work, 9, 17)]),
            Self::Split => (
                "split",
                true,
                vec![shift(work.clone(), 9, 13), shift(work, 16, 20)],
            ),
            Self::Late => ("late", false, vec![shift(work, 14, 22)]),
            // Begins the evening before a working day.
            Self::Night => ("night", false, vec![shift(rotate_days(&work, -1), 22, 6)]),
            Self::Weekend => ("weekend", false, vec![shift(home.weekend.clone(), 8, 20)]),
            // The evenings of the weekend and the one before it.
            Self::WeekendNight => {
                let mut nights = rotate_days(&home.weekend, -1);
                nights.extend(&home.weekend);
                nights.sort();
                nights.dedup();
                ("weekend-night", false, vec![shift(nights, 20, 8)])
            }
        };
        let closed = home.holidays.iter().filter(|_| closes);
        OrgSchedule {
            id: format!("{}-{name}", home.code.to_lowercase()),
            time_zone: home.zone_name.clone(),
            week,
            holidays: closed.copied().collect(),
            exceptions: if matches!(self, Self::Day) {
                short_days(home)
            } else {
                Vec::new()
            },
        }
    }
}

/// Returns exceptions that end Christmas Eve and New Year's Eve at 13:00 if a holiday follows.
fn short_days(home: &Territory) -> Vec<OrgException> {
    let holidays = home.holidays.iter();
    let feasts = holidays.filter(|d| (d.month(), d.day()) == (12, 25) || d.day_of_year() == 1);
    let eves = feasts.filter_map(|d: &Date| d.yesterday().ok());
    eves.filter(|d| d.year() >= 2026 && !home.is_day_off(*d))
        .map(|date| OrgException {
            date,
            hours: vec![OrgHours {
                from: TimeOfDay::hour(9),
                to: TimeOfDay::hour(13),
            }],
        })
        .collect()
}

fn generate_agent(
    world: &Demographics,
    served: &[(String, u32)],
    native: &str,
    nth: u32,
    home: &Territory,
    schedule: &str,
    draw: &mut Draw,
) -> OrgAgent {
    let mut languages = vec![LanguageLevel {
        language: native.to_owned(),
        level: Level::Native,
    }];
    let mut add = |language: &str, level: Level| {
        if !languages.iter().any(|l| l.language == language) {
            let language = language.to_owned();
            languages.push(LanguageLevel { language, level });
        }
    };
    // Support teams hire for English, so agents speak it more often than the general population.
    if draw.chance(0.85) {
        add("en", second_level(draw));
    }
    let others = home.languages.iter().filter(|l| l.language != "en").take(2);
    for spoken in others {
        if draw.chance(f64::from(spoken.speaks_percent) / 100.0) {
            add(&spoken.language, second_level(draw));
        }
    }
    // Every eighth agent covers all served languages through machine translation.
    if nth % 8 == 7 {
        for (language, _) in served {
            add(language, Level::Translated);
        }
    }

    let mut skills = Vec::new();
    let mut queues = vec![GENERAL.to_owned()];
    for (kind, (queue, known)) in SKILLS.iter().enumerate() {
        // Cycle through billing, technical and both, so that even small teams cover both.
        let turn = nth as usize % 3;
        if turn == 2 || turn == kind {
            queues.push((*queue).to_owned());
            for (i, skill) in known.iter().enumerate() {
                let level = draw.between(3, 9);
                if i == 0 || draw.chance(0.6) {
                    let skill = (*skill).to_owned();
                    skills.push(SkillLevel { skill, level });
                }
            }
        }
    }
    let names = &world.people(native).names;
    OrgAgent {
        id: format!("{}-{:03}", native.to_lowercase(), nth + 1),
        name: names[draw.index(names.len())].clone(),
        region: home.region,
        schedule: Some(schedule.to_owned()),
        languages,
        skills,
        queues,
        capacity: draw.between(3, 5),
    }
}

fn second_level(draw: &mut Draw) -> Level {
    if draw.chance(0.5) {
        Level::Fluent
    } else {
        Level::Working
    }
}

fn workspace() -> OrgWorkspace {
    let fallback = |language: &str, accept: &[&str]| OrgFallback {
        language: language.to_owned(),
        accept: accept.iter().map(|l| (*l).to_owned()).collect(),
    };
    // Fallbacks are languages that most readers also understand, or another script or variety.
    let fallbacks = vec![
        fallback("be", &["ru"]),
        fallback("ca", &["es"]),
        fallback("eu", &["es"]),
        fallback("gl", &["es", "pt-PT"]),
        fallback("jv", &["id"]),
        fallback("kk", &["ru"]),
        fallback("ms", &["id"]),
        fallback("pt-BR", &["pt-PT", "es"]),
        fallback("pt-PT", &["pt-BR", "es"]),
        fallback("sk", &["cs"]),
        fallback("yue", &["zh-Hant", "zh"]),
        fallback("zh", &["zh-Hant"]),
        fallback("zh-Hant", &["zh"]),
    ];
    let name = "Meridian Outfitters".to_owned();
    OrgWorkspace { name, fallbacks }
}

/// Returns the regions from east to west. Their twelve-hour working days leave no gap in summer or
/// winter: 00-12, 06/07-19 and 12/13-01 UTC.
fn regions() -> Vec<(OrgRegion, OrgSchedule)> {
    let zones = [
        (RegionId::Ap, "Asia/Singapore"),
        (RegionId::Eu, "Europe/Berlin"),
        (RegionId::Us, "America/New_York"),
    ];
    let one = |(id, zone): (RegionId, &str)| {
        let schedule = OrgSchedule {
            id: format!("region-{id}"),
            time_zone: zone.to_owned(),
            week: vec![shift(Day::ALL.to_vec(), 8, 20)],
            holidays: Vec::new(),
            exceptions: Vec::new(),
        };
        let region = OrgRegion {
            id,
            time_zone: zone.to_owned(),
            schedule: schedule.id.clone(),
        };
        (region, schedule)
    };
    zones.into_iter().map(one).collect()
}

/// Returns the billing schedule. It closes on Sundays to exercise the out-of-hours answer.
fn billing_hours() -> OrgSchedule {
    let days = rotate_days(&Day::ALL[..6], 0);
    OrgSchedule {
        id: "billing-hours".to_owned(),
        time_zone: "Europe/London".to_owned(),
        week: vec![shift(days, 0, 0)],
        holidays: Vec::new(),
        exceptions: Vec::new(),
    }
}

fn queues() -> Vec<OrgQueue> {
    let step = |after, language_level, fallback_languages, lower_skills_by| OrgStep {
        after: Duration::secs(after),
        language_level,
        fallback_languages,
        lower_skills_by,
        regions: Vec::new(),
    };
    let queue = |id: &str, steps| OrgQueue {
        id: id.to_owned(),
        schedule: None,
        steps,
        offer_timeout: Duration::secs(20),
        wrap_up: Duration::secs(30),
        max_wait: Duration::secs(600),
        max_size: 10_000,
        ageing: Duration::secs(60),
        service_level_threshold: Duration::secs(46),
        overflow: None,
        sticky: Duration::ZERO,
    };
    let overflow = |after| {
        Some(OrgOverflow {
            after: Duration::secs(after),
            queue: GENERAL.to_owned(),
        })
    };
    vec![
        queue(
            GENERAL,
            vec![
                step(0, Level::Fluent, false, 0),
                step(40, Level::Working, true, 10),
                step(90, Level::Translated, true, 10),
            ],
        ),
        OrgQueue {
            schedule: Some("billing-hours".to_owned()),
            overflow: overflow(90),
            ..queue(
                BILLING,
                vec![
                    step(0, Level::Fluent, false, 0),
                    step(45, Level::Working, true, 2),
                    step(90, Level::Working, true, 10),
                ],
            )
        },
        OrgQueue {
            overflow: overflow(120),
            sticky: Duration::secs(1800),
            ..queue(
                TECHNICAL,
                vec![
                    step(0, Level::Fluent, false, 0),
                    step(30, Level::Fluent, false, 2),
                    step(60, Level::Working, true, 4),
                    step(120, Level::Translated, true, 10),
                ],
            )
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::is_open;

    #[test]
    fn first_five_shifts_cover_the_week() {
        let world = Demographics::load().expect("the crate's data");
        // Sample at half past each hour from Monday 2026-06-15 00:00 UTC. That week has no clock
        // changes.
        let begin = 1_781_481_600_000;
        for home in world.territories() {
            let crew = SHIFTS[..5].iter().map(|shift| OrgSchedule {
                holidays: Vec::new(),
                ..shift.schedule(home)
            });
            let crew: Vec<OrgSchedule> = crew.collect();
            for hour in 0..168 {
                let at = jiff::Timestamp::from_millisecond(begin + hour * 3_600_000 + 1_800_000);
                let at = at.expect("an instant");
                let works = |s: &OrgSchedule| is_open(s, &home.time_zone, at);
                assert!(crew.iter().any(works), "{}: no agent at {at}", home.code);
            }
        }
    }
}
