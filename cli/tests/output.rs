//! What people see of the commands they use most. A file in `testdata/output` begins with a command as it is typed; what it
//! prints and how it ends follow. For another command that first line is enough: `REWRITE=1` writes the rest.

mod support;

use std::path::Path;

use meridian_stand_in::{MockNode, fixture_cluster};
use support::{command, err, golden, out, run};

/// The library that stops a program's clock, by which ages are told.
fn stopped_clock() -> String {
    let arch = std::env::consts::ARCH;
    let path = format!("/usr/lib/{arch}-linux-gnu/faketime/libfaketimeMT.so.1");
    assert!(
        Path::new(&path).is_file(),
        "{path} is missing: run `make setup`"
    );
    path
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_print_what_is_kept() {
    let nodes = fixture_cluster::start_nodes().await;
    let endpoints: Vec<String> = nodes.iter().map(MockNode::url).collect();
    let clock = stopped_clock();
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/output");
    let mut held = 0;
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let kept = std::fs::read_to_string(&path).unwrap();
        let typed = kept.lines().next().unwrap_or_default();
        let Some(words) = typed.strip_prefix("meridian ") else {
            panic!("{}: its first line is no command", path.display());
        };
        let mut program = command(&words.split(' ').collect::<Vec<_>>());
        program
            .env("MERIDIAN_ENDPOINTS", endpoints.join(","))
            .env("LD_PRELOAD", &clock)
            .env("FAKETIME", fixture_cluster::NOW)
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        let output = run(program).await;
        let (out, err, status) = (out(&output), err(&output), output.status);
        golden::hold(&path, &format!("{typed}\n{out}{err}{status}\n"));
        held += 1;
    }
    assert!(
        held >= 10,
        "{folder} has only {held} files: `git restore {folder}` brings the others back"
    );
}
