//! `meridian agents invite`, `invited` and `uninvite`.

use clap::{Args, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;

use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id};
use crate::completers;
use crate::error::CliError;

/// Arguments of `meridian agents invite`.
#[derive(Debug, Args)]
pub struct InviteArgs {
    /// The agent's id or the supervisor's name
    #[arg(add = completers::agent_ids())]
    name: String,
    /// The address that gets this link and later ones; a change ends the person's sessions
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// The person's role; a new person is an agent by default
    #[arg(long, value_enum)]
    role: Option<InvitedRole>,
    #[command(flatten)]
    actor: ActorArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum InvitedRole {
    /// Answers chats
    Agent,
    /// Also manages agents and queues
    Supervisor,
}

/// Arguments of `meridian agents uninvite`.
#[derive(Debug, Args)]
pub struct UninviteArgs {
    /// The agent's id or the supervisor's name
    #[arg(add = completers::agent_ids())]
    name: String,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Prints a person's new link, and notes where it was emailed.
pub(super) async fn invite_person(context: &Context, args: InviteArgs) -> Result<(), CliError> {
    let role = match args.role {
        None => "",
        Some(InvitedRole::Agent) => "agent",
        Some(InvitedRole::Supervisor) => "supervisor",
    };
    let request = api::InvitePersonRequest {
        request_id: new_request_id(),
        name: args.name,
        email: args.email.unwrap_or_default(),
        role: role.to_owned(),
        actor: args.actor.name,
    };
    let call = context
        .cluster
        .call(request, AccountServiceClient::invite_person);
    let response = call.await?;

    let mut invited = response.value;
    if invited.link.starts_with('/') {
        invited
            .link
            .insert_str(0, response.endpoint.trim_end_matches('/'));
    }

    context.output.print_note(&describe_link(&invited));
    let format_link = || match invited.link.as_str() {
        "" => String::new(),
        link => format!("{link}\n"),
    };
    context.output.print_document(&invited, format_link)
}

fn describe_link(invited: &api::InvitePersonResponse) -> String {
    let api::Account {
        name, role, email, ..
    } = invited.account.clone().unwrap_or_default();

    let delivery = if invited.emailed {
        format!("An email takes it to {email}.")
    } else if email.is_empty() {
        "Send it to them yourself. With --email, they can ask for new links.".to_owned()
    } else {
        "No node sends email, so send it to them yourself.".to_owned()
    };
    format!("Invited the {role} '{name}'. The link works once, within a day.\n{delivery}")
}

/// Lists the people who sign in by link.
pub(super) async fn list_invited(context: &Context) -> Result<(), CliError> {
    let request = api::ListAccountsRequest {};
    let call = context.call(request, AccountServiceClient::list_accounts);

    context.output.print_list(&call.await?.accounts)
}

/// Ends a person's link and sessions.
pub(super) async fn uninvite_person(context: &Context, args: UninviteArgs) -> Result<(), CliError> {
    let request = api::DeleteAccountRequest {
        request_id: new_request_id(),
        name: args.name.clone(),
        actor: args.actor.name,
    };
    let call = context.call(request, AccountServiceClient::delete_account);
    call.await?;

    let note = format!("'{}' is signed out, and gets no more links.", args.name);
    context.output.print_note(&note);
    Ok(())
}
