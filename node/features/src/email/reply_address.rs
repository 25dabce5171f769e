//! Signs a chat id into the address in `Reply-To`: `reply+CHATSIGNATURE@example.com`.
//!
//! The address is the only proof that an email belongs to a chat. `From` can be forged, and relays
//! rewrite `Message-ID`. The signature covers the visitor's address, so it ends when that changes.

use data_encoding::BASE32_NOPAD;
use lettre::Address;
use meridian_base::credentials::tokens::{derive_secret, equals_secret};
use meridian_routing::ids::ChatId;
use meridian_routing::state::{Chat, State};

/// 80 bits, which nobody guesses by sending email.
const SIGNATURE_BYTES: usize = 10;
const SIGNATURE_LETTERS: usize = 16;

/// Returns a chat's reply address at `mailbox`, or `None` if the cluster has no secret yet.
pub(crate) fn sign_reply_address(mailbox: &Address, chat: &Chat, state: &State) -> Option<Address> {
    let user = format!("{}+{}{}", mailbox.user(), chat.id, sign_chat(chat, state)?);
    Address::new(user, mailbox.domain()).ok()
}

fn sign_chat(chat: &Chat, state: &State) -> Option<String> {
    let subject = format!("{} {}", chat.id, chat.details.email.to_lowercase());
    let signature = derive_secret("mreply.", &subject, state)?;
    Some(
        BASE32_NOPAD
            .encode(&signature[..SIGNATURE_BYTES])
            .to_lowercase(),
    )
}

/// The claim of a recipient address to be a chat's reply address.
#[derive(Debug)]
pub(crate) struct ReplyClaim {
    pub(crate) chat: ChatId,
    pub(crate) signature: String,
}

impl ReplyClaim {
    /// Parses an address in lower case. Ignores its domain, which forwarding may change.
    pub fn parse(mailbox: &Address, recipient: &str) -> Option<Self> {
        let (user, _) = recipient.split_once('@')?;
        let tag = user.strip_prefix(&mailbox.user().to_lowercase())?;
        let tag = tag.strip_prefix('+')?;
        let (chat, signature) = tag.split_at_checked(tag.len().checked_sub(SIGNATURE_LETTERS)?)?;

        let is_plain = !chat.is_empty() && tag.bytes().all(|byte| byte.is_ascii_alphanumeric());
        is_plain.then(|| Self {
            chat: chat.into(),
            signature: signature.to_owned(),
        })
    }

    /// Returns true if the address was signed for the chat and its current visitor's address.
    pub fn verify(&self, chat: &Chat, state: &State) -> bool {
        sign_chat(chat, state).is_some_and(|signature| equals_secret(&signature, &self.signature))
    }
}
