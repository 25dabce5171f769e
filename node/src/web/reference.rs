//! Writes docs/api.md from the protos, and holds it to them.

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use super::api::{PACKAGE, comment, descriptors, path};
use crate::access::AccessRole;
use crate::access::methods::{AccessRule, AccessRules};

const HEAD: &str = "# API reference

Every call, message and field of `livechat.v1`, as its protos (`proto/proto/livechat/v1`) have them. The names are gRPC's; JSON writes
`queue_id` as `queueId` and takes both. How to call from a browser or by curl: [web.md](web.md). Who may call what:
[security.md](security.md).

This page is made of the protos: `REWRITE=1 cargo test -p meridian-node --lib reference` writes it anew.
";

fn page() -> String {
    let (mut services, mut messages) = (String::new(), String::new());
    let files = descriptors().expect("descriptors").files();
    let files = files.filter(|file| file.package_name() == PACKAGE);
    let mut files: Vec<_> = files.collect();
    files.sort_by(|a, b| a.name().cmp(b.name()));
    for file in files {
        for service in file.services() {
            let about = comment(&file, service.path());
            services += &format!("\n## {}\n{about}\n", service.name());
            services.extend(service.methods().map(|method| call(&method)));
        }
        // Of the whole file, in front of its first line.
        let about = comment(&file, &[12]);
        let name = file.name().rsplit('/').next().unwrap_or_default();
        messages += &format!("\n## {name}\n```text\n{about}\n```\n");
        messages.extend(file.messages().map(|message| structure(&message)));
        messages.extend(file.enums().map(|choices| enumeration(&choices)));
    }
    format!("{HEAD}{services}{messages}")
}

fn call(method: &MethodDescriptor) -> String {
    let kind = |streams, message: MessageDescriptor| {
        let stream = if streams { "a stream of " } else { "" };
        format!("{stream}{}", link(message.name()))
    };
    let asked = kind(method.is_client_streaming(), method.input());
    let told = kind(method.is_server_streaming(), method.output());
    let Some(AccessRule::Roles(roles)) = AccessRules::default().find_rule(&path(method)) else {
        panic!("who may call {}?", path(method));
    };
    let may = |role: &AccessRole| *role == AccessRole::Operator || roles.contains(role);
    let roles = AccessRole::ALL.into_iter().filter(may).map(AccessRole::as_str);
    let roles: Vec<_> = roles.collect();
    let about = comment(&method.parent_file(), method.path());
    let (service, name) = (method.parent_service(), method.name());
    let service = service.name();
    format!(
        "\n### {service}.{name}\n{about}\n\nTakes {asked}, answers {told}. For: {}.\n",
        roles.join(", ")
    )
}

fn structure(message: &MessageDescriptor) -> String {
    let about = comment(&message.parent_file(), message.path());
    let mut text = format!("\n### {}\n{about}\n", message.name());
    if message.fields().len() > 0 {
        text += "\n| field | type | |\n|---|---|---|\n";
    }
    for field in message.fields() {
        let one_of = field
            .containing_oneof()
            .filter(|choice| !choice.is_synthetic());
        let one_of = one_of.map_or_else(String::new, |choice| {
            format!("One of `{}`. ", choice.name())
        });
        let about = comment(&field.parent_file(), field.path());
        text += &format!(
            "| `{}` | {} | {one_of}{} |\n",
            field.name(),
            kind(&field),
            cell(&about)
        );
    }
    text
}

fn kind(field: &FieldDescriptor) -> String {
    let name = match field.kind() {
        Kind::Message(message) => link(message.name()),
        Kind::Enum(choices) => link(choices.name()),
        plain => format!("{plain:?}"),
    };
    match field.is_list() {
        true => format!("list of {name}"),
        false => name,
    }
}

fn enumeration(choices: &EnumDescriptor) -> String {
    let file = choices.parent_file();
    let mut text = format!(
        "\n### {}\n{}\n\n| value | |\n|---|---|\n",
        choices.name(),
        comment(&file, choices.path())
    );
    for value in choices.values() {
        text += &format!(
            "| `{}` | {} |\n",
            value.name(),
            cell(&comment(&file, value.path()))
        );
    }
    text
}

/// To where a message or an enum is told of.
fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase())
}

/// Fit to stand in a table.
fn cell(text: &str) -> String {
    text.replace('\n', " ").replace('|', "\\|")
}

#[test]
fn the_page_says_what_the_protos_say() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/api.md");
    if std::env::var_os("REWRITE").is_some() {
        return std::fs::write(path, page()).expect("written");
    }
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        written == page(),
        "docs/api.md is old: REWRITE=1 writes it anew"
    );
}
