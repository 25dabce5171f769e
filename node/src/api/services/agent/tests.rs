//! Tests the execution of actions from a stream.

use clap::Parser as _;
use meridian_raft::RaftNode;

use super::*;
use crate::base::env::Environment;
use crate::base::settings::NodeSettings;

#[tokio::test]
async fn resolve_escalation_on_a_stream_checks_the_session() {
    let dir = tempfile::tempdir().unwrap();
    let settings = NodeSettings::parse_from([
        "meridian-node",
        "--node-id=1",
        "--listen=127.0.0.1:0",
        "--peer-listen=127.0.0.1:0",
        &format!("--data-dir={}", dir.path().display()),
    ]);
    let node = crate::app::node::Node::start(&settings, Environment::real());
    let node = node.await.unwrap();
    let driver = node.driver().clone();
    let voters = [(1, RaftNode::default())].into();
    let group = driver.group().unwrap();
    group.initialize(voters, "uuid").await.unwrap();

    let (commands, pending) = mpsc::channel(1);
    let (done, mut replies) = mpsc::channel(1);
    let close = Command::ResolveEscalation {
        agent: Some(("anna".into(), 1)),
        chat: "c1".into(),
        outcome: "solved".into(),
    };
    let id = driver.new_id().into();
    commands.send(Box::new((id, close))).await.unwrap();
    drop(commands);
    execute_commands(driver, "anna".into(), 1, None, pending, done).await;
    let reply = replies.recv().await.flatten().unwrap();
    // Without the check, the core would report the unknown chat.
    assert!(reply.message.contains("anna"), "{reply:?}");
    node.stop().await;
}
