//! Writes through every node and reads its signals, for the workload's availability checker.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use meridian_core::command::Command;
use meridian_core::ids::Actor;
use meridian_core::model::conversation::{EntryList, MessageBatch, Participant, Person};
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::{BeginUpgradeRequest, GetClusterStatusRequest};
use meridian_workload::availability::{
    AvailabilityLimits, AvailabilityLog, FaultPeriod, LARGE_WRITE_BYTES, PROMISED_TIME,
    SignalSample, StatusSample, WriteAttempt, WriteSize,
};
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::operator::OPERATOR;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use crate::cluster::SimNode;
use crate::net::SimNetwork;

/// The interval in which each node gets one write of each size, and its signals are read.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for a sound node to become ready: the promised time, and then its catching up.
const READY_WITHIN: Duration = Duration::from_secs(25);
/// The duration that is recorded for a write until it ends. It exceeds every observation.
const IN_FLIGHT: Duration = Duration::from_secs(3_600);
/// The number of the observer's host beside node 0. A host belongs to one region.
const FIRST_HOST: u64 = 8_000_000;

/// Observes the nodes that ran at its creation. They must not restart meanwhile.
pub struct AvailabilityObserver {
    nodes: Vec<ObservedNode>,
    log: Arc<Mutex<AvailabilityLog>>,
    limits: AvailabilityLimits,
    /// The writes and the requests for a status that are in flight.
    calls: JoinSet<Result<()>>,
}

/// The faults that last throughout an observation.
#[derive(Clone, Debug, Default)]
pub struct LastingFaults {
    /// A description that can follow "while".
    pub description: String,
    /// The nodes with a fault. The others count as sound if they are a majority.
    pub faulty_nodes: BTreeSet<u64>,
    /// The term that must last, if the leader has no reason to move.
    pub lasting_term: Option<u64>,
}

#[derive(Clone)]
struct ObservedNode {
    driver: Arc<Driver>,
    admin: AdminServiceClient<Channel>,
    log: Arc<Mutex<AvailabilityLog>>,
}

impl AvailabilityObserver {
    /// Creates an observer of the running nodes.
    ///
    /// # Errors
    /// No node runs.
    pub fn new(net: &SimNetwork, nodes: &[SimNode]) -> Result<Self> {
        let group = nodes.iter().find_map(SimNode::group);
        let write_time = group
            .context("no node runs")?
            .timing()
            .write_latency_target();
        let log = Arc::new(Mutex::new(AvailabilityLog::default()));

        let observed = nodes.iter().filter_map(|node| {
            let host = ClientHost {
                number: FIRST_HOST + node.id,
                region: node.region,
            };
            Some(ObservedNode {
                driver: node.driver()?.clone(),
                admin: AdminServiceClient::new(net.channel(host, node.id)),
                log: log.clone(),
            })
        });

        Ok(Self {
            nodes: observed.collect(),
            log,
            limits: AvailabilityLimits {
                // A write may wait for the fsync before its own.
                slack: ROUND_INTERVAL + 2 * write_time,
                ready_within: READY_WITHIN,
            },
            calls: JoinSet::new(),
        })
    }

    /// Observes faults that have just begun, for long enough to judge invariants 27 and 28.
    ///
    /// # Errors
    /// An invariant is broken.
    pub async fn observe_faults(&mut self, faults: LastingFaults) -> Result<()> {
        let mut sound_nodes = &self.node_ids() - &faults.faulty_nodes;
        if sound_nodes.len() * 2 <= self.count_members()? {
            sound_nodes.clear();
        }

        let period = FaultPeriod {
            faults: faults.description,
            began: Instant::now(),
            ended: Instant::now() + PROMISED_TIME + 2 * (self.limits.slack + ROUND_INTERVAL),
            sound_nodes,
            lasting_term: faults.lasting_term,
        };
        self.observe_period(period).await
    }

    /// Observes a cluster without faults, until every node is ready and has applied a large write.
    ///
    /// # Errors
    /// An invariant is broken.
    pub async fn observe_recovery(&mut self) -> Result<()> {
        let period = FaultPeriod {
            faults: "all faults are healed".to_owned(),
            began: Instant::now(),
            ended: Instant::now(),
            sound_nodes: self.node_ids(),
            lasting_term: None,
        };
        self.observe_period(period).await
    }

    /// Observes a period, and prolongs it until its sound nodes work or are overdue.
    async fn observe_period(&mut self, mut period: FaultPeriod) -> Result<()> {
        let overdue = period.began + READY_WITHIN + 2 * ROUND_INTERVAL;
        while Instant::now() < period.ended
            || Instant::now() < overdue && !self.do_sound_nodes_work(&period)
        {
            self.run_round().await?;
        }

        period.ended = Instant::now();
        let mut log = self.log.lock();
        log.periods.push(period);
        log.check(self.limits)
    }

    async fn run_round(&mut self) -> Result<()> {
        for node in &self.nodes {
            self.calls.spawn(node.clone().sample_signals());
        }

        // The sizes take turns, because simultaneous writes would share a batch.
        for size in [WriteSize::Large, WriteSize::Small] {
            for node in &self.nodes {
                self.calls.spawn(node.clone().attempt_write(size));
            }
            sleep(ROUND_INTERVAL / 2).await;
        }

        while let Some(call) = self.calls.try_join_next() {
            call??;
        }
        Ok(())
    }

    /// Returns true if each sound node is ready, and has applied a large write of this period.
    fn do_sound_nodes_work(&self, period: &FaultPeriod) -> bool {
        let log = self.log.lock();
        let writes = log.writes.iter().filter(|write| {
            write.is_applied && write.size == WriteSize::Large && write.began >= period.began
        });
        let writing: BTreeSet<u64> = writes.map(|write| write.node).collect();

        self.nodes.iter().all(|node| {
            let id = node.driver.node_id();
            !period.sound_nodes.contains(&id) || writing.contains(&id) && node.driver.can_serve()
        })
    }

    fn node_ids(&self) -> BTreeSet<u64> {
        self.nodes
            .iter()
            .map(|node| node.driver.node_id())
            .collect()
    }

    fn count_members(&self) -> Result<usize> {
        let node = self.nodes.first().context("no node runs")?;
        Ok(node.driver.group()?.status().members.len())
    }
}

impl ObservedNode {
    /// Writes a message that the core rejects. It passes the whole log, and changes nothing.
    async fn attempt_write(self, size: WriteSize) -> Result<()> {
        let began = Instant::now();
        let position = {
            let mut log = self.log.lock();
            log.writes.push(WriteAttempt {
                node: self.driver.node_id(),
                size,
                began,
                ended: began + IN_FLIGHT,
                is_applied: false,
            });
            log.writes.len() - 1
        };

        let command = build_message(size);
        let origin = WriteOrigin::default();
        let written = self
            .driver
            .write(RequestKey::default(), Actor::default(), origin, command)
            .await;

        let mut log = self.log.lock();
        log.writes[position].ended = Instant::now();
        log.writes[position].is_applied = matches!(written, Ok(_) | Err(WriteError::Rejected(_)));
        Ok(())
    }

    /// Reads all signals. Even a node in an outage must answer its operator.
    async fn sample_signals(mut self) -> Result<()> {
        let began = Instant::now();
        let node = self.driver.node_id();
        let response = self
            .admin
            .get_cluster_status(GetClusterStatusRequest {})
            .await;
        let response = response.with_context(|| format!("28: node {node} gives no status"))?;
        let response = response.into_inner();

        let sample = SignalSample {
            began,
            status: Some(StatusSample {
                is_ready: response.not_ready.is_empty(),
                term: response.term,
                applied_index: response.applied_index,
            }),
            ..read_signals(&self.driver)
        };
        self.log.lock().samples.push(sample);
        Ok(())
    }
}

/// Returns a message to a chat that does not exist. No budget or rate limits a supervisor's.
fn build_message(size: WriteSize) -> Command {
    let bytes = match size {
        WriteSize::Small => 1,
        WriteSize::Large => LARGE_WRITE_BYTES,
    };

    Command::SendMessages(MessageBatch {
        chat: "nothing".into(),
        by: Participant {
            person: Person::Supervisor("supervisor:observer".into()),
            epoch: 0,
        },
        list: EntryList::Public,
        sender: "observer".to_owned(),
        first_sequence: 1,
        messages: vec!["x".repeat(bytes).as_str().into()],
        by_email: false,
        page_url: String::new(),
        guessed_topic: None,
        last_seen: None,
    })
}

/// Reads the values behind `/readyz` and the metrics.
fn read_signals(driver: &Driver) -> SignalSample {
    SignalSample {
        node: driver.node_id(),
        began: Instant::now(),
        ended: Instant::now(),
        is_ready: driver.not_ready_reason().is_none(),
        last_write_age: Some(driver.last_write_age()),
        status: None,
    }
}

/// Checks that every ready node has applied a command recently. This holds under any faults.
///
/// # Errors
/// Invariant 28 is broken.
pub fn check_write_ages(nodes: &[SimNode]) -> Result<()> {
    let drivers = nodes.iter().filter_map(SimNode::driver);
    let log = AvailabilityLog {
        samples: drivers.map(|driver| read_signals(driver)).collect(),
        ..AvailabilityLog::default()
    };

    log.check(AvailabilityLimits {
        slack: Duration::ZERO,
        ready_within: READY_WITHIN,
    })
}

/// Leaves an upgrade's barrier closed until every node is red, and then cancels the upgrade.
///
/// # Errors
/// A node stays green, hides the cause, or does not recover.
pub async fn check_closed_barrier(net: &SimNetwork, nodes: &[SimNode]) -> Result<()> {
    let mut observer = AvailabilityObserver::new(net, nodes)?;
    observer.observe_recovery().await?;

    let first = nodes.first().context("there are no nodes")?;
    let mut admin = AdminServiceClient::new(net.channel(OPERATOR, first.id));
    let upgrade = BeginUpgradeRequest {
        rules: first.build.other().rules().to_string(),
        ..Default::default()
    };
    admin.begin_upgrade(upgrade).await?;

    let faults = LastingFaults {
        description: "a barrier closes the log".to_owned(),
        faulty_nodes: observer.node_ids(),
        lasting_term: None,
    };
    observer.observe_faults(faults).await?;
    for driver in nodes.iter().filter_map(SimNode::driver) {
        let reason = driver.not_ready_reason().unwrap_or_default();
        ensure!(reason.contains("upgrade"), "28: the cause is '{reason}'");
    }

    let cancellation = BeginUpgradeRequest {
        rules: first.build.rules().to_string(),
        ..Default::default()
    };
    let cancelled = admin.begin_upgrade(cancellation).await;
    cancelled.context("28: a node that is not ready cannot cancel an upgrade")?;
    observer.observe_recovery().await
}
