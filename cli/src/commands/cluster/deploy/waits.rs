//! Waits for votes, for a healthy cluster, and for public certificates.

use std::time::{Duration, Instant};

use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;

use super::error::DeployError;
use super::record::{DeploymentRecord, ServerRecord, format_endpoints};
use super::ssh::{RemoteScript, SshTarget};
use crate::client::ClusterClient;
use crate::commands::Context;
use crate::commands::cluster::barrier::should_serve;
use crate::commands::cluster::nodes::find_unready;
use crate::commands::cluster::{collect_status, failure_reason, fetch_all_statuses, fetch_status};
use crate::credentials::CredentialArgs;
use crate::error::CliError;
use crate::output::Output;

const READ_CERTIFICATE_LOG: RemoteScript = RemoteScript {
    action: "read the log",
    text: "journalctl --unit meridian-node --output cat --lines 1000 |
  grep -iE 'acme|certificate' | tail -n 3",
};
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Longest wait for a healthy cluster, or for a certificate.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Longest wait for new nodes, which first receive all data.
const JOIN_TIMEOUT: Duration = Duration::from_secs(600);
/// Longest time for one attempt within a wait.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until all `servers` are voters.
///
/// # Errors
/// Returns [`DeployError::TimedOut`].
pub async fn wait_for_voters(context: &Context, servers: &[ServerRecord]) -> Result<(), CliError> {
    let check = async || check_votes(context, servers).await;
    let waited = poll_until_ok(JOIN_TIMEOUT, check).await;
    waited.map_err(|why| to_timeout("the new nodes", &why).into())
}

/// Waits until the cluster reports no problem.
///
/// # Errors
/// Returns [`DeployError::TimedOut`].
pub async fn wait_for_health(mut context: Context) -> Result<(), CliError> {
    context.cluster = context.cluster.with_max_timeout(ATTEMPT_TIMEOUT);

    let waited = poll_until_ok(SETTLE_TIMEOUT, async || check_health(&context).await).await;
    waited.map_err(|why| to_timeout("a healthy cluster", &why).into())
}

/// Waits until the node's store has a complete backup. Returns false if that takes too long.
pub async fn wait_for_backup(context: &Context) -> bool {
    let check = async || {
        let request = api::DiagnoseRequest {};
        let response = context.cluster.call(request, AdminServiceClient::diagnose);
        match response.await?.value.backup_age {
            Some(_) => Ok(()),
            None => Err(CliError::Failed("there is no backup yet".to_owned())),
        }
    };
    poll_until_ok(SETTLE_TIMEOUT, check).await.is_ok()
}

/// Waits until the log is open under `rules`, and the context's sound nodes are ready.
///
/// # Errors
/// Returns [`DeployError::TimedOut`].
pub async fn wait_for_rules(mut context: Context, rules: &str) -> Result<(), CliError> {
    context.cluster = context.cluster.with_max_timeout(ATTEMPT_TIMEOUT);

    let waited = poll_until_ok(SETTLE_TIMEOUT, async || check_rules(&context, rules).await).await;
    waited.map_err(|why| to_timeout("the restarted nodes", &why).into())
}

/// Waits until every server presents a certificate that this computer trusts, as a browser would.
///
/// # Errors
/// Returns [`DeployError::NoCertificate`] with the end of the node's log.
pub async fn wait_for_certificates(
    output: &Output,
    record: &DeploymentRecord,
) -> Result<(), CliError> {
    for host in record.list_hosts() {
        output.print_note(&format!("{host}: checking the public certificate"));
        let endpoints = format_endpoints(std::slice::from_ref(&host));
        let anonymous = CredentialArgs::default();
        let context = Context {
            cluster: ClusterClient::new(&endpoints, &anonymous, ATTEMPT_TIMEOUT, false)?,
            output: output.clone(),
        };
        let check = async || check_ready(&context).await;
        let Err(error) = poll_until_ok(SETTLE_TIMEOUT, check).await else {
            continue;
        };

        let ssh = SshTarget {
            user: record.ssh_user.clone(),
            host: host.clone(),
            socket: None,
        };
        let log = ssh.run(&READ_CERTIFICATE_LOG, &[], b"").await;
        return Err(CliError::from(DeployError::NoCertificate {
            host,
            why: failure_reason(&error),
            log: log.unwrap_or_default(),
        }));
    }
    Ok(())
}

async fn check_ready(context: &Context) -> Result<(), CliError> {
    match find_unready(context).await? {
        Some(problem) => Err(CliError::Failed(problem)),
        None => Ok(()),
    }
}

async fn check_rules(context: &Context, rules: &str) -> Result<(), CliError> {
    let status = fetch_status(&context.cluster).await?.value;
    if status.rules != rules || !status.next_rules.is_empty() {
        let why = "messages are paused; to go back, give --package the previous package";
        return Err(CliError::Failed(why.to_owned()));
    }

    for (endpoint, answer) in fetch_all_statuses(&context.cluster).await {
        let status = answer?.value;
        if !status.not_ready.is_empty() && should_serve(&status) {
            let why = format!("{endpoint} is not ready: {}", status.not_ready);
            return Err(CliError::Failed(why));
        }
    }
    Ok(())
}

async fn check_health(context: &Context) -> Result<(), CliError> {
    let report = collect_status(context).await?;
    if !report.is_healthy() {
        return Err(CliError::Failed(report.problems().join("; ")));
    }
    Ok(())
}

async fn check_votes(context: &Context, servers: &[ServerRecord]) -> Result<(), CliError> {
    let members = fetch_status(&context.cluster).await?.value.members;
    for server in servers {
        if !members
            .iter()
            .any(|m| m.voter && m.node_id == server.node_id)
        {
            let host = &server.host;
            return Err(CliError::Failed(format!("{host} is not a voter")));
        }
    }
    Ok(())
}

/// Repeats a check until it passes. Returns its last error after `limit`.
pub(crate) async fn poll_until_ok(
    limit: Duration,
    check: impl AsyncFn() -> Result<(), CliError>,
) -> Result<(), CliError> {
    let began = Instant::now();
    loop {
        let result = check().await;
        if result.is_ok() || began.elapsed() > limit {
            return result;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn to_timeout(goal: &'static str, error: &CliError) -> DeployError {
    DeployError::TimedOut {
        goal,
        why: error.to_string(),
    }
}
