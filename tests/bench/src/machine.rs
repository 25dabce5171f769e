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

/// The machine, as the figures depend on it.
#[derive(Clone, Debug, Serialize)]
pub struct HostInfo {
    /// Processors.
    pub processors: usize,
    /// Memory, in MiB.
    pub memory_mib: u64,
    /// The kernel.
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
            "{} is in memory, where nothing is durable: name a directory on a disk",
            dir.display()
        );
        let mut file = tempfile::tempfile_in(dir)?;
        let mut took: Vec<u64> = (0..SYNCS)
            .map(|_| time_fsync(&mut file))
            .collect::<Result<_, _>>()?;
        took.sort_unstable();
        Ok(Self {
            processors: std::thread::available_parallelism()?.get(),
            memory_mib: read_proc_field("/proc/meminfo", "MemTotal")? / 1_024,
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?
                .trim()
                .to_owned(),
            sync_p50_us: took[SYNCS / 2],
            sync_p99_us: took[SYNCS * 99 / 100],
        })
    }
}

/// Writes a little and has it on disk, in µs.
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

/// One half of the processors. A machine with one has the same in both.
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
    /// Keeps to this half.
    ///
    /// # Errors
    /// The system does not allow it.
    pub fn pin_to(half: Half) -> anyhow::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status")?;
        let mut lines = status.lines();
        let allowed = lines.find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let processors =
            parse_cpu_list(allowed.context("/proc/self/status: no Cpus_allowed_list")?)?;
        let kept = Self { processors };
        kept.switch_to(half)?;
        Ok(kept)
    }

    /// Keeps to the other half from now on.
    ///
    /// # Errors
    /// The system does not allow it.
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
        // It was allowed before.
        let _ = set_affinity(&self.processors);
    }
}

/// The processors of a list as Linux writes it, such as `0-3,8`.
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
        .context("taskset, of util-linux")?;
    let said = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "taskset: {said}");
    Ok(())
}

/// Memory of a process that is not swapped out, in MiB.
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

/// Returns the CPU time of these processes and their live descendants.
///
/// # Errors
/// `/proc` cannot be read.
pub fn processor_time(of: &[u32]) -> anyhow::Result<Duration> {
    let mut all: BTreeMap<u32, (u32, u64)> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|n| n.parse().ok()) else {
            continue;
        };
        // It may have ended meanwhile.
        let Ok(stat) = std::fs::read_to_string(format!("/proc/{pid}/stat")) else {
            continue;
        };
        // Its name, in brackets, may hold anything; what follows are numbers, the first of them
        // field 3.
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
    let is_of = |pid: u32| {
        let mut at = Some(pid);
        // A process that has become another's child may lead round in a circle.
        for _ in 0..all.len() {
            match at {
                Some(pid) if of.contains(&pid) => return true,
                Some(pid) => at = all.get(&pid).map(|(parent, _)| *parent),
                None => return false,
            }
        }
        false
    };
    let spent = all.iter().filter(|(pid, _)| is_of(**pid));
    let ticks: u64 = spent.map(|(_, (_, ticks))| ticks).sum();
    Ok(Duration::from_millis(ticks * TICK_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_need_not_be_the_first_ones() {
        assert_eq!(parse_cpu_list("\t2-4,8\n").expect("a list"), [2, 3, 4, 8]);
        assert!(parse_cpu_list("").is_err());
    }

    #[test]
    fn processes_keep_the_half_they_were_started_on() {
        let allowed = |pid: u32| {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("read");
            let line = status.lines().find(|l| l.starts_with("Cpus_allowed:"));
            line.expect("told").to_owned()
        };
        let own = std::process::id();
        let all = allowed(own);
        let kept = AffinityGuard::pin_to(Half::Servers).expect("kept");
        let mut server = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .spawn()
            .expect("cat");
        let servers = allowed(server.id());
        assert_eq!(servers, allowed(own));
        kept.switch_to(Half::Clients).expect("kept");
        let several = kept.processors.len() > 1;
        assert_eq!(servers != allowed(own), several);
        drop(kept);
        assert_eq!((allowed(own), allowed(server.id())), (all, servers));
        server.kill().expect("killed");
        server.wait().expect("gone");
    }

    #[test]
    fn time_spent_by_a_child_is_its_parents() {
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
        let of_both = processor_time(&[own]).expect("read") - before;
        child.kill().expect("killed");
        child.wait().expect("gone");
        assert!(
            spent >= Duration::from_millis(50) && of_both >= spent,
            "{spent:?} {of_both:?}"
        );
    }
}
