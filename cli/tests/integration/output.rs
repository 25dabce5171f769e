//! Golden tests for the output of common commands.
//!
//! Each file in `testdata/output` has a command line, followed by its output and exit status. To
//! add a test, write the first line and run with `REWRITE=1`.

use meridian_local_cluster::FakeClock;
use meridian_mock_node::{MockNode, fixture_cluster};

use crate::support::{command, err, golden, out, run};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn output_matches_golden_files() {
    let nodes = fixture_cluster::start_nodes().await;
    let endpoints: Vec<String> = nodes.iter().map(MockNode::url).collect();
    // A frozen clock keeps relative times stable.
    let clock = FakeClock::Fixed(fixture_cluster::NOW);
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/output");
    let mut checked = 0;
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let expected = std::fs::read_to_string(&path).unwrap();
        let command_line = expected.lines().next().unwrap_or_default();
        let Some(words) = command_line.strip_prefix("meridian ") else {
            panic!("{}: its first line is not a command", path.display());
        };
        let mut program = command(&words.split(' ').collect::<Vec<_>>());
        program.env("MERIDIAN_ENDPOINTS", endpoints.join(","));
        clock.apply_to(&mut program).unwrap();
        let output = run(program).await;
        let (out, err, status) = (out(&output), err(&output), output.status);
        golden::assert_golden(&path, &format!("{command_line}\n{out}{err}{status}\n"));
        checked += 1;
    }
    assert!(
        checked >= 10,
        "{folder} has only {checked} files: `git restore {folder}` brings the others back"
    );
}
