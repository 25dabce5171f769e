//! A fixture of three mock nodes: afternoon in Europe, morning in America, night in Asia.
//!
//! Its chats, queues and agents are consistent, and its messages imitate those of real nodes.

use meridian_proto::livechat::v1::*;
use meridian_proto::time::{to_duration, to_timestamp};

use crate::{MockNode, Script};

/// The fixture's current time, in UTC.
pub const NOW: &str = "2026-12-17 14:30:05";

/// Starts the three nodes. Their addresses are fixed because they appear in the output.
pub async fn start_nodes() -> Vec<MockNode> {
    let mut nodes = Vec::new();
    for id in 1..=3_u8 {
        let script = Script {
            agents: fixture_agents(),
            queues: fixture_queues(),
            chats: fixture_chats(),
            explanation: fixture_explanation(),
            status: Some(fixture_status(id.into())),
            diagnostics: fixture_diagnostics(),
            ..Default::default()
        };
        nodes.push(MockNode::start_at(script, ([127, 48, 0, id], 7001).into()).await);
    }
    nodes
}

/// Returns the time `seconds` after [`NOW`], in ms since 1970.
fn time_after(seconds: i64) -> i64 {
    let now: jiff::Timestamp = format!("{NOW}Z").parse().unwrap();
    now.as_millisecond() + seconds * 1_000
}

/// Returns the log index `seconds` ago, at one entry per second.
fn index_before(seconds: i64) -> u64 {
    48_213 - seconds as u64
}

fn fixture_agents() -> Vec<AgentState> {
    let agent = |id: &str, name: &str, region: &str, presence: Presence, load, capacity| {
        let (node_id, shift_edge_s) = match region {
            "eu" => (1, 8_995),
            "us" => (2, 26_995),
            _ => (3, 37_795),
        };
        AgentState {
            agent_id: id.to_owned(),
            name: name.to_owned(),
            region_id: region.to_owned(),
            presence: presence.into(),
            on_shift: region != "ap",
            load,
            capacity,
            node_id: if presence == Presence::Offline {
                0
            } else {
                node_id
            },
            shift_changes_at: to_timestamp(time_after(shift_edge_s)),
            ..Default::default()
        }
    };
    vec![
        agent("ana", "Ana Sousa", "eu", Presence::Available, 1, 3),
        agent("bruno", "Bruno Costa", "eu", Presence::Available, 1, 1),
        agent("chloe", "Chloé Martin", "eu", Presence::Disconnected, 1, 3),
        AgentState {
            break_due: true,
            ..agent("dana", "Dana Cohen", "us", Presence::Available, 1, 3)
        },
        agent("eli", "Eli Brooks", "us", Presence::NotResponding, 0, 2),
        agent("fern", "Fern Walker", "us", Presence::Break, 1, 3),
        agent("goro", "佐藤 五郎", "ap", Presence::Offline, 0, 2),
        AgentState {
            overtime: true,
            ..agent("hana", "김하나", "ap", Presence::Available, 1, 2)
        },
    ]
}

fn wait_estimate(mean_ms: u32, low_ms: u32, high_ms: u32) -> Option<ExpectedWait> {
    Some(ExpectedWait {
        mean: to_duration(u64::from(mean_ms)),
        low: to_duration(u64::from(low_ms)),
        high: to_duration(u64::from(high_ms)),
    })
}

fn fixture_queues() -> Vec<QueueState> {
    vec![
        QueueState {
            queue_id: "billing".to_owned(),
            opens_at: to_timestamp(time_after(62_995)),
            deferred: 1,
            service_level_target: 80,
            ..Default::default()
        },
        QueueState {
            queue_id: "sales".to_owned(),
            open: true,
            offered: 1,
            active: 1,
            wrap_up: 1,
            agents_ready: 2,
            agents_staffed: 3,
            received: 21,
            answered: 19,
            answered_in_target: 18,
            abandoned: 1,
            service_level: Some(90),
            service_level_target: 80,
            average_speed_of_answer: to_duration(14_200),
            average_handle_time: to_duration(412_000),
            average_estimate_error: to_duration(6_000),
            expected_wait: wait_estimate(9_000, 4_000, 14_000),
            ..Default::default()
        },
        QueueState {
            queue_id: "support".to_owned(),
            open: true,
            waiting: 2,
            active: 3,
            oldest_arrived_at: to_timestamp(time_after(-50)),
            customers: Some(WaitingCustomers {
                total: 2,
                in_line: 2,
                oldest_live_at: to_timestamp(time_after(-50)),
                ..Default::default()
            }),
            agents_ready: 3,
            agents_staffed: 4,
            received: 34,
            answered: 25,
            answered_in_target: 20,
            abandoned: 2,
            service_level: Some(74),
            service_level_target: 80,
            average_speed_of_answer: to_duration(38_700),
            average_handle_time: to_duration(655_000),
            average_estimate_error: to_duration(21_000),
            expected_wait: wait_estimate(140_000, 85_000, 195_000),
            ..Default::default()
        },
    ]
}

/// Returns a chat that arrived `age_s` seconds ago. `id` is the timestamp part of its id.
fn fixture_chat(
    id: &str,
    age_s: i64,
    queue: &str,
    phase: ChatPhase,
    agent: &str,
    speaks: &str,
) -> Chat {
    Chat {
        chat_id: format!("1ma2{id}rhhee7qv4ysr5s"),
        queue_id: queue.to_owned(),
        phase: phase.into(),
        languages: speaks.split(' ').map(str::to_owned).collect(),
        arrived_at: to_timestamp(time_after(-age_s)),
        agent_id: agent.to_owned(),
        channel: "chat".to_owned(),
        log_index: index_before(age_s),
        ..Default::default()
    }
}

/// Returns the chat that has a timeline. No agent who speaks Catalan or Spanish accepts it.
fn catalan_chat() -> Chat {
    Chat {
        priority: 2,
        position: 1,
        expected_wait: wait_estimate(45_000, 20_000, 70_000),
        log_index: index_before(10),
        ..fixture_chat("6ggkr", 50, "support", ChatPhase::Waiting, "", "ca es")
    }
}

fn fixture_chats() -> Vec<Chat> {
    use ChatPhase::{Active, Closed, Deferred, Offered, Waiting, WrapUp};
    vec![
        Chat {
            close_reason: CloseReason::Answered.into(),
            ..fixture_chat("5hw4r", 1_054, "sales", Closed, "", "ja")
        },
        fixture_chat("5ra6g", 843, "support", Active, "hana", "ko en"),
        fixture_chat("5z5xr", 618, "sales", WrapUp, "fern", "en-US"),
        fixture_chat("63hjg", 475, "support", Active, "chloe", "fr-CH de-CH"),
        Chat {
            channel: "sms".to_owned(),
            ..fixture_chat("67x78", 332, "support", Active, "bruno", "pt-BR")
        },
        Chat {
            due_at: to_timestamp(time_after(62_995)),
            ..fixture_chat("6catg", 187, "billing", Deferred, "", "de-AT")
        },
        Chat {
            kind: "booking".to_owned(),
            preferred_agent_id: "ana".to_owned(),
            ..fixture_chat("6dkv0", 145, "sales", Active, "ana", "pt-PT en")
        },
        catalan_chat(),
        Chat {
            position: 2,
            ..fixture_chat("6ha08", 24, "support", Waiting, "", "uk ru")
        },
        fixture_chat("6hnq8", 12, "sales", Offered, "dana", "en-GB"),
    ]
}

fn fixture_explanation() -> ExplainChatResponse {
    let event = |ago: i64, kind: ChatEventKind, agent: &str, detail: &str, candidates| ChatEvent {
        log_index: index_before(ago),
        occurred_at: to_timestamp(time_after(-ago)),
        kind: kind.into(),
        agent_id: agent.to_owned(),
        detail: detail.to_owned(),
        candidates,
        version: 12,
        complete: false,
    };
    let candidate = |agent: &str, rule: &str, reason: &str| Candidate {
        agent_id: agent.to_owned(),
        eligible: rule == "language_rank",
        reason: reason.to_owned(),
        rule: rule.to_owned(),
    };
    let exactly = "speaks the first language exactly; nobody else was free";
    let second = "speaks the visitor's language no. 2; nobody else was free";
    let no_language = "speaks no wanted language well enough yet";
    let declined = "declined, missed or handed it on within the last 60 s";
    let bruno = candidate("bruno", "capacity", "1 of 1 units in use, the chat takes 1");
    let first = vec![
        candidate("ana", "language_rank", exactly),
        bruno.clone(),
        candidate("eli", "language", no_language),
    ];
    let then = vec![
        candidate("eli", "language_rank", second),
        candidate("ana", "declined", declined),
        bruno.clone(),
    ];
    let now = vec![
        candidate("ana", "declined", declined),
        bruno,
        candidate("fern", "presence", "is on a break"),
        candidate("eli", "presence", "is not responding"),
        candidate("chloe", "presence", "is disconnected"),
        candidate("goro", "presence", "is offline"),
        candidate("dana", "language", no_language),
        candidate("hana", "language", no_language),
    ];
    let summary = "agents excluded: 4 by presence, 2 by language, 1 by capacity, 1 by declined";
    ExplainChatResponse {
        chat: Some(catalan_chat()),
        events: vec![
            event(50, ChatEventKind::Arrived, "", "", Vec::new()),
            event(50, ChatEventKind::Offered, "ana", "", first),
            event(
                44,
                ChatEventKind::Declined,
                "ana",
                "on the phone",
                Vec::new(),
            ),
            event(30, ChatEventKind::Offered, "eli", "", then),
            event(10, ChatEventKind::Missed, "eli", "", Vec::new()),
        ],
        candidates: now,
        log_index: index_before(0),
        wait_reasons: Some(WaitReasons {
            summary: summary.to_owned(),
            next_step: Some(NextStep {
                starts_at: to_timestamp(time_after(70)),
                agents: 2,
                agents_staffed: 1,
                changes: vec!["language level working".to_owned()],
            }),
            ..Default::default()
        }),
        state_at: to_timestamp(time_after(0)),
    }
}

fn fixture_status(node_id: u64) -> GetClusterStatusResponse {
    let member = |node_id: u64, region: &str, agents, behind| Member {
        node_id,
        region_id: region.to_owned(),
        peer_address: format!("127.48.0.{node_id}:7101"),
        voter: true,
        leader: node_id == 1,
        matched_index: index_before(behind),
        agents,
        ..Default::default()
    };
    GetClusterStatusResponse {
        cluster_id: "helpdesk".to_owned(),
        node_id,
        leader_id: 1,
        term: 7,
        last_log_index: index_before(0),
        committed_index: index_before(0),
        applied_index: index_before(0),
        snapshot_index: 48_000,
        members: vec![
            member(1, "eu", 2, 0),
            member(2, "us", 3, 1),
            member(3, "ap", 1, 2),
        ],
        state_hash: 0x5d1f_09c2_7ab3_e846,
        max_failover_time: to_duration(2_400),
        version: "0.1.0".to_owned(),
        cluster_uuid: "1m8zr4c1qj0v5e9t7hx2wbn".to_owned(),
        writes_in_flight: if node_id == 1 { 3 } else { 0 },
        ..Default::default()
    }
}

fn fixture_diagnostics() -> DiagnoseResponse {
    let finding = |severity: Severity, kind: &str, id: &str, what: &str, fix: &str| Finding {
        severity: severity.into(),
        kind: kind.to_owned(),
        id: id.to_owned(),
        problem: what.to_owned(),
        fix: fix.to_owned(),
    };
    let findings = vec![
        finding(
            Severity::Warning,
            "queue",
            "billing",
            "no agent serves it, and nobody does where it overflows to: its chats wait in vain",
            "name it in `queues` of an agent, or let it overflow into one that is served",
        ),
        finding(
            Severity::Warning,
            "API key",
            "website",
            "it expires within two weeks: whoever calls with it is refused from then on",
            "make another (`meridian keys create`), have it used, and delete this one",
        ),
        finding(
            Severity::Notice,
            "API key",
            "old-shop",
            "it has expired: whoever calls with it is refused",
            "delete it with `meridian keys delete`",
        ),
    ];
    DiagnoseResponse {
        secret_digests: Default::default(),
        backup_age: None,
        log_index: index_before(0),
        started_at: to_timestamp(time_after(0)),
        findings,
        duration: to_duration(0),
    }
}
