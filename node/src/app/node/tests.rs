//! Starts a cluster of one node for the unit tests of all layers.

use std::sync::Arc;

use clap::Parser as _;
use meridian_raft::RaftNode;
use tempfile::TempDir;

use super::Node;
use crate::base::env::Environment;
use crate::base::settings::NodeSettings;
use crate::engine::driver::Driver;

/// A node that is the only voter of its cluster.
pub(crate) struct TestNode {
    pub(crate) driver: Arc<Driver>,
    node: Node,
    _dir: TempDir,
}

impl TestNode {
    pub(crate) async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let settings = NodeSettings::parse_from([
            "meridian-node",
            "--node-id=1",
            "--listen=127.0.0.1:0",
            "--peer-listen=127.0.0.1:0",
            &format!("--data-dir={}", dir.path().display()),
        ]);
        let node = Node::start(&settings, Environment::real()).await.unwrap();

        let driver = node.driver().clone();
        let voters = [(1, RaftNode::default())].into();
        let group = driver.group().unwrap();
        group.initialize(voters, "uuid").await.unwrap();
        Self {
            driver,
            node,
            _dir: dir,
        }
    }

    pub(crate) async fn stop(self) {
        self.node.stop().await;
    }
}
