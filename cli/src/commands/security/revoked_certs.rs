//! `meridian certs revoke` and `meridian certs revoked`, which need the cluster.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::access_service_client::AccessServiceClient;

use super::suspended;
use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id};
use crate::error::CliError;

/// Arguments of `meridian certs revoke`.
#[derive(Debug, Args)]
pub struct RevokeCertsArgs {
    /// Name of the person or service, as in the audit log
    name: String,
    /// Revoke your own name, except for the new certificate that you use now
    #[arg(long)]
    keep_own: bool,
    /// Do not offer to confirm suspended addresses; this confirms none
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Revokes a name's certificates, and prints the access that may remain.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn revoke_certificates(
    context: &Context,
    revoke: RevokeCertsArgs,
) -> Result<(), CliError> {
    let name = revoke.name;
    let request = api::RevokeCertificatesRequest {
        request_id: new_request_id(),
        name: name.clone(),
        keep_own: revoke.keep_own,
        actor: revoke.actor.name.clone(),
    };
    let answer = context.call(request, AccessServiceClient::revoke_certificates);
    let response = answer.await?;

    let describe = || describe_revocation(&name, &response);
    context.output.print_document(&response, describe)?;
    suspended::report_addresses(context, &name, &revoke.actor.name, !revoke.yes).await
}

/// Prints the names whose certificates were revoked.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn list_revocations(context: &Context) -> Result<(), CliError> {
    let request = api::ListRevokedCertificatesRequest {};
    let answer = context.call(request, AccessServiceClient::list_revoked_certificates);
    let revoked = answer.await?.revoked;
    context.output.print_list(&revoked)
}

fn describe_revocation(name: &str, response: &api::RevokeCertificatesResponse) -> String {
    let mut text = format!(
        "Revoked the certificates and sessions of '{name}'. A newly issued certificate works.\n\
         The cluster has no list of certificates, so check the spelling of the name.\n"
    );
    for node in &response.missing_nodes {
        text += &format!("Node {node} did not answer. It accepts them until it catches up.\n");
    }

    for key in &response.api_key_ids {
        text += &format!("A key for or from them still works: meridian keys delete {key}\n");
    }
    for node in &response.join_token_node_ids {
        text += &format!("They made a join token for node {node}. It works until it expires.\n");
    }
    for person in &response.account_names {
        text += &format!(
            "They gave '{person}' a link, which no longer works. If they may have used it or set \
             the address: meridian accounts delete {person}\n"
        );
    }

    text += &describe_untraced(response);
    text += "A thief can act under any name, so check every key: meridian keys list\n\
             Look for other changes that they made: meridian audit list\n\
             If the CA's key was stolen too, as `meridian deploy` keeps it beside the certificate,\n\
             the thief can issue new certificates. See docs/operate/runbooks/stolen-laptop.md.\n";
    text
}

/// Lists the keys, join tokens and links that a thief may have made with a deleted key.
fn describe_untraced(response: &api::RevokeCertificatesResponse) -> String {
    let mut lines = String::new();
    for key in &response.untraced_api_key_ids {
        lines += &format!("  the key '{key}'\n");
    }
    for node in &response.untraced_join_token_node_ids {
        lines += &format!("  the join token for node {node}\n");
    }
    for person in &response.untraced_account_names {
        lines += &format!("  the link of '{person}'\n");
    }

    if lines.is_empty() {
        return lines;
    }
    format!(
        "These may come from a key that they have deleted, or from a colleague. They still work.\n\
         End any that nobody knows with `meridian keys delete` or `meridian accounts delete`:\n\
         {lines}"
    )
}
