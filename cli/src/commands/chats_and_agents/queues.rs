//! `meridian queues`.

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use tonic::Streaming;

use crate::args::{ConsistencyArgs, WatchArgs};
use crate::client::NodeResponse;
use crate::commands::{Context, pagination, watch};
use crate::completers;
use crate::error::CliError;

const AFTER_HELP: &str = "\
Queues are part of the configuration:
  meridian config show queue ID      # print one, to edit for `meridian apply`
  meridian config delete queue ID    # delete one";

/// Arguments of `meridian queues`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = AFTER_HELP)]
pub struct QueuesCommand {
    #[command(flatten)]
    list: ListQueuesArgs,
    #[command(subcommand)]
    verb: Option<QueuesSubcommand>,
}

#[derive(Debug, Subcommand)]
enum QueuesSubcommand {
    /// List queues (default)
    List(ListQueuesArgs),
    /// Show one queue
    Show(ShowQueueArgs),
}

#[derive(Debug, Args)]
struct ListQueuesArgs {
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

#[derive(Debug, Args)]
struct ShowQueueArgs {
    /// Queue id
    #[arg(add = completers::queue_ids())]
    queue_id: String,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    read: ConsistencyArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn run(context: &Context, command: QueuesCommand) -> Result<(), CliError> {
    let list = match command.verb {
        Some(QueuesSubcommand::List(list)) => list,
        Some(QueuesSubcommand::Show(show)) => return show_queue(context, show).await,
        None => command.list,
    };
    if list.watch.watch {
        let open = async || watch_queues(context).await;
        return watch::stream_table(context, open, |_: &api::QueueState| true).await;
    }
    let rows = fetch_queues(context, list.read).await?;
    context.output.print_list(&rows)
}

async fn show_queue(context: &Context, show: ShowQueueArgs) -> Result<(), CliError> {
    let queue = fetch_queue(context, &show.queue_id, show.read).await?;
    if show.watch.watch {
        let keep = |queue: &api::QueueState| queue.queue_id == show.queue_id;
        return watch::stream_table(context, async || watch_queues(context).await, keep).await;
    }
    context.output.print_object(&queue)
}

/// Fetches one queue.
pub(crate) async fn fetch_queue(
    context: &Context,
    queue_id: &str,
    read: ConsistencyArgs,
) -> Result<api::QueueState, CliError> {
    let mut queues = fetch_queues(context, read).await?.into_iter();
    queues
        .find(|queue| queue.queue_id == queue_id)
        .ok_or_else(|| {
            CliError::NotFound(format!(
                "there is no queue '{queue_id}'; list queues with `meridian queues`"
            ))
        })
}

/// Fetches all queues.
pub(crate) async fn fetch_queues(
    context: &Context,
    read: ConsistencyArgs,
) -> Result<Vec<api::QueueState>, CliError> {
    let queues = pagination::fetch_all_pages(async |page_token| {
        let request = api::ListQueuesRequest {
            consistency: read.consistency(),
            page_size: pagination::PAGE_SIZE,
            page_token,
        };
        let call = context.call(request, SupervisorServiceClient::list_queues);
        let page = call.await?;
        Ok((page.queues, page.next_page_token))
    });
    queues.await
}

/// Streams the current queues, then their changes.
pub(crate) async fn watch_queues(
    context: &Context,
) -> Result<NodeResponse<Streaming<api::QueueState>>, CliError> {
    let request = api::WatchQueuesRequest::default();
    let open = context
        .cluster
        .open_stream(request, SupervisorServiceClient::watch_queues);
    open.await
}
