//! Visitors that start and leave chats. Each chat takes two durable commands, regardless of agents.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tonic::Status;
use tonic::transport::Channel;

use crate::clients::BenchClient;
use crate::cluster::QUEUE;

/// Bytes of the first message.
pub const TOPIC_BYTES: usize = 100;

/// A client that alternates between starting and leaving a chat.
pub struct BenchVisitor {
    service: VisitorServiceClient<Channel>,
    name: String,
    sequence: u64,
    chat: Option<String>,
    topic: String,
}

impl BenchVisitor {
    /// Creates a visitor with first messages of `topic_bytes` bytes.
    pub fn new(channel: Channel, name: String, topic_bytes: usize) -> Self {
        Self {
            service: VisitorServiceClient::new(channel),
            name,
            sequence: 0,
            chat: None,
            topic: "x".repeat(topic_bytes),
        }
    }

    /// Creates one visitor per connection.
    pub fn each(channels: Vec<Channel>, topic_bytes: usize) -> Vec<Self> {
        channels
            .into_iter()
            .enumerate()
            .map(|(n, channel)| Self::new(channel, format!("visitor{n}"), topic_bytes))
            .collect()
    }

    fn request_id(&mut self) -> String {
        self.sequence += 1;
        format!("{}-{}", self.name, self.sequence)
    }
}

/// Builds a request that starts a chat.
pub fn start_chat_request(request_id: String, topic: String) -> api::StartChatRequest {
    api::StartChatRequest {
        visitor_id: request_id.clone(),
        request_id,
        queue_id: QUEUE.to_owned(),
        languages: vec!["en".to_owned()],
        topic,
        ..Default::default()
    }
}

/// Returns the status code's name, used to group failures.
pub fn failure_reason(status: &Status) -> String {
    format!("{:?}", status.code())
}

impl BenchClient for BenchVisitor {
    async fn run_operation(&mut self) -> Result<(), String> {
        let request_id = self.request_id();
        match self.chat.take() {
            None => {
                let request = start_chat_request(request_id, self.topic.clone());
                let started = self.service.start_chat(request).await;
                let chat = started
                    .map_err(|status| failure_reason(&status))?
                    .into_inner()
                    .chat;
                self.chat = chat.map(|chat| chat.chat_id);
            }
            Some(chat_id) => {
                let leave = api::LeaveChatRequest {
                    request_id,
                    chat_id,
                };
                let left = self.service.leave_chat(leave).await;
                left.map_err(|status| failure_reason(&status))?;
            }
        }
        Ok(())
    }
}
