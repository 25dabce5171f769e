//! A version of the configuration.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{change_sign, change_word, or_dash};
use crate::output::{DisplayClock, TableCell, Tabular};
use crate::time::rfc3339;

/// A configuration version with its author and time.
#[derive(Clone, Debug, Serialize)]
pub struct ConfigVersionView {
    version: u64,
    log_index: u64,
    at: Option<String>,
    actor: Option<String>,
    /// Number of changed objects. `changes` is truncated for large changes.
    changed: u32,
    changes: Vec<ObjectChangeView>,
    #[serde(skip)]
    at_ms: i64,
}

#[derive(Clone, Debug, Serialize)]
struct ObjectChangeView {
    kind: String,
    id: Option<String>,
    change: String,
}

impl From<api::ConfigurationVersion> for ConfigVersionView {
    fn from(v: api::ConfigurationVersion) -> Self {
        let object = |c: api::ObjectChange| ObjectChangeView {
            kind: c.kind,
            id: super::non_empty(c.id),
            change: change_word(c.change),
        };
        Self {
            version: v.version,
            log_index: v.log_index,
            at: rfc3339(v.at_ms),
            actor: super::non_empty(v.actor),
            changed: v.changed,
            changes: v.changes.into_iter().map(object).collect(),
            at_ms: v.at_ms,
        }
    }
}

/// Maximum number of objects named in a row.
const OBJECTS_SHOWN_MAX: usize = 4;

impl ConfigVersionView {
    /// Summarises the changes, such as `+ queue vip, ~ agent ana, - region ap, 3 more`.
    fn summarise_changes(&self) -> String {
        let name = |o: &ObjectChangeView| {
            let sign = change_sign(&o.change);
            let id = o.id.as_deref().map(|id| format!(" {id}"));
            format!("{sign} {}{}", o.kind, id.unwrap_or_default())
        };
        let mut words: Vec<String> = self
            .changes
            .iter()
            .take(OBJECTS_SHOWN_MAX)
            .map(name)
            .collect();
        let more = (self.changed as usize).saturating_sub(words.len());
        if more > 0 {
            words.push(format!("{more} more"));
        }
        words.join(", ")
    }
}

impl Tabular for ConfigVersionView {
    const HEADER: &'static [&'static str] = &["version", "time", "actor", "changes"];
    const WIDE_HEADER: &'static [&'static str] = &["objects", "log index"];

    fn id(&self) -> String {
        self.version.to_string()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            self.version.into(),
            clock.format_local(self.at_ms).into(),
            or_dash(self.actor.as_deref()).into(),
            self.summarise_changes().into(),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![self.changed.into(), self.log_index.into()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_names_some_objects_and_counts_the_rest() {
        let change = |kind: &str, id: &str, change: api::ChangeKind| api::ObjectChange {
            kind: kind.into(),
            id: id.into(),
            change: change.into(),
            fields: vec![],
        };
        let mut version = api::ConfigurationVersion {
            version: 3,
            changed: 2,
            changes: vec![
                change("workspace", "", api::ChangeKind::Changed),
                change("queue", "vip", api::ChangeKind::Added),
            ],
            ..Default::default()
        };
        let words =
            |v: &api::ConfigurationVersion| ConfigVersionView::from(v.clone()).summarise_changes();
        assert_eq!(words(&version), "~ workspace, + queue vip");
        version.changes = vec![change("agent", "ana", api::ChangeKind::Removed); 5];
        version.changed = 900;
        assert!(words(&version).ends_with("- agent ana, 896 more"));
    }
}
