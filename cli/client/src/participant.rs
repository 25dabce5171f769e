//! One person's access to one conversation.

use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::time::to_duration;
use tokio::sync::watch;
use tonic::Status;
use tonic::transport::Channel;

use crate::rotation::{NodeRotation, Transport};

/// The largest page that a node returns.
const PAGE_SIZE_MAX: u32 = 200;

/// One of a chat's two lists of entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryList {
    /// Messages, which every participant sees.
    Public,
    /// Notes, which only human staff see.
    Internal,
}

/// A visitor or staff member in one chat.
///
/// Clones share the newest numbers from all responses. A follower uses them to detect a stalled
/// stream.
#[derive(Clone)]
pub struct ChatParticipant<C = Channel> {
    /// The nodes to call.
    pub nodes: NodeRotation<C>,
    /// The staff member, or `None` for the visitor. Update the epoch after each `welcome`.
    pub staff: Option<api::StaffMember>,
    pub(crate) chat_id: String,
    /// The newest known numbers, indexed by [`EntryList`].
    pub(crate) newest: watch::Sender<[u32; 2]>,
}

impl<C: Transport> ChatParticipant<C> {
    /// Creates a participant. `staff` is `None` for the visitor.
    pub fn new(nodes: NodeRotation<C>, chat_id: &str, staff: Option<api::StaffMember>) -> Self {
        Self {
            nodes,
            staff,
            chat_id: chat_id.to_owned(),
            newest: watch::Sender::default(),
        }
    }

    /// Returns the chat id.
    pub fn chat_id(&self) -> &str {
        &self.chat_id
    }

    pub(crate) fn record_newest(&self, list: EntryList, number: u32) {
        self.newest
            .send_modify(|newest| newest[list as usize] = number.max(newest[list as usize]));
    }

    /// Returns all entries between two numbers, oldest first. A `before` of 0 means no upper bound.
    ///
    /// # Errors
    /// A node rejects the read.
    pub async fn list_entries(
        &mut self,
        list: EntryList,
        after: u32,
        mut before: u32,
    ) -> Result<Vec<api::ConversationEntry>, Status> {
        let mut pages = Vec::new();
        while before == 0 || before - 1 > after {
            let request = api::ListEntriesRequest {
                chat_id: self.chat_id.clone(),
                staff: self.staff.clone(),
                before_number: before,
                page_size: PAGE_SIZE_MAX,
            };
            let page = self.nodes.call(request, |channel, request| async move {
                let mut client = ConversationServiceClient::new(channel);
                match list {
                    EntryList::Public => client.list_messages(request).await,
                    EntryList::Internal => client.list_notes(request).await,
                }
            });
            let page = page.await?;
            self.record_newest(list, page.newest_number);
            let known = self.newest.borrow()[list as usize];
            if page.newest_number < known.min(before.checked_sub(1).unwrap_or(known)) {
                // This replica lags behind an earlier response.
                self.nodes.fail_over().await;
                continue;
            }
            match page.entries.first() {
                Some(first) if before == 0 || first.number < before => before = first.number.max(1),
                _ => break,
            }
            pages.push(page.entries);
        }
        let entries = pages.into_iter().rev().flatten();
        Ok(entries.filter(|entry| entry.number > after).collect())
    }

    /// Removes the content of a message or note.
    ///
    /// # Errors
    /// The cluster rejects the removal.
    pub async fn remove_message(&mut self, list: EntryList, number: u32) -> Result<(), Status> {
        let request = api::RemoveMessageRequest {
            chat_id: self.chat_id.clone(),
            staff: self.staff.clone(),
            number,
            internal: list == EntryList::Internal,
        };
        let response = self.nodes.call(request, |channel, request| async move {
            ConversationServiceClient::new(channel)
                .remove_message(request)
                .await
        });
        let newest = response.await?.newest_number;
        self.record_newest(list, newest);
        Ok(())
    }

    /// Marks the public entries up to `number` as read.
    ///
    /// # Errors
    /// The cluster rejects the mark.
    pub async fn mark_read(&mut self, number: u32) -> Result<(), Status> {
        let request = api::MarkReadRequest {
            chat_id: self.chat_id.clone(),
            staff: self.staff.clone(),
            number,
        };
        let response = self.nodes.call(request, |channel, request| async move {
            ConversationServiceClient::new(channel)
                .mark_read(request)
                .await
        });
        let newest = response.await?.newest_number;
        self.record_newest(EntryList::Public, newest);
        Ok(())
    }

    /// Shows the participant as typing. Tries once, because a late indicator misleads.
    ///
    /// The indicator lasts for `duration`, or for the node's default. Zero ends it now.
    ///
    /// # Errors
    /// The attempt failed.
    pub async fn set_typing(
        &mut self,
        list: EntryList,
        duration: Option<Duration>,
    ) -> Result<(), Status> {
        let request = api::SetTypingRequest {
            duration: duration.and_then(|length| to_duration(length.as_millis() as u64)),
            chat_id: self.chat_id.clone(),
            staff: self.staff.clone(),
            internal: list == EntryList::Internal,
        };
        let response = self
            .nodes
            .call_once(request, |channel, request| async move {
                ConversationServiceClient::new(channel)
                    .set_typing(request)
                    .await
            });
        let newest = response.await?.newest_number;
        self.record_newest(EntryList::Public, newest);
        Ok(())
    }
}
