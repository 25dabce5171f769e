//! Marks an answer as failed when a mail server reports that it was not delivered.

use meridian_core::command::Command;
use meridian_core::state::Chat;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::rewrite::rewrite_closed_chat;
use tonic::Status;

use super::{EmailCaller, EmailHandler};
use crate::email::incoming::IncomingEmail;

impl EmailHandler {
    /// Marks the mailed answer as failed if the email reports that it could not be delivered.
    /// Returns true if the report names a chat.
    pub(super) async fn record_bounce(
        &self,
        caller: &EmailCaller,
        email: &IncomingEmail,
    ) -> Result<bool, Status> {
        let found = self
            .find_addressed_chat(caller, email.bounced_reply_to.as_slice())
            .await?;
        let Some(chat) = found else {
            return Ok(false);
        };

        // A mail server may try for days, long after the chat has left the state.
        let fail = |chat: &mut Chat| {
            let mailed = &mut chat.conversation.mailed;
            mailed.sent = mailed.sent.and(Some(false));
        };
        if !rewrite_closed_chat(&self.driver, &chat.id, fail).await? {
            let chat = chat.id.clone();
            self.write(caller, RequestKey::default(), Command::BounceEmail { chat })
                .await?;
        }
        Ok(true)
    }
}
