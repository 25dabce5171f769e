//! The roster service: supervisors read and change the people within their queues.

mod scope;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_admission::access::Principal;
use meridian_admission::access::redaction::redact_workspace;
use meridian_admission::registry::Registry;
use meridian_admission::request::{audit_actor, origin_of, principal_of, request_key};
use meridian_core::command::{Command, ConfigChange};
use meridian_core::ids::Actor;
use meridian_core::model::Span;
use meridian_core::state::State;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::api::{HORIZON_DAYS_LEFT, configuration_to_api};
use meridian_engine::driver::Driver;
use meridian_identity::credentials::AccessRole;
use meridian_proto::livechat::v1::roster_service_server::{RosterService, RosterServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use meridian_roster::RosterError;
use meridian_roster::coverage::Schedules;
use meridian_roster::opened_gaps::{StaffPlan, find_opened_gaps};
use meridian_roster::teams::list_break_schedules;
use meridian_rpc::status::{StatusReason, invalid, reject_status, status_with_reason};
use meridian_runtime::blocking::spawn_blocking;
use meridian_time::{Millis, UtcTime};
use tonic::{Request, Response, Status};

pub(super) use self::scope::list_managed_agents;
use self::scope::{ReachMap, RosterScope, protect_supervisors};
use crate::desk_edits::name_object;
use crate::plan::ApplyPlan;

/// Maximum number of gaps in a response.
const GAPS_MAX: usize = 100;
/// Time after its end for which an absence is still listed.
const ABSENCE_LISTED_MS: Millis = Millis::from_days(30);

/// Serves `RosterService`.
pub(super) fn install(context: &NodeContext, registry: &mut Registry) {
    let handler = RosterHandler {
        driver: context.driver.clone(),
    };
    registry.add_service(RosterServiceServer::new(handler));
}

/// Implements `RosterService`.
pub struct RosterHandler {
    driver: Arc<Driver>,
}

impl RosterService for RosterHandler {
    async fn get_roster(
        &self,
        request: Request<GetRosterRequest>,
    ) -> Result<Response<GetRosterResponse>, Status> {
        let principal = principal_of(&request);
        self.driver.wait_linearizable().await?;

        let now = self.driver.now();
        Ok(Response::new(build_roster(
            &self.driver.state(),
            &principal,
            now,
        )))
    }

    async fn edit_roster(
        &self,
        request: Request<EditRosterRequest>,
    ) -> Result<Response<EditRosterResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;
        self.driver.wait_linearizable().await?;

        let now = self.driver.now();
        let mut response = EditRosterResponse::default();
        let edit = {
            let state = self.driver.state();
            response.version = state.meta().version;
            if let Some(done) = state
                .requests()
                .find(&actor, &id.id)
                .filter(|_| !request.dry_run)
            {
                done.check_repeat(&id.digest)
                    .map_err(|r| reject_status(&r))?;
                return Ok(Response::new(response));
            }
            RosterEdit::from_request(&state, &principal, &request, &actor, now)?
        };
        response.changes.clone_from(&edit.plan.diff);

        if request.dry_run {
            let gaps = spawn_blocking(move || edit.find_gaps(now)).await;
            let gaps =
                gaps.map_err(|e| status_with_reason(StatusReason::Internal, e.to_string()))?;
            response.gaps = gaps.map_err(|e| invalid(&e.field, &e.problem))?;
            response.gap_count = response.gaps.len() as u32;
            response.gaps.truncate(GAPS_MAX);
        } else if edit.plan.has_changes {
            // The plan names its version, so the core rejects it if the checks above are outdated.
            let command = Command::Configure(edit.plan.changes);
            self.driver.write(id, actor, origin, command).await?;
            response.version = request.if_version + 1;
        }
        Ok(Response::new(response))
    }
}

/// Removes the parts of the configuration that only operators may see.
pub(super) fn redact_configuration(
    state: &State,
    principal: &Principal,
    configuration: &mut Configuration,
) {
    if principal.role == AccessRole::Operator {
        return;
    }

    configuration.workspace = configuration.workspace.take().map(redact_workspace);
    let scope = RosterScope::of(state, principal);
    configuration
        .saved_replies
        .retain(|reply| scope.shows_reply(reply));
    configuration.absences.retain_mut(|absence| {
        // The roster shows a note to the supervisors of that person.
        absence.note.clear();
        let agent = state.agents().get(&absence.agent.as_str().into());
        let mut served = agent.into_iter().flat_map(|agent| &agent.config.queues);
        principal.role == AccessRole::Auditor
            || scope.is_total
            || served.any(|served| scope.queues.contains(served.queue.as_str()))
    });
}

fn build_roster(state: &State, principal: &Principal, now: UtcTime) -> GetRosterResponse {
    let scope = RosterScope::of(state, principal);
    let mut all = configuration_to_api(state);
    let reach = ReachMap::of(&all);
    let is_editable = |kind: &str, id: &str| scope.covers(reach.get(kind, id));

    all.agents.retain(|agent| is_editable("agent", &agent.id));
    all.teams.retain(|team| {
        is_editable("team", &team.id) || all.agents.iter().any(|a| a.team == team.id)
    });
    all.absences.retain(|a| {
        is_editable("absence", &a.id)
            && a.ends_at.to_millis() > (now - ABSENCE_LISTED_MS).as_millis()
    });
    all.saved_replies.retain(|reply| scope.shows_reply(reply));

    let is_unused = |id: &str| reach.get("schedule", id).is_some_and(BTreeSet::is_empty);
    let used = all.agents.iter().map(|agent| &agent.schedule);
    let used: BTreeSet<_> = used
        .chain(all.teams.iter().map(|team| &team.schedule))
        .collect();
    let copies: BTreeSet<_> = all.teams.iter().flat_map(list_break_schedules).collect();
    all.schedules.retain(|s| {
        used.contains(&s.id)
            || copies.contains(&s.id)
            || is_editable("schedule", &s.id)
            || is_unused(&s.id)
    });

    let mut read_only = Vec::new();
    for schedule in &mut all.schedules {
        // A rota from another tool has no weekly shifts to edit.
        let is_rota = !std::mem::take(&mut schedule.spans).is_empty();
        if is_rota || copies.contains(&schedule.id) || !is_editable("schedule", &schedule.id) {
            read_only.push(name_object("schedule", &schedule.id));
        }
    }
    let teams = all.teams.iter().map(|team| ("team", &team.id));
    let shared = teams.chain(
        all.saved_replies
            .iter()
            .map(|reply| ("saved_reply", &reply.id)),
    );
    read_only.extend(
        shared
            .filter(|(kind, id)| !is_editable(kind, id))
            .map(|(kind, id)| name_object(kind, id)),
    );

    GetRosterResponse {
        version: state.meta().version,
        agents: all.agents,
        teams: all.teams,
        schedules: all.schedules,
        absences: all.absences,
        saved_replies: all.saved_replies,
        queue_ids: scope.queues.into_iter().collect(),
        regions: all.regions,
        read_only,
        supervises_all: scope.is_total,
        cluster_time: to_timestamp(now),
    }
}

/// An `EditRoster` request that is valid and permitted.
struct RosterEdit {
    plan: ApplyPlan,
    after: Configuration,
    /// The resolved schedules before the change; empty unless the request is a dry run.
    schedules: Schedules,
    scope: RosterScope,
}

impl RosterEdit {
    fn from_request(
        state: &State,
        principal: &Principal,
        request: &EditRosterRequest,
        actor: &Actor,
        now: UtcTime,
    ) -> Result<Self, Status> {
        let apply = build_apply_request(state, request);
        let mut plan = ApplyPlan::from_request(state, &apply, now)?;
        let after = build_result(&plan);

        let scope = RosterScope::of(state, principal);
        scope.check_changes(&plan.diff, &plan.before, &after)?;
        protect_supervisors(state, principal, &plan.diff)?;
        plan.record_desk_edits(state, &apply.put.unwrap_or_default(), actor, now);
        plan.check_size()?;

        let schedules = state.schedules().values().filter(|_| request.dry_run);
        Ok(Self {
            plan,
            after,
            schedules: schedules.map(|s| (s.id.to_string(), s.clone())).collect(),
            scope,
        })
    }

    /// Returns the gaps that the change opens in the caller's queues.
    fn find_gaps(self, now: UtcTime) -> Result<Vec<OpenedGap>, RosterError> {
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

fn build_apply_request(state: &State, request: &EditRosterRequest) -> ApplyConfigurationRequest {
    let schedules = request.schedules.iter().map(|hours| {
        let stored = state.schedules().get(&hours.id.as_str().into());
        Schedule {
            id: hours.id.clone(),
            name: hours.name.clone(),
            time_zone: hours.time_zone.clone(),
            week: hours.week.clone(),
            breaks: hours.breaks.clone(),
            holidays: hours.holidays.clone(),
            ..stored
                .map(meridian_engine::convert::api::schedule_to_api)
                .unwrap_or_default()
        }
    });

    ApplyConfigurationRequest {
        put: Some(Configuration {
            schedules: schedules.collect(),
            teams: request.teams.clone(),
            agents: request.agents.clone(),
            absences: request.absences.clone(),
            saved_replies: request.saved_replies.clone(),
            ..Default::default()
        }),
        remove_agents: request.remove_agents.clone(),
        remove_absences: request.remove_absences.clone(),
        remove_saved_replies: request.remove_saved_replies.clone(),
        if_version: Some(request.if_version),
        ..Default::default()
    }
}

/// Returns the configuration after a plan that changes no workspace, region or queue.
fn build_result(plan: &ApplyPlan) -> Configuration {
    let ApplyPlan {
        before,
        wanted,
        diff,
        ..
    } = plan;
    Configuration {
        workspace: None,
        regions: before.regions.clone(),
        queues: before.queues.clone(),
        schedules: overlay(
            "schedule",
            &before.schedules,
            &wanted.schedules,
            diff,
            |o| &o.id,
        ),
        teams: overlay("team", &before.teams, &wanted.teams, diff, |o| &o.id),
        agents: overlay("agent", &before.agents, &wanted.agents, diff, |o| &o.id),
        absences: overlay("absence", &before.absences, &wanted.absences, diff, |o| {
            &o.id
        }),
        saved_replies: overlay(
            "saved_reply",
            &before.saved_replies,
            &wanted.saved_replies,
            diff,
            |o| &o.id,
        ),
    }
}

fn overlay<T: Clone>(
    kind: &str,
    stored: &[T],
    put: &[T],
    changes: &[ObjectChange],
    id: fn(&T) -> &String,
) -> Vec<T> {
    let mut objects: BTreeMap<_, _> = stored.iter().chain(put).map(|o| (id(o), o)).collect();
    for change in changes
        .iter()
        .filter(|c| c.kind == kind && c.change() == ChangeKind::Removed)
    {
        objects.remove(&change.id);
    }
    objects.into_values().cloned().collect()
}
