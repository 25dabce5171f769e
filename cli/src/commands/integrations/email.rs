//! `meridian email`: tests the mail server, and takes replies from it.

pub mod receive;

use std::time::Duration;

use clap::Subcommand;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::delivery_service_client::DeliveryServiceClient;

use crate::commands::Context;
use crate::error::CliError;
use crate::output::printable;

/// Minimum timeout of a test. It exceeds the node's, which names the step that timed out.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Subcommands of `meridian email`.
#[derive(Debug, Subcommand)]
pub enum EmailCommand {
    /// Send a test email, and show each step with the SMTP server
    ///
    /// One node sends it. `meridian doctor` checks that every node reaches the server. Exits with 1
    /// if a step fails.
    Test {
        /// The recipient
        address: String,
    },
    /// Add the reply on standard input to its chat
    ///
    /// A mail server runs it for each email to --email-reply-to. It exits with 0 if the email
    /// is in a chat or listed as ignored. Any failure exits with 75, so that the server retries.
    Receive,
}

/// Runs the command.
///
/// # Errors
/// If the cluster rejects it, or a step of the test fails.
pub async fn run(context: &Context, command: EmailCommand) -> Result<(), CliError> {
    match command {
        EmailCommand::Test { address } => send_test_email(context, address).await,
        EmailCommand::Receive => receive::receive_email(context).await,
    }
}

async fn send_test_email(context: &Context, address: String) -> Result<(), CliError> {
    let cluster = context.cluster.with_min_timeout(TEST_TIMEOUT);
    let request = api::SendTestEmailRequest { address };
    let call = cluster.call(request, DeliveryServiceClient::send_test_email);
    let answer = call.await?.value;

    let output = &context.output;
    output.print_document(&answer, || describe_steps(&answer.steps))?;
    match answer.steps.iter().find(|step| step.failed) {
        None => Ok(()),
        Some(step) => Err(CliError::Failed(format!(
            "node {} did not send the email: {}",
            answer.node_id, step.fix
        ))),
    }
}

fn describe_steps(steps: &[api::TestEmailStep]) -> String {
    let lines = steps.iter().map(|step| {
        let result = if step.failed { "FAILED" } else { "ok" };
        format!("{result:<6}  {:<9}  {}", step.name, printable(&step.detail))
    });
    lines.collect::<Vec<_>>().join("\n")
}
