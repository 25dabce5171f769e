//! Tests replay of past routing decisions on real processes, across snapshots, log purging and
//! restarts.

use futures::StreamExt as _;
use meridian_proto::livechat::v1::admin_service_client::AdminServiceClient;
use meridian_proto::livechat::v1::explain_chat_request::AsOf;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::{ToMillis as _, to_timestamp};
use tonic::{Code, Status};

use crate::cluster::desktop::{Desktop, start_chat};
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, retry_on_nodes, start_cluster, wait_until};

/// Number of agents in the queue; more than a decision records.
const AGENTS: usize = 40;

async fn explain_at(
    node: &Process,
    chat_id: &str,
    then: Option<AsOf>,
) -> Result<ExplainChatResponse, Status> {
    let request = ExplainChatRequest {
        consistency: Consistency::Linearizable.into(),
        chat_id: chat_id.into(),
        as_of: then,
    };
    let response = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
        let mut client = SupervisorServiceClient::new(channel);
        client.explain_chat(request.clone()).await
    });
    Ok(response.await?.into_inner())
}

/// Starts and leaves many chats, to cause snapshots and log purging.
async fn generate_traffic(node: &Process, chats: usize) {
    let visits = futures::stream::iter(0..chats).map(|n| async move {
        let chat_id = start_chat(node, &format!("visit {n}")).await.chat_id;
        let leave = LeaveChatRequest {
            request_id: format!("leave {n}"),
            chat_id,
        };
        let left = retry_on_nodes(std::slice::from_ref(&node.channel), 0, async |channel| {
            VisitorServiceClient::new(channel)
                .leave_chat(leave.clone())
                .await
        });
        left.await.expect("the visitor leaves");
    });
    // A slow node may reject writes beyond its lowest limit of 32 in flight.
    visits.buffer_unordered(24).collect::<Vec<()>>().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_replay_explains_a_past_decision_with_all_candidates() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = start_cluster(dir.path()).await;
    let mut agents = vec![support_agent("anna", "r1", "en", 2)];
    agents.extend((1..AGENTS).map(|n| {
        let language = if n % 2 == 0 { "en" } else { "de" };
        support_agent(&format!("b{n}"), "r2", language, 1)
    }));
    apply_config(&nodes, always_open(Queue::default(), agents)).await;
    let early = start_chat(&nodes[0], "early").await.chat_id;
    let mut anna = Desktop::open_on_any(&nodes, 0).await;
    anna.set_available().await;
    assert_eq!(anna.accept_next().await, early);
    let now = explain_at(&nodes[0], &early, None)
        .await
        .expect("a timeline");
    let offered = now
        .events
        .iter()
        .find(|e| e.kind() == ChatEventKind::Offered);
    let offered = offered.expect("it was offered").clone();
    assert!(offered.candidates.len() < AGENTS, "a sample is recorded");
    drop(anna);

    // Each chat takes two entries, and each node checks the whole state after each of them.
    generate_traffic(&nodes[1], 450).await;
    for node in &nodes {
        wait_until("two snapshots are taken", async || {
            let status = node.status().await;
            status.is_some_and(|s| s.snapshot_index > 500)
        })
        .await;
    }

    // Replay from the newest snapshot reproduces the current state and violates no invariant.
    for node in &nodes {
        let mut admin = AdminServiceClient::new(node.channel.clone());
        let examined = admin.diagnose(DiagnoseRequest {}).await;
        let findings = examined.expect("diagnostics").into_inner().findings;
        let is_problem =
            |f: &&Finding| f.severity() == Severity::Critical || f.problem.contains("commands");
        assert_eq!(findings.iter().find(is_problem), None);
    }

    // Before the offer, the chat was waiting and no agent was available.
    let mut explanations = Vec::new();
    for node in &nodes {
        let then = Some(AsOf::AtIndex(offered.log_index - 1));
        let response = explain_at(node, &early, then).await.expect("retained");
        let chat = response.chat.as_ref().expect("the chat");
        assert_eq!(chat.phase(), ChatPhase::Waiting, "as it was then");
        assert_eq!(response.candidates.len(), AGENTS);
        let rejected = |rule: &str| {
            response
                .candidates
                .iter()
                .filter(|c| c.rule == rule)
                .count()
        };
        assert_eq!((rejected("presence"), rejected("language")), (20, 20));
        assert!(response.wait_reasons.is_some() && response.events.len() == 1);
        explanations.push(response);
    }
    assert!(explanations.windows(2).all(|pair| pair[0] == pair[1]));

    // The replayed offer lists every agent as a candidate.
    let index = Some(AsOf::AtIndex(offered.log_index));
    let response = explain_at(&nodes[2], &early, index)
        .await
        .expect("retained");
    assert_eq!(
        response.chat.as_ref().expect("the chat").phase(),
        ChatPhase::Offered
    );
    let candidates = &response.events.last().expect("the offer").candidates;
    assert_eq!(candidates.len(), AGENTS);
    assert!(response.events.last().expect("the offer").complete);
    assert_eq!(candidates[0], offered.candidates[0], "chosen, and why");
    assert_eq!(response.log_index, offered.log_index);

    // Query by time. A time before the chat's arrival is rejected.
    let at = Some(AsOf::AtTime(offered.occurred_at.expect("a time")));
    let by_time = explain_at(&nodes[0], &early, at).await.expect("retained");
    assert!(
        by_time.log_index >= offered.log_index
            && by_time.state_at.to_millis() <= offered.occurred_at.to_millis()
    );
    let arrived = now.chat.as_ref().expect("the chat").arrived_at.to_millis();
    let before = explain_at(
        &nodes[0],
        &early,
        to_timestamp(arrived - 1).map(AsOf::AtTime),
    )
    .await;
    let before = before.expect_err("it had not arrived");
    assert_eq!(before.code(), Code::InvalidArgument, "{before}");

    // Replay works after a restart, and returns an error if retention is off.
    nodes[2].kill();
    nodes[2].restart();
    let again = explain_at(&nodes[2], &early, index)
        .await
        .expect("retained");
    assert_eq!(again, response);
    nodes[2].kill();
    nodes[2]
        .arguments
        .extend(["--replay-retention-mib".into(), "0".into()]);
    nodes[2].restart();
    let gone = explain_at(&nodes[2], &early, index).await;
    let gone = gone.expect_err("nothing is kept");
    assert_eq!(gone.code(), Code::FailedPrecondition, "{gone}");
    assert!(explain_at(&nodes[0], &early, index).await.is_ok());
}
