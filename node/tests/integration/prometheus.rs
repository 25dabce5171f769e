//! A real Prometheus that scrapes real nodes, configured by `deploy/observe/prometheus.yml`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::cluster::wait_until;

/// Returns the path of a binary that `make setup-slow` unpacked from the Debian package.
fn prometheus_binary(name: &str) -> PathBuf {
    let target = Path::new(env!("CARGO_BIN_EXE_meridian-node"))
        .ancestors()
        .nth(2);
    let tools = target
        .expect("a target directory")
        .join("tools/prometheus/usr/bin");
    let program = tools.join(name);
    assert!(
        program.is_file(),
        "{} is missing: run `make setup-slow`",
        program.display()
    );
    program
}

/// Runs promtool in the project root. Panics with its output if it fails.
pub fn promtool(arguments: &[&str]) {
    let mut promtool = Command::new(prometheus_binary("promtool"));
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = promtool
        .args(arguments)
        .current_dir(project)
        .output()
        .expect("promtool");
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(output.status.success(), "{arguments:?}: {out}{err}");
}

/// A running Prometheus process, killed on drop.
pub struct Prometheus {
    process: Child,
    at: SocketAddr,
}

/// One series of a query result.
#[derive(Debug)]
pub struct Series {
    pub labels: BTreeMap<String, String>,
    pub value: f64,
}

impl Prometheus {
    /// Starts Prometheus with the shipped configuration, changing only addresses and intervals.
    pub async fn start(dir: &Path, at: SocketAddr, nodes: &[SocketAddr]) -> Self {
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/observe");
        let config =
            std::fs::read_to_string(shipped.join("prometheus.yml")).expect("a configuration");
        let targets: Vec<_> = nodes.iter().map(SocketAddr::to_string).collect();
        let ours = config
            .replace("interval: 15s", "interval: 1s")
            .replace("127.0.0.1:9101", &targets.join(", "));
        assert_eq!(ours.matches("interval: 1s").count(), 2, "{ours}");
        assert!(ours.contains(&targets.join(", ")), "{ours}");
        std::fs::write(dir.join("prometheus.yml"), ours).expect("written");
        std::fs::copy(shipped.join("alerts.yml"), dir.join("alerts.yml")).expect("copied");
        let process = Command::new(prometheus_binary("prometheus"))
            .arg(format!(
                "--config.file={}",
                dir.join("prometheus.yml").display()
            ))
            .arg(format!(
                "--storage.tsdb.path={}",
                dir.join("prometheus").display()
            ))
            .arg(format!("--web.listen-address={at}"))
            .arg("--log.level=error")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("Prometheus starts");
        let started = Self { process, at };
        wait_until("Prometheus answers", async || {
            tokio::net::TcpStream::connect(at).await.is_ok()
                && http_get(at, "/-/ready").await.contains("Ready")
        })
        .await;
        started
    }

    async fn call_api(&self, path: &str) -> Result<Value, String> {
        let page = http_get(self.at, path).await;
        let answer: Value = serde_json::from_str(&page).map_err(|e| format!("{e}: {page}"))?;
        match answer["status"].as_str() {
            Some("success") => Ok(answer["data"].clone()),
            _ => Err(answer["error"].to_string()),
        }
    }

    /// Evaluates an instant query.
    pub async fn query(&self, expression: &str) -> Result<Vec<Series>, String> {
        let escaped: String = expression.bytes().map(|b| format!("%{b:02X}")).collect();
        let data = self
            .call_api(&format!("/api/v1/query?query={escaped}"))
            .await?;
        let result = data["result"].as_array().ok_or("no result")?;
        let series = |found: &Value| {
            let labels = serde_json::from_value(found["metric"].clone());
            let value = found["value"][1].as_str().and_then(|v| v.parse().ok());
            Some(Series {
                labels: labels.ok()?,
                value: value?,
            })
        };
        let all: Option<_> = result.iter().map(series).collect();
        all.ok_or_else(|| format!("not a vector: {data}"))
    }

    /// Returns every alert rule with its latest evaluation.
    pub async fn alerts(&self) -> Vec<Value> {
        let data = self
            .call_api("/api/v1/rules?type=alert")
            .await
            .expect("rules");
        let groups = data["groups"].as_array().expect("groups");
        let rules = groups
            .iter()
            .flat_map(|g| g["rules"].as_array().expect("rules"));
        rules.cloned().collect()
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // It may be dead already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Fetches a response body. Uses HTTP/1.0 to avoid chunked encoding.
pub async fn http_get(at: SocketAddr, path: &str) -> String {
    let mut stream = tokio::net::TcpStream::connect(at)
        .await
        .expect("a connection");
    let request = format!("GET {path} HTTP/1.0\r\nHost: test\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut page = String::new();
    stream.read_to_string(&mut page).await.expect("a page");
    let (_, body) = page.split_once("\r\n\r\n").expect("a head");
    body.to_owned()
}

/// Returns one query per metric in an expression. Each requires the selected labels to exist, with
/// any value: `a{b="c"}` becomes `a{b!=""}`.
pub fn selectors(expression: &str) -> Vec<String> {
    const LISTS: [&str; 6] = [
        "by",
        "without",
        "on",
        "ignoring",
        "group_left",
        "group_right",
    ];
    let mut found = Vec::new();
    let mut rest = expression;
    while let Some(begin) = rest.find(|c: char| c.is_ascii_alphabetic()) {
        let word = &rest[begin..];
        let end = word.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, after) = word.split_at(end.unwrap_or(word.len()));
        rest = after;
        if LISTS.contains(&name) {
            rest = after.split_once(')').map_or("", |(_, rest)| rest);
        } else if name == "up" || name.starts_with("meridian_") || name.starts_with("rpc_") {
            let (chosen, more) = match after.strip_prefix('{').and_then(|a| a.split_once('}')) {
                Some((chosen, more)) => (chosen, more),
                None => ("", after),
            };
            let labels = chosen
                .split(',')
                .filter_map(|part| part.split(['=', '!']).next());
            let labels = labels.map(str::trim).filter(|label| !label.is_empty());
            let labels: Vec<_> = labels.map(|label| format!("{label}!=\"\"")).collect();
            found.push(format!("{name}{{{}}}", labels.join(",")));
            rest = more;
        }
    }
    found
}

#[test]
fn selectors_skip_functions_and_label_lists() {
    let found = selectors(
        "sum by (meridian_node) (rate(rpc_x{a=\"b\",c!~\"d|e\"}[5m])) > on (up) group_left () meridian_y",
    );
    assert_eq!(found, ["rpc_x{a!=\"\",c!=\"\"}", "meridian_y{}"]);
}
