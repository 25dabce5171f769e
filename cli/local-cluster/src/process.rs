//! The operating system process of one node.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Interval between checks for an exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The flags that every local node needs.
#[derive(Clone, Copy, Debug)]
pub struct NodeFlags<'a> {
    /// The node id.
    pub id: u64,
    /// The node's region.
    pub region: &'a str,
    /// The data directory.
    pub data: &'a Path,
    /// The address for clients.
    pub client: SocketAddr,
    /// The address for peers.
    pub peer: SocketAddr,
}

impl NodeFlags<'_> {
    /// Returns the flags as command-line arguments.
    pub fn to_arguments(self) -> Vec<String> {
        let flags = [
            ("--node-id", self.id.to_string()),
            ("--region", self.region.to_owned()),
            ("--data-dir", self.data.display().to_string()),
            ("--listen", self.client.to_string()),
            ("--peer-listen", self.peer.to_string()),
        ];
        flags
            .into_iter()
            .flat_map(|(flag, value)| [flag.to_owned(), value])
            .collect()
    }
}

/// A node's process, which logs to a file. Dropping it kills the process.
pub struct NodeChild {
    child: Child,
    log: PathBuf,
}

impl NodeChild {
    /// Runs the command, and appends its standard error to `log`.
    ///
    /// # Errors
    /// The log cannot be opened, or the program cannot be run.
    pub fn spawn(command: &mut Command, log: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(file)
            .spawn()?;

        Ok(Self {
            child,
            log: log.to_owned(),
        })
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the process with SIGKILL, and blocks until it has exited.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub fn kill(&mut self) -> io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// Kills the process with SIGKILL, and lets other tasks run until it has exited.
    ///
    /// # Errors
    /// The signal cannot be sent.
    pub async fn kill_async(&mut self) -> io::Result<()> {
        self.child.kill()?;
        self.wait_exit().await.map(drop)
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Waits until the process exits.
    ///
    /// # Errors
    /// The status cannot be read.
    pub async fn wait_exit(&mut self) -> io::Result<ExitStatus> {
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
        }
    }

    /// Returns the log, with the lines of earlier processes.
    pub fn read_log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for NodeChild {
    fn drop(&mut self) {
        // Nothing can be done about a process that does not die.
        let _ = self.kill();
    }
}

/// Sends a signal to a process.
///
/// # Errors
/// There is no such process.
pub fn send_signal(pid: u32, signal: Signal) -> io::Result<()> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let pid = pid.ok_or(io::ErrorKind::InvalidInput)?;
    Ok(kill_process(pid, signal)?)
}

/// Returns the last lines of a log file.
pub fn read_log_tail(log: &Path, count: usize) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.trim_end().lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}
