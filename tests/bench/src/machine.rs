//! What is measured on.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde::Serialize;

/// So often the disk is synced.
const SYNCS: usize = 300;
/// What processor time is told in, whatever the kernel's own clock does (`USER_HZ`).
const TICK_MS: u64 = 10;
/// What Linux calls a file system that is in memory (`TMPFS_MAGIC`).
const TMPFS: i64 = 0x0102_1994;

/// The machine, as the figures depend on it.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    /// Processors.
    pub processors: usize,
    /// Memory, in MiB.
    pub memory_mib: u64,
    /// The kernel.
    pub kernel: String,
    /// Half of the syncs of a few hundred bytes took no longer, in µs.
    pub sync_p50_us: u64,
    /// Ninety-nine in a hundred.
    pub sync_p99_us: u64,
}

impl Machine {
    /// Looks at it, and at the disk that `dir` is on.
    ///
    /// # Errors
    /// `dir` is in memory, or cannot be written.
    pub fn look(dir: &Path) -> anyhow::Result<Self> {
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
            .map(|_| sync(&mut file))
            .collect::<Result<_, _>>()?;
        took.sort_unstable();
        Ok(Self {
            processors: std::thread::available_parallelism()?.get(),
            memory_mib: told("/proc/meminfo", "MemTotal")? / 1_024,
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?
                .trim()
                .to_owned(),
            sync_p50_us: took[SYNCS / 2],
            sync_p99_us: took[SYNCS * 99 / 100],
        })
    }
}

/// Writes a little and has it on disk, in µs.
fn sync(file: &mut File) -> std::io::Result<u64> {
    let began = Instant::now();
    file.write_all(&[7; 256])?;
    file.sync_data()?;
    Ok(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX))
}

impl std::fmt::Display for Machine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} processors, {} MiB, Linux {}; a sync to disk takes {} us (half), {} us (99 of 100)",
            self.processors, self.memory_mib, self.kernel, self.sync_p50_us, self.sync_p99_us
        )
    }
}

/// One half of the processors. A machine with one has the same in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// For what is measured.
    Servers,
    /// For those who ask it.
    Clients,
}

/// This process keeps to one half of the processors, and so does for good what it starts meanwhile.
/// It has all again when this is dropped.
pub struct Kept {
    /// What it was allowed before, by number.
    processors: Vec<usize>,
}

impl Kept {
    /// Keeps to this half.
    ///
    /// # Errors
    /// The system does not allow it.
    pub fn to(half: Half) -> anyhow::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status")?;
        let mut lines = status.lines();
        let allowed = lines.find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let processors = listed(allowed.context("/proc/self/status: no Cpus_allowed_list")?)?;
        let kept = Self { processors };
        kept.change(half)?;
        Ok(kept)
    }

    /// Keeps to the other half from now on.
    ///
    /// # Errors
    /// The system does not allow it.
    pub fn change(&self, half: Half) -> anyhow::Result<()> {
        let (servers, clients) = self.processors.split_at(self.processors.len() / 2);
        keep_to(match half {
            Half::Servers if !servers.is_empty() => servers,
            _ => clients,
        })
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        // It was allowed before.
        let _ = keep_to(&self.processors);
    }
}

/// The processors of a list as Linux writes it, such as `0-3,8`.
fn listed(list: &str) -> anyhow::Result<Vec<usize>> {
    let mut processors = Vec::new();
    for run in list.trim().split(',') {
        let (first, last) = run.split_once('-').unwrap_or((run, run));
        processors.extend(first.parse::<usize>()?..=last.parse()?);
    }
    Ok(processors)
}

fn keep_to(processors: &[usize]) -> anyhow::Result<()> {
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
    Ok(told(&format!("/proc/{pid}/status"), "VmRSS")? as f64 / 1_024.0)
}

/// The number that stands behind a name and a colon in a file of the system's.
///
/// # Errors
/// There is no such file, or none in it.
pub fn told(path: &str, name: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(path).with_context(|| path.to_owned())?;
    let mut lines = text.lines();
    let number = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    number
        .and_then(|n| n.split_whitespace().next()?.parse().ok())
        .with_context(|| format!("{path}: no {name}"))
}

/// Time that processors spent on these processes and on all that they started, those that have
/// ended left out.
///
/// # Errors
/// What the system says of processes cannot be read.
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
        assert_eq!(listed("\t2-4,8\n").expect("a list"), [2, 3, 4, 8]);
        assert!(listed("").is_err());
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
        let kept = Kept::to(Half::Servers).expect("kept");
        let mut server = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .spawn()
            .expect("cat");
        let servers = allowed(server.id());
        assert_eq!(servers, allowed(own));
        kept.change(Half::Clients).expect("kept");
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
