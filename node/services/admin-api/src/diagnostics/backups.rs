//! Checks the scheduled backups.

use std::time::Duration;

use meridian_core::ids::NodeId;
use meridian_maintenance::backup::schedule::ScheduleStatus;
use meridian_proto::livechat::v1::{Finding, Severity};

use super::add_findings;

/// A backup is overdue after two intervals and this time, as in the alert.
const OVERDUE_MARGIN: Duration = Duration::from_secs(30 * 60);
const RUNBOOK: &str = "see docs/operate/runbooks/backup-overdue.md";

/// The facts about a node's scheduled backups.
#[derive(Clone, Debug, Default)]
pub struct BackupFacts {
    /// `None` without `--backup-to`.
    pub schedule: Option<ScheduleStatus>,
}

impl BackupFacts {
    /// Returns the age of the newest complete backup, if one is known.
    pub fn newest_age(&self) -> Option<Duration> {
        self.schedule.as_ref()?.newest_age
    }
}

pub(super) fn check_backups(node: NodeId, facts: &BackupFacts, found: &mut Vec<Finding>) {
    let ids = vec![node.to_string()];
    let Some(schedule) = &facts.schedule else {
        return;
    };
    if schedule.shares_disk {
        let problem = "its backups are on the disk of its data, and are lost with that disk";
        let fix = "send them elsewhere, as with `meridian deploy --backup-to s3://BUCKET/PREFIX`";
        add_findings(found, (Severity::Notice, "node"), ids.clone(), problem, fix);
    }

    let mut problems = Vec::new();
    if let Some(failure) = schedule.failures.first() {
        problems.push(format!("its scheduled backups fail: {failure}"));
    }
    if schedule.is_lossy {
        let problem = "the newest backup lacks attachments that their store has lost";
        let fix = "see docs/operate/runbooks/attachments-failing.md";
        add_findings(
            found,
            (Severity::Warning, "node"),
            ids.clone(),
            problem,
            fix,
        );
    }
    if schedule.unprotected > 2 * schedule.interval + OVERDUE_MARGIN {
        let minutes = schedule.unprotected.as_secs() / 60;
        problems.push(match schedule.newest_age {
            Some(_) => format!("the newest complete backup in its store is {minutes} minutes old"),
            None => format!("its store has no complete backup, {minutes} minutes after its start"),
        });
    }

    for problem in problems {
        let about = (Severity::Warning, "node");
        add_findings(found, about, ids.clone(), &problem, RUNBOOK);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_problems(age_minutes: Option<u64>) -> Vec<String> {
        let age = age_minutes.map(|minutes| Duration::from_secs(minutes * 60));
        let facts = BackupFacts {
            schedule: age.map(|age| ScheduleStatus {
                interval: Duration::from_secs(900),
                newest_age: Some(age),
                unprotected: age,
                is_lossy: false,
                failures: Vec::new(),
                shares_disk: false,
            }),
        };

        let mut found = Vec::new();
        check_backups(1, &facts, &mut found);
        found.into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn reports_overdue_backups() {
        assert!(list_problems(None).is_empty());
        assert!(list_problems(Some(60)).is_empty());
        assert_eq!(
            list_problems(Some(61)),
            ["the newest complete backup in its store is 61 minutes old"]
        );
    }
}
