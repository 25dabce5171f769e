//! `meridian plan`: predicts the effect of a change, and proposes the staff for a goal.
//!
//! An operator's plan runs on this machine. A supervisor may not read all events, so a node runs
//! theirs.

mod local;
mod proposal;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use meridian_plan_process::STAFFING_DAYS;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::plan_service_client::PlanServiceClient;
use meridian_proto::time::to_duration;
use tonic::Code;

use super::config::fetch_latest_config;
use crate::commands::{Context, new_request_id, read_input};
use crate::error::{CliError, ServerError};
use crate::node_binary::NodeBinary;
use crate::output::{DisplayClock, Output};
use crate::render::{render_plan, summarize_plan};
use crate::time::parse_timeout;

/// Number of past days that a plan without a goal replays by default.
const REPLAY_DAYS: u32 = 7;

/// Arguments of `meridian plan`.
#[derive(Debug, Args)]
#[command(after_help = "\
A plan changes nothing. docs/guides/replay.md explains it, and docs/guides/staffing.md the goals.")]
pub struct PlanCommand {
    /// Configuration file to try, as for `meridian apply`; - reads standard input
    #[arg(short, long, value_name = "PATH")]
    file: Option<String>,
    /// Leave out the objects and fields that the file omits
    #[arg(long, requires = "file")]
    prune: bool,
    /// Number of past days to learn from; defaults to 7, or to 28 with a goal
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=60))]
    days: Option<u32>,
    /// Add this share of chats, such as 20%
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent::<0, 1_000>)]
    busier: Option<u32>,
    /// Remove this share of chats, such as 20%
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent::<0, 90>)]
    #[arg(conflicts_with = "busier")]
    quieter: Option<u32>,
    /// Share of shifts lost to pauses and sickness; defaults to the recorded one, or else to 15%
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent::<0, 80>)]
    shrinkage: Option<u32>,
    /// CSV of hourly chats by language; with a whole configuration in --file, no cluster is needed
    #[arg(long, value_name = "PATH")]
    volumes: Option<String>,
    /// Count only the visitors of this queue; repeatable
    #[arg(long = "queue", value_name = "QUEUE")]
    queues: Vec<String>,
    /// Let agents stay away: region=ID, team=ID or agent=ID; repeatable
    #[arg(long, value_name = "GROUP")]
    without: Vec<String>,
    #[command(flatten)]
    staffing: StaffingArgs,
    #[command(flatten)]
    program: NodeBinary,
}

/// The options that ask for a proposal. Each implies the default goal.
#[derive(Debug, Default, PartialEq, Args)]
struct StaffingArgs {
    /// Propose shifts that answer this share of visitors in time and in their language, such as 80%
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent::<1, 99>)]
    goal: Option<u32>,
    /// Longest wait that meets the goal, such as 30s; defaults to each queue's target
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    within: Option<Duration>,
    /// Let an answer in any language meet the goal
    #[arg(long)]
    any_language: bool,
    /// Only move shifts, and add nobody
    #[arg(long)]
    move_only: bool,
    /// Keep this agent's shifts as they are; repeatable
    #[arg(long = "pin", value_name = "AGENT")]
    pinned: Vec<String>,
    /// Local hours within which a region's shifts may lie, such as lisbon=07:00-20:00; repeatable
    #[arg(long = "office", value_name = "REGION=HOURS", value_parser = parse_office)]
    offices: Vec<api::OfficeLimits>,
    /// Write the moved shifts to this file, for `meridian apply`
    #[arg(long, value_name = "PATH")]
    save_proposal: Option<PathBuf>,
}

impl StaffingArgs {
    fn to_question(&self) -> Option<api::StaffingQuestion> {
        let target = self.within.map(|wait| wait.as_millis() as u64);

        (*self != Self::default()).then(|| api::StaffingQuestion {
            goal: self.goal.unwrap_or(0),
            target: target.and_then(to_duration),
            any_language: self.any_language,
            offices: self.offices.clone(),
            move_only: self.move_only,
            pinned_agent_ids: self.pinned.clone(),
            ..Default::default()
        })
    }
}

fn parse_percent<const MIN: u32, const MAX: u32>(text: &str) -> Result<u32, String> {
    let percent = text.trim_end_matches('%').parse::<u32>().ok();
    let percent = percent.filter(|percent| (MIN..=MAX).contains(percent));
    percent.ok_or_else(|| format!("give a whole number from {MIN}% to {MAX}%"))
}

fn parse_office(text: &str) -> Result<api::OfficeLimits, &'static str> {
    let problem = "give a region and its local hours, such as lisbon=07:00-20:00";
    let (region, hours) = text.split_once('=').ok_or(problem)?;
    let (from, to) = hours.split_once('-').ok_or(problem)?;

    Ok(api::OfficeLimits {
        region_id: region.to_owned(),
        from: parse_clock(from)
            .filter(|time| time != "24:00")
            .ok_or(problem)?,
        to: parse_clock(to).ok_or(problem)?,
    })
}

/// Converts `7`, `7:30` or `07:30` to HH:MM.
fn parse_clock(text: &str) -> Option<String> {
    let (hour, minute) = text.split_once(':').unwrap_or((text, "0"));
    let hour: u8 = hour.parse().ok()?;
    let minute: u8 = minute.parse().ok()?;
    (minute < 60 && (hour, minute) <= (24, 0)).then(|| format!("{hour:02}:{minute:02}"))
}

/// A finished plan.
struct PlanResult {
    plan: api::Plan,
    /// The schedules that its proposal may copy. The first one with an id counts.
    schedules: Vec<api::Schedule>,
}

/// Runs the command.
///
/// # Errors
/// Fails if a file is invalid, a request fails, or the history is too short.
pub async fn run(context: &Context, command: PlanCommand) -> Result<(), CliError> {
    let request = build_request(&command)?;
    let file = command.file.as_deref();
    let file = file.map(|path| read_input("--file", path)).transpose()?;

    let output = &context.output;
    let PlanResult { plan, schedules } =
        if let Some(whole) = local::find_whole_configuration(&command, file.as_ref())? {
            local::plan_offline(output, &command, request, whole).await?
        } else if is_operator(context).await? {
            local::plan_from_cluster(context, &command, request, file).await?
        } else if file.is_none() && command.without.is_empty() {
            plan_on_node(context, request).await?
        } else {
            let problem = "--file and --without need the operator's role";
            return Err(CliError::Usage(problem.to_owned()));
        };
    if let Some(problem) = plan.problem {
        return Err(CliError::Failed(problem.text));
    }

    let clock = DisplayClock::system();
    output.print_document(&plan, || render_plan(&plan, &clock, output))?;
    match &command.staffing.save_proposal {
        Some(path) => proposal::save_proposal(output, &plan, &schedules, path),
        None => Ok(()),
    }
}

fn build_request(command: &PlanCommand) -> Result<api::RunPlanRequest, CliError> {
    let staffing = command.staffing.to_question();
    let days = match staffing {
        Some(_) => STAFFING_DAYS,
        None => REPLAY_DAYS,
    };

    Ok(api::RunPlanRequest {
        queue_ids: command.queues.clone(),
        days: command.days.unwrap_or(days),
        busier: command.busier.unwrap_or(0),
        quieter: command.quieter.unwrap_or(0),
        shrinkage: command.shrinkage,
        volumes_csv: match &command.volumes {
            Some(path) => read_volumes(path)?,
            None => String::new(),
        },
        staffing,
        ..Default::default()
    })
}

fn read_volumes(path: &str) -> Result<String, CliError> {
    let (name, text) = read_input("--volumes", path)?;
    // An empty text would ask for the demand of past days.
    if text.trim().is_empty() {
        return Err(CliError::Usage(format!("--volumes: {name} is empty")));
    }
    Ok(text)
}

/// Returns false for other roles. They see only a part of the configuration, or of the events.
async fn is_operator(context: &Context) -> Result<bool, CliError> {
    let nothing = api::ApplyConfigurationRequest {
        request_id: new_request_id(),
        dry_run: true,
        ..Default::default()
    };
    let applied = context.call(nothing, AdminServiceClient::apply_configuration);

    match applied.await {
        Ok(_) => Ok(true),
        Err(CliError::Server(error)) if error.code == Code::PermissionDenied => Ok(false),
        Err(error) => Err(error),
    }
}

async fn plan_on_node(
    context: &Context,
    request: api::RunPlanRequest,
) -> Result<PlanResult, CliError> {
    let (current, _) = fetch_latest_config(context).await?;
    let cluster = &context.cluster;
    let call = cluster.open_stream(request, PlanServiceClient::run_plan);
    let mut answer = call.await?;
    let failed = |status| CliError::Server(Box::new(ServerError::new(&status, &answer.endpoint)));

    let mut progress = PlanProgress::new(&context.output);
    while let Some(response) = answer.value.message().await.map_err(failed)? {
        if response.waiting {
            let note = "waiting for another person's plan to finish";
            context.output.print_note(note);
        }
        progress.show_plan(response.plan.unwrap_or_default());
    }
    Ok(PlanResult {
        plan: progress.finish(),
        schedules: current.schedules,
    })
}

/// Shows the progress of a plan, and keeps its newest figures.
struct PlanProgress<'a> {
    output: &'a Output,
    bar: ProgressBar,
    newest: api::Plan,
}

impl<'a> PlanProgress<'a> {
    fn new(output: &'a Output) -> Self {
        let bar = output.progress_bar(100, "planning {bar:24} {percent}%  {msg}");
        bar.tick();

        Self {
            output,
            bar,
            newest: api::Plan::default(),
        }
    }

    fn show_plan(&mut self, plan: api::Plan) {
        if plan.runs > 0 {
            let summary = summarize_plan(&plan);
            if self.newest.runs == 0 && self.bar.is_hidden() {
                self.output.print_note(&format!("first run: {summary}"));
            }
            self.bar.set_message(summary);
        }
        self.bar.set_position(plan.progress.into());
        self.newest = plan;
    }

    fn finish(self) -> api::Plan {
        self.bar.finish_and_clear();
        self.newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_hours_of_an_office() {
        for (text, from, to) in [
            ("lisbon-2=07:00-20:00", "07:00", "20:00"),
            ("lisbon-2=7-24", "07:00", "24:00"),
            ("lisbon-2=22:30-6:00", "22:30", "06:00"),
        ] {
            let office = parse_office(text).unwrap();
            let read = [office.region_id, office.from, office.to];
            assert_eq!(read, ["lisbon-2", from, to]);
        }
        for text in [
            "lisbon",
            "a=7",
            "a=24-6",
            "a=7-24:01",
            "a=7:60-9",
            "a=7am-5pm",
        ] {
            assert!(parse_office(text).is_err(), "{text}");
        }
    }

    #[test]
    fn any_option_of_a_proposal_asks_for_one() {
        let moving = StaffingArgs {
            move_only: true,
            ..StaffingArgs::default()
        };

        assert!(moving.to_question().is_some_and(|q| q.move_only));
        assert_eq!(StaffingArgs::default().to_question(), None);
    }
}
