//! A visitor's side of a chat.

use std::collections::VecDeque;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;

use crate::client::{Client, generate_request_id};
use crate::error::ClientError;
use crate::follower::{ConversationFollower, FollowOptions};
use crate::participant::{ChatParticipant, EntryList};
use crate::sender::MessageSender;

/// A visitor in one chat, from [`Client::start_chat`]. Dropping it leaves the chat open.
pub struct Visitor {
    chat: api::VisitorChat,
    sender: MessageSender,
    follower: ConversationFollower,
    unread: VecDeque<api::ConversationEntry>,
}

impl Client {
    /// Starts a chat. The request needs a `queue_id`, and its `topic` is the first message. An
    /// empty `request_id` is filled in.
    ///
    /// # Errors
    /// The cluster rejects the request, for example with `NOT_FOUND` for an unknown queue.
    pub async fn start_chat(
        &self,
        mut request: api::StartChatRequest,
    ) -> Result<Visitor, ClientError> {
        if request.request_id.is_empty() {
            request.request_id = generate_request_id();
        }
        let started = self.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).start_chat(request).await
        });
        let started = started.await?;

        // Only the chat's token lets a visitor without a key return to their chat.
        let mut nodes = self.copy_rotation();
        if !nodes.has_authorization()
            && !started.token.is_empty()
            && let Ok(header) = format!("Bearer {}", started.token).parse()
        {
            nodes = nodes.with_authorization(header);
        }

        let chat = started.chat.unwrap_or_default();
        let participant = ChatParticipant::new(nodes, &chat.chat_id, None);
        Ok(Visitor {
            chat,
            sender: MessageSender::new(participant.clone(), &generate_request_id()),
            follower: ConversationFollower::new(participant, FollowOptions::default()),
            unread: VecDeque::new(),
        })
    }
}

impl Visitor {
    /// Returns the chat's id.
    pub fn chat_id(&self) -> &str {
        &self.chat.chat_id
    }

    /// Returns the chat's phase, place in line and agent, as [`Self::next_message`] last saw them.
    pub fn chat(&self) -> &api::VisitorChat {
        &self.chat
    }

    /// Sends a message, which is stored once. Returns its number in the conversation.
    ///
    /// # Errors
    /// The cluster rejects the message, for example with `CHAT_CLOSED`.
    pub async fn send(&mut self, text: &str) -> Result<u32, ClientError> {
        Ok(self.sender.send_text(EntryList::Public, text).await?)
    }

    /// Waits for the next message of the staff or a bot, and returns each once and in order.
    /// Returns `None` once the chat has closed. Cancel safe.
    ///
    /// # Errors
    /// The visitor has lost access to the chat, or the cluster was restored from a backup.
    pub async fn next_message(&mut self) -> Result<Option<api::ConversationEntry>, ClientError> {
        while self.unread.is_empty() {
            let Some(update) = self.follower.next_update().await? else {
                break;
            };
            if let Some(chat) = update.chat {
                self.chat = chat;
            }

            let entries = update.messages.entries.into_iter();
            self.unread.extend(entries.filter(|entry| {
                find_message_author(entry).is_some_and(|role| role != api::AuthorRole::Visitor)
            }));
        }
        Ok(self.unread.pop_front())
    }

    /// Leaves the chat for good.
    ///
    /// # Errors
    /// [`ClientError::Rejected`] or [`ClientError::Unavailable`].
    pub async fn leave(mut self) -> Result<(), ClientError> {
        let request = api::LeaveChatRequest {
            request_id: generate_request_id(),
            chat_id: self.chat.chat_id.clone(),
        };
        let nodes = &mut self.sender.participant.nodes;
        let left = nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).leave_chat(request).await
        });
        left.await?;
        Ok(())
    }
}

/// Returns the role of a message's author, or `None` for a removed message or another entry.
pub(crate) fn find_message_author(entry: &api::ConversationEntry) -> Option<api::AuthorRole> {
    let is_message = entry.kind() == api::EntryKind::Message && !entry.removed;
    is_message.then_some(entry.author.as_ref()?.role())
}
