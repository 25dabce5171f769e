//! The diff that `meridian apply` prints.

use meridian_proto::livechat::v1 as api;
use serde::Serialize;

use super::{change_sign, change_word};
use crate::output::{Painter, pluralize, printable};

/// One object's change.
#[derive(Clone, Debug, Serialize)]
pub struct ChangeView {
    kind: String,
    id: Option<String>,
    change: String,
    fields: Vec<String>,
}

/// The changes made by applying a file.
#[derive(Clone, Debug, Serialize)]
pub struct ChangesView {
    dry_run: bool,
    added: usize,
    changed: usize,
    /// Number of removed objects.
    pub removed: usize,
    changes: Vec<ChangeView>,
    log_index: Option<u64>,
}

impl ChangesView {
    /// Builds the view from the response.
    pub fn new(dry_run: bool, response: api::ApplyResponse) -> Self {
        let change = |c: api::ObjectChange| ChangeView {
            kind: c.kind,
            id: super::non_empty(c.id),
            change: change_word(c.change),
            fields: c.fields,
        };
        let changes: Vec<_> = response.changes.into_iter().map(change).collect();
        let count = |word: &str| changes.iter().filter(|c| c.change == word).count();
        Self {
            dry_run,
            added: count("added"),
            changed: count("changed"),
            removed: count("removed"),
            changes,
            log_index: (response.log_index != 0).then_some(response.log_index),
        }
    }

    /// Returns the summary line, such as `3 added, 1 changed, 0 removed`.
    pub fn summary(&self) -> String {
        let dry = if self.dry_run { " (dry run)" } else { "" };
        if self.changes.is_empty() {
            return format!("nothing to change{dry}");
        }
        format!(
            "{} added, {} changed, {} removed{dry}",
            self.added, self.changed, self.removed
        )
    }

    /// Formats the number of removed objects for a prompt: `1 object`, `2 objects`.
    pub fn format_removed(&self) -> String {
        pluralize(self.removed, "object")
    }

    /// Renders the changes as a diff.
    pub fn render_diff(&self, paint: Painter) -> String {
        let mut text = String::new();
        for change in &self.changes {
            let id = change
                .id
                .as_deref()
                .map_or(String::new(), |id| format!(" {id}"));
            let sign = change_sign(&change.change);
            let head = format!("{sign} {}{id}", change.kind);
            text.push_str(&match sign {
                '+' => paint.good(&head),
                '-' => paint.error(&head),
                _ => paint.warn(&head),
            });
            text.push('\n');
            for field in &change.fields {
                text.push_str(&format!("    {}\n", printable(field)));
            }
        }
        text + &self.summary() + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_read_like_a_diff() {
        let change =
            |kind: &str, id: &str, change: api::ChangeKind, fields: &[&str]| api::ObjectChange {
                kind: kind.to_owned(),
                id: id.to_owned(),
                change: change as i32,
                fields: fields.iter().map(|f| (*f).to_owned()).collect(),
            };
        let response = api::ApplyResponse {
            changes: vec![
                change("workspace", "", api::ChangeKind::Changed, &["name: A -> B"]),
                change("agent", "ana", api::ChangeKind::Added, &[]),
                change("queue", "old", api::ChangeKind::Removed, &[]),
            ],
            ..Default::default()
        };
        let changes = ChangesView::new(true, response);
        let paint = |when| Painter::new(when, false);
        assert_eq!(
            changes.render_diff(paint(crate::output::ColorMode::Never)),
            "~ workspace\n    name: A -> B\n+ agent ana\n- queue old\n1 added, 1 changed, 1 removed (dry run)\n"
        );
        let coloured = changes.render_diff(paint(crate::output::ColorMode::Always));
        assert!(
            coloured.contains("\u{1b}[32m+ agent ana\u{1b}[0m"),
            "{coloured}"
        );
    }

    #[test]
    fn reports_an_empty_diff() {
        let summary = |dry_run| ChangesView::new(dry_run, api::ApplyResponse::default()).summary();
        assert_eq!(summary(false), "nothing to change");
        assert_eq!(summary(true), "nothing to change (dry run)");
    }
}
