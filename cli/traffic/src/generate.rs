//! Generates a support organisation from demographic data and a seed.
//!
//! It serves the languages with the largest online populations. Each gets agents in proportion to
//! its population, but at least [`AGENTS_PER_LANGUAGE_MIN`]. Agents live where their language is
//! spoken, and may speak other local languages. They work a shift of their region's day, so the
//! team follows the sun and nobody works nights.

use std::ops::Range;

use jiff::civil::Weekday;
use meridian_proto::livechat::v1::{
    Agent, Configuration, LanguageFallback, LanguageLevel, Queue, Region, Schedule, SkillLevel,
    SpokenLanguage, Workspace,
};
use meridian_proto::time::{Duration, to_nonzero_duration};

use crate::draw::Draw;
use crate::error::{ParameterError, check_bounds};
use crate::shifts::{build_shift, select_days};
use crate::topics::{BILLING, GENERAL, SKILLS, TECHNICAL};
use crate::world::{Demographics, Territory};

/// The workspace name of every generated organisation.
pub const WORKSPACE_NAME: &str = "Meridian Outfitters";
/// Maximum number of generated agents.
pub const AGENTS_MAX: u32 = 100_000;
/// Maximum number of served languages. With its own languages, an agent then has at most 32.
pub const LANGUAGES_MAX: u32 = 28;
/// Minimum agents per language, so that it has speakers on both shifts and in every queue.
pub const AGENTS_PER_LANGUAGE_MIN: u32 = 5;

/// The local hours of each region's working day.
const WORKING_DAY: Range<u8> = 8..20;
/// The shifts that cover a working day, in local hours. A language's agents alternate between them.
const SHIFTS: [(&str, Range<u8>); 2] = [("early", 8..16), ("late", 12..20)];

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
    let mut people = Vec::new();
    let mut draw = Draw::new(seed, 1);
    for (language, count) in &served {
        for nth in 0..*count {
            let weights = homes.iter().map(|t| t.online_in(language) as f64);
            let home = &homes[draw.weighted(weights)];
            people.push(generate_agent(
                world, &served, language, nth, home, &mut draw,
            ));
        }
    }
    people.sort_by(|a, b| a.id.cmp(&b.id));

    let regions = Vec::from_iter(world.regions.iter().map(|region| Region {
        id: region.id.clone(),
        time_zone: region.zone_name.clone(),
        schedule: format!("region-{}", region.id),
        ..Default::default()
    }));
    let mut schedules = vec![build_billing_hours()];
    for region in &regions {
        schedules.push(build_daily_hours(
            region,
            region.schedule.clone(),
            WORKING_DAY,
        ));
        for (name, hours) in SHIFTS {
            schedules.push(build_daily_hours(
                region,
                format!("{}-{name}", region.id),
                hours,
            ));
        }
    }
    schedules.sort_by(|a, b| a.id.cmp(&b.id));

    Ok(Configuration {
        workspace: Some(build_workspace()),
        regions,
        schedules,
        queues: build_queues(world),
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
    draw: &mut Draw,
) -> Agent {
    let languages = draw_languages(served, native, nth, home, draw);

    let (queues, skills) = match world.own_queues.as_slice() {
        [] => draw_specialities(nth, draw),
        all => (all.to_vec(), Vec::new()),
    };

    let (shift, _) = &SHIFTS[nth as usize % SHIFTS.len()];
    let names = &world.people(native).names;
    Agent {
        id: format!("{}-{:03}", native.to_lowercase(), nth + 1),
        name: names[draw.index(names.len())].clone(),
        region: home.region.clone(),
        schedule: format!("{}-{shift}", home.region),
        languages,
        skills,
        queues,
        capacity: draw.between(3, 5),
        ..Default::default()
    }
}

/// Returns an agent's bundled queues, and the skills that they need.
fn draw_specialities(nth: u32, draw: &mut Draw) -> (Vec<String>, Vec<SkillLevel>) {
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
    (queues, skills)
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

fn build_daily_hours(region: &Region, id: String, hours: Range<u8>) -> Schedule {
    Schedule {
        id,
        time_zone: region.time_zone.clone(),
        week: vec![build_shift(&select_days(|_| true), hours.start, hours.end)],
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

fn build_queues(world: &Demographics) -> Vec<Queue> {
    if !world.own_queues.is_empty() {
        return world.own_queues.iter().map(|id| build_queue(id)).collect();
    }

    let billing = Queue {
        schedule: "billing-hours".to_owned(),
        ..build_queue(BILLING)
    };
    vec![build_queue(GENERAL), billing, build_queue(TECHNICAL)]
}

/// Builds a queue with the default policy and a wrap-up. It spells out the default timers, so that
/// a run can shorten them.
pub fn build_queue(id: &str) -> Queue {
    Queue {
        id: id.to_owned(),
        offer_timeout: seconds(20),
        wrap_up: seconds(30),
        max_wait: seconds(900),
        max_size: 10_000,
        aging: seconds(360),
        service_level_threshold: seconds(46),
        ..Default::default()
    }
}

/// Returns a length of time in the type of the settings.
fn seconds(seconds: u32) -> Option<Duration> {
    to_nonzero_duration(u64::from(seconds) * 1000)
}
