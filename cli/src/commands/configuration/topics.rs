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

/// Describes each topic of `put` that cannot route a chat. `kept` has the objects that stay.
pub(super) fn list_idle_topics(put: &api::Configuration, kept: &api::Configuration) -> Vec<String> {
    let Some(workspace) = &put.workspace else {
        return Vec::new();
    };

    let mut problems = Vec::new();
    for api::Topic {
        id, skill, queue, ..
    } in &workspace.topics
    {
        if !skill.is_empty() && !has_skill(put, skill) && !has_skill(kept, skill) {
            problems.push(format!(
                "topic '{id}' needs skill '{skill}', which nobody has; add it to the `skills` of \
                 an agent or a team"
            ));
        }
        if !queue.is_empty() && !allows_queue(workspace, queue) {
            problems.push(format!(
                "topic '{id}' moves only chats of API clients to queue '{queue}'; add that to a \
                 widget's `queues`, or to the `topic_queues` of a support address or a channel"
            ));
        }
    }
    problems
}

fn has_skill(configuration: &api::Configuration, skill: &str) -> bool {
    let of_agents = configuration.agents.iter().flat_map(|agent| &agent.skills);
    let of_teams = configuration.teams.iter().flat_map(|team| &team.skills);
    of_agents.chain(of_teams).any(|held| held.skill == skill)
}

fn allows_queue(workspace: &api::Workspace, queue: &str) -> bool {
    let widgets = workspace.widgets.iter().flat_map(|widget| &widget.queues);
    let addresses = workspace.support_addresses.iter();
    let channels = workspace.channels.iter();

    widgets
        .chain(addresses.flat_map(|address| &address.topic_queues))
        .chain(channels.flat_map(|channel| &channel.topic_queues))
        .any(|allowed| allowed == queue)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_file(widget_queue: &str) -> api::Configuration {
        let topic = api::Topic {
            skill: "cards".into(),
            queue: "bills".into(),
            ..Default::default()
        };
        let widget = api::Widget {
            queues: vec![widget_queue.into()],
            ..Default::default()
        };
        api::Configuration {
            workspace: Some(api::Workspace {
                topics: vec![topic],
                widgets: vec![widget],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn a_topic_is_idle_without_its_specialist_or_an_entrance() {
        let problems = list_idle_topics(&build_file("help"), &api::Configuration::default());
        assert!(problems[0].contains("skill 'cards'") && problems[1].contains("queue 'bills'"));

        let kept = api::Configuration {
            teams: vec![api::Team {
                skills: vec![api::SkillLevel {
                    skill: "cards".into(),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        assert!(list_idle_topics(&build_file("bills"), &kept).is_empty());
    }
}
