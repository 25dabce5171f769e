//! Host information, CPU affinity and process statistics.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde::Serialize;

/// Number of fsync samples.
const SYNCS: usize = 300;
/// Unit of CPU times in `/proc` (`USER_HZ`).
const TICK_MS: u64 = 10;
/// Linux's `TMPFS_MAGIC`.
const TMPFS: i64 = 0x0102_1994;

/// Host properties that affect the results.
#[derive(Clone, Debug, Serialize)]
pub struct HostInfo {
    /// Number of CPUs.
    pub processors: usize,
    /// Memory, in MiB.
    pub memory_mib: u64,
    /// Kernel release.
    pub kernel: String,
    /// Median fsync latency of a small write, in µs.
    pub sync_p50_us: u64,
    /// 99th percentile of fsync latency, in µs.
    pub sync_p99_us: u64,
}

impl HostInfo {
    /// Probes the host and the disk of `dir`.
    ///
    /// # Errors
    /// `dir` is on tmpfs or is not writable.
    pub fn probe(dir: &Path) -> anyhow::Result<Self> {
        let kind = rustix::fs::statfs(dir)
            .with_context(|| dir.display().to_string())?
            .f_type;
        ensure!(
            kind != TMPFS,
            "{} is on tmpfs, which is not durable; use a directory on a disk",
            dir.display()
        );
        let mut file = tempfile::tempfile_in(dir)?;
        let mut latencies: Vec<u64> = (0..SYNCS)
            .map(|_| time_fsync(&mut file))
            .collect::<Result<_, _>>()?;
        latencies.sort_unstable();
        Ok(Self {
            processors: std::thread::available_parallelism()?.get(),
            memory_mib: read_proc_field("/proc/meminfo", "MemTotal")? / 1_024,
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?
                .trim()
                .to_owned(),
            sync_p50_us: latencies[SYNCS / 2],
            sync_p99_us: latencies[SYNCS * 99 / 100],
        })
    }
}

/// Returns the duration of a small write and its fsync, in µs.
fn time_fsync(file: &mut File) -> std::io::Result<u64> {
    let began = Instant::now();
    file.write_all(&[7; 256])?;
    file.sync_data()?;
    Ok(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX))
}

impl std::fmt::Display for HostInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} processors, {} MiB, Linux {}; fsync p50 {} us, p99 {} us",
            self.processors, self.memory_mib, self.kernel, self.sync_p50_us, self.sync_p99_us
        )
    }
}

/// One half of the CPUs. On a single-CPU host, both halves are that CPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// CPUs for the servers.
    Servers,
    /// CPUs for the clients.
    Clients,
}

/// Pins this process to half of the CPUs until dropped. Children started meanwhile stay pinned.
pub struct AffinityGuard {
    /// The originally allowed CPUs.
    processors: Vec<usize>,
}

impl AffinityGuard {
    /// Pins this process to `half`.
    ///
    /// # Errors
    /// The CPU affinity cannot be read or set.
    pub fn pin_to(half: Half) -> anyhow::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status")?;
        let mut lines = status.lines();
        let allowed = lines.find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let processors =
            parse_cpu_list(allowed.context("/proc/self/status: no Cpus_allowed_list")?)?;
        let guard = Self { processors };
        guard.switch_to(half)?;
        Ok(guard)
    }

    /// Moves this process to `half`.
    ///
    /// # Errors
    /// The CPU affinity cannot be set.
    pub fn switch_to(&self, half: Half) -> anyhow::Result<()> {
        let (servers, clients) = self.processors.split_at(self.processors.len() / 2);
        set_affinity(match half {
            Half::Servers if !servers.is_empty() => servers,
            _ => clients,
        })
    }
}

impl Drop for AffinityGuard {
    fn drop(&mut self) {
        // These CPUs were allowed before, so no error is expected.
        let _ = set_affinity(&self.processors);
    }
}

/// Parses a Linux CPU list, such as `0-3,8`.
fn parse_cpu_list(list: &str) -> anyhow::Result<Vec<usize>> {
    let mut processors = Vec::new();
    for run in list.trim().split(',') {
        let (first, last) = run.split_once('-').unwrap_or((run, run));
        processors.extend(first.parse::<usize>()?..=last.parse()?);
    }
    Ok(processors)
}

fn set_affinity(processors: &[usize]) -> anyhow::Result<()> {
    let list: Vec<String> = processors.iter().map(usize::to_string).collect();
    let done = std::process::Command::new("taskset")
        .args(["--all-tasks", "--cpu-list", "--pid"])
        .args([list.join(","), std::process::id().to_string()])
        .output()
        .context("cannot run taskset (from util-linux)")?;
    let message = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "taskset: {message}");
    Ok(())
}

/// Returns the resident memory of a process, in MiB.
///
/// # Errors
/// There is no such process.
pub fn resident_mib(pid: u32) -> anyhow::Result<f64> {
    Ok(read_proc_field(&format!("/proc/{pid}/status"), "VmRSS")? as f64 / 1_024.0)
}

/// Reads the number of a `name:` line in a `/proc` file.
///
/// # Errors
/// The file or field is missing.
pub fn read_proc_field(path: &str, name: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(path).with_context(|| path.to_owned())?;
    let mut lines = text.lines();
    let number = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    number
        .and_then(|n| n.split_whitespace().next()?.parse().ok())
        .with_context(|| format!("{path}: no {name}"))
}

/// The CPU time of the host since its start, in ticks.
#[derive(Clone, Copy, Debug)]
pub struct HostTicks {
    total: u64,
    /// The time in which the hypervisor ran other machines instead.
    stolen: u64,
}

impl HostTicks {
    /// Reads the current times.
    ///
    /// # Errors
    /// `/proc/stat` cannot be read.
    pub fn read() -> anyhow::Result<Self> {
        let stat = std::fs::read_to_string("/proc/stat").context("/proc/stat")?;
        Self::parse(&stat).context("/proc/stat: no CPU times")
    }

    /// Returns the percentage of the CPU time since `earlier` that the hypervisor stole.
    pub fn stolen_percent_since(self, earlier: Self) -> u64 {
        let total = self.total.saturating_sub(earlier.total);
        100 * self.stolen.saturating_sub(earlier.stolen) / total.max(1)
    }

    /// Parses the first line. Steal time is its eighth number; later ones repeat earlier time.
    fn parse(stat: &str) -> Option<Self> {
        let numbers = stat.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = numbers.map(|n| n.parse().ok()).collect::<Option<_>>()?;
        Some(Self {
            total: ticks.iter().sum(),
            stolen: *ticks.get(7)?,
        })
    }
}

/// Returns the CPU time of these processes and their live descendants.
///
/// # Errors
/// `/proc` cannot be read.
pub fn processor_time(roots: &[u32]) -> anyhow::Result<Duration> {
    let mut all: BTreeMap<u32, (u32, u64)> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|n| n.parse().ok()) else {
            continue;
        };
        // The process may have exited since the listing.
        let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else {
            continue;
        };
        // The name in parentheses may contain any character. Field 3 follows it.
        let Some((_, after)) = stat.rsplit_once(')') else {
            continue;
        };
        let fields: Vec<&str> = after.split_whitespace().collect();
        let field = |n: usize| fields.get(n - 3).and_then(|f| f.parse::<u64>().ok());
        let (Some(parent), Some(user), Some(system)) = (field(4), field(14), field(15)) else {
            continue;
        };
        all.insert(pid, (u32::try_from(parent)?, user + system));
    }
    let is_in_tree = |pid: u32| {
        let mut at = Some(pid);
        // The walk is bounded, because reparenting during the scan can produce a cycle.
        for _ in 0..all.len() {
            match at {
                Some(pid) if roots.contains(&pid) => return true,
                Some(pid) => at = all.get(&pid).map(|(parent, _)| *parent),
                None => return false,
            }
        }
        false
    };
    let spent = all.iter().filter(|(pid, _)| is_in_tree(**pid));
    let ticks: u64 = spent.map(|(_, (_, ticks))| ticks).sum();
    Ok(Duration::from_millis(ticks * TICK_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_cpu_lists_with_gaps() {
        assert_eq!(parse_cpu_list("\t2-4,8\n").expect("a list"), [2, 3, 4, 8]);
        assert!(parse_cpu_list("").is_err());
    }

    #[test]
    fn stolen_share_ignores_earlier_time_and_guests() {
        let earlier = HostTicks::parse("cpu  100 0 50 800 0 0 0 50 0 0\ncpu0 1").expect("times");
        let later = HostTicks::parse("cpu  200 0 80 820 0 0 0 100 70 0\ncpu0 1").expect("times");

        assert_eq!(later.stolen_percent_since(earlier), 25);
        assert!(HostTicks::parse("cpu  1 2 3 4\ncpu0 1 2 3 4").is_none());
    }

    #[test]
    fn children_keep_their_initial_affinity() {
        let allowed = |pid: u32| {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("read");
            let line = status.lines().find(|l| l.starts_with("Cpus_allowed:"));
            line.expect("a Cpus_allowed line").to_owned()
        };
        let own = std::process::id();
        let all = allowed(own);
        let guard = AffinityGuard::pin_to(Half::Servers).expect("pinned");
        let mut server = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .spawn()
            .expect("cat");
        let servers = allowed(server.id());
        assert_eq!(servers, allowed(own));
        guard.switch_to(Half::Clients).expect("pinned");
        let several = guard.processors.len() > 1;
        assert_eq!(servers != allowed(own), several);
        drop(guard);
        assert_eq!((allowed(own), allowed(server.id())), (all, servers));
        server.kill().expect("killed");
        server.wait().expect("exited");
    }

    #[test]
    fn cpu_time_includes_children() {
        let own = std::process::id();
        let before = processor_time(&[own]).expect("read");
        let mut child = std::process::Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .spawn()
            .expect("a shell");
        let began = Instant::now();
        let mut spent = Duration::ZERO;
        while spent < Duration::from_millis(50) && began.elapsed() < Duration::from_secs(60) {
            spent = processor_time(&[child.id()]).expect("read");
        }
        let total = processor_time(&[own]).expect("read") - before;
        child.kill().expect("killed");
        child.wait().expect("exited");
        assert!(
            spent >= Duration::from_millis(50) && total >= spent,
            "{spent:?} {total:?}"
        );
    }
}
