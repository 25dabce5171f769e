//! The processes of the reference system, etcd. Its members use the same disk as the nodes.

pub mod etcd;

use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

/// Timeout for a system to start.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval between checks for readiness or exit.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time allowed for a process to exit before it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A process and its descendants, stopped on drop.
struct ProcessGroup {
    child: Child,
}

impl ProcessGroup {
    fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    fn send_kill(&self) -> rustix::io::Result<()> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok());
        match pid.and_then(Pid::from_raw) {
            Some(group) => kill_process_group(group, Signal::KILL),
            // The process has already been reaped.
            None => Ok(()),
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // A destructor cannot handle a failed kill.
        let _ = self.send_kill();
        // Wait for the exit, so that the process does not write while its directory is deleted.
        // This blocks because `drop` cannot await.
        let began = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) && began.elapsed() < EXIT_TIMEOUT {
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }
}

/// Starts a process in its own group, with output redirected to `log`.
fn spawn(command: &mut Command, log: &Path) -> anyhow::Result<ProcessGroup> {
    let file = File::create(log).with_context(|| log.display().to_string())?;
    let program = command.as_std().get_program().display().to_string();
    command
        .stdin(Stdio::null())
        .stdout(file.try_clone()?)
        .stderr(file)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map(|child| ProcessGroup { child })
        .with_context(|| {
            format!("{program}: is its Debian package installed? `make bench` installs it")
        })
}

/// Runs a command to completion and returns its standard output.
async fn run(command: &mut Command) -> anyhow::Result<String> {
    let program = format!("{:?}", command.as_std());
    let done = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let done = done.await.with_context(|| program.clone())?;
    if !done.status.success() {
        let errors = String::from_utf8_lossy(&done.stderr).into_owned();
        let printed = String::from_utf8_lossy(&done.stdout).into_owned();
        bail!("{program}: {}; {errors} {printed}", done.status);
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// Retries until success or timeout.
async fn retry_until_ok<T>(
    what: &str,
    attempt: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Ok(answer) => return Ok(answer),
            Err(error) if began.elapsed() > START_TIMEOUT => {
                return Err(error.context(format!("timed out waiting for {what}")));
            }
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Kills the processes and waits for them to exit. Their data is discarded.
async fn kill(processes: &mut Vec<ProcessGroup>) -> anyhow::Result<()> {
    for mut process in processes.drain(..) {
        process.send_kill()?;
        match timeout(EXIT_TIMEOUT, process.child.wait()).await {
            Ok(ended) => ended.map(|_| ())?,
            Err(_) => process.child.kill().await?,
        }
    }
    Ok(())
}
