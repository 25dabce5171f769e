//! Renders the content of an email as plain text and as HTML.
//!
//! The HTML has inline styles and a table, because many mail programs ignore anything else.

use maud::{DOCTYPE, Html, html};
use meridian_core::model::conversation::Attachment;
use meridian_engine::colors::choose_label_color;
use meridian_markup::FormattedText;

use super::words::Words;
use crate::transcript::direction::{isolate_line, remove_direction_controls, replace_controls};

const FONT: &str = "font-family:-apple-system,'Segoe UI',Roboto,Helvetica,Arial,sans-serif";
const PARAGRAPH: &str = "margin:0 0 16px";
const SMALL_PRINT: &str = "margin:0 0 8px;font-size:13px;color:#5c6663";

/// The look of the team that writes.
#[derive(Clone, Debug)]
pub(super) struct Brand {
    pub(super) team: String,
    /// The colour as `#rrggbb`.
    pub(super) color: String,
    /// An https URL. Mail programs block `data:` images.
    pub(super) logo: Option<String>,
}

/// A message of the chat in an email.
#[derive(Clone, Debug, Default)]
pub(super) struct LetterMessage {
    /// The public number of its entry.
    pub(super) number: u32,
    pub(super) author: String,
    pub(super) by_visitor: bool,
    pub(super) date: String,
    /// The text, with any translation and its note. Each part has its own direction.
    pub(super) parts: Vec<FormattedText>,
    /// The line that names the attached file.
    pub(super) file: Option<String>,
    pub(super) attachment: Option<Attachment>,
    /// True if the email carries the file.
    pub(super) is_enclosed: bool,
    /// The link to a file that the email does not carry.
    pub(super) download: Option<String>,
    /// The addresses that get a copy.
    pub(super) copies: Vec<String>,
    /// True if a member of the staff wrote it, and not a bot.
    pub(super) by_person: bool,
}

/// The content of an email, in the order in which it is shown.
#[derive(Clone, Debug, Default)]
pub(super) struct Letter {
    pub(super) subject: String,
    pub(super) copies: Vec<String>,
    pub(super) greeting: String,
    pub(super) intro: String,
    pub(super) code: Option<String>,
    pub(super) messages: Vec<LetterMessage>,
    pub(super) notes: Vec<String>,
    /// The link that continues the chat.
    pub(super) link: Option<String>,
    pub(super) accepts_reply: bool,
    /// The question of the survey, and its link.
    pub(super) survey: Option<(String, String)>,
    pub(super) footer: Vec<String>,
}

impl Letter {
    /// Divides unread answers among emails, so that a copy has only the answers meant for it.
    ///
    /// `is_signed` also gives each author an email of their own.
    pub(super) fn split_answers(self, is_signed: bool) -> Vec<Self> {
        let groups = self
            .messages
            .chunk_by(|a, b| a.copies == b.copies && (!is_signed || a.author == b.author));
        let letters = groups.map(|messages| {
            let is_private = messages[0].copies.is_empty();
            Self {
                messages: messages.to_vec(),
                copies: messages[0].copies.clone(),
                // Both links act as the visitor.
                link: self.link.clone().filter(|_| is_private),
                survey: self.survey.clone().filter(|_| is_private),
                ..self.clone()
            }
        });
        letters.collect()
    }

    pub(super) fn render_text(&self, words: &Words) -> String {
        let mut paragraphs = vec![self.greeting.clone(), self.intro.clone()];
        paragraphs.extend(self.code.clone());
        paragraphs.extend(self.messages.iter().map(LetterMessage::render_text));
        paragraphs.extend(self.notes.iter().cloned());

        if let Some(link) = &self.link {
            paragraphs.push(format!("{}\n{link}", words.format("button", &[])));
        }
        if self.accepts_reply {
            paragraphs.push(words.format("reply", &[]));
        }
        if let Some((question, link)) = &self.survey {
            paragraphs.push(format!("{question}\n{link}"));
        }

        paragraphs.push(format!("-- \n{}\n", self.footer.join("\n")));
        paragraphs.join("\n\n")
    }

    pub(super) fn render_html(&self, words: &Words, brand: &Brand) -> String {
        let direction = words.direction();
        let card = format!(
            "padding:28px;background:#ffffff;border-top:4px solid {};border-radius:8px;{FONT};\
             font-size:16px;line-height:1.5;color:#18211f",
            brand.color
        );

        let page = html! {
            (DOCTYPE)
            html lang=(words.language()) dir=(direction) {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.subject) }
                }
                body style="margin:0;padding:24px 12px;background:#f3f4f4" {
                    // Webmail removes the attributes of `html`.
                    table role="presentation" lang=(words.language()) dir=(direction)
                        align="center" width="100%" cellpadding="0" cellspacing="0"
                        style="max-width:600px;table-layout:fixed;word-wrap:break-word" {
                        tr { td style=(card) { (self.render_card(words, brand)) } }
                        tr { td style={ "padding:16px 28px;" (FONT) } {
                            @for line in &self.footer { p style=(SMALL_PRINT) { (line) } }
                        } }
                    }
                }
            }
        };
        page.into_string()
    }

    fn render_card(&self, words: &Words, brand: &Brand) -> Html {
        html! {
            p style="margin:0 0 24px;font-size:20px;font-weight:700" {
                @if let Some(logo) = &brand.logo {
                    img src=(logo) alt="" height="36" style="height:36px;vertical-align:middle";
                    "\u{a0} "
                }
                (isolate_line(&brand.team))
            }
            p style=(PARAGRAPH) { (self.greeting) }
            p style=(PARAGRAPH) { (self.intro) }
            @if let Some(code) = &self.code {
                p dir="ltr" style="margin:24px 0;padding:16px;background:#f3f4f4;border-radius:8px;\
                    font-size:32px;font-weight:700;letter-spacing:6px;text-align:center" { (code) }
            }
            @for message in &self.messages { (message.render_html()) }
            @for note in &self.notes { p style=(SMALL_PRINT) { (note) } }
            @if let Some(link) = &self.link {
                (render_button(&words.format("button", &[]), link, &brand.color))
            }
            @if self.accepts_reply {
                p style="margin:12px 0 0;color:#5c6663" { (words.format("reply", &[])) }
            }
            @if let Some((question, link)) = &self.survey {
                p style="margin:24px 0 0;padding:16px 0 0;border-top:1px solid #dfe2e1" {
                    a href=(link) style="color:#18211f;font-weight:600" { (question) }
                }
            }
        }
    }
}

impl LetterMessage {
    fn render_text(&self) -> String {
        let author = isolate_line(&replace_controls(&self.author));
        let parts: Vec<_> = self.parts.iter().map(|part| part.text.as_str()).collect();
        let text = parts.join("\n\n");
        let lines = text.lines().map(replace_controls);
        let lines = lines.map(|line| isolate_line(&line));
        let lines: Vec<_> = lines.chain(self.file.clone()).collect();

        // The indentation keeps a message from imitating another.
        format!("{}\n{author}: {}", self.date, lines.join("\n    "))
    }

    fn render_html(&self) -> Html {
        let bubble = if self.by_visitor {
            "border:1px solid #dfe2e1"
        } else {
            "background:#f3f4f4"
        };

        html! {
            p style="margin:0 0 4px;font-size:13px;color:#5c6663" {
                b dir="auto" style="color:#18211f" { (clean_line(&self.author)) }
                " · "
                span dir="auto" { (self.date) }
            }
            div style={ "margin:0 0 16px;padding:12px 16px;border-radius:8px;" (bubble) } {
                @for (position, part) in self.parts.iter().enumerate() {
                    @if position > 0 { br; }
                    (render_part(part))
                }
                @if let Some(file) = &self.file { div style="font-weight:600" { (file) } }
            }
        }
    }
}

/// Renders a text with its formatting. Each of its lines has its own direction.
pub(super) fn render_part(part: &FormattedText) -> Html {
    let content = clean_line(&part.view().to_html().replace('\r', ""));
    html! {
        div dir="auto" style="white-space:pre-wrap;unicode-bidi:plaintext" { (Html::from_already_escaped(content)) }
    }
}

pub(super) fn clean_line(line: &str) -> String {
    remove_direction_controls(&replace_controls(line))
}

fn render_button(label: &str, link: &str, color: &str) -> Html {
    // Outlook draws the borders of a link, but not its padding.
    let style = format!(
        "display:inline-block;background:{color};border:solid {color};border-width:12px 24px;\
         border-radius:8px;color:{};font-weight:600;text-decoration:none",
        choose_label_color(color)
    );
    html! { p style="margin:24px 0 0" { a href=(link) style=(style) { (label) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_messages_cannot_leave_their_place() {
        let letter = Letter {
            messages: vec![LetterMessage {
                author: "\u{202e}<i>Anna".into(),
                date: "today".into(),
                parts: vec!["<script>\u{202e}x\nBruno: שלום".into()],
                ..LetterMessage::default()
            }],
            ..Letter::default()
        };
        let brand = Brand {
            team: "A&B".into(),
            color: "#ffdd00".into(),
            logo: Some("https://example.com/\"onload=\"x".into()),
        };
        let words = Words::choose(&["ar"], &[]);

        let html = letter.render_html(&words, &brand);
        assert!(html.contains(r#"lang="ar" dir="rtl""#), "{html}");
        for raw in ["<script>", "<i>", "\"onload", "A&B", "\u{202e}"] {
            assert!(!html.contains(raw), "{raw}");
        }

        let text = letter.render_text(&words);
        let expected = "<i>Anna: <script>x\n    \u{2068}Bruno: שלום\u{2069}\n";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn the_button_is_readable_in_any_colour() {
        assert_eq!(choose_label_color("#ffdd00"), "#000000");
        assert_eq!(choose_label_color("#0b5fff"), "#ffffff");
    }
}
