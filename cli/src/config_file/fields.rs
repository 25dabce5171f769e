//! Generates the reference of the configuration file in docs/settings.md. The reader supplies the
//! fields and the protos their descriptions.
//!
//! Regenerate it with `REWRITE=1 cargo test -p meridian-cli --lib reference`.

use std::collections::BTreeMap;

use meridian_proto::FILE_DESCRIPTOR_SET;
use prost_reflect::{DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::objects;
use super::reader::{FieldReader, Problem};
use super::references::References;
use super::tree::{self, YamlNode, YamlValue};
use crate::time::format_millis;

/// An example that sets every field at least once.
const EXAMPLE: &str = include_str!("../../../deploy/examples/policy.yaml");
/// A field that no object has.
const UNKNOWN: &str = "?";

#[test]
fn reference_and_example_cover_every_field() {
    let pool = DescriptorPool::decode(FILE_DESCRIPTOR_SET).unwrap();
    let whole = pool.get_message_by_name("livechat.v1.Configuration");
    let example = tree::parse(EXAMPLE).unwrap();
    let mut reference = Reference {
        fields: discover_fields(&example),
        example,
        text: String::new(),
    };
    reference.write_section("", &whole.unwrap());
    meridian_local_cluster::assert_doc_section("settings.md", "world", &reference.text);
}

struct Reference {
    example: YamlNode,
    /// Field names of every object, by its path.
    fields: BTreeMap<String, Vec<String>>,
    text: String,
}

impl Reference {
    /// Writes the section for an object and its nested objects.
    fn write_section(&mut self, path: &str, message: &MessageDescriptor) {
        if !path.is_empty() {
            let about = proto_comment(&message.parent_file(), message.path(), false);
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
                remove_field(&mut less, &path),
                "deploy/examples/policy.yaml lacks {path}"
            );
            let mut errors = collect_problems(&less).into_iter();
            let needed = match errors.any(|problem| strip_indices(&problem.field) == path) {
                true => r"\*",
                false => "",
            };
            let about = proto_comment(&field.parent_file(), field.path(), is_millis(&field));
            let takes = self.describe_type(&path, &field);
            self.text += &format!("| `{name}`{needed} | {takes} | {about} |\n");
            if self.fields.contains_key(&path) {
                within.push((path, field));
            }
        }
        for (path, field) in within {
            let object = match field.kind() {
                Kind::Message(object) => Some(object),
                // The API keeps an agent's per-queue settings in a separate message.
                _ => message
                    .parent_pool()
                    .get_message_by_name("livechat.v1.ServedQueue"),
            };
            self.write_section(&path, &object.unwrap());
        }
    }

    /// Describes the values that a field accepts.
    fn describe_type(&self, path: &str, field: &FieldDescriptor) -> String {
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

/// Returns the proto comment at `path`, adapted to the file format. Durations get units, timestamps
/// lose theirs, and zero values become "left out".
fn proto_comment(file: &FileDescriptor, path: &[i32], millis: bool) -> String {
    let info = file.file_descriptor_proto().source_code_info.iter();
    let mut places = info.flat_map(|info| &info.location);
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

/// Returns the valid fields of each object, by path. Adds an unknown field to every object and
/// parses the resulting errors.
fn discover_fields(example: &YamlNode) -> BTreeMap<String, Vec<String>> {
    let mut marked = example.clone();
    add_unknown_field(&mut marked);
    let errors = collect_problems(&marked).into_iter();
    let named = errors.filter_map(|problem| {
        let path = strip_indices(&problem.field);
        let path = path.strip_suffix(UNKNOWN)?.trim_end_matches('.');
        let (_, fields) = problem.description.split_once("the fields are ")?;
        let fields: Vec<_> = fields.split(", ").map(str::to_owned).collect();
        Some((path.to_owned(), fields))
    });
    named.collect()
}

fn add_unknown_field(node: &mut YamlNode) {
    let at = node.at;
    match &mut node.value {
        YamlValue::List(list) => list.iter_mut().for_each(add_unknown_field),
        YamlValue::Map(fields) => {
            fields
                .iter_mut()
                .for_each(|(_, node)| add_unknown_field(node));
            let value = YamlValue::Null;
            fields.push((UNKNOWN.to_owned(), YamlNode { at, value }));
        }
        _ => {}
    }
}

/// Removes every occurrence of a field. Returns true if there was one.
fn remove_field(node: &mut YamlNode, path: &str) -> bool {
    let mut found = false;
    match (&mut node.value, path.split_once('.')) {
        (YamlValue::List(list), _) => {
            for node in list {
                found |= remove_field(node, path);
            }
        }
        (YamlValue::Map(fields), Some((first, rest))) => {
            for (_, node) in fields.iter_mut().filter(|(name, _)| name == first) {
                found |= remove_field(node, rest);
            }
        }
        (YamlValue::Map(fields), None) => {
            let all = fields.len();
            fields.retain(|(name, _)| name != path);
            found = fields.len() < all;
        }
        _ => {}
    }
    found
}

fn collect_problems(file: &YamlNode) -> Vec<Problem> {
    let mut reader = FieldReader::default();
    objects::read_configuration(&mut reader, &mut References::default(), file);
    reader.problems
}

/// Removes the list indices from a path.
fn strip_indices(path: &str) -> String {
    let parts = path.split('[');
    let parts = parts.map(|part| part.split_once(']').map_or(part, |(_, rest)| rest));
    parts.collect()
}
