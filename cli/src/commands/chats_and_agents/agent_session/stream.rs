//! The stream of an agent's session.

use std::pin::Pin;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::time::to_nonzero_duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::client::{ClusterClient, NodeResponse};
use crate::commands::watch::{self, StreamItem};
use crate::commands::{Context, new_request_id};
use crate::error::CliError;

/// Timeout for the reply to a sign-off.
const SIGN_OFF_TIMEOUT: Duration = Duration::from_secs(2);

type SessionStreams = NodeResponse<(
    mpsc::Sender<api::AgentAction>,
    Streaming<api::ServerMessage>,
)>;
type PendingStreams<'a> = Pin<Box<dyn Future<Output = Result<SessionStreams, CliError>> + 'a>>;

/// A session that resumes on any node if its stream breaks. It yields to a newer session.
pub(super) struct AgentSessionStream<'a> {
    context: &'a Context,
    hello: api::Hello,
    streams: SessionStreams,
    reopening: Option<PendingStreams<'a>>,
    /// The reason that the session must not resume.
    end_reason: Option<&'static str>,
}

impl<'a> AgentSessionStream<'a> {
    /// Opens a new session. It replaces the agent's previous one and inherits its chats.
    pub async fn sign_on(
        context: &'a Context,
        agent: &str,
        grace_ms: u32,
    ) -> Result<Self, CliError> {
        let hello = api::Hello {
            agent_id: agent.to_owned(),
            resume_epoch: 0,
            grace_period: to_nonzero_duration(u64::from(grace_ms)),
            available: false,
            pulls_mail: false,
        };
        let streams = open_session(&context.cluster, &hello).await?;
        Ok(Self {
            context,
            hello,
            streams,
            reopening: None,
            end_reason: None,
        })
    }

    /// Returns the next event. Fails after an event that ends the session. Cancel safe.
    pub async fn next_event(&mut self) -> Result<Event, CliError> {
        loop {
            if let Some(reason) = self.end_reason {
                return Err(CliError::Failed(reason.to_owned()));
            }

            if let Some(reopening) = &mut self.reopening {
                let reopened = reopening.await;
                self.reopening = None;
                self.streams = reopened?;
            }
            let NodeResponse {
                value: (_, events),
                endpoint,
                ..
            } = &mut self.streams;
            match watch::read_stream_item(events, endpoint).await? {
                StreamItem::Message(api::ServerMessage { event: None }) => {}
                StreamItem::Message(api::ServerMessage { event: Some(event) }) => {
                    if let Event::Welcome(welcome) = &event {
                        self.hello.resume_epoch = welcome.epoch;
                    }
                    self.end_reason = find_end_reason(&event);
                    return Ok(event);
                }
                StreamItem::Ended(why) => {
                    let (context, hello, endpoint) =
                        (self.context, self.hello.clone(), endpoint.clone());
                    self.reopening = Some(Box::pin(async move {
                        let cluster = context.cluster.with_last(&endpoint);
                        let open = async || open_session(&cluster, &hello).await;
                        watch::reopen(context, (&endpoint, &why), open).await
                    }));
                }
            }
        }
    }

    /// True unless the session is waiting for a new stream.
    pub fn is_connected(&self) -> bool {
        self.reopening.is_none()
    }

    /// Sends an action and returns its request id, or `None` if the stream is broken.
    pub async fn send_action(&mut self, action: Action) -> Option<String> {
        let message = wrap_action(action);
        let id = message.request_id.clone();
        let sent = self.is_connected() && self.streams.value.0.send(message).await.is_ok();
        sent.then_some(id)
    }

    /// Signs off, and prints a note if the node does not confirm it.
    pub async fn sign_off(mut self) {
        let answered = async {
            let id = self.send_action(Action::SignOff(api::SignOff {})).await?;
            // A node may also just close the stream.
            while let Ok(Some(received)) = self.streams.value.1.message().await {
                if matches!(received.event, Some(Event::Reply(reply)) if reply.request_id == id) {
                    break;
                }
            }
            Some(())
        };
        if tokio::time::timeout(SIGN_OFF_TIMEOUT, answered).await != Ok(Some(())) {
            let note = "the sign-off was not confirmed; the session ends after its grace period";
            self.context.output.print_note(note);
        }
    }
}

/// Returns the reason if the event ends the session for good.
fn find_end_reason(event: &Event) -> Option<&'static str> {
    match event {
        Event::Fenced(_) => Some("another session of this agent took over"),
        Event::State(agent) if agent.presence() == api::Presence::Offline => {
            Some("the agent was signed off")
        }
        _ => None,
    }
}

/// Gives an action a new request id.
fn wrap_action(action: Action) -> api::AgentAction {
    api::AgentAction {
        request_id: new_request_id(),
        action: Some(action),
    }
}

async fn open_session(
    cluster: &ClusterClient,
    hello: &api::Hello,
) -> Result<SessionStreams, CliError> {
    let cluster = cluster.with_frequent_pings();
    let work = async |client: &mut AgentServiceClient<Channel>, request: Request<api::Hello>| {
        let (send, receive) = mpsc::channel(64);
        // Keep the request's metadata, which carries the token.
        let request = request.map(|hello| {
            // The channel is new, so it has room.
            let _ = send.try_send(wrap_action(Action::Hello(hello)));
            ReceiverStream::new(receive)
        });
        let stream = client.work(request).await?;
        Ok::<_, Status>(Response::new((send, stream.into_inner())))
    };
    cluster.open_stream(hello.clone(), work).await
}
