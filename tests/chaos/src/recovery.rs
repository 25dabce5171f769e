//! Measures the time from a fault until the cluster admits a chat again.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_workload::fixture::QUEUES;
use meridian_workload::harness::{ClientHost, WorkloadHarness};
use meridian_workload::visitors;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::fault::{ChaosFault, RecoveryStart};
use crate::report::Spread;

/// Shortest interval between probes of a surviving node.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// The interval grows to this share of the time since the fault, which bounds the measurement's
/// error. At their first rate, the probes would keep the nodes of a slow machine from recovering.
const PROBE_INTERVAL_SHARE: f64 = 0.02;
/// Time limit for one probe, which may have been sent into a black hole.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The run fails if recovery takes longer than this.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Recovery times, by fault.
#[derive(Debug, Default)]
pub struct Recoveries(BTreeMap<ChaosFault, Vec<Duration>>);

/// Recovery statistics for one kind of fault.
#[derive(Debug, Serialize)]
pub struct Recovery {
    /// The event from which the time is measured.
    pub since: RecoveryStart,
    /// The recovery times.
    #[serde(flatten)]
    pub figures: DurationStats,
    /// The number of samples above the bound that allows for one failed election.
    pub over_bound_one_lost: usize,
}

/// Statistics of durations.
#[derive(Debug, Serialize)]
pub struct DurationStats {
    /// The number of samples.
    pub rounds: usize,
    /// The durations, in ms.
    pub ms: Spread,
    /// The number of samples above the bound.
    pub over_bound: usize,
}

impl Recoveries {
    /// Adds a sample.
    pub fn push(&mut self, fault: ChaosFault, took: Duration) {
        self.0.entry(fault).or_default().push(took);
    }

    /// Returns statistics against the bounds without and with one failed election.
    pub fn summarize(&self, bound: Duration, one_lost: Duration) -> BTreeMap<String, Recovery> {
        let figures = self.0.iter().map(|(fault, took)| {
            let recovery = Recovery {
                since: fault.recovery_start(),
                figures: DurationStats::from_samples(took, bound),
                over_bound_one_lost: count_over(took, one_lost),
            };
            (format!("{fault:?}"), recovery)
        });
        figures.collect()
    }
}

impl DurationStats {
    /// Computes statistics against a bound.
    pub fn from_samples(took: &[Duration], bound: Duration) -> Self {
        let ms = |took: &Duration| took.as_millis() as u64;
        Self {
            rounds: took.len(),
            ms: Spread::from_samples(took.iter().map(ms)),
            over_bound: count_over(took, bound),
        }
    }
}

fn count_over(took: &[Duration], bound: Duration) -> usize {
    took.iter().filter(|took| **took > bound).count()
}

/// Starts the same chat on every survivor, from its own region, until one admits it. Returns the
/// time since `since`.
///
/// # Errors
/// No node admits the chat in time.
pub async fn measure_recovery(
    harness: &WorkloadHarness,
    name: &str,
    survivors: &[(u64, usize)],
    since: Instant,
) -> anyhow::Result<Duration> {
    let asked = harness.checker.begin_request();
    let request = StartChatRequest {
        request_id: name.to_owned(),
        queue_id: QUEUES[0].to_owned(),
        languages: vec!["en".to_owned()],
        visitor_id: name.to_owned(),
        ..Default::default()
    };
    let mut in_flight = JoinSet::new();
    let clients: Vec<_> = survivors
        .iter()
        .map(|&(node, region)| {
            let host = ClientHost {
                number: 7_000_000,
                region,
            };
            VisitorServiceClient::new(harness.channels.channel(host, node))
        })
        .collect();
    let chat = loop {
        anyhow::ensure!(
            since.elapsed() < RECOVERY_TIMEOUT,
            "5: no chat admitted within {RECOVERY_TIMEOUT:?} after the fault ({name}, sent to \
             {survivors:?})"
        );
        for client in &clients {
            let (mut client, request) = (client.clone(), request.clone());
            in_flight.spawn(timeout(PROBE_TIMEOUT, async move {
                client.start_chat(request).await
            }));
        }
        let answered = async {
            while let Some(answer) = in_flight.join_next().await {
                if let Ok(Ok(Ok(response))) = answer
                    && let Some(chat) = response.into_inner().chat
                {
                    return chat;
                }
            }
            std::future::pending().await
        };
        let interval = since.elapsed().mul_f64(PROBE_INTERVAL_SHARE);
        tokio::select! {
            biased;
            chat = answered => break chat,
            () = sleep(interval.max(PROBE_INTERVAL_MIN)) => {}
        }
    };
    let took = since.elapsed();
    let (id, who) = (chat.chat_id, format!("visitor:{name}"));
    harness
        .checker
        .check_response(&who, name, asked, true, None);
    harness.checker.check_chat_id(&who, name, &id);
    harness.record_admitted(name, &id);
    // Spare the agents this chat. If leaving fails, they serve it.
    if let Some(client) = clients.first() {
        visitors::leave_chat(harness, &mut client.clone(), &id).await;
    }
    Ok(took)
}
