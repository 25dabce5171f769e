//! Runs the Python bot of the documentation, and freezes and kills it in mid-turn.

use std::process::Stdio;

use meridian_local_cluster::{Signal, send_signal};
use meridian_proto::time::ToMillis as _;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::*;
use crate::cluster::world::agent_state;

const BOT: &str = include_str!("../../../../cli/python/examples/webhook_bot.py");
/// Maximum time between a turn's deadline and the hand-over, on a busy machine.
const TOLERANCE_MS: i64 = 1_000;

struct PythonBot {
    process: Child,
    port: u16,
}

impl PythonBot {
    async fn start(dir: &Path, port: u16) -> Self {
        let mut process = Command::new("python3")
            .args(["-c", BOT])
            .arg(dir.join("secrets/key"))
            .arg(port.to_string())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();

        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        lines.next_line().await.unwrap().expect("the bot listens");
        Self { process, port }
    }

    fn freeze(&self) {
        send_signal(self.process.id().unwrap(), Signal::STOP).unwrap();
    }

    /// Returns true if an open connection holds a request that the bot has not read.
    fn has_unread_call(&self) -> bool {
        let local = format!(":{:04X}", self.port);
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        sockets.lines().any(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            let is_established = fields[1].ends_with(&local) && fields[3] == "01";
            is_established && !fields[4].ends_with(":00000000")
        })
    }
}

/// Returns the deadline of a chat's first turn.
async fn read_deadline(chat: &TestChat<'_>, timeout_ms: i64) -> i64 {
    chat.read().await.arrived_at.to_millis() + timeout_ms
}

/// Checks that `anna` gets a failed chat. Returns the time of the failure after `deadline`.
async fn time_takeover(chat: &TestChat<'_>, anna: &mut Desktop, deadline: i64) -> i64 {
    assert_eq!(anna.accept_next().await, chat.id);
    chat.wait_failure().await.created_at.to_millis() - deadline
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_the_documented_bot_answers_hands_over_and_dies() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = start_bot_cluster(dir.path()).await;
    let node = &nodes[1];
    let port = meridian_local_cluster::free_ports(1).unwrap()[0].port();
    let mut bot = PythonBot::start(dir.path(), port).await;

    let url = format!("http://127.0.0.1:{port}");
    let bots = vec![
        (build_webhook("robo", &url), 15),
        (build_webhook("hasty", &url), 2),
    ];
    configure_bots(&nodes, bots).await;
    let mut anna = sign_on_anna(&nodes).await;

    // No warning means that it rejects a forged turn.
    let trial = test_bot(node, "robo", "Hi").await;
    assert_eq!(trial.choices, ["My order", "person"], "{trial:?}");
    assert_eq!(trial.warnings, [""; 0]);

    let chat = TestChat::start(node, "robo", "Where is my order?").await;
    let answer = chat.wait_entry(is_from_bot).await;
    assert_eq!(answer.text, "Orders arrive within three days.");
    assert_eq!(answer.choices[0].text, "That helped");
    chat.send_text(&answer.choices[1].text).await;
    assert_eq!(anna.accept_next().await, chat.id);
    assert_eq!(chat.read().await.note, "Lost parcel");

    bot.freeze();
    let frozen = TestChat::start(node, "hasty", "frozen").await;
    let deadline = read_deadline(&frozen, 2_000).await;
    let late_ms = time_takeover(&frozen, &mut anna, deadline).await;
    println!("frozen: a person was asked {late_ms} ms after the deadline");
    assert!((0..=TOLERANCE_MS).contains(&late_ms), "{late_ms} ms");
    wait_until("the call ends with its turn", async || {
        !bot.has_unread_call()
    })
    .await;

    let killed = TestChat::start(node, "robo", "killed").await;
    let deadline = read_deadline(&killed, 15_000).await;
    wait_until("the bot is in mid-turn", async || bot.has_unread_call()).await;
    bot.process.kill().await.unwrap();
    let late_ms = time_takeover(&killed, &mut anna, deadline).await;
    println!(
        "killed: a person was asked {} ms before the deadline",
        -late_ms
    );
    assert!(late_ms < 0, "{late_ms} ms");

    for topic in ["second failure", "third failure"] {
        let chat = TestChat::start(node, "robo", topic).await;
        assert_eq!(anna.accept_next().await, chat.id);
    }
    let presence = agent_state(node, "robo").await.presence();
    assert_eq!(presence, Presence::NotResponding);

    let _bot = PythonBot::start(dir.path(), port).await;
    wait_until("a probe brings the bot back", async || {
        agent_state(node, "robo").await.presence() == Presence::Available
    })
    .await;
    let chat = TestChat::start(node, "robo", "Hi again").await;
    chat.wait_entry(is_from_bot).await;
}
