//! Sends messages so that retries are stored once.

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use tonic::Status;
use tonic::transport::Channel;

use crate::participant::{ChatParticipant, EntryList};
use crate::rotation::Transport;

/// Numbers one page's messages, with one call in flight.
///
/// A rejected or cancelled call may have been stored by one of its attempts. The next call
/// therefore uses a new sender id, so that the cluster cannot mistake it for a retry.
pub struct MessageSender<C = Channel> {
    /// The author of the messages.
    pub participant: ChatParticipant<C>,
    base_id: String,
    /// The number of sender ids given up.
    restarts: u32,
    last_request: api::SendMessagesRequest,
    acknowledged: bool,
}

impl<C: Transport> MessageSender<C> {
    /// Creates a sender. `sender_id` must be new for this person and chat, and at most 50 bytes.
    pub fn new(participant: ChatParticipant<C>, sender_id: &str) -> Self {
        Self {
            last_request: api::SendMessagesRequest {
                chat_id: participant.chat_id.clone(),
                sender_id: sender_id.to_owned(),
                first_sequence: 1,
                ..Default::default()
            },
            participant,
            base_id: sender_id.to_owned(),
            restarts: 0,
            acknowledged: true,
        }
    }

    /// Sends one text and returns its entry number.
    ///
    /// # Errors
    /// The cluster rejects the message.
    pub async fn send_text(&mut self, list: EntryList, text: &str) -> Result<u32, Status> {
        let message = api::OutgoingMessage {
            text: text.to_owned(),
            ..Default::default()
        };
        Ok(self.send_messages(list, vec![message]).await?.last_number)
    }

    /// Sends up to 20 messages in one call.
    ///
    /// # Errors
    /// The cluster rejects the messages.
    pub async fn send_messages(
        &mut self,
        list: EntryList,
        messages: Vec<api::OutgoingMessage>,
    ) -> Result<api::SendMessagesResponse, Status> {
        let request = &mut self.last_request;
        if std::mem::take(&mut self.acknowledged) {
            request.first_sequence += request.messages.len() as u32;
        } else {
            self.restarts += 1;
            request.sender_id = format!("{}-{}", self.base_id, self.restarts);
            request.first_sequence = 1;
        }
        request.messages = messages;
        request.internal = list == EntryList::Internal;
        self.repeat_last().await
    }

    /// Sends the last call again, for example after a cancellation or with a new epoch.
    ///
    /// # Errors
    /// The cluster rejects the messages.
    pub async fn repeat_last(&mut self) -> Result<api::SendMessagesResponse, Status> {
        let request = api::SendMessagesRequest {
            staff: self.participant.staff.clone(),
            ..self.last_request.clone()
        };
        let list = match request.internal {
            true => EntryList::Internal,
            false => EntryList::Public,
        };
        let response = self
            .participant
            .nodes
            .call(request, |channel, request| async move {
                ConversationServiceClient::new(channel)
                    .send_messages(request)
                    .await
            });
        let response = response.await?;
        self.acknowledged = true;
        self.participant.record_newest(list, response.newest_number);
        Ok(response)
    }
}
