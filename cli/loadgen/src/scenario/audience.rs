//! A scenario's own regions and queues.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::{TimeZone, TimeZoneDatabase};
use meridian_traffic::audience::VisitorRegion;
use meridian_traffic::topics::{BILLING, GENERAL, TECHNICAL};
use meridian_traffic::world::REGIONS;
use serde::{Deserialize, Serialize};

use super::{Scenario, check_range};
use crate::error::LoadError;

/// Maximum number of regions, as in a cluster.
const REGIONS_MAX: usize = 64;
/// Maximum number of queues for a generated team, as for a widget.
const QUEUES_MAX: usize = 32;
/// Maximum length of an id, as in a cluster.
const ID_BYTES_MAX: usize = 64;
/// Bounds of a share.
const SHARE_MIN: f64 = 0.001;
const SHARE_MAX: f64 = 1e9;

/// The visitors of one region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegionShare {
    /// The region's id, such as `latam`. Its clients call the nodes of that region first.
    pub id: String,
    /// Its share of the visitors on a working day, relative to the other regions: a percentage, or
    /// a number of chats. 0.001 or more. Default: 1.
    #[serde(default = "default_share")]
    pub share: f64,
    /// The IANA zone that sets its busy hours and its shifts, such as `America/Sao_Paulo`. Default:
    /// UTC, or with `copy_config` that of the cluster's region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The relative share of each language, such as `{ pt-BR = 60, es = 40 }`. Default: English,
    /// or with `copy_config` the languages of the region's agents.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub languages: BTreeMap<String, f64>,
}

/// The visitors of one queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueueShare {
    /// The queue's id, such as `sales`. The run uses a queue of its own, such as `load-sales`.
    pub id: String,
    /// Its share of the visitors, relative to the other queues. 0.001 or more. Default: 1.
    #[serde(default = "default_share")]
    pub share: f64,
}

fn default_share() -> f64 {
    1.0
}

impl Scenario {
    /// Returns the scenario's own regions for the traffic generator.
    pub(crate) fn list_visitor_regions(&self) -> Result<Vec<VisitorRegion>, LoadError> {
        let regions = self.regions.iter().enumerate().map(|(i, region)| {
            let mut languages = region.languages.clone();
            if languages.is_empty() {
                languages.insert("en".to_owned(), 1.0);
            }
            Ok(VisitorRegion {
                id: region.id.clone(),
                time_zone: find_zone(&format!("regions[{i}].time_zone"), region)?,
                share: region.share,
                languages,
            })
        });
        regions.collect()
    }

    /// Checks the regions and queues, and the fields that name them.
    pub(super) fn validate_audience(&self) -> Result<(), LoadError> {
        let count = self.regions.len() as f64;
        check_range("regions", "regions", count, 0.0, REGIONS_MAX as f64)?;
        check_shares("regions", self.regions.iter().map(|r| (&r.id, r.share)))?;
        check_shares("queues", self.queues.iter().map(|q| (&q.id, q.share)))?;
        for (i, region) in self.regions.iter().enumerate() {
            check_languages(&format!("regions[{i}].languages"), &region.languages)?;
        }
        self.list_visitor_regions()?;

        // The names are then known only with the cluster's configuration.
        if self.copy_config {
            return Ok(());
        }
        let count = self.queues.len() as f64;
        check_range("queues", "queues", count, 0.0, QUEUES_MAX as f64)?;
        self.check_references()
    }

    /// Rejects a threshold, burst or disconnect that names a region or queue without visitors.
    pub(crate) fn check_references(&self) -> Result<(), LoadError> {
        let mut regions = Vec::from_iter(self.regions.iter().map(|region| region.id.as_str()));
        if regions.is_empty() {
            regions.extend(REGIONS.map(|(id, _)| id));
        }
        let mut queues = Vec::from_iter(self.queues.iter().map(|queue| queue.id.as_str()));
        if queues.is_empty() {
            queues.extend([GENERAL, BILLING, TECHNICAL]);
        }

        for threshold in &self.thresholds {
            let field = format!("threshold '{threshold}'");
            check_name(field, "region", threshold.region.as_deref(), &regions)?;
        }
        for (i, disconnect) in self.disconnects.iter().enumerate() {
            let field = format!("disconnects[{i}].region");
            check_name(field, "region", disconnect.region.as_deref(), &regions)?;
        }
        for (i, burst) in self.bursts.iter().enumerate() {
            let field = |name| format!("bursts[{i}].{name}");
            check_name(field("region"), "region", burst.region.as_deref(), &regions)?;
            check_name(field("queue"), "queue", burst.queue.as_deref(), &queues)?;
        }
        Ok(())
    }
}

/// Rejects a name that is not among the known ones, and lists those.
pub(crate) fn check_name(
    field: String,
    kind: &str,
    given: Option<&str>,
    known: &[&str],
) -> Result<(), LoadError> {
    let Some(given) = given.filter(|given| !known.contains(given)) else {
        return Ok(());
    };
    let known = known.join(", ");
    Err(LoadError::Field {
        field,
        rule: format!("there is no {kind} '{given}'; give one of {known}"),
    })
}

fn check_shares<'a>(
    list: &str,
    shares: impl Iterator<Item = (&'a String, f64)>,
) -> Result<(), LoadError> {
    let mut seen = BTreeSet::new();
    for (i, (id, share)) in shares.enumerate() {
        let reject = |rule| {
            let field = format!("{list}[{i}].id");
            Err(LoadError::Field { field, rule })
        };
        if !is_id(id) {
            return reject(format!(
                "is '{id}'; give 1 to {ID_BYTES_MAX} of a-z, 0-9, '-', '_' and '.', beginning \
                 with a letter or digit"
            ));
        }
        if !seen.insert(id) {
            return reject(format!("'{id}' is given twice; remove one"));
        }
        check_range(
            &format!("{list}[{i}].share"),
            "",
            share,
            SHARE_MIN,
            SHARE_MAX,
        )?;
    }
    Ok(())
}

fn is_id(id: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    id.len() <= ID_BYTES_MAX
        && id.starts_with(is_plain)
        && id.chars().all(|c| is_plain(c) || "-_.".contains(c))
}

/// Checks the shares, and the outline of each tag. The cluster knows which tags exist.
fn check_languages(field: &str, languages: &BTreeMap<String, f64>) -> Result<(), LoadError> {
    for (tag, share) in languages {
        let language = tag.split('-').next().unwrap_or_default();
        let is_tag = (2..=3).contains(&language.len())
            && tag.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if !is_tag {
            return Err(LoadError::Field {
                field: field.to_owned(),
                rule: format!("'{tag}' is no language; give a BCP-47 tag such as es or pt-BR"),
            });
        }
        check_range(&format!("{field}.{tag}"), "", *share, SHARE_MIN, SHARE_MAX)?;
    }
    Ok(())
}

fn find_zone(field: &str, region: &RegionShare) -> Result<TimeZone, LoadError> {
    let name = region.time_zone.as_deref().unwrap_or("Etc/UTC");
    let zone = TimeZoneDatabase::bundled().get(name);
    zone.map_err(|_| LoadError::Field {
        field: field.to_owned(),
        rule: format!("'{name}' is not an IANA time zone; give one such as Europe/Lisbon"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_field_and_the_cure() {
        for (text, expected) in [
            ("regions = [{ id = 'EU' }]", "regions[0].id: is 'EU'; give"),
            (
                "queues = [{ id = 'a' }, { id = 'a' }]",
                "queues[1].id: 'a' is given twice",
            ),
            (
                "queues = [{ id = 'a', share = 0 }]",
                "queues[0].share: is 0;",
            ),
            (
                "regions = [{ id = 'a', share = nan }]",
                "regions[0].share: is NaN;",
            ),
            (
                "regions = [{ id = 'a', time_zone = 'Rio' }]",
                "regions[0].time_zone: 'Rio'",
            ),
            (
                "regions = [{ id = 'a', languages.spanish = 1 }]",
                "'spanish' is no language",
            ),
            (
                "regions = [{ id = 'a', languages.es = -1 }]",
                "regions[0].languages.es: is -1;",
            ),
            (
                "regions = [{ id = 'a' }]\nthresholds = ['eu.start.max <= 1s']",
                "there is no region 'eu'; give one of a",
            ),
            (
                "disconnects = [{ after = '1h', region = 'latam' }]",
                "disconnects[0].region: there is no region 'latam'",
            ),
        ] {
            let error = Scenario::parse(&format!("name = 'a'\narrivals.chats = 1\n{text}"));
            let error = error.expect_err(text).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
