//! `meridian topics`: shows which topic a question matches.

use clap::Subcommand;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::topic_service_client::TopicServiceClient;

use crate::commands::Context;
use crate::error::CliError;

/// Subcommands of `meridian topics`.
#[derive(Debug, Subcommand)]
pub enum TopicsCommand {
    /// Show the topic that a visitor's question would match
    ///
    /// A node matches the question with the applied topics. No chat is started.
    Test {
        /// The visitor's message
        question: String,
        /// The queue in which the chat would start [default: the first that is not restricted]
        #[arg(long, value_name = "ID")]
        queue: Option<String>,
    },
}

/// Runs the command.
///
/// # Errors
/// Fails if there is no topic, or the call fails.
pub async fn run(context: &Context, command: TopicsCommand) -> Result<(), CliError> {
    let TopicsCommand::Test { question, queue } = command;
    let request = api::TestTopicRequest {
        text: question,
        queue_id: queue.unwrap_or_default(),
    };
    let call = context.call(request, TopicServiceClient::test_topic);

    let found = call.await?;
    context
        .output
        .print_document(&found, || describe_match(&found))
}

fn describe_match(found: &api::TestTopicResponse) -> String {
    if found.topic_id.is_empty() {
        return "no topic clearly fits, so the chat is routed as usual".to_owned();
    }

    let mut parts = vec![format!("topic '{}'", found.topic_id)];
    if !found.skill.is_empty() {
        parts.push(format!("prefers skill '{}'", found.skill));
    }
    if !found.queue_id.is_empty() {
        parts.push(format!("goes to queue '{}' if it may", found.queue_id));
    }
    parts.join("; ")
}
