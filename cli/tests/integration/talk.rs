//! Runs `meridian chats talk` against real nodes, with pipes and on a terminal.

use std::process::Stdio;
use std::time::Duration;

use meridian_local_cluster::{Distance, LocalCluster, NodePlacement};
use meridian_wan_proxy::Geography;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::support::real::node_binary;
use crate::support::{command, err, meridian, out};

const PATIENCE: Duration = Duration::from_secs(60);

/// A cluster with one node per region and the example team.
struct TalkCluster {
    nodes: LocalCluster,
    _dir: tempfile::TempDir,
}

impl TalkCluster {
    async fn start(regions: &[&str]) -> Self {
        let (dir, geography) = (tempfile::tempdir().unwrap(), Geography::default());
        let places: Vec<_> = regions.iter().map(|r| NodePlacement::new(*r, *r)).collect();
        let distance = Distance::Of(&geography, 1);
        let nodes = LocalCluster::prepare(node_binary(), dir.path(), &places, distance, &[]).await;
        let mut cluster = Self {
            nodes: nodes.unwrap(),
            _dir: dir,
        };
        cluster.nodes.start().await.unwrap();
        cluster
            .run_cli("apply -f ../deploy/examples/config.yaml")
            .await;
        cluster
    }

    /// Adds all endpoints to a command line, beginning with node `first`.
    fn add_endpoints(&self, line: &str, first: usize) -> String {
        let mut urls: Vec<_> = self.nodes.nodes.iter().map(|n| n.client.as_str()).collect();
        urls.rotate_left(first);
        format!("{line} --timeout 30s --endpoint {}", urls.join(","))
    }

    async fn run_cli(&self, line: &str) -> String {
        let done = meridian(&Vec::from_iter(self.add_endpoints(line, 0).split(' '))).await;
        assert!(done.status.success(), "{line}: {}", err(&done));
        out(&done).trim().to_owned()
    }

    async fn start_chat(&self) -> String {
        self.run_cli("chats start --queue support --language en --topic hello -q")
            .await
    }

    fn spawn_piped(&self, line: &str, first: usize) -> TalkProcess {
        TalkProcess::spawn(
            command(&Vec::from_iter(self.add_endpoints(line, first).split(' '))).into(),
        )
    }

    /// Runs a command on a terminal, then prints its exit code and the terminal's settings.
    fn spawn_on_terminal(&self, line: &str) -> TalkProcess {
        let (binary, line) = (env!("CARGO_BIN_EXE_meridian"), self.add_endpoints(line, 0));
        let inside = format!("trap : INT; {binary} {line} --color never; echo exit $?; stty -a");
        let mut script = Command::new("script");
        script.args(["--quiet", "--flush", "--command", &inside, "/dev/null"]);
        script.envs([("SHELL", "/bin/sh"), ("MERIDIAN_CONFIG", "/dev/null")]);
        TalkProcess::spawn(script)
    }
}

/// A running command and its output so far.
struct TalkProcess {
    child: Child,
    screen: String,
}

impl TalkProcess {
    fn spawn(mut command: Command) -> Self {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        Self {
            child: command.spawn().unwrap(),
            screen: String::new(),
        }
    }

    async fn type_keys(&mut self, keys: &str) {
        let stdin = self.child.stdin.as_mut().unwrap();
        stdin.write_all(keys.as_bytes()).await.unwrap();
    }

    async fn wait_for_text(&mut self, text: &str) {
        let mut bytes = [0; 4096];
        while !self.screen.contains(text) {
            let read = timeout(
                PATIENCE,
                self.child.stdout.as_mut().unwrap().read(&mut bytes),
            )
            .await;
            let Ok(Ok(read @ 1..)) = read else {
                let (mut notes, _) = (String::new(), self.child.kill().await);
                if let Some(stderr) = &mut self.child.stderr {
                    stderr.read_to_string(&mut notes).await.unwrap();
                }
                panic!("'{text}' never came: {}\n{notes}", self.screen);
            };
            self.screen += &String::from_utf8_lossy(&bytes[..read]);
        }
    }

    /// Ends the input and checks the exit code. Returns the lines without their times, and stderr.
    async fn expect_exit(self, code: i32) -> (Vec<String>, String) {
        let done = timeout(PATIENCE, self.child.wait_with_output())
            .await
            .expect(&self.screen)
            .unwrap();
        let screen = self.screen + &out(&done);
        assert_eq!(done.status.code(), Some(code), "{screen}{}", err(&done));
        let lines = screen
            .lines()
            .map(|line| line.split_once("  ").unwrap().1.to_owned());
        (lines.collect(), err(&done))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversation_between_regions_survives_a_killed_leader() {
    talk_while_the_leader_gets(Signal::KILL).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversation_between_regions_survives_a_frozen_leader() {
    talk_while_the_leader_gets(Signal::STOP).await;
}

async fn talk_while_the_leader_gets(signal: Signal) {
    let cluster = TalkCluster::start(&["eu", "us", "ap"]).await;
    let leader = cluster.nodes.leader().await.unwrap() as usize - 1;
    let mut agent = cluster.spawn_piped("chats talk --agent bruno", leader);
    let mut visitor = cluster.spawn_piped("chats talk --queue support --follow", (leader + 1) % 3);
    visitor.wait_for_text("Bruno joined").await;
    let numbered = |word: &str| {
        (1..=15)
            .map(|n| format!("{word} {n}\n"))
            .collect::<String>()
    };
    visitor.type_keys(&numbered("question")).await;
    agent.type_keys(&numbered("answer")).await;
    agent.wait_for_text("answer 3").await;
    let pid = Pid::from_raw(cluster.nodes.pid(leader).unwrap().cast_signed());
    kill_process(pid.unwrap(), signal).unwrap();
    agent.wait_for_text("question 15").await;
    agent.type_keys("/end\n").await;

    let (lines, _) = visitor.expect_exit(0).await;
    let (of_agent, notes) = agent.expect_exit(0).await;
    assert_eq!(lines, of_agent);
    assert!(notes.contains("reconnecting"), "{notes}");
    for (author, word) in [(" visitor: ", "question"), (" Bruno: ", "answer")] {
        let texts = lines
            .iter()
            .filter_map(|line| Some(format!("{}\n", line.split_once(author)?.1)));
        assert_eq!(texts.collect::<String>(), numbered(word));
    }
    assert_eq!(lines.last().unwrap(), "#33 the chat closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_send_notes_and_removals_and_stop_at_a_rejection() {
    let cluster = TalkCluster::start(&["eu"]).await;
    let chat = cluster.start_chat().await;
    let talk = async |flags: &str, input: &str| {
        let mut process = cluster.spawn_piped(&format!("chats talk {chat}{flags}"), 0);
        process.type_keys(input).await;
        process
    };
    let mut watcher = cluster.spawn_piped(&format!("chats watch {chat}"), 0);
    watcher.wait_for_text("#1 visitor: hello").await;
    let mut agent = talk(" --agent bruno", "hi\n/note a regular\n").await;
    agent.wait_for_text("n1 Bruno (note): a regular").await;
    talk(" --supervise whisper", "be kind\n")
        .await
        .expect_exit(0)
        .await;
    agent
        .wait_for_text("supervisor:tester (note): be kind")
        .await;
    let (lines, _) = talk("", "pin\u{1b}[2J 1234").await.expect_exit(0).await;
    assert_eq!(
        lines,
        [
            "#1 visitor: hello",
            "#2 Bruno joined",
            "#3 Bruno: hi",
            "#4 visitor: pin [2J 1234"
        ]
    );
    agent.wait_for_text("#4 visitor: pin [2J 1234").await;
    agent.type_keys("/remove 4\n").await;
    agent.wait_for_text("#5 Bruno removed #4").await;
    let shown = cluster.run_cli(&format!("chats show {chat}")).await;
    assert!(
        shown.contains("; visitor: 1 answer, mean ") && !shown.contains("watched by"),
        "{shown}"
    );

    talk("", "/remove 3\nnever sent\n")
        .await
        .expect_exit(4)
        .await;
    let mut supervisor = talk(" --supervise barge --follow", "may I?\n").await;
    supervisor
        .wait_for_text("#7 supervisor:tester: may I?")
        .await;
    let (lines, _) = talk(" --follow", "/end\n").await.expect_exit(0).await;
    assert_eq!(lines[3], "#4 visitor: (removed)");
    supervisor.expect_exit(0).await;
    agent.expect_exit(0).await;
    let mut late = talk("", "").await;
    late.wait_for_text("#9 the chat closed").await;
    late.type_keys("too late\n").await;
    late.expect_exit(4).await;
    let (lines, _) = watcher.expect_exit(0).await;
    assert!(
        lines.contains(&"n1 Bruno (note): a regular".to_owned()),
        "{lines:?}"
    );
    assert_eq!(
        lines[lines.len() - 2..],
        ["#9 the chat closed", "closed (answered)"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn talk_takes_a_chat_over_from_another_session() {
    let cluster = TalkCluster::start(&["eu"]).await;
    let chat = cluster.start_chat().await;
    let mut console = cluster.spawn_piped("agents work --agent bruno", 0);
    console.wait_for_text("offer of").await;
    cluster
        .spawn_piped("chats talk mistyped --agent bruno", 0)
        .expect_exit(5)
        .await;
    console.type_keys("accept\n").await;
    console.wait_for_text("is active").await;
    let mut agent = cluster.spawn_piped(&format!("chats talk {chat} --agent bruno --follow"), 0);
    assert!(console.expect_exit(1).await.1.contains("took over"));
    agent.wait_for_text("#2 Bruno joined").await;
    agent
        .type_keys("one moment\n/transfer --queue support\n")
        .await;
    agent.expect_exit(0).await;
    let (lines, _) = cluster
        .spawn_piped(&format!("chats talk {chat}"), 0)
        .expect_exit(0)
        .await;
    assert_eq!(
        lines[2..],
        ["#3 Bruno: one moment", "#4 Bruno handed the chat over"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn terminals_show_typing_and_read_marks_and_keep_the_draft() {
    let cluster = TalkCluster::start(&["eu"]).await;
    let mut visitor = cluster.spawn_on_terminal("chats talk --queue support");
    visitor.wait_for_text("[waiting, position 1] > ").await;
    let mut agent = cluster.spawn_on_terminal("chats talk --agent bruno");
    agent.wait_for_text("Bruno joined").await;
    agent.type_keys("good dax").await;
    visitor.wait_for_text("Bruno is typing] > ").await;
    visitor.type_keys("/dance\nhello\n").await;
    visitor.wait_for_text("not sent: /dance").await;
    visitor.wait_for_text("[seen #2").await;
    agent.wait_for_text("[seen #2] > good dax").await;
    agent.type_keys("\u{7f}y\n").await;
    visitor.wait_for_text("#3 Bruno: good day").await;
    for (mut side, key, code) in [(visitor, "\u{4}", 0), (agent, "\u{3}", 130)] {
        side.type_keys(key).await;
        side.wait_for_text(&format!("exit {code}")).await;
        side.wait_for_text(" icanon iexten echo ").await;
    }
    assert!(
        cluster
            .run_cli("agents show bruno")
            .await
            .contains("offline")
    );
}
