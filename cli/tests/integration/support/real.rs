//! Runs a real node process, for tests that need more than a mock.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use meridian_local_cluster::{NodeChild, NodeFlags, STEADY_FLAGS, free_ports};
use tempfile::{NamedTempFile, TempDir};

/// Returns the path of the node binary, next to the CLI binary. Cargo does not build it for this
/// package.
pub fn node_binary() -> PathBuf {
    let binary = PathBuf::from(env!("CARGO_BIN_EXE_meridian")).with_file_name("meridian-node");
    assert!(
        binary.is_file(),
        "{} is missing: run `make build` first, as `make test` does",
        binary.display()
    );
    binary
}

/// Returns the command of a node that takes no pause of a busy machine for a failure.
pub fn steady_node_command() -> Command {
    let mut command = Command::new(node_binary());
    command.args(STEADY_FLAGS);
    command
}

/// A node process, killed when dropped.
pub struct RealNode {
    /// The running program, and its log.
    pub process: NodeChild,
    /// Address for clients.
    pub client: SocketAddr,
    /// Address for peers.
    pub peer: SocketAddr,
    _data: Option<TempDir>,
    _log: NamedTempFile,
}

impl RealNode {
    /// Starts node 1 in region `eu-west`, without a cluster.
    pub fn start() -> Self {
        Self::start_as(1, "eu-west")
    }

    /// Starts a node with this id and region.
    pub fn start_as(id: u64, region: &str) -> Self {
        Self::start_fresh(Command::new(node_binary()), id, region)
    }

    /// Starts a node with [`steady_node_command`].
    pub fn start_steady(id: u64, region: &str) -> Self {
        Self::start_fresh(steady_node_command(), id, region)
    }

    fn start_fresh(command: Command, id: u64, region: &str) -> Self {
        let data = tempfile::tempdir().unwrap();
        let ports = free_ports(2).unwrap();
        let mut started =
            Self::start_command(command, id, region, data.path(), (ports[0], ports[1]));
        started._data = Some(data);
        started
    }

    /// Starts a node on a data directory that the caller owns.
    pub fn start_on(id: u64, region: &str, data: &Path) -> Self {
        let ports = free_ports(2).unwrap();
        let command = Command::new(node_binary());
        Self::start_command(command, id, region, data, (ports[0], ports[1]))
    }

    /// Starts a node from a command that has further flags or variables.
    pub fn start_command(
        mut command: Command,
        id: u64,
        region: &str,
        data: &Path,
        (client, peer): (SocketAddr, SocketAddr),
    ) -> Self {
        let flags = NodeFlags {
            id,
            region,
            data,
            client,
            peer,
        };
        command.args(flags.to_arguments());

        let log = NamedTempFile::new().unwrap();
        let process = NodeChild::spawn(&mut command, log.path()).unwrap();
        Self {
            process,
            client,
            peer,
            _data: None,
            _log: log,
        }
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Returns the client endpoint.
    pub fn url(&self) -> String {
        format!("http://{}", self.client)
    }
}
