//! Comparison systems from Debian packages, with three nodes each on the same disk.

pub mod etcd;
pub mod postgres;
pub mod rabbit;

use std::fs::File;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

/// Longest time for one of them to come up.
const PATIENCE: Duration = Duration::from_secs(90);
/// Between two looks whether it has.
const LOOK: Duration = Duration::from_millis(100);
/// Longest time for one of them to end; then it is killed.
const ENDS_WITHIN: Duration = Duration::from_secs(10);

/// A process with all that it starts, ended when dropped.
struct ProcessGroup {
    child: Child,
    /// Stop signal: SIGKILL, unless the process must stop its children itself.
    by: Signal,
}

impl ProcessGroup {
    fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    fn end(&self) -> rustix::io::Result<()> {
        let pid = self.pid().and_then(|pid| i32::try_from(pid).ok());
        match pid.and_then(Pid::from_raw) {
            Some(group) => kill_process_group(group, self.by),
            // It is gone and waited for.
            None => Ok(()),
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // Nothing can be done about what will not die.
        let _ = self.end();
        // Its directory is deleted next, and it would still write there. Nothing can be awaited
        // here.
        let began = Instant::now();
        while matches!(self.child.try_wait(), Ok(None)) && began.elapsed() < ENDS_WITHIN {
            std::thread::park_timeout(LOOK);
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
        .map(|child| ProcessGroup {
            child,
            by: Signal::KILL,
        })
        .with_context(|| {
            format!("{program}: is its Debian package installed? `make bench` does it")
        })
}

/// Runs something to its end.
async fn run(command: &mut Command) -> anyhow::Result<String> {
    let program = format!("{:?}", command.as_std());
    let done = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let done = done.await.with_context(|| program.clone())?;
    if !done.status.success() {
        let words = String::from_utf8_lossy(&done.stderr).into_owned();
        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        bail!("{program}: {}; {words} {said}", done.status);
    }
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

/// Retries until success or timeout.
async fn retry_until_ok<T>(
    what: &str,
    ask: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(error) if began.elapsed() > PATIENCE => {
                return Err(error.context(format!("timed out waiting for {what}")));
            }
            Err(_) => sleep(LOOK).await,
        }
    }
}

/// Ends processes at once, and waits until they are gone: what they keep is thrown away.
async fn kill(processes: &mut Vec<ProcessGroup>) -> anyhow::Result<()> {
    for mut process in processes.drain(..) {
        process.end()?;
        match timeout(ENDS_WITHIN, process.child.wait()).await {
            Ok(ended) => ended.map(|_| ())?,
            Err(_) => process.child.kill().await?,
        }
    }
    Ok(())
}
