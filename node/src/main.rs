//! The `meridian-node` binary.
#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic on a closed pipe"
)]

use std::fmt::Display;
use std::future::pending;
use std::io::{self, Write as _};
use std::os::unix::process::parent_id;
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::Parser as _;
use meridian_engine::RULES;
use meridian_environment::env::Environment;
use meridian_environment::otlp;
use meridian_environment::settings::NodeSettings;
use meridian_environment::settings::web::PageFiles;
use meridian_maintenance::offline::OfflineCommand;
use meridian_node::{Node, NodeError, build_runtime, wait_for_rebuild};
use meridian_planning::{example, plan};
use meridian_raft::StartError;
use meridian_runtime::open_files::raise_file_limit;
use meridian_telemetry::export::OtlpSignal;
use meridian_telemetry::log_writer;
use meridian_telemetry::traces::Telemetry;
use sd_notify::NotifyState;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

/// Calls make many small allocations, for which jemalloc uses less CPU than the system allocator.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Time that the blocking tasks of each runtime get to finish after the node has stopped.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Longest wait for a rebuild under systemd, which then starts the node again. A start must fail
/// there, so that dpkg and `meridian deploy` bring back the previous build after a wrong order.
const SYSTEMD_REBUILD_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval in which a local node checks that its parent still runs.
const PARENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The bundled web pages. They are embedded here, so that a change does not recompile the library.
#[derive(rust_embed::Embed)]
#[folder = "helpdesk/bundle"]
struct EmbeddedPages;

fn load_embedded_pages() -> PageFiles {
    let files = EmbeddedPages::iter().filter_map(|name| {
        let content = EmbeddedPages::get(&name)?.data;
        Some((name.into_owned(), content.into_owned()))
    });
    files.collect()
}

fn main() -> ExitCode {
    let first_arg = std::env::args().nth(1).unwrap_or_default();
    let done = if first_arg == "rules" {
        print_result(RULES)
    } else if first_arg == "check-settings" {
        // The Helm chart tries new values with this. An invalid variable ends the program.
        NodeSettings::parse_from(["meridian-node"]);
        Ok(())
    } else if first_arg == "plan" {
        plan::serve_command().map_err(Into::into)
    } else if OfflineCommand::NAMES.contains(&first_arg.as_str()) {
        run_offline(OfflineCommand::parse())
    } else {
        let mut settings = NodeSettings::parse();
        settings.web.embedded_pages = Some(load_embedded_pages);
        log_writer::start_writer()
            .context("the log's thread did not start")
            .and_then(|()| fit_connections(&mut settings))
            .and_then(|()| start_runtime(&settings))
    };
    let code = match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            // Print one line: a backtrace would hide the fix. Some errors already include their
            // cause.
            let mut message = e.to_string();
            for cause in e.chain().skip(1).map(ToString::to_string) {
                if !message.contains(&cause) {
                    message = format!("{message}: {cause}");
                }
            }

            log_writer::write_notice(&format!("error: {message}"));
            ExitCode::FAILURE
        }
    };

    log_writer::flush_lines();
    code
}

/// File descriptors reserved for the database and for peers.
const RESERVED_FILES: usize = 1_024;

/// Raises the open file limit to its maximum, and lowers `max_connections` to fit.
fn fit_connections(settings: &mut NodeSettings) -> anyhow::Result<()> {
    let Some(files) = raise_file_limit() else {
        return Ok(());
    };
    let files = usize::try_from(files).unwrap_or(usize::MAX);
    let fit = files.saturating_sub(RESERVED_FILES);
    if fit < 2 {
        return Err(anyhow!(
            "the open file limit of {files} is too low; raise it above {RESERVED_FILES} (ulimit \
             -n, LimitNOFILE)"
        ));
    }

    if settings.max_connections > fit {
        log_writer::write_notice(&format!(
            "note: allowing {fit} connections instead of {}, because the open file limit is \
             {files} (ulimit -n, LimitNOFILE)",
            settings.max_connections
        ));
        settings.max_connections = fit;
    }
    Ok(())
}

fn run_offline(task: OfflineCommand) -> anyhow::Result<()> {
    let runtime = Runtime::new().context("the runtime did not start")?;
    let done = runtime.block_on(async {
        tokio::select! {
            done = task.execute(Environment::real()) => Ok(done?),
            stopped = shutdown_signal() => stopped.and_then(|()| Err(anyhow!("stopped by a signal"))),
        }
    });
    // Do not wait for interrupted work.
    runtime.shutdown_background();
    print_result(done?)
}

/// Prints the result of a finished command. A reader such as `head` may have seen enough.
fn print_result(result: impl Display) -> anyhow::Result<()> {
    match writeln!(io::stdout(), "{result}") {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written.context("the command succeeded, but its output was not written"),
    }
}

/// Waits for SIGTERM or SIGINT, or for the end of the command that owns this node.
async fn shutdown_signal() -> anyhow::Result<()> {
    let (mut term, mut int) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
        () = wait_orphaned() => {}
    }
    Ok(())
}

/// Waits until the parent process has ended, if it has asked for that, as `meridian try` does.
async fn wait_orphaned() {
    if std::env::var_os("MERIDIAN_STOP_WITH_PARENT").is_none() {
        return pending().await;
    }

    // The system gives an orphan another parent.
    let parent = parent_id();
    while parent_id() == parent {
        tokio::time::sleep(PARENT_CHECK_INTERVAL).await;
    }
}

/// Starts the node. First waits for a rebuild if its data needs other rules.
async fn start_node(settings: NodeSettings, environment: Environment) -> Result<Node, NodeError> {
    let settings = &settings;
    match Node::start(settings, environment.clone()).await {
        Err(NodeError::Raft(StartError::Rules(refusal))) => {
            let time_limit = std::env::var_os("NOTIFY_SOCKET").map(|_| SYSTEMD_REBUILD_TIMEOUT);
            wait_for_rebuild(settings, &environment, refusal, time_limit).await?;
            Node::start(settings, environment).await
        }
        started => started,
    }
}

fn start_runtime(settings: &NodeSettings) -> anyhow::Result<()> {
    let runtime = build_runtime("node").context("the runtime did not start")?;
    let client_runtime = build_runtime("clients").context("the runtime did not start")?;
    let environment = Environment {
        client_runtime: Some(client_runtime.handle().clone()),
        own_program: find_own_program(),
        ..Environment::real()
    };

    // Run on a worker thread. The main thread would be woken and parked on every change.
    let ran = runtime.block_on(runtime.spawn(run_node(settings.clone(), environment)));
    let ran = ran.context("the node failed").and_then(|ran| ran);

    // An abandoned backup or diagnostic must not delay the exit.
    client_runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    ran
}

/// Returns a path that starts this program. On Linux, it still does after an upgrade.
fn find_own_program() -> Option<PathBuf> {
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() {
        return Some(link);
    }
    std::env::current_exe().ok()
}

async fn run_node(mut settings: NodeSettings, mut environment: Environment) -> anyhow::Result<()> {
    if settings.example_week {
        example::prepare_node(&mut environment, &mut settings)?;
    } else {
        // The example week would flood a collector with chats that never happened.
        settings.read_variable = Some(|name| std::env::var(name).ok());
    }
    let settings = &settings;

    let collector = otlp::open_transport(OtlpSignal::Traces, settings, &*environment.network);
    let telemetry = Telemetry {
        json: settings.log_json,
        cluster: settings.cluster.clone(),
        node_id: settings.node_id,
        region: settings.region.clone(),
    };
    let telemetry = telemetry
        .start(collector)
        .map_err(|e| anyhow!("telemetry: {e}"))?;
    let mut stop = pin!(shutdown_signal());
    // A stuck log entry blocks the task that starts the node, which would then miss the signal.
    let start = async { tokio::spawn(start_node(settings.clone(), environment)).await };
    let node = tokio::select! {
        // The handlers must be installed before the node serves, or a signal would kill it.
        biased;
        asked = &mut stop => return asked,
        node = start => node.context("the start failed")??,
    };
    // Lets systemd start dependent units. Does nothing without systemd.
    if let Err(e) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::warn!(error = %e, "failed to notify systemd");
    }
    let failure = tokio::select! {
        asked = &mut stop => {
            asked?;
            None
        }
        reason = node.wait_failure() => Some(reason),
        played = example::play_week(node.driver()), if settings.example_week => {
            played.err().map(|error| error.to_string())
        }
    };
    if let Some(reason) = &failure {
        tracing::error!(reason, "this node cannot continue");
    }
    tracing::info!("stopping");
    let apply_watch = node.driver().replica().apply_watch().clone();
    tokio::select! {
        biased;
        // A graceful stop would wait for the entry. The log has all that a crash may not lose.
        stuck = apply_watch.wait_stuck() => return Err(anyhow!("the node stopped while {stuck}")),
        () = node.stop() => {}
    }
    telemetry.stop();
    match failure {
        None => Ok(()),
        Some(reason) => Err(anyhow!("the node stopped unexpectedly: {reason}")),
    }
}
