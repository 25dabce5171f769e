//! Runs every command in the documentation. Each page gets its own three-node cluster, with the
//! documented addresses mapped to loopback.

mod moving;

use std::fmt::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use futures::StreamExt as _;
use meridian_local_cluster::shell_blocks;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::support::real::{RealNode, node_binary, steady_node_command};
use crate::support::{err, meridian, out, test_config_path};

/// Longest time for all commands of a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(180);
/// Number of pages tested concurrently.
const CONCURRENCY: usize = 2;
/// Address prefix of the nodes in the documentation.
const DOCUMENTED_PREFIX: &str = "10.0.0.";
const REGIONS: [&str; 3] = ["eu", "us", "ap"];

/// Pages or sections that other tests cover: path, heading (empty for the whole page) and test.
const PAGES_TESTED_ELSEWHERE: &[(&str, &str, &str)] = &[
    ("docs/start/quickstart.md", "", "make test-deploy"),
    ("docs/start/routing-only.md", "", "make test-deploy"),
    (
        "docs/start/your-team.md",
        "",
        "tests/pages/first-steps.test.js",
    ),
    ("docs/guides/clients.md", "", NOT_RUN),
    ("docs/operate/manual-install.md", "", "make test-deploy"),
    (
        "docs/operate/deployment.md",
        "Containers\n",
        "make test-deploy",
    ),
    ("docs/operate/runbooks/upgrade.md", "", "make test-deploy"),
    ("docs/operate/runbooks/disaster.md", "", "make test-deploy"),
    (
        "docs/operate/runbooks/damaged-disk.md",
        "",
        "make test-deploy",
    ),
    (
        "docs/operate/runbooks/maintenance.md",
        "",
        "make test-deploy",
    ),
    (
        "docs/guides/conversation.md",
        "",
        "node/tests/integration/clients.rs",
    ),
    (
        "docs/guides/external-routing.md",
        "",
        "cli/python/tests/helpdesk.py",
    ),
    (
        "docs/guides/web.md",
        "",
        "node/tests/integration/clients.rs",
    ),
    (
        "docs/operate/moving.md",
        "",
        "cli/tests/integration/docs/moving.rs",
    ),
];
/// Marks commands that need Kubernetes or a compiler. They are not run from the page;
/// `make test-kubernetes` takes the same steps for the former.
const NOT_RUN: &str = "nowhere";
/// Commands that other tests cover: command prefix and test.
const COMMANDS_TESTED_ELSEWHERE: &[(&str, &str)] = &[
    ("make ", "by the test run itself"),
    ("meridian-node", "by every test with a node"),
    ("meridian try", "cli/tests/integration/trial.rs"),
    ("meridian plan", "tests/pages/plan.test.js"),
    ("meridian drill node", "cli/tests/integration/drill.rs"),
    ("meridian drill region", "cli/tests/integration/drill.rs"),
    (
        "meridian email test",
        "node/tests/integration/files/delivery.rs",
    ),
    ("meridian channels ", "cli/tests/integration/channels.rs"),
    ("meridian topics ", "tests/pages/try.test.js"),
    ("meridian hooks ", "cli/tests/integration/hooks.rs"),
    ("meridian load", "cli/tests/integration/load.rs"),
    ("wait; meridian load", "cli/tests/integration/load.rs"),
    (
        "meridian backup create s3:",
        "cli/tests/integration/backup_store.rs",
    ),
    (
        "meridian backup list s3:",
        "cli/tests/integration/backup_store.rs",
    ),
    (
        "meridian backup restore",
        "cli/tests/integration/restore.rs",
    ),
    (
        "cd deploy/observe && prometheus",
        "node/tests/integration/dashboards.rs",
    ),
    ("meridian cluster init", "by every page's own cluster"),
    (
        "meridian cluster rebuild",
        "node/tests/integration/rebuild.rs",
    ),
    ("meridian wait", "cli/tests/integration/real_nodes.rs"),
    ("systemctl ", "docs/operate/runbooks/maintenance.md"),
    ("helm install meridian", NOT_RUN),
    ("kubectl create namespace", NOT_RUN),
    ("kubectl --namespace meridian create secret", NOT_RUN),
    ("kubectl --namespace meridian port-forward", NOT_RUN),
    ("kubectl --namespace meridian delete pod", NOT_RUN),
    ("kubectl --namespace meridian wait", NOT_RUN),
];
/// Commands whose exit code 1 reports findings, not a failure.
const REPORT_FINDINGS: [&str; 2] = ["meridian doctor", "meridian coverage gaps"];
/// Commands that prompt for confirmation.
const NEED_CONFIRMATION: [&str; 5] = [
    "meridian cluster members delete",
    "meridian config show --version 1 > former.yaml; meridian apply",
    "meridian drill leader",
    "meridian keys delete",
    "meridian keys revoke-tokens",
];

fn project_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the path and text of every page.
fn read_pages() -> Vec<(String, String)> {
    let mut paths = vec![project_root().join("README.md")];
    let mut folders = vec![project_root().join("docs")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => folders.push(path),
                false if path.extension().is_some_and(|end| end == "md") => paths.push(path),
                false => {}
            }
        }
    }
    paths.sort();
    let read = |path: PathBuf| {
        let name = path
            .strip_prefix(project_root())
            .unwrap()
            .display()
            .to_string();
        (name, std::fs::read_to_string(path).unwrap())
    };
    paths.into_iter().map(read).collect()
}

/// Returns the sections of a page that no other test covers.
fn untested_sections(name: &str, text: &str) -> String {
    let typed = |part: &&str| {
        let mut typed = PAGES_TESTED_ELSEWHERE.iter();
        typed.any(|(page, heading, _)| *page == name && part.starts_with(heading))
    };
    let parts = text.split("\n## ").filter(|part| !typed(part));
    parts.collect::<Vec<_>>().join("\n## ")
}

/// Returns the commands in a page's shell blocks. Joins continued lines; each line of a loop is
/// separate.
fn extract_commands(text: &str) -> Vec<String> {
    let (mut commands, mut begun) = (Vec::new(), String::new());
    for line in shell_blocks(text).flat_map(str::lines) {
        if line.trim_start().starts_with('#') || line.trim().is_empty() {
            continue;
        }
        begun += line.trim_start();
        match begun.strip_suffix('\\') {
            Some(first) => begun = first.to_owned(),
            None => commands.push(std::mem::take(&mut begun)),
        }
    }
    commands
}

fn starts_with_any(command: &str, beginnings: &[&str]) -> bool {
    beginnings.iter().any(|b| command.starts_with(b))
}

/// The cluster and working directory for one page.
struct PageHarness {
    /// Address prefix of the nodes.
    net: String,
    chat: String,
    dir: tempfile::TempDir,
    nodes: Vec<RealNode>,
}

impl PageHarness {
    async fn start(page: usize, text: &str) -> Self {
        let net = format!("127.47.{page}.");
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let node = |id: usize, region: &str| {
            let at = |port| format!("{net}{id}:{port}").parse().unwrap();
            let data = data.join(id.to_string());
            // The documented nodes are on separate machines, where they allow for a long round
            // trip. With the limit for loopback, a busy node would be too far to lead or to vote.
            let command = steady_node_command();
            RealNode::start_command(command, id as u64, region, &data, (at(7001), at(7101)))
        };
        let mut nodes: Vec<_> = (1..=3).map(|id| node(id, REGIONS[id - 1])).collect();
        // The pages assume that nodes that join later are already running.
        for (before, after) in text
            .match_indices(&format!("@{DOCUMENTED_PREFIX}"))
            .map(|(at, _)| text.split_at(at))
        {
            let (_, member) = before.rsplit_once([' ', '\n']).unwrap();
            let (id, region) = member
                .split_once('=')
                .unwrap_or_else(|| panic!("{member}{after}"));
            let id: usize = id.parse().unwrap();
            if id > nodes.len() {
                assert_eq!(
                    id,
                    nodes.len() + 1,
                    "joining members must have consecutive ids"
                );
                nodes.push(node(id, region));
            }
        }
        let harness = Self {
            net,
            chat: String::new(),
            dir,
            nodes,
        };
        let mut init = vec!["cluster".to_owned(), "init".to_owned()];
        for (id, region) in (1..).zip(REGIONS) {
            let member = format!("{id}={region}@{}{id}:7101", harness.net);
            init.extend(["--member".to_owned(), member]);
        }
        harness
            .run_cli(&init.iter().map(String::as_str).collect::<Vec<_>>())
            .await;
        harness.run_cli(&["apply", "-f", &test_config_path()]).await;
        let start = [
            "chats",
            "start",
            "--queue",
            "support",
            "--language",
            "pt-BR",
            "-q",
        ];
        let chat = harness.run_cli(&start).await.trim().to_owned();
        std::fs::copy(test_config_path(), harness.dir.path().join("config.yaml")).unwrap();
        let holidays = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART;VALUE=DATE:20261225\r\nRRULE:FREQ=YEARLY\r\nSUMMARY:Natal\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
        std::fs::write(harness.dir.path().join("holidays.ics"), holidays).unwrap();
        if !extract_commands(text)
            .iter()
            .any(|c| c == "meridian certs init")
        {
            let certs = harness.dir.path().join("certs").display().to_string();
            for make in [
                &["init"][..],
                &["node", "1"],
                &["client", "ana", "--role", "operator"],
            ] {
                harness
                    .run_cli(&[&["certs"], make, &["--dir", &certs]].concat())
                    .await;
            }
        }
        Self { chat, ..harness }
    }

    fn endpoints(&self) -> String {
        let url = |id| format!("http://{}{id}:7001", self.net);
        [1, 2, 3].map(url).join(",")
    }

    async fn run_cli(&self, args: &[&str]) -> String {
        let common = ["--endpoint", &self.endpoints(), "--timeout", "60s"];
        let answer = meridian(&[args, &common].concat()).await;
        assert_eq!(answer.status.code(), Some(0), "{args:?}: {}", err(&answer));
        out(&answer)
    }

    /// Replaces the placeholders and addresses in a command.
    fn substitute(&self, command: &str) -> String {
        const ENDS: [char; 5] = [' ', '/', ':', '@', '='];
        let words = command.split_inclusive(ENDS);
        let put = |word: &str| {
            let bare = word.trim_end_matches(ENDS);
            let value = match bare {
                "ID" => &self.chat,
                "HOST" => return format!("{}4{}", self.net, &word[bare.len()..]),
                _ => return word.to_owned(),
            };
            format!("{value}{}", &word[bare.len()..])
        };
        let command: String = words.map(put).collect();
        let command = command.replace(DOCUMENTED_PREFIX, &self.net);
        command.replace("127.0.0.1", &format!("{}1", self.net))
    }

    /// Runs the commands in order in one shell. Returns the output of the first failure.
    async fn run_commands(&self, commands: &[String]) -> Result<(), String> {
        let mut script = "trap 'kill $(jobs -p) 2>/dev/null' EXIT\n".to_owned();
        for command in commands {
            let mut line = self.substitute(command);
            if starts_with_any(command, &NEED_CONFIRMATION) && !command.contains("--yes") {
                let (asks, comment) = line.split_once(" #").unwrap_or((&line, ""));
                line = format!("{} --yes #{comment}", asks.trim_end());
            }
            let most = u8::from(starts_with_any(command, &REPORT_FINDINGS));
            // End the command with a newline, because it may end in a comment.
            let _ = write!(
                script,
                "cat >&2 <<'SAID'\n$ {line}\nSAID\n{line}\n[ $? -le {most} ] || exit 99\n"
            );
        }
        let log = self.dir.path().join("log");
        let transcript = std::fs::File::create(&log).unwrap();
        let bin = node_binary().parent().unwrap().display().to_string();
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Command::new("bash")
            .args(["-c", &script])
            .current_dir(self.dir.path())
            .env("PATH", format!("{bin}:{path}"))
            .env("MERIDIAN_ENDPOINTS", self.endpoints())
            .env("HOME", self.dir.path())
            .env("USER", "tester")
            .stdin(Stdio::null())
            .stdout(transcript.try_clone().unwrap())
            .stderr(transcript)
            // Use a process group, so that background jobs are killed with the shell.
            .process_group(0)
            .spawn()
            .unwrap();
        let group = Pid::from_child(&shell);
        let ended = tokio::task::spawn_blocking(move || shell.wait().unwrap());
        let ended = tokio::time::timeout(PAGE_TIMEOUT, ended).await;
        let _ = kill_process_group(group, Signal::KILL);
        if ended
            .as_ref()
            .is_ok_and(|e| e.as_ref().is_ok_and(|e| e.success()))
        {
            return Ok(());
        }
        let transcript = std::fs::read_to_string(log).unwrap();
        let from = transcript.rfind("\n$ ").unwrap_or(0);
        let failure = &transcript[from..];
        if failure.contains("command not found") {
            return Err(format!("{failure}A tool is missing: run `make setup-slow`"));
        }
        Err(format!("{ended:?}{failure}"))
    }
}

/// A page with commands that no other test runs.
struct PageRun {
    /// Selects the addresses of the page's nodes.
    number: usize,
    name: String,
    text: String,
    commands: Vec<String>,
}

impl PageRun {
    fn has_drill(&self) -> bool {
        let mut commands = self.commands.iter();
        commands.any(|command| command.starts_with("meridian drill"))
    }

    /// Runs the commands on a new cluster. Returns the first failure.
    async fn find_fault(self) -> Option<String> {
        let harness = PageHarness::start(self.number, &self.text).await;
        let played = harness.run_commands(&self.commands).await;
        played.err().map(|why| format!("{}: {why}", self.name))
    }
}

/// Returns the pages to run. Asserts that each command tested elsewhere is on some page.
fn list_page_runs() -> Vec<PageRun> {
    let mut used = vec![false; COMMANDS_TESTED_ELSEWHERE.len()];
    let mut runs = Vec::new();
    for (number, (name, text)) in (1..).zip(read_pages()) {
        let text = untested_sections(&name, &text);
        let mut commands = extract_commands(&text);
        commands.retain(|command| {
            let elsewhere = COMMANDS_TESTED_ELSEWHERE
                .iter()
                .position(|(b, _)| command.starts_with(b));
            elsewhere.inspect(|at| used[*at] = true).is_none()
        });
        if !commands.is_empty() {
            runs.push(PageRun {
                number,
                name,
                text,
                commands,
            });
        }
    }

    let unused = COMMANDS_TESTED_ELSEWHERE
        .iter()
        .zip(used)
        .find(|(_, used)| !used);
    assert!(unused.is_none(), "no page has {unused:?}");
    assert!(runs.len() > 20, "{} pages have commands", runs.len());
    runs
}

async fn assert_pages_work(runs: impl Iterator<Item = PageRun>, concurrency: usize) {
    let faults: Vec<String> = futures::stream::iter(runs)
        .map(PageRun::find_fault)
        .buffer_unordered(concurrency)
        .filter_map(async |fault| fault)
        .collect()
        .await;
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_commands_of_the_documentation_work() {
    let runs = list_page_runs().into_iter().filter(|run| !run.has_drill());
    assert_pages_work(runs, CONCURRENCY).await;
}

/// Drills measure latency, so their pages run one at a time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_drills_of_the_documentation_work() {
    let runs = list_page_runs().into_iter().filter(PageRun::has_drill);
    assert_pages_work(runs, 1).await;
}
