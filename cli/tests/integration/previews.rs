//! Tests the previews of commands that destroy data, on a real node.

use crate::json::run_line;
use crate::restore::{parse_json, run_cli};
use crate::support::real::RealNode;
use crate::support::{err, meridian, test_config_path};

/// Runs a command that must stop at its question, and returns the preview.
async fn expect_question(node: &RealNode, line: &str) -> String {
    let line = format!("{line} --quiet --endpoint {} --timeout 30s", node.url());
    let output = meridian(&Vec::from_iter(line.split(' '))).await;

    let preview = err(&output);
    assert!(preview.contains("give --yes"), "{line}: {preview}");
    assert_eq!(output.status.code(), Some(2), "{line}: {preview}");
    preview
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_count_what_they_destroy_and_ask_first() {
    let node = RealNode::start();
    let init = format!("cluster init --member 1=eu-west@{}", node.peer);
    run_line(&node, &init).await;
    run_cli(&node, &["apply", "-f", &test_config_path()]).await;
    let dir = tempfile::tempdir().unwrap();
    let apply = |text: &str| {
        let path = dir.path().join("change.yaml");
        std::fs::write(&path, text).unwrap();
        format!("apply -f {}", path.display())
    };
    let put_widget = |id: &str| {
        let widget = format!("{{id: {id}, origins: ['https://a.example'], queues: [support]}}");
        apply(&format!("workspace: {{widgets: [{widget}]}}"))
    };

    // A new widget replaces the live one.
    run_line(&node, &put_widget("shop")).await;
    let preview = expect_question(&node, &put_widget("blog")).await;
    let lost = "! workspace.widgets loses 1 entry: shop\n0 added, 1 changed, 1 removed";
    assert!(preview.contains(lost), "{preview}");
    let applied = run_line(&node, &(put_widget("blog") + " --yes")).await;
    assert!(applied.contains(lost), "{applied}");

    // Skipping the wait of a retention asks, even if nothing is archived yet.
    let shorter = apply("workspace: {event_retention_days: 4}") + " --delete-now";
    expect_question(&node, &shorter).await;

    // Ending access does not ask.
    run_line(&node, &apply("queues: [{id: old, supervisors: [a, b]}]")).await;
    let applied = run_line(&node, &apply("queues: [{id: old, supervisors: [a]}]")).await;
    assert!(
        applied.contains("supervisors loses 1 entry: b"),
        "{applied}"
    );
    run_line(&node, "keys create of-a --role supervisor --for a").await;
    run_line(&node, "keys create website --role visitor").await;
    run_line(&node, "keys delete of-a").await;
    expect_question(&node, "keys delete website").await;

    // Eve has an open chat, and a closed one in the queue that is to go.
    let start = "chats start --language en -q --visitor eve --queue";
    let chat = run_line(&node, &format!("{start} old")).await;
    run_line(&node, &format!("chats close {} --reason spam", chat.trim())).await;
    run_line(&node, &format!("{start} support")).await;
    let preview = expect_question(&node, "config delete queue old").await;
    assert!(preview.contains("read its 1 closed chat;"), "{preview}");

    let counted = "! erases 2 chats (1 open)";
    let preview = expect_question(&node, "visitors erase eve").await;
    assert!(preview.starts_with(counted), "{preview}");
    let dry_run = run_line(&node, "visitors erase eve --dry-run --yes").await;
    assert!(dry_run.starts_with(counted), "{dry_run}");
    let erased = parse_json(&run_line(&node, "visitors erase eve --yes -o json").await);
    assert_eq!(erased["chatIds"].as_array().map(Vec::len), Some(2));
}
