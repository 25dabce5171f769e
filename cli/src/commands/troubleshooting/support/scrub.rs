//! Removes personal data and secrets from a support bundle.
//!
//! Fields of API messages are in camelCase. Fields of the configuration and of the CLI's settings
//! are in snake_case.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Map, Value};
use sha2::Sha256;

/// Fields with names of people, or of API keys, which are often named after people.
const NAME_FIELDS: [&str; 5] = ["agentId", "name", "actor", "by", "supervisors"];
/// Fields with free text. Notes may say why a person is absent.
const FREE_TEXT_FIELDS: [&str; 5] = [
    "reason",
    "closedReason",
    "decline_reasons",
    "note",
    "instructions",
];
/// Fields with the addresses of nodes.
const NODE_ADDRESS_FIELDS: [&str; 4] = ["endpoint", "endpoints", "peerAddress", "server_name"];
/// Prefixes of quoted names in audit records.
const NAME_PREFIXES: [&str; 3] = ["agent '", "API key '", "for '"];
/// Role prefixes of actor names.
const ROLE_PREFIXES: [&str; 5] = ["operator:", "supervisor:", "auditor:", "agent:", "visitor:"];
/// Prefixes of tokens.
const TOKEN_PREFIXES: [&str; 7] = [
    "mkey.",
    "mchat.",
    "mjoin.",
    "msession.",
    "mbrowser.",
    "mopen.",
    "mlink.",
];

/// Replaces names with pseudonyms, and redacts free text, tokens and addresses.
pub struct Scrubber {
    secret: [u8; 32],
    /// Names by their first word, the longest first.
    names: BTreeMap<String, BTreeSet<LongestFirst>>,
    nodes: BTreeSet<String>,
}

/// A string that sorts before shorter strings.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LongestFirst(std::cmp::Reverse<usize>, String);

impl Scrubber {
    /// Collects the personal names and node addresses in all parts.
    pub fn new<'a>(parts: impl Iterator<Item = &'a Value>) -> Self {
        let mut scrub = Self {
            // A random key per bundle prevents dictionary attacks on the pseudonyms.
            secret: rand::random(),
            names: BTreeMap::new(),
            nodes: BTreeSet::new(),
        };
        parts.for_each(|part| scrub.collect_names("", part));
        scrub
    }

    fn collect_names(&mut self, field: &str, value: &Value) {
        match value {
            Value::String(text) if NAME_FIELDS.contains(&field) => self.add_name(text),
            Value::String(text) if NODE_ADDRESS_FIELDS.contains(&field) => {
                let nodes = text.split(", ").map(|node| extract_host(node).to_owned());
                self.nodes.extend(nodes);
            }
            // The subject of a doctor finding.
            Value::String(text) if field == "subject" => {
                self.add_name(text.strip_prefix("agent ").unwrap_or_default());
            }
            Value::String(text) => self.collect_quoted_names(text),
            Value::Array(values) => values
                .iter()
                .for_each(|value| self.collect_names(field, value)),
            Value::Object(fields) => {
                let id = fields.get("id").and_then(Value::as_str);
                self.add_name(id.filter(|_| is_agent(field, fields)).unwrap_or_default());
                let fields = fields.iter();
                fields.for_each(|(name, value)| self.collect_names(name, value));
            }
            _ => {}
        }
    }

    /// Collects names quoted in text. A deleted agent appears nowhere else.
    fn collect_quoted_names(&mut self, text: &str) {
        for before in NAME_PREFIXES {
            for (at, _) in text.match_indices(before) {
                let rest = &text[at + before.len()..];
                self.add_name(rest.split('\'').next().unwrap_or_default());
            }
        }
    }

    /// Registers a name such as `ana` or `operator:ana`.
    fn add_name(&mut self, name: &str) {
        let (_, name) = role_and_name(name);
        let first = first_word(name);
        // A name such as "12" is replaced only in name fields, or it would match in dates.
        let number = name.len() < 3 && name.bytes().all(|b| b.is_ascii_digit());
        if !number {
            let longest = LongestFirst(std::cmp::Reverse(name.len()), name.to_owned());
            let first = first.to_owned();
            self.names.entry(first).or_default().insert(longest);
        }
    }

    /// Returns the value without names, free text, tokens and non-node addresses.
    pub fn scrub_value(&self, value: Value) -> Value {
        self.scrub_field("", value)
    }

    fn scrub_field(&self, field: &str, value: Value) -> Value {
        match value {
            Value::String(text) if NAME_FIELDS.contains(&field) => self.scrub_name(&text).into(),
            Value::String(text) => self.scrub_text(&text).into(),
            Value::Array(values) => {
                let values = values.into_iter();
                values.map(|value| self.scrub_field(field, value)).collect()
            }
            Value::Object(mut fields) => {
                let agent = is_agent(field, &fields);
                fields.retain(|name, _| !FREE_TEXT_FIELDS.contains(&name.as_str()));
                // Any part of another system's URL may be its secret.
                fields.retain(|name, _| name != "url" && !name.ends_with("_url"));
                let clean = fields.into_iter().map(|(name, value)| {
                    let value = match value {
                        Value::String(id) if agent && name == "id" => self.scrub_name(&id).into(),
                        value => self.scrub_field(&name, value),
                    };
                    (name, value)
                });
                Value::Object(clean.collect())
            }
            other => other,
        }
    }

    /// Replaces the name in `ana` or `operator:ana` with its pseudonym.
    fn scrub_name(&self, text: &str) -> String {
        match role_and_name(text) {
            (_, "") => text.to_owned(),
            (role, name) => format!("{role}{}", self.pseudonym(name)),
        }
    }

    fn scrub_text(&self, text: &str) -> String {
        let ends = |c: char| c.is_whitespace() || "'\"`,;()[]{}<>=".contains(c);
        let mut clean = String::with_capacity(text.len());
        for piece in text.split_inclusive(ends) {
            let end = piece.strip_suffix(ends).map_or(piece.len(), str::len);
            let (piece, end) = piece.split_at(end);
            clean.push_str(self.placeholder_for(piece).unwrap_or(piece));
            clean.push_str(end);
        }
        self.replace_names(&clean)
    }

    /// Returns a placeholder if `piece` is a token, a home path or a non-node address.
    fn placeholder_for(&self, piece: &str) -> Option<&'static str> {
        if TOKEN_PREFIXES.iter().any(|begin| piece.contains(begin)) {
            return Some("(token)");
        }
        if piece.contains("/home/") || piece.contains("/Users/") {
            return Some("(path)");
        }
        let (before, after) = piece.rsplit_once('@').unwrap_or(("", piece));
        let host = extract_host(after);
        let address = !before.is_empty() || host.parse::<IpAddr>().is_ok();
        (address && !self.nodes.contains(host)).then_some("(address)")
    }

    fn replace_names(&self, text: &str) -> String {
        let mut clean = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(begin) = rest.find(char::is_alphanumeric) {
            let (before, there) = rest.split_at(begin);
            clean.push_str(before);
            let first = first_word(there);
            let ends = |name: &str| !there[name.len()..].starts_with(char::is_alphanumeric);
            let mut known = self.names.get(first).into_iter().flatten();
            let known =
                known.find(|LongestFirst(_, name)| there.starts_with(name.as_str()) && ends(name));
            rest = match known {
                Some(LongestFirst(_, name)) => {
                    clean.push_str(&self.pseudonym(name));
                    &there[name.len()..]
                }
                None => {
                    clean.push_str(first);
                    &there[first.len()..]
                }
            };
        }
        clean + rest
    }

    fn pseudonym(&self, name: &str) -> String {
        // RFC 2104: a key shorter than a block is followed by zeros.
        let mut key = [0; 64];
        key[..self.secret.len()].copy_from_slice(&self.secret);
        let mut signer = Hmac::<Sha256>::new(&key.into());
        signer.update(name.as_bytes());
        let digest = signer.finalize().into_bytes();
        let digits = digest.iter().take(5).map(|byte| format!("{byte:02x}"));
        format!("person-{}", digits.collect::<String>())
    }
}

/// True if the object is an agent in the configuration or in its history.
fn is_agent(field: &str, fields: &Map<String, Value>) -> bool {
    field == "agents" || fields.get("kind").is_some_and(|kind| kind == "agent")
}

/// Splits `operator:ana` into role prefix and name. Strips leading punctuation from the name.
fn role_and_name(text: &str) -> (&str, &str) {
    let role = ROLE_PREFIXES.iter().find(|role| text.starts_with(*role));
    let (role, name) = text.split_at(role.map_or(0, |role| role.len()));
    let name = name.trim_start_matches(|c: char| !c.is_alphanumeric());
    (role, name.trim_end())
}

/// Returns the leading alphanumeric characters.
fn first_word(text: &str) -> &str {
    let end = text.find(|c: char| !c.is_alphanumeric());
    &text[..end.unwrap_or(text.len())]
}

/// Returns the host of an endpoint, a URL or an address.
fn extract_host(text: &str) -> &str {
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let text = text.split('/').next().unwrap_or(text);
    let text = text.trim_end_matches([':', '.']);
    let host = match text.parse::<SocketAddr>() {
        Err(_) if text.parse::<IpAddr>().is_ok() => text,
        _ => text.rsplit_once(':').map_or(text, |(host, _)| host),
    };
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use meridian_proto::livechat::v1 as api;
    use serde_json::json;

    #[test]
    fn redacts_every_kind_of_token() {
        let text = json!("mkey.site.a mchat.7.b --join-token=mjoin.4.c");
        assert_eq!(
            Scrubber::new(std::iter::empty()).scrub_value(text),
            "(token) (token) --join-token=(token)"
        );
    }

    #[test]
    fn removes_the_urls_of_other_systems() {
        let gathered = json!({
            "endpoints": "http://localhost:7001",
            "hooks": [
                { "id": "crm", "url": "https://crm.example/in?token=s3cret" },
                { "id": "slack", "url": "https://hooks.example/services/T0/s3cret" },
            ],
            "lookups": [{ "url": "http://user:s3cret@localhost/find" }],
            "bots": [{ "url": "https://s3cret.bots.example", "instructions": "Code s3cret" }],
            "channels": [{ "api_url": "http://localhost:7001/#s3cret" }],
            "absences": [{ "note": "s3cret" }],
        });

        let scrub = Scrubber::new(std::iter::once(&gathered));
        let clean = scrub.scrub_value(gathered.clone()).to_string();

        assert!(
            !clean.contains("s3cret") && clean.contains("crm"),
            "{clean}"
        );
    }

    #[test]
    fn scrubs_api_messages() {
        let agent = api::AgentState {
            agent_id: "zelda".to_owned(),
            ..Default::default()
        };
        let queue = api::QueueState {
            closed_reason: "a burst pipe".to_owned(),
            ..Default::default()
        };
        let member = api::Member {
            peer_address: "10.0.0.1:7101".to_owned(),
            drain: Some(api::Drain {
                by: "operator:xaver".to_owned(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let gathered = json!([agent, queue, member]);

        let scrub = Scrubber::new(std::iter::once(&gathered));
        let clean = scrub.scrub_value(gathered.clone()).to_string();

        for gone in ["zelda", "pipe", "xaver"] {
            assert!(!clean.contains(gone), "{gone}: {clean}");
        }
        assert!(clean.contains("10.0.0.1:7101"), "{clean}");
    }

    #[test]
    fn scrubs_personal_data_and_keeps_the_rest() {
        let gathered = json!({
            "agents": [{ "id": "ana", "name": "Ana Maria", "queues": ["support"] }],
            "found": [
                { "subject": "agent ana", "problem": "serves no queue", "fix": "see http://10.0.0.1:7001/x" },
                { "subject": "agent ana-2", "problem": "Ana Maria and banana are at ana@corp.example" },
            ],
            "audit": [
                { "actor": "operator:ben", "action": "removed agent 'gone.girl'" },
                { "actor": "-", "action": "made API key 'carl-laptop' of role visitor for 'dora'" },
            ],
            "endpoints": "http://10.0.0.1:7001, https://[fd00::1]:7001",
            "closures": [{ "reason": "Ana is ill" }],
            "seen": "10.9.8.7:5555 showed mkey.site.0123 to fd00::1 and 1=eu@10.0.0.1:7101, /home/ana/x",
        });
        let scrub = Scrubber::new(std::iter::once(&gathered));
        let clean = scrub.scrub_value(gathered.clone()).to_string();
        for gone in [
            "ana\"", "Ana", "ana-2", "ben", "gone", "girl", "carl", "dora", "corp", "ill",
            "10.9.8.7", "0123", "/home",
        ] {
            assert!(!clean.contains(gone), "{gone}: {clean}");
        }
        let ana = scrub.pseudonym("ana");
        for stays in [
            format!("\"subject\":\"agent {ana}\"").as_str(),
            format!("\"id\":\"{ana}\"").as_str(),
            "\"queues\":[\"support\"]",
            "banana",
            "see http://10.0.0.1:7001/x",
            "to fd00::1 and 1=eu@10.0.0.1:7101",
            "operator:person-",
        ] {
            assert!(clean.contains(stays), "{stays}: {clean}");
        }
        let other = Scrubber::new(std::iter::once(&gathered));
        assert_ne!(other.pseudonym("ana"), ana);
    }
}
