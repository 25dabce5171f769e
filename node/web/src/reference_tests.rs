//! Generates docs/reference/api.md from the protos and checks that it is current.

use meridian_admission::access::methods::{AccessRule, AccessRules};
use meridian_identity::credentials::AccessRole;
use meridian_schema::format_duration;
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use crate::api::{PACKAGE, descriptors, method_path, proto_comment};

const HEAD: &str = "# API reference

Every call, message and field of `livechat.v1` (`proto/proto/livechat/v1`), by its gRPC name.
JSON responses write `queue_id` as `queueId`; requests may use either.
JSON writes a Timestamp in RFC 3339, as `2026-11-26T12:00:00Z`, and a Duration in seconds, as `1.5s`.
See [web.md](../guides/web.md) for browsers and curl, and [security.md](../operate/security.md) for roles.

Generated from the protos by `REWRITE=1 cargo test --lib reference`.
";

fn render_page() -> String {
    let (mut services, mut messages) = (String::new(), String::new());
    let files = descriptors().expect("descriptors").files();
    let files = files.filter(|file| file.package_name() == PACKAGE);
    let mut files: Vec<_> = files.collect();
    files.sort_by(|a, b| a.name().cmp(b.name()));
    for file in files {
        for service in file.services() {
            let about = proto_comment(&file, service.path());
            services += &format!("\n## {}\n{about}\n", service.name());
            services.extend(service.methods().map(|method| render_method(&method)));
        }
        // The file's comment, which precedes its `syntax` line.
        let about = proto_comment(&file, &[12]);
        let name = file.name().rsplit('/').next().unwrap_or_default();
        messages += &format!("\n## {name}\n```text\n{about}\n```\n");
        messages.extend(file.messages().map(|message| render_message(&message)));
        messages.extend(file.enums().map(|choices| render_enum(&choices)));
    }
    format!("{HEAD}{services}{messages}")
}

fn render_method(method: &MethodDescriptor) -> String {
    let kind = |streams, message: MessageDescriptor| {
        let stream = if streams { "a stream of " } else { "" };
        format!("{stream}{}", link(message.name()))
    };
    let request = kind(method.is_client_streaming(), method.input());
    let response = kind(method.is_server_streaming(), method.output());
    let Some(AccessRule::Roles(roles)) = AccessRules::default().find_rule(&method_path(method))
    else {
        panic!("{} has no access rule", method_path(method));
    };
    let may = |role: &AccessRole| *role == AccessRole::Operator || roles.contains(role);
    let roles = AccessRole::ALL
        .into_iter()
        .filter(may)
        .map(AccessRole::as_str);
    let roles: Vec<_> = roles.collect();
    let about = proto_comment(&method.parent_file(), method.path());
    let (service, name) = (method.parent_service(), method.name());
    let service = service.name();
    format!(
        "\n### {service}.{name}\n{about}\n\nTakes {request}, returns {response}. Roles: {}.\n",
        roles.join(", ")
    )
}

fn render_message(message: &MessageDescriptor) -> String {
    let about = proto_comment(&message.parent_file(), message.path());
    let mut text = format!("\n### {}\n{about}\n", message.name());
    if message.fields().len() > 0 {
        text += "\n| field | type | |\n|---|---|---|\n";
    }
    for setting in meridian_schema::list_settings(message) {
        let field = &setting.field;
        let one_of = field
            .containing_oneof()
            .filter(|choice| !choice.is_synthetic());
        let one_of = one_of.map_or_else(String::new, |choice| {
            format!("One of `{}`. ", choice.name())
        });
        let about = proto_comment(&field.parent_file(), field.path())
            + if setting.required { " Required." } else { "" }
            + &setting.describe_rules(format_duration);
        text += &format!(
            "| `{}` | {} | {one_of}{} |\n",
            field.name(),
            render_type(field),
            escape_cell(&about)
        );
    }
    text
}

fn render_type(field: &FieldDescriptor) -> String {
    let name = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            format!("map of {}", render_type(&entry.map_entry_value_field()))
        }
        Kind::Message(message) if message.package_name() != PACKAGE => message.name().to_owned(),
        Kind::Message(message) => link(message.name()),
        Kind::Enum(choices) => link(choices.name()),
        plain => format!("{plain:?}"),
    };
    match field.is_list() {
        true => format!("list of {name}"),
        false => name,
    }
}

fn render_enum(choices: &EnumDescriptor) -> String {
    let file = choices.parent_file();
    let mut text = format!(
        "\n### {}\n{}\n\n| value | |\n|---|---|\n",
        choices.name(),
        proto_comment(&file, choices.path())
    );
    for value in choices.values() {
        text += &format!(
            "| `{}` | {} |\n",
            value.name(),
            escape_cell(&proto_comment(&file, value.path()))
        );
    }
    text
}

/// Returns a link to the section of a message or enum.
fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase())
}

/// Escapes text for a table cell.
fn escape_cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

#[test]
fn api_reference_matches_the_protos() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/api.md");
    if std::env::var_os("REWRITE").is_some() {
        return std::fs::write(path, render_page()).expect("written");
    }
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        written == render_page(),
        "docs/reference/api.md is out of date; regenerate it with REWRITE=1"
    );
}
