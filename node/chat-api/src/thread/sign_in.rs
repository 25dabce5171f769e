//! Handles a website's token: adopts the tab's chat, or revokes the previous user's browser.

use meridian_admission::access::widget::VisitorAccess;
use meridian_core::command::Command;
use meridian_core::ids::{ContactId, OrEmpty};
use meridian_core::model::contact::{Adoption, ContactChange};
use meridian_core::state::Chat;
use meridian_engine::contacts::inheritance::Heir;
use meridian_engine::contacts::input::{merge_change, read_claims};
use meridian_engine::contacts::{list_record_chats, revoke_browser, write_idempotent};
use meridian_engine::driver::{WriteError, WriteOrigin};
use meridian_identity::credentials::widget_tokens::BrowserToken;
use tonic::Status;

use super::VisitorThread;

impl VisitorThread<'_> {
    /// Brings the browser and the open chats in line with the website's token for `contact`.
    pub(super) async fn sign_in(
        self,
        origin: &WriteOrigin,
        contact: &ContactId,
        open_chat: &str,
    ) -> Result<(), Status> {
        let Some(claims) = self.visit.claims.as_ref().map(read_claims) else {
            return Ok(());
        };

        if let Some(token) = &self.visit.browser {
            let signed_in = Some(token.digest_contact(contact));
            if token.signed_in.is_some() && token.signed_in != signed_in {
                revoke_browser(self.driver, origin, &token.contact()).await?;
                self.store_cookie(None)?;
            } else {
                if let Some(adoption) = self.plan_adoption(token, contact, open_chat).await? {
                    self.adopt_chat(origin, adoption, &claims).await?;
                }
                self.store_cookie(Some(&BrowserToken {
                    signed_in,
                    ..token.clone()
                }))?;
            }
        }

        Ok(self.apply_new_claims(origin, contact, claims).await?)
    }

    /// Returns the adoption of the tab's chat, if that is open and the browser began it.
    async fn plan_adoption(
        self,
        token: &BrowserToken,
        contact: &ContactId,
        open_chat: &str,
    ) -> Result<Option<Adoption>, Status> {
        let access = VisitorAccess::Browser(token.clone());
        let chat = self.driver.state().chats().get(&open_chat.into()).cloned();
        let chat = chat.filter(|chat| chat.is_contacts_own() && access.covers(chat));
        let Some(chat) = chat.filter(|chat| !chat.is_closed()) else {
            return Ok(None);
        };

        let chats = list_record_chats(self.driver, Some(contact), &chat.queue).await?;
        let mut record = Heir::Contact(&chats).inherit(&self.driver.state(), &chat.queue);
        // Without the previous chat, nothing tells inherited details from those of this chat.
        let own = match &chat.visit.previous_chat {
            None => Some(find_own_details(&chat, None)),
            Some(id) => {
                let previous = self.driver.history().find_chat(id).await?;
                previous.map(|previous| find_own_details(&chat, Some(&previous)))
            }
        };
        record.merge(&own.unwrap_or_default());

        Ok(Some(Adoption {
            chat: chat.id.clone(),
            browser: token.contact(),
            visitor: contact.clone(),
            details: record.details,
            profile: record.profile,
            previous_chat: chats.first().map(|chat| chat.id.clone()),
        }))
    }

    async fn adopt_chat(
        self,
        origin: &WriteOrigin,
        mut adoption: Adoption,
        claims: &ContactChange,
    ) -> Result<(), WriteError> {
        merge_change(claims, &mut adoption.details, &mut adoption.profile);

        let command = Command::AdoptChat(Box::new(adoption));
        ignore_rejection(write_idempotent(self.driver, origin, command).await)
    }

    /// Updates the contact's open chats if the website's claims have changed since their start.
    async fn apply_new_claims(
        self,
        origin: &WriteOrigin,
        contact: &ContactId,
        claims: ContactChange,
    ) -> Result<(), WriteError> {
        let outdated = self
            .driver
            .state()
            .chats_of_contact(Some(contact))
            .find(|c| !c.is_closed() && Some(c.profile.claims_digest) != claims.claims_digest)
            .map(|chat| chat.id.clone());
        let Some(chat) = outdated else {
            return Ok(());
        };

        let command = Command::UpdateContact {
            chat,
            change: Box::new(claims),
            all_chats: true,
        };
        ignore_rejection(write_idempotent(self.driver, origin, command).await)
    }
}

/// Returns the fields that were given in `chat` itself. The others came from the browser's previous
/// chat, which may have been another person's.
fn find_own_details(chat: &Chat, previous: Option<&Chat>) -> ContactChange {
    let own = |field: fn(&Chat) -> &str| {
        let is_new = previous.is_none_or(|previous| field(previous) != field(chat));
        (is_new && !field(chat).is_empty()).then(|| field(chat).to_owned())
    };
    let mut attributes = chat.profile.attributes.clone();
    attributes.retain(|name, value| {
        previous.is_none_or(|previous| previous.profile.attributes.get(name) != Some(&*value))
    });

    ContactChange {
        name: own(|chat| &chat.details.name),
        email: own(|chat| &chat.details.email),
        email_verified: chat.details.email_verified,
        by_staff: chat.details.email_by_staff,
        phone: own(|chat| &chat.details.phone),
        language: own(|chat| chat.profile.language.or_empty()),
        set_attributes: attributes,
        ..ContactChange::default()
    }
}

/// A chat may close, or another tab may adopt it first. The widget must load all the same.
fn ignore_rejection(written: Result<(), WriteError>) -> Result<(), WriteError> {
    match written {
        Err(WriteError::Rejected(_)) => Ok(()),
        other => other,
    }
}
