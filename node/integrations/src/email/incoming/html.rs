//! Converts the HTML of an email to text.
//!
//! The converter of `mail-parser` loses what replies need: blocks, quotes, tables and links.

use mail_parser::decoders::html::add_html_token;

use super::TEXT_BYTES_MAX;
use super::table::Table;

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
    /// The innermost open table, unless it has proven to be a layout.
    table: Option<Table>,
    /// The length of `text` at that table's first row.
    table_start: usize,
}

/// Returns the text of an HTML document. Quoted lines begin with `>`, and rows of data with `|`.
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

        let text = decode_entities(html);
        self.write_cell(&text);
        for c in text.chars() {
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
        self.track_table(&name, tag, opens);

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
            let target = format!(" <{link}>");
            self.write_cell(&target);
            self.line += &target;
        }
    }

    /// Collects a table beside its plain text. Only its end shows if it holds data.
    fn track_table(&mut self, name: &str, tag: &str, opens: bool) {
        match (name, opens, &mut self.table) {
            // This drops an outer table, which only arranges the page.
            ("table", true, _) => self.table = (!tag.contains("presentation")).then(Table::default),
            ("table", false, _) => self.end_table(),
            ("tr", true, Some(table)) => {
                if table.is_empty() {
                    self.table_start = self.text.len();
                }
                table.begin_row();
            }
            ("td" | "th", true, Some(table)) => table.begin_cell(find_column_span(tag)),
            _ if name == "br" || BLOCKS.contains(&name) => self.write_cell(" "),
            _ => {}
        }
    }

    fn write_cell(&mut self, text: &str) {
        if let Some(table) = &mut self.table {
            table.write(text);
        }
    }

    /// Replaces the plain text of a table of data with its rows.
    fn end_table(&mut self) {
        let Some(lines) = self.table.take().and_then(Table::format_lines) else {
            return;
        };

        self.text.truncate(self.table_start);
        self.end_line();
        for line in lines {
            self.line = line;
            self.end_line();
        }
        self.end_line();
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

fn find_column_span(tag: &str) -> usize {
    let value = tag.split_once("colspan=").unwrap_or_default().1;
    let mut numbers = value
        .trim_start_matches(['"', '\''])
        .split(|c: char| !c.is_ascii_digit());
    numbers.next().and_then(|n| n.parse().ok()).unwrap_or(1)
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
