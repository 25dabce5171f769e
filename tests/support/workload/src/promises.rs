//! Checks invariants 16 to 18 from outside: from requests, responses and received email.
//!
//! - 16: a question is answered, is listed for the staff, or was closed on purpose.
//! - 17: an unread answer with an address is mailed, or is shown as failed.
//! - 18: a visitor who stays reaches an agent, whatever their language.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use meridian_client::{ChatParticipant, EntryList, NodeRotation};
use meridian_core::model::outbox::DestinationKind;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, sleep, timeout};

use crate::audit::{AUDIT_TIMEOUT, check_no_violation, read_chat};
use crate::erasure::retry_internal;
use crate::harness::WorkloadHarness;
use crate::observers::supervisor_staff;
use crate::operator::OPERATOR;

/// The requests that clients made about one chat. A request counts once it is sent, unless noted.
#[derive(Clone, Debug, Default)]
pub struct ChatJourney {
    /// The visitor's id, if no other chat has it.
    pub(crate) contact: Option<String>,
    /// The acknowledged address. No other chat has it.
    pub(crate) address: Option<String>,
    /// The visitor's highest read mark.
    pub(crate) read: u32,
    /// True if the visitor asked to end the chat.
    pub(crate) left: bool,
    /// True if an agent or the supervisor asked to end the chat.
    pub(crate) closed_by_staff: bool,
    /// True if an agent asked to continue on another channel.
    pub(crate) escalated: bool,
    /// The time at which an erasure was first acknowledged.
    pub(crate) erased_at: Option<Instant>,
}

/// An email that a node handed to the mail server.
#[derive(Clone, Debug)]
pub struct ReceivedEmail {
    /// The start of the call.
    pub at: Instant,
    /// The recipient.
    pub address: String,
    /// The `Message-ID` header.
    pub message_id: String,
    /// The plain text.
    pub text: String,
    /// The server's decision.
    pub fate: EmailFate,
}

/// A mail server's decision about an email.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmailFate {
    /// The email reached the mailbox.
    Accepted,
    /// The mailbox does not exist.
    Rejected,
    /// The node has to try again.
    Postponed,
}

/// Checks that the staff's list has every admitted chat that is still open.
///
/// # Errors
/// A chat is missing, or no node responds.
pub async fn check_open_chats_listed(
    harness: &WorkloadHarness,
    random: &mut ChaCha8Rng,
) -> Result<()> {
    let admitted = harness.results.lock().chats.clone();
    let mut nodes = harness.random_rotation(OPERATOR, random);
    let listed = timeout(AUDIT_TIMEOUT, list_chat_ids(&mut nodes)).await??;

    for (_, id) in admitted.iter().filter(|(_, id)| !listed.contains(id)) {
        let chat = timeout(AUDIT_TIMEOUT, read_chat(&mut nodes, id)).await?;
        let is_over = match chat {
            Ok(chat) => chat.phase() == ChatPhase::Closed,
            Err(status) => harness.checker.is_erasure(id, &status),
        };
        ensure!(
            is_over,
            "16: {id} is not closed, and not in the staff's list"
        );
    }
    Ok(())
}

async fn list_chat_ids(nodes: &mut NodeRotation) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    let mut request = ListChatsRequest {
        consistency: Consistency::Linearizable.into(),
        ..Default::default()
    };
    loop {
        let page = nodes.call(request.clone(), |channel, request| async move {
            let mut client = SupervisorServiceClient::new(channel);
            client.list_chats(request).await.map_err(retry_internal)
        });
        let page = page.await?;

        ids.extend(page.chats.into_iter().map(|chat| chat.chat_id));
        if page.next_page_token.is_empty() {
            return Ok(ids);
        }
        request.page_token = page.next_page_token;
    }
}

/// Waits until the outbox is empty. The mail server must be healthy.
///
/// # Errors
/// A delivery stays too long, or an invariant is violated.
pub async fn wait_outbox_empty(harness: &WorkloadHarness) -> Result<()> {
    // A back-off doubles, so it is about as long as the failures before it.
    let within = harness.calendar.begins.elapsed() + claim_time() + AUDIT_TIMEOUT;
    let began = Instant::now();

    while harness.checker.count_deliveries() > 0 {
        check_no_violation(&harness.checker)?;
        ensure!(
            began.elapsed() < within,
            "17: the outbox is not empty after {within:?}"
        );
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn claim_time() -> Duration {
    DestinationKind::Email.policy().claim_ms().to_std()
}

/// Checks the three invariants for every admitted chat, and that no email followed an erasure.
///
/// # Errors
/// The first broken invariant.
pub async fn check_promises(harness: &WorkloadHarness, emails: &[ReceivedEmail]) -> Result<()> {
    let admitted = harness.results.lock().chats.clone();
    let node = *harness.nodes.lock().first().context("there are no nodes")?;
    let nodes = harness.pinned_rotation(OPERATOR, node);

    let checks = admitted
        .iter()
        .map(|(_, id)| check_chat(harness, nodes.clone(), id, emails));
    timeout(AUDIT_TIMEOUT, try_join_all(checks)).await??;
    Ok(())
}

async fn check_chat(
    harness: &WorkloadHarness,
    mut nodes: NodeRotation,
    id: &str,
    emails: &[ReceivedEmail],
) -> Result<()> {
    let journey = harness.with_journey(id, |journey| journey.clone());
    let address = format_address(id);
    let emails: Vec<_> = emails.iter().filter(|e| e.address == address).collect();
    if let Some(erased_at) = journey.erased_at {
        return check_no_late_email(erased_at, harness.checker.last_claim(id), &emails);
    }

    let chat = read_chat(&mut nodes, id).await?;
    let mut reader = ChatParticipant::new(nodes, id, Some(supervisor_staff()));
    let mut messages = reader.list_entries(EntryList::Public, 0, 0).await?;
    messages.retain(|entry| entry.kind() == EntryKind::Message);

    check_question(&journey, &chat, &messages)?;
    check_answers(&journey, &chat, &messages, &emails)?;
    check_agent_reached(&journey, &chat, &messages)
}

/// Returns the address that the visitor of a chat gives.
pub(crate) fn format_address(chat: &str) -> String {
    format!("{}@visitors.example", chat.to_lowercase())
}

fn is_by_visitor(entry: &ConversationEntry) -> bool {
    let author = entry.author.as_ref();
    author.is_some_and(|author| author.role() == AuthorRole::Visitor)
}

/// 16: only a person closes a chat whose visitor wrote last, and silence is no answer.
fn check_question(
    journey: &ChatJourney,
    chat: &Chat,
    messages: &[ConversationEntry],
) -> Result<()> {
    if chat.phase() != ChatPhase::Closed || !messages.last().is_some_and(is_by_visitor) {
        return Ok(());
    }

    let id = &chat.chat_id;
    ensure!(
        journey.left || journey.closed_by_staff,
        "16: {id} closed with an open question, and nobody asked for that"
    );

    let has_answer = journey.escalated || !messages.iter().all(is_by_visitor);
    ensure!(
        has_answer || chat.close_reason() != CloseReason::Answered,
        "16: {id} counts as answered without an answer"
    );
    Ok(())
}

/// 17: each unread answer is in one email, unless the mailbox is unknown. The staff sees which.
fn check_answers(
    journey: &ChatJourney,
    chat: &Chat,
    messages: &[ConversationEntry],
    emails: &[&ReceivedEmail],
) -> Result<()> {
    let id = &chat.chat_id;
    ensure!(
        !emails.iter().any(|e| e.text.contains("Internal text")),
        "13: a note of {id} was mailed"
    );
    if journey.address.is_none() {
        return Ok(());
    }

    let is_rejected = emails.iter().any(|e| e.fate == EmailFate::Rejected);
    let is_due = |answer: &&ConversationEntry| !answer.removed && answer.number > journey.read;
    let mut answers = messages.iter().filter(|entry| !is_by_visitor(entry));
    for answer in answers.clone().filter(is_due).filter(|_| !is_rejected) {
        let copies = emails
            .iter()
            .filter(|e| e.fate == EmailFate::Accepted && quotes_text(&e.text, &answer.text));
        let message_ids: BTreeSet<_> = copies.map(|email| &email.message_id).collect();
        ensure!(
            message_ids.len() == 1,
            "17: the unread answer {} of {id} is in {} emails",
            answer.number,
            message_ids.len()
        );
    }

    let shown = chat.answer_delivery();
    let expected = if is_rejected {
        AnswerDelivery::Failed
    } else {
        AnswerDelivery::Mailed
    };
    ensure!(
        answers.next_back().filter(is_due).is_none() || shown == expected,
        "17: the last answer of {id} is shown as {shown:?} instead of {expected:?}"
    );
    Ok(())
}

/// Returns true if a body contains a text of the workload, which ends with a number.
fn quotes_text(body: &str, text: &str) -> bool {
    let mut rests = body.split(text).skip(1);
    rests.any(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// 18: an agent took the chat, unless its visitor gave up.
fn check_agent_reached(
    journey: &ChatJourney,
    chat: &Chat,
    messages: &[ConversationEntry],
) -> Result<()> {
    let left_silently = chat.reconnect_timeout.is_some() && messages.is_empty();
    ensure!(
        !chat.answered_by.is_empty() || journey.left || left_silently,
        "18: {} in {:?} reached nobody",
        chat.chat_id,
        chat.languages
    );
    Ok(())
}

/// Checks that only an email in flight follows an erasure. Its claim preceded the erasure.
fn check_no_late_email(
    erased_at: Instant,
    last_claim: Option<Instant>,
    emails: &[&ReceivedEmail],
) -> Result<()> {
    let latest = last_claim.map_or(erased_at, |at| erased_at.max(at + claim_time()));
    let late = emails.iter().find(|email| email.at > latest);
    ensure!(late.is_none(), "erasure: {late:?} was sent afterwards");
    Ok(())
}
