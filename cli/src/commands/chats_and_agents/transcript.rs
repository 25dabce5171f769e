//! `meridian chats transcript`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::file_service_client::FileServiceClient;

use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id, pagination};
use crate::completers;
use crate::error::CliError;

/// Arguments of `meridian chats transcript`.
#[derive(Debug, Args)]
pub struct TranscriptArgs {
    /// Chat id
    #[arg(add = completers::chat_ids())]
    chat_id: String,
    /// Print a link to the visitor's transcript, which has no notes; valid for seven days
    #[arg(long, conflicts_with = "email")]
    link: bool,
    /// Email the visitor's transcript to this address
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// Read as this agent instead of as a supervisor
    #[arg(long, value_name = "ID", add = completers::agent_ids())]
    agent: Option<String>,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Prints, links or emails a transcript.
pub(super) async fn export_transcript(
    context: &Context,
    args: TranscriptArgs,
) -> Result<(), CliError> {
    let staff = api::StaffMember {
        agent_id: args.agent.unwrap_or_default(),
        epoch: 0,
        actor: args.actor.name,
    };
    match args.email {
        Some(address) => request_email(context, args.chat_id, staff, address).await,
        None if args.link => print_link(context, args.chat_id, staff).await,
        None => print_transcript(context, args.chat_id, staff).await,
    }
}

async fn print_transcript(
    context: &Context,
    chat_id: String,
    staff: api::StaffMember,
) -> Result<(), CliError> {
    let pages = pagination::fetch_all_pages(async |page_token| {
        let request = api::GetTranscriptRequest {
            chat_id: chat_id.clone(),
            staff: Some(staff.clone()),
            page_token,
        };
        let call = context.call(request, FileServiceClient::get_transcript);
        let page = call.await?;
        Ok((vec![(page.text, page.lines)], page.next_page_token))
    });
    let (text, lines): (String, Vec<_>) = pages.await?.into_iter().unzip();

    context.output.print_document(&lines.concat(), || text)
}

async fn print_link(
    context: &Context,
    chat_id: String,
    staff: api::StaffMember,
) -> Result<(), CliError> {
    let request = api::CreateTranscriptLinkRequest {
        chat_id,
        staff: Some(staff),
        lifetime: None,
    };
    let call = context.call(request, FileServiceClient::create_transcript_link);
    let link = call.await?;
    if link.url.starts_with('/') {
        context
            .output
            .print_note("the node has no --public-url; put its address before this path");
    }

    context.output.print_document(&link, || link.url.clone())
}

async fn request_email(
    context: &Context,
    chat_id: String,
    staff: api::StaffMember,
    address: String,
) -> Result<(), CliError> {
    let text = format!("the transcript is queued for {address}");
    let request = api::EmailTranscriptRequest {
        request_id: new_request_id(),
        chat_id,
        staff: Some(staff),
        address,
    };
    let call = context.call(request, FileServiceClient::email_transcript);
    let response = call.await?;

    context.output.print_document(&response, || text)
}
