//! Published demographic data. `world/SOURCE.md` lists sources, versions and simplifications.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::civil::{Date, Weekday};
use jiff::tz::{TimeZone, TimeZoneDatabase};

use crate::topics::{QueuedTopic, TOPICS};

/// The bundled regions and their zones, from east to west. `eu` includes Africa and Western Asia,
/// `us` is the Americas, and `ap` is the rest. Their twelve-hour working days leave no gap in
/// summer or winter: 00-12, 06/07-19 and 12/13-01 UTC.
pub const REGIONS: [(&str, &str); 3] = [
    ("ap", "Asia/Singapore"),
    ("eu", "Europe/Berlin"),
    ("us", "America/New_York"),
];

/// A region of the generated organisation, and the zone of its office.
#[derive(Clone, Debug)]
pub(crate) struct RegionZone {
    pub id: String,
    pub zone_name: String,
}

/// Returns a day's name in the configuration and in the bundled data, such as `mon`.
pub(crate) fn format_day(day: Weekday) -> &'static str {
    ["mon", "tue", "wed", "thu", "fri", "sat", "sun"][day.to_monday_zero_offset() as usize]
}

/// A language of a territory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LanguageShare {
    /// Canonical BCP-47 tag, such as `pt-BR`.
    pub language: String,
    /// Share of the online population that prefers this language, per mille. A territory's shares
    /// sum to 1000.
    pub first_permille: u32,
    /// Percentage of the population that reads this language. The sum exceeds 100 in multilingual
    /// territories.
    pub speaks_percent: u32,
}

/// A country or territory.
#[derive(Clone, Debug)]
pub struct Territory {
    /// ISO 3166 code, such as `BR`.
    pub code: String,
    /// English name.
    pub name: String,
    /// The geographically nearest cluster region.
    pub region: String,
    /// Main time zone.
    pub time_zone: TimeZone,
    /// The zone's IANA name.
    pub zone_name: String,
    /// Weekend days, one or two.
    pub weekend: Vec<Weekday>,
    /// Total population.
    pub population: u64,
    /// Share of the population that is online, per mille.
    pub online_permille: u32,
    /// One to six languages, by descending first-choice share.
    pub languages: Vec<LanguageShare>,
    /// Public holidays of 2026 and 2027 as local dates; empty where none are known.
    pub holidays: BTreeSet<Date>,
}

impl Territory {
    /// Returns the online population.
    pub fn online(&self) -> u64 {
        self.population * u64::from(self.online_permille) / 1000
    }

    /// Returns the online population that prefers `language`.
    pub fn online_in(&self, language: &str) -> u64 {
        let spoken = self.languages.iter().find(|l| l.language == language);
        spoken.map_or(0, |l| self.online() * u64::from(l.first_permille) / 1000)
    }

    /// Returns true if the local date is a weekend day or public holiday.
    pub fn is_day_off(&self, date: Date) -> bool {
        self.holidays.contains(&date) || self.weekend.contains(&date.weekday())
    }
}

/// Hand-written given names and a greeting for one language.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamesAndGreeting {
    /// A greeting.
    pub greeting: String,
    /// Given names, at least one.
    pub names: Vec<String>,
}

/// The visitors of an organisation: their territories, and the topics that they ask about.
#[derive(Clone, Debug)]
pub struct Demographics {
    pub(crate) territories: Vec<Territory>,
    pub(crate) regions: Vec<RegionZone>,
    pub(crate) topics: Vec<QueuedTopic>,
    /// The queues of [`Self::set_queues`]. Empty for the bundled ones.
    pub(crate) own_queues: Vec<String>,
    people: BTreeMap<String, NamesAndGreeting>,
}

/// Malformed bundled data, caused by a bug in `build.py`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DemographicsError {
    /// A line does not match the file's header.
    #[error("{file}, line {line}: {what}; run world/build.py again")]
    Line {
        /// File name, relative to `world/`.
        file: &'static str,
        /// Line number, starting at 1.
        line: usize,
        /// Description of the problem.
        what: String,
    },
}

const TERRITORIES: &str = include_str!("../world/territories.tsv");
const HOLIDAYS: &str = include_str!("../world/holidays.tsv");
const PEOPLE: &str = include_str!("../world/people.tsv");

impl Demographics {
    /// Loads the bundled data. Time zones are bundled too, so results are equal on every machine.
    ///
    /// # Errors
    /// [`DemographicsError`] if a file is malformed.
    pub fn load() -> Result<Self, DemographicsError> {
        let zones = TimeZoneDatabase::bundled();
        let mut holidays = parse_tsv("holidays.tsv", HOLIDAYS, 2, |f| {
            let dates: Result<BTreeSet<Date>, _> = f[1].split_whitespace().map(parse).collect();
            Ok((f[0].to_owned(), dates?))
        })?
        .into_iter()
        .collect::<BTreeMap<_, _>>();
        let territories = parse_tsv("territories.tsv", TERRITORIES, 9, |f| {
            parse_territory(f, &zones, &mut holidays)
        })?;
        let people = parse_tsv("people.tsv", PEOPLE, 3, |f| {
            let names = f[2].split(' ').map(str::to_owned).collect();
            let greeting = f[1].to_owned();
            Ok((f[0].to_owned(), NamesAndGreeting { greeting, names }))
        })?;
        let people = people.into_iter().collect();
        let regions = REGIONS.map(|(id, zone)| RegionZone {
            id: id.to_owned(),
            zone_name: zone.to_owned(),
        });
        Ok(Self {
            territories,
            regions: regions.into(),
            topics: TOPICS.iter().map(QueuedTopic::from).collect(),
            own_queues: Vec::new(),
            people,
        })
    }

    /// Returns all territories. The bundled ones are sorted by descending online population.
    pub fn territories(&self) -> &[Territory] {
        &self.territories
    }

    /// Looks up a territory by its ISO 3166 code.
    pub fn territory(&self, code: &str) -> Option<&Territory> {
        self.territories.iter().find(|t| t.code == code)
    }

    /// Returns a language's names and greeting, falling back to English.
    ///
    /// # Panics
    /// Panics if English is missing. The bundled data includes it.
    pub fn people(&self, language: &str) -> &NamesAndGreeting {
        let found = self.people.get(language).or_else(|| self.people.get("en"));
        found.expect("people.tsv has English")
    }

    /// Returns each language with the online population that prefers it. Sorts by descending
    /// population, then by tag.
    pub fn languages(&self) -> Vec<(String, u64)> {
        let mut sums = BTreeMap::<&str, u64>::new();
        for territory in &self.territories {
            for spoken in &territory.languages {
                *sums.entry(&spoken.language).or_default() += territory.online_in(&spoken.language);
            }
        }
        let mut sums: Vec<_> = sums.into_iter().map(|(l, n)| (l.to_owned(), n)).collect();
        sums.sort_by_key(|(_, people)| std::cmp::Reverse(*people));
        sums
    }
}

/// Reads a file of tab-separated fields; `#` begins a comment line.
fn parse_tsv<T>(
    file: &'static str,
    text: &str,
    fields: usize,
    mut row: impl FnMut(&[&str]) -> Result<T, String>,
) -> Result<Vec<T>, DemographicsError> {
    let lines = text.lines().enumerate();
    let data = lines.filter(|(_, l)| !l.starts_with('#') && !l.is_empty());
    data.map(|(i, text)| {
        let found: Vec<&str> = text.split('\t').collect();
        let parsed = if found.len() == fields {
            row(&found)
        } else {
            Err(format!("{} fields instead of {fields}", found.len()))
        };
        parsed.map_err(|what| DemographicsError::Line {
            file,
            line: i + 1,
            what,
        })
    })
    .collect()
}

fn parse_territory(
    f: &[&str],
    zones: &TimeZoneDatabase,
    holidays: &mut BTreeMap<String, BTreeSet<Date>>,
) -> Result<Territory, String> {
    let percent: f64 = parse(f[6])?;
    Ok(Territory {
        code: f[0].to_owned(),
        name: f[1].to_owned(),
        region: parse_region(f[2])?,
        time_zone: zones.get(f[3]).map_err(|e| e.to_string())?,
        zone_name: f[3].to_owned(),
        weekend: parse_weekend(f[4])?,
        population: parse(f[5])?,
        online_permille: (percent * 10.0) as u32,
        languages: f[8]
            .split(' ')
            .map(parse_language_share)
            .collect::<Result<_, _>>()?,
        holidays: holidays.remove(f[0]).unwrap_or_default(),
    })
}

fn parse_language_share(text: &str) -> Result<LanguageShare, String> {
    let [language, first, speaks] = text.split(':').collect::<Vec<_>>()[..] else {
        return Err(format!("'{text}' is not tag:permille:percent"));
    };
    Ok(LanguageShare {
        language: language.to_owned(),
        first_permille: parse(first)?,
        speaks_percent: parse(speaks)?,
    })
}

fn parse_region(text: &str) -> Result<String, String> {
    let is_known = REGIONS.iter().any(|(id, _)| *id == text);
    is_known
        .then(|| text.to_owned())
        .ok_or(format!("'{text}' is not a region"))
}

/// Parses an inclusive range of days, such as `fri-sat`.
fn parse_weekend(text: &str) -> Result<Vec<Weekday>, String> {
    let (first, last) = text.split_once('-').ok_or("weekend without a dash")?;
    let first = parse_day(first)?;
    let length = parse_day(last)?.since(first) + 1;

    Ok(first.cycle_forward().take(length as usize).collect())
}

fn parse_day(text: &str) -> Result<Weekday, String> {
    let mut week = Weekday::Monday.cycle_forward().take(7);
    week.find(|day| format_day(*day) == text)
        .ok_or(format!("'{text}' is not a day"))
}

fn parse<T: std::str::FromStr<Err: fmt::Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|e| format!("'{text}': {e}"))
}
