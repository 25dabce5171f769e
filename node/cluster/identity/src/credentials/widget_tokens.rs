//! The tokens of a widget's visitors: a browser's identity, and a mail's link.
//!
//! They are signed, not stored. The chats that they name record their revocation.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_core::ids::ContactId;
use meridian_core::model::scope::{AccessHolder, hash_recipient};
use meridian_core::state::{Chat, State};
use meridian_time::UtcTime;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::visitor_tokens::{VISITOR_TOKEN_MS_MAX, sign_visitor_value, verify_visitor_value};
use crate::contact_id::browser_namespace;

/// Prefix of browser tokens.
pub const BROWSER_TOKEN_PREFIX: &str = "mbrowser.";
/// Prefix of the tokens in links.
pub const LINK_TOKEN_PREFIX: &str = "mopen.";
/// The widget that opens the links of chats without one. No configured id starts like this.
pub const LINK_WIDGET: &str = "_link";
/// Bytes of a digest that a token keeps.
const DIGEST_BYTES: usize = 12;

/// The identity of a browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrowserToken {
    /// The browser's contact id.
    pub browser: String,
    /// The only chat that the token opens; `None` = all chats of the browser.
    pub chat: Option<String>,
    /// A digest of the contact who has signed in with this browser.
    pub signed_in: Option<String>,
}

impl BrowserToken {
    /// Signs the token. Returns `None` until the cluster has its secret.
    pub fn sign(&self, state: &State, until: UtcTime) -> Option<String> {
        sign_visitor_value(BROWSER_TOKEN_PREFIX, self, state, until)
    }

    /// Returns `None` if a token is forged, expired or of another widget.
    pub fn verify(token: &str, widget: &str, state: &State, now: UtcTime) -> Option<Self> {
        let token: Self = verify_visitor_value(
            BROWSER_TOKEN_PREFIX,
            token,
            state,
            now,
            VISITOR_TOKEN_MS_MAX,
        )?;
        (token.contact().split().0 == browser_namespace(widget)).then_some(token)
    }

    /// Returns the browser as a contact.
    pub fn contact(&self) -> ContactId {
        self.browser.as_str().into()
    }

    /// Returns the value of `signed_in` for a contact.
    pub fn digest_contact(&self, contact: &ContactId) -> String {
        digest_pair(&self.browser, contact.as_str())
    }
}

/// The permission to open one chat, while that chat keeps its email address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkToken {
    /// The widget that opens the link.
    #[serde(rename = "w")]
    pub widget: String,
    /// The queue in which the chat may be continued.
    #[serde(rename = "q")]
    pub queue: String,
    /// The chat.
    #[serde(rename = "c")]
    pub chat: String,
    /// Expiry time.
    #[serde(rename = "u")]
    pub until: UtcTime,
    /// A digest of the address.
    #[serde(rename = "a")]
    address: String,
}

impl LinkToken {
    /// Creates the token of a chat. It names the chat's widget, if that still exists.
    pub fn new(chat: &Chat, state: &State, until: UtcTime) -> Self {
        let mut widgets = state.workspace().widgets.iter();
        let widget = widgets.find(|widget| Some(&widget.id) == chat.visit.widget.as_ref());
        Self {
            widget: widget
                .map_or(LINK_WIDGET, |widget| widget.id.as_str())
                .to_owned(),
            queue: chat.queue.to_string(),
            chat: chat.id.to_string(),
            until,
            address: digest_recipient(chat.id.as_str(), &chat.details.email),
        }
    }

    /// Signs the token. Returns `None` until the cluster has its secret.
    pub fn sign(&self, state: &State) -> Option<String> {
        sign_visitor_value(LINK_TOKEN_PREFIX, self, state, self.until)
    }

    /// Returns `None` if a token is forged, expired or of another widget.
    pub fn verify(token: &str, widget: &str, state: &State, now: UtcTime) -> Option<Self> {
        verify_visitor_value(LINK_TOKEN_PREFIX, token, state, now, VISITOR_TOKEN_MS_MAX)
            .filter(|t: &Self| t.widget == widget)
    }

    /// Returns true if the link was sent to this address.
    pub fn was_sent_to(&self, address: &str) -> bool {
        self.address == digest_recipient(&self.chat, address)
    }

    /// Returns the link's holder, whose address the core compares with the chat's.
    pub fn to_holder(&self) -> AccessHolder {
        // Only a node can sign a token, so its digest always decodes.
        AccessHolder::Recipient(URL_SAFE_NO_PAD.decode(&self.address).unwrap_or_default())
    }
}

/// Returns the digest that ties an emailed link to its recipient without showing the address.
pub fn digest_recipient(chat: &str, address: &str) -> String {
    URL_SAFE_NO_PAD.encode(&hash_recipient(chat, address)[..DIGEST_BYTES])
}

fn digest_pair(salt: &str, value: &str) -> String {
    URL_SAFE_NO_PAD.encode(&Sha256::digest(format!("{salt}\0{value}"))[..DIGEST_BYTES])
}
