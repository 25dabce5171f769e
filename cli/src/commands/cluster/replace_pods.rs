//! `meridian cluster replace-pods`: the hooks of the Helm chart.
//!
//! The chart's StatefulSets never replace a pod, because they cannot coordinate across regions.
//! Before Helm changes anything, `--check` tries the new image on each node's machine and data.
//! Afterwards, the command observes the pods and takes one step, until all are up to date.
//!
//! It stores no progress. So a repeated run continues, and an evicted pod is just another state.

mod error;
mod kubernetes;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use futures::future::try_join_all;
use meridian_tls::identity::node_name;

use self::error::PodsError;
use self::kubernetes::{Kubernetes, PodName};
use self::step::{NodeState, UpgradeStep, choose_step, find_newest_status};
use super::barrier::{close_log, flush_nodes, needs_barrier, reopen_log};
use super::{failure_reason, fetch_status, is_access_denied};
use crate::client::ClusterClient;
use crate::credentials::CredentialArgs;
use crate::error::CliError;
use crate::output::Output;
use crate::time::parse_millis;

const CLIENT_PORT: u16 = 7001;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Longest wait for one node's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest wait for the barrier, which includes a flush of every node.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(30);

/// Arguments of `meridian cluster replace-pods`.
#[derive(Debug, Args)]
pub struct ReplacePodsArgs {
    /// Names of all pods of the release
    #[arg(value_name = "POD", required = true)]
    pods: Vec<PodName>,
    /// Image of the new pods
    #[arg(long)]
    image: String,
    /// Name of the cluster
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Secret with an operator's tls.crt, tls.key and ca.crt
    #[arg(long, value_name = "NAME")]
    secret: String,
    /// Directory at which that secret is mounted
    #[arg(long, value_name = "DIRECTORY")]
    secret_dir: PathBuf,
    /// Longest time for one step
    #[arg(long, value_name = "DURATION", value_parser = parse_millis)]
    step_timeout: u64,
    /// Replace nothing; only check that each node can pull the image and keep its data
    #[arg(long)]
    check: bool,
}

/// Runs the command.
///
/// # Errors
/// Names the step that failed, and its cure.
pub async fn run(output: &Output, args: &ReplacePodsArgs) -> Result<(), CliError> {
    let step_timeout = Duration::from_millis(args.step_timeout);
    let mut release = Release {
        output,
        args,
        step_timeout,
        kubernetes: Kubernetes::connect(step_timeout)?,
        rules: None,
        revisions: BTreeMap::new(),
    };

    if args.check {
        release.check_upgrade().await
    } else {
        release.replace_outdated().await
    }
}

/// The pods of one Helm release.
struct Release<'a> {
    output: &'a Output,
    args: &'a ReplacePodsArgs,
    step_timeout: Duration,
    kubernetes: Kubernetes,
    /// The rules id of the new image, once it is known.
    rules: Option<String>,
    /// The revision that each pod must reach, by node id.
    revisions: BTreeMap<u64, String>,
}

impl Release<'_> {
    async fn check_upgrade(&mut self) -> Result<(), CliError> {
        let began = Instant::now();
        while let Some(why) = self.try_check().await? {
            if began.elapsed() > self.step_timeout {
                let secret = self.args.secret.clone();
                return Err(PodsError::NotChecked { why, secret }.into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        self.output.print_note("the check of the pods has passed");
        Ok(())
    }

    /// Checks the nodes that are up. Returns the reason if the check must be repeated.
    async fn try_check(&mut self) -> Result<Option<String>, CliError> {
        let nodes = self.observe_nodes().await?;
        if let Some(silent) = nodes.iter().find(|node| node.is_unreachable()) {
            return Ok(Some(silent.describe_problem()));
        }
        let Some(status) = find_newest_status(&nodes) else {
            return Ok(None);
        };
        let Some(rules) = self.find_rules(&nodes).await? else {
            return Ok(Some("a pod stopped during the check".to_owned()));
        };

        if status.next_rules.is_empty() && !status.rules.is_empty() {
            if needs_barrier(status, &rules) && !step::has_majority(status, nodes.iter()) {
                return Err(PodsError::VotersElsewhere { rules }.into());
            }
            if let Some(node) = nodes.iter().find(|node| node.is_serving()) {
                flush_nodes(&self.connect(node)?, &rules).await;
            }
        }
        self.check_data(&nodes).await?;
        Ok(None)
    }

    async fn replace_outdated(&mut self) -> Result<(), CliError> {
        let mut step_began = Instant::now();
        let mut printed = String::new();
        let mut has_committed = false;
        loop {
            let nodes = self.observe_nodes().await?;
            self.check_revisions(&nodes)?;
            let rules = self.find_rules(&nodes).await?;

            let reason = match choose_step(&nodes, rules.as_deref()) {
                UpgradeStep::Finish => break,
                UpgradeStep::Fail(reason) => return Err(PodsError::NotStarted(reason).into()),
                UpgradeStep::Wait(reason) => Some(reason),
                UpgradeStep::CloseLog { rules } => {
                    let failure = self.commit_barrier(&nodes, &rules).await;
                    // Earlier waits must not end the job between the barrier and the restarts.
                    if failure.is_none() && !has_committed {
                        has_committed = true;
                        step_began = Instant::now();
                    }
                    failure
                }
                UpgradeStep::Switch(ids) => {
                    self.switch_nodes(&nodes, &ids).await?;
                    step_began = Instant::now();
                    None
                }
                UpgradeStep::Replace(ids) => {
                    self.replace_nodes(&nodes, &ids).await?;
                    step_began = Instant::now();
                    None
                }
            };

            if step_began.elapsed() > self.step_timeout {
                return Err(PodsError::TimedOut(reason.unwrap_or(printed)).into());
            }
            if let Some(reason) = reason {
                if reason != printed {
                    self.output.print_note(&format!("waiting: {reason}"));
                    printed = reason;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }

        self.output.print_note("all pods are up to date");
        Ok(())
    }

    /// Closes the log through the most up-to-date node. Returns the reason if that failed.
    async fn commit_barrier(&self, nodes: &[NodeState], rules: &str) -> Option<String> {
        let note = format!("messages pause until most voters run rules {rules}");
        self.output.print_note(&note);

        let closed = match self.connect_newest(nodes) {
            Ok(cluster) => close_log(&cluster, rules).await,
            Err(error) => Err(error),
        };
        let error = closed.err()?;
        Some(format!("the barrier is not committed: {error}"))
    }

    async fn switch_nodes(&self, nodes: &[NodeState], ids: &[u64]) -> Result<(), CliError> {
        // Data may have been stored between the first check and the barrier.
        if let Err(error) = self.check_data(nodes).await {
            self.cancel_upgrade().await;
            return Err(error.into());
        }

        let image = self.args.image.as_str();
        let mut pods = nodes.iter().filter_map(|node| node.pod.as_ref());
        let mut has_switched = pods.any(|pod| pod.is_switched);
        for node in nodes.iter().filter(|node| ids.contains(&node.name.node_id)) {
            let note = format!("{}: restarting on {image}", node.name);
            self.output.print_note(&note);

            // An admission policy may accept the image for the check, but not for the node.
            if let Err(error) = self.kubernetes.switch_image(&node.name, image).await {
                if !has_switched {
                    self.cancel_upgrade().await;
                }
                return Err(error.into());
            }
            has_switched = true;
        }
        Ok(())
    }

    /// Reopens the log for the previous build. Prints a note if that fails.
    async fn cancel_upgrade(&self) {
        if self.reopen_through_newest().await.is_err() {
            self.output.print_note("messages may still be paused");
        }
    }

    async fn reopen_through_newest(&self) -> Result<(), CliError> {
        // The failed step may have outlasted the pod that committed the barrier.
        let nodes = self.observe_nodes().await?;
        reopen_log(&self.connect_newest(&nodes)?).await
    }

    async fn replace_nodes(&self, nodes: &[NodeState], ids: &[u64]) -> Result<(), CliError> {
        for node in nodes.iter().filter(|node| ids.contains(&node.name.node_id)) {
            if let Some(pod) = &node.pod {
                self.output.print_note(&format!("{}: replacing", node.name));
                self.kubernetes.delete_pod(&node.name, pod).await?;
            }
        }
        Ok(())
    }

    /// Runs the new image's check beside each node that is up on another image.
    async fn check_data(&self, nodes: &[NodeState]) -> Result<(), PodsError> {
        let image = self.args.image.as_str();
        let checks = nodes.iter().filter_map(|node| {
            let pod = node.pod.as_ref()?;
            let is_needed = node.status.is_ok() && !node.has_image;
            is_needed.then_some(async move {
                let note = format!("{}: checking its data with {image}", node.name);
                self.output.print_note(&note);

                let args = ["check-data", "--data-dir", pod.data_dir.as_str()];
                self.kubernetes
                    .run_beside(&node.name, pod, image, &args)
                    .await
            })
        });
        try_join_all(checks).await.map(drop)
    }

    /// Returns the rules id of the new image, if a node is up. This program may be another build.
    async fn find_rules(&mut self, nodes: &[NodeState]) -> Result<Option<String>, PodsError> {
        let image = self.args.image.as_str();
        let mut up = nodes
            .iter()
            .filter_map(|node| Some((&node.name, node.pod.as_ref()?, node.status.as_ref().ok()?)));

        // A switched pod may still run its previous image.
        let mut unswitched = up.clone().filter(|(_, pod, _)| !pod.is_switched);
        if let Some((_, _, status)) = unswitched.find(|(_, pod, _)| pod.image == image) {
            self.rules = Some(status.node_rules.clone());
        } else if self.rules.is_none()
            && let Some((name, pod, _)) = up.next()
        {
            let printed = self.kubernetes.run_beside(name, pod, image, &["rules"]);
            self.rules = printed.await?.filter(|rules| !rules.is_empty());
        }
        Ok(self.rules.clone())
    }

    /// Fails if a later upgrade has changed a StatefulSet, because its image may be another.
    fn check_revisions(&mut self, nodes: &[NodeState]) -> Result<(), PodsError> {
        for node in nodes {
            let Some(revision) = &node.revision else {
                continue;
            };
            let first = self.revisions.entry(node.name.node_id);
            if first.or_insert_with(|| revision.clone()).as_str() != revision.as_str() {
                return Err(PodsError::Superseded);
            }
        }
        Ok(())
    }

    async fn observe_nodes(&self) -> Result<Vec<NodeState>, CliError> {
        try_join_all(self.args.pods.iter().map(|name| self.observe_node(name))).await
    }

    async fn observe_node(&self, name: &PodName) -> Result<NodeState, CliError> {
        let revision = self.kubernetes.fetch_revision(name).await?;
        let pod = self.kubernetes.fetch_pod(name).await?;
        let mut node = NodeState {
            name: name.clone(),
            revision,
            has_image: pod.as_ref().is_some_and(|pod| pod.image == self.args.image),
            pod,
            status: Err("its node does not run".to_owned()),
        };
        if !node.pod.as_ref().is_some_and(|pod| pod.is_running) {
            return Ok(node);
        }

        let cluster = self.connect(&node)?.with_max_timeout(STATUS_TIMEOUT);
        node.status = match fetch_status(&cluster).await {
            Ok(response) => Ok(response.value),
            Err(error) if is_access_denied(&error) => {
                return Err(self.reject_secret(&error.to_string()).into());
            }
            Err(error) => Err(format!("it does not answer: {}", failure_reason(&error))),
        };
        Ok(node)
    }

    fn connect_newest(&self, nodes: &[NodeState]) -> Result<ClusterClient, CliError> {
        let id = find_newest_status(nodes).map(|status| status.node_id);
        match nodes.iter().find(|node| Some(node.name.node_id) == id) {
            Some(node) => self.connect(node),
            None => Err(PodsError::TimedOut("no node answers".to_owned()).into()),
        }
    }

    /// Connects to a pod's address, because its DNS name may still lead to its predecessor.
    fn connect(&self, node: &NodeState) -> Result<ClusterClient, CliError> {
        let directory = &self.args.secret_dir;
        for file in ["tls.crt", "tls.key", "ca.crt"] {
            if !directory.join(file).exists() {
                let why = format!("it does not exist, or lacks {file}");
                return Err(self.reject_secret(&why).into());
            }
        }

        let server_name = node_name(&self.args.cluster, node.name.node_id)
            .map_err(|error| CliError::Usage(error.to_string()))?;
        let credentials = CredentialArgs {
            ca: Some(directory.join("ca.crt")),
            cert: Some(directory.join("tls.crt")),
            key: Some(directory.join("tls.key")),
            server_name: Some(server_name.to_str().into_owned()),
            ..CredentialArgs::default()
        };
        let address = node.pod.as_ref().and_then(|pod| pod.address);
        let urls: Vec<String> = address
            .iter()
            .map(|ip| format!("https://{}", SocketAddr::new(*ip, CLIENT_PORT)))
            .collect();

        let cluster = ClusterClient::new(&urls, &credentials, BARRIER_TIMEOUT, false)?;
        Ok(cluster.without_notes())
    }

    fn reject_secret(&self, why: &str) -> PodsError {
        PodsError::Secret {
            name: self.args.secret.clone(),
            why: why.to_owned(),
        }
    }
}
