//! An agent client for tests.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_local_cluster::PATIENCE;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_nonzero_duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::{Process, retry_on_nodes};

/// Default grace period of a session, in ms.
const GRACE_MS: u32 = 20_000;

static HELLOS: AtomicU64 = AtomicU64::new(0);

/// The desktop of an agent.
pub struct Desktop {
    agent_id: String,
    send: mpsc::Sender<AgentAction>,
    events: Streaming<ServerMessage>,
    pub epoch: u64,
    sent: u64,
    pub chats: Vec<Chat>,
    /// Events received but not consumed yet.
    buffered: VecDeque<Event>,
}

impl Desktop {
    /// Opens a session for agent `anna`.
    pub async fn open(node: &Process, resume: u64) -> Result<Self, Status> {
        Self::open_as("anna", &node.channel, resume, GRACE_MS).await
    }

    /// Opens a session for any agent on any channel.
    pub async fn open_as(
        agent: &str,
        way: &Channel,
        resume: u64,
        grace_ms: u32,
    ) -> Result<Self, Status> {
        let (send, receive) = mpsc::channel(64);
        let hello = Hello {
            agent_id: agent.into(),
            resume_epoch: resume,
            grace_period: to_nonzero_duration(u64::from(grace_ms)),
            available: false,
            pulls_mail: false,
        };
        // Use a unique request id, so that this is not a retry of an earlier or fixture session.
        let number = HELLOS.fetch_add(1, Ordering::Relaxed);
        let process = std::process::id();
        let first = AgentAction {
            request_id: format!("hello-{process}-{number}"),
            action: Some(Action::Hello(hello)),
        };
        send.send(first).await.expect("room for one");
        let mut agents = AgentServiceClient::new(way.clone());
        let mut desktop = Self {
            agent_id: agent.into(),
            send,
            events: agents
                .work(ReceiverStream::new(receive))
                .await?
                .into_inner(),
            epoch: 0,
            sent: 0,
            chats: Vec::new(),
            buffered: VecDeque::new(),
        };
        let welcome = desktop
            .next_event(|event| match event {
                Event::Welcome(welcome) => Some(welcome.clone()),
                _ => None,
            })
            .await?;
        (desktop.epoch, desktop.chats) = (welcome.epoch, welcome.chats);
        Ok(desktop)
    }

    /// Opens a session on the first node that accepts it.
    pub async fn open_on_any(nodes: &[Process], resume: u64) -> Self {
        for node in nodes.iter().cycle().take(1_000) {
            if let Ok(Ok(open)) = timeout(Duration::from_secs(5), Self::open(node, resume)).await {
                return open;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("no node accepts the agent");
    }

    pub async fn send_action(&mut self, action: Action) {
        self.sent += 1;
        let message = AgentAction {
            request_id: self.sent.to_string(),
            action: Some(action),
        };
        self.send.send(message).await.expect("an open stream");
    }

    /// Sends the agent's first message in a chat.
    pub async fn greet_visitor(&mut self, channel: &Channel, chat_id: &str) {
        let greeting = SendMessagesRequest {
            chat_id: chat_id.into(),
            staff: Some(StaffMember {
                agent_id: self.agent_id.clone(),
                epoch: self.epoch,
                ..Default::default()
            }),
            sender_id: "desk".into(),
            first_sequence: 1,
            messages: vec![OutgoingMessage {
                text: "Hello".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut client = ConversationServiceClient::new(channel.clone());
        client.send_messages(greeting).await.expect("a receipt");
    }

    /// Returns the first unconsumed event that `pick` matches. Buffers the other events.
    pub async fn next_event<T>(&mut self, pick: impl Fn(&Event) -> Option<T>) -> Result<T, Status> {
        for (at, event) in self.buffered.iter().enumerate() {
            if let Some(found) = pick(event) {
                self.buffered.remove(at);
                return Ok(found);
            }
        }
        let found = async {
            loop {
                let message = self.events.message().await?;
                let message = message.ok_or_else(|| Status::cancelled("the stream ended"))?;
                let Some(event) = message.event else { continue };
                if let Some(found) = pick(&event) {
                    return Ok(found);
                }
                self.buffered.push_back(event);
            }
        };
        timeout(PATIENCE, found).await.expect("an event in time")
    }

    pub async fn reply(&mut self) -> ActionReply {
        let reply = self.next_event(|event| match event {
            Event::Reply(reply) => Some(reply.clone()),
            _ => None,
        });
        reply.await.expect("a reply")
    }

    /// Sets the agent's presence to available.
    pub async fn set_available(&mut self) {
        self.send_action(Action::SetPresence(SetPresence {
            presence: Presence::Available.into(),
            ..Default::default()
        }))
        .await;
        assert_eq!(self.reply().await.code, 0);
    }

    /// Accepts the next offer and returns its chat id.
    pub async fn accept_next(&mut self) -> String {
        let offer = self.next_event(|event| match event {
            Event::Offer(offer) => Some(offer.clone()),
            _ => None,
        });
        let offer = offer.await.expect("an offer");
        let chat_id = offer.chat.expect("of a chat").chat_id;
        self.send_action(Action::AcceptOffer(AcceptOffer {
            chat_id: chat_id.clone(),
            assignment: offer.assignment,
        }))
        .await;
        assert_eq!(self.reply().await.code, 0);
        chat_id
    }

    /// Becomes available, starts a chat as a visitor, and accepts it.
    pub async fn start_and_accept_chat(&mut self, node: &Process) -> String {
        self.set_available().await;
        start_chat(node, "chat").await;
        self.accept_next().await
    }
}

/// Starts a chat as a visitor.
pub async fn start_chat(node: &Process, request_id: &str) -> VisitorChat {
    let request = StartChatRequest {
        request_id: request_id.into(),
        visitor_id: request_id.into(),
        queue_id: "support".into(),
        languages: vec!["en".into()],
        ..Default::default()
    };
    let started = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        VisitorServiceClient::new(channel)
            .start_chat(request.clone())
            .await
    });
    let started = started.await.expect("the chat starts").into_inner();
    started.chat.expect("the chat")
}
