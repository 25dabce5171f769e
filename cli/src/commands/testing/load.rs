//! `meridian load`: runs simulated regional traffic against a cluster and reports latencies.

use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::ProgressBar;
use jiff::Timestamp;
use meridian_loadgen::clients::recorder::ClientOperation;
use meridian_loadgen::measure::LoadProgress;
use meridian_loadgen::plan::{LoadPlan, LoadShare};
use meridian_loadgen::report::LoadReport;
use meridian_loadgen::run::{LoadRunOptions, run as play};
use meridian_loadgen::scenario::Scenario;
use meridian_loadgen::threshold::Percentile;
use meridian_loadgen::time_scale::TimeScale;
use meridian_loadgen::{LoadError, scenario};

use crate::commands::{Context, stop_signal};
use crate::error::CliError;
use crate::output::{Output, Painter, TableCell, Tone, render_table};

/// Arguments of `meridian load`.
#[derive(Clone, Debug, Args)]
pub struct LoadCommand {
    /// Scenario file, or a built-in scenario: day, outage, quick, reconnect, sale, steady, surge
    #[arg(long, value_name = "FILE|NAME", required_unless_present = "add")]
    scenario: Option<String>,
    /// Merge the JSON reports of a distributed run, instead of running a scenario
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with = "scenario")]
    add: Vec<PathBuf>,
    /// Print the scenario as a template, instead of running it
    #[arg(long)]
    print: bool,
    /// Override the scenario's random seed
    #[arg(long)]
    seed: Option<u64>,
    /// Override the scenario's number of chats
    #[arg(long)]
    chats: Option<u64>,
    /// Exchange messages in answered chats, even if the scenario has none
    #[arg(long)]
    messages: bool,
    /// Give each visitor their own connection, with JSON and server-sent events like the widget
    #[arg(long)]
    browser: bool,
    /// Run one share of a distributed run, such as 1/3; requires --start-at
    #[arg(long, value_name = "NUMBER/OF", requires = "start_at")]
    share: Option<LoadShare>,
    /// Start time, such as 2026-11-24T12:00:00Z
    #[arg(long, value_name = "TIME")]
    start_at: Option<Timestamp>,
    /// Connections to each node
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    connections: u16,
    /// Write a JSON report, which --add can merge
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Add the scenario's queues and agents even if the cluster has another configuration
    #[arg(long)]
    allow_existing_config: bool,
}

/// Runs a scenario or merges reports.
///
/// # Errors
/// Fails on invalid input, an unreachable cluster, a missed threshold or a stop signal.
pub async fn run(context: &Context, command: LoadCommand) -> Result<(), CliError> {
    let output = &context.output;
    let report = match &command.scenario {
        None => merge_reports(&command.add).map_err(convert_error)?,
        Some(name) => {
            let scenario = command.load_scenario(name).map_err(convert_error)?;
            if command.print {
                let text = scenario_to_toml(&scenario).map_err(convert_error)?;
                return output.print_text(text.trim_end());
            }
            command.execute_scenario(context, scenario).await?
        }
    };
    if let Some(path) = &command.json {
        write_report(path, &crate::output::encode_json(&report, false)?)?;
    }
    for warning in report.warnings() {
        output.print_note(&output.paint_err.warn(&format!("note: {warning}")));
    }
    output.print_document(&report, || render_summary(&report, output.paint))?;
    report
        .failure()
        .map_or(Ok(()), |why| Err(CliError::Failed(why)))
}

impl LoadCommand {
    fn load_scenario(&self, name: &str) -> Result<Scenario, LoadError> {
        let path = Path::new(name);
        let mut scenario = match scenario::built_in_scenario(name) {
            Some(text) if !path.exists() => Scenario::parse(text)?,
            _ => Scenario::from_file(path)?,
        };
        scenario.seed = self.seed.unwrap_or(scenario.seed);
        scenario.arrivals.chats = self.chats.unwrap_or(scenario.arrivals.chats);
        if self.messages {
            scenario.messages.get_or_insert_default();
        }
        scenario.visitors.browser |= self.browser;
        scenario.validate()?;
        Ok(scenario)
    }

    async fn execute_scenario(
        &self,
        context: &Context,
        scenario: Scenario,
    ) -> Result<LoadReport, CliError> {
        let plan = LoadPlan::new(scenario).map_err(convert_error)?;
        let (load, capacity) = plan.offered_load();
        context.output.print_note(&format!(
            "{}: {} chats in {}, {load:.0} concurrent on average; {} agents with capacity for \
             {capacity}, seed {}",
            plan.scenario.name,
            plan.arrival_count(),
            plan.scenario.time.duration,
            plan.organisation.agents.len(),
            plan.scenario.seed
        ));
        let options = LoadRunOptions {
            share: self.share.unwrap_or(LoadShare::WHOLE),
            start_at_ms: self.start_at.map(Timestamp::as_millisecond),
            on_configured: self.allow_existing_config,
            browser_connector: context.cluster.browser_connector(),
        };
        let cluster = context.cluster.ensure_no_token()?;
        let targets = cluster.channel_pools(self.connections.into());
        let live = LoadProgressBar::new(&context.output, plan.scenario.time.duration.ms);
        let played = play(&plan, targets, &options, |stage, standing| {
            live.update_progress(stage, standing)
        });
        let ended = tokio::select! {
            played = played => played.map_err(convert_error),
            stopped = stop_signal() => Err(stopped),
        };
        live.0.finish_and_clear();
        ended
    }
}

fn merge_reports(paths: &[PathBuf]) -> Result<LoadReport, LoadError> {
    let (first, others) = paths.split_first().ok_or_else(|| LoadError::Field {
        field: "--add".to_owned(),
        rule: "names no report".to_owned(),
    })?;
    let mut report = LoadReport::from_file(first)?;
    for path in others {
        let other = LoadReport::from_file(path)?;
        report.merge(path, other)?;
    }
    Ok(report)
}

fn write_report(path: &Path, text: &str) -> Result<(), CliError> {
    let written = std::fs::write(path, text);
    written.map_err(|error| CliError::Usage(format!("{}: {error}", path.display())))
}

fn scenario_to_toml(scenario: &Scenario) -> Result<String, LoadError> {
    toml::to_string(scenario).map_err(|error| LoadError::Scenario(error.to_string()))
}

fn convert_error(error: LoadError) -> CliError {
    let text = error.to_string();
    match error {
        LoadError::Unreachable { tried } => CliError::Unreachable { tried },
        LoadError::Rejected { .. } => CliError::Failed(text),
        _ => CliError::Usage(text),
    }
}

/// A progress line on stderr, hidden without a terminal.
struct LoadProgressBar(ProgressBar);

impl LoadProgressBar {
    fn new(output: &Output, length_ms: u64) -> Self {
        Self(output.progress_bar(length_ms / 1_000, "{prefix} [{bar:30.yellow}] {msg}"))
    }

    fn update_progress(&self, stage: &TimeScale, standing: &LoadProgress) {
        let real = Timestamp::now().as_millisecond();
        let simulated = Timestamp::from_millisecond(stage.simulated_ms(real)).unwrap_or_default();
        let text = if real < stage.end_ms() {
            simulated.strftime("%a %H:%M UTC").to_string()
        } else {
            "finishing    ".to_owned()
        };
        self.0.set_prefix(text);
        self.0
            .set_position(u64::try_from(real - stage.began).unwrap_or(0) / 1_000);
        let (counts, second) = (&standing.counts, &standing.second);
        let ms = |us: u64| us as f64 / 1_000.0;
        self.0.set_message(format!(
            "{} arrived, {} admitted (p50 {:.0} ms, p99 {:.0} ms), {} rejected, {} answered, {} \
             abandoned\n{} operations/s, {} waiting, {} active, {} agents",
            counts.arrived,
            counts.admitted,
            ms(standing.start_us.0),
            ms(standing.start_us.1),
            counts.rejected_total() + counts.timed_out,
            counts.answered,
            counts.abandoned,
            second.operations,
            second.waiting,
            second.talking,
            second.agents,
        ));
    }
}

/// Returns a short description of an operation.
fn describe_operation(operation: ClientOperation) -> &'static str {
    match operation {
        ClientOperation::Start => "a visitor is admitted",
        ClientOperation::Offer => "until an agent receives an offer",
        ClientOperation::Answer => "until the visitor sees an answer",
        ClientOperation::Accept => "an agent accepts",
        ClientOperation::Notice => "from accept until the visitor sees it",
        ClientOperation::Send => "a message is acknowledged",
        ClientOperation::Deliver => "until the other side sees a message",
        ClientOperation::Reconnect => "until a broken stream works again",
        ClientOperation::End => "an agent ends the chat",
        ClientOperation::WrapUp => "an agent finishes wrap-up",
        ClientOperation::Leave => "a visitor leaves",
        ClientOperation::Rate => "a visitor rates",
        ClientOperation::SignOn => "an agent signs on",
    }
}

fn render_summary(report: &LoadReport, paint: Painter) -> String {
    let counts = &report.counts;
    let share = |part: u64, of: u64| match of {
        0 => part.to_string(),
        of => format!("{part} ({:.1} %)", part as f64 * 100.0 / of as f64),
    };
    let figure = |name: &str, value: String| vec![TableCell::from(name), TableCell::from(value)];
    let outcomes = vec![
        figure("arrived", counts.arrived.to_string()),
        figure("admitted", share(counts.admitted, counts.arrived)),
        figure("rejected", share(counts.rejected_total(), counts.arrived)),
        figure("timed out", share(counts.timed_out, counts.arrived)),
        figure("answered", share(counts.answered, counts.admitted)),
        figure(
            "answered on time",
            share(counts.on_time, counts.answered_or_abandoned()),
        ),
        figure("abandoned", share(counts.abandoned, counts.admitted)),
        figure("deferred", share(counts.deferred, counts.admitted)),
        figure("sessions broken", counts.sessions_broken.to_string()),
        figure("messages lost", counts.messages_lost.to_string()),
        figure("messages doubled", counts.messages_doubled.to_string()),
    ];
    let mut text = render_table(&["visitors", ""], outcomes, paint);
    let why = counts.rejected.iter();
    let why: Vec<Vec<TableCell>> = why
        .map(|(why, n)| vec![TableCell::from(why), TableCell::from(n)])
        .collect();
    if !why.is_empty() {
        text.push_str(&format!(
            "\n\n{}",
            render_table(&["rejected", ""], why, paint)
        ));
    }
    let header: Vec<&str> = ["ms", "times"]
        .into_iter()
        .chain(Percentile::ALL.map(|r| r.1))
        .collect();
    let rows = report.operations.iter().map(|(operation, took)| {
        let name = format!("{}: {}", operation.name(), describe_operation(*operation));
        let mut row = vec![TableCell::from(name), TableCell::from(took.all.0.len())];
        row.extend(
            Percentile::ALL
                .map(|(rank, _)| TableCell::from(format!("{:.1}", took.all.at_ms(rank)))),
        );
        row
    });
    text.push_str(&format!(
        "\n\n{}",
        render_table(&header, rows.collect(), paint)
    ));
    if !report.verdicts.is_empty() {
        let rows = report.verdicts.iter().map(|verdict| {
            let measured = verdict.format_measured();
            let (word, tone) = if verdict.passed {
                ("passed", Tone::Good)
            } else {
                ("failed", Tone::Bad)
            };
            let passed = TableCell(word.to_owned(), tone);
            vec![
                TableCell::from(&verdict.threshold),
                TableCell::from(measured),
                passed,
            ]
        });
        let header = ["threshold", "measured", ""];
        text.push_str(&format!(
            "\n\n{}",
            render_table(&header, rows.collect(), paint)
        ));
    }
    text
}
