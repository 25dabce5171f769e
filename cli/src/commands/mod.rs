//! One module per command. Commands take their arguments and a [`Context`], and use no global
//! state.

pub mod agent_work;
pub mod agents;
pub mod apply;
pub mod audit;
pub mod backup;
pub mod certs;
mod chat_actions;
pub mod chats;
pub mod cluster;
pub mod completion;
pub mod config;
pub mod context;
pub mod doctor;
pub mod drill;
pub mod emergency_close;
pub mod hours;
pub mod keys;
pub mod load;
pub mod man;
pub mod queues;
pub mod sun;
pub mod support;
pub mod top;
pub mod wait;
mod what_if;

mod agent_repl;
mod confirm;
mod nodes;
mod pagination;
mod ready;
mod restore;
mod set_time;
mod watch;

use tokio::signal::unix::{SignalKind, signal};

use crate::args::{Cli, CliCommand};
use crate::client::ClusterClient;
use crate::error::CliError;
use crate::output::Output;

/// The client and the output that commands use.
#[derive(Clone, Debug)]
pub struct Context {
    /// Client for the configured endpoints.
    pub cluster: ClusterClient,
    /// Writer for results and notes.
    pub output: Output,
}

/// Dispatches the parsed command.
///
/// # Errors
/// Returns the command's error.
pub async fn run(cli: Cli, output: Output) -> Result<(), CliError> {
    let global = cli.global;
    if cli.command.is_local() {
        return match cli.command {
            CliCommand::Completion(command) => completion::run(&output, &command),
            CliCommand::Man(command) => man::run(&output, &command),
            CliCommand::Context(command) => context::run(&output, global, command),
            // The demo starts its own cluster.
            CliCommand::Demo(command) => crate::demo::run(&output, command).await,
            CliCommand::Hours(command) => hours::run(&output, command),
            CliCommand::Certs(command) => certs::run(&output, command),
            CliCommand::Sun(command) => sun::run_file(&output, &command),
            _ => Ok(()),
        };
    }
    let context = Context {
        cluster: global.build_client()?,
        output,
    };
    match cli.command {
        CliCommand::Top(command) => top::run(&context, &command).await,
        CliCommand::Cluster(command) => cluster::run(&context, command).await,
        CliCommand::Doctor(command) => doctor::run(&context, &command).await,
        CliCommand::Drill(command) => drill::run(&context, command).await,
        CliCommand::Wait(command) => wait::run(&context, command).await,
        CliCommand::SupportBundle(command) => support::run(&context, &global, command).await,
        CliCommand::Backup(command) => backup::run(&context, command).await,
        CliCommand::Agents(command) => agents::run(&context, command).await,
        CliCommand::Agent(command) => agent_work::run(&context, command).await,
        CliCommand::Queues(command) => queues::run(&context, command).await,
        CliCommand::Chats(command) => chats::run(&context, command).await,
        CliCommand::Closures(command) => emergency_close::run(&context, command).await,
        CliCommand::Apply(command) => apply::run(&context, command).await,
        CliCommand::Sun(command) => sun::run(&context, &command).await,
        CliCommand::Config(command) => config::run(&context, command).await,
        CliCommand::Load(command) => load::run(&context, command).await,
        CliCommand::Keys(command) => keys::run(&context, command).await,
        CliCommand::Audit(command) => audit::run(&context, &command).await,
        // Local commands are handled above.
        CliCommand::Completion(_) | CliCommand::Man(_) | CliCommand::Context(_) => Ok(()),
        CliCommand::Demo(_) | CliCommand::Hours(_) | CliCommand::Certs(_) => Ok(()),
    }
}

/// Waits for SIGINT, SIGTERM or SIGHUP, and returns the matching error.
pub(crate) async fn stop_signal() -> CliError {
    let wait = async |kind: SignalKind| match signal(kind) {
        Ok(mut signals) => {
            signals.recv().await;
            CliError::Stopped(kind.as_raw_value())
        }
        Err(error) => CliError::from(error),
    };
    tokio::select! {
        failure = wait(SignalKind::interrupt()) => failure,
        failure = wait(SignalKind::terminate()) => failure,
        failure = wait(SignalKind::hangup()) => failure,
    }
}

/// Returns a new request id. The API treats requests with the same id as retries.
fn new_request_id() -> String {
    uuid::Uuid::now_v7().to_string()
}
