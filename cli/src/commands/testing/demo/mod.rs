//! `meridian demo`: runs a day of worldwide chats in under three minutes, on a cluster of local
//! processes.
//!
//! The demo kills one region at its busiest hour. It then counts lost chats, chats with two
//! owners and agents over capacity.

mod audit;
mod chart;
mod day;
mod display;
mod failover;
mod final_state;
mod history;
mod message_audit;
mod options;
mod pace;
mod plan;
mod report;
mod summary;
mod team;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Instant;

use meridian_local_cluster::{ClusterError, Distance, LocalCluster, NodePlacement};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::ChatEventKind;
use tempfile::TempDir;

use super::export::format_export;
use crate::commands::stop_signal;
use crate::error::CliError;
use crate::output::{DisplayClock, Format, Output, pluralize};
use crate::render::render_explanation;
use crate::time::now_ms;
use day::DemoRun;
use display::DemoDisplay;
use final_state::FinalState;
pub use options::DemoCommand;
use options::DemoSetup;
use pace::{blame_timeout, convert_cluster_error};
use report::DemoReport;

/// Time for agents to sign on before the first visitor arrives.
const SIGN_ON_MS: i64 = 6_000;

/// Runs the demo.
///
/// # Errors
/// Fails on an invalid option, a cluster that does not start, an audit fault or a signal.
/// [`CliError::TimedOut`] means that the machine was too slow, and that no fault was found.
pub async fn run(output: &Output, command: DemoCommand) -> Result<(), CliError> {
    let setup = DemoSetup::new(&command)?;
    for warning in &setup.warnings {
        output.print_note(&output.paint_err.warn(&format!("warning: {warning}")));
    }
    let dir = DemoDir::new(&setup).map_err(CliError::from_error)?;
    let mut nodes = None;
    // All simulated clients share this thread, which leaves the other cores to the nodes.
    let clients = tokio::task::LocalSet::new();
    let played = clients.run_until(run_demo(output, &command, &setup, &dir, &mut nodes));
    let ended = tokio::select! {
        played = played => played,
        stopped = stop_signal() => Err(stopped),
    };
    drop(clients);
    if let Some(nodes) = nodes {
        nodes.stop().await;
    }
    // Keep the logs after a failure, but not after a run that was stopped or only slow.
    if !matches!(
        &ended,
        Ok(()) | Err(CliError::Stopped(_) | CliError::OutputClosed | CliError::TimedOut(_))
    ) {
        dir.persist(output);
    }
    ended
}

/// The directory for the nodes' data and logs.
struct DemoDir {
    root: PathBuf,
    // Removed when dropped.
    temporary: Option<TempDir>,
}

impl DemoDir {
    fn new(setup: &DemoSetup) -> Result<Self, ClusterError> {
        if let Some(root) = setup.keep.clone() {
            std::fs::create_dir_all(&root)
                .map_err(ClusterError::io(format!("--keep: {}", root.display())))?;
            return Ok(Self {
                root,
                temporary: None,
            });
        }
        let temporary = tempfile::Builder::new()
            .prefix("meridian-demo-")
            .tempdir()
            .map_err(ClusterError::io("a directory for the nodes"))?;
        Ok(Self {
            root: temporary.path().to_owned(),
            temporary: Some(temporary),
        })
    }

    /// Keeps the directory and prints its path.
    fn persist(self, output: &Output) {
        if let Some(temporary) = self.temporary {
            let _ = temporary.keep();
        }
        output.print_note(&format!(
            "the nodes' data and logs are kept in {}",
            self.root.display()
        ));
    }
}

async fn run_demo(
    output: &Output,
    command: &DemoCommand,
    setup: &DemoSetup,
    dir: &DemoDir,
    running: &mut Option<LocalCluster>,
) -> Result<(), CliError> {
    for line in setup.summary_lines(command) {
        output.print_note(&line);
    }
    let placements: Vec<NodePlacement> = setup
        .regions
        .iter()
        .map(|r| NodePlacement::new(r, r))
        .collect();
    let arguments = ["--cluster".to_owned(), "demo".to_owned()];
    let laid_out = LocalCluster::prepare(
        setup.binary.clone(),
        &dir.root,
        &placements,
        Distance::Of(&setup.geography, command.seed),
        &arguments,
    );
    // Store the nodes before starting them, so that the caller can stop them at any point.
    let nodes = running.insert(laid_out.await.map_err(CliError::from_error)?);
    let launched = Instant::now();
    let started = nodes.start().await.map_err(convert_cluster_error);
    started.map_err(|error| blame_timeout(error, command.chats, nodes, launched))?;
    let endpoints: Vec<&str> = nodes.nodes.iter().map(|n| n.client.as_str()).collect();
    let connect = format!(
        "connect with:  {}",
        format_export(&endpoints.join(","), None)
    );
    output.print_note(&format!(
        "three nodes are running; their data and logs are in {}\n{connect}\n",
        dir.root.display()
    ));
    let scale = setup.plan.time_scale(now_ms() + SIGN_ON_MS);
    let day = DemoRun {
        plan: &setup.plan,
        scale: &scale,
        regions: &setup.regions,
        seed: command.seed,
        kill_region: !command.no_kill,
        default_network: command.round_trips.is_empty(),
        round_trip_max: setup.find_longest_round_trip(),
    };
    day.configure(nodes).await?;
    output.print_note(&format!(
        "watch the wallboard:  {}\n",
        day.wallboard_url(nodes)
    ));
    let live = DemoDisplay::new(output);
    let played = day.run(nodes, &live).await;
    let played = played.map_err(|error| blame_timeout(error, command.chats, nodes, launched));
    let (mut report, state) = played?;
    report.pace.waiting_threads = pace::measure_waiting_threads(nodes, launched.elapsed());
    let printed = print_report(output, &report, &state, &setup.regions);
    if command.stay {
        let _at_work = day.return_to_work(nodes).await?;
        output.print_note("the cluster stays up, with all agents at work, until Ctrl-C");
        // The report has pushed the first such line off the screen.
        output.print_note(&connect);
        tokio::signal::ctrl_c().await?;
    }
    match report.faults.len() {
        0 if report.pace.too_slow => Err(CliError::TimedOut(
            report.pace.describe_slowness(command.chats),
        )),
        // A closed output pipe is not a fault, but must not hide one.
        0 => printed,
        n => Err(CliError::Failed(format!(
            "the audit found {}",
            pluralize(n, "fault")
        ))),
    }
}

fn print_report(
    output: &Output,
    report: &DemoReport,
    state: &FinalState,
    regions: &[String],
) -> Result<(), CliError> {
    output.print_document(report, || chart::render_report(report, regions))?;
    let sample =
        pick_sample_chat(state).filter(|_| output.format == Format::Table && !output.quiet);
    let Some(sample) = sample else {
        return Ok(());
    };
    let timeline = render_explanation(&sample, false, &DisplayClock::system(), output.paint);
    output.print_text(&format!(
        "\nRouting of one chat, from `meridian chats explain`\n{timeline}"
    ))
}

/// Picks an eventful chat whose timeline fits on a screen.
fn pick_sample_chat(state: &FinalState) -> Option<api::ExplainChatResponse> {
    let known = state.values();
    let answered = known.filter(|r| r.chat.answered_at.is_some());
    let record = answered.max_by_key(|r| {
        let offers = r
            .events
            .iter()
            .filter(|e| e.kind() == ChatEventKind::Offered)
            .count();
        let lost = r
            .events
            .iter()
            .any(|e| e.kind() == ChatEventKind::AgentDisconnected);
        let candidates = r.events.iter().flat_map(|e| &e.candidates);
        let rules: BTreeSet<&str> = candidates.map(|c| c.rule.as_str()).collect();
        // Prefer few offers, then a lost agent, then many different rules.
        (offers <= 2, lost, rules.len())
    })?;
    Some(api::ExplainChatResponse {
        chat: Some(record.chat.clone()),
        events: record.events.clone(),
        ..Default::default()
    })
}
