//! Scripted scenarios on three simulated nodes, one per region.
//!
//! The tests of the `sim` program share this test program, which saves a link.

mod conversation;
mod distance;
mod divergence;
mod forgotten;
mod half_failures;
mod leadership;
mod links;
mod rare_moments;
mod round_trips;
mod seeds;
mod shrinking;
mod succession;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_environment::settings::NodeSettings;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_sim::cluster::{ORIGIN_MS, SimEnvironment, SimNode, sim_settings};
use meridian_sim::net::SimNetwork;
use meridian_workload::fixture::{AGENTS, RunCalendar, region_name, test_configuration};
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::operator::{OPERATOR, form_cluster};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A region and the id of its node.
type RegionNode = (usize, u64);
const AP: RegionNode = (0, 3);
const EU: RegionNode = (1, 1);
const US: RegionNode = (2, 2);

/// Interval between checks of the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

struct ThreeRegionCluster {
    net: SimNetwork,
    calendar: RunCalendar,
    machines: Vec<SimNode>,
    /// The regions of new visitors, used in rotation.
    visitor_regions: Arc<Mutex<Vec<RegionNode>>>,
    /// Response times since they were last taken.
    waits: Arc<Mutex<Vec<Duration>>>,
    /// The task that runs the visitors, and its stop signal.
    visitors: Option<(JoinHandle<()>, oneshot::Sender<()>)>,
    _dir: tempfile::TempDir,
}

impl ThreeRegionCluster {
    /// Starts one node per region, without traffic. A round trip of 0 in the settings removes the
    /// latency.
    async fn start_idle(node_settings: NodeSettings, fsync_latency: Duration) -> Self {
        let net = SimNetwork::new(1);
        let near = node_settings.worst_round_trip_ms() == 0;
        for (a, b, ms) in [(EU, US, 40), (US, AP, 75), (EU, AP, 100)] {
            let way = Duration::from_millis(if near { 0 } else { ms });
            net.set_delay(a.0, b.0, way, way.mul_f64(1.02));
        }
        let dir = tempfile::tempdir().expect("a directory");
        let origin = Instant::now();
        let lasts = Duration::from_secs(24 * 3_600);
        let calendar = RunCalendar {
            origin,
            origin_ms: ORIGIN_MS,
            begins: origin,
            day_length: lasts,
            ends: origin + lasts,
        };
        let environment = SimEnvironment {
            net: net.clone(),
            calendar,
            dir: dir.path().to_owned(),
            settings: node_settings,
            mail_server: None,
            // The seeds check the invariants, which costs a pass over the state for each command.
            checker: None,
            builds: Default::default(),
        };
        let mut machines = Vec::new();
        for (region, id) in [EU, US, AP] {
            let mut machine = SimNode::new(&environment, (id, region), id, fsync_latency);
            machine.start().await.expect("a node starts");
            machines.push(machine);
        }
        let members = machines.iter().map(SimNode::member).collect();
        form_cluster(&net, members).await.expect("a cluster");
        Self {
            net,
            calendar,
            machines,
            visitor_regions: Arc::new(Mutex::new(vec![EU])),
            waits: Arc::default(),
            visitors: None,
            _dir: dir,
        }
    }

    /// Starts a cluster without traffic, and waits until it accepts clients.
    async fn start_ready() -> Self {
        let cluster = Self::start_idle(sim_settings(), Duration::from_millis(1)).await;
        cluster.wait_ready().await;
        cluster
    }

    /// Starts a cluster with fast disks. Two visitors per second arrive and leave at once.
    async fn start() -> Self {
        let node_settings = NodeSettings {
            fsync_p999_ms: 30,
            // These runs are long, and the place of the leader depends on no snapshot or archive.
            snapshot_every: 50_000,
            archive_interval_ms: 86_400_000,
            ..sim_settings()
        };
        let mut cluster = Self::start_idle(node_settings, Duration::from_millis(1)).await;
        cluster.wait_ready().await;
        let world = ApplyConfigurationRequest {
            request_id: "world".to_owned(),
            put: Some(test_configuration(&cluster.calendar, AGENTS, false)),
            ..Default::default()
        };
        cluster
            .admin(EU)
            .apply_configuration(world)
            .await
            .expect("the configuration is applied");
        let (stop, stopped) = oneshot::channel();
        let visitors = tokio::spawn(run_visitors(
            cluster.net.clone(),
            cluster.visitor_regions.clone(),
            cluster.waits.clone(),
            stopped,
        ));
        cluster.visitors = Some((visitors, stop));
        cluster
    }

    /// Stops new visitors. Asserts that every visitor could start and leave their chat.
    async fn assert_no_chat_lost(mut self) {
        let (visitors, stop) = self.visitors.take().expect("visitors are running");
        drop(stop);
        let finished = timeout(Duration::from_secs(60), visitors).await;
        finished
            .expect("no visitor hangs")
            .expect("no visitor fails");
    }

    fn admin(&self, at: RegionNode) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.net.channel(OPERATOR, at.1))
    }

    fn machine(&mut self, id: u64) -> &mut SimNode {
        let mut machines = self.machines.iter_mut();
        machines
            .find(|m| m.id == id)
            .expect("a node of that number")
    }

    fn set_visitor_regions(&self, regions: &[RegionNode]) {
        *self.visitor_regions.lock() = regions.to_vec();
    }

    fn leader(&self) -> Option<(u64, u64)> {
        self.machines
            .iter()
            .filter_map(|m| Some((m.leader_term()?, m.id)))
            .max()
    }

    async fn wait_ready(&self) {
        let are_ready = async || self.machines.iter().all(SimNode::is_ready);
        self.wait_until("all nodes are ready", 30, are_ready).await;
    }

    /// Waits until a region leads. Returns the elapsed seconds.
    async fn wait_leader_in(&self, region: RegionNode, within: u64) -> u64 {
        let began = Instant::now();
        let what = format!("region {} leads", region_name(region.0));
        let leads = async || self.leader().is_some_and(|(_, id)| id == region.1);
        self.wait_until(&what, within, leads).await;
        began.elapsed().as_secs()
    }

    /// Polls a condition for at most `within` simulated seconds.
    async fn wait_until(&self, what: &str, within: u64, condition: impl AsyncFn() -> bool) {
        let asked = async {
            while !condition().await {
                sleep(POLL_INTERVAL).await;
            }
        };
        let asked = timeout(Duration::from_secs(within), asked).await;
        assert!(
            asked.is_ok(),
            "timed out after {within} s waiting until {what}; the leader is {:?}",
            self.leader()
        );
    }

    /// Asserts that the leader does not change for this many seconds.
    async fn assert_stable_for(&self, seconds: u64) {
        let before = self.leader();
        sleep(Duration::from_secs(seconds)).await;
        assert_eq!(self.leader(), before);
    }

    fn take_max_latency(&self) -> Duration {
        let waits = std::mem::take(&mut *self.waits.lock());
        waits.into_iter().max().unwrap_or_default()
    }

    async fn pin(&self, at: RegionNode, region: Option<&str>) -> Result<Leadership, Status> {
        let request = PinLeaderRequest {
            request_id: format!("{region:?} {:?}", Instant::now()),
            actor: "ann".to_owned(),
            region_id: region.unwrap_or_default().to_owned(),
            unpin: region.is_none(),
        };
        let pinned = self.admin(at).pin_leader(request).await?.into_inner();
        Ok(pinned.leadership.expect("the leadership status"))
    }

    async fn leadership(&self, at: RegionNode) -> Leadership {
        let request = GetLeadershipRequest {};
        let response = self.admin(at).get_leadership(request).await;
        response
            .expect("a response")
            .into_inner()
            .leadership
            .expect("the leadership status")
    }
}

/// Starts and leaves chats until stopped. Panics if an acknowledged chat was lost.
async fn run_visitors(
    net: SimNetwork,
    come_from: Arc<Mutex<Vec<RegionNode>>>,
    waits: Arc<Mutex<Vec<Duration>>>,
    mut stopped: oneshot::Receiver<()>,
) {
    let person = |region: usize| ClientHost {
        number: region as u64,
        region,
    };
    let channels = [EU, US, AP].map(|(region, node)| (node, net.channel(person(region), node)));
    let channels = BTreeMap::from(channels);
    let mut visitors = JoinSet::new();
    for number in 0_usize.. {
        let from = come_from.lock().clone();
        let (_, node) = from[number % from.len()];
        let way = channels[&node].clone();
        let waits = waits.clone();
        visitors.spawn(async move {
            let mut client = VisitorServiceClient::new(way);
            let began = Instant::now();
            let request = StartChatRequest {
                request_id: format!("come {number}"),
                visitor_id: format!("come {number}"),
                queue_id: "q".to_owned(),
                languages: vec!["en".to_owned()],
                ..Default::default()
            };
            let started = client.start_chat(request).await.expect("admitted");
            let took = began.elapsed();
            waits.lock().push(took);
            let chat = started.into_inner().chat.expect("a chat");
            let request = LeaveChatRequest {
                request_id: format!("go {number}"),
                chat_id: chat.chat_id,
            };
            client.leave_chat(request).await.expect("known");
        });
        if timeout(Duration::from_millis(500), &mut stopped)
            .await
            .is_ok()
        {
            break;
        }
    }
    // Propagates the panic of any visitor.
    visitors.join_all().await;
}
