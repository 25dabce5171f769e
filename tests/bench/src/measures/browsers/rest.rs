//! Measures pages on which nothing happens: waiting visitors, and desks with silent chats.

use anyhow::Context as _;
use meridian_loadgen::clients::pages::PageKind;

use super::load::{IDLE_SECONDS, LoadSize, RunningLoad};
use crate::machine::resident_mib;
use crate::measures::BenchContext;
use crate::secure_cluster::SecureCluster;

/// The desks, which take the first few chats.
const AGENTS: u64 = 10;

/// The cost of pages at rest.
pub struct RestingCost {
    /// The resident memory of one visitor's connection and stream.
    pub kib_per_connection: f64,
    pub desk_events_per_second: f64,
    pub desk_requests_per_minute: f64,
}

/// Measures on a new cluster, whose pages all use one follower.
pub async fn measure_rest(bench: &BenchContext) -> anyhow::Result<RestingCost> {
    let size = LoadSize {
        visitors: bench.either(200, 2_000),
        agents: AGENTS,
        views_per_second: bench.browser_sizes.arrival_rate,
    };
    let filled = size.visitors.div_ceil(size.views_per_second);
    let settled = filled + 5;
    // Only a whole minute has each of the desk's frequent timers equally often.
    let measure = bench.either(10, IDLE_SECONDS.next_multiple_of(60));
    let scenario = format!(
        "name = 'Rest'
         time.duration = '{filled}s'
         time.client_speed = 0.1
         time.warm_up = '{settled}s'
         time.measure = '{measure}s'
         time.cooldown = '{cooldown}s'
         arrivals = {{ chats = {visitors}, shape = 'flat' }}
         visitors = {{ browser = true, rate = 0, patience = {{ median = '1h', deviation = 0.0 }} }}
         pages = {{ passers_by = 0.0, supervisors = 0 }}
         agents.count = {AGENTS}
         agents.languages = 1
         agents.shifts = 'always'
         agents.accept_delay = {{ median = '100ms', deviation = 0.0 }}
         agents.wrap_up = {{ median = '100ms', deviation = 0.0 }}",
        cooldown = settled + measure + 1 - filled,
        visitors = size.visitors,
    );

    let cluster = SecureCluster::start(bench).await?;
    let load = RunningLoad::start(&cluster, &[1], &scenario, size)?;
    let read_lead = || anyhow::Ok(resident_mib(cluster.pid(1)?)? - resident_mib(cluster.pid(2)?)?);

    load.wait_second(0).await;
    let before = read_lead()?;
    // By then the node has closed the connections that only loaded the website.
    load.wait_second(settled + measure).await;
    let grown = read_lead()? - before;

    let report = load.read_report(&cluster).await?;
    cluster.nodes.stop().await;

    let second = report.seconds.get((settled + measure - 1) as usize);
    let second = second.context("the load ended early")?;
    let desks = report.pages.get(&PageKind::Desk);
    let desks =
        desks.context("the report has no desks; this `meridian` is too old to play them")?;
    Ok(RestingCost {
        kib_per_connection: grown * 1_024.0 / (second.waiting + second.talking) as f64,
        desk_events_per_second: desks.events as f64 / desks.open_seconds,
        desk_requests_per_minute: desks.requests as f64 * 60.0 / desks.open_seconds,
    })
}
