//! Helpers that run the `meridian` binary.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use meridian_local_cluster::PATIENCE;
use meridian_proto::time::{Duration, ToMillis as _};

pub mod golden;
pub mod real;

/// Returns a command for the binary, with these arguments and a clean environment.
pub fn command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_meridian"));
    command
        .args(args)
        .env_remove("MERIDIAN_ENDPOINTS")
        .env_remove("NO_COLOR")
        // Ignore the user's contexts.
        .env("MERIDIAN_CONFIG", "/dev/null")
        .env("USER", "tester");
    command
        .env("TZ", "UTC")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Runs the command to completion without blocking the test's mock nodes.
pub async fn run(mut command: Command) -> Output {
    let program = command.get_program().to_owned();
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    output
        .unwrap()
        .unwrap_or_else(|error| panic!("cannot start {program:?}: {error}; run `make setup-tests`"))
}

/// Runs `meridian` with these arguments.
pub async fn meridian(args: &[&str]) -> Output {
    run(command(args)).await
}

/// Repeats a command until its output is as expected, and returns the last output.
///
/// It is for tests of a short `--timeout`. A busy machine can use that time up before the node
/// responds, but not every time. A wrong output is wrong every time.
pub async fn repeat_until(
    run_command: impl AsyncFn() -> Output,
    is_expected: impl Fn(&Output) -> bool,
) -> Output {
    let began = Instant::now();
    loop {
        let output = run_command().await;
        if is_expected(&output) || began.elapsed() > PATIENCE {
            return output;
        }
    }
}

/// Returns stdout as text.
pub fn out(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Returns stderr as text.
pub fn err(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Reads a 64-bit integer, which JSON output has as a string.
pub fn read_u64(value: &serde_json::Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}

/// Reads a duration of JSON output, such as `1.500s`, as milliseconds.
pub fn read_millis(value: &serde_json::Value) -> Option<u64> {
    let duration: Duration = value.as_str()?.parse().ok()?;
    Some(duration.to_millis())
}

/// Returns the path of the test configuration, which the unit tests also read.
pub fn test_config_path() -> String {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("testdata/config.yaml")
        .display()
        .to_string()
}
