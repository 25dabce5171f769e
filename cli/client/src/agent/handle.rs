//! An agent's calls, repeated across nodes and resumes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::bot_service_client::BotServiceClient;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::OpenTurn;
use crate::client::{Client, generate_request_id};
use crate::error::ClientError;
use crate::participant::{ChatParticipant, EntryList};
use crate::sender::MessageSender;

/// Pause before a fenced call is repeated, in which the session may resume.
const RESUME_PAUSE: Duration = Duration::from_millis(250);

/// Acts in the session of an [`AgentClient`](crate::AgentClient). Clones share that session.
///
/// Each call acts once, even if a node fails or the session resumes meanwhile. Any of them fails
/// with [`ClientError::Fenced`] or [`ClientError::SignedOff`] once the session is over.
#[derive(Clone)]
pub struct AgentHandle {
    pub(super) client: Client,
    pub(super) agent_id: String,
    pub(super) shared: Arc<Mutex<SharedSession>>,
}

/// The state that a session's task shares with its handles.
#[derive(Default)]
pub(super) struct SharedSession {
    pub epoch: u64,
    pub end: Option<ClientError>,
    /// The presence to set again if an outage outlasts the grace period.
    pub presence: Option<api::SetPresence>,
    /// One sender for each chat, because a chat recognises the retries of only a few senders.
    pub senders: BTreeMap<String, Arc<tokio::sync::Mutex<MessageSender>>>,
}

impl AgentHandle {
    /// Accepts an offer. Returns false if it was withdrawn meanwhile, as a resume does.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`], or the session is over.
    pub async fn accept(&self, offer: &api::Offer) -> Result<bool, ClientError> {
        let chat_id = offer.chat.as_ref().map(|chat| chat.chat_id.clone());
        let accept = api::AcceptOffer {
            chat_id: chat_id.unwrap_or_default(),
            assignment: offer.assignment,
        };
        tolerate_conflict(self.perform(Action::AcceptOffer(accept)).await)
    }

    /// Sends a message to a chat's visitor, and returns its number in the conversation.
    ///
    /// # Errors
    /// `NOT_PARTICIPANT` or `CHAT_CLOSED` if the agent no longer has the chat.
    pub async fn send(&self, chat_id: &str, text: &str) -> Result<u32, ClientError> {
        self.append_text(chat_id, EntryList::Public, text).await
    }

    /// Adds a note that only the staff sees, and returns its number among the notes.
    ///
    /// # Errors
    /// `NOT_PARTICIPANT` or `CHAT_CLOSED`.
    pub async fn add_note(&self, chat_id: &str, text: &str) -> Result<u32, ClientError> {
        self.append_text(chat_id, EntryList::Internal, text).await
    }

    /// Performs any action, such as ending a chat, transferring it or taking a break.
    ///
    /// # Errors
    /// The cluster rejects the action, for example with `CONFLICT`.
    pub async fn perform(&self, action: Action) -> Result<api::ActionReply, ClientError> {
        // A resume must not undo a break whose confirmation was lost.
        if matches!(&action, Action::SetPresence(set) if set.presence() != api::Presence::Available)
            || matches!(action, Action::SignOff(_))
        {
            self.shared.lock().presence = None;
        }

        let request_id = generate_request_id();
        let began = Instant::now();
        loop {
            match self
                .perform_in_epoch(request_id.clone(), action.clone())
                .await
            {
                Err(ClientError::Fenced) => self.pause_for_resume(began).await?,
                result => return result,
            }
        }
    }

    /// Answers a bot's turn with a text. Returns false if the turn is over, because it timed out or
    /// the visitor wrote again.
    ///
    /// # Errors
    /// The cluster rejects the answer.
    pub async fn answer(
        &self,
        turn: &OpenTurn,
        text: &str,
        then: api::AfterTurn,
    ) -> Result<bool, ClientError> {
        let answer = api::AnswerTurnRequest {
            say: text.to_owned(),
            then: then.into(),
            ..Default::default()
        };
        self.answer_with(turn, answer).await
    }

    /// Answers a bot's turn with buttons, Markdown or a note. The request's ids, epoch and turn are
    /// filled in. Returns false if the turn is over.
    ///
    /// # Errors
    /// The cluster rejects the answer.
    pub async fn answer_with(
        &self,
        turn: &OpenTurn,
        answer: api::AnswerTurnRequest,
    ) -> Result<bool, ClientError> {
        let mut request = api::AnswerTurnRequest {
            request_id: generate_request_id(),
            chat_id: turn.chat_id.clone(),
            agent_id: self.agent_id.clone(),
            turn: turn.number,
            ..answer
        };

        let began = Instant::now();
        loop {
            request.epoch = self.read_epoch()?;
            let answered = self
                .client
                .call(request.clone(), |channel, request| async move {
                    BotServiceClient::new(channel).answer_turn(request).await
                });
            match answered.await {
                Err(ClientError::Fenced) => self.pause_for_resume(began).await?,
                result => return tolerate_conflict(result),
            }
        }
    }

    /// Returns the agent with their newest epoch, for other calls through [`Client::call`].
    pub fn staff_member(&self) -> api::StaffMember {
        api::StaffMember {
            agent_id: self.agent_id.clone(),
            epoch: self.shared.lock().epoch,
            actor: String::new(),
        }
    }

    async fn append_text(
        &self,
        chat_id: &str,
        list: EntryList,
        text: &str,
    ) -> Result<u32, ClientError> {
        self.read_epoch()?;
        let sender = self.find_sender(chat_id);
        let mut sender = sender.lock().await;
        sender.participant = self.build_participant(chat_id);

        let began = Instant::now();
        let mut sent = sender.send_text(list, text).await;
        loop {
            self.client.adopt_rotation(sender.participant.nodes.clone());
            match sent.map_err(ClientError::from) {
                Err(ClientError::Fenced) => self.pause_for_resume(began).await?,
                result => return result,
            }

            sender.participant = self.build_participant(chat_id);
            sent = sender
                .repeat_last()
                .await
                .map(|receipt| receipt.last_number);
        }
    }

    fn find_sender(&self, chat_id: &str) -> Arc<tokio::sync::Mutex<MessageSender>> {
        let new = MessageSender::new(self.build_participant(chat_id), &generate_request_id());
        let mut shared = self.shared.lock();
        let entry = shared.senders.entry(chat_id.to_owned());
        entry.or_insert_with(|| Arc::new(new.into())).clone()
    }

    pub(super) fn build_participant(&self, chat_id: &str) -> ChatParticipant {
        ChatParticipant::new(
            self.client.copy_rotation(),
            chat_id,
            Some(self.staff_member()),
        )
    }

    /// Performs an action with the present epoch, without waiting for a resume.
    pub(super) async fn perform_in_epoch(
        &self,
        request_id: String,
        action: Action,
    ) -> Result<api::ActionReply, ClientError> {
        let request = api::PerformActionRequest {
            agent_id: self.agent_id.clone(),
            epoch: self.read_epoch()?,
            message: Some(api::AgentAction {
                request_id,
                action: Some(action),
            }),
        };
        let reply = self.client.call(request, |channel, request| async move {
            AgentServiceClient::new(channel)
                .perform_action(request)
                .await
        });
        reply.await
    }

    /// Returns the newest epoch, or the reason that the session ended.
    pub(super) fn read_epoch(&self) -> Result<u64, ClientError> {
        let shared = self.shared.lock();
        shared.end.clone().map_or(Ok(shared.epoch), Err)
    }

    /// Pauses a fenced call. Only the session's stream can tell whether the fencing is final.
    async fn pause_for_resume(&self, began: Instant) -> Result<(), ClientError> {
        self.read_epoch()?;
        if began.elapsed() > self.client.timeout {
            return Err(Status::unavailable("the session has not resumed yet").into());
        }
        sleep(RESUME_PAUSE).await;
        Ok(())
    }
}

/// Returns false for a call that came too late, which is normal for offers and turns.
fn tolerate_conflict<T>(result: Result<T, ClientError>) -> Result<bool, ClientError> {
    match result {
        Ok(_) => Ok(true),
        Err(error) if error.reason() == Some("CONFLICT") => Ok(false),
        Err(error) => Err(error),
    }
}
