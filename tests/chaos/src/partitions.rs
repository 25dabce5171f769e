//! Network partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use crate::process::NodeProcess;
use crate::sandbox::Sandbox;

/// The source addresses that each node drops.
#[derive(Default)]
pub struct Partitions(BTreeMap<u64, BTreeSet<Ipv4Addr>>);

impl Partitions {
    /// Isolates the nodes `inside` from the others. The flags block outbound and inbound traffic.
    pub fn isolate(
        sandbox: &Sandbox,
        machines: &[NodeProcess],
        inside: &[usize],
        (mute, deaf): (bool, bool),
    ) -> Self {
        let mut partitions = Self::default();
        for (n, a) in machines.iter().enumerate() {
            for (m, b) in machines.iter().enumerate() {
                if inside.contains(&n) && !inside.contains(&m) {
                    if mute {
                        partitions.block_source(b.id, sandbox.node_address(a.id));
                    }
                    if deaf {
                        partitions.block_source(a.id, sandbox.node_address(b.id));
                    }
                }
            }
        }
        partitions
    }

    /// Also blocks client traffic into and out of a region.
    pub fn isolate_clients(&mut self, sandbox: &Sandbox, machines: &[NodeProcess], region: usize) {
        for machine in machines {
            for from in (0..3).filter(|from| (machine.region == region) != (*from == region)) {
                self.block_source(machine.id, sandbox.client_address(from));
            }
        }
    }

    /// Makes a node drop packets from an address.
    pub fn block_source(&mut self, node: u64, from: Ipv4Addr) {
        self.0.entry(node).or_default().insert(from);
    }

    /// Installs the firewall rules.
    ///
    /// # Errors
    /// `iptables-restore` fails.
    pub fn install(&self, sandbox: &Sandbox) -> anyhow::Result<()> {
        let mut partitions = self.0.iter();
        partitions.try_for_each(|(node, from)| sandbox.block_sources(*node, from))
    }
}
