//! More than the cluster can carry: visitors who come at a rate of their own, however it fares.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::transport::Channel;

use super::visitor::{TOPIC_BYTES, Visitor, start, told};
use crate::clients::{Felt, PATIENCE, closed_loop};
use crate::cluster::Cluster;
use crate::machine::{Half, Kept};
use crate::measures::Bench;
use crate::report::{Reach, Section, Table, figure, median};

/// Clients that find out what it can carry, and connections of those that come at a rate.
const CLIENTS: usize = 256;
/// Parts of what it can carry, the last of them too much.
const PARTS: [f64; 3] = [0.5, 0.8, 3.0];
/// Those that come in one go: each is meant to come at its own moment, but timers have a grain.
const GRAIN: Duration = Duration::from_millis(1);
/// Part of what it can carry that must still be done with too much.
const GOAL_RATE: f64 = 0.7;
/// Longest that 99 of 100 accepted requests may take, in ms.
const GOAL_MS: f64 = 1_000.0;
/// Times the memory that a node had before.
const GOAL_MEMORY: f64 = 1.5;

/// One round.
struct Round {
    peak: f64,
    parts: Vec<Load>,
}

/// One part of what it can carry.
struct Load {
    felt: Felt,
    /// Requests that were made a second.
    made: f64,
    /// Memory of the largest node before and after, in MiB.
    memory: [f64; 2],
}

/// Measures what it can carry, and then parts of it and more.
///
/// # Errors
/// A cluster does not start.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let mut rounds = Vec::new();
    for _ in 0..bench.rounds() {
        rounds.push(round(bench).await?);
    }
    let mut table = Table::new(
        "",
        &[
            "of what it can carry",
            "requests a second",
            "done a second",
            "refused a second",
            "p50 ms",
            "p99 ms",
            "memory before, MiB",
            "after",
        ],
    );
    for (n, part) in PARTS.iter().enumerate() {
        let of = |value: &dyn Fn(&Load) -> f64| {
            let values: Vec<f64> = rounds.iter().map(|r| value(&r.parts[n])).collect();
            figure(median(&values))
        };
        table.row([
            format!("{part}"),
            of(&|load| load.made),
            of(&|load| load.felt.a_second()),
            of(&|load| load.felt.failures() as f64 / load.felt.over.as_secs_f64()),
            of(&|load| load.felt.ms(50.0)),
            of(&|load| load.felt.ms(99.0)),
            of(&|load| load.memory[0]),
            of(&|load| load.memory[1]),
        ]);
    }
    let each = |value: &dyn Fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let reaches = vec![
        Reach::ratio_at_least(
            "done with three times too much, over what it can carry",
            &each(&|r| r.parts[2].felt.a_second() / r.peak),
            GOAL_RATE,
        ),
        Reach::of(
            "99 of 100 accepted took no longer with three times too much",
            &each(&|r| r.parts[2].felt.ms(99.0)),
            "ms",
            GOAL_MS,
            false,
        ),
        Reach::ratio_at_most(
            "memory after three times too much, over before",
            &each(&|r| r.parts[2].memory[1] / r.parts[2].memory[0]),
            GOAL_MEMORY,
        ),
    ];
    Ok(Section {
        title: "More than the cluster can carry".to_owned(),
        how: format!(
            "What it can carry is what {CLIENTS} clients with a connection each get done, one request after the other. Then \
             visitors come at a part of that rate, and at three times as much, however the cluster fares: each asks for help, \
             once more if that is refused, and, taken in, leaves again: two requests at least. A request is counted from when \
             it is meant to be made. The nodes have one half of this machine's processors and the clients the other, so that \
             those who are refused take nothing from the others but what refusing them costs."
        ),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

async fn round(bench: &Bench) -> anyhow::Result<Round> {
    // Clients that are refused would take from what is left for the others.
    let kept = Kept::to(Half::Servers)?;
    let cluster = Cluster::near(bench, 3, &[]).await?;
    kept.change(Half::Clients)?;
    cluster.hire(1, 1).await?;
    let visitors = Visitor::each(cluster.channels(CLIENTS, None).await?, TOPIC_BYTES);
    let peak = closed_loop(visitors, bench.warm_up(), bench.over())
        .await?
        .a_second();
    let mut parts = Vec::new();
    for (n, part) in PARTS.iter().enumerate() {
        let before = memory(&cluster)?;
        let channels = cluster.channels(CLIENTS, None).await?;
        let (felt, made) = open_loop(bench, channels, peak * part, n).await?;
        parts.push(Load {
            felt,
            made,
            memory: [before, memory(&cluster)?],
        });
    }
    cluster.stop().await;
    Ok(Round { peak, parts })
}

/// Resident memory of the largest node, in MiB.
fn memory(cluster: &Cluster) -> anyhow::Result<f64> {
    let mut largest = 0.0;
    for pid in cluster.pids() {
        largest = f64::max(largest, crate::machine::resident_mib(pid)?);
    }
    Ok(largest)
}

/// What is felt by those who come at a rate.
struct Open {
    /// When what happens counts.
    counts: Range<Instant>,
    felt: Mutex<Felt>,
    made: AtomicU64,
}

impl Open {
    /// Notes that a request is made.
    fn asks(&self) {
        if self.counts.contains(&Instant::now()) {
            self.made.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Notes its answer.
    fn hears(&self, meant: Instant, done: Result<(), String>) {
        if self.counts.contains(&Instant::now()) {
            self.felt.lock().note(meant, done);
        }
    }
}

/// Visitors who come at such a rate of requests, if each makes two. Returns how many were made a
/// second as well.
async fn open_loop(
    bench: &Bench,
    channels: Vec<Channel>,
    rate: f64,
    part: usize,
) -> anyhow::Result<(Felt, f64)> {
    let begins = Instant::now();
    let counts = begins + bench.warm_up();
    let ends = counts + bench.over();
    let open = Arc::new(Open {
        counts: counts..ends,
        felt: Mutex::new(Felt::new(bench.over())),
        made: AtomicU64::new(0),
    });
    let mut came = 0u64;
    let mut there = JoinSet::new();
    let mut look = begins;
    while look < ends {
        let due = ((look - begins).as_secs_f64() * rate / 2.0) as u64;
        while came < due {
            came += 1;
            let meant = begins + Duration::from_secs_f64(came as f64 * 2.0 / rate);
            let channel = channels[came as usize % channels.len()].clone();
            there.spawn(visit(
                channel,
                format!("open{part}-{came}"),
                meant,
                open.clone(),
            ));
        }
        // Those who are done make room.
        while there.try_join_next().is_some() {}
        look += GRAIN;
        sleep_until(look).await;
    }
    let all = async { while there.join_next().await.is_some() {} };
    let gone = timeout_at(ends + PATIENCE, all).await;
    gone.context("a visitor waits for an answer in vain")?;
    let felt = open.felt.lock().clone().checked()?;
    let made = open.made.load(Ordering::Relaxed) as f64;
    Ok((felt, made / bench.over().as_secs_f64()))
}

/// Asks for help, once more if that is refused, and, taken in, leaves again.
async fn visit(channel: Channel, name: String, mut meant: Instant, open: Arc<Open>) {
    let mut service = VisitorServiceClient::new(channel);
    for request_id in [name.clone(), format!("{name}-again")] {
        open.asks();
        let ask = start(request_id, "x".repeat(TOPIC_BYTES));
        let started = service.start_chat(ask).await;
        let chat = match started {
            Ok(started) => started.into_inner().chat.unwrap_or_default(),
            Err(status) => {
                open.hears(meant, Err(told(&status)));
                meant = Instant::now();
                continue;
            }
        };
        open.hears(meant, Ok(()));
        let meant = Instant::now();
        open.asks();
        let leave = api::LeaveChatRequest {
            request_id: format!("{name}-left"),
            chat_id: chat.chat_id,
        };
        let left = service.leave_chat(leave).await;
        return open.hears(meant, left.map(drop).map_err(|status| told(&status)));
    }
}
