//! Lists and confirms the sign-in addresses that are suspended when a supervisor loses access.
//!
//! Access ends first, and the question comes afterwards. `--yes` confirms no address, because the
//! supervisor may have entered one of their own.

use meridian_proto::livechat::v1 as api;

use super::accounts::{fetch_accounts, request_link};
use crate::commands::{Context, confirm, new_request_id};
use crate::error::CliError;
use crate::output::printable;

/// Lists the suspended addresses that `supervisor` entered. Offers to confirm them if `may_ask` is
/// set and there is a terminal.
///
/// # Errors
/// Fails only if a confirmation fails, because the supervisor's access has already ended.
pub(super) async fn report_addresses(
    context: &Context,
    supervisor: &str,
    actor: &str,
    may_ask: bool,
) -> Result<(), CliError> {
    let output = &context.output;
    let Ok(mut accounts) = fetch_accounts(context).await else {
        output.print_note("Check `meridian accounts list` for addresses that are now suspended.");
        return Ok(());
    };
    accounts.retain(|account| account.former_supervisor == supervisor);
    if accounts.is_empty() {
        return Ok(());
    }

    output.print_note(&describe_addresses(supervisor, &accounts));
    if may_ask && !output.quiet && confirm::offer("Confirm all of them now?")? {
        return send_links(context, accounts, actor).await;
    }
    Ok(())
}

fn describe_addresses(supervisor: &str, accounts: &[api::Account]) -> String {
    let mut text = format!(
        "\n'{supervisor}' gave these people their access, so they cannot sign in by link until you \
         confirm them:\n"
    );
    let mut command = "meridian accounts confirm".to_owned();
    for account in accounts {
        let address = match account.suspended_email.as_str() {
            "" => "no address".to_owned(),
            address => printable(address),
        };
        text += &format!("  {}: {address}\n", account.name);
        command += &format!(" {}", account.name);
    }

    format!("{text}Leave out anybody whose address may be the supervisor's own:\n  {command}")
}

/// Confirms the suspended addresses of the named people.
///
/// # Errors
/// Fails before any change if one of them is not suspended.
pub(super) async fn confirm_addresses(
    context: &Context,
    names: &[String],
    actor: &str,
) -> Result<(), CliError> {
    let mut accounts = fetch_accounts(context).await?;
    accounts
        .retain(|account| names.contains(&account.name) && !account.former_supervisor.is_empty());

    for name in names {
        if accounts.iter().all(|account| account.name != *name) {
            return Err(CliError::NotFound(format!(
                "'{name}' is not suspended, so nobody was confirmed; see `meridian accounts list`"
            )));
        }
    }
    send_links(context, accounts, actor).await
}

/// Gives each person a link to their suspended address, which confirms it.
async fn send_links(
    context: &Context,
    accounts: Vec<api::Account>,
    actor: &str,
) -> Result<(), CliError> {
    let mut links = Vec::new();
    for account in accounts {
        let request = api::CreateSignInLinkRequest {
            request_id: new_request_id(),
            name: account.name,
            email: account.suspended_email,
            role: String::new(),
            actor: actor.to_owned(),
        };
        links.push(request_link(context, request).await?);
    }

    let describe = || links.iter().map(describe_confirmation).collect();
    context.output.print_document(&links, describe)
}

fn describe_confirmation(created: &api::CreateSignInLinkResponse) -> String {
    let api::Account { name, email, .. } = created.account.clone().unwrap_or_default();
    if created.emailed {
        let address = printable(&email);
        return format!("Confirmed {name}. An email takes a new link to {address}.\n");
    }

    let link = &created.link;
    format!("Confirmed {name}. Send them this link yourself: {link}\n")
}
