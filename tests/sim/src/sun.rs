//! Measures write latency over a day of global traffic, with follow-the-sun or fixed leadership.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_environment::settings::{LeadershipMode, NodeSettings};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use meridian_traffic::arrivals::{ArrivalParameters, Arrivals};
use meridian_traffic::world::Demographics;
use meridian_wan_proxy::Geography;
use meridian_workload::fixture::{RunCalendar, region_name};
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::operator::{OPERATOR, form_cluster};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::cluster::{ORIGIN_MS, SimEnvironment, SimNode, sim_settings};
use crate::net::SimNetwork;

/// Regions by their numbers: ap, eu, us.
const REGIONS: usize = 3;
/// The nodes and their regions: two in eu, two in us, one in ap.
const PLACEMENTS: [(u64, usize); 5] = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 0)];
/// The maximum delay relative to the geography's, as on its links.
const JITTER: f64 = 1.02;
/// The latency of an fsync.
const FSYNC_LATENCY: Duration = Duration::from_millis(1);
/// The simulated date: 2026-11-24 UTC, a working day, as in the demo.
const DATE_MS: i64 = 1_795_478_400_000;
const DAY_MS: i64 = 86_400_000;
/// The maximum number of polls, one second apart.
const POLLS_MAX: usize = 60;

/// The parameters of a follow-the-sun run.
#[derive(Clone, Debug)]
pub struct SunPlan {
    /// The random seed.
    pub seed: u64,
    /// The number of chats. Each makes two writes: start and leave.
    pub chats: u64,
    /// The length of the day. Latencies and timeouts are not scaled, so a shorter day gives
    /// leadership less time to follow.
    pub duration: Duration,
    /// The region that leads all day; without it, leadership follows the sun.
    pub fixed_region: Option<String>,
}

/// The results of a follow-the-sun run.
#[derive(Clone, Debug, Serialize)]
pub struct SunReport {
    /// All writes.
    pub all: WriteLatencyStats,
    /// By the hour in which they began.
    pub hours: Vec<HourlyWrites>,
    /// By the region in which they began.
    pub regions: BTreeMap<String, WriteLatencyStats>,
    /// The hour and new region of each leadership change.
    pub led: Vec<(f64, String)>,
}

/// An hour of the day.
#[derive(Clone, Debug, Serialize)]
pub struct HourlyWrites {
    /// All its writes.
    pub all: WriteLatencyStats,
    /// The number of writes from each region.
    pub from: BTreeMap<String, usize>,
}

/// Write latency as measured by clients.
#[derive(Clone, Debug, Serialize)]
pub struct WriteLatencyStats {
    /// The number of writes.
    pub writes: usize,
    /// The mean, in ms.
    pub mean_ms: f64,
    /// The median, in ms.
    pub p50_ms: f64,
    /// The 99th percentile, in ms.
    pub p99_ms: f64,
}

impl WriteLatencyStats {
    fn from_samples<'a>(writes: impl Iterator<Item = &'a WriteSample>) -> Self {
        let mut took: Vec<f64> = writes.map(|w| w.took.as_secs_f64() * 1_000.0).collect();
        took.sort_unstable_by(f64::total_cmp);
        let no_longer = |percent: usize| {
            let last = took.len().saturating_sub(1);
            took.get(last * percent / 100).copied().unwrap_or(0.0)
        };
        Self {
            writes: took.len(),
            mean_ms: took.iter().sum::<f64>() / took.len().max(1) as f64,
            p50_ms: no_longer(50),
            p99_ms: no_longer(99),
        }
    }
}

struct WriteSample {
    hour: usize,
    region: usize,
    took: Duration,
}

/// Simulates a day without faults.
///
/// # Errors
/// A write fails, or fixed leadership moves.
pub async fn simulate_day(plan: SunPlan, dir: PathBuf) -> anyhow::Result<SunReport> {
    let cluster = SunCluster::start(&plan, dir).await?;
    let world = Demographics::load()?;
    let arrivals = Arrivals::new(
        &world,
        ArrivalParameters::day(plan.seed, DATE_MS, plan.chats),
    )?;
    let begins = Instant::now();
    let mut led: Vec<(f64, String)> = Vec::new();
    let (mut visitors, mut writes) = (JoinSet::new(), Vec::new());
    for (number, arrival) in arrivals.enumerate() {
        let part = (arrival.at_ms - DATE_MS) as f64 / DAY_MS as f64;
        sleep_until(begins + plan.duration.mul_f64(part)).await;
        let region = region_number(arrival.region.as_str())?;
        let channels = &cluster.channels[region];
        let way = channels[number % channels.len()].clone();
        let hour = (part * 24.0) as usize;
        visitors.spawn(async move {
            let both = start_and_leave(way, number).await?;
            anyhow::Ok(both.map(|took| WriteSample { hour, region, took }))
        });
        while let Some(visited) = visitors.try_join_next() {
            writes.extend(visited??);
        }
        // There is no leader during a transfer.
        if let Some(leads) = cluster.leader_region()
            && led.last().is_none_or(|(_, region)| *region != leads)
        {
            led.push((part * 24.0, leads));
        }
    }
    while let Some(visited) = visitors.join_next().await {
        writes.extend(visited??);
    }
    if let Some(stays) = &plan.fixed_region {
        let stayed = led.iter().all(|(_, region)| region == stays);
        ensure!(stayed, "leadership did not stay in {stays}: {led:?}");
    }
    let of = |chosen: &dyn Fn(&&WriteSample) -> bool| {
        WriteLatencyStats::from_samples(writes.iter().filter(chosen))
    };
    let from = |hour: usize, region: usize| {
        let there = writes.iter();
        there
            .filter(|w| w.hour == hour && w.region == region)
            .count()
    };
    let hour = |hour: usize| HourlyWrites {
        all: of(&|w| w.hour == hour),
        from: (0..REGIONS)
            .map(|region| (region_name(region), from(hour, region)))
            .collect(),
    };
    Ok(SunReport {
        all: of(&|_| true),
        hours: (0..24).map(hour).collect(),
        regions: (0..REGIONS)
            .map(|region| (region_name(region), of(&|w| w.region == region)))
            .collect(),
        led,
    })
}

/// Starts and leaves a chat. Returns both latencies.
async fn start_and_leave(way: Channel, number: usize) -> anyhow::Result<[Duration; 2]> {
    let mut client = VisitorServiceClient::new(way);
    let began = Instant::now();
    let request = StartChatRequest {
        request_id: format!("come {number}"),
        visitor_id: format!("come {number}"),
        queue_id: "q".to_owned(),
        languages: vec!["en".to_owned()],
        ..Default::default()
    };
    let started = client
        .start_chat(request)
        .await
        .context("starting a chat")?;
    let came = began.elapsed();
    let began = Instant::now();
    let request = LeaveChatRequest {
        request_id: format!("go {number}"),
        chat_id: started.into_inner().chat.context("no chat")?.chat_id,
    };
    client.leave_chat(request).await.context("leaving a chat")?;
    Ok([came, began.elapsed()])
}

fn region_number(name: &str) -> anyhow::Result<usize> {
    let number = (0..REGIONS).find(|&n| region_name(n) == name);
    number.with_context(|| format!("there is no region {name}"))
}

/// The nodes and their client channels.
struct SunCluster {
    machines: Vec<SimNode>,
    /// One channel per node, grouped by region.
    channels: Vec<Vec<Channel>>,
}

impl SunCluster {
    async fn start(plan: &SunPlan, dir: PathBuf) -> anyhow::Result<Self> {
        let net = SimNetwork::new(plan.seed);
        let geography = Geography::default();
        let mut farthest = Duration::ZERO;
        for a in 0..REGIONS {
            for b in 0..=a {
                let there_and_back = geography.round_trip(&region_name(a), &region_name(b))?;
                let way = there_and_back / 2;
                net.set_delay(a, b, way, way.mul_f64(JITTER));
                farthest = farthest.max(there_and_back.mul_f64(JITTER));
            }
        }
        let origin = Instant::now();
        let follows = plan.fixed_region.is_none();
        let usual = sim_settings();
        let environment = SimEnvironment {
            net: net.clone(),
            calendar: RunCalendar {
                origin,
                origin_ms: ORIGIN_MS,
                begins: origin,
                day_length: plan.duration,
                ends: origin + plan.duration,
            },
            dir,
            mail_server: None,
            settings: NodeSettings {
                round_trip_ms: Some(u64::try_from(farthest.as_millis())? + 1),
                leadership: if follows {
                    LeadershipMode::Follow
                } else {
                    LeadershipMode::Stay
                },
                // As rare as in production.
                snapshot_every: 50_000,
                archive_interval_ms: 86_400_000,
                replay_retention_mib: 0,
                ..usual
            },
            checker: None,
            builds: Default::default(),
        };
        let mut machines = Vec::new();
        for seat in PLACEMENTS {
            let mut machine = SimNode::new(&environment, seat, plan.seed, FSYNC_LATENCY);
            machine.start().await.context("a node starts")?;
            machines.push(machine);
        }
        form_cluster(&net, machines.iter().map(SimNode::member).collect()).await?;
        let way = |(node, region): (u64, usize)| {
            let there = ClientHost {
                number: node,
                region,
            };
            net.channel(there, node)
        };
        let channels = |region| {
            PLACEMENTS
                .into_iter()
                .filter(move |seat| seat.1 == region)
                .map(way)
        };
        let cluster = Self {
            machines,
            channels: (0..REGIONS)
                .map(|region| channels(region).collect())
                .collect(),
        };
        cluster
            .wait_until("all nodes are ready", async || {
                cluster.machines.iter().all(SimNode::is_ready)
            })
            .await?;
        let mut admin = AdminServiceClient::new(net.channel(OPERATOR, PLACEMENTS[0].0));
        admin
            .apply_configuration(minimal_configuration())
            .await
            .context("a queue")?;
        if let Some(stays) = &plan.fixed_region {
            let region = region_number(stays)?;
            let seat = PLACEMENTS.iter().find(|seat| seat.1 == region);
            let node_id = seat.context("the region has no node")?.0;
            cluster
                .wait_until("the region leads", async || {
                    // The transfer is rejected until the target's log position is known.
                    let mut admin = admin.clone();
                    let asked = admin.transfer_leader(TransferLeaderRequest { node_id });
                    asked.await.is_ok() && cluster.leader_region().as_ref() == Some(stays)
                })
                .await?;
        }
        Ok(cluster)
    }

    /// Returns the leader's region.
    fn leader_region(&self) -> Option<String> {
        let leaders = self.machines.iter();
        let leaders = leaders.filter_map(|m| Some((m.leader_term()?, m.region)));
        leaders.max().map(|(_, region)| region_name(region))
    }

    /// Polls a condition once per simulated second.
    async fn wait_until(
        &self,
        what: &str,
        condition: impl AsyncFn() -> bool,
    ) -> anyhow::Result<()> {
        for _ in 0..POLLS_MAX {
            if condition().await {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        bail!("timed out waiting until {what}")
    }
}

/// Returns a configuration with one queue and no agents.
fn minimal_configuration() -> ApplyConfigurationRequest {
    let region = |n| Region {
        id: region_name(n),
        time_zone: "Etc/UTC".to_owned(),
        schedule: "none".to_owned(),
        ..Default::default()
    };
    // Unused, but every region needs a schedule.
    let schedule = Schedule {
        id: "none".to_owned(),
        spans: vec![UtcSpan::from_millis(0, 1)],
        ..Default::default()
    };
    let queue = Queue {
        id: "q".to_owned(),
        offer_timeout: to_duration(60_000),
        ..Default::default()
    };
    ApplyConfigurationRequest {
        request_id: "world".to_owned(),
        put: Some(Configuration {
            regions: (0..REGIONS).map(region).collect(),
            schedules: vec![schedule],
            queues: vec![queue],
            ..Default::default()
        }),
        ..Default::default()
    }
}
