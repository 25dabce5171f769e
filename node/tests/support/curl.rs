//! Sends HTTP requests with the `curl` program.

use serde_json::Value;
use tokio::process::Command;

/// An HTTP response.
#[derive(Debug)]
pub struct CurlResponse {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl CurlResponse {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|e| panic!("{e}: {self:?}"))
    }
}

/// Runs curl and waits for the complete response.
pub async fn curl(arguments: &[&str]) -> CurlResponse {
    let mut command = Command::new("curl");
    let output = command
        .args(["-sSi", "--max-time", "60"])
        .args(arguments)
        .kill_on_drop(true)
        .output();
    let output = output
        .await
        .expect("curl is missing: run `make setup-tests`");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {stderr}");
    let all = String::from_utf8(output.stdout).expect("text");
    let (head, body) = all.split_once("\r\n\r\n").expect("a head");
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    CurlResponse {
        status: status.expect("a status"),
        head: head.to_lowercase(),
        body: body.to_owned(),
    }
}
