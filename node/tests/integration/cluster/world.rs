//! A small, always-open configuration, and queries for cluster state.

use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;

use super::desktop::Desktop;
use super::{Process, retry_on_nodes, wait_until};

/// Returns an agent who speaks one language natively and serves queue `support`.
pub fn support_agent(id: &str, region: &str, language: &str, capacity: u32) -> Agent {
    Agent {
        id: id.into(),
        name: id.into(),
        region: region.into(),
        languages: vec![SpokenLanguage {
            language: language.into(),
            level: LanguageLevel::Native.into(),
        }],
        queues: vec!["support".into()],
        capacity,
        ..Default::default()
    }
}

/// Returns steps that serve a visitor only in their first language.
pub fn first_language_only() -> Vec<RelaxationStep> {
    vec![RelaxationStep {
        language_level: LanguageLevel::Fluent.into(),
        ..Default::default()
    }]
}

/// Returns a configuration with always-open regions `r1` to `r3`, the agents and queue `support`.
pub fn always_open(queue: Queue, agents: Vec<Agent>) -> Configuration {
    let region = |n| Region {
        id: format!("r{n}"),
        time_zone: "Etc/UTC".into(),
        schedule: "always".into(),
        ..Default::default()
    };
    Configuration {
        workspace: Some(Workspace {
            name: "Test".into(),
            ..Default::default()
        }),
        schedules: vec![Schedule {
            id: "always".into(),
            time_zone: "Etc/UTC".into(),
            spans: vec![UtcSpan::from_millis(0, 1 << 47)],
            ..Default::default()
        }],
        regions: (1..=3).map(region).collect(),
        queues: vec![Queue {
            id: "support".into(),
            ..queue
        }],
        agents,
        ..Default::default()
    }
}

/// Applies a configuration and waits until every node accepts agents.
pub async fn apply_config(nodes: &[Process], config: Configuration) {
    let apply = ApplyConfigurationRequest {
        request_id: "world".into(),
        put: Some(config),
        ..Default::default()
    };
    let channels: Vec<_> = nodes.iter().map(|n| n.channel.clone()).collect();
    let applied = retry_on_nodes(&channels, 0, async |channel| {
        AdminServiceClient::new(channel)
            .apply_configuration(apply.clone())
            .await
    });
    applied.await.expect("the configuration is applied");
    for node in nodes {
        wait_until("the node is ready", async || {
            Desktop::open(node, 0).await.is_ok()
        })
        .await;
    }
}

/// Applies a configuration with a single agent, `anna`.
pub async fn apply_anna_config(nodes: &[Process]) {
    let config = always_open(Queue::default(), vec![support_agent("anna", "r1", "en", 2)]);
    apply_config(nodes, config).await;
}

/// Returns the leader's index in `nodes`.
pub async fn leader_index(nodes: &[Process]) -> usize {
    let leader = nodes[0].wait_status().await.leader_id;
    nodes.iter().position(|n| n.id == leader).expect("a leader")
}

/// Returns the state of agent `anna`.
pub async fn anna_state(node: &Process) -> AgentState {
    agent_state(node, "anna").await
}

/// Returns an agent's state, using a linearizable read.
pub async fn agent_state(node: &Process, agent: &str) -> AgentState {
    let request = ListAgentsRequest {
        consistency: Consistency::Linearizable.into(),
        ..Default::default()
    };
    let listed = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        SupervisorServiceClient::new(channel)
            .list_agents(request.clone())
            .await
    });
    let mut agents = listed
        .await
        .expect("a list")
        .into_inner()
        .agents
        .into_iter();
    agents.find(|a| a.agent_id == agent).expect("the agent")
}

/// Returns the id and arrival time of each waiting chat, in queue order.
pub async fn waiting_chats(node: &Process) -> Vec<(String, i64)> {
    let request = ListChatsRequest {
        phase: ChatPhase::Waiting.into(),
        consistency: Consistency::Linearizable.into(),
        ..Default::default()
    };
    let listed = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        SupervisorServiceClient::new(channel)
            .list_chats(request.clone())
            .await
    });
    let mut chats = listed.await.expect("a list").into_inner().chats;
    chats.sort_by_key(|chat| chat.position);
    let place = |chat: Chat| (chat.chat_id, chat.arrived_at.to_millis());
    chats.into_iter().map(place).collect()
}
