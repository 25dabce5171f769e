//! Generates the reference of the configuration file in docs/reference/settings.md from the protos.
//!
//! Regenerate it with `REWRITE=1 cargo test --lib reference`.

use meridian_schema::{
    Setting, ValueFormat, find_message, format_duration, list_choices, list_settings, proto_comment,
};
use prost_reflect::{FileDescriptor, Kind, MessageDescriptor};

use super::objects::is_required;
use super::reader::YamlField;
use super::tree;

/// An example that sets every field at least once.
const EXAMPLE: &str = include_str!("../../../deploy/examples/policy.yaml");

#[test]
fn reference_and_example_cover_every_field() {
    let example = tree::parse(EXAMPLE).unwrap();
    let text = render_section(
        "",
        &find_message("Configuration"),
        &[YamlField::root(&example)],
    );
    meridian_local_cluster::assert_doc_section("reference/settings.md", "configuration", &text);
}

/// Renders an object and its nested objects. Asserts that `examples` set each field.
fn render_section(path: &str, message: &MessageDescriptor, examples: &[YamlField<'_>]) -> String {
    let file = message.parent_file();
    let mut table = "| field | type | description |\n|---|---|---|\n".to_owned();
    let mut nested = String::new();
    for setting in list_settings(message).iter().filter(|s| !s.is_merged()) {
        let name = &setting.name;
        let path = format!("{path}.{name}").trim_start_matches('.').to_owned();
        let values = || examples.iter().map(|object| object.child(name));
        assert!(
            values().any(|value| value.node.is_some()),
            "deploy/examples/policy.yaml lacks {path}"
        );
        let star = if is_required(setting) { r"\*" } else { "" };
        let mut about = adapt_comment(&file, setting.field.path());
        if setting.is_time() && setting.keeps_zero() {
            about = about.replace("; omitted = ", "; `0s` = ");
        }
        let (kind, rules) = (
            describe_type(&path, setting),
            setting.describe_rules(format_duration),
        );
        table += &format!("| `{name}`{star} | {kind} | {about}{rules} |\n");
        let object = match setting.nested_message() {
            Some(object) => object,
            _ if setting.is_agent_queues() => find_message("ServedQueue"),
            _ => continue,
        };
        let about = adapt_comment(&object.parent_file(), object.path());
        let examples: Vec<_> = values().flat_map(|value| value.entries()).collect();
        nested += &format!("\n### {path}\n{about}\n\n");
        nested += &render_section(&path, &object, &examples);
    }
    table + &nested
}

fn describe_type(path: &str, setting: &Setting) -> String {
    let link = format!("[{path}](#{})", path.replace('.', ""));
    let single = match (setting.field.kind(), setting.format) {
        (Kind::Message(_), _) if !setting.is_time() => &link,
        _ if setting.is_agent_queues() => &format!("id or {link}"),
        (Kind::Enum(choices), _) => {
            let names = list_choices(&choices)
                .into_iter()
                .map(|c| format!("`{}`", c.0));
            &names.collect::<Vec<_>>().join(", ")
        }
        (Kind::Bool, _) => "`true`, `false`",
        (_, ValueFormat::Timestamp) => "timestamp",
        (_, ValueFormat::Duration) => "duration",
        (_, ValueFormat::Percent) => "percentage",
        (_, format) if format.is_id() => "id",
        (Kind::String, _) => "text",
        _ => "number",
    };
    let list = if setting.field.is_list() {
        "list of "
    } else {
        ""
    };
    format!("{list}{single}")
}

/// Returns a proto comment without the API's zero values.
fn adapt_comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut text = proto_comment(file, path).replace('\n', " ");
    for zero in ["; 0 = ", "; empty = ", "; absent = "] {
        text = text.replace(zero, "; omitted = ");
    }
    format!("{}.", text.trim_end_matches('.'))
}
