//! Composes the emails of the outbox.
//!
//! Links and reply addresses go only to the chat's address.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use jiff::tz::{TimeZone, TimeZoneDatabase};
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, MessageBuilder, MultiPart, SinglePart};
use lettre::{Address, Message};
use meridian_core::ids::OrEmpty;
use meridian_core::model::copies::CopyId;
use meridian_core::model::outbox::{Delivery, DeliveryId, Email, EmailKind};
use meridian_core::state::{Chat, State};
use meridian_engine::contacts::THREAD_KEPT_MS;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::{Driver, WriteError};
use meridian_engine::grants::{disguise_email_id, issue_chat_link};
use meridian_environment::delivery::DeliveryError;
use meridian_identity::address::{normalize_address, parse_recipient};
use meridian_time::UtcTime;

use super::brand::{choose_words, find_brand};
use super::code::derive_code;
use super::draft::EmailDraft;
use super::enclosures::read_enclosures;
use super::letter::{Brand, Letter};
use super::reply_address::sign_reply_address;
use super::sign_in::write_sign_in_letter;
use super::smtp::to_ascii_domain;
use super::survey::sign_survey_link;
use super::words::Words;
use crate::attachment_store::AttachmentStore;
use crate::transcript::direction::{remove_direction_controls, replace_controls};

/// Ask for no out-of-office reply: RFC 3834, and Exchange's own header.
const AUTOMATIC_HEADERS: [(&str, &str); 2] = [
    ("Auto-Submitted", "auto-generated"),
    ("X-Auto-Response-Suppress", "OOF, AutoReply"),
];

/// Composes email.
pub(crate) struct Mailer {
    attachments: Option<Arc<AttachmentStore>>,
    from: Mailbox,
    reply_to: Option<Address>,
    public_url: String,
}

/// An email that is ready to send.
pub(crate) struct ComposedEmail {
    pub(crate) message: Message,
    /// True if it carries a person's answer.
    pub(crate) is_personal: bool,
    /// The copies of its answers, each with its address in the envelope.
    pub(crate) copies: Vec<(CopyId, Address)>,
}

impl Mailer {
    /// Creates the mailer if email is configured.
    pub(crate) fn new(
        context: &NodeContext,
        attachments: Option<Arc<AttachmentStore>>,
    ) -> Option<Self> {
        let settings = &context.settings;
        Some(Self {
            attachments,
            from: settings.email.email_from.clone()?,
            reply_to: settings.email.email_reply_to.clone(),
            public_url: settings.web.public_url().unwrap_or_default().to_owned(),
        })
    }

    /// Composes the emails of a delivery. Returns none if its messages are read, removed or erased,
    /// or if its code has ended.
    pub(crate) async fn compose_emails(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
        email: &Email,
    ) -> Result<Vec<ComposedEmail>, DeliveryError> {
        let to = parse_recipient(&email.address);
        let to = to.ok_or_else(|| DeliveryError::Permanent("the address is invalid".into()))?;
        if email.kind == EmailKind::SignIn {
            let message = self.compose_sign_in(driver, id, email, to, delivery.due);
            let message = message.transpose().map_err(report_malformed)?;
            let composed = message.map(|message| ComposedEmail {
                message,
                is_personal: false,
                copies: Vec::new(),
            });
            return Ok(composed.into_iter().collect());
        }
        let Some(chat) = driver.history().find_chat(&id.chat).await? else {
            return Ok(Vec::new());
        };

        let now = driver.now();
        let draft = self.prepare_draft(&driver.state(), chat, id, email, now);
        let draft = draft.ok_or(WriteError::Starting)?;
        let letter = match email.kind {
            EmailKind::Verification => draft.write_code(),
            _ => draft.write_messages(driver.history(), delivery).await?,
        };
        let letters = match letter {
            Some(letter) if email.kind == EmailKind::Unread => letter.split_by_copies(),
            letter => letter.into_iter().collect(),
        };

        let mut emails = Vec::new();
        for letter in letters {
            let files = match &self.attachments {
                Some(store) if draft.answers_email() => {
                    read_enclosures(store, &id.chat, &letter).await?
                }
                _ => Vec::new(),
            };
            let start = self.start_message(
                &letter,
                &draft.words,
                &draft.brand,
                to.clone(),
                delivery.due,
            );
            let start = start.message_id(Some(draft.number_message_id(emails.len())));
            let message = self.build_message(start, &draft, &letter, files);

            let has_person = letter.messages.iter().any(|message| message.by_person);
            emails.push(ComposedEmail {
                message: message.map_err(report_malformed)?,
                is_personal: has_person && email.kind == EmailKind::Unread,
                copies: list_copies(&letter),
            });
        }
        Ok(emails)
    }

    /// Composes the email with a sign-in link. Returns `None` if the link has ended.
    fn compose_sign_in(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        email: &Email,
        to: Address,
        due: UtcTime,
    ) -> Option<Result<Message, lettre::error::Error>> {
        let now = driver.now();
        let state = driver.state();
        let draft = write_sign_in_letter(&state, id, email, &self.public_url, now)?;
        let message_id = self.format_message_id(&state, id)?;
        drop(state);

        let message = self.start_message(&draft.letter, &draft.words, &draft.brand, to, due);
        let body = MultiPart::alternative_plain_html(
            draft.letter.render_text(&draft.words),
            draft.letter.render_html(&draft.words, &draft.brand),
        );
        Some(message.message_id(Some(message_id)).multipart(body))
    }

    /// Returns `None` if the cluster has no secret yet.
    fn prepare_draft(
        &self,
        state: &State,
        chat: Arc<Chat>,
        id: &DeliveryId,
        email: &Email,
        now: UtcTime,
    ) -> Option<EmailDraft> {
        let is_own = normalize_address(&chat.details.email) == normalize_address(&email.address);
        let continues = is_own && email.kind != EmailKind::Verification;
        // The link shows the first email. A colleague or a form's user may have written that.
        let first_author = chat.visit.email_from.as_deref();
        let may_read = first_author.is_none_or(|first| first == normalize_address(&email.address));
        let link =
            issue_chat_link(&chat, state, now + THREAD_KEPT_MS).filter(|_| continues && may_read);
        let survey_link = sign_survey_link(state, &chat, now).filter(|_| continues);
        let mailbox = self.reply_to.as_ref().filter(|_| continues);
        let verification = chat.conversation.verification.as_deref();
        let verification = verification.filter(|open| open.is_open(&email.address, now));
        let zone = TimeZoneDatabase::bundled().get(chat.visit.time_zone.or_empty());
        let thread = DeliveryId {
            chat: id.chat.clone(),
            index: 0,
        };
        let thread_id = match &chat.visit.email_message_id {
            None => self.format_message_id(state, &thread)?,
            Some(first) => format!("<{first}>"),
        };

        Some(EmailDraft {
            kind: email.kind,
            words: choose_words(state, &chat),
            brand: find_brand(state, &chat),
            zone: zone.unwrap_or(TimeZone::UTC),
            is_verified: is_own && chat.details.email_verified,
            code: verification.and_then(|open| derive_code(&chat.id, open, state)),
            link: link.map(|path| format!("{}{path}", self.public_url)),
            survey_link: survey_link.map(|path| format!("{}{path}", self.public_url)),
            reply_to: mailbox.and_then(|mailbox| sign_reply_address(mailbox, &chat, state)),
            message_id: self.format_message_id(state, id)?,
            thread_id,
            chat,
        })
    }

    fn format_message_id(&self, state: &State, id: &DeliveryId) -> Option<String> {
        Some(format!(
            "<{}@{}>",
            disguise_email_id(state, id)?,
            self.from.email.domain()
        ))
    }

    fn format_sender_name(&self, brand: &Brand) -> String {
        let team = remove_direction_controls(&replace_controls(&brand.team));
        self.from.name.clone().unwrap_or(team)
    }

    /// Sets the headers that all emails have.
    fn start_message(
        &self,
        letter: &Letter,
        words: &Words,
        brand: &Brand,
        to: Address,
        due: UtcTime,
    ) -> MessageBuilder {
        let name = Some(self.format_sender_name(brand));
        let mut message = Message::builder()
            .from(Mailbox::new(name, self.from.email.clone()))
            .to(to_ascii_domain(to).into())
            .subject(replace_controls(&letter.subject))
            .date(UNIX_EPOCH + (due - UtcTime::EPOCH).to_std());

        let language = ("Content-Language", words.language());
        for (name, value) in AUTOMATIC_HEADERS.into_iter().chain([language]) {
            let name = HeaderName::new_from_ascii_str(name);
            message = message.raw_header(HeaderValue::new(name, value.to_owned()));
        }
        message
    }

    fn build_message(
        &self,
        mut message: MessageBuilder,
        draft: &EmailDraft,
        letter: &Letter,
        files: Vec<SinglePart>,
    ) -> Result<Message, lettre::error::Error> {
        let name = Some(self.format_sender_name(&draft.brand));
        for copy in letter
            .copies
            .iter()
            .filter_map(|copy| parse_recipient(copy))
        {
            message = message.cc(to_ascii_domain(copy).into());
        }
        if let Some(address) = draft.reply_to.clone() {
            message = message.reply_to(Mailbox::new(name, to_ascii_domain(address)));
        }
        if draft.kind != EmailKind::Verification {
            let thread = &draft.thread_id;
            message = message
                .in_reply_to(thread.clone())
                .references(thread.clone());
        }

        let body = MultiPart::alternative_plain_html(
            letter.render_text(&draft.words),
            letter.render_html(&draft.words, &draft.brand),
        );
        if files.is_empty() {
            return message.multipart(body);
        }
        let mixed = MultiPart::mixed().multipart(body);
        message.multipart(files.into_iter().fold(mixed, MultiPart::singlepart))
    }
}

/// Lists a copy for each answer and each further recipient of a letter.
fn list_copies(letter: &Letter) -> Vec<(CopyId, Address)> {
    let mut copies = Vec::new();
    for (position, copy) in (0..).zip(&letter.copies) {
        let Some(address) = parse_recipient(copy).map(to_ascii_domain) else {
            continue;
        };

        for message in &letter.messages {
            let number = message.number;
            copies.push((CopyId { number, position }, address.clone()));
        }
    }
    copies
}

fn report_malformed(error: lettre::error::Error) -> DeliveryError {
    DeliveryError::Permanent(error.to_string())
}
