//! Lets the staff write to the visitor of a closed chat.

use std::num::NonZeroU64;
use std::sync::Arc;

use meridian_admission::access::chats::ChatCaller;
use meridian_admission::request::{audit_actor, origin_of, principal_of, staff_request_key};
use meridian_core::command::{Command, FollowUp, NewChat};
use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::conversation::{
    Attachment, EntryList, Person, ScanVerdict, VisitorProof,
};
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::model::quality::{ChatFeedback, Feedback};
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::inheritance::{Heir, has_outdated_address};
use meridian_engine::contacts::{continue_chat, list_record_chats};
use meridian_engine::convert::channel::channel_activity_to_api;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::Driver;
use meridian_engine::grants::UploadScope;
use meridian_engine::rewrite::record_feedback;
use meridian_integrations::attachment_store::list_sent_ids;
use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::livechat::v1::{FollowUpChatRequest, FollowUpChatResponse};
use meridian_rpc::status::{conflict, invalid, reject_status};
use meridian_time::UtcTime;
use tonic::{Request, Status};

use super::ConversationHandler;
use super::formatting::read_text;

/// Starts a linked chat with the caller's message. A dry run only checks that it could.
pub(super) async fn follow_up_chat(
    handler: &ConversationHandler,
    request: Request<FollowUpChatRequest>,
) -> Result<FollowUpChatResponse, Status> {
    let driver: &Driver = &handler.driver;
    let mut origin = origin_of(&request);
    let principal = principal_of(&request);
    let request = request.into_inner();
    let key = staff_request_key(&request.request_id, &request, |r| &mut r.staff)?;
    let staff = request.staff.unwrap_or_default();
    let name = principal.audit_name(staff.actor.clone());
    let actor = match staff.agent_id.as_str() {
        "" => audit_actor(&principal, staff.actor.clone())?,
        agent => Actor::new("agent", agent),
    };

    // The core rejects the chat if an erasure or a sign-out comes after this index.
    driver.wait_linearizable().await?;
    let view_index = driver.state().meta().index;
    let caller = ChatCaller::identify(principal, Some(staff))?.allow_lookup();
    origin.access = caller.to_access();
    let closed = caller
        .authorize_original(driver, request.chat_id.into())
        .await?;
    check_previous_chat(&driver.state(), &closed)?;

    let chats = list_record_chats(driver, closed.visitor.as_ref(), &closed.queue).await?;
    check_address(&closed, &chats)?;

    let newest = chats.first().unwrap_or(&closed);
    let mut follow_up = build_follow_up(driver, &caller, &closed, newest);
    follow_up.new.visit.view_index = NonZeroU64::new(view_index);
    let typed = request.text.trim().to_owned();
    let formatted = read_text(driver, &follow_up.by.person, typed, request.format)?;
    follow_up.text = formatted.text;
    follow_up.spans = formatted.spans;

    let mut response = describe_delivery(&driver.state(), &follow_up, newest);
    if request.dry_run {
        let admitted = driver.state().admit_follow_up(&follow_up);
        return admitted.map(|_| response).map_err(|r| reject_status(&r));
    }

    if !response.email.is_empty() {
        handler.email.admit_follow_up(&caller, &key)?;
    }

    let files = verify_receipts(
        &driver.state(),
        &caller,
        &closed,
        &request.attachment_receipts,
    )?;
    follow_up.files.clone_from(&files);
    if !files.is_empty() && !driver.is_retry(&key, &actor) {
        copy_files(handler, &closed.id, &follow_up.new.chat, &files).await?;
    }

    let command = Command::FollowUpChat(Box::new(follow_up));
    let written = driver.write(key, actor.clone(), origin.clone(), command);
    let Answer::Chat { chat, .. } = written.await?.answer else {
        return Err(Status::internal("a chat was started without an id"));
    };
    response.chat_id = chat.to_string();

    // A sweep may have deleted the copies while their chat did not exist yet.
    copy_files(handler, &closed.id, &chat, &files).await?;
    delete_uploads(handler, &closed, &files).await;

    // An agent must not take their own low rating off the supervisors' list.
    let is_supervisor = matches!(caller.participant.person, Person::Supervisor(_));
    if closed.quality.is_low() && is_supervisor && !name.is_empty() {
        let resolution = ChatFeedback {
            chat: closed.id.clone(),
            feedback: Feedback::Resolution(name),
            evicted: None,
        };
        record_feedback(driver, RequestKey::default(), actor, origin, resolution).await?;
    }
    Ok(response)
}

/// Returns the files that the caller has uploaded to the closed chat.
fn verify_receipts(
    state: &State,
    caller: &ChatCaller,
    closed: &Chat,
    receipts: &[String],
) -> Result<Vec<Attachment>, Status> {
    let scope = UploadScope {
        chat: &closed.id,
        person: &caller.participant.person,
        list: EntryList::Public,
    };

    let mut files = Vec::new();
    for receipt in receipts {
        let file = scope.verify_receipt(state, receipt);
        let file = file.ok_or_else(report_lost_upload)?;
        if file.verdict == ScanVerdict::Blocked {
            let problem = format!("the scanner blocked '{}'; leave it out", file.name);
            return Err(invalid("attachment_receipts", &problem));
        }
        files.push(file);
    }
    Ok(files)
}

/// Gives a follow-up its own copies of files, because its chat outlasts the closed one.
async fn copy_files(
    handler: &ConversationHandler,
    from: &ChatId,
    to: &ChatId,
    files: &[Attachment],
) -> Result<(), Status> {
    for file in files {
        let store = handler.attachments.as_ref();
        let store = store.ok_or_else(report_lost_upload)?;
        if !store.copy_file(from, to, file).await? {
            return Err(report_lost_upload());
        }
    }
    Ok(())
}

/// Deletes the closed chat's copies of files, except those that its own messages have.
async fn delete_uploads(handler: &ConversationHandler, closed: &Arc<Chat>, files: &[Attachment]) {
    let Some(store) = handler.attachments.as_ref().filter(|_| !files.is_empty()) else {
        return;
    };
    // A receipt never expires, so it may be that of a file which was sent before the close.
    let Ok(sent) = list_sent_ids(handler.driver.history(), closed.clone()).await else {
        return;
    };

    for file in files.iter().filter(|file| !sent.contains(&file.id)) {
        store.delete_file(&closed.id, &file.id).await;
    }
}

fn report_lost_upload() -> Status {
    let problem = "has a file that is not your recent upload to this chat; upload it again";
    invalid("attachment_receipts", problem)
}

/// Rejects an open or blocked chat. The core sees neither if the chat has no contact.
fn check_previous_chat(state: &State, chat: &Chat) -> Result<(), Status> {
    if !chat.is_closed() {
        return Err(conflict(format!("chat '{}' is open; write there", chat.id)));
    }
    if state.is_chat_blocked(chat) {
        return Err(reject_status(&Reject::Blocked));
    }
    Ok(())
}

/// Rejects a chat whose contact has changed their address, because it may be another person's.
fn check_address(closed: &Chat, chats: &[Arc<Chat>]) -> Result<(), Status> {
    // The core rejects a contact with an open chat, and names that better reason.
    if chats.iter().all(|chat| chat.is_closed()) && has_outdated_address(closed, chats) {
        let problem = "has an outdated email address; follow up the visitor's newest chat";
        return Err(invalid("chat_id", problem));
    }
    Ok(())
}

/// Describes a follow-up without its text.
///
/// The caller may have no access to `newest`, the contact's newest chat. It only tells how the
/// visitor can be reached.
fn build_follow_up(driver: &Driver, caller: &ChatCaller, closed: &Chat, newest: &Chat) -> FollowUp {
    let mut new = NewChat {
        lease_ms: closed.lease_ms,
        last_agent: None,
        ..continue_chat(driver.new_id().into(), closed, closed.queue.clone())
    };
    let is_mutant = mutants::is(Mutant::FollowUpCopiesNewest);
    let followed = if is_mutant { newest } else { closed };
    Heir::Staff(followed).fill_record(&driver.state(), &mut new);

    // A sign-out does not mark a browser's old chats, but always its newest.
    new.visit.signed_out |= newest.visit.signed_out;
    new.visit.source = None;
    new.visit.invitation = None;
    if !closed.is_by_email() {
        new.visit.proof = VisitorProof::Other;
    }

    // The visitor's newest chat by messenger has the current reply window.
    let link = closed.conversation.channel.as_deref();
    let link = link.map(|own| newest.conversation.channel.as_deref().unwrap_or(own));
    FollowUp {
        new,
        by: caller.participant.clone(),
        text: String::new(),
        spans: Vec::new(),
        files: Vec::new(),
        recipient: link.map(|link| link.recipient.clone()),
        visitor_wrote_at: link.map_or(UtcTime::EPOCH, |link| link.visitor_wrote_at),
    }
}

/// Lists the ways by which a follow-up reaches its visitor.
fn describe_delivery(state: &State, follow_up: &FollowUp, newest: &Chat) -> FollowUpChatResponse {
    let new = &follow_up.new;
    let mut response = FollowUpChatResponse::default();

    if follow_up.recipient.is_some() {
        response.channel = channel_activity_to_api(state, newest);
        return response;
    }

    // A page for a restricted queue shows no open chat of another queue.
    let mut widgets = state.workspace().widgets.iter();
    let widget = widgets.find(|widget| Some(&widget.id) == new.visit.widget.as_ref());
    let mut queues = widget.into_iter().flat_map(|widget| &widget.queues);
    let is_shown = queues.any(|queue| *queue == new.queue || !state.is_restricted(queue));
    response.in_widget = is_shown && !new.visit.signed_out;
    if state.sends_email() {
        response.email.clone_from(&new.details.email);
    }
    response
}
