//! Follows the state of a visitor's chat, without its conversation.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::rotation::{NodeRotation, Transport};

/// Watches a chat, and moves to another node if the stream breaks.
pub struct ChatWatcher<C = Channel> {
    nodes: NodeRotation<C>,
    request: api::WatchChatRequest,
    stream: Option<Streaming<api::VisitorChat>>,
}

impl<C: Transport> ChatWatcher<C> {
    /// Creates a watcher, which connects on first use.
    pub fn new(nodes: NodeRotation<C>, chat_id: &str) -> Self {
        let chat_id = chat_id.to_owned();
        Self {
            nodes,
            request: api::WatchChatRequest { chat_id },
            stream: None,
        }
    }

    /// Returns the chat's next state. A new stream repeats the current state. Cancel safe.
    ///
    /// # Errors
    /// A node rejects the watch.
    pub async fn next_state(&mut self) -> Result<api::VisitorChat, Status> {
        loop {
            if let Some(stream) = &mut self.stream {
                if let Ok(Some(chat)) = stream.message().await {
                    return Ok(chat);
                }
                self.stream = None;
                self.nodes.fail_over().await;
            }
            let opened = self
                .nodes
                .call(self.request.clone(), |channel, request| async move {
                    VisitorServiceClient::new(channel).watch_chat(request).await
                });
            self.stream = Some(opened.await?);
        }
    }
}
