//! The session of `meridian agents work`.

mod state;
mod stream;

use std::collections::VecDeque;

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use tokio::time::{Instant, sleep_until};

pub use self::state::AgentConsole;
use self::stream::AgentSessionStream;
use crate::commands::Context;
use crate::error::CliError;

/// A running session. It applies events to its [`AgentConsole`], and sends the resulting actions.
pub struct AgentSession<'a> {
    stream: AgentSessionStream<'a>,
    console: AgentConsole,
    /// Actions wait here while the stream reconnects.
    unsent: VecDeque<Action>,
}

impl<'a> AgentSession<'a> {
    /// Opens a new session. It replaces the agent's previous one and inherits its chats.
    pub async fn sign_on(
        context: &'a Context,
        console: AgentConsole,
        grace_ms: u32,
    ) -> Result<Self, CliError> {
        let stream = AgentSessionStream::sign_on(context, &console.agent_id, grace_ms).await?;

        Ok(Self {
            stream,
            console,
            unsent: VecDeque::new(),
        })
    }

    /// Runs the session until its next event, and applies that event. Cancel safe.
    pub async fn next_event(&mut self) -> Result<Event, CliError> {
        loop {
            self.send_unsent().await;

            let next_end = self.console.next_end();
            let event = tokio::select! {
                event = self.stream.next_event() => Some(event?),
                // If no chat is due, this branch is disabled and the instant is unused.
                () = sleep_until(next_end.unwrap_or_else(Instant::now)), if next_end.is_some() => None,
            };

            self.unsent.extend(match &event {
                Some(event) => self.console.handle_event(event, Instant::now()),
                None => self.console.end_due_chats(Instant::now()),
            });
            if let Some(event) = event {
                return Ok(event);
            }
        }
    }

    async fn send_unsent(&mut self) {
        // An action leaves the queue only after it is sent, because the caller may be cancelled.
        while self.stream.is_connected()
            && let Some(action) = self.unsent.front()
        {
            self.stream.send_action(action.clone()).await;
            self.unsent.pop_front();
        }
    }

    /// True unless the session is waiting for a new stream.
    pub fn is_connected(&self) -> bool {
        self.stream.is_connected()
    }

    /// Signs off, which returns open chats to their queues.
    pub async fn sign_off(self) {
        self.stream.sign_off().await;
    }
}
