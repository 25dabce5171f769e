//! Computes the effect of an `ApplyConfiguration` request before anything is written.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::command::{Command, ConfigChange};
use meridian_core::ids::*;
use meridian_core::model;
use meridian_core::model::conflict::Conflict;
use meridian_core::model::effect::Reject;
use meridian_core::model::retention::Shortenings;
use meridian_core::model::roster::{RosterEntry, RosterKind};
use meridian_core::state::State;
use meridian_engine::convert::command::{self, RequestKey};
use meridian_engine::convert::{ConfigValue as _, api};
use meridian_engine::driver::Driver;
use meridian_environment::secrets::SecretStore;
use meridian_environment::secrets::uses::ConfigSecrets;
use meridian_integrations::secrets::{check_references, list_new_references};
use meridian_proto::livechat::v1::*;
use meridian_raft::group::COMMAND_BYTES_MAX;
use meridian_roster::teams::{Removals, expand_teams, list_break_schedules};
use meridian_rpc::status::{conflict, invalid, reject_status};
use meridian_time::UtcTime;
use tonic::Status;

use crate::diff;
use crate::removed_queues::check_old_removals;

/// Maximum number of times that a change is planned, if it names no version.
pub(super) const APPLY_ATTEMPTS_MAX: usize = 32;

/// A validated `ApplyConfiguration` request.
pub struct ApplyPlan {
    /// The changes to write: every object put, and those removed.
    pub changes: Vec<ConfigChange>,
    /// The changes in human-readable form, without unchanged objects.
    pub diff: Vec<ObjectChange>,
    /// The losses that have been noted so far.
    pub(super) losses: Vec<Loss>,
    /// True if anything differs from the current configuration.
    pub has_changes: bool,
    /// The current configuration.
    pub(super) before: Configuration,
    /// The objects to put, with canonical tags and defaults filled in.
    pub(super) wanted: Configuration,
    /// The retentions that this plan shortens, or whose wait it ends.
    pub(super) shortenings: Shortenings,
    /// A notice of every shorter retention that waits after the plan.
    pub(super) notices: Vec<ConfigurationWarning>,
}

impl ApplyPlan {
    /// Validates the request against the state and computes its changes.
    ///
    /// Resolving schedules is slow, so a node passes a copy of its configuration and holds no lock.
    pub fn from_request(
        state: &State,
        request: &ApplyConfigurationRequest,
        now: UtcTime,
    ) -> Result<Self, Status> {
        if request.prune && request.put.is_none() {
            let problem = "requires put, which lists the objects to keep; give put, or name the objects \
                 to remove";
            return Err(invalid("prune", problem));
        }
        // Check the version first, so that a version conflict takes precedence over other errors.
        // Without one, the plan still holds only for the configuration that it was made from.
        let version = request.if_version.unwrap_or(state.meta().version);
        let mut changes = vec![ConfigChange::IfVersion(version)];
        state
            .validate_changes(&changes)
            .map_err(|r| reject_status(&r))?;

        let before = api::configuration_to_api(state);
        let mut put = request.put.clone().unwrap_or_default();
        let mut removed = list_removals(request, &before, &put)?;
        let given_schedules = put.schedules.len();
        expand_teams(&before, &mut put, &mut removed).map_err(|e| invalid(&e.field, &e.problem))?;

        let converted = api::changes_from_api(&put, now);
        let converted = converted.map_err(|r| name_break_schedule(r, &put, given_schedules));
        changes.extend(converted.map_err(|r| reject_status(&r))?);
        for change in &mut changes {
            keep_resolved(state, change);
        }
        let wanted = normalize_configuration(&changes);
        for (kind, ids) in &removed {
            changes.extend(ids.iter().map(|id| removal_change(kind, id)));
        }

        state
            .validate_changes(&changes)
            .map_err(|r| reject_status(&r))?;
        let has_changes = changes.iter().any(|change| changes_state(state, change));
        let diff = diff::diff_configuration(&before, &wanted, &removed);
        let mut plan = Self {
            changes,
            diff,
            losses: Vec::new(),
            has_changes,
            before,
            wanted,
            shortenings: Shortenings::new(),
            notices: Vec::new(),
        };
        plan.plan_retentions(state, request.delete_now, now);
        plan.note_lost_retentions(state);
        Ok(plan)
    }

    /// Rejects the removal of an agent or a queue with open chats, which a copy of the
    /// configuration does not know. `live` is the node's own state.
    pub(super) fn check_open_chats(&self, live: &State) -> Result<(), Status> {
        use ConfigChange::{RemoveAgent, RemoveQueue};
        let mut changes = self.changes.iter();
        if !changes.any(|change| matches!(change, RemoveAgent(_) | RemoveQueue(_))) {
            return Ok(());
        }

        match live.validate_changes(&self.changes) {
            // The write reports an outdated plan, and its caller may then plan again.
            Ok(()) | Err(Reject::Conflict(Conflict::StaleVersion { .. })) => Ok(()),
            Err(reject) => Err(reject_status(&reject)),
        }
    }

    /// Returns the whole configuration after the plan.
    pub(super) fn build_result(&self) -> Configuration {
        macro_rules! overlay {
            ($kind:literal, $list:ident) => {
                overlay(
                    $kind,
                    &self.before.$list,
                    &self.wanted.$list,
                    &self.diff,
                    |o| &o.id,
                )
            };
        }

        let workspace = self.wanted.workspace.as_ref();
        Configuration {
            workspace: workspace.or(self.before.workspace.as_ref()).cloned(),
            regions: overlay!("region", regions),
            schedules: overlay!("schedule", schedules),
            queues: overlay!("queue", queues),
            teams: overlay!("team", teams),
            agents: overlay!("agent", agents),
            absences: overlay!("absence", absences),
            extra_shifts: overlay!("extra_shift", extra_shifts),
            saved_replies: overlay!("saved_reply", saved_replies),
        }
    }

    /// Checks the plan's size, the secrets that it names, and the stored data that it deletes.
    pub(super) async fn check_effects(
        &mut self,
        driver: &Driver,
        secrets: &SecretStore,
        now: UtcTime,
        may_delete_chats: bool,
    ) -> Result<(), Status> {
        self.check_size()?;
        check_old_removals(driver, &self.changes).await?;

        let secrets = ConfigSecrets::new(secrets.clone());
        for change in &self.changes {
            if let ConfigChange::PutWorkspace(workspace) = change {
                let added = list_new_references(driver.state().workspace(), workspace);
                check_references(&secrets, &added).await?;
            }
        }

        let history = driver.history();
        self.note_deleted_reports(history, now).await?;
        self.check_deletions(history, now, may_delete_chats).await
    }

    /// Rejects a plan that is too large for one log entry.
    pub fn check_size(&self) -> Result<(), Status> {
        let command = Command::Configure(self.changes.clone());
        let bytes = command::encode(
            UtcTime::EPOCH,
            &RequestKey::default(),
            &Actor::default(),
            "",
            &command,
        )
        .len()
            + ENVELOPE_BYTES;
        if bytes <= COMMAND_BYTES_MAX {
            return Ok(());
        }
        let problem = format!(
            "takes {bytes} bytes in the log, at most {COMMAND_BYTES_MAX} are allowed; split it over several calls"
        );
        Err(invalid("put", &problem))
    }
}

/// Space reserved for the request id, actor, time, trace context and Raft framing.
const ENVELOPE_BYTES: usize = 2_048;

/// Returns the error after `APPLY_ATTEMPTS_MAX` plans.
pub(super) fn report_contention() -> Status {
    conflict("other changes of the configuration keep coming first; try again")
}

/// Returns the log index at which a retried change was applied, or `None` if it must be planned, as
/// a dry run always is. Rejects a request id that was used for another request.
pub(super) fn find_applied_index(
    state: &State,
    id: &RequestKey,
    actor: &Actor,
    is_dry_run: bool,
) -> Result<Option<u64>, Status> {
    let Some(done) = state.requests().find(actor, &id.id).filter(|_| !is_dry_run) else {
        return Ok(None);
    };

    done.check_repeat(&id.digest)
        .map_err(|r| reject_status(&r))?;
    Ok(Some(done.index))
}

/// Returns a state's configuration. An empty cluster has the default workspace, without a name.
pub(super) fn read_configuration(state: &State) -> Configuration {
    let mut configuration = api::configuration_to_api(state);
    if configuration.workspace.is_none() {
        configuration.workspace = Some(state.workspace().to_proto());
    }
    configuration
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

/// Returns the objects that the request names for removal, prunes, or removes with their agent.
fn list_removals(
    request: &ApplyConfigurationRequest,
    before: &Configuration,
    put: &Configuration,
) -> Result<Removals, Status> {
    let mut removed = Removals::new();
    for (kind, field, named) in list_named_removals(request) {
        let kept = collect_ids(put, kind);
        let mut gone: BTreeSet<&String> = named.iter().collect();
        if let Some(id) = gone.iter().find(|id| kept.contains(*id)) {
            return Err(invalid(
                field,
                &format!("'{id}' is also put; do one or the other"),
            ));
        }
        if request.prune {
            gone.extend(collect_ids(before, kind).difference(&kept));
        }
        removed.insert(kind, gone.into_iter().cloned().collect());
    }

    // Break schedules come and go with their teams.
    if let Some(schedules) = removed.get_mut("schedule") {
        let teams = before.teams.iter().chain(&put.teams);
        let copies: BTreeSet<_> = teams.flat_map(list_break_schedules).collect();
        schedules.retain(|id| !copies.contains(id) || request.remove_schedules.contains(id));
    }

    let agents: BTreeSet<_> = removed
        .get("agent")
        .into_iter()
        .flatten()
        .cloned()
        .collect();
    let absences = Vec::from_iter(before.absences.iter().map(|it| (&it.id, &it.agent)));
    let shifts = Vec::from_iter(before.extra_shifts.iter().map(|it| (&it.id, &it.agent)));
    for (kind, entries) in [("absence", absences), ("extra_shift", shifts)] {
        let kept = collect_ids(put, kind);
        let gone = removed.entry(kind).or_default();
        for (id, agent) in entries {
            if agents.contains(agent) && !kept.contains(id) && !gone.contains(id) {
                gone.push(id.clone());
            }
        }
    }
    Ok(removed)
}

/// Returns the request's lists of ids to remove, each with its kind and its field.
pub(super) fn list_named_removals(
    request: &ApplyConfigurationRequest,
) -> [(&'static str, &'static str, &[String]); 8] {
    [
        ("agent", "remove_agents", &request.remove_agents),
        ("queue", "remove_queues", &request.remove_queues),
        ("region", "remove_regions", &request.remove_regions),
        ("schedule", "remove_schedules", &request.remove_schedules),
        ("team", "remove_teams", &request.remove_teams),
        ("absence", "remove_absences", &request.remove_absences),
        (
            "extra_shift",
            "remove_extra_shifts",
            &request.remove_extra_shifts,
        ),
        (
            "saved_reply",
            "remove_saved_replies",
            &request.remove_saved_replies,
        ),
    ]
}

/// Returns the ids of the objects of one kind.
pub(super) fn collect_ids<'a>(
    configuration: &'a Configuration,
    kind: &str,
) -> BTreeSet<&'a String> {
    match kind {
        "agent" => configuration.agents.iter().map(|o| &o.id).collect(),
        "queue" => configuration.queues.iter().map(|o| &o.id).collect(),
        "region" => configuration.regions.iter().map(|o| &o.id).collect(),
        "schedule" => configuration.schedules.iter().map(|o| &o.id).collect(),
        "team" => configuration.teams.iter().map(|o| &o.id).collect(),
        "absence" => configuration.absences.iter().map(|o| &o.id).collect(),
        "extra_shift" => configuration.extra_shifts.iter().map(|o| &o.id).collect(),
        "saved_reply" => configuration.saved_replies.iter().map(|o| &o.id).collect(),
        _ => BTreeSet::new(),
    }
}

/// Names a break schedule in an error by its id, because the request does not list it.
fn name_break_schedule(mut reject: Reject, put: &Configuration, given: usize) -> Reject {
    if let Reject::Invalid { field, .. } = &mut reject {
        for (i, schedule) in put.schedules.iter().enumerate().skip(given) {
            *field = field.replace(
                &format!("schedules[{i}]"),
                &format!("schedules[{}]", schedule.id),
            );
        }
    }
    reject
}

fn removal_change(kind: &str, id: &str) -> ConfigChange {
    match kind {
        "agent" => ConfigChange::RemoveAgent(id.into()),
        "queue" => ConfigChange::RemoveQueue(id.into()),
        "region" => ConfigChange::RemoveRegion(id.into()),
        "team" => ConfigChange::RemoveRoster(RosterKind::Team.key(id)),
        "absence" => ConfigChange::RemoveRoster(RosterKind::Absence.key(id)),
        "extra_shift" => ConfigChange::RemoveRoster(RosterKind::ExtraShift.key(id)),
        "saved_reply" => ConfigChange::RemoveRoster(RosterKind::SavedReply.key(id)),
        _ => ConfigChange::RemoveSchedule(id.into()),
    }
}

/// True if two schedules have the same source. They can then differ only in horizon and time zone
/// data.
fn same_hours(a: &model::Schedule, b: &model::Schedule) -> bool {
    let given = |s: &model::Schedule| s.horizon == UtcTime::MAX;
    a.source == b.source && given(a) == given(b) && (!given(a) || a.spans == b.spans)
}

/// Keeps the existing spans of an unchanged schedule, because this node's time zone data may be
/// older.
fn keep_resolved(state: &State, change: &mut ConfigChange) {
    if let ConfigChange::PutSchedule(new) = change
        && let Some(present) = state.schedules().get(&new.id)
        && same_hours(present, new)
    {
        *new = present.clone();
    }
}

fn changes_state(state: &State, change: &ConfigChange) -> bool {
    match change {
        ConfigChange::PutWorkspace(w) => state.workspace() != w,
        ConfigChange::PutRegion(r) => state.regions().get(&r.id) != Some(r),
        ConfigChange::PutSchedule(s) | ConfigChange::ExtendSchedule(s) => {
            state.schedules().get(&s.id) != Some(s)
        }
        ConfigChange::PutQueue(q) => state.queues().get(&q.id) != Some(q),
        ConfigChange::PutAgent(a) => state.agents().get(&a.id).map(|s| &s.config) != Some(a),
        ConfigChange::PutRoster(entry) => state.roster().get(&entry.key()).as_ref() != Some(entry),
        ConfigChange::IfVersion(_) => false,
        ConfigChange::LearnLanguage(_)
        | ConfigChange::EndRetentionWait(_)
        | ConfigChange::RemoveRoster(_)
        | ConfigChange::RemoveRegion(_)
        | ConfigChange::RemoveSchedule(_)
        | ConfigChange::RemoveQueue(_)
        | ConfigChange::RemoveAgent(_) => true,
    }
}

/// Returns the requested configuration with canonical tags and defaults filled in.
fn normalize_configuration(changes: &[ConfigChange]) -> Configuration {
    let mut out = Configuration::default();
    for change in changes {
        match change {
            ConfigChange::PutWorkspace(w) => out.workspace = Some(w.to_proto()),
            ConfigChange::PutRegion(r) => out.regions.push(r.to_proto()),
            ConfigChange::PutSchedule(s) => out.schedules.push(api::schedule_to_api(s)),
            ConfigChange::PutQueue(q) => out.queues.push(q.to_proto()),
            ConfigChange::PutAgent(a) => out.agents.push(a.to_proto()),
            ConfigChange::PutRoster(RosterEntry::Team(t)) => out.teams.push(t.to_proto()),
            ConfigChange::PutRoster(RosterEntry::Absence(a)) => out.absences.push(a.to_proto()),
            ConfigChange::PutRoster(RosterEntry::ExtraShift(s)) => {
                out.extra_shifts.push(s.to_proto())
            }
            ConfigChange::PutRoster(RosterEntry::SavedReply(r)) => {
                out.saved_replies.push(r.to_proto())
            }
            _ => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use meridian_core::command::StampedCommand;
    use meridian_time::Millis;

    use super::*;

    const NOW: UtcTime = UtcTime::from_millis(1_767_225_600_000);

    fn sample_configuration(holidays: usize, last: LanguageLevel) -> Configuration {
        let language = |(tag, level): (&str, LanguageLevel)| SpokenLanguage {
            language: tag.into(),
            level: level.into(),
        };
        let fluent = ["en", "de", "fr", "pt-BR"].map(|tag| (tag, LanguageLevel::Fluent));
        Configuration {
            workspace: Some(Workspace {
                name: "w".into(),
                ..Default::default()
            }),
            schedules: vec![Schedule {
                id: "day".into(),
                time_zone: "Europe/Berlin".into(),
                week: vec![WeeklyShift {
                    days: vec!["mon".into(), "tue".into()],
                    from: "09:00".into(),
                    to: "17:00".into(),
                }],
                holidays: (1..=holidays).map(|d| format!("2027-01-{d:02}")).collect(),
                ..Default::default()
            }],
            regions: vec![Region {
                id: "eu".into(),
                time_zone: "Europe/Berlin".into(),
                schedule: "day".into(),
                ..Default::default()
            }],
            queues: vec![Queue {
                id: "q".into(),
                ..Default::default()
            }],
            agents: vec![Agent {
                id: "anna".into(),
                name: "Anna".into(),
                region: "eu".into(),
                languages: fluent
                    .into_iter()
                    .chain([("zh-Hant", last)])
                    .map(language)
                    .collect(),
                queues: vec!["q".into()],
                capacity: 2,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn put_request(config: Configuration) -> ApplyConfigurationRequest {
        ApplyConfigurationRequest {
            put: Some(config),
            ..Default::default()
        }
    }

    fn expect_plan(state: &State, request: &ApplyConfigurationRequest, now: UtcTime) -> ApplyPlan {
        ApplyPlan::from_request(state, request, now).unwrap_or_else(|e| panic!("{e}"))
    }

    fn state_after(request: &ApplyConfigurationRequest) -> State {
        let mut state = State::default();
        let outcome = state.apply(&StampedCommand {
            index: 7,
            at: NOW,
            request_id: Some("r".into()),
            request_digest: RequestKey::new("r", request).digest,
            access: Default::default(),
            actor: "operator:ops".into(),
            command: Command::Configure(expect_plan(&state, request, NOW).changes),
        });
        outcome.result.expect("applied");
        state
    }

    #[test]
    fn detects_changes_at_the_end_of_long_values() {
        let state = state_after(&put_request(sample_configuration(
            30,
            LanguageLevel::Working,
        )));
        for (request, line) in [
            (
                sample_configuration(31, LanguageLevel::Working),
                "holidays: + 2027-01-31",
            ),
            (
                sample_configuration(30, LanguageLevel::Native),
                "languages[zh-Hant]: working -> native",
            ),
        ] {
            let plan = expect_plan(&state, &put_request(request), NOW);
            assert!(plan.has_changes);
            assert_eq!(plan.diff.len(), 1);
            assert_eq!(plan.diff[0].fields, [line]);
        }
    }

    #[test]
    fn reapplying_later_changes_nothing() {
        let request = put_request(sample_configuration(30, LanguageLevel::Working));
        let state = state_after(&request);
        let later = expect_plan(&state, &request, NOW + Millis::new(90 * 86_400_000));
        assert!(!later.has_changes && later.diff.is_empty());
        // The existing spans also survive if the schedule is written along with another change.
        let kept = later.changes.iter().any(|c| {
            matches!(c, ConfigChange::PutSchedule(s) if Some(s) == state.schedules().get(&s.id))
        });
        assert!(kept);
    }

    #[test]
    fn prune_requires_put() {
        let state = state_after(&put_request(sample_configuration(
            0,
            LanguageLevel::Working,
        )));
        let mut request = ApplyConfigurationRequest {
            prune: true,
            ..Default::default()
        };
        let rejection = ApplyPlan::from_request(&state, &request, NOW)
            .err()
            .expect("rejected");
        assert!(rejection.message().starts_with("prune: "), "{rejection}");
        let mut stays = sample_configuration(0, LanguageLevel::Working);
        stays.agents.clear();
        request.put = Some(stays);
        let plan = expect_plan(&state, &request, NOW);
        assert_eq!(plan.diff.len(), 1);
        assert_eq!(
            plan.changes.last(),
            Some(&ConfigChange::RemoveAgent("anna".into()))
        );
    }

    #[test]
    fn detects_retries_and_rejects_reused_request_ids() {
        let request = put_request(sample_configuration(3, LanguageLevel::Working));
        let state = state_after(&request);
        let done = state
            .requests()
            .find(&"operator:ops".into(), &"r".into())
            .expect("remembered");
        assert_eq!(done.index, 7);
        assert!(
            state
                .requests()
                .find(&"operator:other".into(), &"r".into())
                .is_none()
        );
        let repeat = |request: &ApplyConfigurationRequest| {
            done.check_repeat(&RequestKey::new("r", request).digest)
        };
        assert_eq!(repeat(&request), Ok(()));
        // The same number of objects, with different content.
        let other = repeat(&put_request(sample_configuration(
            4,
            LanguageLevel::Working,
        )));
        assert!(other.is_err_and(|e| e.to_string().contains("an id of its own")));
    }

    #[test]
    fn rejects_a_plan_larger_than_a_log_entry() {
        let schedule = Schedule {
            id: "s".into(),
            spans: (0..5_000)
                .map(|i| UtcSpan::from_millis(i * 1_000_000_000, i * 1_000_000_000 + 900_000_000))
                .collect(),
            ..Default::default()
        };
        let request = put_request(Configuration {
            schedules: vec![schedule],
            ..Default::default()
        });
        let mut plan = expect_plan(&State::default(), &request, NOW);
        plan.check_size().expect("one schedule fits");

        // Planning this many schedules would take long.
        let change = plan.changes.pop().expect("the schedule's change");
        plan.changes.extend(vec![change; 200]);
        let rejection = plan.check_size().expect_err("too large");
        assert!(rejection.message().starts_with("put: "), "{rejection}");
        assert!(rejection.message().contains("split"), "{rejection}");
    }
}
