//! The configuration file format of `meridian apply -f config.yaml`.
//!
//! [`Organisation::to_yaml`] writes the file and [`Organisation::from_yaml`] reads it. Unknown
//! fields are rejected. Optional fields may be omitted. [`crate::generate::generate`] builds an
//! organisation from a seed.

use std::collections::BTreeSet;

use jiff::civil::Date;
use jiff::tz::TimeZoneDatabase;
use serde::{Deserialize, Serialize};

use crate::format::{Day, Duration, Level, RegionId, TimeOfDay};

/// A complete configuration for `meridian apply`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Organisation {
    /// Workspace settings.
    pub workspace: OrgWorkspace,
    /// Regions, from east to west.
    pub regions: Vec<OrgRegion>,
    /// Weekly schedules, sorted by ID.
    pub schedules: Vec<OrgSchedule>,
    /// Queues.
    pub queues: Vec<OrgQueue>,
    /// Agents.
    pub agents: Vec<OrgAgent>,
}

/// Workspace settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgWorkspace {
    /// Display name, 1..=128 bytes.
    pub name: String,
    /// Languages acceptable in place of another once a step allows it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fallbacks: Vec<OrgFallback>,
}

/// Fallbacks for one language.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgFallback {
    /// Canonical tag of the requested language.
    pub language: String,
    /// Acceptable substitutes, best first.
    pub accept: Vec<String>,
}

/// A region of the organisation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgRegion {
    /// Id.
    pub id: RegionId,
    /// IANA zone.
    pub time_zone: String,
    /// ID of the schedule with the region's working hours.
    pub schedule: String,
}

/// A weekly schedule in a time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgSchedule {
    /// Id.
    pub id: String,
    /// IANA zone.
    pub time_zone: String,
    /// Weekly shifts. Several on one day form a split shift.
    pub week: Vec<OrgShift>,
    /// Local dates on which no shift begins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holidays: Vec<Date>,
    /// Local dates with special hours.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<OrgException>,
}

/// A shift that repeats on some days of the week.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgShift {
    /// Days on which the shift starts.
    pub days: Vec<Day>,
    /// Local start time.
    pub from: TimeOfDay,
    /// Local end time. It falls on the next day if it is not after `from`.
    pub to: TimeOfDay,
}

/// A local date with special hours.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgException {
    /// The date.
    pub date: Date,
    /// Opening hours. Empty means closed.
    pub hours: Vec<OrgHours>,
}

/// Hours of one day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgHours {
    /// Local start time.
    pub from: TimeOfDay,
    /// Local end time. It falls on the next day if it is not after `from`.
    pub to: TimeOfDay,
}

/// A queue's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgQueue {
    /// Id.
    pub id: String,
    /// ID of the schedule with the opening hours. `None` means always open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Relaxation steps. Their waiting times start at 0 and strictly increase.
    pub steps: Vec<OrgStep>,
    /// Time until an unanswered offer is withdrawn; 1 s to 1 h.
    pub offer_timeout: Duration,
    /// Time until wrap-up ends automatically; at most 1 h.
    pub wrap_up: Duration,
    /// Wait after which a chat gets the out-of-hours answer; 1 s to 24 h.
    pub max_wait: Duration,
    /// Maximum number of waiting chats; 1..=1,000,000.
    pub max_size: u32,
    /// Waiting time that gains one point of priority; 0 = none.
    pub ageing: Duration,
    /// Target time to the first answer.
    pub service_level_threshold: Duration,
    /// Additional queue for unanswered chats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflow: Option<OrgOverflow>,
    /// Period in which a returning visitor is first offered to the previous agent; 0 = never.
    pub sticky: Duration,
}

/// A relaxation step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgStep {
    /// Waiting time after which the step applies.
    pub after: Duration,
    /// Minimum proficiency of the agent in one of the chat's languages.
    pub language_level: Level,
    /// True if the visitor's other languages and the workspace's fallbacks count.
    pub fallback_languages: bool,
    /// Amount subtracted from each required skill level.
    pub lower_skills_by: u32,
    /// Regions whose agents may take the chat; empty = all.
    #[serde(default)]
    pub regions: Vec<RegionId>,
}

/// An additional queue for unanswered chats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgOverflow {
    /// Waiting time after which a chat overflows.
    pub after: Duration,
    /// ID of the overflow queue.
    pub queue: String,
}

/// An agent's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrgAgent {
    /// Id.
    pub id: String,
    /// Name shown to visitors; 1..=128 bytes.
    pub name: String,
    /// Home region.
    pub region: RegionId,
    /// ID of the shift schedule. With `None`, the agent works whenever available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Distinct languages, 1..=32.
    pub languages: Vec<LanguageLevel>,
    /// Distinct skills, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skills: Vec<SkillLevel>,
    /// Queues served, at least one.
    pub queues: Vec<String>,
    /// Capacity units, 1..=1000.
    pub capacity: u32,
}

/// A language with a level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LanguageLevel {
    /// Canonical BCP-47 tag.
    pub language: String,
    /// Proficiency.
    pub level: Level,
}

/// A skill with a level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SkillLevel {
    /// Skill name.
    pub skill: String,
    /// Skill level, 1..=10.
    pub level: u32,
}

/// Error from reading, writing or validating an organisation.
#[derive(Debug, thiserror::Error)]
pub enum OrganisationError {
    /// The file is not valid YAML or does not match the schema.
    #[error("the file cannot be read: {0}")]
    Read(#[from] serde_saphyr::Error),
    /// The file could not be written.
    #[error("the file cannot be written: {0}")]
    Write(#[from] serde_saphyr::ser::Error),
    /// A field refers to a missing object.
    #[error("{field}: there is no {what} '{id}'")]
    Missing {
        /// The field.
        field: String,
        /// Kind of the missing object.
        what: &'static str,
        /// ID of the missing object.
        id: String,
    },
    /// An ID, language, skill or queue is duplicated.
    #[error("{field}: duplicate '{id}'")]
    Duplicate {
        /// The field.
        field: String,
        /// The duplicate value.
        id: String,
    },
    /// A value is out of bounds.
    #[error("{field}: {rule}")]
    Bounds {
        /// The field.
        field: String,
        /// The bounds.
        rule: &'static str,
    },
}

impl Organisation {
    /// Serializes the organisation as YAML.
    ///
    /// # Errors
    /// [`OrganisationError::Write`].
    pub fn to_yaml(&self) -> Result<String, OrganisationError> {
        Ok(serde_saphyr::to_string(self)?)
    }

    /// Parses YAML without running [`check`](Self::check).
    ///
    /// # Errors
    /// [`OrganisationError::Read`], also for an unknown field.
    pub fn from_yaml(text: &str) -> Result<Self, OrganisationError> {
        Ok(serde_saphyr::from_str(text)?)
    }

    /// Looks up a schedule by ID.
    pub fn schedule(&self, id: &str) -> Option<&OrgSchedule> {
        self.schedules.iter().find(|s| s.id == id)
    }

    /// Checks references, duplicates and the documented bounds of each field.
    ///
    /// # Errors
    /// The first invalid field.
    pub fn check(&self) -> Result<(), OrganisationError> {
        let schedules = unique_ids("schedules", self.schedules.iter().map(|s| s.id.as_str()))?;
        let queues = unique_ids("queues", self.queues.iter().map(|q| q.id.as_str()))?;
        let regions = unique_ids("regions", self.regions.iter().map(|r| r.id.as_str()))?;
        unique_ids("agents", self.agents.iter().map(|a| a.id.as_str()))?;
        let zones = TimeZoneDatabase::bundled();

        check_rule(
            "workspace.name",
            (1..=128).contains(&self.workspace.name.len()),
            "1 to 128 bytes",
        )?;
        for region in &self.regions {
            let field = |f| format!("regions[{}].{f}", region.id);
            check_reference(field("schedule"), "schedule", &schedules, &region.schedule)?;
            check_rule(
                field("time_zone"),
                zones.get(&region.time_zone).is_ok(),
                "an IANA zone",
            )?;
        }
        for schedule in &self.schedules {
            let field = format!("schedules[{}].time_zone", schedule.id);
            check_rule(
                field,
                zones.get(&schedule.time_zone).is_ok(),
                "an IANA zone",
            )?;
        }
        for queue in &self.queues {
            queue.check(&schedules, &queues, &regions)?;
        }
        for agent in &self.agents {
            agent.check(&schedules, &queues, &regions)?;
        }
        Ok(())
    }
}

type Ids<'a> = BTreeSet<&'a str>;

impl OrgQueue {
    fn check(&self, schedules: &Ids, queues: &Ids, regions: &Ids) -> Result<(), OrganisationError> {
        let field = |f: &str| format!("queues[{}].{f}", self.id);
        if let Some(schedule) = &self.schedule {
            check_reference(field("schedule"), "schedule", schedules, schedule)?;
        }
        if let Some(overflow) = &self.overflow {
            check_reference(field("overflow"), "queue", queues, &overflow.queue)?;
        }
        let rising = self.steps.windows(2).all(|s| s[0].after < s[1].after);
        let begins = self
            .steps
            .first()
            .is_some_and(|s| s.after == Duration::ZERO);
        check_rule(
            field("steps"),
            begins && rising,
            "from 0s, then strictly rising",
        )?;
        for step in &self.steps {
            for region in &step.regions {
                check_reference(field("steps"), "region", regions, region.as_str())?;
            }
        }
        let hour = Duration::secs(3600);
        let within = |d: Duration, most: u64| d >= Duration::secs(1) && d <= Duration::secs(most);
        check_rule(
            field("offer_timeout"),
            within(self.offer_timeout, 3600),
            "1s to 1h",
        )?;
        check_rule(field("wrap_up"), self.wrap_up <= hour, "at most 1h")?;
        check_rule(
            field("max_wait"),
            within(self.max_wait, 86_400),
            "1s to 24h",
        )?;
        let most = (1..=1_000_000).contains(&self.max_size);
        check_rule(field("max_size"), most, "1 to 1,000,000")
    }
}

impl OrgAgent {
    fn check(&self, schedules: &Ids, queues: &Ids, regions: &Ids) -> Result<(), OrganisationError> {
        let field = |f: &str| format!("agents[{}].{f}", self.id);
        check_reference(field("region"), "region", regions, self.region.as_str())?;
        if let Some(schedule) = &self.schedule {
            check_reference(field("schedule"), "schedule", schedules, schedule)?;
        }
        for queue in &self.queues {
            check_reference(field("queues"), "queue", queues, queue)?;
        }
        unique_ids(&field("queues"), self.queues.iter().map(String::as_str))?;
        unique_ids(
            &field("languages"),
            self.languages.iter().map(|l| l.language.as_str()),
        )?;
        unique_ids(
            &field("skills"),
            self.skills.iter().map(|s| s.skill.as_str()),
        )?;
        check_rule(field("queues"), !self.queues.is_empty(), "at least one")?;
        check_rule(
            field("name"),
            (1..=128).contains(&self.name.len()),
            "1 to 128 bytes",
        )?;
        check_rule(
            field("languages"),
            (1..=32).contains(&self.languages.len()),
            "1 to 32",
        )?;
        let levels = self.skills.iter().all(|s| (1..=10).contains(&s.level));
        check_rule(
            field("skills"),
            levels && self.skills.len() <= 64,
            "at most 64, levels 1 to 10",
        )?;
        check_rule(
            field("capacity"),
            (1..=1000).contains(&self.capacity),
            "1 to 1000",
        )
    }
}

fn unique_ids<'a>(
    field: &str,
    all: impl Iterator<Item = &'a str>,
) -> Result<Ids<'a>, OrganisationError> {
    let mut seen = Ids::new();
    for id in all {
        if !seen.insert(id) {
            let (field, id) = (field.to_owned(), id.to_owned());
            return Err(OrganisationError::Duplicate { field, id });
        }
    }
    Ok(seen)
}

fn check_reference(
    field: String,
    what: &'static str,
    all: &Ids,
    id: &str,
) -> Result<(), OrganisationError> {
    if all.contains(id) {
        return Ok(());
    }
    let id = id.to_owned();
    Err(OrganisationError::Missing { field, what, id })
}

fn check_rule(
    field: impl Into<String>,
    ok: bool,
    rule: &'static str,
) -> Result<(), OrganisationError> {
    if ok {
        return Ok(());
    }
    let field = field.into();
    Err(OrganisationError::Bounds { field, rule })
}
