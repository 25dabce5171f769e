//! The contact service: the staff reads, edits and blocks the contact of a chat.

mod blocks;

use std::sync::Arc;

use meridian_admission::access::chats::authorize_staff_read;
use meridian_admission::registry::Registry;
use meridian_admission::request::{origin_of, principal_of, request_key};
use meridian_base::identity::format_actor;
use meridian_base::status::{not_found, reject_status};
use meridian_engine::contacts::input::{TypedDetails, merge_change};
use meridian_engine::contacts::{THREAD_CHATS_MAX, find_record, is_in_thread, list_chats};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::api::parse_tag;
use meridian_engine::convert::contact::contact_to_api;
use meridian_engine::driver::Driver;
use meridian_engine::history::HistoryReader;
use meridian_engine::prepare::prepare_command;
use meridian_engine::rewrite::rewrite_closed_chat;
use meridian_proto::livechat::v1::contact_service_server::{ContactService, ContactServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_routing::command::Command;
use meridian_routing::ids::ChatId;
use meridian_routing::model::contact::ContactChange;
use meridian_routing::state::Chat;
use tonic::{Request, Response, Status};

/// Serves `ContactService`.
pub(super) fn install(context: &NodeContext, registry: &mut Registry) {
    let handler = ContactHandler {
        driver: context.driver.clone(),
        history: context.history.clone(),
    };
    registry.add_service(ContactServiceServer::new(handler));
}

/// Implements `ContactService`.
pub struct ContactHandler {
    driver: Arc<Driver>,
    history: HistoryReader,
}

impl ContactHandler {
    /// Returns the chats whose copy an edit changes: the newest, and those that a link may open.
    async fn list_copies(&self, chat: &Arc<Chat>) -> Result<Vec<Arc<Chat>>, Status> {
        let chats = list_chats(&self.driver, &self.history, &chat.visitor, THREAD_CHATS_MAX);
        let mut chats = chats.await?.into_iter();

        let now = self.driver.now();
        let newest = chats.next().unwrap_or_else(|| chat.clone());
        let older = chats.filter(|chat| is_in_thread(chat, now));
        Ok([newest].into_iter().chain(older).collect())
    }

    async fn load_contact(&self, id: &ChatId) -> Result<Contact, Status> {
        let chat = self.history.find_chat(id).await?;
        let chat = chat.ok_or_else(|| not_found("chat_id", "chat", id.as_str()))?;

        let record = find_record(&self.driver, &self.history, chat).await?;
        Ok(contact_to_api(&record))
    }
}

fn parse_change(request: UpdateContactRequest) -> Result<ContactChange, Status> {
    let language = match request.language.as_deref() {
        None | Some("") => request.language.clone(),
        Some(text) => {
            let tag = parse_tag("language", text).map_err(|r| reject_status(&r))?;
            Some(tag.into())
        }
    };
    let typed = TypedDetails {
        name: request.name,
        email: request.email,
        phone: request.phone,
    };

    Ok(ContactChange {
        language,
        set_attributes: request.set_attributes,
        remove_attributes: request.remove_attributes,
        ..typed.parse("")?
    })
}

/// Rejects a change that would give a contact too many attributes.
fn check_change(change: &ContactChange, record: &Chat) -> Result<(), Status> {
    let mut profile = record.profile.clone();
    change.apply_to(&mut record.details.clone(), &mut profile);
    profile.validate().map_err(|r| reject_status(&r))
}

impl ContactService for ContactHandler {
    async fn get_contact(
        &self,
        request: Request<GetContactRequest>,
    ) -> Result<Response<GetContactResponse>, Status> {
        let principal = principal_of(&request);
        let request = request.into_inner();
        let chat = authorize_staff_read(
            &self.driver,
            &self.history,
            principal,
            request.staff,
            request.chat_id.into(),
        )
        .await?;

        Ok(Response::new(GetContactResponse {
            contact: Some(self.load_contact(&chat.id).await?),
        }))
    }

    async fn update_contact(
        &self,
        request: Request<UpdateContactRequest>,
    ) -> Result<Response<UpdateContactResponse>, Status> {
        let origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let key = request_key(&request.request_id, &request)?;
        let id = request.chat_id.as_str().into();
        let chat = authorize_staff_read(
            &self.driver,
            &self.history,
            principal,
            request.staff.clone(),
            id,
        )
        .await?;

        let copies = self.list_copies(&chat).await?;
        let (recent, evicted): (Vec<_>, Vec<_>) = {
            let state = self.driver.state();
            let ids = copies.iter().map(|copy| copy.id.clone());
            ids.partition(|id| state.chats().contains_key(id))
        };
        let command = Command::UpdateContact {
            chat: recent.first().unwrap_or(&chat.id).clone(),
            change: Box::new(parse_change(request)?),
            all_chats: true,
        };
        command.validate().map_err(|r| reject_status(&r))?;
        let prepared = prepare_command(self.driver.replica(), command.clone());
        let Command::UpdateContact { change, .. } = prepared.command().clone() else {
            return Err(Status::internal("preparing changed the command type"));
        };
        check_change(&change, &copies[0])?;

        if !recent.is_empty() {
            let actor = format_actor("contact", chat.id.as_str());
            self.driver.write(key, actor, origin, command).await?;
        }
        let edit = |copy: &mut Chat| merge_change(&change, &mut copy.details, &mut copy.profile);
        for id in evicted {
            rewrite_closed_chat(&self.driver, &self.history, &id, edit).await?;
        }

        Ok(Response::new(UpdateContactResponse {
            contact: Some(self.load_contact(&chat.id).await?),
        }))
    }

    async fn block_visitor(
        &self,
        request: Request<BlockVisitorRequest>,
    ) -> Result<Response<BlockVisitorResponse>, Status> {
        self.add_block(request).await.map(Response::new)
    }

    async fn unblock_visitor(
        &self,
        request: Request<UnblockVisitorRequest>,
    ) -> Result<Response<UnblockVisitorResponse>, Status> {
        self.remove_block(request).await.map(Response::new)
    }

    async fn list_blocks(
        &self,
        request: Request<ListBlocksRequest>,
    ) -> Result<Response<ListBlocksResponse>, Status> {
        self.read_blocks(request).await.map(Response::new)
    }
}
