//! Runs the tests of the Python package.

use std::process::Command;

use crate::support::real::node_binary;
use crate::support::{err, out, run};

#[tokio::test]
#[ignore = "slow"]
async fn slow_the_python_package_passes_its_tests() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("bash");
    command
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .arg("../tests/scripts/python-client.sh")
        .arg(dir.path())
        .arg("python/tests/test_client.py")
        .env("MERIDIAN_BIN", node_binary().parent().unwrap());

    let output = run(command).await;
    assert!(output.status.success(), "{}{}", out(&output), err(&output));
}
