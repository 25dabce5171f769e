//! The contact service: the staff reads, edits and blocks the contact of a chat.

mod blocks;

use std::sync::Arc;

use meridian_admission::access::chats::{ChatCaller, authorize_staff_read};
use meridian_admission::registry::Registry;
use meridian_admission::request::{origin_of, principal_of, request_key};
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::contact::{ContactChange, ContactDetails};
use meridian_core::model::conversation::EntryList;
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::inheritance::may_pass;
use meridian_engine::contacts::input::{TypedDetails, merge_change};
use meridian_engine::contacts::{THREAD_CHATS_MAX, is_in_thread, list_chats};
use meridian_engine::context::NodeContext;
use meridian_engine::convert::api::parse_tag;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::convert::contact::reader_contact_to_api;
use meridian_engine::driver::{Driver, WriteOrigin};
use meridian_engine::prepare::prepare_command;
use meridian_engine::rewrite::rewrite_for_caller;
use meridian_integrations::Integrations;
use meridian_integrations::email::service::EmailHandler;
use meridian_integrations::language::{VisitorWords, revise_language};
use meridian_proto::livechat::v1::contact_service_server::{ContactService, ContactServiceServer};
use meridian_proto::livechat::v1::*;
use meridian_rpc::status::{not_found, reject_status};
use tonic::{Request, Response, Status};

/// Serves `ContactService`.
pub(super) fn install(context: &NodeContext, integrations: &Integrations, registry: &mut Registry) {
    let handler = ContactHandler {
        driver: context.driver.clone(),
        email: integrations.email.clone(),
    };
    registry.add_service(ContactServiceServer::new(handler));
}

/// Implements `ContactService`.
pub struct ContactHandler {
    driver: Arc<Driver>,
    email: Arc<EmailHandler>,
}

impl ContactHandler {
    /// Returns the chats that an edit changes, each with its part of the change.
    ///
    /// The record that the editor sees gets all of it. The editor must be a reader of each other
    /// chat, because a new address is mailed its link.
    async fn plan_edits(
        &self,
        caller: &ChatCaller,
        named: &Arc<Chat>,
        change: ContactChange,
    ) -> Result<Vec<(Arc<Chat>, ContactChange)>, Status> {
        let shown = caller
            .find_readable_record(&self.driver, named.clone())
            .await?;
        let mut chats = list_chats(&self.driver, named.visitor.as_ref(), THREAD_CHATS_MAX).await?;
        let newest = chats.iter().find(|chat| chat.is_contacts_own());
        let newest = newest.map(|chat| chat.id.clone());
        if chats.iter().all(|chat| chat.id != named.id) {
            chats.push(named.clone());
        }

        let now = self.driver.now();
        let state = self.driver.state();
        let others = chats.into_iter().filter(|chat| {
            let is_used = chat.id == named.id || newest.as_ref() == Some(&chat.id);
            chat.id != shown.id
                && (is_used || is_in_thread(chat, now))
                && caller.may_read(&state, chat, EntryList::Public)
        });

        let mut edits: Vec<_> = others
            .filter_map(|other| {
                let part = share_change(&state, &change, &shown, &other)?;
                Some((other, part))
            })
            .collect();
        edits.push((shown, change));
        Ok(edits)
    }

    /// Changes the record of one chat, in the state or in the history.
    async fn edit_copy(
        &self,
        key: &RequestKey,
        origin: &WriteOrigin,
        id: &ChatId,
        command: Command,
    ) -> Result<(), Status> {
        let prepared = prepare_command(self.driver.replica(), command.clone());
        let prepared = prepared.map_err(|reject| reject_status(&reject))?;
        let Command::UpdateContact { change, .. } = prepared.command().clone() else {
            return Err(Status::internal("preparing changed the command type"));
        };
        let edit = |copy: &mut Chat| {
            let mut details = ContactDetails::clone(&copy.details);
            merge_change(&change, &mut details, &mut copy.profile);
            copy.replace_details(details);
        };

        if !rewrite_for_caller(&self.driver, &origin.access, id, edit).await? {
            let actor = Actor::new("contact", id.as_str());
            self.driver
                .write(key.clone(), actor, origin.clone(), command)
                .await?;
        }
        Ok(())
    }

    async fn load_contact(&self, caller: &ChatCaller, id: &ChatId) -> Result<Contact, Status> {
        let chat = self.driver.history().find_chat(id).await?;
        let chat = chat.ok_or_else(|| not_found("chat_id", "chat", id.as_str()))?;

        let record = caller.find_readable_record(&self.driver, chat).await?;
        let reader = &caller.participant.person;
        Ok(reader_contact_to_api(&self.driver.state(), &record, reader))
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
        by_staff: true,
        ..typed.parse("")?
    })
}

fn build_command(chat: &Chat, change: ContactChange) -> Command {
    Command::UpdateContact {
        chat: chat.id.clone(),
        change: Box::new(change),
        all_chats: false,
    }
}

/// Returns the part of an edit of `edited` that another chat of the contact gets, if any.
///
/// Names and phone numbers stay behind, because the other chat's link may have been forwarded.
fn share_change(
    state: &State,
    change: &ContactChange,
    edited: &Chat,
    other: &Chat,
) -> Option<ContactChange> {
    let mut part = ContactChange::default();
    let may_learn = may_pass(state, edited, &other.queue);
    if may_learn && other.is_contacts_own() {
        part.language.clone_from(&change.language);
        part.set_attributes.clone_from(&change.set_attributes);
        part.remove_attributes.clone_from(&change.remove_attributes);
    }

    // The old address may be a stranger's, so its links must end. An edit of a follow-up must not
    // cost the contact their own address, though.
    let old = &edited.details.email;
    let had_old = !old.is_empty() && other.details.email == *old;
    let is_affected = if other.is_contacts_own() {
        edited.is_contacts_own() && (may_learn || had_old)
    } else {
        had_old
    };
    if let Some(new) = change
        .email
        .as_ref()
        .filter(|new| is_affected && *new != old)
    {
        part.email = Some(if may_learn {
            new.clone()
        } else {
            String::new()
        });
    }

    (part != ContactChange::default()).then_some(ContactChange {
        by_staff: true,
        ..part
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
        let (caller, chat) = authorize_staff_read(
            &self.driver,
            principal,
            request.staff,
            request.chat_id.into(),
        )
        .await?;

        Ok(Response::new(GetContactResponse {
            contact: Some(self.load_contact(&caller, &chat.id).await?),
        }))
    }

    async fn update_contact(
        &self,
        request: Request<UpdateContactRequest>,
    ) -> Result<Response<UpdateContactResponse>, Status> {
        let mut origin = origin_of(&request);
        let principal = principal_of(&request);
        let request = request.into_inner();
        let key = request_key(&request.request_id, &request)?;
        let id = request.chat_id.as_str().into();
        let (caller, chat) =
            authorize_staff_read(&self.driver, principal, request.staff.clone(), id).await?;
        origin.access = caller.to_personal_access();

        let change = parse_change(request)?;
        build_command(&chat, change.clone())
            .validate()
            .map_err(|r| reject_status(&r))?;
        let address = change.email.clone();
        let edits = self.plan_edits(&caller, &chat, change).await?;
        for (copy, change) in &edits {
            check_change(change, copy)?;
        }
        if let Some(address) = &address {
            let addressed = edits
                .iter()
                .filter(|(_, part)| part.email.as_ref() == Some(address));
            let copies: Vec<_> = addressed.map(|(copy, _)| copy.clone()).collect();
            self.email
                .admit_staff_change(&caller, &key, &copies, address)?;
        }

        for (copy, change) in &edits {
            // Erasure cannot reach the audit log, so the record omits the address.
            if let Some(address) = change
                .email
                .as_ref()
                .filter(|new| **new != copy.details.email)
            {
                let action = "changed the email address of";
                let occasion = format!("{} {address}", key.id.format_digest());
                caller
                    .audit_sharing(&self.driver, copy, action, &occasion)
                    .await?;
            }
            let command = build_command(copy, change.clone());
            self.edit_copy(&key, &origin, &copy.id, command).await?;
            if change.language.is_some() {
                revise_language(&self.driver, &origin, &copy.id, VisitorWords::default()).await;
            }
        }

        Ok(Response::new(UpdateContactResponse {
            contact: Some(self.load_contact(&caller, &chat.id).await?),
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
