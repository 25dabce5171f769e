//! Converts the HTML of an email to text.
//!
//! The converter of `mail-parser` loses what replies need: blocks, quotes and the targets of links.

use mail_parser::decoders::html::add_html_token;

use super::TEXT_BYTES_MAX;

const BLOCKS: [&str; 16] = [
    "div",
    "p",
    "li",
    "ul",
    "ol",
    "tr",
    "table",
    "pre",
    "hr",
    "h1",
    "h2",
    "h3",
    "h4",
    "h5",
    "h6",
    "blockquote",
];
const HIDDEN: [&str; 3] = ["style", "script", "title"];
/// Deeper quotes get no further marks, so that the text cannot outgrow the HTML by much.
const QUOTE_MARKS_MAX: usize = 4;
/// The length of the longest named entity.
const ENTITY_BYTES_MAX: usize = 33;

#[derive(Default)]
struct TextWriter {
    text: String,
    line: String,
    quote_depth: usize,
    is_hidden: bool,
    is_preformatted: bool,
    /// The target of the open link.
    link: Option<String>,
}

/// Returns the text of an HTML document. Quoted lines begin with `>`.
pub(super) fn convert_html(html: &str) -> String {
    let mut writer = TextWriter::default();
    let mut rest = html;

    while let Some(start) = find_tag(rest) {
        writer.write_text(&rest[..start]);
        let markup = &rest[start + 1..];
        let end = if markup.starts_with("!--") {
            "-->"
        } else {
            ">"
        };
        let (tag, after) = markup.split_once(end).unwrap_or((markup, ""));
        writer.write_tag(tag);
        rest = after;
    }

    writer.write_text(rest);
    writer.end_line();
    writer.text
}

fn find_tag(html: &str) -> Option<usize> {
    let mut pairs = html.as_bytes().windows(2);
    pairs.position(|two| {
        two[0] == b'<' && (two[1].is_ascii_alphabetic() || b"/!?".contains(&two[1]))
    })
}

impl TextWriter {
    fn write_text(&mut self, html: &str) {
        if self.is_hidden {
            return;
        }

        for c in decode_entities(html).chars() {
            if self.is_preformatted && c == '\n' {
                self.end_line();
            } else if self.is_preformatted || !c.is_whitespace() {
                self.line.push(c);
            } else if !self.line.is_empty() && !self.line.ends_with(' ') {
                self.line.push(' ');
            }
        }
    }

    fn write_tag(&mut self, tag: &str) {
        let opens = !tag.starts_with('/');
        let mut words = tag.split(|c: char| c == '/' || c.is_whitespace());
        let name = words.find(|word| !word.is_empty()).unwrap_or_default();
        let name = name.to_ascii_lowercase();
        if BLOCKS.contains(&name.as_str()) && !self.line.is_empty() {
            self.end_line();
        }

        match name.as_str() {
            "br" => self.end_line(),
            "p" if !opens => self.end_line(),
            "td" | "th" => self.write_text(" "),
            "li" if opens => self.write_text("- "),
            "pre" => self.is_preformatted = opens,
            "blockquote" if opens => self.quote_depth += 1,
            "blockquote" => self.quote_depth = self.quote_depth.saturating_sub(1),
            "a" if opens => self.link = find_link_target(tag),
            "a" => self.end_link(),
            name if HIDDEN.contains(&name) => self.is_hidden = opens,
            _ => {}
        }
    }

    /// Appends the target of a link, unless its label shows it.
    fn end_link(&mut self) {
        if let Some(link) = self.link.take()
            && !self.line.ends_with(link.trim_end_matches('/'))
            && !self.line.ends_with(&link)
        {
            self.line.extend([" <", &link, ">"]);
        }
    }

    fn end_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        // The caller rejects a longer text.
        let is_full = self.text.len() > TEXT_BYTES_MAX;
        if is_full || (line.is_empty() && self.text.ends_with("\n\n")) {
            return;
        }

        let marks = "> ".repeat(self.quote_depth.min(QUOTE_MARKS_MAX));
        self.text.extend([(marks + &line).trim_end(), "\n"]);
    }
}

fn find_link_target(tag: &str) -> Option<String> {
    let (_, value) = tag.split_once("href=")?;
    let value = value.trim_start_matches(['"', '\'']);
    let target = value.split(['"', '\'', ' ']).next()?;
    target.starts_with("http").then(|| decode_entities(target))
}

fn decode_entities(html: &str) -> String {
    let mut text = String::new();
    let mut rest = html;

    while let Some(start) = rest.find('&') {
        text += &rest[..start];
        let after = rest.bytes().skip(start + 1).take(ENTITY_BYTES_MAX);
        let name = after.take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'#');
        let end = start + 1 + name.count();
        let end = end + usize::from(rest[end..].starts_with(';'));
        add_html_token(&mut text, &rest.as_bytes()[start..end], false);
        rest = &rest[end..];
    }
    text + rest
}
