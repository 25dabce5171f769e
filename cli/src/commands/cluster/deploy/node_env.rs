//! Builds a server's `/etc/meridian/node.env`.

use std::collections::BTreeMap;

use super::record::{DeploymentRecord, ServerRecord};
use super::{CLIENT_PORT, PEER_PORT};

/// The variable that turns public certificates on or off.
pub const ACME: &str = "MERIDIAN_ACME";
/// The variable for the attachment store.
pub const ATTACHMENTS: &str = "MERIDIAN_ATTACHMENTS";
/// The variable for the backup store.
pub const BACKUP_TO: &str = "MERIDIAN_BACKUP_TO";
/// The variable for the address in emails, links and webhooks.
pub const PUBLIC_URL: &str = "MERIDIAN_PUBLIC_URL";
/// The attachment store of a single server.
pub const LOCAL_ATTACHMENTS: &str = "/var/lib/meridian/attachments";
/// The backup store of a deployment that began as a single server, and names none.
pub const LOCAL_BACKUPS: &str = "/var/lib/meridian/local-backups";
/// The variables that `--set` rejects.
pub const PER_NODE: [&str; 6] = [
    "MERIDIAN_NODE_ID",
    "MERIDIAN_REGION",
    "MERIDIAN_NODE_URL",
    "MERIDIAN_PEER_ADDRESS",
    "MERIDIAN_JOIN",
    "MERIDIAN_JOIN_TOKEN",
];
const HEADER: &str =
    "# `meridian deploy` maintains its own variables here, and keeps all other lines.";

/// Returns the variables of one node. An empty value removes the variable.
pub fn collect_variables(
    record: &DeploymentRecord,
    server: &ServerRecord,
    has_ipv6: bool,
) -> BTreeMap<String, String> {
    let any = if has_ipv6 { "[::]" } else { "0.0.0.0" };
    let recipient = match record.find_setting(BACKUP_TO) {
        Some(_) => record.backup_recipient.clone(),
        None => String::new(),
    };
    let defaults = [
        ("MERIDIAN_NODE_ID", server.node_id.to_string()),
        ("MERIDIAN_REGION", server.region.clone()),
        ("MERIDIAN_NODE_URL", format!("https://{}", server.host)),
        ("MERIDIAN_PEER_ADDRESS", server.peer_address()),
        ("MERIDIAN_LISTEN", format!("{any}:{CLIENT_PORT}")),
        ("MERIDIAN_PEER_LISTEN", format!("{any}:{PEER_PORT}")),
        ("MERIDIAN_CERT", "/etc/meridian/node.pem".to_owned()),
        ("MERIDIAN_KEY", "/etc/meridian/node.key".to_owned()),
        ("MERIDIAN_SECRETS", "/etc/meridian/secrets".to_owned()),
        (ACME, "true".to_owned()),
        ("MERIDIAN_ROUND_TRIP_MS", record.round_trip_ms.to_string()),
        ("MERIDIAN_BACKUP_RECIPIENT", recipient),
        (ATTACHMENTS, choose_default_store(record).to_owned()),
    ];

    let mut variables = BTreeMap::from(defaults.map(|(name, value)| (name.to_owned(), value)));
    for (name, value) in &record.settings {
        // Removing a variable brings back its default, except that attachments can be off.
        if !value.is_empty() || name == ATTACHMENTS || !variables.contains_key(name) {
            variables.insert(name.clone(), value.clone());
        }
    }
    variables
}

/// Returns the attachment store of a deployment that names none; empty = off. Without a website, no
/// visitor sends files.
pub fn choose_default_store(record: &DeploymentRecord) -> &'static str {
    if record.websites.is_empty() {
        return "";
    }
    LOCAL_ATTACHMENTS
}

/// Sets the variables in an existing file, and keeps its other lines.
pub fn merge_variables(existing: &str, variables: &BTreeMap<String, String>) -> String {
    let mut pending = variables.clone();
    let mut lines = Vec::new();
    if existing.is_empty() {
        lines.push(HEADER.to_owned());
    }

    for line in existing.lines() {
        let name = line.split_once('=').map_or("", |(name, _)| name.trim());
        if !variables.contains_key(name) {
            lines.push(line.to_owned());
        } else if let Some(value) = pending.remove(name) {
            lines.extend(format_line(name, &value));
        }
    }

    let added = pending.iter();
    lines.extend(added.filter_map(|(name, value)| format_line(name, value)));
    lines.join("\n") + "\n"
}

/// Formats a line for systemd's `EnvironmentFile`, unless the value is empty.
fn format_line(name: &str, value: &str) -> Option<String> {
    if value.is_empty() {
        return None;
    }

    let is_plain = value
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.,:/@+=[]".contains(c));
    if is_plain {
        return Some(format!("{name}={value}"));
    }

    // Shells read the result as systemd does.
    let mut escaped = value.to_owned();
    for special in ['\\', '"', '$', '`'] {
        escaped = escaped.replace(special, &format!("\\{special}"));
    }
    Some(format!("{name}=\"{escaped}\""))
}
