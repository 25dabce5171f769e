//! Runs the guide to moving all voters while visitors keep starting chats.

use std::cell::Cell;
use std::time::Duration;

use super::{PageHarness, extract_commands, project_root};
use crate::support::{err, meridian, out};

/// Selects addresses that no other page has.
const PAGE_NUMBER: usize = 250;
/// Pause between two chats, which keeps the load low.
const CHAT_INTERVAL: Duration = Duration::from_millis(300);

/// Runs the command line against these nodes, and returns its output.
async fn run_on(harness: &PageHarness, ids: &[u64], command: &str) -> String {
    let urls = ids
        .iter()
        .map(|id| format!("http://{}{id}:7001", harness.net));
    let endpoints = urls.collect::<Vec<_>>().join(",");
    let mut args: Vec<_> = command.split(' ').collect();
    args.extend(["--endpoint", &endpoints, "--timeout", "60s"]);

    let answer = meridian(&args).await;
    assert_eq!(answer.status.code(), Some(0), "{command}: {}", err(&answer));
    out(&answer)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_moving_all_voters_loses_no_chat() {
    let text = std::fs::read_to_string(project_root().join("docs/operate/moving.md")).unwrap();
    let mut harness = PageHarness::start(PAGE_NUMBER, &text).await;
    let is_moved = Cell::new(false);

    let follow_guide = async {
        harness
            .run_commands(&extract_commands(&text))
            .await
            .unwrap();
        is_moved.set(true);
    };
    let start_chats = async {
        let mut chats = vec![harness.chat.clone()];
        while !is_moved.get() {
            let start = "chats start --queue support --language pt-BR -q";
            let id = run_on(&harness, &[3, 4, 5, 6], start).await;
            chats.push(id.trim().to_owned());
            tokio::time::sleep(CHAT_INTERVAL).await;
        }
        chats
    };
    let ((), mut started) = tokio::join!(follow_guide, start_chats);

    // The last two nodes have a majority only if all three new nodes vote.
    harness.nodes.drain(..4);
    let listed = run_on(&harness, &[5, 6], "chats list --fresh -q").await;

    let mut listed: Vec<_> = listed.lines().collect();
    listed.sort_unstable();
    started.sort_unstable();
    assert!(started.len() > 3, "{started:?}");
    assert_eq!(listed, started);
}
