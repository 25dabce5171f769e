//! `meridian accounts`: gives the staff sign-in links, and shows and ends their sessions.

use clap::{Args, Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::account_service_client::AccountServiceClient;

use super::suspended;
use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id};
use crate::completers;
use crate::error::CliError;

/// Subcommands of `meridian accounts`.
#[derive(Debug, Subcommand)]
pub enum AccountsCommand {
    /// Give a person a one-time link that signs them in at the desk
    ///
    /// The link works once, within a day. The person then stays signed in for 30 days, unless
    /// they are away for four. A new link replaces the previous one.
    Link(CreateLinkArgs),
    /// Set the name that colleagues and visitors see for a supervisor
    ///
    /// It applies to sign-ins by link and by key. A supervisor who is also an agent goes by the
    /// agent's name. An identity provider sets the name at each sign-in.
    SetName(SetNameArgs),
    /// List the people who sign in by link
    List,
    /// End a person's link and the sessions from links, and forget their address
    ///
    /// The addresses that a supervisor entered for others are suspended. The command lists them
    /// afterwards, for you to confirm.
    Delete(DeleteAccountArgs),
    /// Confirm suspended addresses, and send a new link to each
    ///
    /// Check each address in `meridian accounts list` first. Its owner can sign in as that person.
    Confirm(ConfirmAddressesArgs),
    /// List the browsers in which people are signed in
    Sessions(ListSessionsArgs),
    /// Sign one browser out, on every node
    EndSession(EndSessionArgs),
}

/// Arguments of `meridian accounts link`.
#[derive(Debug, Args)]
pub struct CreateLinkArgs {
    /// The agent's id or the supervisor's name
    #[arg(add = completers::agent_ids())]
    name: String,
    /// The address that gets this link and later ones; a change ends the person's sessions
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// The person's role; a new person is an agent by default
    #[arg(long, value_enum)]
    role: Option<AccountRoleArg>,
    #[command(flatten)]
    actor: ActorArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum AccountRoleArg {
    /// Answers chats
    Agent,
    /// Also manages agents and queues
    Supervisor,
}

/// Arguments of `meridian accounts set-name`.
#[derive(Debug, Args)]
pub struct SetNameArgs {
    /// The name under which the supervisor signs in
    name: String,
    /// The name to show, such as "Maria Silva"; empty to remove it
    display_name: String,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian accounts delete`.
#[derive(Debug, Args)]
pub struct DeleteAccountArgs {
    /// The agent's id or the supervisor's name
    #[arg(add = completers::agent_ids())]
    name: String,
    /// Do not offer to confirm suspended addresses; this confirms none
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian accounts confirm`.
#[derive(Debug, Args)]
pub struct ConfirmAddressesArgs {
    /// The agents' ids
    #[arg(value_name = "NAME", required = true, add = completers::agent_ids())]
    names: Vec<String>,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian accounts sessions`.
#[derive(Debug, Args)]
pub struct ListSessionsArgs {
    /// The person's name; everybody by default
    #[arg(add = completers::agent_ids())]
    name: Option<String>,
}

/// Arguments of `meridian accounts end-session`.
#[derive(Debug, Args)]
pub struct EndSessionArgs {
    /// The person's name
    #[arg(add = completers::agent_ids())]
    name: String,
    /// The session's id, from `meridian accounts sessions`
    session: String,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn run(context: &Context, command: AccountsCommand) -> Result<(), CliError> {
    match command {
        AccountsCommand::Link(args) => create_link(context, args).await,
        AccountsCommand::SetName(args) => set_display_name(context, args).await,
        AccountsCommand::List => context.output.print_list(&fetch_accounts(context).await?),
        AccountsCommand::Delete(args) => delete_account(context, args).await,
        AccountsCommand::Confirm(args) => {
            suspended::confirm_addresses(context, &args.names, &args.actor.name).await
        }
        AccountsCommand::Sessions(args) => list_sessions(context, args).await,
        AccountsCommand::EndSession(args) => end_session(context, args).await,
    }
}

/// Prints a person's new link, and notes where it was emailed.
async fn create_link(context: &Context, args: CreateLinkArgs) -> Result<(), CliError> {
    let role = match args.role {
        None => "",
        Some(AccountRoleArg::Agent) => "agent",
        Some(AccountRoleArg::Supervisor) => "supervisor",
    };
    let request = api::CreateSignInLinkRequest {
        request_id: new_request_id(),
        name: args.name.clone(),
        email: args.email.unwrap_or_default(),
        role: role.to_owned(),
        actor: args.actor.name.clone(),
    };
    let created = request_link(context, request).await?;

    context.output.print_note(&describe_link(&created));
    let format_link = || match created.link.as_str() {
        "" => String::new(),
        link => format!("{link}\n"),
    };
    context.output.print_document(&created, format_link)?;

    // The person may have been a supervisor until now.
    if role == "agent" {
        suspended::report_addresses(context, &args.name, &args.actor.name, false).await?;
    }
    Ok(())
}

/// Creates a link. Completes it with the node's address if the node has no public URL.
pub(super) async fn request_link(
    context: &Context,
    request: api::CreateSignInLinkRequest,
) -> Result<api::CreateSignInLinkResponse, CliError> {
    let call = context
        .cluster
        .call(request, AccountServiceClient::create_sign_in_link);
    let response = call.await?;

    let mut created = response.value;
    if created.link.starts_with('/') {
        created
            .link
            .insert_str(0, response.endpoint.trim_end_matches('/'));
    }
    Ok(created)
}

fn describe_link(created: &api::CreateSignInLinkResponse) -> String {
    let api::Account {
        name, role, email, ..
    } = created.account.clone().unwrap_or_default();

    let delivery = if created.emailed {
        format!("An email takes it to {email}.")
    } else if email.is_empty() {
        "Send it to them yourself. With --email, they can ask for new links.".to_owned()
    } else {
        "No node sends email, so send it to them yourself.".to_owned()
    };
    format!("Created a link for the {role} '{name}'. It works once, within a day.\n{delivery}")
}

/// Fetches the people who sign in by link.
pub(super) async fn fetch_accounts(context: &Context) -> Result<Vec<api::Account>, CliError> {
    let request = api::ListAccountsRequest {};
    let call = context.call(request, AccountServiceClient::list_accounts);
    Ok(call.await?.accounts)
}

/// Sets a supervisor's display name.
async fn set_display_name(context: &Context, args: SetNameArgs) -> Result<(), CliError> {
    let request = api::SetDisplayNameRequest {
        request_id: new_request_id(),
        name: args.name.clone(),
        display_name: args.display_name,
        actor: args.actor.name,
    };
    let call = context.call(request, AccountServiceClient::set_display_name);
    call.await?;

    let note = format!("The display name of '{}' is set.", args.name);
    context.output.print_note(&note);
    Ok(())
}

/// Ends a person's link and sessions.
async fn delete_account(context: &Context, args: DeleteAccountArgs) -> Result<(), CliError> {
    let request = api::DeleteAccountRequest {
        request_id: new_request_id(),
        name: args.name.clone(),
        actor: args.actor.name.clone(),
    };
    let call = context.call(request, AccountServiceClient::delete_account);
    call.await?;

    let note = format!("'{}' is signed out, and gets no more links.", args.name);
    context.output.print_note(&note);
    suspended::report_addresses(context, &args.name, &args.actor.name, !args.yes).await
}

/// Lists the sessions of one person, or of everybody.
async fn list_sessions(context: &Context, args: ListSessionsArgs) -> Result<(), CliError> {
    let request = api::ListSessionsRequest {
        everybody: args.name.is_none(),
        name: args.name.unwrap_or_default(),
    };
    let call = context.call(request, AccountServiceClient::list_sessions);

    context.output.print_list(&call.await?.sessions)
}

/// Ends one session.
async fn end_session(context: &Context, args: EndSessionArgs) -> Result<(), CliError> {
    let request = api::EndSessionRequest {
        request_id: new_request_id(),
        name: args.name.clone(),
        session_id: args.session,
        actor: args.actor.name,
    };
    let call = context.call(request, AccountServiceClient::end_session);
    call.await?;

    let note = format!("That browser of '{}' is signed out.", args.name);
    context.output.print_note(&note);
    Ok(())
}
