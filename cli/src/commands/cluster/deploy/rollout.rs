//! Brings the servers to the recorded state, without ever stopping two voters at once.
//!
//! The first server forms the cluster alone, and all others join it. A new cluster, a growing one
//! and a replaced machine therefore take the same path.

use std::collections::BTreeMap;

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use sha2::{Digest as _, Sha256};

use super::checks::ServerState;
use super::error::DeployError;
use super::node_env::{ATTACHMENTS, BACKUP_TO, LOCAL_BACKUPS, collect_variables, merge_variables};
use super::package::{DebianPackage, INSTALL};
use super::record::{Deployment, ServerRecord};
use super::ssh::RemoteScript;
use super::{CLIENT_PORT, attachments, waits};
use crate::commands::Context;
use crate::commands::cluster::fetch_status;
use crate::commands::cluster::nodes::create_join_token;
use crate::error::CliError;
use crate::output::{Output, pluralize};

const CONFIGURE: RemoteScript = RemoteScript {
    action: "start the node with these settings",
    text: include_str!("configure.sh"),
};
const DELETE_BACKUPS: RemoteScript = RemoteScript {
    action: "delete the local backups",
    text: r#"rm -r "$1""#,
};
const JOIN_TOKEN_MS: u64 = 3_600_000;

/// The step that makes a server a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// The server votes already.
    Keep,
    /// The server joins the cluster.
    Join {
        /// False if it continues an interrupted attempt.
        needs_new_id: bool,
        /// The voter that had its address; 0 = none.
        replaces: u64,
    },
}

/// Chooses a server's step. A server without data never gets the id of a member.
///
/// # Errors
/// Returns [`DeployError::FormerMember`] if the server's data belongs to no member.
pub fn choose_step(
    server: &ServerRecord,
    has_data: bool,
    members: &[api::Member],
) -> Result<MemberStep, DeployError> {
    let own = members.iter().find(|m| m.node_id == server.node_id);
    if has_data && own.is_some_and(|member| member.voter) {
        return Ok(MemberStep::Keep);
    }
    if has_data && own.is_none() && server.has_joined {
        return Err(DeployError::FormerMember(server.host.clone()));
    }

    let address = server.peer_address();
    let lost = members
        .iter()
        .find(|m| m.voter && m.peer_address == address);
    Ok(MemberStep::Join {
        needs_new_id: server.node_id == 0 || (!has_data && (server.has_joined || own.is_some())),
        replaces: lost.map_or(0, |member| member.node_id),
    })
}

/// Returns true if the cluster gives no join token for a node's id.
fn is_id_rejected(error: &CliError) -> bool {
    let CliError::Server(error) = error else {
        return false;
    };
    error.violations.iter().any(|one| one.field == "node_id")
}

/// The files for `/etc/meridian` on one server.
struct NodeFiles {
    node_env: String,
    archive: Vec<u8>,
    digest: String,
}

/// One run's changes to the servers. A server's index is its position in the record.
pub struct Rollout<'a> {
    output: &'a Output,
    deployment: &'a mut Deployment,
    states: Vec<ServerState>,
    package: Option<DebianPackage>,
    /// The outcome of the first attempt to start a node with this run's settings.
    did_first_start: Option<bool>,
}

impl<'a> Rollout<'a> {
    /// Prepares a rollout to servers that have passed the checks.
    pub fn new(
        output: &'a Output,
        deployment: &'a mut Deployment,
        states: Vec<ServerState>,
        package: Option<DebianPackage>,
    ) -> Self {
        Self {
            output,
            deployment,
            states,
            package,
            did_first_start: None,
        }
    }

    /// True if the first node did not start, so that no server has this run's settings.
    pub fn were_settings_rejected(&self) -> bool {
        self.did_first_start == Some(false)
    }

    /// Makes every server a healthy voter with the recorded settings.
    ///
    /// # Errors
    /// Stops at the first step that fails.
    pub async fn run(&mut self) -> Result<(), CliError> {
        if !self.deployment.record.is_formed {
            self.form_cluster().await?;
        }

        let members = self.fetch_members().await?;
        let mut voters = Vec::new();
        let mut joiners = Vec::new();
        for (index, server) in self.deployment.record.servers.iter().enumerate() {
            match choose_step(server, self.states[index].has_data, &members)? {
                MemberStep::Keep => voters.push(index),
                MemberStep::Join {
                    needs_new_id,
                    replaces,
                } => joiners.push((index, needs_new_id, replaces)),
            }
        }

        for &index in &voters {
            if !self.states[index].is_running {
                self.update_server(index, BTreeMap::new()).await?;
            }
        }

        // Voters need the new round trip before they promote a far node. But while a voter is lost,
        // a restart may cost the majority.
        if members.iter().filter(|member| member.voter).count() == voters.len() {
            self.update_voters(&voters).await?;
        }
        for &(index, needs_new_id, replaces) in &joiners {
            if needs_new_id {
                self.assign_id(index)?;
            }
            let mut joined = self.join_cluster(index, replaces, &voters, &members).await;
            // The record does not know if an operator has removed a node that never voted.
            if joined.as_ref().is_err_and(is_id_rejected) && !self.states[index].has_data {
                self.assign_id(index)?;
                joined = self.join_cluster(index, replaces, &voters, &members).await;
            }
            joined?;
        }

        let all: Vec<_> = (0..self.states.len()).collect();
        self.wait_for_votes(&all).await?;
        self.update_voters(&all).await?;
        self.wait_healthy(&all).await?;
        self.delete_replaced_backups().await
    }

    /// Deletes the backups on the servers' disks once a bucket has one. No node would expire them,
    /// so they would keep erased chats forever.
    async fn delete_replaced_backups(&self) -> Result<(), CliError> {
        let store = self.deployment.record.find_setting(BACKUP_TO);
        for (index, state) in self.states.iter().enumerate() {
            if !state.has_backups || store == Some(LOCAL_BACKUPS) {
                continue;
            }

            let has_bucket = store.is_some_and(|store| store.starts_with("s3://"));
            let step = if !has_bucket {
                format!("the backups in {LOCAL_BACKUPS} no longer expire; delete them yourself")
            } else if waits::wait_for_backup(&self.connect(&[index])?).await {
                state
                    .ssh
                    .run(&DELETE_BACKUPS, &[LOCAL_BACKUPS], b"")
                    .await?;
                "deleted the local backups, because the bucket has one now".to_owned()
            } else {
                "the bucket has no backup yet; run this again later, to delete the local ones"
                    .to_owned()
            };
            self.print_step(index, &step);
        }
        Ok(())
    }

    async fn form_cluster(&mut self) -> Result<(), CliError> {
        let started = self.states.iter().position(|state| state.has_data);
        let index = started.unwrap_or(0);
        if self.deployment.record.servers[index].node_id == 0 {
            self.assign_id(index)?;
        }
        self.update_server(index, BTreeMap::new()).await?;

        let cluster = self.connect(&[index])?.cluster.with_connect_retries();
        if fetch_status(&cluster).await?.value.members.is_empty() {
            let server = &self.deployment.record.servers[index];
            let member = api::Member {
                node_id: server.node_id,
                region_id: server.region.clone(),
                peer_address: server.peer_address(),
                voter: true,
                ..Default::default()
            };
            let request = api::InitializeClusterRequest {
                members: vec![member],
            };
            let call = cluster.call(request, AdminServiceClient::initialize_cluster);
            call.await?;
        }

        self.deployment.record.servers[index].has_joined = true;
        self.deployment.record.is_formed = true;
        self.deployment.save()
    }

    /// Asks the cluster for its members. Starts the nodes that have its data if none runs.
    async fn fetch_members(&mut self) -> Result<Vec<api::Member>, CliError> {
        let servers = &self.deployment.record.servers;
        let holders: Vec<_> = (0..servers.len())
            .filter(|&index| servers[index].has_joined && self.states[index].has_data)
            .collect();
        if holders.is_empty() {
            return Err(DeployError::DataLost.into());
        }

        if holders.iter().all(|&index| !self.states[index].is_running) {
            for &index in &holders {
                self.update_server(index, BTreeMap::new()).await?;
            }
        }

        let cluster = self.connect(&holders)?.cluster.with_connect_retries();
        Ok(fetch_status(&cluster).await?.value.members)
    }

    fn assign_id(&mut self, index: usize) -> Result<(), CliError> {
        let record = &mut self.deployment.record;
        record.last_node_id += 1;
        record.servers[index].node_id = record.last_node_id;
        record.servers[index].has_joined = false;
        self.deployment.save()
    }

    async fn join_cluster(
        &mut self,
        index: usize,
        replaces: u64,
        voters: &[usize],
        members: &[api::Member],
    ) -> Result<(), CliError> {
        let context = self.connect(voters)?;
        let server = &self.deployment.record.servers[index];
        for member in members {
            let is_stale = !member.voter && member.node_id != server.node_id;
            if is_stale && member.peer_address == server.peer_address() {
                let request = api::RemoveMemberRequest {
                    node_id: member.node_id,
                };
                let call = context.call(request, AdminServiceClient::remove_member);
                call.await?;
            }
        }

        let request = api::CreateJoinTokenRequest {
            node_id: server.node_id,
            replaces_node_id: replaces,
            ..Default::default()
        };
        let token = create_join_token(&context, request, JOIN_TOKEN_MS).await?;

        let hosts = self.list_hosts(voters).into_iter();
        let addresses: Vec<_> = hosts.map(|host| format!("{host}:{CLIENT_PORT}")).collect();
        let variables = BTreeMap::from([
            ("MERIDIAN_JOIN".to_owned(), addresses.join(",")),
            ("MERIDIAN_JOIN_TOKEN".to_owned(), token),
        ]);
        self.update_server(index, variables).await
    }

    /// Updates running voters one at a time, each while the cluster is healthy.
    async fn update_voters(&mut self, voters: &[usize]) -> Result<(), CliError> {
        for &index in voters {
            let files = self.build_files(index, BTreeMap::new())?;
            let is_current = self.find_missing_package(index).is_none()
                && self.is_running_with(index, &files)
                && self.find_new_store(index).is_none();
            if is_current {
                continue;
            }

            if voters.len() > 1 {
                self.wait_healthy(voters).await?;
            }
            self.update_server(index, BTreeMap::new()).await?;
        }
        Ok(())
    }

    /// Gives one server its package, its files and its attachment store, as far as it lacks them.
    async fn update_server(
        &mut self,
        index: usize,
        variables: BTreeMap<String, String>,
    ) -> Result<(), CliError> {
        self.install_package(index).await?;

        let ssh = self.states[index].ssh.clone();
        let Some(store) = self.find_new_store(index) else {
            return self.configure_node(index, variables).await;
        };

        let count = attachments::copy_attachments(&ssh, &store, 0).await?;
        let copied = pluralize(count, "attachment");
        self.print_step(index, &format!("copied {copied} to {store}"));
        self.configure_node(index, variables).await?;

        // Files may have arrived until the restart.
        attachments::copy_attachments(&ssh, &store, self.states[index].now_ms).await?;
        attachments::delete_local_store(&ssh).await?;
        self.states[index].has_attachments = false;
        Ok(())
    }

    async fn install_package(&mut self, index: usize) -> Result<(), CliError> {
        let Some(package) = self.find_missing_package(index) else {
            return Ok(());
        };
        let version = package.version.clone();
        let content = package.read_content()?;

        self.print_step(index, &format!("installing Meridian {version}"));
        self.states[index].ssh.run(&INSTALL, &[], &content).await?;
        self.states[index].version = version;
        Ok(())
    }

    async fn configure_node(
        &mut self,
        index: usize,
        variables: BTreeMap<String, String>,
    ) -> Result<(), CliError> {
        let files = self.build_files(index, variables)?;
        if self.is_running_with(index, &files) {
            return Ok(());
        }

        let record = &self.deployment.record;
        let names = record.settings.keys().map(String::as_str);
        let mut arguments = vec![record.id.as_str(), files.digest.as_str()];
        arguments.extend(
            names.filter(|n| n.starts_with("MERIDIAN_") && record.find_setting(n).is_some()),
        );

        let state = &self.states[index];
        let verb = if state.is_running {
            "restarting"
        } else {
            "starting"
        };
        let node_id = record.servers[index].node_id;
        self.print_step(index, &format!("{verb} node {node_id}"));
        let started = state.ssh.run(&CONFIGURE, &arguments, &files.archive).await;
        self.did_first_start.get_or_insert(started.is_ok());
        started?;

        let stamp = self.format_stamp(&files);
        let state = &mut self.states[index];
        state.stamp = stamp;
        state.node_env = files.node_env;
        state.is_running = true;
        state.has_data = true;
        Ok(())
    }

    fn build_files(
        &self,
        index: usize,
        mut variables: BTreeMap<String, String>,
    ) -> Result<NodeFiles, CliError> {
        let record = &self.deployment.record;
        let server = &record.servers[index];
        let state = &self.states[index];
        variables.extend(collect_variables(record, server, state.has_ipv6));
        let node_env = merge_variables(&state.node_env, &variables);

        let mut files = self.deployment.read_node_files(server)?;
        files.push(("node.env".to_owned(), node_env.clone().into_bytes()));
        let mut builder = tar::Builder::new(Vec::new());
        for (name, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o640);
            header.set_uid(0);
            header.set_gid(0);
            builder.append_data(&mut header, name, content.as_slice())?;
        }

        let archive = builder.into_inner()?;
        let digest = Sha256::digest(&archive);
        Ok(NodeFiles {
            node_env,
            archive,
            digest: digest.iter().map(|byte| format!("{byte:02x}")).collect(),
        })
    }

    fn format_stamp(&self, files: &NodeFiles) -> String {
        format!("{} {}", self.deployment.record.id, files.digest)
    }

    fn is_running_with(&self, index: usize, files: &NodeFiles) -> bool {
        let state = &self.states[index];
        state.is_running
            && state.node_env == files.node_env
            && state.stamp == self.format_stamp(files)
    }

    fn find_missing_package(&self, index: usize) -> Option<&DebianPackage> {
        let package = self.package.as_ref();
        package.filter(|package| package.is_needed_by(&self.states[index]))
    }

    /// Returns the S3 store to which the attachments on a server's disk must move.
    fn find_new_store(&self, index: usize) -> Option<String> {
        let store = self.deployment.record.find_setting(ATTACHMENTS)?;
        let must_move = self.states[index].has_attachments && store.starts_with("s3://");
        must_move.then(|| store.to_owned())
    }

    async fn wait_for_votes(&mut self, servers: &[usize]) -> Result<(), CliError> {
        let context = self.connect(servers)?;
        let records = &self.deployment.record.servers;
        if records.iter().any(|server| !server.has_joined) {
            self.output.print_note("waiting for the new nodes to vote");
        }

        waits::wait_for_voters(&context, records).await?;

        for server in &mut self.deployment.record.servers {
            server.has_joined = true;
        }
        self.deployment.save()
    }

    async fn wait_healthy(&self, servers: &[usize]) -> Result<(), CliError> {
        waits::wait_for_health(self.connect(servers)?).await
    }

    fn list_hosts(&self, servers: &[usize]) -> Vec<String> {
        let states = servers.iter().map(|&index| &self.states[index]);
        states.map(|state| state.ssh.host.clone()).collect()
    }

    fn connect(&self, servers: &[usize]) -> Result<Context, CliError> {
        self.deployment
            .connect(self.output, &self.list_hosts(servers))
    }

    fn print_step(&self, index: usize, step: &str) {
        let host = &self.states[index].ssh.host;
        self.output.print_note(&format!("{host}: {step}"));
    }
}
