//! A day of the world's visitors on a planet: how long writes take where leadership follows the sun, and where it stays.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use meridian_node::settings::{LeadershipMode, NodeSettings};
use meridian_people::operator::{OPERATOR, form};
use meridian_people::stage::{Person, Ways as _};
use meridian_people::world::{Day, region_name};
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_traffic::arrivals::{Arrivals, Parameters};
use meridian_traffic::world::World;
use meridian_wan::Geography;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::transport::Channel;

use crate::cluster::{DAWN_MS, Ground, Machine, settings};
use crate::net::Net;

/// Regions by their numbers: ap, eu, us.
const REGIONS: usize = 3;
/// The nodes and their regions: two in eu, two in us, one in ap.
const SEATS: [(u64, usize); 5] = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 0)];
/// What is sent takes up to so much longer than the geography says, as with its links.
const JITTER: f64 = 1.02;
/// A sync of a disk.
const SYNC: Duration = Duration::from_millis(1);
/// The day whose visitors come: 2026-11-24, UTC, a working day; the demo's.
const DATE_MS: i64 = 1_795_478_400_000;
const DAY_MS: i64 = 86_400_000;
/// So often, a second apart, is looked whether something is done.
const LOOKS: usize = 60;

/// A day as it is to be.
#[derive(Clone, Debug)]
pub struct Plan {
    /// What decides everything.
    pub seed: u64,
    /// Chats that are asked for, each with two writes: one to come, one to leave.
    pub chats: u64,
    /// How long the day takes. Distances and everything that nodes wait for keep their lengths, so leadership has less
    /// time to follow in a shorter one.
    pub lasts: Duration,
    /// The region that leads all day; without it, leadership follows the sun.
    pub stays: Option<String>,
}

/// How a day was.
#[derive(Clone, Debug, Serialize)]
pub struct Lived {
    /// All writes.
    pub all: Took,
    /// By the hour in which they began.
    pub hours: Vec<Hour>,
    /// By the region in which they began.
    pub regions: BTreeMap<String, Took>,
    /// Where leadership was, from which hour on.
    pub led: Vec<(f64, String)>,
}

/// An hour of the day.
#[derive(Clone, Debug, Serialize)]
pub struct Hour {
    /// All its writes.
    pub all: Took,
    /// How many began in each region.
    pub from: BTreeMap<String, usize>,
}

/// How long some writes took, as their clients felt it.
#[derive(Clone, Debug, Serialize)]
pub struct Took {
    /// How many.
    pub writes: usize,
    /// On average, in ms.
    pub mean_ms: f64,
    /// Half of them no longer.
    pub p50_ms: f64,
    /// Ninety-nine in a hundred no longer.
    pub p99_ms: f64,
}

impl Took {
    fn of<'a>(writes: impl Iterator<Item = &'a Write>) -> Self {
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

struct Write {
    hour: usize,
    region: usize,
    took: Duration,
}

/// Lives through a day in which nothing fails.
///
/// # Errors
/// A write fails, or leadership does not stay where it is to stay.
pub async fn live(plan: Plan, dir: PathBuf) -> anyhow::Result<Lived> {
    let planet = Planet::start(&plan, dir).await?;
    let world = World::load()?;
    let arrivals = Arrivals::new(&world, Parameters::day(plan.seed, DATE_MS, plan.chats))?;
    let begins = Instant::now();
    let mut led: Vec<(f64, String)> = Vec::new();
    let (mut visitors, mut writes) = (JoinSet::new(), Vec::new());
    for (number, arrival) in arrivals.enumerate() {
        let part = (arrival.at_ms - DATE_MS) as f64 / DAY_MS as f64;
        sleep_until(begins + plan.lasts.mul_f64(part)).await;
        let region = region_number(arrival.region.as_str())?;
        let ways = &planet.ways[region];
        let way = ways[number % ways.len()].clone();
        let hour = (part * 24.0) as usize;
        visitors.spawn(async move {
            let both = visit(way, number).await?;
            anyhow::Ok(both.map(|took| Write { hour, region, took }))
        });
        while let Some(visited) = visitors.try_join_next() {
            writes.extend(visited??);
        }
        // While leadership is handed over nobody leads.
        if let Some(leads) = planet.leads()
            && led.last().is_none_or(|(_, region)| *region != leads)
        {
            led.push((part * 24.0, leads));
        }
    }
    while let Some(visited) = visitors.join_next().await {
        writes.extend(visited??);
    }
    if let Some(stays) = &plan.stays {
        let stayed = led.iter().all(|(_, region)| region == stays);
        ensure!(stayed, "leadership did not stay in {stays}: {led:?}");
    }
    let of = |chosen: &dyn Fn(&&Write) -> bool| Took::of(writes.iter().filter(chosen));
    let from = |hour: usize, region: usize| {
        let there = writes.iter();
        there
            .filter(|w| w.hour == hour && w.region == region)
            .count()
    };
    let hour = |hour: usize| Hour {
        all: of(&|w| w.hour == hour),
        from: (0..REGIONS)
            .map(|region| (region_name(region), from(hour, region)))
            .collect(),
    };
    Ok(Lived {
        all: of(&|_| true),
        hours: (0..24).map(hour).collect(),
        regions: (0..REGIONS)
            .map(|region| (region_name(region), of(&|w| w.region == region)))
            .collect(),
        led,
    })
}

/// Somebody asks for a chat and leaves again: how long both took.
async fn visit(way: Channel, number: usize) -> anyhow::Result<[Duration; 2]> {
    let mut client = VisitorServiceClient::new(way);
    let began = Instant::now();
    let ask = StartChatRequest {
        request_id: format!("come {number}"),
        visitor_id: format!("come {number}"),
        queue_id: "q".to_owned(),
        languages: vec!["en".to_owned()],
        ..Default::default()
    };
    let started = client.start_chat(ask).await.context("to come")?;
    let came = began.elapsed();
    let began = Instant::now();
    let ask = LeaveChatRequest {
        request_id: format!("go {number}"),
        chat_id: started.into_inner().chat.context("no chat")?.chat_id,
    };
    client.leave_chat(ask).await.context("to leave")?;
    Ok([came, began.elapsed()])
}

fn region_number(name: &str) -> anyhow::Result<usize> {
    let number = (0..REGIONS).find(|&n| region_name(n) == name);
    number.with_context(|| format!("there is no region {name}"))
}

/// The nodes, and the ways to them.
struct Planet {
    machines: Vec<Machine>,
    /// By region, one to each node that stands there.
    ways: Vec<Vec<Channel>>,
}

impl Planet {
    async fn start(plan: &Plan, dir: PathBuf) -> anyhow::Result<Self> {
        let net = Net::new(plan.seed);
        let geography = Geography::default();
        let mut farthest = Duration::ZERO;
        for a in 0..REGIONS {
            for b in 0..=a {
                let there_and_back = geography.round_trip(&region_name(a), &region_name(b))?;
                let way = there_and_back / 2;
                net.distance(a, b, way, way.mul_f64(JITTER));
                farthest = farthest.max(there_and_back.mul_f64(JITTER));
            }
        }
        let dawn = Instant::now();
        let follows = plan.stays.is_none();
        let usual = settings();
        let ground = Ground {
            net: net.clone(),
            day: Day {
                dawn,
                dawn_ms: DAWN_MS,
                begins: dawn,
                lasts: plan.lasts,
                ends: dawn + plan.lasts,
            },
            dir,
            settings: NodeSettings {
                round_trip_ms: u64::try_from(farthest.as_millis())? + 1,
                leadership: if follows {
                    LeadershipMode::Follow
                } else {
                    LeadershipMode::Stay
                },
                // As rarely as nodes take them in life.
                snapshot_every: 50_000,
                past_mib: 0,
                ..usual
            },
            ledger: None,
        };
        let mut machines = Vec::new();
        for seat in SEATS {
            let mut machine = Machine::new(&ground, seat, plan.seed, SYNC);
            machine.start().await.context("a node starts")?;
            machines.push(machine);
        }
        form(&net, machines.iter().map(Machine::member).collect()).await?;
        let way = |(node, region): (u64, usize)| {
            let there = Person {
                number: node,
                region,
            };
            net.channel(there, node)
        };
        let ways = |region| {
            SEATS
                .into_iter()
                .filter(move |seat| seat.1 == region)
                .map(way)
        };
        let planet = Self {
            machines,
            ways: (0..REGIONS).map(|region| ways(region).collect()).collect(),
        };
        planet
            .until("the feature level is in force", async || {
                planet.machines.iter().all(Machine::has_newest_level)
            })
            .await?;
        let mut admin = AdminServiceClient::new(net.channel(OPERATOR, SEATS[0].0));
        admin.apply(world()).await.context("a queue")?;
        if let Some(stays) = &plan.stays {
            let region = region_number(stays)?;
            let seat = SEATS.iter().find(|seat| seat.1 == region);
            let node_id = seat.context("nobody stands there")?.0;
            planet
                .until("it leads", async || {
                    // Refused while others do not know yet how far it has come.
                    let mut admin = admin.clone();
                    let asked = admin.transfer_leader(TransferLeaderRequest { node_id });
                    asked.await.is_ok() && planet.leads().as_ref() == Some(stays)
                })
                .await?;
        }
        Ok(planet)
    }

    /// The region that leads.
    fn leads(&self) -> Option<String> {
        let leaders = self.machines.iter();
        let leaders = leaders.filter_map(|m| Some((m.leads()?, m.region)));
        leaders.max().map(|(_, region)| region_name(region))
    }

    /// Waits, looking now and then: these are seconds of a clock that jumps.
    async fn until(&self, what: &str, ask: impl AsyncFn() -> bool) -> anyhow::Result<()> {
        for _ in 0..LOOKS {
            if ask().await {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        bail!("in vain: {what}")
    }
}

/// One queue, at which nobody works.
fn world() -> ApplyRequest {
    let region = |n| Region {
        id: region_name(n),
        zone: "Etc/UTC".to_owned(),
        schedule: "none".to_owned(),
        ..Default::default()
    };
    // Nobody works by it, as there is nobody; a region must name one.
    let schedule = Schedule {
        id: "none".to_owned(),
        spans: vec![UtcSpan {
            from_ms: 0,
            to_ms: 1,
        }],
        ..Default::default()
    };
    let queue = Queue {
        id: "q".to_owned(),
        offer_timeout_ms: 60_000,
        ..Default::default()
    };
    ApplyRequest {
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
