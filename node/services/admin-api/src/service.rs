//! The admin service: configuration, membership, leadership, diagnostics and backups.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_admission::access::Principal;
use meridian_admission::registry::Registry;
use meridian_admission::request::{
    audit_actor, origin_of, principal_of, request_key, wait_consistent,
};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, NodeId, QueueId, RegionId};
use meridian_core::limits;
use meridian_core::model::CloseTarget;
use meridian_core::model::conflict::Conflict;
use meridian_core::model::effect::Reject;
use meridian_core::state::State;
use meridian_engine::context::NodeContext;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::time_fields::{read_duration, read_timestamp, require_timestamp};
use meridian_engine::convert::{api, view};
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::membership;
use meridian_engine::pagination::{self, Paginator};
use meridian_engine::replay::{ReplayPoint, check_replay};
use meridian_environment::dial::PeerDialer;
use meridian_environment::secrets::SecretStore;
use meridian_integrations::Integrations;
use meridian_maintenance::Backups;
use meridian_proto::livechat::v1::admin_service_server::{AdminService, AdminServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::peer::v1::forwarded_request;
use meridian_proto::time::{to_duration, to_nonzero_duration, to_timestamp};
use meridian_raft::{RaftStatus, SnapshotError};
use meridian_reports::Reporting;
use meridian_roster::warnings::list_warnings;
use meridian_rpc::protocol::ADMIN_BYTES_MAX;
use meridian_rpc::status::{StatusReason, conflict, invalid, not_found, status_with_reason};
use meridian_runtime::blocking::{block_in_place, spawn_blocking};
use meridian_runtime::spawn_task;
use meridian_telemetry::logging::{self, LogError};
use meridian_time::Millis;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::backup::{BackupHandler, PartStream};
use crate::diagnostics::{DeliveryFacts, FileFacts, NodeFacts, TimeFacts, diagnose};
use crate::plan::{APPLY_ATTEMPTS_MAX, ApplyPlan, find_applied_index, report_contention};
use crate::{leadership, members, nodes, retention, succession, time, upgrade};

/// Maximum size of an unpaginated configuration: the message limit minus the envelope.
const UNPAGED_BYTES_MAX: usize = ADMIN_BYTES_MAX - 1_024;
/// Maximum number of changes listed per configuration version.
const VERSION_OBJECTS_MAX: u32 = 100;
/// Default duration of a log filter override.
const LOG_FILTER_TTL: Duration = Duration::from_secs(15 * 60);
/// Maximum length of a log filter in the audit log.
const FILTER_CHARS_MAX: usize = 100;
/// Maximum time that a node waits for its state hash while it is not ready.
const STATE_HASH_WAIT: Duration = Duration::from_secs(1);
/// Maximum time that a call waits for a snapshot.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(60);

/// Serves `AdminService`.
pub(super) fn install(
    context: &NodeContext,
    integrations: &Integrations,
    reporting: Arc<Reporting>,
    backups: &Backups,
    registry: &mut Registry,
) {
    let handler = AdminHandler {
        driver: context.driver.clone(),
        started_at: tokio::time::Instant::now(),
        cluster_id: context.settings.cluster.clone(),
        dial: context.dial.clone(),
        integrations: integrations.clone(),
        reporting,
        secrets: context.secrets.clone(),
        has_oidc_sign_in: context.settings.has_oidc_sign_in(),
        lacks_authserv_id: context.settings.email.email_reply_to.is_some()
            && context.settings.email.email_authserv_id.is_none(),
        public_url: context.public_url(),
        cached_configuration: Mutex::new(None),
        diagnostics_lock: Arc::default(),
        backups: BackupHandler::new(backups.source.clone(), backups.schedule.clone()),
    };
    let server = AdminServiceServer::new(handler);
    registry.add_service(server.max_encoding_message_size(ADMIN_BYTES_MAX));
}

/// Implements `AdminService` for operators.
pub struct AdminHandler {
    driver: Arc<Driver>,
    started_at: tokio::time::Instant,
    cluster_id: String,
    dial: Arc<PeerDialer>,
    integrations: Integrations,
    reporting: Arc<Reporting>,
    secrets: SecretStore,
    has_oidc_sign_in: bool,
    /// True if the node receives email, and trusts no mail server to check senders.
    lacks_authserv_id: bool,
    /// The address in this node's emails and links.
    public_url: Option<String>,
    /// The most recently requested past configuration.
    cached_configuration: Mutex<Option<Arc<State>>>,
    /// Allows one diagnostics run at a time, because each copies the whole state.
    diagnostics_lock: Arc<tokio::sync::Mutex<()>>,
    backups: BackupHandler,
}

impl AdminHandler {
    /// Returns the configuration at `version`. Caches the last result, because clients read it in
    /// pages.
    async fn configuration_at(&self, version: u64) -> Result<Arc<State>, Status> {
        let known = self.cached_configuration.lock().clone();
        if let Some(known) = known.filter(|known| known.meta().version == version) {
            return Ok(known);
        }
        let history = self.driver.history();
        let then = history.configuration_at(version).await?.ok_or_else(|| {
            not_found(
                "version",
                "version of the configuration",
                &version.to_string(),
            )
        })?;
        let then = Arc::new(then);
        *self.cached_configuration.lock() = Some(then.clone());
        Ok(then)
    }

    /// Plans and writes a request. Returns `None` if the configuration changed in between.
    async fn try_apply(
        &self,
        request: &ApplyConfigurationRequest,
        id: &RequestKey,
        actor: &Actor,
        origin: WriteOrigin,
    ) -> Result<Option<ApplyConfigurationResponse>, Status> {
        self.driver.wait_linearizable().await?;
        let now = self.driver.now();
        let copy = {
            let state = self.driver.state();
            if let Some(log_index) = find_applied_index(&state, id, actor, request.dry_run)? {
                return Ok(Some(ApplyConfigurationResponse {
                    log_index,
                    already_applied: true,
                    version: state.meta().version,
                    ..Default::default()
                }));
            }
            state.clone_configuration()
        };
        let planned_version = copy.meta().version;
        let mut plan = block_in_place(move || {
            let mut plan = ApplyPlan::from_request(&copy, request, now)?;
            plan.check_open_chats(&self.driver.state())?;
            plan.check_desk_edits(&copy, request, now)?;
            plan.note_dropped_entries(request);
            plan.note_suspended_addresses(&self.driver.state());
            Ok::<_, Status>(plan)
        })?;
        if plan.has_changes {
            let is_confirmed = request.delete_chats || request.dry_run;
            plan.check_effects(&self.driver, &self.secrets, now, is_confirmed)
                .await?;
        }
        if request.dry_run {
            plan.note_removed_queues(self.driver.history()).await?;
        }
        let mut warnings = list_warnings(&plan.before, &plan.build_result(), now);
        warnings.append(&mut plan.notices);
        if request.dry_run || !plan.has_changes {
            return Ok(Some(ApplyConfigurationResponse {
                changes: plan.diff,
                losses: plan.losses,
                warnings,
                // A client pins its confirmation to this, so it must be the version that it saw.
                version: planned_version,
                ..Default::default()
            }));
        }
        let command = Command::Configure(plan.changes);
        let written = match self
            .driver
            .write(id.clone(), actor.clone(), origin, command)
            .await
        {
            Err(WriteError::Rejected(Reject::Conflict(Conflict::StaleVersion { .. })))
                if request.if_version.is_none() =>
            {
                return Ok(None);
            }
            written => written?,
        };
        // The same request may have been in flight twice. Only the first takes effect.
        let first = self
            .driver
            .state()
            .requests()
            .find(actor, &id.id)
            .map(|r| r.index);
        if let Some(first) = first.filter(|first| *first != written.index) {
            return Ok(Some(ApplyConfigurationResponse {
                log_index: first,
                already_applied: true,
                version: self.driver.state().meta().version,
                ..Default::default()
            }));
        }
        Ok(Some(ApplyConfigurationResponse {
            changes: plan.diff,
            losses: plan.losses,
            warnings,
            log_index: written.index,
            version: self.driver.state().meta().version,
            ..Default::default()
        }))
    }

    /// Returns the Raft status after a linearizable read, because membership changes also go
    /// through the log.
    async fn linearizable_status(&self) -> Result<RaftStatus, Status> {
        self.driver.wait_linearizable().await?;
        Ok(self.driver.group()?.status())
    }

    /// Returns the current Raft status, or NOT_FOUND if `id` is not a member.
    async fn require_member(&self, id: NodeId) -> Result<RaftStatus, Status> {
        let status = self.linearizable_status().await?;
        match status.members.contains_key(&id) {
            true => Ok(status),
            false => Err(not_found("node_id", "node", &id.to_string())),
        }
    }

    /// Audits an action that has no command of its own. Runs in the background, because backups
    /// must work without a leader.
    fn record_audit(&self, principal: &Principal, what: String) {
        let Ok(actor) = audit_actor(principal, String::new()) else {
            return;
        };
        let driver = self.driver.clone();
        spawn_task(async move {
            let command = Command::Record { what };
            let id = driver.new_id().into();
            let recorded = driver.write(id, actor, WriteOrigin::default(), command);
            if let Err(error) = recorded.await {
                tracing::warn!(%error, "failed to record an operator action in the audit log");
            }
        });
    }

    async fn change_membership(
        &self,
        principal: &Principal,
        change: forwarded_request::Request,
    ) -> Result<Response<MembershipResponse>, Status> {
        let what = match &change {
            forwarded_request::Request::AddLearner(node) => {
                format!(
                    "added node {} of region '{}' at {}",
                    node.id, node.region, node.address
                )
            }
            forwarded_request::Request::Promote(id) => format!("promoted node {id} to voter"),
            forwarded_request::Request::Remove(id) => format!("removed node {id}"),
            _ => "changed the membership".to_owned(),
        };
        self.driver.change_cluster(change).await?;
        self.record_audit(principal, what);
        let status = self.linearizable_status().await?;
        Ok(Response::new(MembershipResponse {
            members: members::members_to_api(&self.driver, &status),
            log_index: status.applied,
        }))
    }

    /// Removes this node. The others reject it afterwards, so it writes the audit record first, and
    /// answers from what it knows.
    async fn remove_this_node(
        &self,
        principal: &Principal,
    ) -> Result<Response<MembershipResponse>, Status> {
        let id = self.driver.node_id();
        let actor = audit_actor(principal, String::new())?;
        let what = format!("asked node {id} to remove itself");
        let key = self.driver.new_id().into();
        let record = Command::Record { what };
        let recorded = self
            .driver
            .write(key, actor, WriteOrigin::default(), record);
        recorded.await?;

        let removal = forwarded_request::Request::Remove(id);
        self.driver.change_cluster(removal).await?;

        let mut status = self.driver.group()?.status();
        status.members.remove(&id);
        Ok(Response::new(MembershipResponse {
            members: members::members_to_api(&self.driver, &status),
            log_index: status.applied,
        }))
    }
}

fn log_filter_to_api(
    now: Result<logging::LogFilter, LogError>,
) -> Result<Option<LogFilter>, Status> {
    let now = now.map_err(|e| match e {
        LogError::Malformed(what) => invalid("filter", &what),
        LogError::NotInitialized => conflict(e.to_string()),
    })?;
    let lasts = now.expires_in.map_or(0, |lasts| lasts.as_millis() as u64);
    Ok(Some(LogFilter {
        filter: now.filter,
        expires_in: to_nonzero_duration(lasts),
    }))
}

impl AdminService for AdminHandler {
    async fn apply_configuration(
        &self,
        request: Request<ApplyConfigurationRequest>,
    ) -> Result<Response<ApplyConfigurationResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;

        // A plan holds for one version. Plan again if another change came first.
        for _ in 0..APPLY_ATTEMPTS_MAX {
            let attempt = self.try_apply(&request, &id, &actor, origin.clone());
            if let Some(response) = attempt.await? {
                return Ok(Response::new(response));
            }
        }
        Err(report_contention())
    }

    async fn set_emergency_close(
        &self,
        request: Request<SetEmergencyCloseRequest>,
    ) -> Result<Response<SetEmergencyCloseResponse>, Status> {
        let (mut origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;
        let what = match request.target {
            Some(set_emergency_close_request::Target::QueueId(id)) => {
                CloseTarget::Queue(QueueId::from(id))
            }
            Some(set_emergency_close_request::Target::RegionId(id)) => {
                CloseTarget::Region(RegionId::from(id))
            }
            None => return Err(invalid("target", "is missing; name a queue or a region")),
        };
        let ends_at = read_timestamp("ends_at", request.ends_at)?;
        let until = match (request.open, ends_at) {
            (true, None) => None,
            (true, _) => {
                return Err(invalid("ends_at", "cannot be combined with open; omit one"));
            }
            (false, until) => until.or(Some(limits::TIME_MAX)),
        };
        self.driver.wait_linearizable().await?;
        let name = principal.audit_name(request.actor);
        principal.check_may_close(&self.driver.state(), &name, &what)?;
        origin.access = principal.to_supervisor_access(&name);

        let command = Command::EmergencyClose {
            target: what,
            until,
            why: request.reason,
        };
        let written = self.driver.write(id, actor, origin, command).await?;
        Ok(Response::new(SetEmergencyCloseResponse {
            emergency_closes: view::emergency_closes_to_api(&self.driver.state()),
            log_index: written.index,
        }))
    }

    async fn list_emergency_closes(
        &self,
        request: Request<ListEmergencyClosesRequest>,
    ) -> Result<Response<ListEmergencyClosesResponse>, Status> {
        wait_consistent(&self.driver, request.into_inner().consistency).await?;
        let state = self.driver.state();
        Ok(Response::new(ListEmergencyClosesResponse {
            emergency_closes: view::emergency_closes_to_api(&state),
            log_index: state.meta().index,
        }))
    }

    async fn get_configuration(
        &self,
        request: Request<GetConfigurationRequest>,
    ) -> Result<Response<GetConfigurationResponse>, Status> {
        let principal = principal_of(&request);
        let ask = request.into_inner();
        wait_consistent(&self.driver, ask.consistency).await?;
        let whole = ask.page_size == 0 && ask.page_token.is_empty();
        let show = |state: &State| {
            let (configuration, next) = if whole {
                (api::configuration_to_api(state), String::new())
            } else {
                pagination::configuration_page(state, ask.page_size, &ask.page_token)?
            };
            Ok::<_, Status>((configuration, next, state.meta().clone()))
        };
        let newest = self.driver.state().meta().version;
        if ask.version.is_some_and(|version| version > newest) {
            // The caller may have seen this version on a node that is further ahead.
            self.driver.wait_linearizable().await?;
        }
        let former = {
            let state = self.driver.state();
            ask.version
                .filter(|version| *version != state.meta().version)
        };
        let (mut configuration, next_page_token, meta) = match former {
            None => show(&self.driver.state())?,
            Some(version) => show(&*self.configuration_at(version).await?)?,
        };
        crate::roster::redact_configuration(&self.driver.state(), &principal, &mut configuration);
        let bytes = configuration.encoded_len();
        if bytes > UNPAGED_BYTES_MAX {
            return Err(invalid(
                "page_size",
                &format!(
                    "is required: the configuration has {bytes} bytes and the limit is \
                     {UNPAGED_BYTES_MAX}; use a page size of 1 to 1000"
                ),
            ));
        }
        Ok(Response::new(GetConfigurationResponse {
            configuration: Some(configuration),
            log_index: meta.index,
            next_page_token,
            version: meta.version,
        }))
    }

    async fn list_configuration_versions(
        &self,
        request: Request<ListConfigurationVersionsRequest>,
    ) -> Result<Response<ListConfigurationVersionsResponse>, Status> {
        let ask = request.into_inner();
        let paginator = Paginator::new("versions", &[], ask.page_size, &ask.page_token)?;
        wait_consistent(&self.driver, ask.consistency).await?;
        let newest = self.driver.state().meta().version;
        let after = paginator
            .after()
            .parse()
            .unwrap_or(newest + 1)
            .min(newest + 1);
        let mut versions = Vec::new();
        for number in (1..after).rev().take(paginator.size() + 1) {
            let history = self.driver.history();
            let found = history.read_version(number, VERSION_OBJECTS_MAX).await;
            if let Some((version, changed)) = found? {
                versions.push((number.to_string(), view::version_to_api(&version, changed)));
            }
        }
        let (versions, next_page_token) = paginator.take_page(versions.into_iter(), |(n, _)| n);
        Ok(Response::new(ListConfigurationVersionsResponse {
            versions: versions.into_iter().map(|(_, version)| version).collect(),
            next_page_token,
        }))
    }

    async fn get_cluster_status(
        &self,
        _: Request<GetClusterStatusRequest>,
    ) -> Result<Response<GetClusterStatusResponse>, Status> {
        let group = self.driver.group()?;
        let status = group.status();
        let (applied_index, state_hash) = block_in_place(|| {
            // A stuck entry or a write to a hung disk holds the lock, and must not hide the cause.
            loop {
                let hash = group.state_reader().state_hash_within(STATE_HASH_WAIT);
                if hash.is_some() || !self.driver.lifecycle().is_ready() {
                    return hash.unwrap_or((status.applied, 0));
                }
            }
        });
        let stuck = self.driver.replica().apply_watch().find_stuck();
        let mut waits = membership::promotion_blockers(self.driver.state(), group, &status);
        let invited = {
            let state = self.driver.state();
            let invited = state.meta().join_tokens.iter().map(|(id, terms)| {
                let waits_for = waits.remove(id).unwrap_or_default();
                view::join_token_to_api(*id, terms, waits_for)
            });
            invited.collect()
        };
        let notices = retention::list_findings(&self.driver.state());
        // A read from a hung disk must not hide the cause either.
        let foundings = match group.are_reads_hung() {
            true => Vec::new(),
            false => self.driver.history().read_cluster_origins().await?,
        };
        Ok(Response::new(GetClusterStatusResponse {
            cluster_id: self.cluster_id.clone(),
            group_id: 1,
            node_id: self.driver.node_id(),
            leader_id: status.leader.unwrap_or(0),
            term: status.term,
            last_log_index: status.last_log,
            committed_index: status.committed,
            applied_index,
            snapshot_index: status.snapshot,
            members: members::members_to_api(&self.driver, &status),
            state_hash,
            max_failover_time: to_duration(group.timing().failover_bound().as_millis() as u64),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_uuid: status.cluster_uuid().to_owned(),
            rules: upgrade::format_rules(group.gate().rules),
            next_rules: upgrade::format_rules(group.gate().next),
            node_rules: group.rules().to_string(),
            origins: foundings
                .into_iter()
                .map(view::cluster_origin_to_api)
                .collect(),
            not_ready: self.driver.not_ready_reason().unwrap_or_default(),
            stuck_index: stuck.map_or(0, |stuck| stuck.index),
            replica_faults: members::list_replica_faults(&status),
            join_tokens: invited,
            notices,
            unreachable_members: members::list_unreachable_members(group, &status),
            broken_links: crate::links::list_broken_links(&group.link_table(), &status),
            writes_in_flight: self.driver.write_queue().in_flight() as u32,
            writes_waiting: self.driver.write_queue().waiting() as u32,
        }))
    }

    async fn initialize_cluster(
        &self,
        request: Request<InitializeClusterRequest>,
    ) -> Result<Response<InitializeClusterResponse>, Status> {
        let response =
            members::bootstrap_cluster(&self.driver, (&self.cluster_id, &self.dial), request);
        response.await.map(Response::new)
    }

    async fn create_join_token(
        &self,
        request: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;
        let status = self.linearizable_status().await?;
        let is_retry = self
            .driver
            .state()
            .requests()
            .find(&actor, &id.id)
            .is_some();
        if !request.undo && !is_retry {
            let is_usable = self.driver.group()?.check_not_removed(request.node_id);
            is_usable.map_err(|error| invalid("node_id", &error.to_string()))?;
        }
        let command = nodes::build_join_token_command(&request, &status, is_retry)?;
        let log_index = self.driver.write(id, actor, origin, command).await?.index;
        Ok(Response::new(CreateJoinTokenResponse { log_index }))
    }

    async fn join_cluster(
        &self,
        request: Request<JoinClusterRequest>,
    ) -> Result<Response<JoinClusterResponse>, Status> {
        let principal = principal_of(&request);
        let node = nodes::validate_join(
            &self.driver,
            (&self.cluster_id, &self.dial, &principal),
            request.into_inner(),
        )?;
        let joined = self
            .change_membership(&principal, forwarded_request::Request::AddLearner(node))
            .await?;
        let members = joined.into_inner().members;
        Ok(Response::new(JoinClusterResponse { members }))
    }

    async fn drain_nodes(
        &self,
        request: Request<DrainNodesRequest>,
    ) -> Result<Response<DrainNodesResponse>, Status> {
        let drained = nodes::handle_drain(&self.driver, request).await?;
        Ok(Response::new(drained))
    }

    async fn rebuild_node(
        &self,
        request: Request<RebuildNodeRequest>,
    ) -> Result<Response<RebuildNodeResponse>, Status> {
        let principal = principal_of(&request);
        let id = request.into_inner().node_id;
        if id == 0 {
            return Err(invalid("node_id", "is 0; give the id of a member"));
        }

        // No linearizable read comes first: this node may be the one that cannot catch up.
        let rebuild = forwarded_request::Request::Rebuild(id);
        self.driver.change_cluster(rebuild).await?;
        self.record_audit(&principal, format!("ordered a rebuild of node {id}"));
        Ok(Response::new(RebuildNodeResponse {}))
    }

    async fn reinstate_cluster(
        &self,
        request: Request<ReinstateClusterRequest>,
    ) -> Result<Response<ReinstateClusterResponse>, Status> {
        let principal = principal_of(&request);
        let dismissed = succession::reinstate_cluster(&self.driver).await?;
        for uuid in &dismissed {
            let what = format!("reinstated the cluster, which cluster {uuid} had replaced");
            self.record_audit(&principal, what);
        }
        Ok(Response::new(ReinstateClusterResponse {
            dismissed_cluster_uuids: dismissed,
        }))
    }

    async fn add_learner(
        &self,
        request: Request<AddLearnerRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let principal = principal_of(&request);
        let member = request.into_inner().member.unwrap_or_default();
        let node = members::validate_member(&self.dial, "member", &member)?;
        let group = self.driver.group()?;
        members::check_address_free(group, member.node_id, &node.address)?;
        let node = forwarded_request::Node {
            id: member.node_id,
            address: node.address,
            region: node.region,
        };
        self.change_membership(&principal, forwarded_request::Request::AddLearner(node))
            .await
    }

    async fn promote_member(
        &self,
        request: Request<PromoteMemberRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let principal = principal_of(&request);
        let id = request.into_inner().node_id;
        self.require_member(id).await?;
        self.change_membership(&principal, forwarded_request::Request::Promote(id))
            .await
    }

    async fn remove_member(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let principal = principal_of(&request);
        let id = request.into_inner().node_id;
        if id == 0 {
            return Err(invalid("node_id", "is 0; give the id of a member"));
        }
        let status = self.driver.group()?.status();
        leadership::check_removable(self.driver.state().meta().pin.as_ref(), &status, id)?;
        if id == self.driver.node_id() {
            return self.remove_this_node(&principal).await;
        }
        self.change_membership(&principal, forwarded_request::Request::Remove(id))
            .await
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        let principal = principal_of(&request);
        let to = request.into_inner().node_id;
        let status = self.require_member(to).await?;
        leadership::check_transfer_target(self.driver.state().meta(), &status, to)?;
        let group = self.driver.group()?;
        if group.skewed_clocks().contains(&to) {
            let problem = format!(
                "node {to}'s clock is far off, so it would give up leadership immediately; fix \
                 its clock first"
            );
            return Err(invalid("node_id", &problem));
        }
        let began = Instant::now();
        self.driver
            .change_cluster(forwarded_request::Request::TransferLeader(to))
            .await?;
        self.record_audit(&principal, format!("transferred leadership to node {to}"));
        // The new leader's first commit ends the gap.
        let leader = self.linearizable_status().await?.leader;
        Ok(Response::new(TransferLeaderResponse {
            leader_id: leader.unwrap_or(0),
            write_pause: to_duration(began.elapsed().as_millis() as u64),
        }))
    }

    async fn begin_upgrade(
        &self,
        request: Request<BeginUpgradeRequest>,
    ) -> Result<Response<BeginUpgradeResponse>, Status> {
        let principal = principal_of(&request);
        let request = request.into_inner();
        let actor = audit_actor(&principal, String::new())?;
        let response = upgrade::prepare_upgrade(&self.driver, actor.clone(), &request).await?;
        // The audit log lacks a cancellation if this node stops before the log opens.
        tracing::info!(
            actor = actor.as_str(),
            rules = request.rules,
            dry_run = request.dry_run,
            "an upgrade was requested"
        );
        Ok(Response::new(response))
    }

    async fn get_leadership(
        &self,
        _: Request<GetLeadershipRequest>,
    ) -> Result<Response<GetLeadershipResponse>, Status> {
        let leadership = Some(leadership::fetch_leadership(&self.driver).await?);
        Ok(Response::new(GetLeadershipResponse { leadership }))
    }

    async fn pin_leader(
        &self,
        request: Request<PinLeaderRequest>,
    ) -> Result<Response<PinLeaderResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;
        let command = leadership::pin_command(&request, &self.linearizable_status().await?)?;
        let log_index = self.driver.write(id, actor, origin, command).await?.index;
        let leadership = Some(leadership::fetch_leadership(&self.driver).await?);
        Ok(Response::new(PinLeaderResponse {
            leadership,
            log_index,
        }))
    }

    async fn set_time(
        &self,
        request: Request<SetTimeRequest>,
    ) -> Result<Response<SetTimeResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let id = request_key(&request.request_id, &request)?;
        let actor = audit_actor(&principal, request.actor.clone())?;
        let group = self.driver.group()?;
        let command = time::set_time_command(&request, group.agreed_time())?;
        let before_ms = self.driver.now();
        let log_index = self.driver.write(id, actor, origin, command).await?.index;
        Ok(Response::new(SetTimeResponse {
            previous_cluster_time: to_timestamp(before_ms),
            cluster_time: to_timestamp(self.driver.now()),
            log_index,
        }))
    }

    async fn get_log_filter(
        &self,
        _: Request<GetLogFilterRequest>,
    ) -> Result<Response<GetLogFilterResponse>, Status> {
        let logged = log_filter_to_api(logging::current_filter())?;
        Ok(Response::new(GetLogFilterResponse { log_filter: logged }))
    }

    async fn set_log_filter(
        &self,
        request: Request<SetLogFilterRequest>,
    ) -> Result<Response<SetLogFilterResponse>, Status> {
        let principal = principal_of(&request);
        let request = request.into_inner();
        let lasts = read_duration("duration", request.duration, (Millis::ONE, Millis::DAY))?;
        let lasts = lasts.map_or(LOG_FILTER_TTL, Millis::to_std);
        let logged = log_filter_to_api(logging::extend_filter(&request.filter, lasts))?;
        tracing::info!(
            filter = request.filter,
            ?lasts,
            "log filter changed by an operator"
        );
        let node = self.driver.node_id();
        // The node's own log has the full filter.
        let filter: String = request.filter.chars().take(FILTER_CHARS_MAX).collect();
        self.record_audit(
            &principal,
            format!("set the log filter of node {node} to '{filter}'"),
        );
        Ok(Response::new(SetLogFilterResponse { log_filter: logged }))
    }

    async fn diagnose(
        &self,
        _: Request<DiagnoseRequest>,
    ) -> Result<Response<DiagnoseResponse>, Status> {
        let group = self.driver.group()?;
        if group.are_reads_hung() {
            return Err(conflict(
                "the checks need the disk, whose reads hang".to_owned(),
            ));
        }

        let (now_ms, began) = (self.driver.wall_clock(), Instant::now());
        let guard = self.diagnostics_lock.clone().lock_owned().await;
        let files = FileFacts::collect(&self.integrations).await;
        let mut deliveries =
            DeliveryFacts::collect(&self.driver, &self.integrations, &self.secrets).await;
        deliveries.lacks_authserv_id = self.lacks_authserv_id;
        if self.has_oidc_sign_in {
            deliveries.check_client_secret(&self.secrets).await;
        }
        let secret_digests = deliveries.secret_digests.clone();
        let copy = Arc::new(self.driver.state().clone());
        let log_index = copy.meta().index;
        let replayed = check_replay(&self.driver, copy.clone()).await;
        let replayed = replayed.map_err(|e| e.to_string()).transpose();
        let times = TimeFacts {
            cluster: self.driver.now(),
            agreed: group.agreed_time(),
            clocks: group.voter_clocks(),
        };
        let backups = self.backups.collect_facts();
        let backup_age = backups
            .newest_age()
            .and_then(|age| to_duration(age.as_millis() as u64));
        // Some facts come from the disk, which may have just begun to hang.
        let facts = block_in_place(|| NodeFacts {
            uptime: self.started_at.elapsed(),
            public_url: self.public_url.clone(),
            backups,
            store: self.reporting.report_health(),
            ..NodeFacts::collect(group, &self.dial, replayed, times, files, deliveries)
        });
        let successor = succession::describe_successor(&self.driver);
        // Hold the lock until the work ends, even if the caller has disconnected.
        let findings = spawn_blocking(move || {
            let _guard = guard;
            Vec::from_iter(successor.into_iter().chain(diagnose(&copy, &facts)))
        });
        let findings = findings.await;
        Ok(Response::new(DiagnoseResponse {
            log_index,
            started_at: to_timestamp(now_ms),
            secret_digests,
            backup_age,
            findings: findings
                .map_err(|e| status_with_reason(StatusReason::Internal, e.to_string()))?,
            duration: to_duration(began.elapsed().as_millis() as u64),
        }))
    }

    type CreateBackupStream = ReceiverStream<Result<CreateBackupResponse, Status>>;

    async fn create_backup(
        &self,
        request: Request<CreateBackupRequest>,
    ) -> Result<Response<Self::CreateBackupStream>, Status> {
        let principal = principal_of(&request);
        let request = request.into_inner();
        let moment = match request.as_of {
            Some(create_backup_request::AsOf::AtTime(at)) => {
                Some(ReplayPoint::At(require_timestamp("at_time", Some(at))?))
            }
            Some(create_backup_request::AsOf::AtIndex(index)) => Some(ReplayPoint::Index(index)),
            None => None,
        };
        if !request.allow_stale {
            self.driver.wait_linearizable().await?;
        }

        let node = self.driver.node_id();
        self.record_audit(&principal, format!("requested a backup from node {node}"));
        let stream = self.backups.stream_backup(moment, request);
        Ok(Response::new(stream))
    }

    type ReadBackupPartStream = PartStream;

    async fn read_backup_part(
        &self,
        request: Request<ReadBackupPartRequest>,
    ) -> Result<Response<PartStream>, Status> {
        let stream = self.backups.stream_part(request.into_inner()).await?;
        Ok(Response::new(stream))
    }

    async fn create_snapshot(
        &self,
        _: Request<CreateSnapshotRequest>,
    ) -> Result<Response<CreateSnapshotResponse>, Status> {
        let group = self.driver.group()?;
        match timeout(SNAPSHOT_WAIT, group.take_snapshot()).await {
            Ok(Ok(log_index)) => Ok(Response::new(CreateSnapshotResponse { log_index })),
            Ok(Err(SnapshotError::Stopped(_))) => Err(WriteError::Stopping.into()),
            Ok(Err(error)) => Err(WriteError::internal(error).into()),
            Err(_) => Err(status_with_reason(
                StatusReason::InProgress,
                "the snapshot is still running after a minute; retry to keep waiting",
            )),
        }
    }
}
