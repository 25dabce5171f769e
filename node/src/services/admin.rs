//! What operators call.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_proto::livechat::v1::admin_service_server::AdminService;
use meridian_proto::livechat::v1::*;
use meridian_proto::peer::v1::handed;
use meridian_routing::command::{Command, CloseTarget};
use meridian_routing::ids::{NodeId, QueueId, RegionId};
use meridian_routing::limits;
use meridian_routing::state::State;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::backup;
use super::leadership;
use super::members;
use super::nodes;
use super::pages::{self, Listing};
use super::plan::Plan;
use super::status::{Reason, conflict, failed, invalid, not_found, plain, rejected};
use super::time;
use super::{fresh, origin, request_key, signed, who};
use crate::access::Principal;
use crate::blocking::{spawn_blocking, block_in_place};
use crate::convert::{api, view};
use crate::dial::PeerDialer;
use crate::driver::{WriteError, Driver, WriteOrigin};
use crate::diagnostics::{NodeFacts, TimeFacts, diagnose};
use crate::membership;
use crate::logging::{self, LogError};
use crate::replay::ReplayPoint;
use crate::raft::{self, SnapshotError};

/// Largest configuration that is sent in one message; what the server may encode, less what surrounds it.
const WHOLE_BYTES_MAX: usize = super::ADMIN_BYTES_MAX - 1_024;
/// Most objects told of one version of the configuration.
const VERSION_OBJECTS_MAX: u32 = 100;
/// How long more is logged where nobody says for how long, and at most.
const LOGS_FOR: Duration = Duration::from_secs(15 * 60);
const LOGS_FOR_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// So much of a filter for logs is told in the audit.
const FILTER_CHARS_MAX: usize = 100;
/// How long a call waits for a snapshot.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(60);

/// Serves operators.
pub struct Admins {
    driver: Arc<Driver>,
    cluster_id: String,
    dial: Arc<PeerDialer>,
    /// The former configuration asked for last.
    former: Mutex<Option<Arc<State>>>,
    /// Held by whoever has the replica examined: it takes a copy of everything.
    examining: Arc<tokio::sync::Mutex<()>>,
}

impl Admins {
    /// Serves from this node's driver.
    pub fn new(driver: Arc<Driver>, cluster_id: String, dial: Arc<PeerDialer>) -> Self {
        Self {
            driver,
            cluster_id,
            dial,
            former: Mutex::new(None),
            examining: Arc::default(),
        }
    }

    /// The configuration as it was in a version; the last one asked for is kept, for it is read in pages.
    async fn former(&self, version: u64) -> Result<Arc<State>, Status> {
        let known = self.former.lock().clone();
        if let Some(known) = known.filter(|known| known.meta().version == version) {
            return Ok(known);
        }
        let then = self.driver.configuration_at(version).await;
        let then = then.map_err(|e| failed(&e))?.ok_or_else(|| {
            not_found(
                "version",
                "version of the configuration",
                &version.to_string(),
            )
        })?;
        let then = Arc::new(then);
        *self.former.lock() = Some(then.clone());
        Ok(then)
    }

    /// How the members stand, after asking the leader: they come and go by the log, too.
    async fn status(&self) -> Result<raft::RaftStatus, Status> {
        self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        Ok(self.driver.group().map_err(|e| failed(&e))?.status())
    }

    /// The same; refused for a node that is none of them.
    async fn known(&self, id: NodeId) -> Result<raft::RaftStatus, Status> {
        let status = self.status().await?;
        match status.members.contains_key(&id) {
            true => Ok(status),
            false => Err(not_found("node_id", "node", &id.to_string())),
        }
    }

    /// Records what no command tells, once it is done. Nobody waits for it: a backup is taken also where nobody leads.
    fn record(&self, who: &Principal, what: String) {
        let Ok(who) = signed(who, String::new()) else {
            return;
        };
        let driver = self.driver.clone();
        tokio::spawn(async move {
            let command = Command::Record { what };
            let recorded = driver.write(driver.new_id().into(), who, WriteOrigin::default(), command);
            if let Err(error) = recorded.await {
                tracing::warn!(%error, "what an operator did is not in the audit");
            }
        });
    }

    async fn manage(
        &self,
        who: &Principal,
        change: handed::Request,
    ) -> Result<Response<MembershipResponse>, Status> {
        let what = match &change {
            handed::Request::AddLearner(node) => {
                format!(
                    "added node {} of region '{}' at {}",
                    node.id, node.region, node.address
                )
            }
            handed::Request::Promote(id) => format!("gave node {id} a vote"),
            handed::Request::Remove(id) => format!("took node {id} out"),
            _ => "changed the members".to_owned(),
        };
        self.driver.change_cluster(change).await.map_err(|e| failed(&e))?;
        self.record(who, what);
        let status = self.status().await?;
        Ok(Response::new(MembershipResponse {
            members: members::members(&self.driver, &status),
            log_index: status.applied,
        }))
    }
}

fn logged(now: Result<logging::LogFilter, LogError>) -> Result<Option<LogFilter>, Status> {
    let now = now.map_err(|e| match e {
        LogError::Malformed(what) => invalid("filter", &what),
        LogError::NotInitialized => conflict(e.to_string()),
    })?;
    let lasts = now.expires_in.map_or(0, |lasts| lasts.as_millis() as u32);
    Ok(Some(LogFilter {
        filter: now.filter,
        for_ms: lasts,
    }))
}

#[tonic::async_trait]
impl AdminService for Admins {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let who = signed(&who, ask.actor.clone())?;
        self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        let now = self.driver.now();
        let plan = {
            let state = self.driver.state();
            if let Some(done) = state.cached_request(&who, &id.id).filter(|_| !ask.dry_run) {
                done.check_repeat(&id.digest).map_err(|r| rejected(&r))?;
                return Ok(Response::new(ApplyResponse {
                    log_index: done.index,
                    already_applied: true,
                    version: state.meta().version,
                    ..Default::default()
                }));
            }
            Plan::of(&state, &ask, now)?
        };
        if plan.needed {
            plan.check_size()?;
        }
        if ask.dry_run || !plan.needed {
            return Ok(Response::new(ApplyResponse {
                changes: plan.told,
                version: self.driver.state().meta().version,
                ..Default::default()
            }));
        }
        let written = self
            .driver
            .write(
                id.clone(),
                who.clone(),
                origin,
                Command::Configure(plan.changes),
            )
            .await
            .map_err(|e| failed(&e))?;
        // The same request may have been under way twice; then only one of the two took effect.
        let first = self.driver.state().cached_request(&who, &id.id).map(|r| r.index);
        if let Some(first) = first.filter(|first| *first != written.index) {
            return Ok(Response::new(ApplyResponse {
                log_index: first,
                already_applied: true,
                version: self.driver.state().meta().version,
                ..Default::default()
            }));
        }
        Ok(Response::new(ApplyResponse {
            changes: plan.told,
            log_index: written.index,
            version: self.driver.state().meta().version,
            ..Default::default()
        }))
    }

    async fn close_now(
        &self,
        request: Request<CloseNowRequest>,
    ) -> Result<Response<CloseNowResponse>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let who = signed(&who, ask.actor.clone())?;
        let what = match ask.what {
            Some(close_now_request::What::QueueId(id)) => CloseTarget::Queue(QueueId::from(id)),
            Some(close_now_request::What::RegionId(id)) => CloseTarget::Region(RegionId::from(id)),
            None => return Err(invalid("what", "is missing; name a queue or a region")),
        };
        let until = match (ask.open, ask.until_ms) {
            (true, 0) => 0,
            (true, _) => {
                return Err(invalid(
                    "until_ms",
                    "cannot stand beside open; leave one out",
                ));
            }
            (false, 0) => limits::TIME_MAX,
            (false, until) => until,
        };
        let command = Command::EmergencyClose {
            target: what,
            until,
            why: ask.why,
        };
        let written = self
            .driver
            .write(id, who, origin, command)
            .await
            .map_err(|e| failed(&e))?;
        Ok(Response::new(CloseNowResponse {
            closed: view::closed(&self.driver.state()),
            log_index: written.index,
        }))
    }

    async fn list_closed(
        &self,
        request: Request<ListClosedRequest>,
    ) -> Result<Response<ListClosedResponse>, Status> {
        if fresh(request.into_inner().consistency)? {
            self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        }
        let state = self.driver.state();
        Ok(Response::new(ListClosedResponse {
            closed: view::closed(&state),
            log_index: state.meta().index,
        }))
    }

    async fn get_configuration(
        &self,
        request: Request<GetConfigurationRequest>,
    ) -> Result<Response<GetConfigurationResponse>, Status> {
        let ask = request.into_inner();
        if fresh(ask.consistency)? {
            self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        }
        let whole = ask.page_size == 0 && ask.page_token.is_empty();
        let show = |state: &State| {
            let (configuration, next) = if whole {
                (api::configuration(state), String::new())
            } else {
                pages::configuration(state, ask.page_size, &ask.page_token)?
            };
            Ok::<_, Status>((configuration, next, state.meta().clone()))
        };
        let newest = self.driver.state().meta().version;
        if ask.version.is_some_and(|version| version > newest) {
            // Another node may have told of it already.
            self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        }
        let former = {
            let state = self.driver.state();
            ask.version
                .filter(|version| *version != state.meta().version)
        };
        let (configuration, next_page_token, meta) = match former {
            None => show(&self.driver.state())?,
            Some(version) => show(&*self.former(version).await?)?,
        };
        let bytes = configuration.encoded_len();
        if bytes > WHOLE_BYTES_MAX {
            return Err(invalid(
                "page_size",
                &format!(
                    "is not given, and the whole takes {bytes} bytes, past {WHOLE_BYTES_MAX}; ask for pages of 1 to 1000"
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
        let listing = Listing::new("versions", &[], ask.page_size, &ask.page_token)?;
        if fresh(ask.consistency)? {
            self.driver.wait_linearizable().await.map_err(|e| failed(&e))?;
        }
        let newest = self.driver.state().meta().version;
        let after = listing
            .after()
            .parse()
            .unwrap_or(newest + 1)
            .min(newest + 1);
        let mut versions = Vec::new();
        for number in (1..after).rev().take(listing.size() + 1) {
            let found = self.driver.read_version(number, VERSION_OBJECTS_MAX).await;
            if let Some((version, changed)) = found.map_err(|e| failed(&e))? {
                versions.push((number.to_string(), view::version(&version, changed)));
            }
        }
        let (versions, next_page_token) = listing.page(versions.into_iter(), |(n, _)| n);
        Ok(Response::new(ListConfigurationVersionsResponse {
            versions: versions.into_iter().map(|(_, version)| version).collect(),
            next_page_token,
        }))
    }

    async fn cluster_status(
        &self,
        _: Request<ClusterStatusRequest>,
    ) -> Result<Response<ClusterStatusResponse>, Status> {
        let group = self.driver.group().map_err(|e| failed(&e))?;
        let status = group.status();
        let (applied_index, state_hash) = block_in_place(|| group.state_hash());
        let mut waits = membership::promotion_blockers(&self.driver, group, &status);
        let (feature_level, invited) = {
            let state = self.driver.state();
            let invited = state.meta().invited.iter().map(|(id, terms)| {
                let waits_for = waits.remove(id).unwrap_or_default();
                view::invitation(*id, terms, waits_for)
            });
            (state.meta().feature_level, invited.collect())
        };
        let foundings = self.driver.read_cluster_origins().await.map_err(|e| failed(&e))?;
        Ok(Response::new(ClusterStatusResponse {
            cluster_id: self.cluster_id.clone(),
            group_id: 1,
            node_id: self.driver.node_id(),
            leader_id: status.leader.unwrap_or(0),
            term: status.term,
            last_log_index: status.last_log,
            committed_index: status.committed,
            applied_index,
            snapshot_index: status.snapshot,
            members: members::members(&self.driver, &status),
            state_hash,
            failover_ms_max: group.timing().failover_bound().as_millis() as u32,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            founded: status.cluster_uuid().to_owned(),
            feature_level,
            supported_feature_level: group.supported_feature_level(),
            foundings: foundings.into_iter().map(view::founding).collect(),
            not_ready: self.driver.not_ready_reason().unwrap_or_default(),
            invited,
            writes_in_hand: self.driver.writes_in_flight() as u32,
            writes_waiting: self.driver.writes_waiting() as u32,
        }))
    }

    async fn initialize_cluster(
        &self,
        request: Request<InitializeClusterRequest>,
    ) -> Result<Response<InitializeClusterResponse>, Status> {
        let founded = members::found(&self.driver, (&self.cluster_id, &self.dial), request);
        founded.await.map(Response::new)
    }

    async fn invite_node(
        &self,
        request: Request<InviteNodeRequest>,
    ) -> Result<Response<InviteNodeResponse>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let who = signed(&who, ask.actor.clone())?;
        let status = self.status().await?;
        let again = self.driver.state().cached_request(&who, &id.id).is_some();
        let command = nodes::invite(&ask, &status, again)?;
        let written = self.driver.write(id, who, origin, command).await;
        let log_index = written.map_err(|e| failed(&e))?.index;
        Ok(Response::new(InviteNodeResponse { log_index }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let who = who(&request);
        let node = nodes::joins(
            &self.driver,
            (&self.cluster_id, &self.dial, &who),
            request.into_inner(),
        )?;
        let joined = self.manage(&who, handed::Request::AddLearner(node)).await?;
        let members = joined.into_inner().members;
        Ok(Response::new(JoinResponse { members }))
    }

    async fn drain_nodes(
        &self,
        request: Request<DrainNodesRequest>,
    ) -> Result<Response<DrainNodesResponse>, Status> {
        let drained = nodes::drain(&self.driver, request).await?;
        Ok(Response::new(drained))
    }

    async fn add_learner(
        &self,
        request: Request<AddLearnerRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let who = who(&request);
        let member = request.into_inner().member.unwrap_or_default();
        let node = members::reached(&self.dial, "member", &member)?;
        let group = self.driver.group().map_err(|e| failed(&e))?;
        members::check_address_free(group, member.node_id, &node.address)?;
        let node = handed::Node {
            id: member.node_id,
            address: node.address,
            region: node.region,
        };
        self.manage(&who, handed::Request::AddLearner(node)).await
    }

    async fn promote(
        &self,
        request: Request<PromoteRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let who = who(&request);
        let id = request.into_inner().node_id;
        self.known(id).await?;
        self.manage(&who, handed::Request::Promote(id)).await
    }

    async fn remove_member(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<Response<MembershipResponse>, Status> {
        let who = who(&request);
        let id = request.into_inner().node_id;
        if id == 0 {
            return Err(invalid("node_id", "is 0; give the number of a member"));
        }
        let status = self.driver.group().map_err(|e| failed(&e))?.status();
        leadership::spares(self.driver.state().meta().pin.as_ref(), &status, id)?;
        self.manage(&who, handed::Request::Remove(id)).await
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        let who = who(&request);
        let to = request.into_inner().node_id;
        let status = self.known(to).await?;
        leadership::allows(self.driver.state().meta(), &status, to)?;
        let group = self.driver.group().map_err(|e| failed(&e))?;
        if group.skewed_clocks().contains(&to) {
            let problem = format!(
                "node {to}'s clock is far off, so it would hand leadership on at once; set that right first"
            );
            return Err(invalid("node_id", &problem));
        }
        let began = Instant::now();
        self.driver
            .change_cluster(handed::Request::TransferLeader(to))
            .await
            .map_err(|e| failed(&e))?;
        self.record(&who, format!("had node {to} lead"));
        // The new leader's first commit ends the gap.
        let leader = self.status().await?.leader;
        Ok(Response::new(TransferLeaderResponse {
            leader_id: leader.unwrap_or(0),
            gap_ms: began.elapsed().as_millis() as u32,
        }))
    }

    async fn get_leadership(
        &self,
        _: Request<GetLeadershipRequest>,
    ) -> Result<Response<GetLeadershipResponse>, Status> {
        let leadership = Some(leadership::show(&self.driver).await?);
        Ok(Response::new(GetLeadershipResponse { leadership }))
    }

    async fn pin_leader(
        &self,
        request: Request<PinLeaderRequest>,
    ) -> Result<Response<PinLeaderResponse>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let who = signed(&who, ask.actor.clone())?;
        let command = leadership::pin(&ask, &self.status().await?)?;
        let written = self.driver.write(id, who, origin, command).await;
        let log_index = written.map_err(|e| failed(&e))?.index;
        let leadership = Some(leadership::show(&self.driver).await?);
        Ok(Response::new(PinLeaderResponse {
            leadership,
            log_index,
        }))
    }

    async fn set_time(
        &self,
        request: Request<SetTimeRequest>,
    ) -> Result<Response<SetTimeResponse>, Status> {
        let (origin, who) = (origin(&request), who(&request));
        let ask = request.into_inner();
        let id = request_key(&ask.request_id, &ask)?;
        let who = signed(&who, ask.actor.clone())?;
        let group = self.driver.group().map_err(|e| failed(&e))?;
        let command = time::correction(&ask, group.agreed_time())?;
        let before_ms = self.driver.now();
        let written = self.driver.write(id, who, origin, command).await;
        let log_index = written.map_err(|e| failed(&e))?.index;
        Ok(Response::new(SetTimeResponse {
            before_ms,
            now_ms: self.driver.now(),
            log_index,
        }))
    }

    async fn get_log_filter(
        &self,
        _: Request<GetLogFilterRequest>,
    ) -> Result<Response<GetLogFilterResponse>, Status> {
        let logged = logged(logging::current_filter())?;
        Ok(Response::new(GetLogFilterResponse { logged }))
    }

    async fn set_log_filter(
        &self,
        request: Request<SetLogFilterRequest>,
    ) -> Result<Response<SetLogFilterResponse>, Status> {
        let who = who(&request);
        let ask = request.into_inner();
        let lasts = match Duration::from_millis(ask.for_ms.into()) {
            Duration::ZERO => LOGS_FOR,
            lasts if lasts <= LOGS_FOR_MAX => lasts,
            _ => {
                return Err(invalid(
                    "for_ms",
                    "is more than a day; set RUST_LOG at the start instead",
                ));
            }
        };
        let logged = logged(logging::extend_filter(&ask.filter, lasts))?;
        tracing::info!(
            filter = ask.filter,
            ?lasts,
            "what is logged was changed by an operator"
        );
        let node = self.driver.node_id();
        // Longer ones are in the node's own log.
        let filter: String = ask.filter.chars().take(FILTER_CHARS_MAX).collect();
        self.record(&who, format!("had node {node} log '{filter}'"));
        Ok(Response::new(SetLogFilterResponse { logged }))
    }

    async fn examine(
        &self,
        _: Request<ExamineRequest>,
    ) -> Result<Response<ExamineResponse>, Status> {
        let group = self.driver.group().map_err(|e| failed(&e))?;
        let (now_ms, began) = (self.driver.wall_clock(), Instant::now());
        let turn = self.examining.clone().lock_owned().await;
        let copy = Arc::new(self.driver.state().clone());
        let log_index = copy.meta().index;
        let relived = self.driver.check_replay(copy.clone()).await;
        let relived = relived.map_err(|e| e.to_string()).transpose();
        let certificates = (
            self.dial.certificate_expires_in(),
            self.dial.public_certificate_expires_in(),
        );
        let times = TimeFacts {
            cluster: self.driver.now(),
            agreed: group.agreed_time(),
            clocks: group.voter_clocks(),
        };
        let around = NodeFacts::collect(group, certificates, relived, times);
        // Held until it is done, whether or not anybody still waits for it.
        let findings = spawn_blocking(move || {
            let _turn = turn;
            diagnose(&copy, &around)
        });
        let findings = findings.await;
        Ok(Response::new(ExamineResponse {
            log_index,
            now_ms,
            findings: findings.map_err(|e| plain(Reason::Internal, e.to_string()))?,
            took_ms: began.elapsed().as_millis() as u32,
        }))
    }

    type BackupStream = ReceiverStream<Result<BackupResponse, Status>>;

    async fn backup(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let node = self.driver.node_id();
        self.record(&who(&request), format!("took a backup from node {node}"));
        let moment = request.into_inner().then.map(|then| match then {
            backup_request::Then::AtMs(at) => ReplayPoint::At(at),
            backup_request::Then::AtIndex(index) => ReplayPoint::Index(index),
        });
        Ok(Response::new(backup::parts(self.driver.clone(), moment)))
    }

    async fn snapshot(
        &self,
        _: Request<SnapshotRequest>,
    ) -> Result<Response<SnapshotResponse>, Status> {
        let group = self.driver.group().map_err(|e| failed(&e))?;
        match timeout(SNAPSHOT_WAIT, group.take_snapshot()).await {
            Ok(Ok(log_index)) => Ok(Response::new(SnapshotResponse { log_index })),
            Ok(Err(SnapshotError::Stopped(_))) => Err(failed(&WriteError::Stopping)),
            Ok(Err(error)) => Err(failed(&WriteError::internal(error))),
            Err(_) => Err(plain(
                Reason::InProgress,
                "the snapshot takes longer than a minute; it goes on, and a repeat waits for it again",
            )),
        }
    }
}
