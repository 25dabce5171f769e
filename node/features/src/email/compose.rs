//! Composes the emails of the outbox.
//!
//! Anybody can type a stranger's address. A visitor's own words, and their name, therefore go only
//! to the chat's verified address. So do a bot's messages, which can repeat both.
//! Links and reply addresses go only to the chat's address.
//! An answer to an email repeats its subject, because mail programs need that for a thread.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use jiff::tz::{TimeZone, TimeZoneDatabase};
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, MessageBuilder, MultiPart, SinglePart};
use lettre::{Address, Message};
use meridian_base::address::{normalize_address, parse_recipient};
use meridian_base::delivery::DeliveryError;
use meridian_engine::contacts::THREAD_KEPT_MS;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::{Driver, WriteError};
use meridian_engine::grants::{disguise_email_id, issue_chat_link};
use meridian_engine::history::{HistoryError, HistoryReader};
use meridian_routing::ids::Millis;
use meridian_routing::model::conversation::{ConversationEntry, MessageContent, ScanVerdict};
use meridian_routing::model::outbox::{Delivery, DeliveryId, Email, EmailKind};
use meridian_routing::state::{Chat, State};

use super::EMAIL_CHANNEL;
use super::brand::{choose_words, find_brand};
use super::code::derive_code;
use super::enclosures::read_enclosures;
use super::letter::{Brand, Letter, LetterMessage};
use super::reply_address::sign_reply_address;
use super::sign_in::write_sign_in_letter;
use super::smtp::to_ascii_domain;
use super::survey::{format_question, sign_survey_link};
use super::words::Words;
use crate::attachments::AttachmentStore;
use crate::transcript::TranscriptReader;
use crate::transcript::direction::{remove_direction_controls, replace_controls};

/// An email ends with the page that reaches this much text.
const BODY_BYTES: usize = 64 << 10;
/// Ask for no out-of-office reply: RFC 3834, and Exchange's own header.
const AUTOMATIC_HEADERS: [(&str, &str); 2] = [
    ("Auto-Submitted", "auto-generated"),
    ("X-Auto-Response-Suppress", "OOF, AutoReply"),
];

/// Composes email.
pub(crate) struct Mailer {
    history: HistoryReader,
    attachments: Option<Arc<AttachmentStore>>,
    from: Mailbox,
    reply_to: Option<Address>,
    public_url: String,
}

/// An email in preparation, with everything that it takes from the state.
struct EmailDraft {
    chat: Arc<Chat>,
    kind: EmailKind,
    words: Words,
    brand: Brand,
    zone: TimeZone,
    /// True if the recipient is the chat's verified address.
    is_verified: bool,
    /// The code, if the recipient has an open verification.
    code: Option<String>,
    link: Option<String>,
    survey_link: Option<String>,
    reply_to: Option<Address>,
    message_id: String,
    /// The id that all emails of the chat refer to, so that they form one thread.
    thread_id: String,
}

impl Mailer {
    /// Creates the mailer if email is configured.
    pub(crate) fn new(
        context: &NodeContext,
        attachments: Option<Arc<AttachmentStore>>,
    ) -> Option<Self> {
        let settings = &context.settings;
        Some(Self {
            history: context.history.clone(),
            attachments,
            from: settings.email.email_from.clone()?,
            reply_to: settings.email.email_reply_to.clone(),
            public_url: settings.web.public_url().unwrap_or_default().to_owned(),
        })
    }

    /// Composes an email. Returns `None` if its messages are read, removed or erased, or if its
    /// code has ended.
    pub(crate) async fn compose_email(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        delivery: &Delivery,
        email: &Email,
    ) -> Result<Option<Message>, DeliveryError> {
        let to = parse_recipient(&email.address);
        let to = to.ok_or_else(|| DeliveryError::Permanent("the address is invalid".into()))?;
        if email.kind == EmailKind::SignIn {
            let message = self.compose_sign_in(driver, id, email, to, delivery.due);
            let message = message.transpose();
            return message.map_err(|error| DeliveryError::Permanent(error.to_string()));
        }
        let Some(chat) = self.history.find_chat(&id.chat).await? else {
            return Ok(None);
        };

        let now = driver.now();
        let draft = self.prepare_draft(&driver.state(), chat, id, email, now);
        let draft = draft.ok_or(WriteError::Starting)?;
        let letter = match email.kind {
            EmailKind::Verification => draft.write_code(),
            _ => draft.write_messages(&self.history, delivery).await?,
        };
        let Some(letter) = letter else {
            return Ok(None);
        };

        let files = match &self.attachments {
            Some(store) if draft.answers_email() => {
                read_enclosures(store, &id.chat, &letter).await?
            }
            _ => Vec::new(),
        };
        let message = self.build_message(&draft, &letter, files, to, delivery.due);
        let message = message.map_err(|error| DeliveryError::Permanent(error.to_string()))?;
        Ok(Some(message))
    }

    /// Composes the email with a sign-in link. Returns `None` if the link has ended.
    fn compose_sign_in(
        &self,
        driver: &Driver,
        id: &DeliveryId,
        email: &Email,
        to: Address,
        due: Millis,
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
        now: Millis,
    ) -> Option<EmailDraft> {
        let is_own = normalize_address(&chat.details.email) == normalize_address(&email.address);
        let continues = is_own && email.kind != EmailKind::Verification;
        let link = issue_chat_link(&chat, state, now + THREAD_KEPT_MS).filter(|_| continues);
        let survey_link = sign_survey_link(state, &chat, now).filter(|_| continues);
        let mailbox = self.reply_to.as_ref().filter(|_| continues);
        let verification = chat.conversation.verification.as_deref();
        let verification = verification.filter(|open| open.is_open(&email.address, now));
        let zone = TimeZoneDatabase::bundled().get(&chat.visit.time_zone);
        let thread = DeliveryId {
            chat: id.chat.clone(),
            index: 0,
        };
        let thread_id = match chat.visit.email_message_id.as_str() {
            "" => self.format_message_id(state, &thread)?,
            first => format!("<{first}>"),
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
        due: Millis,
    ) -> MessageBuilder {
        let name = Some(self.format_sender_name(brand));
        let mut message = Message::builder()
            .from(Mailbox::new(name, self.from.email.clone()))
            .to(to_ascii_domain(to).into())
            .subject(replace_controls(&letter.subject))
            .date(UNIX_EPOCH + Duration::from_millis(due.unsigned_abs()));

        let language = ("Content-Language", words.language());
        for (name, value) in AUTOMATIC_HEADERS.into_iter().chain([language]) {
            let name = HeaderName::new_from_ascii_str(name);
            message = message.raw_header(HeaderValue::new(name, value.to_owned()));
        }
        message
    }

    fn build_message(
        &self,
        draft: &EmailDraft,
        letter: &Letter,
        files: Vec<SinglePart>,
        to: Address,
        due: Millis,
    ) -> Result<Message, lettre::error::Error> {
        let name = Some(self.format_sender_name(&draft.brand));
        let mut message = self
            .start_message(letter, &draft.words, &draft.brand, to, due)
            .message_id(Some(draft.message_id.clone()));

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

impl EmailDraft {
    /// Returns true if it carries answers in a chat that an email started.
    fn answers_email(&self) -> bool {
        self.kind == EmailKind::Unread && self.chat.channel == EMAIL_CHANNEL
    }

    /// Returns the subject of the visitor's email as that of a reply, or else the text `key`.
    fn format_subject(&self, key: &str) -> String {
        let subject = &self.chat.visit.email_subject;
        if !self.answers_email() || subject.is_empty() {
            return self.format_text(key);
        }

        if subject.to_lowercase().starts_with("re:") {
            return subject.clone();
        }
        format!("Re: {subject}")
    }

    /// Returns a text whose only placeholder is the team.
    fn format_text(&self, key: &str) -> String {
        self.words.format(key, &[("team", &self.brand.team)])
    }

    fn format_greeting(&self) -> String {
        let name = self.chat.details.name.as_str();
        if !self.is_verified || name.is_empty() {
            return self.format_text("hello");
        }
        self.words.format("hello_name", &[("name", name)])
    }

    fn write_code(&self) -> Option<Letter> {
        let code = self.code.as_deref()?;
        let values = [("code", code), ("team", &self.brand.team)];

        Some(Letter {
            subject: self.words.format("code_subject", &values),
            greeting: self.format_greeting(),
            intro: self.format_text("code_intro"),
            code: Some(code.to_owned()),
            notes: vec![self.format_text("code_note")],
            footer: vec![self.format_text("footer")],
            ..Letter::default()
        })
    }

    /// Writes the unread answers or a transcript. Returns `None` if no answer is unread.
    async fn write_messages(
        &self,
        history: &HistoryReader,
        delivery: &Delivery,
    ) -> Result<Option<Letter>, HistoryError> {
        let is_transcript = self.kind == EmailKind::Transcript;
        let (subject, intro, read) = if is_transcript {
            ("transcript_subject", "transcript_intro", 0)
        } else {
            (
                "unread_subject",
                "unread_intro",
                self.chat.conversation.visitor_read,
            )
        };

        let numbers = delivery.first_number.max(read + 1)..=delivery.last_number;
        let mut reader = TranscriptReader::for_visitor(self.chat.clone(), numbers);
        let messages = self.read_messages(history, &mut reader).await?;
        if messages.is_empty() && !is_transcript {
            return Ok(None);
        }

        let mut notes = Vec::new();
        if !reader.is_finished() {
            notes.push(self.format_text("shortened"));
        }
        if is_transcript && !self.is_verified {
            notes.push(self.format_text("answers_only"));
        }

        let question = self.chat.asked_survey();
        let question = question.map(|kind| format_question(&self.words, kind));
        let zone = [("zone", self.zone.iana_name().unwrap_or("UTC"))];
        Ok(Some(Letter {
            subject: self.format_subject(subject),
            greeting: self.format_greeting(),
            intro: self.format_text(intro),
            code: None,
            messages,
            notes,
            link: self.link.clone(),
            accepts_reply: self.reply_to.is_some(),
            survey: question.zip(self.survey_link.clone()),
            footer: vec![
                self.format_text("footer"),
                self.words.format("time_zone", &zone),
            ],
        }))
    }

    async fn read_messages(
        &self,
        history: &HistoryReader,
        reader: &mut TranscriptReader,
    ) -> Result<Vec<LetterMessage>, HistoryError> {
        let mut messages = Vec::new();
        let mut bytes = 0;

        while !reader.is_finished() && bytes < BODY_BYTES {
            let page = reader.read_page(history).await?.into_iter();
            let shown = page.filter(|line| self.may_carry(&line.entry));
            for message in shown.filter_map(|line| self.present_entry(line.entry)) {
                bytes += message.text.len() + message.date.len();
                messages.push(message);
            }
        }
        Ok(messages)
    }

    /// Returns true if an entry belongs in this email. An unverified address gets only what the
    /// staff's people wrote.
    fn may_carry(&self, entry: &ConversationEntry) -> bool {
        if entry.is_by_visitor() {
            return self.is_verified && self.kind == EmailKind::Transcript;
        }
        self.is_verified || entry.author.as_ref().is_some_and(|author| !author.bot)
    }

    /// Returns an answer's translation above its original, or says that it has none.
    fn format_answer(&self, content: &MessageContent) -> String {
        let original = &content.text;
        match content.translated_text() {
            Some(text) if text != original => {
                format!("{text}\n\n{}\n{original}", self.format_text("translated"))
            }
            _ if content.is_untranslated() => {
                format!("{original}\n\n{}", self.format_text("untranslated"))
            }
            _ => original.clone(),
        }
    }

    /// Returns `None` for an entry without text or file.
    fn present_entry(&self, entry: ConversationEntry) -> Option<LetterMessage> {
        let by_visitor = entry.is_by_visitor();
        let content = entry.content?;
        let file = content.attachment.as_ref().map(|file| {
            let is_blocked = file.verdict == ScanVerdict::Blocked;
            let key = if is_blocked { "file_refused" } else { "file" };
            self.words.format(key, &[("name", &file.name)])
        });
        if content.text.is_empty() && file.is_none() {
            return None;
        }

        let author = entry.author?;
        let author = match author.name {
            _ if by_visitor => self.format_text("you"),
            name if author.bot => self.words.format("bot_name", &[("name", &name)]),
            name if name.is_empty() => self.brand.team.clone(),
            name => name,
        };
        Some(LetterMessage {
            author,
            by_visitor,
            date: self.words.format_date(entry.at, &self.zone),
            text: if by_visitor {
                content.text
            } else {
                self.format_answer(&content)
            },
            file,
            attachment: content.attachment,
        })
    }
}
