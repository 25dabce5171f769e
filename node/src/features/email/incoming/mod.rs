//! Parses an email that a mail server has received: its recipients, text, quote and files.

mod html;
mod quotes;
#[cfg(test)]
mod tests;

use data_encoding::HEXLOWER;
use mail_parser::{Message, MessageParser, MessagePart, MimeHeaders as _, PartType};
use meridian_routing::limits::MESSAGE_BYTES_MAX;
use meridian_routing::model::conversation::MessageContent;
use sha2::{Digest as _, Sha256};

use crate::base::credentials::widget_tokens::LINK_TOKEN_PREFIX;

/// The headers that name a recipient. Mail servers add the last three from the envelope.
const RECIPIENT_HEADERS: [&str; 5] = ["to", "cc", "delivered-to", "x-original-to", "envelope-to"];
/// Further recipients are ignored, because each may cost a read of the history.
const RECIPIENTS_MAX: usize = 100;

/// A file in a received email.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IncomingFile {
    pub(crate) name: String,
    pub(crate) content: Vec<u8>,
}

/// A received email.
#[derive(Debug)]
pub(crate) struct IncomingEmail {
    /// Identifies the email across repeated deliveries. It is valid as a sender id.
    pub(crate) id: String,
    /// The address in `From`, in lower case. It proves nothing.
    pub(crate) from: String,
    /// The recipients in lower case.
    pub(crate) recipients: Vec<String>,
    /// True if a program wrote it: an absence notice, a delivery report or a newsletter.
    pub(crate) is_automatic: bool,
    /// For a report of a failed delivery: the `Reply-To` of the email that failed.
    pub(crate) bounced_reply_to: Option<String>,
    pub(crate) text: String,
    pub(crate) quoted_text: String,
    pub(crate) files: Vec<IncomingFile>,
}

impl IncomingEmail {
    /// Parses an email in the format of RFC 5322. Returns `None` if it names no recipient.
    pub(crate) fn parse(raw: &[u8]) -> Option<Self> {
        let message = MessageParser::default().parse(skip_mbox_line(raw))?;
        let recipients = list_recipients(&message);
        if recipients.is_empty() {
            return None;
        }

        let from = message.from().and_then(|from| from.first()?.address());
        let from = from.unwrap_or_default().to_lowercase();
        let parts: Vec<_> = message.text_bodies().filter_map(read_text).collect();
        let body = parts.join("\n");
        let files: Vec<_> = message.attachments().filter_map(read_file).collect();

        let (mut text, mut quoted_text) = quotes::split_quote(&body);
        if text.is_empty() && files.is_empty() {
            // The answer may be inside the quote.
            std::mem::swap(&mut text, &mut quoted_text);
        }

        Some(Self {
            id: identify_email(&message, &body),
            is_automatic: is_automatic(&message, &from),
            bounced_reply_to: find_bounced_reply_to(&message),
            from,
            recipients,
            text,
            quoted_text,
            files,
        })
    }

    /// Removes the link and the signature of the reply address that the email quotes. Its readers
    /// could otherwise write as the visitor.
    pub(crate) fn hide_credentials(&mut self, signature: &str) {
        for text in [&mut self.text, &mut self.quoted_text] {
            *text = hide_links(&text.replace(signature, "…"));
        }
    }
}

/// Replaces each token of a chat link, also inside the redirects that link scanners add.
fn hide_links(text: &str) -> String {
    let is_token = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let mut parts = text.split(LINK_TOKEN_PREFIX);
    let mut hidden = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let rest = part.trim_start_matches(is_token);
        // Tokens are JSON in base64. Other text can have their prefix too.
        match part.strip_prefix("Wz") {
            Some(_) => hidden.extend(["…", rest]),
            None => hidden.extend([LINK_TOKEN_PREFIX, part]),
        }
    }
    hidden
}

/// Reads a delivery report of RFC 3464. A report of a delay or a success names no failure.
fn find_bounced_reply_to(message: &Message<'_>) -> Option<String> {
    let mut parts = message.parts.iter();
    let status = parts.find(|part| has_subtype(part, "delivery-status"))?;
    let status = String::from_utf8_lossy(status.contents()).to_lowercase();
    if !status.contains("action: failed") {
        return None;
    }

    let original =
        parts.find(|part| has_subtype(part, "rfc822") || has_subtype(part, "rfc822-headers"))?;
    let original = MessageParser::default().parse_headers(original.contents())?;
    Some(original.reply_to()?.first()?.address()?.to_lowercase())
}

fn has_subtype(part: &MessagePart<'_>, subtype: &str) -> bool {
    part.content_type().and_then(|kind| kind.subtype()) == Some(subtype)
}

/// Skips the line `From SENDER DATE`, which local delivery agents put before an email.
fn skip_mbox_line(raw: &[u8]) -> &[u8] {
    let end = raw.iter().position(|byte| *byte == b'\n');
    match end {
        Some(end) if raw.starts_with(b"From ") => &raw[end + 1..],
        _ => raw,
    }
}

fn list_recipients(message: &Message<'_>) -> Vec<String> {
    let headers = message.headers_raw();
    let headers = headers.filter(|(name, _)| RECIPIENT_HEADERS.contains(&&*name.to_lowercase()));
    let words = headers.flat_map(|(_, value)| value.split(is_address_delimiter));
    let addresses = words.filter(|word| word.contains('@'));
    addresses
        .take(RECIPIENTS_MAX)
        .map(str::to_lowercase)
        .collect()
}

fn is_address_delimiter(c: char) -> bool {
    c.is_whitespace() || "<>,;:\"()".contains(c)
}

/// Hashes what stays the same in each delivery. Some programs reuse or omit the `Message-ID`.
fn identify_email(message: &Message<'_>, body: &str) -> String {
    let mut digest = Sha256::new();
    digest.update(message.message_id().unwrap_or_default());
    digest.update(message.header_raw("Date").unwrap_or_default().trim());
    digest.update(body.trim_end());
    for file in message.attachments() {
        digest.update(file.len().to_be_bytes());
    }
    format!("email-{}", HEXLOWER.encode(&digest.finalize()[..16]))
}

/// Recognizes automatic email by RFC 3834 and by the headers that came before it.
fn is_automatic(message: &Message<'_>, from: &str) -> bool {
    let has_header = message.headers_raw().any(|(name, value)| {
        let value = value.to_lowercase();
        let value = value.split([';', '(']).next().unwrap_or_default().trim();
        match name.to_lowercase().as_str() {
            "auto-submitted" | "x-autoreply" | "x-autorespond" => value != "no",
            "precedence" | "x-precedence" => {
                matches!(value, "bulk" | "junk" | "list" | "auto_reply")
            }
            "content-type" => value == "multipart/report",
            "return-path" => value == "<>",
            _ => false,
        }
    });
    has_header || from.starts_with("mailer-daemon@")
}

fn read_text(part: &MessagePart<'_>) -> Option<String> {
    let text = match &part.body {
        PartType::Html(html) => html::convert_html(html),
        PartType::Text(text) if has_parameter(part, "format", "flowed") => {
            join_flowed_lines(text, has_parameter(part, "delsp", "yes"))
        }
        PartType::Text(text) => text.replace("\r\n", "\n"),
        _ => return None,
    };
    Some(text.replace(['\0', '\u{feff}'], ""))
}

fn has_parameter(part: &MessagePart<'_>, name: &str, value: &str) -> bool {
    let given = part.content_type().and_then(|kind| kind.attribute(name));
    given.is_some_and(|given| given.eq_ignore_ascii_case(value))
}

/// Undoes the wrapping of RFC 3676, in which a line that ends with a space continues.
fn join_flowed_lines(text: &str, deletes_space: bool) -> String {
    let mut joined = String::new();
    let mut continued_marks = None;

    for line in text.lines() {
        let (marks, content) = line.split_at(line.len() - line.trim_start_matches('>').len());
        let content = content.strip_prefix(' ').unwrap_or(content);
        if continued_marks != Some(marks) {
            joined.extend(["\n", marks, if marks.is_empty() { "" } else { " " }]);
        }

        joined += content;
        continued_marks = (content.ends_with(' ') && content != "-- ").then_some(marks);
        if continued_marks.is_some() && deletes_space {
            joined.pop();
        }
    }
    joined
}

fn read_file(part: &MessagePart<'_>) -> Option<IncomingFile> {
    let subtype = part.content_type().and_then(|kind| kind.subtype());
    let extension = match subtype.unwrap_or("plain") {
        // The signature of a signed email is not for the reader.
        "pkcs7-signature" | "x-pkcs7-signature" | "pgp-signature" => return None,
        "plain" => "txt",
        "rfc822" => "eml",
        other => other,
    };

    let name = part.attachment_name().map(str::to_owned);
    Some(IncomingFile {
        name: name.unwrap_or_else(|| format!("attachment.{extension}")),
        content: part.contents().to_vec(),
    })
}

/// Divides a text and its quote among messages that respect the limit on one message.
pub(crate) fn split_into_messages(mut text: &str, mut quote: &str) -> Vec<MessageContent> {
    let mut messages = Vec::new();

    while !text.is_empty() || !quote.is_empty() {
        let mut message = MessageContent::from(take_part(&mut text, MESSAGE_BYTES_MAX));
        let room = MESSAGE_BYTES_MAX - message.text.len();
        if text.is_empty() && (quote.len() <= room || message.text.is_empty()) {
            message.quoted_text = take_part(&mut quote, room).to_owned();
        }
        messages.push(message);
    }
    messages
}

/// Takes up to `max` bytes from the start of `text`. Ends with a line or a word if one is near.
fn take_part<'a>(text: &mut &'a str, max: usize) -> &'a str {
    let mut end = text.floor_char_boundary(max);
    if end < text.len() {
        let mut breaks = ['\n', ' '].into_iter().filter_map(|c| text[..end].rfind(c));
        end = breaks.find(|at| *at > max / 2).map_or(end, |at| at + 1);
    }

    let (part, rest) = text.split_at(end);
    *text = rest;
    part
}
