//! Writes through every node during a fault, and compares the results with the node's signals.
//!
//! Each write names a chat that does not exist. It is committed, and then rejected without effect.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use meridian_local_cluster::fetch_status;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::{Destination, MoveChatRequest, destination};
use meridian_workload::availability::{
    AvailabilityLimits, AvailabilityLog, FaultPeriod, LARGE_WRITE_BYTES, PROMISED_TIME,
    SignalSample, StatusSample, WriteAttempt, WriteSize,
};
use meridian_workload::fixture::QUEUES;
use meridian_workload::harness::{ClientHost, ClusterChannels as _};
use meridian_workload::observers::SUPERVISOR;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Code;
use tonic::transport::Channel;

use crate::sandbox::{METRICS_PORT, Sandbox};

/// The allowance for the pause between two writes, and for a write across the regions.
const SLACK: Duration = Duration::from_secs(2);
/// The length of a fault. A green signal counts once the promised time and the slack are over.
/// The check then needs a few samples, and the slack once more.
pub const FAULT_TIME: Duration =
    Duration::from_secs(PROMISED_TIME.as_secs() + 2 * SLACK.as_secs() + 3);
/// Interval between the writes of one size through one node. Every other turn also reads signals.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);
/// The sizes of the writes.
const SIZES: [WriteSize; 2] = [WriteSize::Small, WriteSize::Large];
/// The start of the line that curl prints after each response, before its HTTP status.
const STATUS_PREFIX: &str = "HTTP status ";

/// A client of one node, in that node's region.
#[derive(Clone)]
pub struct NodeProbe {
    node: u64,
    channel: Channel,
    metrics_url: String,
    source: Ipv4Addr,
    ca: PathBuf,
}

impl NodeProbe {
    /// Creates a probe. It connects at its first call.
    pub fn new(sandbox: &Sandbox, node: u64, region: usize) -> Self {
        let host = ClientHost {
            number: 7_800_000,
            region,
        };
        Self {
            node,
            channel: sandbox.channel(host, node),
            metrics_url: format!("https://{}:{METRICS_PORT}", sandbox.node_address(node)),
            source: sandbox.client_address(region),
            ca: sandbox.certificate("ca", "pem"),
        }
    }

    /// Tries one write. Returns `None` if the node rejects it as overloaded.
    async fn attempt_write(self, size: WriteSize, until: Instant) -> Option<WriteAttempt> {
        // Rejections are not cached, so the same request is committed each time.
        let request = MoveChatRequest {
            request_id: format!("probe-{size:?}"),
            supervisor_id: SUPERVISOR.to_owned(),
            chat_id: "nothing".to_owned(),
            to: Some(Destination {
                to: Some(destination::To::QueueId(QUEUES[0].to_owned())),
            }),
            note: match size {
                WriteSize::Small => String::new(),
                WriteSize::Large => "x".repeat(LARGE_WRITE_BYTES),
            },
        };
        let mut supervisor = SupervisorServiceClient::new(self.channel);

        let began = Instant::now();
        let code = match timeout_at(until, supervisor.move_chat(request)).await {
            Ok(Ok(_)) => Code::Ok,
            Ok(Err(status)) => status.code(),
            Err(_) => Code::DeadlineExceeded,
        };

        (code != Code::ResourceExhausted).then(|| WriteAttempt {
            node: self.node,
            size,
            began,
            ended: Instant::now(),
            is_applied: code == Code::NotFound,
        })
    }

    /// Reads all signals. Returns one sample with `/readyz`, and one with `meridian_ready`.
    async fn sample_signals(self) -> anyhow::Result<[SignalSample; 2]> {
        let began = Instant::now();
        let (pages, status) = tokio::join!(self.fetch_pages(), fetch_status(self.channel.clone()));
        let pages = pages?;
        let status = status.map_err(anyhow::Error::msg)?;

        let codes: Vec<&str> = pages
            .lines()
            .filter_map(|line| line.strip_prefix(STATUS_PREFIX))
            .collect();
        ensure!(
            matches!(codes[..], ["200", "200" | "503", "200"]),
            "/healthz, /readyz and /metrics say {codes:?}"
        );
        let age = read_gauge(&pages, "meridian_last_write_age_seconds")?;

        let with_readyz = SignalSample {
            node: self.node,
            began,
            ended: Instant::now(),
            is_ready: codes[1] == "200",
            last_write_age: Some(Duration::try_from_secs_f64(age)?),
            status: Some(StatusSample {
                is_ready: status.not_ready.is_empty(),
                term: status.term,
                applied_index: status.applied_index,
            }),
        };
        let with_gauge = SignalSample {
            is_ready: read_gauge(&pages, "meridian_ready")? > 0.0,
            ..with_readyz
        };
        Ok([with_readyz, with_gauge])
    }

    /// Returns the responses of `/healthz`, `/readyz` and `/metrics`, each followed by its status.
    async fn fetch_pages(&self) -> anyhow::Result<String> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--max-time", "2"]);
        curl.arg("--interface").arg(self.source.to_string());
        curl.arg("--cacert").arg(&self.ca);
        curl.arg("--write-out");
        curl.arg(format!("\n{STATUS_PREFIX}%{{http_code}}\n"));
        for page in ["healthz", "readyz", "metrics"] {
            curl.arg(format!("{}/{page}", self.metrics_url));
        }

        let output = curl.kill_on_drop(true).output().await;
        let output = output.context("curl: is it installed (make setup-tests)?")?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Observes all nodes until the period ends. Returns the longest pause of a sound node's writes.
///
/// # Errors
/// An invariant is broken, or a node gives no signals that could show it.
pub async fn check_period(probes: &[NodeProbe], period: FaultPeriod) -> anyhow::Result<Duration> {
    let mut writes = JoinSet::new();
    let mut samples = JoinSet::new();
    let mut reads_signals = true;
    while Instant::now() < period.ended {
        for probe in probes {
            for size in SIZES {
                writes.spawn(probe.clone().attempt_write(size, period.ended));
            }
            if reads_signals {
                samples.spawn(probe.clone().sample_signals());
            }
        }
        reads_signals = !reads_signals;
        sleep(WRITE_INTERVAL).await;
    }

    let mut log = AvailabilityLog::default();
    log.writes
        .extend(writes.join_all().await.into_iter().flatten());
    let mut last_failure = None;
    for sampled in samples.join_all().await {
        match sampled {
            Ok(pair) => log.samples.extend(pair),
            Err(failure) => last_failure = Some(format!("{failure:#}")),
        }
    }

    // A busy machine may lose a sample, but a check without late samples has not passed.
    let overdue = period.began + PROMISED_TIME + SLACK;
    for probe in probes {
        let mut own = log
            .samples
            .iter()
            .filter(|sample| sample.node == probe.node);
        ensure!(
            own.any(|sample| sample.began >= overdue && sample.ended <= period.ended),
            "28: node {} gives no signals while {}; last failure: {last_failure:?}",
            probe.node,
            period.faults
        );
    }

    let pause = find_longest_pause(&log.writes, &period);
    log.periods.push(period);
    log.check(AvailabilityLimits {
        slack: SLACK,
        ready_within: PROMISED_TIME + SLACK,
    })?;
    Ok(pause)
}

/// Returns the longest time in which a sound node applied no write of one size.
fn find_longest_pause(writes: &[WriteAttempt], period: &FaultPeriod) -> Duration {
    let mut longest = Duration::ZERO;
    for &node in &period.sound_nodes {
        for size in SIZES {
            let mut times: Vec<Instant> = writes
                .iter()
                .filter(|write| write.node == node && write.size == size && write.is_applied)
                .map(|write| write.ended)
                .chain([period.began, period.ended])
                .collect();
            times.sort_unstable();

            let pauses = times.windows(2).map(|pair| pair[1] - pair[0]);
            longest = pauses.fold(longest, Duration::max);
        }
    }
    longest
}

/// Returns the value of a gauge in Prometheus's text format.
fn read_gauge(metrics: &str, name: &str) -> anyhow::Result<f64> {
    let line = metrics
        .lines()
        .find(|line| line.split(['{', ' ']).next() == Some(name));
    let value = line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    value.with_context(|| format!("/metrics lacks {name}"))
}
