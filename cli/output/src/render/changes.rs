//! The diff that `meridian apply` prints, and the losses of any command.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::{ChangeKind, LossKind};

use crate::output::{Painter, printable};

/// Counts the objects with one kind of change.
pub fn count_changes(response: &api::ApplyConfigurationResponse, kind: ChangeKind) -> usize {
    let changes = response.changes.iter();
    changes.filter(|change| change.change() == kind).count()
}

/// Counts the removed objects, and the entries that lists lose, such as widgets.
fn count_removals(response: &api::ApplyConfigurationResponse) -> usize {
    let losses = response.losses.iter();
    let lists = losses.filter(|loss| loss.kind() == LossKind::ListEntries);
    let entries: usize = lists.map(|loss| loss.count as usize).sum();
    count_changes(response, ChangeKind::Removed) + entries
}

/// Renders each loss as a line.
pub fn render_losses(losses: &[api::Loss], paint: Painter) -> String {
    let mut text = String::new();
    for loss in losses {
        text += &paint.error(&format!("! {}", printable(&loss.text)));
        text.push('\n');
    }
    text
}

/// Renders the changes as a diff, followed by the losses and the counts.
pub fn render_diff(
    response: &api::ApplyConfigurationResponse,
    dry_run: bool,
    paint: Painter,
) -> String {
    let mut text = String::new();
    for change in &response.changes {
        let head = format_change(change);
        text += &match change.change() {
            ChangeKind::Added => paint.good(&head),
            ChangeKind::Removed => paint.error(&head),
            _ => paint.warn(&head),
        };
        text.push('\n');
        for field in &change.fields {
            text += &format!("    {}\n", printable(field));
        }
    }

    text += &render_losses(&response.losses, paint);
    text + &summarize_diff(response, dry_run) + "\n"
}

/// Formats one object's change, such as `+ queue vip`.
pub(super) fn format_change(change: &api::ObjectChange) -> String {
    let sign = match change.change() {
        ChangeKind::Added => '+',
        ChangeKind::Removed => '-',
        _ => '~',
    };

    match change.id.as_str() {
        "" => format!("{sign} {}", change.kind),
        id => format!("{sign} {} {id}", change.kind),
    }
}

/// Returns the summary line, such as `3 added, 1 changed, 0 removed`.
fn summarize_diff(response: &api::ApplyConfigurationResponse, dry_run: bool) -> String {
    // The answer to the first attempt was lost, and only that one listed the changes.
    if response.already_applied {
        return "applied by an earlier attempt; `meridian config history` lists the changes".into();
    }

    let dry = if dry_run { " (dry run)" } else { "" };
    if response.changes.is_empty() {
        return format!("nothing to change{dry}");
    }

    format!(
        "{} added, {} changed, {} removed{dry}",
        count_changes(response, ChangeKind::Added),
        count_changes(response, ChangeKind::Changed),
        count_removals(response),
    )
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
        let response = api::ApplyConfigurationResponse {
            changes: vec![
                change("workspace", "", api::ChangeKind::Changed, &["name: A -> B"]),
                change("agent", "ana", api::ChangeKind::Added, &[]),
                change("queue", "old", api::ChangeKind::Removed, &[]),
            ],
            ..Default::default()
        };
        let paint = |when| Painter::new(when, false);
        assert_eq!(
            render_diff(&response, true, paint(crate::output::ColorMode::Never)),
            "~ workspace\n    name: A -> B\n+ agent ana\n- queue old\n1 added, 1 changed, 1 removed (dry run)\n"
        );
        let coloured = render_diff(&response, true, paint(crate::output::ColorMode::Always));
        assert!(
            coloured.contains("\u{1b}[32m+ agent ana\u{1b}[0m"),
            "{coloured}"
        );
    }

    #[test]
    fn reports_an_empty_diff() {
        let summary =
            |dry_run| summarize_diff(&api::ApplyConfigurationResponse::default(), dry_run);
        assert_eq!(summary(false), "nothing to change");
        assert_eq!(summary(true), "nothing to change (dry run)");
    }

    #[test]
    fn a_retry_that_finds_its_changes_made_does_not_deny_them() {
        let response = api::ApplyConfigurationResponse {
            already_applied: true,
            ..Default::default()
        };
        assert!(summarize_diff(&response, false).starts_with("applied by an earlier attempt"));
    }
}
