//! The checks that every change from the desk passes, whether of people or of settings.

use meridian_admission::access::Principal;
use meridian_core::command::ConfigChange;
use meridian_core::model::Span;
use meridian_core::state::State;
use meridian_engine::convert::api::HORIZON_DAYS_LEFT;
use meridian_proto::livechat::v1::{ApplyConfigurationRequest, Configuration, OpenedGap};
use meridian_roster::RosterError;
use meridian_roster::coverage::Schedules;
use meridian_roster::opened_gaps::{StaffPlan, find_opened_gaps};
use meridian_rpc::status::{StatusReason, invalid, status_with_reason};
use meridian_runtime::blocking::spawn_blocking;
use meridian_time::{Millis, UtcTime};
use tonic::Status;

use crate::plan::ApplyPlan;
use crate::scope::{RosterScope, protect_supervisors};

/// Maximum number of gaps in a response.
const GAPS_MAX: usize = 100;

/// A valid change that affects only the caller's queues.
pub(super) struct DeskChange {
    pub(super) plan: ApplyPlan,
    /// The whole configuration after the change.
    pub(super) after: Configuration,
    pub(super) scope: RosterScope,
    /// The resolved schedules before the change; empty unless the request is a dry run.
    schedules: Schedules,
}

impl DeskChange {
    pub(super) fn from_request(
        state: &State,
        principal: &Principal,
        request: &ApplyConfigurationRequest,
        now: UtcTime,
    ) -> Result<Self, Status> {
        let plan = ApplyPlan::from_request(state, request, now)?;
        let after = plan.build_result();

        let scope = RosterScope::of(state, principal);
        scope.check_changes(&plan.diff, &plan.before, &after)?;
        protect_supervisors(state, principal, &plan.diff)?;

        let schedules = state.schedules().values().filter(|_| request.dry_run);
        Ok(Self {
            plan,
            after,
            scope,
            schedules: schedules.map(|s| (s.id.to_string(), s.clone())).collect(),
        })
    }

    /// Returns the earliest gaps that a dry run opens in the caller's queues, and their total.
    pub(super) async fn find_gaps(self, now: UtcTime) -> Result<(Vec<OpenedGap>, u32), Status> {
        let gaps = spawn_blocking(move || self.list_gaps(now)).await;
        let gaps = gaps.map_err(|e| status_with_reason(StatusReason::Internal, e.to_string()))?;
        let mut gaps = gaps.map_err(|e| invalid(&e.field, &e.problem))?;

        let count = gaps.len() as u32;
        gaps.truncate(GAPS_MAX);
        Ok((gaps, count))
    }

    fn list_gaps(self, now: UtcTime) -> Result<Vec<OpenedGap>, RosterError> {
        let mut changed = self.schedules.clone();
        for change in self.plan.changes {
            if let ConfigChange::PutSchedule(schedule) = change {
                changed.insert(schedule.id.to_string(), schedule);
            }
        }

        // Nothing is known beyond the earliest horizon.
        let latest = now + Millis::from_days(HORIZON_DAYS_LEFT.into());
        let horizons = self
            .schedules
            .values()
            .chain(changed.values())
            .map(|s| s.horizon);
        let window = Span {
            start: now,
            end: horizons.fold(latest, UtcTime::min).max(now),
        };

        let mut queues = self.after.queues.clone();
        queues.retain(|queue| self.scope.queues.contains(&queue.id));
        let before = StaffPlan::new(self.plan.before, self.schedules)?;
        find_opened_gaps(
            &before,
            &StaffPlan::new(self.after, changed)?,
            &queues,
            window,
        )
    }
}
