//! A version of the configuration.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::changes::format_change;
use super::or_dash;
use crate::output::{DisplayClock, TableCell, Tabular};

/// Maximum number of objects named in a row.
const OBJECTS_SHOWN_MAX: usize = 4;

/// Summarizes the changes, such as `+ queue vip, ~ agent ana, - region ap, 3 more`.
fn summarize_changes(version: &api::ConfigurationVersion) -> String {
    let shown = version.changes.iter().take(OBJECTS_SHOWN_MAX);
    let mut words: Vec<_> = shown.map(format_change).collect();

    let more = (version.changed as usize).saturating_sub(words.len());
    if more > 0 {
        words.push(format!("{more} more"));
    }
    words.join(", ")
}

impl Tabular for api::ConfigurationVersion {
    const HEADER: &'static [&'static str] = &["version", "time", "actor", "changes"];
    const WIDE_HEADER: &'static [&'static str] = &["objects", "log index"];

    fn id(&self) -> String {
        self.version.to_string()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            self.version.into(),
            clock.format_local(self.created_at.to_millis()).into(),
            or_dash(&self.actor).into(),
            summarize_changes(self).into(),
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
        assert_eq!(summarize_changes(&version), "~ workspace, + queue vip");
        version.changes = vec![change("agent", "ana", api::ChangeKind::Removed); 5];
        version.changed = 900;
        assert!(summarize_changes(&version).ends_with("- agent ana, 896 more"));
    }
}
