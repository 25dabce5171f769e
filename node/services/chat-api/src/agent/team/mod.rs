//! The team service. One stream carries the sessions of all members of a team.

mod sent_team;

use std::sync::Arc;
use std::time::Duration;

use meridian_admission::access::Principal;
use meridian_admission::request::{origin_of, principal_of, request_key};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, AgentId, Epoch};
use meridian_core::limits::{ID_BYTES_MAX, TEAM_GRACE_MS};
use meridian_core::model::Presence;
use meridian_core::model::effect::Answer;
use meridian_engine::actions::{action_to_command, execute_action};
use meridian_engine::convert::time_fields::read_duration;
use meridian_engine::driver::{Driver, WriteError};
use meridian_proto::livechat::v1::team_service_server::TeamService;
use meridian_proto::livechat::v1::{
    ActionReply, PerformTeamActionRequest, SubscribeTeamRequest, TeamUpdate,
};
use meridian_rpc::status::{conflict, invalid, not_found, reject_status, stream_ended};
use meridian_rpc::unboxing::{UnboxingStream, unbox_stream};
use meridian_runtime::spawn_task;
use meridian_time::Millis;
use tokio::sync::mpsc;
use tonic::{Code, Request, Response, Status};

use self::sent_team::SentTeam;
use crate::drain::wait_redirect;

/// Default grace period of a team, which leaves time to roll a failed deployment back.
const DEFAULT_GRACE_MS: Millis = Millis::from_mins(15);
/// Minimum time between two updates, because each one examines the whole team.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// Implements `TeamService`.
pub(super) struct TeamHandler {
    pub(super) driver: Arc<Driver>,
}

type TeamUpdateStream = UnboxingStream<Result<TeamUpdate, Status>>;

impl TeamService for TeamHandler {
    type SubscribeTeamStream = TeamUpdateStream;

    async fn subscribe_team(
        &self,
        request: Request<SubscribeTeamRequest>,
    ) -> Result<Response<TeamUpdateStream>, Status> {
        let driver = &self.driver;
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        principal.check_team(&request.get_ref().team_id)?;
        let request = request.into_inner();
        let grace_ms = read_duration("grace_period", request.grace_period, TEAM_GRACE_MS)?;

        super::check_accepts_sessions(driver)?;
        // A node that thaws finds calls whose senders are long gone. Their cancellation arrives
        // during this wait, before they can take the team from a live backend.
        driver.wait_linearizable().await?;

        let command = Command::OpenTeamSession {
            team: request.team_id.clone(),
            instance: request.instance_id.clone(),
            node: driver.node_id(),
            grace_ms: grace_ms.unwrap_or(DEFAULT_GRACE_MS),
            key_scope: principal.find_session_scope(),
        };
        command.validate().map_err(|r| reject_status(&r))?;
        let actor = name_backend(&principal, &request.team_id);
        // If the caller leaves meanwhile, the check for sessions without a stream starts the grace.
        let written = driver.write(driver.new_id().into(), actor, origin, command);
        let Answer::Session { epoch } = written.await?.answer else {
            return Err(Status::internal("a session was opened without an epoch"));
        };

        let (out, receive) = mpsc::channel(1);
        let stream = TeamStream {
            driver: driver.clone(),
            team: request.team_id,
            instance: request.instance_id,
            epoch,
            accepts_partial: request.accepts_partial,
            out,
        };
        spawn_task(stream.run());
        Ok(Response::new(unbox_stream(receive)))
    }

    async fn perform_team_action(
        &self,
        request: Request<PerformTeamActionRequest>,
    ) -> Result<Response<ActionReply>, Status> {
        let driver = &self.driver;
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        principal.check_team(&request.get_ref().team_id)?;
        let mut request = request.into_inner();
        let Some(message) = request.message.take() else {
            return Err(invalid("message", "is missing; give the action to perform"));
        };
        let id = request_key(&message.request_id, &message)?;
        // Errors repeat these ids.
        for (field, value) in [
            ("team_id", &request.team_id),
            ("agent_id", &request.agent_id),
        ] {
            if !(1..=ID_BYTES_MAX).contains(&value.len()) {
                let problem = format!("has {} bytes; give 1 to {ID_BYTES_MAX}", value.len());
                return Err(invalid(field, &problem));
            }
        }

        driver.wait_linearizable().await?;
        let epoch = match read_member_session(driver, &principal, &request)? {
            MemberSession::Held(epoch) => epoch,
            // The core rejects this epoch, but still answers the retry of an earlier action.
            MemberSession::Offline | MemberSession::Own => Epoch::MAX,
        };
        let agent = AgentId::from(request.agent_id.as_str());
        let command = match action_to_command(agent.clone(), epoch, message.action)? {
            Command::SetPresence {
                presence, overtime, ..
            } => Command::SetTeamPresence {
                team: request.team_id.clone(),
                instance: request.instance_id.clone(),
                agent: agent.clone(),
                presence,
                overtime,
            },
            command => command,
        };

        let is_sign_off = matches!(command, Command::CloseSession { .. });
        // The actor scopes the request id. It names no epoch, so a retry acts once across resumes.
        let actor = format!("{}/{agent}", name_backend(&principal, &request.team_id));
        match execute_action(driver, actor.into(), id, origin, command).await {
            Err(status) if status.code() == Code::Aborted => {}
            result => return result.map(Response::new),
        }

        // SESSION_FENCED tells a backend to exit, so the end of one member's session must not.
        match read_member_session(driver, &principal, &request)? {
            MemberSession::Held(_) => Err(stream_ended(
                "the team's stream was interrupted; subscribe again, and repeat this call",
            )),
            MemberSession::Offline if is_sign_off => Ok(Response::new(ActionReply {
                request_id: message.request_id,
                ..ActionReply::default()
            })),
            MemberSession::Offline | MemberSession::Own => Err(conflict(format!(
                "agent '{agent}' is not signed on by this backend; set their presence first"
            ))),
        }
    }
}

/// Returns the actor of a backend. It has the team's name if its credential has none that fits.
fn name_backend(principal: &Principal, team: &str) -> Actor {
    let fits = (1..=ID_BYTES_MAX).contains(&principal.name.len());
    let name = if fits { &principal.name } else { team };
    Actor::new(Actor::BACKEND_KIND, name)
}

/// A member's session, as the team's backend sees it.
enum MemberSession {
    /// The backend holds the session with this epoch.
    Held(Epoch),
    /// The member has opened a session elsewhere.
    Own,
    Offline,
}

/// Returns the session of an action's member. Rejects a fenced instance, an agent of another team,
/// and a key that would borrow the scope of another.
fn read_member_session(
    driver: &Driver,
    principal: &Principal,
    request: &PerformTeamActionRequest,
) -> Result<MemberSession, Status> {
    let state = driver.state();
    let session = state
        .find_team_session(&request.team_id, &request.instance_id)
        .map_err(|r| reject_status(&r))?;
    let scope = principal.find_session_scope();
    if scope.is_some() && scope != session.key_scope {
        return Err(stream_ended(
            "the team's stream covers other queues than this key; subscribe with it first",
        ));
    }

    let agent = state
        .find_team_member(&request.team_id, &request.agent_id.as_str().into())
        .map_err(|_| not_found("agent_id", "team member", &request.agent_id))?;

    Ok(match agent.presence {
        Presence::Offline => MemberSession::Offline,
        _ if session.holds(agent) => MemberSession::Held(agent.epoch),
        _ => MemberSession::Own,
    })
}

/// The server side of a backend's stream.
struct TeamStream {
    driver: Arc<Driver>,
    team: String,
    instance: String,
    epoch: Epoch,
    accepts_partial: bool,
    out: mpsc::Sender<Box<Result<TeamUpdate, Status>>>,
}

impl TeamStream {
    /// Serves the stream until it ends, and then starts the team's grace period.
    async fn run(self) {
        let team = self.team.as_str();
        tracing::info!(team, instance = ?self.instance, "a team's backend connected");
        self.warn_if_no_queue();

        let mut sent = SentTeam::new(self.accepts_partial);
        let end = tokio::select! {
            biased;
            () = self.out.closed() => stream_ended("the connection closed"),
            redirect = wait_redirect(self.driver.clone()) => redirect,
            Err(end) = self.send_updates(&mut sent) => end,
        };
        let cause = end.message();
        tracing::info!(team, instance = ?self.instance, cause, "a team's backend disconnected");

        // Neither waits for the other: the client may not read, and there may be no leader.
        let _ = tokio::join!(self.out.send(Box::new(Err(end))), self.mark_lost(sent));
    }

    /// Logs the reason why a backend whose key covers no queue will get no offers.
    fn warn_if_no_queue(&self) {
        let state = self.driver.state();
        let session = state.find_team_session(&self.team, &self.instance).ok();
        let scope = session.and_then(|session| state.find_team_scope(session));

        if scope.is_some_and(|scope| scope.queues.is_empty()) {
            tracing::warn!(
                team = self.team,
                "the team serves no external queue, so its backend gets no offers; \
                 make its queues external, or create its key with --queue"
            );
        }
    }

    /// Sends each change of the team. Fails if the stream has lost the team's sessions.
    async fn send_updates(&self, sent: &mut SentTeam) -> Result<(), Status> {
        let mut changes = self.driver.subscriptions().subscribe_all();
        loop {
            for update in self.compare_state(sent)? {
                // The caller notices a closed stream.
                let _ = self.out.send(Box::new(Ok(update))).await;
            }

            tokio::time::sleep(UPDATE_INTERVAL).await;
            changes.changed().await.map_err(|_| WriteError::Stopping)?;
        }
    }

    fn compare_state(&self, sent: &mut SentTeam) -> Result<Vec<TeamUpdate>, Status> {
        let state = self.driver.state();
        let session = state
            .find_team_session(&self.team, &self.instance)
            .map_err(|r| reject_status(&r))?;

        let is_lost = state
            .team_members(&self.team)
            .any(|agent| agent.presence == Presence::Disconnected && session.holds(agent));
        if is_lost || session.epoch != self.epoch {
            return Err(stream_ended("the stream lost its team; subscribe again"));
        }

        sent.register_sessions(self.driver.sessions(), session);
        Ok(sent.build_updates(&state, session))
    }

    /// Starts the grace period. The sessions stay registered meanwhile, so a stopping node waits.
    async fn mark_lost(&self, _registered: SentTeam) {
        let lose = Command::LoseTeamSession {
            team: self.team.clone(),
            epoch: self.epoch,
        };

        // This fails without a leader. The check for sessions without a stream then retries.
        if let Err(e) = self.driver.write_as_node(lose).await {
            tracing::debug!(team = %self.team, error = %e, "failed to record a lost team");
        }
    }
}
