//! Sends the code for a visitor's address, and checks guesses.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use meridian_admission::request::request_key;
use meridian_core::command::Command;
use meridian_core::ids::{Actor, ChatId};
use meridian_core::state::{Chat, State};
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{WriteError, WriteOrigin};
use meridian_identity::credentials::tokens::{derive_secret, equals_secret};
use meridian_proto::livechat::v1::{SendVerificationCodeRequest, VerifyEmailRequest};
use meridian_rpc::status::{conflict, invalid};
use tonic::Status;

use super::{EmailCaller, EmailHandler};
use crate::email::code::{derive_code, normalize_code};

impl EmailHandler {
    /// Queues the email with a code. The caller must have access to the chat.
    pub async fn send_code(
        &self,
        caller: &EmailCaller,
        request: SendVerificationCodeRequest,
    ) -> Result<(), Status> {
        let key = request_key(&request.request_id, &request)?;
        let chat = self.find_recent_chat(&request.chat_id).await?;
        if self.from.is_none() {
            return Err(conflict("this node sends no email; set --smtp"));
        }

        let actor = Actor::new("chat", chat.id.as_str());
        if has_unverified_address(&chat) {
            let admit = |name: &_| self.admit_email(caller, name, &chat, &chat.details.email);
            self.admit_once(&actor, &key, admit).await?;
        }

        let chat = chat.id.clone();
        let command = Command::SendVerificationCode { chat };
        self.driver
            .write(key, actor, caller.origin.clone(), command)
            .await?;
        Ok(())
    }

    /// Verifies the address if the code is right. The caller must have access to the chat.
    ///
    /// It answers only after the log has counted the guess, so parallel guesses gain nothing.
    pub async fn check_code(
        &self,
        origin: WriteOrigin,
        request: VerifyEmailRequest,
    ) -> Result<(), Status> {
        request_key(&request.request_id, &request)?;
        let guess = normalize_code(&request.code);
        if guess.len() != 6 {
            return Err(invalid(
                "code",
                "is not valid; give the six digits from the email",
            ));
        }

        let chat = self.find_recent_chat(&request.chat_id).await?;
        let id = request.request_id.as_str();
        let Err(status) = self.count_guess(origin.clone(), &chat, id, &guess).await else {
            return Ok(());
        };

        // The write has caught up, and may show that the guess was for a newer code.
        let current = self.driver.state().chats().get(&chat.id).cloned();
        let current = current.filter(|current| {
            current.details.email_verified || read_code_index(current) != read_code_index(&chat)
        });
        match current {
            Some(current) => self.count_guess(origin, &current, id, &guess).await,
            None => Err(status),
        }
    }

    async fn count_guess(
        &self,
        origin: WriteOrigin,
        chat: &Chat,
        request_id: &str,
        guess: &str,
    ) -> Result<(), Status> {
        if chat.details.email_verified {
            return Ok(());
        }

        let judged = judge_guess(&self.driver.state(), chat, request_id, guess);
        let guess = judged.ok_or(WriteError::Starting)?;
        let command = Command::VerifyEmail {
            chat: chat.id.clone(),
            index: guess.index,
            is_correct: guess.is_correct,
        };
        let actor = Actor::new("chat", chat.id.as_str());
        self.driver.write(guess.key, actor, origin, command).await?;

        if !guess.is_correct {
            return Err(invalid(
                "code",
                "is wrong; give the code from the newest email",
            ));
        }
        Ok(())
    }

    /// Returns a chat of the state. Catches up first, unless it has an address to verify.
    async fn find_recent_chat(&self, id: &str) -> Result<Arc<Chat>, Status> {
        let local = self.driver.state().chats().get(&ChatId::from(id)).cloned();
        let is_lagging = self.driver.lifecycle().stale_since().is_some();
        if let Some(chat) = local.filter(|chat| !is_lagging && has_unverified_address(chat)) {
            return Ok(chat);
        }

        self.driver.wait_linearizable().await?;
        let chat = self.driver.state().chats().get(&ChatId::from(id)).cloned();
        chat.ok_or_else(|| {
            conflict(format!(
                "chat '{id}' is not open, and did not close recently; start a new one"
            ))
        })
    }
}

fn has_unverified_address(chat: &Chat) -> bool {
    !chat.details.email.is_empty() && !chat.details.email_verified
}

/// Returns the index that identifies the chat's newest code, if it has one.
fn read_code_index(chat: &Chat) -> Option<u64> {
    let verification = chat.conversation.verification.as_ref();
    verification.map(|verification| verification.index)
}

/// A guess of a code, without the code.
struct JudgedGuess {
    key: RequestKey,
    /// Identifies the verification; 0 = the chat has none.
    index: u64,
    is_correct: bool,
}

/// Returns `None` if the cluster has no secret yet.
fn judge_guess(state: &State, chat: &Chat, request_id: &str, guess: &str) -> Option<JudgedGuess> {
    let verification = chat.conversation.verification.clone().unwrap_or_default();
    let code = derive_code(&chat.id, &verification, state)?;

    // Another guess under the same request id must count too, and its digest would reveal it.
    let subject = format!("{} {guess} {request_id}", verification.index);
    let id = HEXLOWER.encode(&derive_secret("mguess.", &subject, state)?);
    Some(JudgedGuess {
        key: id.into(),
        index: verification.index,
        is_correct: equals_secret(&code, guess),
    })
}
