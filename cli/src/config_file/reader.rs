//! Reads typed fields from the YAML tree, collecting all problems instead of stopping at the first.

use std::collections::BTreeMap;

use super::tree::{FilePosition, YamlNode, YamlValue};
use crate::time::{format_millis, parse_millis};

/// A problem with one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Position in the file.
    pub at: Option<FilePosition>,
    /// Its path, such as `agents[3].capacity`.
    pub field: String,
    /// The problem and its fix.
    pub description: String,
}

/// A field of an object, which may be left out.
#[derive(Clone, Debug)]
pub struct YamlField<'a> {
    /// Path from the root.
    pub path: String,
    /// The value; `None` when left out.
    pub node: Option<&'a YamlNode>,
    /// Position of the value, or of its object if the field is omitted.
    pub at: FilePosition,
}

impl<'a> YamlField<'a> {
    /// Wraps the root of a tree.
    pub fn root(node: &'a YamlNode) -> Self {
        Self {
            path: String::new(),
            node: Some(node),
            at: node.at,
        }
    }

    /// Returns true if the value is a set of fields.
    pub fn is_object(&self) -> bool {
        matches!(self.node.map(|n| &n.value), Some(YamlValue::Map(_)))
    }

    /// Returns a field of this object. Any other value has only omitted fields.
    pub fn child(&self, name: &str) -> Self {
        let fields = match self.node.map(|n| &n.value) {
            Some(YamlValue::Map(fields)) => &fields[..],
            _ => &[],
        };
        let (path, at) = (self.path.clone(), self.at);
        YamlObject { path, at, fields }.field(name)
    }

    /// Returns the entries of a list. An object counts as a list of one.
    pub fn entries(&self) -> Vec<Self> {
        let entry = |(i, node)| Self {
            path: format!("{}[{i}]", self.path),
            ..Self::root(node)
        };
        match self.node.map(|n| &n.value) {
            Some(YamlValue::List(list)) => list.iter().enumerate().map(entry).collect(),
            Some(YamlValue::Map(_)) => vec![self.clone()],
            _ => Vec::new(),
        }
    }
}

/// An object's fields.
#[derive(Clone, Debug)]
pub struct YamlObject<'a> {
    path: String,
    at: FilePosition,
    fields: &'a [(String, YamlNode)],
}

impl<'a> YamlObject<'a> {
    /// Returns true if the field is written without a value.
    pub fn is_blank(&self, name: &str) -> bool {
        let mut fields = self.fields.iter();

        fields.any(|(key, node)| key == name && matches!(node.value, YamlValue::Null))
    }

    /// Returns the field with this name.
    pub fn field(&self, name: &str) -> YamlField<'a> {
        let node = self.fields.iter().find(|(k, _)| k == name).map(|(_, n)| n);
        let node = node.filter(|n| !matches!(n.value, YamlValue::Null));
        let path = if self.path.is_empty() {
            name.to_owned()
        } else {
            format!("{}.{name}", self.path)
        };
        YamlField {
            path,
            node,
            at: node.map_or(self.at, |n| n.at),
        }
    }
}

/// Detects duplicate values and remembers the line of each first occurrence.
#[derive(Debug, Default)]
pub struct DuplicateTracker(BTreeMap<String, u64>);

/// Reads fields and collects their problems.
#[derive(Debug, Default)]
pub struct FieldReader {
    /// Problems found so far, in the order of the file's objects.
    pub problems: Vec<Problem>,
}

impl FieldReader {
    /// Records a problem with a field.
    pub fn report_problem(&mut self, field: &YamlField<'_>, description: impl Into<String>) {
        let (at, field) = (Some(field.at), field.path.clone());
        self.problems.push(Problem {
            at,
            field,
            description: description.into(),
        });
    }

    fn report_wrong_type(&mut self, field: &YamlField<'_>, node: &YamlNode, wanted: &str) {
        let quote =
            matches!(node.value, YamlValue::Number(_) | YamlValue::Bool(_)) && wanted == "text";
        let hint = if quote { "; put it in quotes" } else { "" };
        self.report_problem(
            field,
            format!("is {}; give {wanted}{hint}", node.value.kind()),
        );
    }

    /// Reads an object. Rejects fields that are not in `known`.
    pub fn read_object<'a>(
        &mut self,
        field: &YamlField<'a>,
        known: &[&str],
    ) -> Option<YamlObject<'a>> {
        let node = field.node?;
        let YamlValue::Map(fields) = &node.value else {
            self.report_wrong_type(field, node, "a set of fields");
            return None;
        };
        let object = YamlObject {
            path: field.path.clone(),
            at: node.at,
            fields,
        };
        for (name, _) in fields
            .iter()
            .filter(|(name, _)| !known.contains(&name.as_str()))
        {
            let unknown = object.field(name);
            self.report_problem(
                &unknown,
                format!("is not a field; the fields are {}", known.join(", ")),
            );
        }
        Some(object)
    }

    /// Reads a list of `min` to `max` elements. An omitted list is empty.
    pub fn read_list<'a>(
        &mut self,
        field: &YamlField<'a>,
        min: usize,
        max: usize,
    ) -> Vec<YamlField<'a>> {
        let list: &'a [YamlNode] = match field.node {
            None => &[],
            Some(YamlNode {
                value: YamlValue::List(list),
                ..
            }) => list,
            Some(node) => {
                self.report_wrong_type(field, node, "a list");
                return Vec::new();
            }
        };
        if list.len() < min || list.len() > max {
            self.report_problem(
                field,
                format!("has {} entries; give {min} to {max}", list.len()),
            );
        }
        field.entries()
    }

    /// Reads required text. `what` describes the expected value for the error message.
    pub fn read_text(&mut self, field: &YamlField<'_>, what: &str) -> Option<String> {
        let Some(node) = field.node else {
            self.report_problem(field, format!("is missing; give {what}"));
            return None;
        };
        let YamlValue::Text(text) = &node.value else {
            self.report_wrong_type(field, node, "text");
            return None;
        };
        Some(text.clone())
    }

    /// Reads required text of `min` to `max` bytes.
    pub fn read_bounded_text(
        &mut self,
        field: &YamlField<'_>,
        min: u32,
        max: u32,
    ) -> Option<String> {
        let what = format!("{min} to {max} bytes of text");
        let text = self.read_text(field, &what)?;
        if !(min as usize..=max as usize).contains(&text.len()) {
            self.report_problem(field, format!("has {} bytes; give {what}", text.len()));
        }
        Some(text)
    }

    /// Reads a required id.
    pub fn read_id(&mut self, field: &YamlField<'_>) -> Option<String> {
        let id = self.read_text(field, "an id")?;
        let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        let good = (1..=64).contains(&id.len())
            && id.bytes().all(|b| plain(b) || b"-_.".contains(&b))
            && id.bytes().next().is_some_and(plain);
        if !good {
            let rule = "1 to 64 of a-z, 0-9, '-', '_' and '.', begun by a letter or digit";
            self.report_problem(field, format!("'{id}' is not an id; give {rule}"));
        }
        good.then_some(id)
    }

    /// Reads a required integer.
    pub fn read_u32(&mut self, field: &YamlField<'_>, min: u32, max: u32) -> u32 {
        let Some(node) = field.node else {
            self.report_problem(field, format!("is missing; give {min} to {max}"));
            return 0;
        };
        let YamlValue::Number(number) = node.value else {
            self.report_wrong_type(field, node, &format!("{min} to {max}"));
            return 0;
        };
        if number.fract() != 0.0 {
            self.report_problem(
                field,
                format!("{number} is not a whole number; give {min} to {max}"),
            );
        } else if !(f64::from(min)..=f64::from(max)).contains(&number) {
            self.report_problem(
                field,
                format!("{number} is out of bounds; give {min} to {max}"),
            );
        } else {
            // Checked above: whole, and within the bounds of u32.
            return number as u32;
        }
        0
    }

    /// Reads a duration as milliseconds. Returns 0 if the field is omitted.
    pub fn read_millis(&mut self, field: &YamlField<'_>, min: u32, max: u32) -> u32 {
        let text = match field.node.map(|n| &n.value) {
            None => return 0,
            Some(YamlValue::Text(text)) => text.clone(),
            // `0` needs no unit. The parser rejects any other bare number with a hint.
            Some(YamlValue::Number(number)) => number.to_string(),
            Some(_) => {
                if let Some(node) = field.node {
                    self.report_wrong_type(field, node, "a duration such as 20s");
                }
                return 0;
            }
        };
        let (low, high) = (format_millis(min.into()), format_millis(max.into()));
        match parse_millis(&text) {
            Err(error) => self.report_problem(field, error.to_string()),
            Ok(millis) => match u32::try_from(millis) {
                Ok(millis) if (min..=max).contains(&millis) => return millis,
                _ => self.report_problem(
                    field,
                    format!("{text} is out of bounds; give {low} to {high}"),
                ),
            },
        }
        0
    }

    /// Reads a boolean. Returns false if the field is omitted.
    pub fn read_bool(&mut self, field: &YamlField<'_>) -> bool {
        match field.node {
            None => false,
            Some(YamlNode {
                value: YamlValue::Bool(flag),
                ..
            }) => *flag,
            Some(node) => {
                self.report_wrong_type(field, node, "true or false");
                false
            }
        }
    }

    /// Rejects `word` if it is already in `seen`.
    pub fn reject_duplicate(
        &mut self,
        seen: &mut DuplicateTracker,
        field: &YamlField<'_>,
        word: &str,
    ) {
        match seen.0.get(word) {
            Some(line) => {
                self.report_problem(
                    field,
                    format!("'{word}' is given twice; the first is on line {line}"),
                );
            }
            None => {
                seen.0.insert(word.to_owned(), field.at.line);
            }
        }
    }

    /// Reads a required language tag and checks its BCP-47 syntax. The server canonicalises it.
    pub fn read_language(&mut self, field: &YamlField<'_>) -> Option<String> {
        let tag = self.read_text(field, "a language tag such as pt-BR")?;
        let part =
            |p: &str| (1..=8).contains(&p.len()) && p.bytes().all(|b| b.is_ascii_alphanumeric());
        let first = tag.split('-').next().unwrap_or_default();
        let good = (2..=35).contains(&tag.len())
            && tag.split('-').all(part)
            && (2..=8).contains(&first.len())
            && first.bytes().all(|b| b.is_ascii_alphabetic());
        if !good {
            self.report_problem(
                field,
                format!("'{tag}' is not a language tag; write it like pt-BR"),
            );
        }
        good.then_some(tag)
    }
}
