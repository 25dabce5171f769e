//! Durable commands a second, beside etcd: three nodes each, everything synced before it is
//! answered.

use prost::Message as _;

use crate::clients::{Felt, watched};
use crate::cluster::channels;
use crate::measures::Bench;
use crate::measures::scale::{Point, USUAL, one};
use crate::measures::visitor::{TOPIC_BYTES, start};
use crate::peers::etcd::{Etcd, Putter};
use crate::report::{Reach, Section, Table, figure, median};

/// Clients with a connection each.
const CLIENTS: [usize; 2] = [64, 256];
/// Times as many commands as etcd puts.
const GOAL: f64 = 2.0;

/// Measures both in turn.
///
/// # Errors
/// One of them does not start, or a client fails.
pub async fn measure(bench: &Bench) -> anyhow::Result<Section> {
    let bytes = start("visitor00-000000".to_owned(), "x".repeat(TOPIC_BYTES)).encoded_len();
    let mut table = table("clients", "a second");
    let mut reaches = Vec::new();
    let mut version = String::new();
    for clients in CLIENTS {
        let (mut own, mut peer) = (Vec::new(), Vec::new());
        for _ in 0..bench.rounds() {
            own.push(one(bench, Point { clients, ..USUAL }).await?);
            let etcd = Etcd::start(bench, 3).await?;
            version = etcd.version().await?;
            let channels = channels(&etcd.uris(), clients, None).await?;
            let putters = Putter::each(channels, bytes);
            let pids = etcd.pids();
            peer.push(watched(&pids, putters, bench.warm_up(), bench.over()).await?);
            etcd.stop().await?;
        }
        for (name, felt) in [("Meridian", &own), ("etcd", &peer)] {
            table.row(row(clients, name, felt));
        }
        let ratios = ratios(&own, &peer, Felt::a_second);
        let what = format!("commands a second over etcd's puts, {clients} clients");
        reaches.push(Reach::ratio_at_least(&what, &ratios, GOAL));
    }
    Ok(Section {
        title: "Durable commands a second".to_owned(),
        how: format!(
            "Three nodes on this machine, clients with a connection each to all nodes in turn, one request after the other. \
             Meridian: a visitor asks for help and leaves again, a command each. etcd {version} (Debian's): a value put, \
             {bytes} bytes with its key, as long as the message that asks for help. Both answer once a majority has it on \
             disk. Rounds in turn on fresh clusters; the middle round is told."
        ),
        tables: vec![table],
        reaches,
        ..Default::default()
    })
}

/// A table of [`row`]s: who acts, and what is counted.
pub fn table(who: &str, what: &str) -> Table {
    let columns = [
        who,
        "",
        what,
        "least",
        "most",
        "p50 ms",
        "p99 ms",
        "processor us each",
        "failed",
    ];
    Table::new("", &columns)
}

/// Meridian's over the other's, round by round.
pub fn ratios(own: &[Felt], other: &[Felt], of: impl Fn(&Felt) -> f64) -> Vec<f64> {
    let rounds = own.iter().zip(other);
    rounds.map(|(own, other)| of(own) / of(other)).collect()
}

/// Clients, name, and the rounds: rate with its spread, lengths, failures.
pub fn row(clients: usize, name: &str, rounds: &[Felt]) -> Vec<String> {
    let of = |value: fn(&Felt) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let rates = of(Felt::a_second);
    let failed: u64 = rounds.iter().map(Felt::failures).sum();
    vec![
        clients.to_string(),
        name.to_owned(),
        figure(median(&rates)),
        figure(rates.iter().copied().fold(f64::INFINITY, f64::min)),
        figure(rates.iter().copied().fold(0.0, f64::max)),
        figure(median(&of(|f| f.ms(50.0)))),
        figure(median(&of(|f| f.ms(99.0)))),
        figure(median(&of(Felt::busy_us))),
        failed.to_string(),
    ]
}
