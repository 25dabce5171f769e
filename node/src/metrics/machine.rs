//! What the node's disk, process and clock are like: read when scraped.

use std::sync::Arc;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

use super::{ReadOf, counter, gauge};
use crate::driver::Driver;
use crate::storage::Figures;

/// Of a hash, so many bits are told: a figure of Prometheus is exact up to 53.
const HASH_BITS: u32 = 48;

/// Registers them.
pub(super) fn observe(meter: &Meter, driver: &Arc<Driver>) {
    storage(meter, driver);
    process(meter, driver);
    compared(meter, driver);
}

fn storage(meter: &Meter, driver: &Arc<Driver>) {
    type Parts = &'static [(&'static str, fn(&Figures) -> u64)];
    let sizes: Parts = &[
        ("log", |f| f.log_bytes),
        ("tables", |f| f.table_bytes),
        ("memory", |f| f.memory_bytes),
    ];
    let about = (
        "meridian.storage.size",
        "By",
        "What the database takes: its write-ahead log, its tables, and what it keeps in memory until that is written out.",
    );
    gauge(meter, driver, about, move |d, tell| {
        let Some(figures) = d.group().ok().and_then(|g| g.storage()) else {
            return;
        };
        for (part, figure) in sizes {
            tell(figure(&figures) as f64, &[KeyValue::new("part", *part)]);
        }
    });
    let about = (
        "meridian.storage.compaction_pending",
        "By",
        "What the database has yet to rewrite to keep its tables in order.",
    );
    gauge(meter, driver, about, |d, tell| {
        if let Some(figures) = d.group().ok().and_then(|g| g.storage()) {
            tell(figures.compaction_bytes as f64, &[]);
        }
    });
    let stalls: Parts = &[("delay", |f| f.delays), ("stop", |f| f.stops)];
    let about = (
        "meridian.storage.stalls",
        "{stall}",
        "Times the database slowed writes down or stopped them, because it could not keep up.",
    );
    counter(meter, driver, about, move |d, tell| {
        let Some(figures) = d.group().ok().and_then(|g| g.storage()) else {
            return;
        };
        for (kind, figure) in stalls {
            tell(figure(&figures) as f64, &[KeyValue::new("kind", *kind)]);
        }
    });
    let about = (
        "meridian.storage.sync_limit",
        "s",
        "The slowest sync that the times in force allow (--slowest-sync-ms).",
    );
    gauge(meter, driver, about, |d, tell| {
        if let Ok(raft) = d.group() {
            tell(raft.timing().slowest_sync().as_secs_f64(), &[]);
        }
    });
    let disk: [ReadOf<rustix::fs::StatVfs, u64>; 2] = [
        (
            (
                "meridian.storage.disk_free",
                "By",
                "What is free on the disk that the data directory is on.",
            ),
            |disk| disk.f_bavail * disk.f_frsize,
        ),
        (
            ("meridian.storage.disk_size", "By", "What that disk holds."),
            |disk| disk.f_blocks * disk.f_frsize,
        ),
    ];
    for (about, figure) in disk {
        gauge(meter, driver, about, move |d, tell| {
            let Ok(raft) = d.group() else { return };
            if let Some(disk) = raft.disk() {
                tell(figure(&disk) as f64, &[]);
            }
        });
    }
}

/// By the names that OpenTelemetry gives them.
fn process(meter: &Meter, driver: &Arc<Driver>) {
    let about = (
        "process.cpu.time",
        "s",
        "Time that processors spent on this process.",
    );
    counter(meter, driver, about, |_, tell| {
        let spent = clock_gettime(ClockId::ProcessCPUTime);
        let spent = Duration::new(spent.tv_sec as u64, spent.tv_nsec as u32);
        tell(spent.as_secs_f64(), &[]);
    });
    let about = (
        "process.memory.usage",
        "By",
        "Memory that this process holds.",
    );
    gauge(meter, driver, about, |_, tell| {
        // Only Linux tells; elsewhere the figure is left out.
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"));
        let kib = line.and_then(|l| l.split_whitespace().next()?.parse::<f64>().ok());
        if let Some(kib) = kib {
            tell(kib * 1024.0, &[]);
        }
    });
    let about = (
        "process.unix.file_descriptor.count",
        "{file_descriptor}",
        "Files and connections that this process has open.",
    );
    gauge(meter, driver, about, |_, tell| {
        if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
            tell(open.count() as f64, &[]);
        }
    });
    let about = ("process.uptime", "s", "Since this process started.");
    let began = Instant::now();
    gauge(meter, driver, about, move |_, tell| {
        tell(began.elapsed().as_secs_f64(), &[]);
    });
}

/// What is compared between nodes.
fn compared(meter: &Meter, driver: &Arc<Driver>) {
    let about = (
        "meridian.clock",
        "s",
        "This node's clock when it was asked, since 1970. Nodes whose clocks are right tell what the clock of who asks says.",
    );
    gauge(meter, driver, about, |d, tell| {
        tell(d.wall_clock() as f64 / 1e3, &[]);
    });
    let about = (
        "meridian.time.ahead",
        "s",
        "How far the cluster's time is ahead of the clocks of a majority of the voters; negative if it is behind. Left out \
         while these are not known.",
    );
    gauge(meter, driver, about, |d, tell| {
        if let Some(ahead) = d.time_ahead() {
            tell(ahead as f64 / 1e3, &[]);
        }
    });
    let about = (
        "meridian.state.hash",
        "",
        "Hash of the replicated state as it was when that minute of the hour ended, by the time of the log: the same on every \
         replica. Left out until a minute has ended since the node started.",
    );
    gauge(meter, driver, about, |d, tell| {
        if let Some(sum) = d.progress().borrow().sum {
            // In one figure with its minute, so that nobody compares two moments.
            let minute = KeyValue::new("minute", sum.minute.rem_euclid(60));
            tell((sum.hash >> (u64::BITS - HASH_BITS)) as f64, &[minute]);
        }
    });
}
