//! Three nodes without a checker, for the scenarios that catch a mutant.

use std::path::PathBuf;
use std::time::Duration;

use meridian_workload::fixture::RunCalendar;
use meridian_workload::operator::form_cluster;
use tokio::time::Instant;

use crate::cluster::{ORIGIN_MS, SimEnvironment, SimNode, sim_settings};
use crate::net::SimNetwork;

/// The nodes 1 to 3, in three regions that are close to each other.
pub(crate) struct SmallCluster {
    pub(crate) net: SimNetwork,
    pub(crate) nodes: Vec<SimNode>,
    pub(crate) calendar: RunCalendar,
}

impl SmallCluster {
    /// Starts the nodes and forms the cluster. They may not be ready yet.
    pub(crate) async fn start(dir: PathBuf) -> anyhow::Result<Self> {
        let net = SimNetwork::new(1);
        for (a, b) in [(0, 1), (0, 2), (1, 2)] {
            net.set_delay(a, b, Duration::from_millis(5), Duration::from_millis(6));
        }
        let origin = Instant::now();
        let day_length = Duration::from_secs(24 * 3_600);
        let calendar = RunCalendar {
            origin,
            origin_ms: ORIGIN_MS,
            begins: origin,
            day_length,
            ends: origin + day_length,
        };
        let environment = SimEnvironment {
            net: net.clone(),
            calendar,
            dir,
            settings: sim_settings(),
            mail_server: None,
            checker: None,
            builds: Default::default(),
        };

        let mut nodes = Vec::new();
        for id in 1..=3 {
            let place = (id, id as usize % 3);
            let mut node = SimNode::new(&environment, place, id, Duration::from_millis(1));
            node.start().await?;
            nodes.push(node);
        }
        form_cluster(&net, nodes.iter().map(SimNode::member).collect()).await?;
        Ok(Self {
            net,
            nodes,
            calendar,
        })
    }
}
