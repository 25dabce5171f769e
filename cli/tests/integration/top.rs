//! Runs `meridian top` against a real node, on a terminal provided by `script`.

use std::io::{Read as _, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::real::RealNode;
use crate::support::{err, meridian, out};

/// Escape sequences that leave the alternate screen and show the cursor.
const RESTORE_SEQUENCES: [&str; 2] = ["\u{1b}[?1049l", "\u{1b}[?25h"];

/// A terminal of 80x24 in which the command runs.
struct Terminal {
    script: Child,
    keys: ChildStdin,
    screen: ChildStdout,
    pid: Pid,
    seen: String,
}

impl Terminal {
    fn spawn_top(endpoint: &str) -> Self {
        let binary = env!("CARGO_BIN_EXE_meridian");
        let inside =
            format!("stty rows 24 cols 80; echo pid $$.; exec {binary} top --endpoint {endpoint}");
        // The timeout ends the test if the expected text never appears.
        let mut script = Command::new("timeout")
            .args(["60", "script", "--quiet", "--flush", "--return"])
            .args(["--command", &inside, "/dev/null"])
            .envs([("TERM", "xterm"), ("SHELL", "/bin/sh")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut terminal = Self {
            keys: script.stdin.take().unwrap(),
            screen: script.stdout.take().unwrap(),
            script,
            pid: Pid::INIT,
            seen: String::new(),
        };
        terminal.read_until(".");
        let (_, pid) = terminal.seen.split_once("pid ").unwrap();
        let (pid, _) = pid.split_once('.').unwrap();
        terminal.pid = Pid::from_raw(pid.parse().unwrap()).unwrap();
        terminal
    }

    /// Reads until `text` appears.
    fn read_until(&mut self, text: &str) {
        let mut bytes = [0; 4096];
        while !self.seen.contains(text) {
            let read = self.screen.read(&mut bytes).unwrap();
            assert!(read > 0, "'{text}' never came: {}", self.seen);
            self.seen += &String::from_utf8_lossy(&bytes[..read]);
        }
    }

    /// Waits for the command to exit. Returns its output and exit code.
    fn wait_for_exit(mut self) -> (String, Option<i32>) {
        self.screen.read_to_string(&mut self.seen).unwrap();
        (self.seen, self.script.wait().unwrap().code())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_a_cluster_and_restores_the_terminal() {
    let node = RealNode::start();
    let url = node.url();
    let member = format!("1=eu-west@{}", node.peer);
    let common = ["--endpoint", &url, "--timeout", "30s"];
    let formed = meridian(&[&["cluster", "init", "--member", &member][..], &common].concat()).await;
    assert_eq!(formed.status.code(), Some(0), "{}", err(&formed));

    // Without a terminal, it prints one snapshot as text.
    let printed = meridian(&[&["top"][..], &common].concat()).await;
    assert_eq!(printed.status.code(), Some(0), "{}", err(&printed));
    let text = out(&printed);
    assert!(text.contains("node 1 in eu-west leads"), "{text}");
    assert!(!text.contains('\u{1b}'), "{text}");
    let json = meridian(&[&["top", "-o", "json"][..], &common].concat()).await;
    assert_eq!(json.status.code(), Some(2), "{}", out(&json));

    for (signal, code) in [(None, 0), (Some(Signal::TERM), 143)] {
        let ended = tokio::task::spawn_blocking({
            let url = url.clone();
            move || {
                let mut terminal = Terminal::spawn_top(&url);
                terminal.read_until("leads");
                match signal {
                    Some(signal) => kill_process(terminal.pid, signal).unwrap(),
                    None => terminal.keys.write_all(b"q").unwrap(),
                }
                terminal.wait_for_exit()
            }
        });
        let (seen, ended) = ended.await.unwrap();
        assert_eq!(ended, Some(code), "{seen}");
        for sign in RESTORE_SEQUENCES {
            assert!(seen.contains(sign), "{signal:?}: {seen:?}");
        }
    }
}
