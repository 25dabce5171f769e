//! Runs every script in `testdata`, and compares the transcript.
//!
//! Lines that begin with `> ` are commands, indented lines are their output, and the rest is prose.
//! Invariants are checked after every command.
//!
//! To regenerate the transcripts, run this and review the diff:
//! `REWRITE=1 cargo test --test golden`

mod figures;
mod full_queue;
#[allow(dead_code)] // each test uses its part
mod support;

use support::Play;

const TESTDATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata");

fn run_script(script: &str) -> String {
    let mut play = Play::default();
    let mut out = String::new();
    for line in script.lines() {
        if line.starts_with("  ") {
            continue;
        }
        out.push_str(line);
        out.push('\n');
        if let Some(command) = line.strip_prefix("> ") {
            for answer in play.line(command) {
                out.push_str(&answer);
                out.push('\n');
            }
            if let Err(broken) = meridian_core::behaviour::invariants::check(&play.state) {
                panic!("after '{line}': invariant {broken}");
            }
        }
    }
    out
}

/// Every script named in the capability table of README.md exists.
#[test]
fn the_documented_scripts_exist() {
    let documents = include_str!("README.md");
    let (_, table) = documents
        .split_once("| capability | script |")
        .expect("the table");
    let paths = support::list_scripts(TESTDATA);
    let rows = table.lines().filter_map(|row| row.rsplit_once(" | "));
    let names = rows.flat_map(|(_, scripts)| scripts.split('`').skip(1).step_by(2));
    let scripts: Vec<_> = names.filter(|name| !name.contains('/')).collect();
    assert!(scripts.len() > 30, "{scripts:?}");
    for name in scripts {
        let file = format!("{name}.txt");
        let found = paths.iter().filter(|path| path.ends_with(&file));
        assert_eq!(found.count(), 1, "README.md names '{name}'");
    }
}

#[test]
#[allow(clippy::disallowed_methods)] // Scripts are files; the core itself reads none.
fn scripts_match_their_transcripts() {
    let rewrite = std::env::var_os("REWRITE").is_some();
    let mut differ = Vec::new();
    for path in support::list_scripts(TESTDATA) {
        let script = std::fs::read_to_string(&path).expect("script");
        let played = run_script(&script);
        if rewrite {
            std::fs::write(&path, played).expect("write script");
        } else if played != script {
            let at = played
                .lines()
                .zip(script.lines())
                .position(|(a, b)| a != b)
                .unwrap_or(played.lines().count().min(script.lines().count()));
            differ.push(format!(
                "{}:{}: expected {:?}, got {:?}",
                path.display(),
                at + 1,
                script.lines().nth(at),
                played.lines().nth(at)
            ));
        }
    }
    assert!(differ.is_empty(), "{}", differ.join("\n"));
}
