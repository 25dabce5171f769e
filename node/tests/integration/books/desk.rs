//! An agent or bot that acts when the player tells it to, across broken sessions.

use meridian_client::{NodeRotation, SessionClient, SessionConnection};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tonic::Status;

/// The longest grace period. A broken session is only noticed at the desk's next step.
const GRACE_MS: u32 = 600_000;

/// One agent's session.
pub(super) struct ScriptedDesk {
    client: SessionClient,
    nodes: NodeRotation,
    connection: Option<SessionConnection>,
    /// The chat and the assignment number of the last offer that has no response yet.
    offer: Option<(String, u64)>,
}

impl ScriptedDesk {
    /// Creates a desk that signs on at its first step. The agent must be new.
    pub fn new(agent_id: String, nodes: NodeRotation) -> Self {
        Self {
            client: SessionClient::new(agent_id, GRACE_MS, "books".to_owned()),
            nodes,
            connection: None,
            offer: None,
        }
    }

    /// Returns the agent's id and the epoch of the latest session.
    pub fn staff_member(&self) -> api::StaffMember {
        self.client.staff_member()
    }

    /// Responds to a chat's offer with the action for its assignment number, which it returns.
    ///
    /// A new session withdraws the offer. The desk then responds to the next one.
    pub async fn answer_offer(
        &mut self,
        chat_id: &str,
        build_action: impl Fn(u64) -> Action,
    ) -> Result<u64, Status> {
        loop {
            let Some((_, assignment)) = self.offer.take_if(|(chat, _)| chat == chat_id) else {
                if self.connection.is_some() {
                    self.read_event().await;
                } else {
                    self.connect().await;
                }
                continue;
            };

            let message = self.client.build_message(build_action(assignment));
            match self.send_once(message).await {
                Some(reply) if reply.code == 0 => return Ok(assignment),
                Some(reply) => return Err(reply_to_status(reply)),
                None if self.has_answered(chat_id).await? => return Ok(assignment),
                None => {}
            }
        }
    }

    /// Sends an action that takes a chat from the agent, until it has a final reply.
    ///
    /// Request ids count within one session. So the next session rejects an action that took effect
    /// before its reply was lost.
    pub async fn release_chat(&mut self, action: Action) -> Result<(), Status> {
        let message = self.client.build_message(action);
        let mut is_repeated = false;
        loop {
            self.connect().await;
            match self.send_once(message.clone()).await {
                Some(reply) if reply.code == 0 || is_repeated => return Ok(()),
                Some(reply) => return Err(reply_to_status(reply)),
                None => is_repeated = true,
            }
        }
    }

    /// Returns true if the agent has accepted or declined a chat, although the session broke.
    async fn has_answered(&mut self, chat_id: &str) -> Result<bool, Status> {
        // The new session fences a response that is still on its way.
        self.connect().await;

        let request = api::ExplainChatRequest {
            consistency: api::Consistency::Linearizable.into(),
            chat_id: chat_id.to_owned(),
            ..Default::default()
        };
        let explained = self.nodes.call(request, |channel, request| async move {
            SupervisorServiceClient::new(channel)
                .explain_chat(request)
                .await
        });
        let events = explained.await?.events;

        let agent_id = self.staff_member().agent_id;
        let answers = [api::ChatEventKind::Accepted, api::ChatEventKind::Declined];
        let mut own = events.iter().filter(|event| event.agent_id == agent_id);
        Ok(own.any(|event| answers.contains(&event.kind())))
    }

    /// Opens or resumes the session if it is broken, and becomes available.
    async fn connect(&mut self) {
        while self.connection.is_none() {
            self.offer = None;
            self.connection = self.client.connect(&mut self.nodes).await.ok();

            let available = Action::SetPresence(api::SetPresence {
                presence: api::Presence::Available.into(),
                ..Default::default()
            });
            let message = self.client.build_message(available);
            self.send_once(message).await;
        }
    }

    /// Returns the final reply to a message, or `None` if the session broke first.
    async fn send_once(&mut self, message: api::AgentAction) -> Option<api::ActionReply> {
        let id = message.request_id.clone();
        if let Some(connection) = &mut self.connection {
            // The events show a stream that has ended.
            connection.send_action(message).await;
        }

        loop {
            match self.read_event().await? {
                Event::Reply(reply)
                    if reply.retry_delay.is_some() || reply.reason == "SESSION_FENCED" =>
                {
                    self.fail_over().await;
                    return None;
                }
                Event::Reply(reply) if reply.request_id == id => return Some(reply),
                _ => {}
            }
        }
    }

    /// Returns the next event, or `None` if the session is broken.
    async fn read_event(&mut self) -> Option<Event> {
        let event = match &mut self.connection {
            Some(connection) => self.client.next_event(connection).await.ok().flatten(),
            None => None,
        };

        match &event {
            Some(Event::Offer(offer)) => {
                let chat = offer.chat.as_ref();
                self.offer = chat.map(|chat| (chat.chat_id.clone(), offer.assignment));
            }
            Some(_) => {}
            None => self.fail_over().await,
        }
        event
    }

    async fn fail_over(&mut self) {
        self.connection = None;
        self.nodes.fail_over().await;
    }
}

fn reply_to_status(reply: api::ActionReply) -> Status {
    Status::new(reply.code.into(), reply.message)
}
