//! `meridian visitors block`, `blocks` and `unblock`.

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::contact_service_client::ContactServiceClient;
use meridian_proto::time::to_duration;

use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id};
use crate::error::CliError;
use crate::time::parse_millis;

/// Arguments of `meridian visitors block`.
#[derive(Debug, Args)]
pub struct BlockArgs {
    /// An open or closed chat of the visitor
    #[arg(long, value_name = "ID")]
    chat: String,
    /// Duration, at most 30d
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_millis, default_value = "1d")]
    lasts: u64,
    /// Reason, which only the staff sees
    #[arg(long, default_value = "")]
    reason: String,
    /// Spare the network address, for example that of a school
    #[arg(long)]
    contact_only: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian visitors blocks`.
#[derive(Debug, Args)]
pub struct ListBlocksArgs {
    #[command(flatten)]
    actor: ActorArgs,
}

/// Arguments of `meridian visitors unblock`.
#[derive(Debug, Args)]
pub struct UnblockArgs {
    /// The chat that `meridian visitors blocks` shows
    #[arg(long, value_name = "ID")]
    chat: String,
    #[command(flatten)]
    actor: ActorArgs,
}

fn name_staff(actor: ActorArgs) -> api::StaffMember {
    api::StaffMember {
        actor: actor.name,
        ..Default::default()
    }
}

pub(super) async fn block_visitor(context: &Context, args: BlockArgs) -> Result<(), CliError> {
    let request = api::BlockVisitorRequest {
        request_id: new_request_id(),
        chat_id: args.chat.clone(),
        staff: Some(name_staff(args.actor)),
        duration: to_duration(args.lasts),
        reason: args.reason,
        contact_only: args.contact_only,
    };
    let call = context.call(request, ContactServiceClient::block_visitor);
    let block = call.await?.block;

    context.output.print_list(block.as_slice())?;
    context.output.print_note(&format!(
        "Their open chats are closed. To end the block, run `meridian visitors unblock --chat {}`.",
        args.chat
    ));
    Ok(())
}

pub(super) async fn list_blocks(context: &Context, args: ListBlocksArgs) -> Result<(), CliError> {
    let request = api::ListBlocksRequest {
        staff: Some(name_staff(args.actor)),
    };
    let call = context.call(request, ContactServiceClient::list_blocks);

    context.output.print_list(&call.await?.blocks)
}

pub(super) async fn unblock_visitor(context: &Context, args: UnblockArgs) -> Result<(), CliError> {
    let request = api::UnblockVisitorRequest {
        request_id: new_request_id(),
        chat_id: args.chat.clone(),
        staff: Some(name_staff(args.actor)),
    };
    let call = context.call(request, ContactServiceClient::unblock_visitor);
    let response = call.await?;

    context.output.print_document(&response, || {
        format!("Ended the block of chat {}.", args.chat)
    })
}
