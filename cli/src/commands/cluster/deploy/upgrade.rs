//! Moves a cluster to the build in a package: a newer one, an older one, or one of equal version.
//!
//! A server keeps its installed build until its node restarts on the staged one. A node that
//! crashes or is down meanwhile therefore still has the build that its data needs.

use std::path::Path;

use futures::future::{join_all, try_join_all};
use meridian_proto::livechat::v1 as api;

use super::checks::ServerState;
use super::error::DeployError;
use super::package::{DebianPackage, INSTALL};
use super::record::Deployment;
use super::ssh::{RemoteScript, SshTarget};
use super::waits;
use crate::commands::Context;
use crate::commands::cluster::barrier::{close_log, flush_nodes, needs_barrier, reopen_log};
use crate::commands::cluster::fetch_status;
use crate::error::CliError;
use crate::output::Output;

const STAGE: RemoteScript = RemoteScript {
    action: "unpack the package",
    text: include_str!("stage.sh"),
};
const CHECK_DATA: RemoteScript = RemoteScript {
    action: "use the stored data with this package, so no node was stopped",
    text: "/usr/lib/meridian/staged/usr/bin/meridian-node check-data \
           --data-dir /var/lib/meridian/data",
};
const SWITCH: RemoteScript = RemoteScript {
    action: "start the package's build, so the node keeps its previous one",
    text: include_str!("switch.sh"),
};

/// A server that has unpacked the package.
struct StagedServer {
    ssh: SshTarget,
    package_rules: String,
    installed_rules: String,
    is_running: bool,
    /// True if the node runs the package's build.
    is_switched: bool,
}

impl StagedServer {
    async fn stage(
        state: &ServerState,
        content: &[u8],
        sockets: &Path,
    ) -> Result<Self, DeployError> {
        // Handshakes would lengthen the pause, so all scripts share one connection.
        let ssh = SshTarget {
            socket: Some(sockets.join("%C")),
            ..state.ssh.clone()
        };
        let printed = ssh.run(&STAGE, &[], content).await?;

        // A login script may print lines of its own first.
        let mut words = printed.split_whitespace().rev();
        Ok(Self {
            is_switched: words.next() == Some("same"),
            installed_rules: words.next().unwrap_or_default().to_owned(),
            package_rules: words.next().unwrap_or_default().to_owned(),
            is_running: state.is_running,
            ssh,
        })
    }

    fn has_other_rules(&self) -> bool {
        self.installed_rules != self.package_rules
    }

    async fn switch(&mut self, output: &Output) -> Result<(), DeployError> {
        let host = &self.ssh.host;
        output.print_note(&format!("{host}: restarting on the package's build"));

        let switched = self.ssh.run(&SWITCH, &[], b"").await;
        self.is_switched = switched.is_ok();
        self.is_running = switched.is_ok();
        switched.map(drop)
    }
}

/// Gives the package to all servers that have data and another package.
///
/// # Errors
/// Returns [`DeployError::Unfinished`] if only servers that are down still lack it.
pub async fn upgrade_servers(
    output: &Output,
    deployment: &Deployment,
    states: &mut [ServerState],
    package: &DebianPackage,
) -> Result<(), CliError> {
    let mut unfinished = deployment.record.list_hosts();
    unfinished.retain(|host| states.iter().all(|state| state.ssh.host != *host));

    output.print_note(&format!("unpacking Meridian {}", package.version));
    let content = package.read_content()?;
    // A socket's path holds about 100 bytes, which a directory in the TMPDIR of macOS exceeds.
    let sockets = tempfile::tempdir_in("/tmp")?;
    let holders = states
        .iter()
        .filter(|state| state.has_data && !state.version.is_empty());
    let staging = holders.map(|state| StagedServer::stage(state, &content, sockets.path()));
    let servers = try_join_all(staging).await?;

    let mut upgrade = Upgrade {
        output,
        deployment,
        servers,
    };
    let is_live = upgrade.servers.iter().any(|server| server.is_running);
    if is_live {
        upgrade.switch_nodes().await?;
    } else if upgrade.servers.iter().any(StagedServer::has_other_rules) {
        // Only the installed build may be able to start on the data.
        return Err(DeployError::NoMajority.into());
    } else {
        upgrade.check_data().await?;
    }

    for server in upgrade.servers {
        let host = server.ssh.host.clone();
        if is_live && !server.is_switched {
            unfinished.push(host);
            continue;
        }

        output.print_note(&format!("{host}: installing Meridian {}", package.version));
        server.ssh.run(&INSTALL, &["staged"], b"").await?;
        if let Some(state) = states.iter_mut().find(|state| state.ssh.host == host) {
            state.version.clone_from(&package.version);
            state.is_running = server.is_running;
        }
    }

    if !unfinished.is_empty() {
        return Err(DeployError::Unfinished(unfinished.join(", ")).into());
    }
    Ok(())
}

/// The restarts of one run.
struct Upgrade<'a> {
    output: &'a Output,
    deployment: &'a Deployment,
    servers: Vec<StagedServer>,
}

impl Upgrade<'_> {
    async fn switch_nodes(&mut self) -> Result<(), CliError> {
        let rules = self.servers[0].package_rules.clone();
        let context = self.connect_running()?;
        let status = fetch_status(&context.cluster).await?.value;
        if status.next_rules.is_empty() {
            flush_nodes(&context.cluster, &rules).await;
            self.check_data().await?;
        }

        if needs_barrier(&status, &rules) {
            self.switch_together(&context, &status, &rules).await?;
        }

        let is_alone = status.members.len() == 1;
        for server in self.servers.iter_mut().filter(|s| !s.is_switched) {
            // A node that missed the barrier rebuilds from its peers.
            let is_behind = !is_alone && server.has_other_rules();
            if (is_behind || !server.is_running)
                && let Err(error) = server.switch(self.output).await
            {
                self.output.print_note(&error.to_string());
            }
        }

        for index in 0..self.servers.len() {
            if self.servers[index].is_switched || !self.servers[index].is_running {
                continue;
            }

            if self.count_running() < status.members.len() {
                waits::wait_for_rules(self.connect_running()?, &rules).await?;
            } else if !is_alone {
                waits::wait_for_health(self.connect_running()?).await?;
            }
            self.servers[index].switch(self.output).await?;
        }
        waits::wait_for_rules(self.connect_running()?, &rules).await
    }

    /// Closes the log, and restarts the running nodes at once. Reopens it if that fails.
    async fn switch_together(
        &mut self,
        context: &Context,
        status: &api::GetClusterStatusResponse,
        rules: &str,
    ) -> Result<(), CliError> {
        let voters = status.members.iter().filter(|member| member.voter).count();
        if self.count_running() <= voters / 2 {
            return Err(DeployError::NoMajority.into());
        }

        self.output.print_note(
            "the package has other rules, so messages pause while all nodes restart; \
             if this is interrupted, run the command again at once",
        );
        if let Err(error) = self.switch_at_barrier(context, rules, voters).await {
            if reopen_log(&context.cluster).await.is_err() {
                self.output.print_note(
                    "messages may still be paused; run the command with the previous package",
                );
            }
            return Err(error);
        }
        waits::wait_for_rules(self.connect_running()?, rules).await
    }

    async fn switch_at_barrier(
        &mut self,
        context: &Context,
        rules: &str,
        voters: usize,
    ) -> Result<(), CliError> {
        close_log(&context.cluster, rules).await?;
        // Data may have been stored since the first check.
        self.check_data().await?;

        let output = self.output;
        let pending = self
            .servers
            .iter_mut()
            .filter(|server| server.is_running && !server.is_switched);
        let results = join_all(pending.map(|server| server.switch(output))).await;
        for error in results.into_iter().filter_map(Result::err) {
            output.print_note(&error.to_string());
        }

        if self.count_running() <= voters / 2 {
            return Err(DeployError::NotStarted.into());
        }
        Ok(())
    }

    async fn check_data(&self) -> Result<(), DeployError> {
        let pending = self.servers.iter().filter(|server| !server.is_switched);
        try_join_all(pending.map(|server| server.ssh.run(&CHECK_DATA, &[], b""))).await?;
        Ok(())
    }

    fn count_running(&self) -> usize {
        self.servers.iter().filter(|s| s.is_running).count()
    }

    fn connect_running(&self) -> Result<Context, CliError> {
        let running = self.servers.iter().filter(|server| server.is_running);
        let hosts: Vec<_> = running.map(|server| server.ssh.host.clone()).collect();
        self.deployment.connect(self.output, &hosts)
    }
}
