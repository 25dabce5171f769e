//! `meridian plan`: fetches past events, and lets `meridian-node plan` replay them on this machine.

use std::process::Stdio;

use clap::Args;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::event_service_client::EventServiceClient;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use meridian_time::Millis;
use prost::Message;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStdin, ChildStdout, Command};

use super::config;
use crate::commands::{Context, new_request_id, read_input};
use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::node_binary::{NodeBinary, exit_error};
use crate::output::Output;
use crate::render::{render_plan, summarize_plan};

/// Number of days from which the visitors' patience is estimated.
const PATIENCE_DAYS: i64 = 21;
const PAGE_EVENTS: u32 = 1_000;

/// Arguments of `meridian plan`.
#[derive(Debug, Args)]
#[command(after_help = "\
The replay runs on this machine, and changes nothing. docs/guides/replay.md explains it.")]
pub struct PlanCommand {
    /// Configuration file to try, as for `meridian apply`; - reads standard input
    #[arg(short, long, value_name = "PATH")]
    file: Option<String>,
    /// Leave out the objects and fields that the file omits
    #[arg(long, requires = "file")]
    prune: bool,
    /// Number of past days to replay
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(i64).range(1..=60))]
    days: i64,
    /// Add this share of chats, such as 20%
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    busier: Option<u32>,
    /// Let agents stay away: region=ID, team=ID or agent=ID; repeatable
    #[arg(long, value_name = "GROUP")]
    without: Vec<String>,
    #[command(flatten)]
    program: NodeBinary,
}

fn parse_percent(text: &str) -> Result<u32, &'static str> {
    let percent = text.trim_end_matches('%').parse().ok();
    let percent = percent.filter(|percent| *percent <= 1_000);
    percent.ok_or("give a whole number from 0% to 1000%")
}

/// Runs the command.
///
/// # Errors
/// Fails if the file is invalid, a request fails, or the history is too short.
pub async fn run(context: &Context, command: PlanCommand) -> Result<(), CliError> {
    let program = command.program.resolve_path()?;
    check_operator(context).await?;
    let (current, _) = config::fetch_latest_config(context).await?;
    let change = read_change(&command, &current)?;

    let last = fetch_events(context, 0, 1).await?.last_number;
    let end = fetch_time(context, last.saturating_sub(1)).await?;
    let days = PATIENCE_DAYS.max(command.days + 1);
    let after = find_events_before(context, end - days * Millis::DAY.as_millis(), last).await?;
    let start = end - command.days * Millis::DAY.as_millis();
    let setup = api::PlanSetup {
        starts_at: to_timestamp(start.max(fetch_time(context, after).await?).min(end)),
        ends_at: to_timestamp(end),
        current: Some(current),
        change,
        busier: command.busier.unwrap_or(0),
        without: command.without,
    };

    let mut replay = Command::new(&program)
        .arg("plan")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|why| CliError::Failed(format!("{}: {why}", program.display())))?;
    if let Some(input) = replay.stdin.take() {
        send_history(context, input, &setup, after..last).await?;
    }
    let plan = follow_plans(&context.output, replay.stdout.take()).await?;

    let ended = replay.wait_with_output().await?;
    if !ended.status.success() {
        let message = String::from_utf8_lossy(&ended.stderr);
        return Err(exit_error(ended.status, message.trim_end()));
    }
    let output = &context.output;
    output.print_document(&plan, || render_plan(&plan, output))
}

/// Fails for other roles. They see only a part of the configuration, or of the events.
async fn check_operator(context: &Context) -> Result<(), CliError> {
    let nothing = api::ApplyConfigurationRequest {
        request_id: new_request_id(),
        dry_run: true,
        ..Default::default()
    };
    context
        .call(nothing, AdminServiceClient::apply_configuration)
        .await?;
    Ok(())
}

fn read_change(
    command: &PlanCommand,
    current: &api::Configuration,
) -> Result<Option<api::ApplyConfigurationRequest>, CliError> {
    let Some(path) = &command.file else {
        return Ok(None);
    };
    let (name, text) = read_input("--file", path)?;

    let file = if command.prune {
        ConfigFile::parse(&name, &text)?
    } else {
        ConfigFile::parse_partial(&name, &text, current)?
    };
    file.reject_dangling(Some(current).filter(|_| !command.prune))?;
    Ok(Some(api::ApplyConfigurationRequest {
        put: Some(file.configuration),
        prune: command.prune,
        ..Default::default()
    }))
}

async fn fetch_events(
    context: &Context,
    after: u64,
    limit: u32,
) -> Result<api::ListEventsResponse, CliError> {
    let request = api::ListEventsRequest { after, limit };
    context.call(request, EventServiceClient::list_events).await
}

/// Returns the time of the first kept event after a number, or now if there is none.
async fn fetch_time(context: &Context, after: u64) -> Result<i64, CliError> {
    let events = fetch_events(context, after, 1).await?.events;
    let time = events.first().map(|event| event.occurred_at.to_millis());
    Ok(time.unwrap_or_else(crate::time::now_ms))
}

/// Returns the number of the last event before a time, by bisection; 0 = none.
async fn find_events_before(context: &Context, time: i64, last: u64) -> Result<u64, CliError> {
    let mut range = 0..last;
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        if fetch_time(context, middle).await? < time {
            range.start = middle + 1;
        } else {
            range.end = middle;
        }
    }
    Ok(range.start)
}

/// Writes the setup, and the events after `numbers.start`. Stops if the replay has failed.
async fn send_history(
    context: &Context,
    mut input: ChildStdin,
    setup: &api::PlanSetup,
    numbers: std::ops::Range<u64>,
) -> Result<(), CliError> {
    let template = "reading events {bar:24} {percent}%";
    let length = numbers.end - numbers.start;
    let bar = context.output.progress_bar(length, template);

    let mut after = numbers.start;
    let mut written = write_message(&mut input, setup).await;
    while written.is_ok() && after < numbers.end {
        let page = fetch_events(context, after, PAGE_EVENTS).await?;
        // Another node may answer, and lag behind.
        after = page.next_after.max(after + 1);
        bar.set_position(after - numbers.start);
        written = write_message(&mut input, &page).await;
    }
    bar.finish_and_clear();
    Ok(())
}

async fn write_message(input: &mut ChildStdin, message: &impl Message) -> std::io::Result<()> {
    input.write_u32(message.encoded_len() as u32).await?;
    input.write_all(&message.encode_to_vec()).await
}

/// Shows the progress of the replay, and returns its last plan.
async fn follow_plans(
    output: &Output,
    mut plans: Option<ChildStdout>,
) -> Result<api::Plan, CliError> {
    let bar = output.progress_bar(100, "replaying {bar:24} {percent}%  {msg}");
    bar.tick();

    let mut plan = api::Plan::default();
    while let Some(pipe) = &mut plans
        && let Ok(length) = pipe.read_u32().await
    {
        let mut bytes = vec![0; length as usize];
        pipe.read_exact(&mut bytes).await?;
        let is_first = plan.runs == 0;
        plan = api::Plan::decode(&bytes[..]).map_err(std::io::Error::from)?;

        if is_first && bar.is_hidden() {
            output.print_note(&format!("first run: {}", summarize_plan(&plan)));
        }
        bar.set_message(summarize_plan(&plan));
        bar.set_position(plan.progress.into());
    }
    bar.finish_and_clear();
    Ok(plan)
}
