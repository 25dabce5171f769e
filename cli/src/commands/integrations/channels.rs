//! `meridian channels`: connects and checks messenger accounts.

use std::time::Duration;

use clap::Subcommand;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::channel_service_client::ChannelServiceClient;

use crate::commands::Context;
use crate::error::CliError;
use crate::output::printable;

/// Minimum timeout of a call. It exceeds the node's, so that the node reports the failure.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Subcommands of `meridian channels`.
#[derive(Debug, Subcommand)]
pub enum ChannelsCommand {
    /// List the channels, and ask each provider whether its channel works
    ///
    /// Exits with 1 if a channel has a problem.
    List,
    /// Register a channel's webhook with its provider
    ///
    /// Run it again after changing the channel's token or the cluster's address.
    Connect {
        /// The channel's id
        channel: String,
        /// The address at which the provider reaches the cluster [default: the node's --public-url]
        #[arg(long, value_name = "URL")]
        public_url: Option<String>,
    },
}

/// Runs the command.
///
/// # Errors
/// If the cluster rejects it, or a channel has a problem.
pub async fn run(context: &Context, command: ChannelsCommand) -> Result<(), CliError> {
    match command {
        ChannelsCommand::List => list_channels(context).await,
        ChannelsCommand::Connect {
            channel,
            public_url,
        } => connect_channel(context, channel, public_url.unwrap_or_default()).await,
    }
}

async fn list_channels(context: &Context) -> Result<(), CliError> {
    let cluster = context.cluster.with_min_timeout(CALL_TIMEOUT);
    let request = api::ListChannelsRequest {};
    let call = cluster.call(request, ChannelServiceClient::list_channels);
    let channels = call.await?.value.channels;

    context.output.print_list(&channels)?;
    if channels.is_empty() {
        let note = "add a channel under `workspace.channels`; see docs/guides/messengers.md";
        context.output.print_note(note);
    }

    match channels.iter().find(|channel| !channel.problem.is_empty()) {
        Some(channel) => Err(CliError::Failed(format!(
            "channel {} does not work: {}",
            channel.id,
            printable(&channel.problem)
        ))),
        None => Ok(()),
    }
}

async fn connect_channel(
    context: &Context,
    channel_id: String,
    public_url: String,
) -> Result<(), CliError> {
    let cluster = context.cluster.with_min_timeout(CALL_TIMEOUT);
    let request = api::ConnectChannelRequest {
        channel_id,
        public_url,
    };
    let call = cluster.call(request, ChannelServiceClient::connect_channel);
    let status = call.await?.value.channel.unwrap_or_default();

    context.output.print_document(&status, || {
        let account = printable(&status.account);
        format!("channel {} is connected; write to {account}", status.id)
    })
}
