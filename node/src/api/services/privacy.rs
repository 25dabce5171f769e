//! The privacy service: exports and erases the chats of a visitor.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_proto::livechat::v1::privacy_service_server::PrivacyService;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_routing::command::Command;
use meridian_routing::ids::ChatId;
use meridian_routing::limits::{AUDIT_BYTES_MAX, CHAT_ID_BYTES_MAX};
use meridian_routing::model::conversation::{EntryList, Person};
use meridian_routing::model::retention::{BACKUP_DAYS, ERASED_CHATS_MAX, LOG_DAYS, days_to_ms};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use super::files::FileHandler;
use super::{UnboxingStream, audit_actor, origin_of, principal_of, unbox_stream};
use crate::base::status::{invalid, not_found};
use crate::engine::convert::entry_view::entry_to_api;
use crate::engine::convert::view;
use crate::engine::driver::{Driver, WriteOrigin};
use crate::engine::history::HistoryReader;
use crate::engine::prepare::prepare_command;

/// Entries in one part of an export. The longest ones still fit into a gRPC message.
const PART_ENTRIES: u32 = 100;
const ERASED_PAGE_CHATS: usize = 10_000;
/// Chat ids that fit into one audit record of an export.
const AUDITED_CHATS_MAX: usize = AUDIT_BYTES_MAX / CHAT_ID_BYTES_MAX - 1;

type ExportSender = mpsc::Sender<Box<Result<ExportedChat, Status>>>;

/// Implements `PrivacyService` for operators.
#[derive(Clone)]
pub struct PrivacyHandler {
    driver: Arc<Driver>,
    history: HistoryReader,
    files: Arc<FileHandler>,
}

impl PrivacyHandler {
    /// Creates the service.
    pub fn new(driver: Arc<Driver>, history: HistoryReader, files: Arc<FileHandler>) -> Self {
        Self {
            driver,
            history,
            files,
        }
    }

    /// Returns the selected chats and their visitor. An erased chat selects nothing.
    async fn select_chats(
        &self,
        visitor: String,
        chat: ChatId,
    ) -> Result<(Vec<ChatId>, String), Status> {
        if visitor.is_empty() == chat.as_str().is_empty() {
            return Err(invalid("visitor_id", "give either visitor_id or chat_id"));
        }
        self.driver.wait_linearizable().await?;
        if !visitor.is_empty() {
            // The state comes first, because chats move from there to the history.
            let mut ids: BTreeSet<ChatId> = {
                let state = self.driver.state();
                let own = state
                    .chats()
                    .values()
                    .filter(|c| c.visitor == visitor && c.assist.is_none());
                own.map(|chat| chat.id.clone()).collect()
            };
            ids.extend(self.history.list_closed_chats(&visitor).await?);
            return Ok((ids.into_iter().collect(), visitor));
        }
        match self.history.find_chat(&chat).await? {
            Some(found) => Ok((vec![chat], found.visitor.clone())),
            None if self.history.is_erased(&chat).await? => Ok((Vec::new(), visitor)),
            None => Err(not_found("chat_id", "chat", chat.as_str())),
        }
    }

    async fn write_audited(
        &self,
        actor: &str,
        origin: &WriteOrigin,
        command: Command,
    ) -> Result<(), Status> {
        let id = self.driver.new_id().into();
        let command = prepare_command(self.driver.replica(), command);
        self.driver
            .write(id, actor.to_owned(), origin.clone(), command)
            .await?;
        Ok(())
    }

    /// Sends the parts of `chats` until the client disconnects.
    async fn send_chats(&self, chats: Vec<ChatId>, send: &ExportSender) -> Result<(), Status> {
        let send_part = async |part| {
            send.send(Box::new(Ok(part)))
                .await
                .map_err(|_| Status::cancelled("the client has disconnected"))
        };
        let reader = Person::Supervisor(String::new());
        for id in chats {
            let Some(chat) = self.history.find_chat(&id).await? else {
                continue;
            };
            let events = chat.events.iter().map(|event| ChatEvent {
                candidates: Vec::new(),
                ..view::event_to_api(event)
            });
            let head = ExportedChat {
                chat: Some(view::chat_to_api(&self.driver.state(), &chat)),
                visitor_id: chat.visitor.clone(),
                rating: chat.rating,
                comment: chat.comment.clone(),
                events: events.collect(),
                ..Default::default()
            };
            send_part(head).await?;
            for list in [EntryList::Public, EntryList::Internal] {
                let newest = chat.conversation.newest_number(list);
                for first in (1..=newest).step_by(PART_ENTRIES as usize) {
                    let numbers = first..=newest.min(first + PART_ENTRIES - 1);
                    let entries = self.history.read_entries(&id, list, numbers).await?;
                    let entries = entries
                        .into_iter()
                        .map(|entry| entry_to_api(entry, &reader))
                        .collect();
                    let mut part = ExportedChat::default();
                    match list {
                        EntryList::Public => part.messages = entries,
                        EntryList::Internal => part.notes = entries,
                    }
                    send_part(part).await?;
                }
            }
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl PrivacyService for PrivacyHandler {
    type ExportVisitorStream = UnboxingStream<Result<ExportedChat, Status>>;

    async fn export_visitor(
        &self,
        request: Request<ExportVisitorRequest>,
    ) -> Result<Response<Self::ExportVisitorStream>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let actor = audit_actor(&principal, request.actor)?;
        let (chats, _) = self
            .select_chats(request.visitor_id, request.chat_id.into())
            .await?;
        for some in chats.chunks(AUDITED_CHATS_MAX) {
            let ids: Vec<&str> = some.iter().map(ChatId::as_str).collect();
            let what = format!("exported chat {}", ids.join(", "));
            self.write_audited(&actor, &origin, Command::Record { what })
                .await?;
        }
        let (send, receive) = mpsc::channel(1);
        let handler = self.clone();
        tokio::spawn(async move {
            if let Err(error) = handler.send_chats(chats, &send).await {
                // The client may have disconnected.
                let _ = send.send(Box::new(Err(error))).await;
            }
        });
        Ok(Response::new(unbox_stream(receive)))
    }

    async fn erase_visitor(
        &self,
        request: Request<EraseVisitorRequest>,
    ) -> Result<Response<EraseVisitorResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let actor = audit_actor(&principal, request.actor)?;
        let (chats, visitor) = self
            .select_chats(request.visitor_id, request.chat_id.into())
            .await?;
        for some in chats.chunks(ERASED_CHATS_MAX) {
            let command = Command::EraseChats {
                chats: some.to_vec(),
                visitors: vec![visitor.clone()],
            };
            self.write_audited(&actor, &origin, command).await?;
        }
        self.files.delete_erased_files(&chats).await;
        let nodes_clean_ms = self.driver.now() + days_to_ms(LOG_DAYS);
        Ok(Response::new(EraseVisitorResponse {
            chat_ids: chats.into_iter().map(String::from).collect(),
            nodes_clean_at: to_timestamp(nodes_clean_ms),
            // Until the nodes are clean, a backup of an earlier state can still copy the data.
            backups_clean_at: to_timestamp(nodes_clean_ms + days_to_ms(BACKUP_DAYS)),
        }))
    }

    async fn list_erased_chats(
        &self,
        request: Request<ListErasedChatsRequest>,
    ) -> Result<Response<ListErasedChatsResponse>, Status> {
        let after = ChatId::from(request.into_inner().after_chat_id);
        let ids = self
            .history
            .list_erased_chats(&after, ERASED_PAGE_CHATS)
            .await?;
        Ok(Response::new(ListErasedChatsResponse {
            chat_ids: ids.into_iter().map(String::from).collect(),
        }))
    }
}
