//! Derives the bounds on each method's lists from the schema, and counts entries against them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use meridian_core::limits::{
    ABSENCES_MAX, CHANGES_MAX, EXTRA_SHIFTS_MAX, REGIONS_MAX, SAVED_REPLIES_MAX, TEAMS_MAX,
};
use meridian_rpc::protocol::request_bytes_max;
use meridian_rpc::status::invalid;
use meridian_schema::{Setting, descriptor_pool, list_settings};
use tonic::Status;

/// Maximum entries of a list without a bound of its own. Only the configuration has such lists.
pub(super) const ENTRIES_MAX: usize = 1_000;

/// Maximum entries of all lists in a request. Nested lists multiply their bounds, and a log entry
/// has room for about this many.
const REQUEST_ENTRIES_MAX: usize = 1_000_000;

/// The rules of each method whose request has lists, by path.
pub(super) static METHODS: LazyLock<BTreeMap<String, MethodRules>> =
    LazyLock::new(build_method_rules);

pub(super) struct MethodRules {
    pub(super) bytes_max: usize,
    pub(super) fields: Vec<FieldRule>,
}

/// A list, or a message that contains one. It copies the facts that each entry needs, because the
/// descriptors are slow to read.
pub(super) struct FieldRule {
    pub(super) setting: &'static Setting,
    pub(super) number: u32,
    pub(super) is_repeated: bool,
    pub(super) is_packed: bool,
    /// True if each entry is a change of the configuration.
    is_change: bool,
    entries_max: usize,
    /// The names from the request down to this field, as in `queues[].steps`.
    pub(super) path: String,
    pub(super) children: Vec<FieldRule>,
}

fn build_method_rules() -> BTreeMap<String, MethodRules> {
    let mut methods = BTreeMap::new();

    for service in descriptor_pool().services() {
        for method in service.methods() {
            let path = format!("/{}/{}", service.full_name(), method.name());
            let fields = build_field_rules(list_settings(&method.input()), "");
            if !fields.is_empty() {
                let bytes_max = request_bytes_max(service.full_name());
                methods.insert(path, MethodRules { bytes_max, fields });
            }
        }
    }
    methods
}

fn build_field_rules(settings: &'static [Setting], prefix: &str) -> Vec<FieldRule> {
    let rules = settings
        .iter()
        .map(|setting| FieldRule::new(setting, prefix));
    rules
        .filter(|rule| rule.is_repeated || !rule.children.is_empty())
        .collect()
}

impl FieldRule {
    fn new(setting: &'static Setting, prefix: &str) -> Self {
        let field = &setting.field;
        let is_repeated = field.is_list() || field.is_map();
        let path = format!("{prefix}{}", setting.name);
        let child_prefix = match field.full_name() {
            // Errors name the fields of a configuration as its file does.
            "livechat.v1.ApplyConfigurationRequest.put" => prefix.to_owned(),
            _ if is_repeated => format!("{path}[]."),
            _ => format!("{path}."),
        };

        let is_change = matches!(
            field.parent_message().name(),
            "ApplyConfigurationRequest" | "Configuration"
        );
        let entries_max = match setting.entries {
            Some((_, max)) => max as usize,
            None if is_change => find_changes_max(&setting.name),
            None => ENTRIES_MAX,
        };

        Self {
            setting,
            number: field.number(),
            is_repeated,
            is_packed: field.is_packed(),
            is_change,
            entries_max,
            path,
            children: build_field_rules(setting.children(), &child_prefix),
        }
    }
}

/// Returns the core's limit for a list of objects to put or to remove.
fn find_changes_max(list: &str) -> usize {
    match list {
        "regions" => REGIONS_MAX,
        "teams" => TEAMS_MAX,
        "absences" => ABSENCES_MAX,
        "extra_shifts" => EXTRA_SHIFTS_MAX,
        "saved_replies" => SAVED_REPLIES_MAX,
        _ => CHANGES_MAX,
    }
}

/// Counts the entries of one request, in any encoding.
#[derive(Default)]
pub(super) struct EntryCounter {
    entries: usize,
    changes: usize,
    /// The position of the current entry in each enclosing list, outermost first.
    pub(super) positions: Vec<usize>,
}

impl EntryCounter {
    /// Adds entries to the `length` of a list. Rejects the request once it exceeds a limit.
    pub(super) fn add_entries(
        &mut self,
        rule: &FieldRule,
        length: &mut usize,
        added: usize,
    ) -> Result<(), Status> {
        *length += added;
        self.entries += added;
        if rule.is_change {
            self.changes += added;
        }

        let limit = if *length > rule.entries_max {
            rule.entries_max.to_string()
        } else if self.changes > CHANGES_MAX {
            format!("{CHANGES_MAX} objects in one call")
        } else if self.entries > REQUEST_ENTRIES_MAX {
            format!("{REQUEST_ENTRIES_MAX} in all lists of one call")
        } else {
            return Ok(());
        };

        let mut field = rule.path.clone();
        for position in &self.positions {
            field = field.replacen("[]", &format!("[{position}]"), 1);
        }
        let problem = format!("has too many entries; give at most {limit}");
        Err(invalid(&field, &problem))
    }
}
