//! Generates a support organisation from demographic data and a seed.
//!
//! It serves the languages with the largest online populations. Each gets agents in proportion to
//! its population, but at least [`AGENTS_PER_LANGUAGE_MIN`]. Agents live where their language is
//! spoken, work local shifts, and may speak other local languages.

use std::collections::BTreeMap;

use jiff::civil::Weekday;
use meridian_proto::livechat::v1::{
    Agent, Configuration, LanguageFallback, LanguageLevel, Overflow, Queue, Region, RelaxationStep,
    Schedule, SkillLevel, SpokenLanguage, Workspace,
};
use meridian_proto::time::{Duration, to_nonzero_duration};

use crate::draw::Draw;
use crate::error::{ParameterError, check_bounds};
use crate::shifts::{SHIFTS, build_shift, select_days};
use crate::topics::{BILLING, GENERAL, SKILLS, TECHNICAL};
use crate::world::{Demographics, RegionId, Territory};

/// The workspace name of every generated organisation.
pub const WORKSPACE_NAME: &str = "Meridian Outfitters";
/// Maximum number of generated agents.
pub const AGENTS_MAX: u32 = 100_000;
/// Maximum number of served languages. With its own languages, an agent then has at most 32.
pub const LANGUAGES_MAX: u32 = 28;
/// Minimum agents per language: one each for the early, late, night, weekend and weekend night
/// shift.
///
/// These shifts cover the whole week in one zone, except holidays. A language's agents live in
/// several zones, so smaller languages have gaps.
pub const AGENTS_PER_LANGUAGE_MIN: u32 = 5;

/// Regions from east to west. Their twelve-hour working days leave no gap in summer or winter:
/// 00-12, 06/07-19 and 12/13-01 UTC.
const REGIONS: [(RegionId, &str); 3] = [
    (RegionId::Ap, "Asia/Singapore"),
    (RegionId::Eu, "Europe/Berlin"),
    (RegionId::Us, "America/New_York"),
];

/// Languages that most readers of another also understand, or another script or variety of it.
const FALLBACKS: [(&str, &[&str]); 13] = [
    ("be", &["ru"]),
    ("ca", &["es"]),
    ("eu", &["es"]),
    ("gl", &["es", "pt-PT"]),
    ("jv", &["id"]),
    ("kk", &["ru"]),
    ("ms", &["id"]),
    ("pt-BR", &["pt-PT", "es"]),
    ("pt-PT", &["pt-BR", "es"]),
    ("sk", &["cs"]),
    ("yue", &["zh-Hant", "zh"]),
    ("zh", &["zh-Hant"]),
    ("zh-Hant", &["zh"]),
];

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

/// Generates an organisation. Its schedules and agents are sorted by id.
///
/// # Errors
/// [`ParameterError`] for a parameter out of bounds.
pub fn generate(
    world: &Demographics,
    parameters: OrganisationParameters,
) -> Result<Configuration, ParameterError> {
    let OrganisationParameters {
        seed,
        agents,
        languages,
    } = parameters;
    check_bounds("agents", agents, AGENTS_PER_LANGUAGE_MIN, AGENTS_MAX)?;
    check_bounds("languages", languages, 1, LANGUAGES_MAX)?;

    let served = agents_per_language(world, agents, languages);
    let homes = world.territories();
    let mut schedules = BTreeMap::new();
    let mut people = Vec::new();
    let mut draw = Draw::new(seed, 1);
    for (language, count) in &served {
        for nth in 0..*count {
            let weights = homes.iter().map(|t| t.online_in(language) as f64);
            let home = &homes[draw.weighted(weights)];
            let schedule = SHIFTS[nth as usize % SHIFTS.len()].build_schedule(home);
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

    let regions = REGIONS.map(|(id, zone)| Region {
        id: id.to_string(),
        time_zone: zone.to_owned(),
        schedule: format!("region-{id}"),
        ..Default::default()
    });
    let office_hours = regions.iter().map(build_region_hours);
    for schedule in office_hours.chain([build_billing_hours()]) {
        schedules.insert(schedule.id.clone(), schedule);
    }

    Ok(Configuration {
        workspace: Some(build_workspace()),
        regions: regions.into(),
        schedules: schedules.into_values().collect(),
        queues: build_queues(),
        agents: people,
        ..Default::default()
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

fn generate_agent(
    world: &Demographics,
    served: &[(String, u32)],
    native: &str,
    nth: u32,
    home: &Territory,
    schedule: &str,
    draw: &mut Draw,
) -> Agent {
    let languages = draw_languages(served, native, nth, home, draw);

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
    Agent {
        id: format!("{}-{:03}", native.to_lowercase(), nth + 1),
        name: names[draw.index(names.len())].clone(),
        region: home.region.to_string(),
        schedule: schedule.to_owned(),
        languages,
        skills,
        queues,
        capacity: draw.between(3, 5),
        ..Default::default()
    }
}

fn draw_languages(
    served: &[(String, u32)],
    native: &str,
    nth: u32,
    home: &Territory,
    draw: &mut Draw,
) -> Vec<SpokenLanguage> {
    let mut languages = Vec::new();
    add_language(&mut languages, native, LanguageLevel::Native);

    // Support teams hire for English, so agents speak it more often than the general population.
    if draw.chance(0.85) {
        add_language(&mut languages, "en", draw_second_level(draw));
    }
    let others = home.languages.iter().filter(|l| l.language != "en").take(2);
    for spoken in others {
        if draw.chance(f64::from(spoken.speaks_percent) / 100.0) {
            add_language(&mut languages, &spoken.language, draw_second_level(draw));
        }
    }

    // Every eighth agent covers all served languages with a translation tool of their own.
    if nth % 8 == 7 {
        for (language, _) in served {
            add_language(&mut languages, language, LanguageLevel::Translated);
        }
    }
    languages
}

/// Adds a language unless the list has it.
fn add_language(languages: &mut Vec<SpokenLanguage>, language: &str, level: LanguageLevel) {
    if !languages.iter().any(|l| l.language == language) {
        languages.push(SpokenLanguage {
            language: language.to_owned(),
            level: level.into(),
        });
    }
}

fn draw_second_level(draw: &mut Draw) -> LanguageLevel {
    if draw.chance(0.5) {
        LanguageLevel::Fluent
    } else {
        LanguageLevel::Working
    }
}

fn build_workspace() -> Workspace {
    let fallbacks = FALLBACKS.map(|(language, accept)| LanguageFallback {
        language: language.to_owned(),
        accept: accept.iter().map(|l| (*l).to_owned()).collect(),
    });
    Workspace {
        name: WORKSPACE_NAME.to_owned(),
        fallbacks: fallbacks.into(),
        ..Default::default()
    }
}

fn build_region_hours(region: &Region) -> Schedule {
    Schedule {
        id: region.schedule.clone(),
        time_zone: region.time_zone.clone(),
        week: vec![build_shift(&select_days(|_| true), 8, 20)],
        ..Default::default()
    }
}

/// Returns the billing schedule. It closes on Sundays to exercise the out-of-hours answer.
fn build_billing_hours() -> Schedule {
    let days = select_days(|day| day != Weekday::Sunday);
    Schedule {
        id: "billing-hours".to_owned(),
        time_zone: "Europe/London".to_owned(),
        week: vec![build_shift(&days, 0, 0)],
        ..Default::default()
    }
}

fn build_queues() -> Vec<Queue> {
    use LanguageLevel::{Fluent, Translated, Working};

    let general = Queue {
        steps: vec![
            build_step(0, Fluent, false, 0),
            build_step(40, Working, true, 10),
            build_step(90, Translated, true, 10),
        ],
        ..build_queue(GENERAL)
    };
    let billing = Queue {
        schedule: "billing-hours".to_owned(),
        steps: vec![
            build_step(0, Fluent, false, 0),
            build_step(45, Working, true, 2),
            build_step(90, Working, true, 10),
        ],
        overflow: vec![build_overflow(90)],
        ..build_queue(BILLING)
    };
    let technical = Queue {
        steps: vec![
            build_step(0, Fluent, false, 0),
            build_step(30, Fluent, false, 2),
            build_step(60, Working, true, 4),
            build_step(120, Translated, true, 10),
        ],
        overflow: vec![build_overflow(120)],
        sticky: seconds(1800),
        ..build_queue(TECHNICAL)
    };
    vec![general, billing, technical]
}

fn build_queue(id: &str) -> Queue {
    Queue {
        id: id.to_owned(),
        offer_timeout: seconds(20),
        wrap_up: seconds(30),
        max_wait: seconds(600),
        max_size: 10_000,
        ageing: seconds(60),
        service_level_threshold: seconds(46),
        ..Default::default()
    }
}

fn build_step(
    after_seconds: u32,
    language_level: LanguageLevel,
    fallback_languages: bool,
    lower_skills_by: u32,
) -> RelaxationStep {
    RelaxationStep {
        after: seconds(after_seconds),
        language_level: language_level.into(),
        fallback_languages,
        lower_skills_by,
        ..Default::default()
    }
}

fn build_overflow(after_seconds: u32) -> Overflow {
    Overflow {
        after: seconds(after_seconds),
        queue: GENERAL.to_owned(),
        ..Default::default()
    }
}

/// Returns a length of time in the type of the settings.
fn seconds(seconds: u32) -> Option<Duration> {
    to_nonzero_duration(u64::from(seconds) * 1000)
}
