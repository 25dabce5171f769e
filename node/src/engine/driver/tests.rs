//! Tests the path of a write on a real node.

use std::pin::pin;

use futures::poll;
use meridian_routing::command::Command;
use tokio::time::timeout;

use super::WRITE_TIMEOUT;
use crate::app::node::tests::TestNode;
use crate::ops::replay::tests::put_queue;

#[tokio::test]
async fn only_a_conversation_releases_its_permit_while_the_caller_lags() {
    let node = TestNode::start().await;
    let driver = node.driver.clone();
    let writes = driver.write_queue();

    let mut seen = pin!(driver.write_as_node(Command::VisitorSeen {
        chat: "c1".into(),
        node: 1,
    }));
    assert!(poll!(&mut seen).is_pending());
    driver.write_as_node(put_queue("a")).await.unwrap();
    timeout(WRITE_TIMEOUT, writes.wait_idle()).await.unwrap();

    let mut other = pin!(driver.write_as_node(put_queue("b")));
    assert!(poll!(&mut other).is_pending());
    driver.write_as_node(put_queue("c")).await.unwrap();
    assert!(writes.in_flight() > 0);

    other.await.unwrap();
    node.stop().await;
}
