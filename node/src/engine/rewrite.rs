//! Changes the record of a closed chat that has left the state.

use meridian_routing::command::Command;
use meridian_routing::ids::ChatId;
use meridian_routing::model::effect::Reject;
use meridian_routing::state::Chat;
use sha2::{Digest as _, Sha256};
use tonic::Status;

use crate::engine::convert::command::RequestKey;
use crate::engine::convert::history::encode_chat;
use crate::engine::driver::{Driver, WriteError, WriteOrigin};
use crate::engine::history::HistoryReader;
use crate::engine::prepare::prepare_command;

/// Attempts before a rewrite gives up. Each failure means that another rewrite succeeded.
const ATTEMPTS_MAX: usize = 16;

/// Applies `edit` to the stored record of a chat. Does nothing if the chat is erased or expired.
///
/// Returns false if the chat is still in the state, where only commands change it.
///
/// # Errors
/// The history is unreadable, or the write fails.
pub async fn rewrite_closed_chat(
    driver: &Driver,
    history: &HistoryReader,
    id: &ChatId,
    edit: impl Fn(&mut Chat),
) -> Result<bool, Status> {
    for _ in 0..ATTEMPTS_MAX {
        driver.wait_linearizable().await?;
        if driver.state().chats().contains_key(id) {
            return Ok(false);
        }
        let Some(stored) = history.read_closed_chat(id).await? else {
            return Ok(true);
        };

        let mut changed = stored.clone();
        edit(&mut changed);
        if changed == stored {
            return Ok(true);
        }
        changed.index = driver.state().meta().index;

        // Rewrites of one version share a request id, so the core accepts only the first.
        let (_, record) = encode_chat(&changed);
        let key = RequestKey {
            id: stored.index.to_string(),
            digest: Sha256::digest(&record).into(),
        };
        let chat = id.clone();
        let command = Command::RewriteClosedChat { chat, record };
        let command = prepare_command(driver.replica(), command);
        let written = driver.write(
            key,
            format!("rewrite:{id}"),
            WriteOrigin::default(),
            command,
        );
        match written.await {
            Ok(_) => return Ok(true),
            Err(WriteError::Rejected(Reject::Conflict(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(WriteError::Busy.into())
}
