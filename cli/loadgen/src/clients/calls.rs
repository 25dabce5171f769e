//! Counts the calls that each node serves for the clients of each region.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};

/// The calls that one node answered for the clients of one region, including the warm-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCalls {
    /// The region of the visitors and agents.
    pub client_region: String,
    /// The node's endpoint.
    pub endpoint: String,
    /// The node's region.
    pub node_region: String,
    /// Successful calls. A stream counts once.
    pub served: u64,
    /// Calls that got `RESOURCE_EXHAUSTED`.
    pub throttled: u64,
    /// The node's message for the last throttled call.
    pub throttle_reason: String,
}

impl NodeCalls {
    /// Returns true if the node is in the clients' region.
    pub fn is_local(&self) -> bool {
        is_in_region(&self.node_region, &self.client_region)
    }
}

/// Returns true if a node's region lies in a client region, as `eu` and `eu-west-1` lie in `eu`.
pub(crate) fn is_in_region(node_region: &str, client_region: &str) -> bool {
    node_region.starts_with(client_region)
}

/// Adds the calls of another share. Shares may reach one node by different endpoints.
pub(crate) fn merge_calls(own: &mut Vec<NodeCalls>, others: Vec<NodeCalls>) {
    for other in others {
        let known = own.iter_mut().find(|calls| {
            calls.client_region == other.client_region && calls.endpoint == other.endpoint
        });
        let Some(known) = known else {
            own.push(other);
            continue;
        };

        known.served += other.served;
        known.throttled += other.throttled;
        if other.throttled > 0 {
            known.throttle_reason = other.throttle_reason;
        }
    }
    own.sort_by(|a, b| a.client_region.cmp(&b.client_region));
}

/// A shared count of calls.
#[derive(Clone, Default)]
pub struct CallCounter(Arc<Mutex<NodeCalls>>);

impl CallCounter {
    pub(crate) fn new(calls: NodeCalls) -> Self {
        Self(Arc::new(Mutex::new(calls)))
    }

    /// Counts a response. `status` is `None` if the node sent no error.
    pub(super) fn count_response(&self, status: Option<&Status>) {
        let mut calls = self.0.lock();
        match status {
            None => calls.served += 1,
            Some(status) if status.code() == Code::ResourceExhausted => {
                calls.throttled += 1;
                calls.throttle_reason = status.message().to_owned();
            }
            Some(_) => {}
        }
    }

    pub(crate) fn read_calls(&self) -> NodeCalls {
        self.0.lock().clone()
    }
}
