//! Generates docs/reference/scenarios.md from the doc comments of the scenario's types.
//!
//! Update it with `REWRITE=1 cargo test --lib reference`.

use std::path::Path;

/// A field or a variant in the source, which rustfmt has put on one line.
struct SourceMember {
    name: String,
    /// Empty for a variant.
    rust_type: String,
    comment: String,
}

/// Returns the text of `scenario.rs` and of the modules below it.
fn read_source() -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("loadgen/src/scenario");
    let modules = root.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let files = modules.chain([root.with_extension("rs")]);
    files
        .map(|path| std::fs::read_to_string(path).unwrap())
        .collect()
}

/// Lists the members of an item such as `struct Burst`, or returns `None` if there is no such item.
fn list_members(source: &str, item: &str) -> Option<Vec<SourceMember>> {
    let (_, rest) = source.split_once(&format!("\npub {item} {{\n"))?;
    let (body, _) = rest.split_once("\n}")?;

    let (mut members, mut comment) = (Vec::new(), Vec::new());
    for line in body.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("/// ") {
            comment.push(text);
        } else if line.starts_with("#[") {
            assert!(
                !line.contains("rename") && !line.contains("flatten"),
                "{line}"
            );
        } else {
            let member = line.trim_start_matches("pub ").trim_end_matches(',');
            let (name, rust_type) = member.split_once(": ").unwrap_or((member, ""));
            members.push(SourceMember {
                name: name.to_lowercase(),
                rust_type: rust_type.to_owned(),
                comment: std::mem::take(&mut comment).join(" "),
            });
        }
    }
    Some(members)
}

/// Returns `T` of a type such as `Vec<T>`.
fn unwrap_type<'a>(rust_type: &'a str, wrapper: &str) -> Option<&'a str> {
    rust_type
        .strip_prefix(wrapper)?
        .strip_prefix('<')?
        .strip_suffix('>')
}

/// Names a type that needs no section of its own.
fn name_plain_type(rust_type: &str) -> Option<&'static str> {
    Some(match rust_type {
        "String" => "text",
        "bool" => "boolean",
        "u32" | "u64" => "integer",
        "f64" => "number",
        "Duration" => "duration",
        "Date" => "date",
        "Time" => "time of day",
        "DurationSpec" => "[distribution](#distributions)",
        "BTreeMap<String, f64>" => "table of numbers",
        "Vec<Threshold>" => "list of [thresholds](../operate/load.md#thresholds)",
        _ => return None,
    })
}

/// Renders the table of a struct, followed by those of its sections.
fn render_section(source: &str, heading: &str, name: &str) -> String {
    let fields = list_members(source, &format!("struct {name}"));
    let fields = fields.unwrap_or_else(|| panic!("add the type {name} to `name_plain_type`"));
    let mut table = format!("## {heading}\n| field | type | meaning |\n|---|---|---|\n");
    let mut sections = String::new();

    for SourceMember {
        name,
        rust_type,
        mut comment,
    } in fields
    {
        let rust_type = unwrap_type(&rust_type, "Option").unwrap_or(&rust_type);
        let kind = if let Some(kind) = name_plain_type(rust_type) {
            kind.to_owned()
        } else if let Some(variants) = list_members(source, &format!("enum {rust_type}")) {
            comment.extend(
                variants
                    .iter()
                    .map(|v| format!("<br>`{}`: {}", v.name, v.comment)),
            );
            "choice".to_owned()
        } else if let Some(entry) = unwrap_type(rust_type, "Vec") {
            sections += &render_section(source, &format!("`[[{name}]]`"), entry);
            format!("[list of tables](#{name})")
        } else {
            sections += &render_section(source, &format!("`[{name}]`"), rust_type);
            format!("[table](#{name})")
        };
        table += &format!("| `{name}` | {kind} | {comment} |\n");
    }
    format!("{table}\n{sections}")
}

#[test]
fn every_field_of_a_scenario_is_documented() {
    let source = read_source();
    let reference = render_section(&source, "Top level", "Scenario")
        + &render_section(&source, "Distributions", "DurationSpec");
    meridian_local_cluster::assert_doc_section("reference/scenarios.md", "fields", &reference);
}
