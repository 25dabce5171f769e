//! The privacy service: exports and erases the chats of a visitor.

mod correspondent;
mod shared_chats;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use meridian_admission::registry::Registry;
use meridian_admission::request::{audit_actor, origin_of, principal_of};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId, ContactId};
use meridian_core::limits::{AUDIT_BYTES_MAX, CHAT_ID_BYTES_MAX};
use meridian_core::model::conversation::{EntryList, Person};
use meridian_core::model::retention::{BACKUP_DAYS, ERASED_CHATS_MAX, LOG_DAYS};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::contact::{contact_to_api, visitor_details_to_api};
use meridian_engine::convert::email::ignored_email_to_api;
use meridian_engine::convert::entry_view::entry_to_api;
use meridian_engine::convert::quality::answer_to_api;
use meridian_engine::convert::view;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_identity::address::normalize_address;
use meridian_identity::contact_id::{key_namespace, widget_namespace};
use meridian_identity::credentials::AccessRole;
use meridian_integrations::Integrations;
use meridian_integrations::attachment_store::AttachmentStore;
use meridian_proto::livechat::v1::privacy_service_server::{PrivacyService, PrivacyServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{invalid, not_found};
use meridian_rpc::unboxing::{UnboxingStream, unbox_stream};
use meridian_runtime::spawn_task;
use meridian_time::Millis;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use self::shared_chats::SharedExport;
use crate::losses::ErasureCounts;

/// Entries in one part of an export. The longest ones still fit into a gRPC message.
const PART_ENTRIES: u32 = 100;
const ERASED_PAGE_CHATS: usize = 10_000;
/// Chat ids that fit into one audit record of an export.
const AUDITED_CHATS_MAX: usize = AUDIT_BYTES_MAX / CHAT_ID_BYTES_MAX - 1;

type ExportSender = mpsc::Sender<Box<Result<ExportedChat, Status>>>;

/// Selected chats, each with its contact id.
type ChatSelection = BTreeMap<ChatId, Option<ContactId>>;

/// The addresses by which a chat is selected.
#[derive(Clone, Copy, PartialEq)]
enum AddressMatch {
    /// Only its present one. The owner of a mistyped address must not get the chat in an export.
    Present,
    /// Also its former ones, and those of its transcripts.
    Any,
}

/// Serves `PrivacyService`.
pub(super) fn install(context: &NodeContext, integrations: &Integrations, registry: &mut Registry) {
    let handler = PrivacyHandler {
        driver: context.driver.clone(),
        attachments: integrations.attachments.clone(),
    };
    registry.add_service(PrivacyServiceServer::new(handler));
}

/// Implements `PrivacyService` for operators.
#[derive(Clone)]
pub struct PrivacyHandler {
    driver: Arc<Driver>,
    attachments: Option<Arc<AttachmentStore>>,
}

impl PrivacyHandler {
    /// Returns the chats that one of the three fields selects. An erased chat selects nothing.
    async fn select_chats(
        &self,
        visitor: &str,
        email: &str,
        chat: &str,
        matching: AddressMatch,
    ) -> Result<ChatSelection, Status> {
        let given = [visitor, email, chat].into_iter().filter(|f| !f.is_empty());
        if given.count() != 1 {
            let problem = "give exactly one of visitor_id, email and chat_id";
            return Err(invalid("visitor_id", problem));
        }

        self.driver.wait_linearizable().await?;
        if !email.is_empty() {
            return self.select_by_address(email, matching).await;
        }
        if !visitor.is_empty() {
            let chats = self.select_by_contact(&visitor.into()).await?;
            if chats.is_empty() {
                self.check_namespaces(visitor).await?;
            }
            return Ok(chats);
        }

        let id = ChatId::from(chat);
        match self.driver.history().find_chat(&id).await? {
            Some(found) => Ok([(id, found.visitor.clone())].into()),
            None if self.driver.history().is_erased(&id).await? => Ok(ChatSelection::new()),
            None => Err(not_found("chat_id", "chat", chat)),
        }
    }

    /// Returns the records of the emails from an address that reached no chat.
    fn export_ignored_emails(&self, email: &str) -> Vec<IgnoredEmail> {
        let address = normalize_address(email);
        let state = self.driver.state();

        let mut exported = Vec::new();
        for record in state.ignored_emails().values() {
            let held = record.held.as_deref();
            let is_own = record.from == address || held.is_some_and(|held| held.address == address);
            if is_own && !address.is_empty() {
                let text = held.map(|held| format!("{}\n\n{}", held.text, held.quoted_text));
                exported.push(IgnoredEmail {
                    text: text.unwrap_or_default().trim_end().to_owned(),
                    ..ignored_email_to_api(record)
                });
            }
        }
        exported
    }

    /// Returns the ids of the records of a person's emails that reached no chat.
    ///
    /// The person is known by `email`, and by the addresses of their chats if that is empty.
    async fn select_ignored_emails(
        &self,
        email: &str,
        chats: &[ChatId],
    ) -> Result<Vec<String>, Status> {
        let mut addresses = BTreeSet::from([normalize_address(email)]);
        if email.is_empty() {
            for id in chats {
                if let Some(chat) = self.driver.history().find_chat(id).await? {
                    addresses.extend(chat.list_addresses().map(|own| normalize_address(own)));
                }
            }
        }
        addresses.remove("");

        let mut records = self.driver.state().ignored_emails().clone();
        records.retain(|_, record| record.addresses().any(|named| addresses.contains(named)));
        Ok(records.into_keys().collect())
    }

    /// Deletes the records of a person's emails that reached no chat, and returns their number.
    async fn erase_ignored_emails(&self, email: &str, chats: &[ChatId]) -> Result<u32, Status> {
        let ids = self.select_ignored_emails(email, chats).await?;
        let commands = ids
            .clone()
            .into_iter()
            .map(|id| Command::SetIgnoredEmail { id, email: None });
        let erased =
            try_join_all(commands.map(|command| self.driver.write_as_node(command))).await?;

        if let Some(store) = &self.attachments {
            for id in ids {
                store.sweep_chat(&ChatId::from(id)).await;
            }
        }
        Ok(u32::try_from(erased.len()).unwrap_or(u32::MAX))
    }

    async fn select_by_contact(&self, contact: &ContactId) -> Result<ChatSelection, Status> {
        // The state comes first, because chats move from there to the history.
        let mut ids: Vec<ChatId> = {
            let state = self.driver.state();
            let own = state.chats_of_contact(Some(contact));
            // A block names the contact, and may outlive its chat.
            let blocks = state.blocks().iter();
            let blocks = blocks.filter(|(_, block)| block.target.visitor.as_ref() == Some(contact));
            let ids = own.map(|chat| &chat.id).chain(blocks.map(|(id, _)| id));
            ids.cloned().collect()
        };
        ids.extend(self.driver.history().list_closed_chats(contact).await?);

        Ok(ids
            .into_iter()
            .map(|id| (id, Some(contact.clone())))
            .collect())
    }

    /// Selects the chats with an address. Only a verified one leads to its contact's other chats,
    /// because anybody can type any address.
    async fn select_by_address(
        &self,
        email: &str,
        matching: AddressMatch,
    ) -> Result<ChatSelection, Status> {
        let address = normalize_address(email);
        if !address.contains('@') {
            let problem = "is not valid; give one address, such as ana@example.com";
            return Err(invalid("email", problem));
        }

        let has_address = |email: &str| !email.is_empty() && normalize_address(email) == address;
        let mut ids: BTreeSet<ChatId> = {
            let state = self.driver.state();
            let chats = state.chats().values();
            let own =
                chats.filter(|c| c.assist.is_none() && c.list_addresses().any(|a| has_address(a)));
            own.map(|chat| chat.id.clone()).collect()
        };
        let history = self.driver.history();
        ids.extend(history.list_chats_by_address(&address).await?);

        let mut selection = ChatSelection::new();
        let mut verified = BTreeSet::new();
        for id in ids {
            let Some(chat) = history.find_chat(&id).await? else {
                continue;
            };

            let is_present = has_address(&chat.details.email);
            if is_present && chat.details.email_verified {
                verified.extend(chat.visitor.clone());
            }
            if is_present || matching == AddressMatch::Any {
                selection.insert(id, chat.visitor.clone());
            }
        }
        for contact in verified {
            selection.extend(self.select_by_contact(&contact).await?);
        }
        Ok(selection)
    }

    /// Rejects an id that lacks its namespace. It never guesses, because two websites may give one
    /// id to two people.
    async fn check_namespaces(&self, id: &str) -> Result<(), Status> {
        let namespaces: BTreeSet<String> = {
            let state = self.driver.state();
            let keys = state.keyring().api_keys().values();
            let keys = keys.filter(|key| key.role == AccessRole::Visitor.as_str());
            let widgets = state.workspace().widgets.iter().map(widget_namespace);
            widgets.chain(keys.map(key_namespace)).collect()
        };

        let mut known = Vec::new();
        for namespace in namespaces {
            let contact = ContactId::new(&namespace, id);
            if !self.select_by_contact(&contact).await?.is_empty() {
                known.push(contact.to_string());
            }
        }
        if known.is_empty() {
            return Ok(());
        }

        let problem = format!("lacks its namespace; give {}", known.join(" or "));
        Err(invalid("visitor_id", &problem))
    }

    async fn write_audited(
        &self,
        actor: &Actor,
        origin: &WriteOrigin,
        command: Command,
    ) -> Result<(), Status> {
        let id = self.driver.new_id().into();
        self.driver
            .write(id, actor.clone(), origin.clone(), command)
            .await?;
        Ok(())
    }

    /// Sends the parts of `chats`, `shared` and `ignored_emails`, until the client disconnects.
    async fn send_chats(
        &self,
        chats: Vec<ChatId>,
        shared: SharedExport,
        ignored_emails: Vec<IgnoredEmail>,
        send: &ExportSender,
    ) -> Result<(), Status> {
        let send_part = async |part| {
            send.send(Box::new(Ok(part)))
                .await
                .map_err(|_| Status::cancelled("the client has disconnected"))
        };
        let reader = Person::Supervisor(Actor::default());
        for id in chats {
            let Some(chat) = self.driver.history().find_chat(&id).await? else {
                continue;
            };
            let events = chat.events.iter().map(|event| ChatEvent {
                candidates: Vec::new(),
                ..view::event_to_api(event)
            });
            let details = &chat.details;
            let is_edited = details.unedited_name.is_some() || details.unedited_phone.is_some();
            let head = ExportedChat {
                chat: Some(view::chat_to_api(&self.driver.state(), &chat)),
                contact: Some(contact_to_api(&chat)),
                unedited_details: visitor_details_to_api(details).filter(|_| is_edited),
                rating: chat.rating.map_or(0, u32::from),
                comment: chat.comment.clone(),
                survey_answer: answer_to_api(&chat),
                events: events.collect(),
                ..Default::default()
            };
            send_part(head).await?;
            for list in [EntryList::Public, EntryList::Internal] {
                let newest = chat.conversation.newest_number(list);
                for first in (1..=newest).step_by(PART_ENTRIES as usize) {
                    let numbers = first..=newest.min(first + PART_ENTRIES - 1);
                    let history = self.driver.history();
                    let entries = history.read_entries(&id, list, numbers).await?;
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

        for (_, parts) in shared {
            for part in parts {
                send_part(part).await?;
            }
        }
        if !ignored_emails.is_empty() {
            let part = ExportedChat {
                ignored_emails,
                ..Default::default()
            };
            send_part(part).await?;
        }
        Ok(())
    }
}

impl PrivacyService for PrivacyHandler {
    type ExportVisitorStream = UnboxingStream<Result<ExportedChat, Status>>;

    async fn export_visitor(
        &self,
        request: Request<ExportVisitorRequest>,
    ) -> Result<Response<Self::ExportVisitorStream>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let actor = audit_actor(&principal, request.actor)?;
        let selection = self
            .select_chats(
                &request.visitor_id,
                &request.email,
                &request.chat_id,
                AddressMatch::Present,
            )
            .await?;
        let shared = self.export_shared_chats(&request.email, &selection).await?;
        let chats: Vec<ChatId> = selection.into_keys().collect();
        let mut audited = chats.clone();
        audited.extend(shared.iter().map(|(id, _)| id.clone()));
        for some in audited.chunks(AUDITED_CHATS_MAX) {
            let ids: Vec<&str> = some.iter().map(ChatId::as_str).collect();
            let what = format!("exported chat {}", ids.join(", "));
            self.write_audited(&actor, &origin, Command::Record { what })
                .await?;
        }
        let ignored = self.export_ignored_emails(&request.email);
        if !ignored.is_empty() {
            let what = "exported a person's ignored email".to_owned();
            self.write_audited(&actor, &origin, Command::Record { what })
                .await?;
        }

        let (send, receive) = mpsc::channel(1);
        let handler = self.clone();
        spawn_task(async move {
            if let Err(error) = handler.send_chats(chats, shared, ignored, &send).await {
                // The client may have disconnected.
                let _ = send.send(Box::new(Err(error))).await;
            }
        });
        Ok(Response::new(unbox_stream(receive)))
    }

    async fn preview_erasure(
        &self,
        request: Request<EraseVisitorRequest>,
    ) -> Result<Response<PreviewErasureResponse>, Status> {
        let request = request.into_inner();
        let email = &request.email;
        let selection = self
            .select_chats(
                &request.visitor_id,
                email,
                &request.chat_id,
                AddressMatch::Any,
            )
            .await?;
        let chats: Vec<ChatId> = selection.keys().cloned().collect();
        let open_chats = {
            let state = self.driver.state();
            let known = chats.iter().filter_map(|id| state.chats().get(id));
            known.filter(|chat| !chat.has_ended()).count()
        };

        let counts = ErasureCounts {
            chats: chats.len(),
            open_chats,
            shared_chats: self.select_redacted_chats(email, &selection).await?.len(),
            ignored_emails: self.select_ignored_emails(email, &chats).await?.len(),
        };
        Ok(Response::new(PreviewErasureResponse {
            losses: counts.list_losses(),
        }))
    }

    async fn erase_visitor(
        &self,
        request: Request<EraseVisitorRequest>,
    ) -> Result<Response<EraseVisitorResponse>, Status> {
        let (origin, principal) = (origin_of(&request), principal_of(&request));
        let request = request.into_inner();
        let actor = audit_actor(&principal, request.actor)?;
        let selection = self
            .select_chats(
                &request.visitor_id,
                &request.email,
                &request.chat_id,
                AddressMatch::Any,
            )
            .await?;
        let chats: Vec<ChatId> = selection.keys().cloned().collect();
        // This comes first, because only the chats lead a retry to the addresses.
        let ignored_email_count = self.erase_ignored_emails(&request.email, &chats).await?;
        for some in chats.chunks(ERASED_CHATS_MAX) {
            let visitors: BTreeSet<_> =
                some.iter().filter_map(|id| selection[id].clone()).collect();
            let mut tickets = Vec::new();
            for id in some {
                let chat = self.driver.history().find_chat(id).await?;
                tickets.extend(chat.and_then(|chat| chat.to_erased_ticket()));
            }

            let command = Command::EraseChats {
                tickets,
                chats: some.to_vec(),
                visitors: visitors.into_iter().collect(),
            };
            self.write_audited(&actor, &origin, command).await?;
        }
        // The attachments must not wait for the next sweep.
        if let Some(store) = &self.attachments {
            for chat in &chats {
                store.sweep_chat(chat).await;
            }
        }
        let redacted = self
            .redact_shared_chats(&request.email, &selection, &actor, &origin)
            .await?;

        let nodes_clean_ms = self.driver.now() + Millis::from_days(LOG_DAYS);
        Ok(Response::new(EraseVisitorResponse {
            chat_ids: chats.into_iter().map(String::from).collect(),
            redacted_chat_ids: redacted.into_iter().map(String::from).collect(),
            ignored_email_count,
            nodes_clean_at: to_timestamp(nodes_clean_ms),
            // Until the nodes are clean, a backup of an earlier state can still copy the data.
            backups_clean_at: to_timestamp(nodes_clean_ms + Millis::from_days(BACKUP_DAYS)),
        }))
    }

    async fn list_erased_chats(
        &self,
        request: Request<ListErasedChatsRequest>,
    ) -> Result<Response<ListErasedChatsResponse>, Status> {
        let after = ChatId::from(request.into_inner().after_chat_id);
        let history = self.driver.history();
        let ids = history.list_erased_chats(&after, ERASED_PAGE_CHATS).await?;
        Ok(Response::new(ListErasedChatsResponse {
            chat_ids: ids.into_iter().map(String::from).collect(),
        }))
    }
}
