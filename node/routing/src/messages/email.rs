//! Adds emails to the outbox and deletes them.

use std::collections::BTreeMap;

use crate::ids::{ChatId, Millis};
use crate::model::effect::{Answer, Reject};
use crate::model::outbox::*;
use crate::state::{EntityKey, State};

impl State {
    /// Returns the pending emails.
    pub fn outbox(&self) -> &BTreeMap<EmailId, PendingEmail> {
        &self.outbox
    }

    /// Queues the public entries so far as a transcript.
    pub(crate) fn email_transcript(
        &mut self,
        id: &ChatId,
        address: &str,
    ) -> Result<Answer, Reject> {
        self.check_visitor_chat(id)?;
        let conversation = &self.chat(id)?.conversation;
        // Otherwise a visitor could cause email without any part of the staff.
        if conversation.last_staff_number == 0 {
            let problem = format!("chat '{id}' has no reply yet; ask again after the first reply");
            return Err(Reject::Conflict(problem));
        }
        let full = |field: &str, limit, retry_ms| Reject::Full {
            field: field.into(),
            limit,
            retry_ms,
        };
        if conversation.transcript_emails >= TRANSCRIPT_EMAILS_MAX {
            return Err(full("transcript_emails", TRANSCRIPT_EMAILS_MAX.into(), 0));
        }
        if self.outbox.len() >= OUTBOX_MAX {
            return Err(full("outbox", OUTBOX_MAX as u64, 60_000));
        }
        let email = PendingEmail {
            kind: EmailKind::Transcript,
            address: address.to_owned(),
            first_number: 1,
            last_number: conversation.public_count,
            due: self.meta.now,
        };
        self.put_email(id, self.meta.index, email);
        self.edit_conversation(id, |c| c.transcript_emails += 1);
        if self.chats[id].is_closed() {
            self.work.history.insert(id.clone(), self.chats[id].clone());
        }
        Ok(Answer::Done)
    }

    /// Adds a message of the staff to the chat's next email, if the visitor left an address.
    pub(super) fn collect_for_email(&mut self, id: &ChatId, number: u32) {
        let delay = Millis::from(self.workspace.email_unread_after_ms);
        if delay == 0 || !self.chats[id].contact.contains('@') {
            return;
        }
        let (now, address) = (self.meta.now, self.chats[id].contact.trim());
        let collecting = self
            .emails_of(id)
            .find(|(_, e)| e.due > now && e.address == address);
        if let Some((known, email)) = collecting {
            let longer = PendingEmail {
                last_number: number,
                ..email.clone()
            };
            self.put_email(id, known.index, longer);
        } else if self.outbox.len() < OUTBOX_MAX {
            let email = PendingEmail {
                kind: EmailKind::Unread,
                address: address.to_owned(),
                first_number: number,
                last_number: number,
                due: now + delay,
            };
            self.put_email(id, self.meta.index, email);
        }
    }

    /// Deletes emails from the outbox. Ignores unknown ids, because two leaders may deliver one.
    pub(crate) fn finish_emails(&mut self, ids: &[EmailId]) {
        for id in ids {
            if self.outbox.remove(id).is_some() {
                self.work.dirty.push(EntityKey::Email(id.clone()));
            }
        }
    }

    /// Deletes the pending emails of an erased chat.
    pub(crate) fn discard_emails(&mut self, chat: &ChatId) {
        let ids: Vec<_> = self.emails_of(chat).map(|(id, _)| id.clone()).collect();
        self.finish_emails(&ids);
    }

    fn emails_of(&self, chat: &ChatId) -> impl Iterator<Item = (&EmailId, &PendingEmail)> {
        let bound = |index| EmailId {
            chat: chat.clone(),
            index,
        };
        self.outbox.range(bound(0)..=bound(u64::MAX))
    }

    fn put_email(&mut self, chat: &ChatId, index: u64, email: PendingEmail) {
        let id = EmailId {
            chat: chat.clone(),
            index,
        };
        self.outbox.insert(id.clone(), email);
        self.work.dirty.push(EntityKey::Email(id));
    }
}
