//! `meridian hooks`: lists, tests and replays webhooks.

use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::hook_service_client::HookServiceClient;
use meridian_proto::time::ToMillis as _;

use crate::args::ActorArgs;
use crate::commands::{Context, new_request_id};
use crate::error::CliError;
use crate::output::printable;

/// Minimum timeout of a test. It exceeds the node's, so that the node reports the failure.
const TEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Subcommands of `meridian hooks`.
#[derive(Debug, Subcommand)]
pub enum HooksCommand {
    /// List the hooks, with their progress and failures
    List,
    /// Send a test event now
    ///
    /// One node sends it, also during a pause. `meridian doctor` checks that every node reaches the
    /// receiver. Exits with 1 if the call fails.
    Test {
        /// The hook's id
        hook: String,
    },
    /// List a hook's recent, waiting, failing and skipped events
    Deliveries {
        /// The hook's id
        hook: String,
    },
    /// Send events again, with the same ids
    Replay(ReplayArgs),
}

/// Arguments of `meridian hooks replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// The hook's id
    hook: String,
    /// Send this event and all later ones; 1 sends all that are kept
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..), required_unless_present = "skipped")]
    from: Option<u64>,
    /// Send the events that were skipped after three days of failures
    #[arg(long, conflicts_with = "from")]
    skipped: bool,
    #[command(flatten)]
    actor: ActorArgs,
}

/// Runs the command.
///
/// # Errors
/// If the cluster rejects it, or a test fails.
pub async fn run(context: &Context, command: HooksCommand) -> Result<(), CliError> {
    match command {
        HooksCommand::List => list_hooks(context).await,
        HooksCommand::Test { hook } => test_hook(context, hook).await,
        HooksCommand::Deliveries { hook } => list_deliveries(context, hook).await,
        HooksCommand::Replay(args) => replay_hook(context, args).await,
    }
}

async fn list_hooks(context: &Context) -> Result<(), CliError> {
    let request = api::ListHooksRequest {};
    let call = context.call(request, HookServiceClient::list_hooks);
    let answer = call.await?;

    let output = &context.output;
    output.print_list(&answer.hooks)?;
    if answer.hooks.is_empty() {
        output.print_note("add a hook under `workspace.hooks`; see docs/guides/webhooks.md");
    } else if answer.paused {
        output.print_note("deliveries are paused; run `meridian deliveries resume`");
    } else {
        output.print_note(&format!("the newest event is {}", answer.last_event));
    }
    Ok(())
}

async fn test_hook(context: &Context, hook_id: String) -> Result<(), CliError> {
    let cluster = context.cluster.with_min_timeout(TEST_TIMEOUT);
    let request = api::TestHookRequest { hook_id };
    let call = cluster.call(request, HookServiceClient::test_hook);
    let answer = call.await?.value;

    let node = answer.node_id;
    if !answer.error.is_empty() {
        let error = printable(&answer.error);
        return Err(CliError::Failed(format!(
            "node {node} did not deliver the test event: {error}"
        )));
    }
    context.output.print_document(&answer, || {
        format!(
            "node {node} delivered a test event in {} ms",
            answer.duration.to_millis()
        )
    })
}

async fn list_deliveries(context: &Context, hook_id: String) -> Result<(), CliError> {
    let request = api::ListHookDeliveriesRequest { hook_id };
    let call = context.call(request, HookServiceClient::list_hook_deliveries);

    context.output.print_list(&call.await?.deliveries)
}

async fn replay_hook(context: &Context, args: ReplayArgs) -> Result<(), CliError> {
    let request = api::ReplayHookRequest {
        request_id: new_request_id(),
        actor: args.actor.name,
        hook_id: args.hook.clone(),
        from_event: args.from.unwrap_or_default(),
        skipped: args.skipped,
    };
    let call = context.call(request, HookServiceClient::replay_hook);
    let answer = call.await?;

    context.output.print_document(&answer, || match args.from {
        Some(from) => format!("hook {} gets the events from {from} on again", args.hook),
        None => format!("hook {} gets its skipped events again", args.hook),
    })
}
