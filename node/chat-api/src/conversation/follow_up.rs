//! Lets the staff write to the visitor of a closed chat.

use std::num::NonZeroU64;
use std::sync::Arc;

use meridian_admission::access::chats::ChatCaller;
use meridian_admission::request::{audit_actor, origin_of, principal_of, request_key};
use meridian_core::command::{Command, FollowUp, NewChat};
use meridian_core::ids::Actor;
use meridian_core::model::conversation::{Person, VisitorProof};
use meridian_core::model::effect::{Answer, Reject};
use meridian_core::model::quality::{ChatFeedback, Feedback};
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::inheritance::{Heir, has_outdated_address};
use meridian_engine::contacts::{continue_chat, list_record_chats};
use meridian_engine::convert::channel::channel_activity_to_api;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::Driver;
use meridian_engine::rewrite::record_feedback;
use meridian_integrations::email::EMAIL_CHANNEL;
use meridian_integrations::email::service::EmailHandler;
use meridian_mutants::{self as mutants, Mutant};
use meridian_proto::livechat::v1::{FollowUpChatRequest, FollowUpChatResponse};
use meridian_rpc::status::{conflict, invalid, reject_status};
use meridian_time::UtcTime;
use tonic::{Request, Status};

/// Starts a linked chat with the caller's message. A dry run only checks that it could.
pub(super) async fn follow_up_chat(
    driver: &Driver,
    email: &EmailHandler,
    request: Request<FollowUpChatRequest>,
) -> Result<FollowUpChatResponse, Status> {
    let origin = origin_of(&request);
    let principal = principal_of(&request);
    let request = request.into_inner();
    let key = request_key(&request.request_id, &request)?;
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
    let closed = caller
        .authorize_original(driver, request.chat_id.into())
        .await?;
    check_previous_chat(&driver.state(), &closed)?;

    let chats = list_record_chats(driver, closed.visitor.as_ref(), &closed.queue).await?;
    check_address(&closed, &chats)?;

    let newest = chats.first().unwrap_or(&closed);
    let mut follow_up = build_follow_up(driver, &caller, &closed, newest);
    follow_up.new.visit.view_index = NonZeroU64::new(view_index);
    follow_up.text = request.text.trim().to_owned();
    let mut response = describe_delivery(&driver.state(), &follow_up, newest);
    if request.dry_run {
        let admitted = driver.state().admit_follow_up(&follow_up);
        return admitted.map(|_| response).map_err(|r| reject_status(&r));
    }

    if !response.email.is_empty() {
        email.admit_follow_up(&caller)?;
    }

    let command = Command::FollowUpChat(Box::new(follow_up));
    let written = driver.write(key, actor.clone(), origin.clone(), command);
    let Answer::Chat { chat, .. } = written.await?.answer else {
        return Err(Status::internal("a chat was started without an id"));
    };
    response.chat_id = chat.to_string();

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

/// Rejects an open or blocked chat. The core sees neither if the chat has no contact.
fn check_previous_chat(state: &State, chat: &Chat) -> Result<(), Status> {
    if !chat.is_closed() {
        return Err(conflict(format!("chat '{}' is open; write there", chat.id)));
    }
    if state.blocks().contains_key(&chat.id) {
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
    if closed.channel.as_str() != EMAIL_CHANNEL {
        new.visit.proof = VisitorProof::Other;
    }

    // The visitor's newest chat by messenger has the current reply window.
    let link = closed.conversation.channel.as_deref();
    let link = link.map(|own| newest.conversation.channel.as_deref().unwrap_or(own));
    FollowUp {
        new,
        by: caller.participant.clone(),
        text: String::new(),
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
