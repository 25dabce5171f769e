//! Tests the path of a write on a real node.

use std::pin::pin;

use futures::poll;
use tokio::time::timeout;

use super::WRITE_TIMEOUT;
use crate::app::node::tests::TestNode;
use crate::ops::replay::tests::put_queue;

#[tokio::test]
async fn a_write_completes_while_its_caller_is_not_polled() {
    let node = TestNode::start().await;
    let driver = node.driver.clone();

    let mut write = pin!(driver.write_as_node(put_queue("q")));
    assert!(poll!(&mut write).is_pending());

    let mut progress = driver.progress();
    let completed = async {
        while driver.state().queues().is_empty() {
            progress.changed().await.unwrap();
        }
        driver.write_queue().wait_idle().await;
    };
    timeout(WRITE_TIMEOUT, completed).await.unwrap();

    write.await.unwrap();
    node.stop().await;
}
