//! Deletes or replaces the data directory under a running node.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::cluster::world::apply_anna_config;
use crate::cluster::{Process, start_single_node, wait_ready};

async fn start_server(dir: &Path) -> Process {
    let node = start_single_node(dir).await;
    apply_anna_config(std::slice::from_ref(&node)).await;
    wait_ready(&node).await;
    assert!(accepts_chat(&node, "first").await);
    node
}

async fn accepts_chat(node: &Process, name: &str) -> bool {
    let request = json!({
        "requestId": format!("data-directory-request-{name}"),
        "visitorId": name, "queueId": "support", "languages": ["en"],
    });
    let url = format!(
        "http://{}/livechat.v1.VisitorService/StartChat",
        node.listen
    );
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let post = client.post(url).header("content-type", "application/json");
    let response = post.body(request.to_string()).send().await;
    response.is_ok_and(|response| response.status() == 200)
}

async fn check_stops_after(change: impl FnOnce(&Path)) {
    let dir = tempfile::tempdir().unwrap();
    let mut node = start_server(dir.path()).await;

    change(&dir.path().join("1"));
    assert!(!accepts_chat(&node, "lost").await);
    assert!(!node.exit().await.success());
    let tail = node.log_tail();
    assert!(tail.contains("was deleted or replaced"), "{tail}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stops_if_its_data_is_deleted() {
    // The node may create a file meanwhile, so that an empty folder remains.
    check_stops_after(|data| drop(fs::remove_dir_all(data))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stops_if_a_copy_replaces_its_data() {
    check_stops_after(|data| {
        let copy = data.with_extension("copy");
        Command::new("cp")
            .arg("-a")
            .args([data, &copy])
            .status()
            .unwrap();
        fs::rename(data, data.with_extension("old")).unwrap();
        fs::rename(copy, data).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_passing_error_of_the_path_stops_no_node() {
    let dir = tempfile::tempdir().unwrap();
    let point_to = |target: &str| {
        symlink(target, dir.path().join("next")).unwrap();
        fs::rename(dir.path().join("next"), dir.path().join("1")).unwrap();
    };
    fs::create_dir(dir.path().join("data")).unwrap();
    point_to("data");
    let mut node = start_server(dir.path()).await;

    // A link to itself makes each look-up fail, even for root, although no file is gone.
    point_to("1");
    assert!(accepts_chat(&node, "during").await);
    point_to("data");
    assert!(accepts_chat(&node, "after").await);

    node.kill();
    node.restart();
    wait_ready(&node).await;
}
