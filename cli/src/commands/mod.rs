//! One folder per group of the help, with one module per command. Commands take their arguments
//! and a [`Context`], and use no global state.

pub mod chats_and_agents;
pub mod cluster;
pub mod command_line;
pub mod configuration;
pub mod integrations;
pub mod security;
pub mod testing;
pub mod troubleshooting;

mod confirm;
mod pagination;
mod stdin;
mod watch;

use prost_reflect::prost::Message;
use tokio::signal::unix::{SignalKind, signal};
use tonic::{Request, Response, Status};

use crate::client::{ClusterClient, ServiceClient};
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

impl Context {
    /// Sends a request with [`ClusterClient::call`], and returns only the response's message.
    async fn call<C: ServiceClient, Q: Message + Clone, R>(
        &self,
        request: Q,
        send: impl AsyncFn(&mut C, Request<Q>) -> Result<Response<R>, Status>,
    ) -> Result<R, CliError> {
        Ok(self.cluster.call(request, send).await?.value)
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

/// Returns a file's display name and content. `-` means standard input. Errors name `argument`.
fn read_input(argument: &str, path: &str) -> Result<(String, String), CliError> {
    if path == "-" {
        let text = std::io::read_to_string(std::io::stdin())?;
        return Ok(("stdin".to_owned(), text));
    }
    let text = std::fs::read_to_string(path)
        .map_err(|error| CliError::Usage(format!("{argument}: cannot read {path}: {error}")))?;
    Ok((path.to_owned(), text))
}
