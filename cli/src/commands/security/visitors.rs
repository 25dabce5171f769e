//! `meridian visitors`: exports and erases personal data, and blocks visitors.

mod blocks;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_blob_store::BackupStore;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::privacy_service_client::PrivacyServiceClient;
use meridian_proto::time::ToMillis as _;
use tonic::Code;

use crate::args::ActorArgs;
use crate::client::ClusterClient;
use crate::commands::Context;
use crate::commands::confirm::{confirm_preview, require_terminal};
use crate::error::{CliError, ServerError};
use crate::output::{Output, Painter, encode_json, pluralize};
use crate::render::render_losses;
use crate::time::rfc3339;

/// Minimum timeout of an export or erasure by address, for which a node reads its whole history.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3_600);
const NOTHING_FOUND: &str =
    "No chat was found: the visitor is unknown, or their chats are already erased.";

/// Subcommands of `meridian visitors`.
#[derive(Debug, Subcommand)]
pub enum VisitorsCommand {
    /// Print a visitor's contact, chats, messages and internal notes as JSON
    Export(VisitorSelection),
    /// Erase a visitor's chats, and print the date by which no copy is left
    Erase(EraseVisitorArgs),
    /// Block the visitor of a chat for a time, and close their open chats
    ///
    /// The block of an anonymous visitor also covers other anonymous visitors at their network
    /// address.
    Block(blocks::BlockArgs),
    /// List active blocks
    Blocks(blocks::ListBlocksArgs),
    /// End a block early
    Unblock(blocks::UnblockArgs),
}

/// The chats to export or erase.
#[derive(Debug, Args)]
pub struct VisitorSelection {
    /// Contact id, such as widget.shop:42
    #[arg(required_unless_present_any = ["chat", "email"], conflicts_with_all = ["chat", "email"])]
    visitor: Option<String>,
    /// Select the chats with this address, all chats of a contact who has verified it, and its
    /// emails in the chats of others
    #[arg(long, value_name = "ADDRESS", conflicts_with = "chat")]
    email: Option<String>,
    /// Select only this chat, such as that of an anonymous visitor
    #[arg(long, value_name = "ID")]
    chat: Option<String>,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian visitors erase`.
#[derive(Debug, Args)]
pub struct EraseVisitorArgs {
    #[command(flatten)]
    selection: VisitorSelection,
    /// Update the list of erased chats beside the manual backups in this directory or
    /// s3://BUCKET/PREFIX; nodes update that of --backup-to by themselves
    #[arg(long, value_name = "LOCATION")]
    backups: Vec<PathBuf>,
    /// Count what would be erased, and erase nothing
    #[arg(long)]
    dry_run: bool,
    /// Erase at once, without the count and the confirmation prompt
    #[arg(long)]
    yes: bool,
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster or a backup store fails.
pub async fn run(context: &Context, command: VisitorsCommand) -> Result<(), CliError> {
    match command {
        VisitorsCommand::Export(selection) => export_visitor(context, selection).await,
        VisitorsCommand::Erase(args) => erase_visitor(context, args).await,
        VisitorsCommand::Block(args) => blocks::block_visitor(context, args).await,
        VisitorsCommand::Blocks(args) => blocks::list_blocks(context, args).await,
        VisitorsCommand::Unblock(args) => blocks::unblock_visitor(context, args).await,
    }
}

async fn export_visitor(context: &Context, selection: VisitorSelection) -> Result<(), CliError> {
    let request = api::ExportVisitorRequest {
        visitor_id: selection.visitor.unwrap_or_default(),
        email: selection.email.unwrap_or_default(),
        chat_id: selection.chat.unwrap_or_default(),
        actor: selection.actor.name,
    };
    let cluster = choose_client(context, &request.email);
    let call = cluster.open_stream(request, PrivacyServiceClient::export_visitor);
    let mut answer = call.await?;
    let failed = |status| CliError::Server(Box::new(ServerError::new(&status, &answer.endpoint)));
    let mut chats: Vec<api::ExportedChat> = Vec::new();
    while let Some(part) = answer.value.message().await.map_err(failed)? {
        let is_continuation = part.chat.is_none() && part.ignored_emails.is_empty();
        match chats.last_mut().filter(|_| is_continuation) {
            Some(chat) => {
                chat.messages.extend(part.messages);
                chat.notes.extend(part.notes);
            }
            None => chats.push(part),
        }
    }

    let json = encode_json(&chats, true)?;
    context.output.print_document(&chats, || json)
}

async fn erase_visitor(context: &Context, args: EraseVisitorArgs) -> Result<(), CliError> {
    let request = api::EraseVisitorRequest {
        visitor_id: args.selection.visitor.unwrap_or_default(),
        email: args.selection.email.unwrap_or_default(),
        chat_id: args.selection.chat.unwrap_or_default(),
        actor: args.selection.actor.name,
    };
    let mut stores = Vec::new();
    for location in &args.backups {
        let store = BackupStore::new(location)?;
        // Reject a mistyped location before anything is erased.
        store.list().await?;
        stores.push(store);
    }

    let cluster = choose_client(context, &request.email);
    if args.dry_run {
        let call = cluster.call(request, PrivacyServiceClient::preview_erasure);
        let preview = call.await?.value;
        let output = &context.output;
        return output.print_document(&preview, || {
            format_preview(&preview, output.paint) + "Nothing was erased (dry run).\n"
        });
    }
    if !args.yes {
        confirm_erasure(&cluster, &request, &context.output).await?;
    }
    let call = cluster.call(request, PrivacyServiceClient::erase_visitor);
    let erased = call.await?.value;

    context
        .output
        .print_document(&erased, || format_erasure(&erased))?;
    for store in &stores {
        update_erased_list(context, store, &erased.chat_ids).await?;
    }
    if !stores.is_empty() {
        context
            .output
            .print_note("The list of erased chats beside the backups is up to date.");
    } else if !erased.chat_ids.is_empty() {
        context.output.print_note(
            "Scheduled backups learn of this at once. For a location of manual backups, repeat \
             with --backups LOCATION, or a restore from there brings the chats back.",
        );
    }
    if !erased.redacted_chat_ids.is_empty() {
        context.output.print_note(
            "A location of manual backups learns of the emails in the chats of others with its \
             next `meridian backup create`.",
        );
    }
    Ok(())
}

/// Shows what an erasure selects, and asks.
async fn confirm_erasure(
    cluster: &ClusterClient,
    request: &api::EraseVisitorRequest,
    output: &Output,
) -> Result<(), CliError> {
    let what = match (request.chat_id.as_str(), request.email.as_str()) {
        ("", "") => format!("all chats of visitor '{}'", request.visitor_id),
        ("", email) => format!("all chats and emails of {email}"),
        (chat, _) => format!("chat '{chat}'"),
    };
    let question = format!("Erase {what} permanently?");
    if !request.email.is_empty() {
        require_terminal(&question)?;
        output.print_note("Counting reads the whole history. --yes erases without the count.");
    }

    let call = cluster.call(request.clone(), PrivacyServiceClient::preview_erasure);
    let preview = match call.await {
        Ok(preview) => format_preview(&preview.value, output.paint_err),
        Err(CliError::Server(error))
            if matches!(error.code, Code::InvalidArgument | Code::NotFound) =>
        {
            return Err(CliError::Server(error));
        }
        // A slow node or a damaged archive file must not hold up the erasure.
        Err(failure) => format!("The chats could not be counted: {failure}\n"),
    };
    confirm_preview(&preview, &question)
}

fn format_preview(preview: &api::PreviewErasureResponse, paint: Painter) -> String {
    if preview.losses.is_empty() {
        return format!("{NOTHING_FOUND}\n");
    }
    render_losses(&preview.losses, paint)
}

/// Returns a client that waits long enough for a search by address, if there is one.
fn choose_client(context: &Context, email: &str) -> ClusterClient {
    if email.is_empty() {
        return context.cluster.clone();
    }
    context.cluster.with_min_timeout(SEARCH_TIMEOUT)
}

fn format_erasure(erased: &api::EraseVisitorResponse) -> String {
    let mut parts = Vec::new();
    if !erased.chat_ids.is_empty() {
        parts.push(pluralize(erased.chat_ids.len(), "chat"));
    }
    if !erased.redacted_chat_ids.is_empty() {
        let chats = pluralize(erased.redacted_chat_ids.len(), "chat");
        parts.push(format!("their emails and address in {chats} of others"));
    }
    if erased.ignored_email_count > 0 {
        let lines = pluralize(erased.ignored_email_count as usize, "line");
        parts.push(format!("{lines} of ignored email"));
    }

    if parts.is_empty() {
        return NOTHING_FOUND.to_owned();
    }
    format!(
        "Erased {}.\nNo running node keeps a copy after {}.\nNo copy is left after {}, when the \
         last backup expires.",
        parts.join(", and "),
        rfc3339(erased.nodes_clean_at.to_millis()).unwrap_or_default(),
        rfc3339(erased.backups_clean_at.to_millis()).unwrap_or_default(),
    )
}

/// Copies the cluster's list of erased chats to `store`. Adds `recent`, which a lagging node lacks.
pub(crate) async fn update_erased_list(
    context: &Context,
    store: &BackupStore,
    recent: &[String],
) -> Result<(), CliError> {
    let mut ids = BTreeSet::new();
    loop {
        let request = api::ListErasedChatsRequest {
            after_chat_id: ids.last().cloned().unwrap_or_default(),
        };
        let call = context.call(request, PrivacyServiceClient::list_erased_chats);
        let known = ids.len();
        ids.extend(call.await?.chat_ids);
        if ids.len() == known {
            ids.extend(recent.iter().cloned());
            return Ok(store.add_erased_chats(&ids).await?);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_erasure_without_chats_reports_its_ignored_email() {
        let erased = api::EraseVisitorResponse {
            ignored_email_count: 2,
            ..Default::default()
        };
        let text = format_erasure(&erased);
        assert!(
            text.starts_with("Erased 2 lines of ignored email."),
            "{text}"
        );
    }
}
