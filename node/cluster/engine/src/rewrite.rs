//! Changes the record of a closed chat that has left the state.

use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId};
use meridian_core::model::conflict::Conflict;
use meridian_core::model::effect::Reject;
use meridian_core::model::quality::{ChatFeedback, EvictedChat, Feedback};
use meridian_core::model::redaction::Redaction;
use meridian_core::model::scope::CallerAccess;
use meridian_core::state::Chat;
use meridian_rpc::status::{not_found, reject_status};
use sha2::{Digest as _, Sha256};
use tonic::Status;

use crate::card_numbers::mask_text;
use crate::convert::command::RequestKey;
use crate::convert::history::encode_chat;
use crate::driver::{Driver, WriteError, WriteOrigin};

/// Attempts before a rewrite gives up. Each failure means that another rewrite succeeded.
const ATTEMPTS_MAX: usize = 16;

/// Applies `edit` to the stored record of a chat. Does nothing if the chat is erased or expired.
///
/// Returns false if the chat is still in the state, where only commands change it. So does an edit
/// of a ticket's revision, if another chat of that ticket is there.
///
/// # Errors
/// The history is unreadable, or the write fails.
pub async fn rewrite_closed_chat(
    driver: &Driver,
    id: &ChatId,
    edit: impl Fn(&mut Chat),
) -> Result<bool, Status> {
    rewrite_for_caller(driver, &CallerAccess::default(), id, edit).await
}

/// Applies `edit` like [`rewrite_closed_chat`], if a caller has access to the record it replaces.
///
/// # Errors
/// PERMISSION_DENIED, the history is unreadable, or the write fails.
pub async fn rewrite_for_caller(
    driver: &Driver,
    access: &CallerAccess,
    id: &ChatId,
    edit: impl Fn(&mut Chat),
) -> Result<bool, Status> {
    for _ in 0..ATTEMPTS_MAX {
        driver.wait_linearizable().await?;
        if driver.state().chats().contains_key(id) {
            return Ok(false);
        }
        let Some(stored) = driver.history().read_closed_chat(id).await? else {
            return Ok(true);
        };
        if !driver.state().allows_chat(access, &stored) {
            return Err(reject_status(&Reject::Conflict(Conflict::ForeignChat)));
        }

        let mut changed = stored.clone();
        edit(&mut changed);
        if changed == stored {
            return Ok(true);
        }

        let is_restated = changed.find_revision() != stored.find_revision();
        let ticket = stored.visit.reference.filter(|_| is_restated);
        let checked = driver.state().check_ticket_in_history(ticket.as_deref());
        if checked.is_err() {
            return Ok(false);
        }

        let chat = id.clone();
        let queue = changed.queue.clone();
        let build = |record| Command::RewriteClosedChat {
            chat,
            queue,
            record,
            ticket,
        };
        let origin = WriteOrigin {
            access: access.clone(),
            ..WriteOrigin::default()
        };
        if replace_record(driver, origin, changed, build).await? {
            return Ok(true);
        }
    }
    Err(WriteError::Busy.into())
}

/// Writes a redaction of `chat`, in the state or in the history.
///
/// Does nothing if the chat has changed since it was read, so the caller must read it again.
///
/// # Errors
/// The write fails.
pub async fn write_redaction(
    driver: &Driver,
    origin: WriteOrigin,
    chat: &Chat,
    redaction: Redaction,
) -> Result<(), WriteError> {
    let is_in_state = driver.state().chats().contains_key(&chat.id);
    if is_in_state {
        let command = Command::RedactChat(Box::new(redaction));
        let written = driver.write(RequestKey::default(), Actor::default(), origin, command);
        return match written.await {
            Ok(_)
            | Err(WriteError::Rejected(
                Reject::Unknown { .. } | Reject::Conflict(Conflict::RemovedMeanwhile { .. }),
            )) => Ok(()),
            Err(error) => Err(error),
        };
    }
    if !chat.is_closed() {
        return Ok(());
    }

    let mut changed = chat.clone();
    changed.redact(&redaction);
    let build = |record| {
        Command::RedactChat(Box::new(Redaction {
            record,
            ..redaction
        }))
    };
    replace_record(driver, origin, changed, build).await?;
    Ok(())
}

/// Adds feedback to a chat, in the state or in the history. A retry is safe.
///
/// `key` and `actor` identify the request while the chat is in the state.
///
/// # Errors
/// The chat is unknown or rejects the feedback, the history is unreadable, or the write fails.
pub async fn record_feedback(
    driver: &Driver,
    key: RequestKey,
    actor: Actor,
    origin: WriteOrigin,
    new: ChatFeedback,
) -> Result<(), Status> {
    let command = Command::RecordFeedback(Box::new(new.clone()));
    command.validate().map_err(|r| reject_status(&r))?;

    // This replica may not know the chat yet.
    if !driver.state().chats().contains_key(&new.chat) {
        driver.wait_linearizable().await?;
    }
    if driver.state().chats().contains_key(&new.chat) {
        match driver
            .write(key, actor.clone(), origin.clone(), command)
            .await
        {
            Ok(_) => return Ok(()),
            Err(WriteError::Rejected(Reject::Unknown { .. })) => {}
            Err(error) => return Err(error.into()),
        }
    }

    // Boxed to keep the future of the common case small.
    let late = record_late_feedback(driver, &actor, origin, &new.chat, new.feedback);
    Box::pin(late).await
}

async fn record_late_feedback(
    driver: &Driver,
    actor: &Actor,
    origin: WriteOrigin,
    id: &ChatId,
    mut feedback: Feedback,
) -> Result<(), Status> {
    // The record is opaque to the usual masking.
    for text in feedback.texts_mut() {
        if let Some(masked) = mask_text(text) {
            *text = masked;
        }
    }

    for _ in 0..ATTEMPTS_MAX {
        driver.wait_linearizable().await?;
        let stored = driver.history().read_closed_chat(id).await?;
        let stored = stored.ok_or_else(|| not_found("chat_id", "chat", id.as_str()))?;

        let now = driver.now();
        let changed = stored.add_feedback(&feedback, driver.state().meta(), now);
        let Some(changed) = changed.map_err(|r| reject_status(&r))? else {
            return Ok(());
        };

        let subject = changed.feedback_subject();
        // A visitor's answer is not audited, and their id stays out of the command.
        let is_answer = matches!(feedback, Feedback::Answer { .. });
        let actor = if is_answer {
            Actor::default()
        } else {
            actor.clone()
        };
        let build = |record| {
            Command::RecordFeedback(Box::new(ChatFeedback {
                chat: id.clone(),
                feedback: feedback.clone(),
                evicted: Some(EvictedChat {
                    record,
                    actor,
                    subject,
                }),
            }))
        };
        if replace_record(driver, origin.clone(), changed, build).await? {
            return Ok(());
        }
    }
    Err(WriteError::Busy.into())
}

/// Writes a changed copy of a stored chat, with the command that `build` makes from its record.
///
/// Returns false if another rewrite of the same version came first, or the chat is in the state.
async fn replace_record(
    driver: &Driver,
    origin: WriteOrigin,
    mut changed: Chat,
    build: impl FnOnce(Vec<u8>) -> Command,
) -> Result<bool, WriteError> {
    let version = changed.index;
    changed.index = driver.state().meta().index;
    let (_, record) = encode_chat(&changed);

    // Rewrites of one version share a request id, so the core accepts only the first.
    let key = RequestKey {
        id: version.to_string().into(),
        digest: Sha256::digest(&record).into(),
    };
    let actor = Actor::new("rewrite", changed.id.as_str());
    let command = build(record);
    match driver.write(key, actor, origin, command).await {
        Ok(_) => Ok(true),
        Err(WriteError::Rejected(Reject::Conflict(
            Conflict::RequestIdReused | Conflict::ChatInState { .. },
        ))) => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use meridian_core::command::ConfigChange;
    use meridian_core::model::ticket::Ticket;
    use meridian_core::model::{ChatOutcome, Phase, Queue};
    use meridian_time::Millis;

    use super::*;
    use crate::test_util::{TestNode, put_queue, start_chat};

    async fn replace(driver: &Driver, changed: &Chat) -> Result<bool, WriteError> {
        let build = |record| Command::RewriteClosedChat {
            chat: changed.id.clone(),
            queue: changed.queue.clone(),
            record,
            ticket: None,
        };
        replace_record(driver, WriteOrigin::default(), changed.clone(), build).await
    }

    #[tokio::test]
    async fn only_the_first_rewrite_of_a_version_outside_the_state_is_written() {
        let node = TestNode::start().await;
        let driver = node.context.driver.clone();
        driver.write_as_node(put_queue("q")).await.unwrap();
        driver.write_as_node(start_chat("c1")).await.unwrap();
        let mut chat = Chat::clone(&driver.state().chats()[&ChatId::from("c1")]);

        assert!(!replace(&driver, &chat).await.unwrap());

        chat.id = "evicted".into();
        assert!(replace(&driver, &chat).await.unwrap());

        chat.topic = "another edit".into();
        assert!(!replace(&driver, &chat).await.unwrap());
        node.stop().await;
    }

    #[tokio::test]
    async fn an_earlier_chat_of_a_reopened_ticket_takes_any_edit_but_a_revision() {
        let node = TestNode::start().await;
        let driver = node.context.driver.clone();
        let queue = ConfigChange::PutQueue(Queue {
            id: "q".into(),
            max_wait_ms: Millis::DAY,
            external: true,
            ..Queue::default()
        });
        let Command::StartChat(mut new) = start_chat("reopened") else {
            unreachable!("a start");
        };
        new.visit.reference = Some(":t1".into());
        new.visit.ticket = Some(build_ticket(2));
        for command in [Command::Configure(vec![queue]), Command::PutTicket(new)] {
            driver.write_as_node(command).await.unwrap();
        }

        let mut earlier = Chat::clone(&driver.state().chats()[&ChatId::from("reopened")]);
        (earlier.id, earlier.index) = ("earlier".into(), 1);
        earlier.phase = Phase::Closed(ChatOutcome::Dismissed);
        earlier.closed = Some(driver.now());
        earlier.visit.ticket = Some(build_ticket(1));
        assert!(replace(&driver, &earlier).await.unwrap());

        let restate = |chat: &mut Chat| chat.visit.ticket = Some(build_ticket(3));
        let is_restated = rewrite_closed_chat(&driver, &earlier.id, restate).await;
        assert!(!is_restated.unwrap());

        let rename = |chat: &mut Chat| chat.topic = "another edit".into();
        let is_renamed = rewrite_closed_chat(&driver, &earlier.id, rename).await;
        assert!(is_renamed.unwrap());

        let stored = driver.history().read_closed_chat(&earlier.id).await;
        let stored = stored.unwrap().expect("a record");
        assert_eq!(
            (stored.find_revision(), &*stored.topic),
            (1, "another edit")
        );
        node.stop().await;
    }

    fn build_ticket(revision: u64) -> Box<Ticket> {
        Box::new(Ticket {
            revision,
            ..Ticket::default()
        })
    }
}
