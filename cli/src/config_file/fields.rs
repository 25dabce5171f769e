//! The fields of the world file in docs/settings.md: the reader says which there are, and the protos what they mean.
//! `REWRITE=1 cargo test -p meridian-cli --lib reference` writes them anew.

use std::collections::BTreeMap;

use meridian_proto::FILE_DESCRIPTOR_SET;
use prost_reflect::{DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::objects;
use super::reader::{Problem, Reader};
use super::references::References;
use super::tree::{self, Node, Value};
use crate::time::format_millis;

/// Says everything at least once.
const EXAMPLE: &str = include_str!("../../../deploy/examples/policy.yaml");
/// A field that no object has.
const UNKNOWN: &str = "?";

#[test]
fn the_reference_has_every_field_and_so_has_the_example() {
    let pool = DescriptorPool::decode(FILE_DESCRIPTOR_SET).unwrap();
    let whole = pool.get_message_by_name("livechat.v1.Configuration");
    let example = tree::parse(EXAMPLE).unwrap();
    let mut reference = Reference {
        fields: fields(&example),
        example,
        text: String::new(),
    };
    reference.tell("", &whole.unwrap());
    meridian_cluster::assert_doc_section("settings.md", "world", &reference.text);
}

struct Reference {
    example: Node,
    /// Of every object, by its path.
    fields: BTreeMap<String, Vec<String>>,
    text: String,
}

impl Reference {
    /// Tells of an object, and of those within it.
    fn tell(&mut self, path: &str, message: &MessageDescriptor) {
        if !path.is_empty() {
            let about = told(&message.parent_file(), message.path(), false);
            self.text += &format!("\n### {path}\n{about}.\n\n");
        }
        self.text += "| field | takes | |\n|---|---|---|\n";
        let mut within = Vec::new();
        for name in self.fields[path].clone() {
            let path = format!("{path}.{name}").trim_start_matches('.').to_owned();
            let field = message
                .fields()
                .find(|field| field.name().replace("_ms", "") == name)
                .unwrap_or_else(|| panic!("the API has no {path}"));
            let mut less = self.example.clone();
            assert!(
                take(&mut less, &path),
                "deploy/examples/policy.yaml lacks {path}"
            );
            let mut complaints = problems(&less).into_iter();
            let needed = match complaints.any(|problem| bare(&problem.field) == path) {
                true => r"\*",
                false => "",
            };
            let about = told(&field.parent_file(), field.path(), is_millis(&field));
            let takes = self.takes(&path, &field);
            self.text += &format!("| `{name}`{needed} | {takes} | {about} |\n");
            if self.fields.contains_key(&path) {
                within.push((path, field));
            }
        }
        for (path, field) in within {
            let object = match field.kind() {
                Kind::Message(object) => Some(object),
                // How agents serve their queues stands apart there.
                _ => message
                    .parent_pool()
                    .get_message_by_name("livechat.v1.ServedQueue"),
            };
            self.tell(&path, &object.unwrap());
        }
    }

    /// What may stand in a field.
    fn takes(&self, path: &str, field: &FieldDescriptor) -> String {
        let object = format!("[{path}](#{})", path.replace('.', ""));
        let one = match field.kind() {
            Kind::Message(_) => object,
            _ if self.fields.contains_key(path) => format!("text or {object}"),
            Kind::String => "text".to_owned(),
            Kind::Bool => "`true`, `false`".to_owned(),
            Kind::Enum(choices) => {
                let names: Vec<_> = choices.values().map(|v| v.name().to_owned()).collect();
                let common = names[0].trim_end_matches("UNSPECIFIED");
                let word = |name: &String| format!("`{}`", name.replace(common, "").to_lowercase());
                names[1..].iter().map(word).collect::<Vec<_>>().join(", ")
            }
            Kind::Int64 => "moment".to_owned(),
            _ if is_millis(field) => "duration".to_owned(),
            _ => "number".to_owned(),
        };
        match field.is_list() {
            true => format!("list of {one}"),
            false => one,
        }
    }
}

fn is_millis(field: &FieldDescriptor) -> bool {
    field.name().contains("_ms")
}

/// What the protos say at a place, in the words of the file, where lengths of time have a unit, moments are written out, and what would be
/// 0 or empty is left out.
fn told(file: &FileDescriptor, path: &[i32], millis: bool) -> String {
    let told = file.file_descriptor_proto().source_code_info.iter();
    let mut places = told.flat_map(|told| &told.location);
    let place = places.find(|place| place.path == path).unwrap();
    let lines = place.leading_comments().lines().map(str::trim);
    let mut text = lines.collect::<Vec<_>>().join(" ");
    for cut in [" Both ends are UTC milliseconds", ", UTC milliseconds"] {
        text = text.split(cut).next().unwrap_or_default().to_owned();
    }
    if millis {
        let word = |word: &str| {
            let number = word.trim_end_matches([';', '.']);
            match number.parse::<u64>() {
                Ok(millis) if millis > 0 => word.replace(number, &format_millis(millis)),
                _ => word.to_owned(),
            }
        };
        let words = text.replace(" ms", "");
        text = words.split(' ').map(word).collect::<Vec<_>>().join(" ");
    }
    for usual in ["; 0 = ", "; empty = ", "; absent = "] {
        text = text.replace(usual, "; left out = ");
    }
    let usual = text.split_once("; unspecified = ");
    let usual = usual.map(|(rest, word)| format!("{rest}; left out = {}", word.to_lowercase()));
    let text = usual.unwrap_or(text).replace("_ms", "");
    text.trim_end_matches('.').to_owned()
}

/// The fields that objects may have, by their paths: each object is given one more, and the complaints name all others.
fn fields(example: &Node) -> BTreeMap<String, Vec<String>> {
    let mut marked = example.clone();
    mark(&mut marked);
    let complaints = problems(&marked).into_iter();
    let named = complaints.filter_map(|problem| {
        let path = bare(&problem.field);
        let path = path.strip_suffix(UNKNOWN)?.trim_end_matches('.');
        let (_, fields) = problem.description.split_once("the fields are ")?;
        let fields: Vec<_> = fields.split(", ").map(str::to_owned).collect();
        Some((path.to_owned(), fields))
    });
    named.collect()
}

fn mark(node: &mut Node) {
    let at = node.at;
    match &mut node.value {
        Value::List(list) => list.iter_mut().for_each(mark),
        Value::Map(fields) => {
            fields.iter_mut().for_each(|(_, node)| mark(node));
            let value = Value::Null;
            fields.push((UNKNOWN.to_owned(), Node { at, value }));
        }
        _ => {}
    }
}

/// Takes a field out wherever it stands; tells whether it stood anywhere.
fn take(node: &mut Node, path: &str) -> bool {
    let mut found = false;
    match (&mut node.value, path.split_once('.')) {
        (Value::List(list), _) => {
            for node in list {
                found |= take(node, path);
            }
        }
        (Value::Map(fields), Some((first, rest))) => {
            for (_, node) in fields.iter_mut().filter(|(name, _)| name == first) {
                found |= take(node, rest);
            }
        }
        (Value::Map(fields), None) => {
            let all = fields.len();
            fields.retain(|(name, _)| name != path);
            found = fields.len() < all;
        }
        _ => {}
    }
    found
}

fn problems(file: &Node) -> Vec<Problem> {
    let mut reader = Reader::default();
    objects::configuration(&mut reader, &mut References::default(), file);
    reader.problems
}

/// A path without the numbers of entries.
fn bare(path: &str) -> String {
    let parts = path.split('[');
    let parts = parts.map(|part| part.split_once(']').map_or(part, |(_, rest)| rest));
    parts.collect()
}
