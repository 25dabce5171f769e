//! An agent's session, resumed across connections.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::time::to_nonzero_duration;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use crate::rotation::{NodeRotation, Transport};

/// Actions that may wait for the connection.
const ACTIONS_BUFFERED: usize = 64;

/// Holds the epoch and the request ids of an unattended agent.
pub struct SessionClient {
    hello: api::Hello,
    request_prefix: String,
    requests: u64,
}

/// One stream of a session.
pub struct SessionConnection {
    actions: mpsc::Sender<api::AgentAction>,
    events: Streaming<api::ServerMessage>,
}

impl SessionClient {
    /// Creates a client without a session. `request_prefix` must be new for this agent.
    pub fn new(agent_id: String, grace_ms: u32, request_prefix: String) -> Self {
        Self {
            hello: api::Hello {
                agent_id,
                resume_epoch: 0,
                grace_period: to_nonzero_duration(u64::from(grace_ms)),
                available: false,
                pulls_mail: false,
            },
            request_prefix,
            requests: 0,
        }
    }

    /// Returns the agent's id and the epoch of the latest session.
    pub fn staff_member(&self) -> api::StaffMember {
        api::StaffMember {
            agent_id: self.hello.agent_id.clone(),
            epoch: self.hello.resume_epoch,
            actor: String::new(),
        }
    }

    /// Makes the next connection open a new session, as another desk would.
    pub fn forget_session(&mut self) {
        self.hello.resume_epoch = 0;
    }

    /// Gives an action a new request id.
    pub fn build_message(&mut self, action: Action) -> api::AgentAction {
        self.requests += 1;
        api::AgentAction {
            request_id: format!("{}-{}", self.request_prefix, self.requests),
            action: Some(action),
        }
    }

    /// Opens or resumes the session on the current node.
    ///
    /// # Errors
    /// The attempt failed. After `SESSION_FENCED`, the next attempt fences the other session.
    pub async fn connect(
        &mut self,
        nodes: &mut NodeRotation<impl Transport>,
    ) -> Result<SessionConnection, Status> {
        // Each hello has a new id, because a cached response would return an old session.
        let hello = self.build_message(Action::Hello(self.hello.clone()));
        let (actions, queued) = mpsc::channel(ACTIONS_BUFFERED);
        let outgoing = tokio_stream::once(hello).chain(ReceiverStream::new(queued));
        let opened = nodes.call_once(outgoing, |channel, request| async move {
            AgentServiceClient::new(channel).work(request).await
        });
        let events = opened.await.inspect_err(|status| {
            if status.code() == Code::Aborted {
                self.forget_session();
            }
        })?;
        Ok(SessionConnection { actions, events })
    }

    /// Returns the next event, or `None` at the end of the stream. Cancel safe.
    ///
    /// # Errors
    /// The stream broke, or another session fenced this one.
    pub async fn next_event(
        &mut self,
        connection: &mut SessionConnection,
    ) -> Result<Option<Event>, Status> {
        while let Some(message) = connection.events.message().await? {
            match &message.event {
                None => continue,
                Some(Event::Fenced(_)) => return Err(Status::aborted("another session took over")),
                Some(Event::Welcome(welcome)) => self.hello.resume_epoch = welcome.epoch,
                Some(_) => {}
            }
            return Ok(message.event);
        }
        Ok(None)
    }
}

impl SessionConnection {
    /// Sends an action. Returns false if the stream has ended.
    pub async fn send_action(&mut self, message: api::AgentAction) -> bool {
        self.actions.send(message).await.is_ok()
    }
}
