//! Measures the processor time that search and reports add to a chat.

use anyhow::{Context as _, bail, ensure};
use futures::future::try_join_all;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tonic::transport::Channel;

use super::chats::{self, ChatEndNotifier, LASTING_TOPIC};
use super::visitor::start_chat_request;
use crate::cluster::BenchCluster;
use crate::machine::processor_time;
use crate::measures::BenchContext;
use crate::report::{GoalResult, Section, Table, figure};

/// Visitors that chat at once.
const VISITORS: usize = 64;
const MESSAGES: u32 = 20;
const WORDS_PER_MESSAGE: u32 = 12;
const VOCABULARY: f64 = 100_000.0;
/// The largest processor time of a chat, relative to one that is not indexed.
const GOAL: f64 = 1.15;

/// Writes a message whose words have the frequencies of natural language.
fn write_message(seed: &mut u64) -> api::OutgoingMessage {
    let words = (0..WORDS_PER_MESSAGE).map(|_| {
        *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let uniform = (*seed >> 11) as f64 / (1_u64 << 53) as f64;
        format!("w{}", VOCABULARY.powf(uniform) as u64)
    });

    api::OutgoingMessage {
        text: Vec::from_iter(words).join(" "),
        ..Default::default()
    }
}

/// Plays one chat. The visitor's stream and a staff stream on another node deliver each message.
async fn play_chat(number: u64, own: &Channel, other: &Channel) -> anyhow::Result<()> {
    let mut visitor = VisitorServiceClient::new(own.clone());
    let mut conversation = ConversationServiceClient::new(own.clone());
    let start = start_chat_request(format!("chat{number}"), LASTING_TOPIC.to_owned());
    let started = visitor.start_chat(start).await?.into_inner();
    let chat_id = started.chat.context("no chat")?.chat_id;

    let watch = api::WatchConversationRequest {
        chat_id: chat_id.clone(),
        after_number: 0,
    };
    let mut shown = conversation.watch_conversation(watch).await?.into_inner();
    loop {
        let chat = shown.message().await?.context("the stream ended")?.chat;
        if chat.is_some_and(|chat| chat.phase() == api::ChatPhase::Active) {
            break;
        }
    }

    let watch = api::WatchStaffConversationsRequest {
        chats: vec![api::ConversationCursor {
            chat_id: chat_id.clone(),
            ..Default::default()
        }],
        staff: None,
    };
    let mut staff = ConversationServiceClient::new(other.clone());
    let mut desk = staff.watch_staff_conversations(watch).await?.into_inner();

    let mut seed = number;
    for sequence in 1..=MESSAGES {
        let send = api::SendMessagesRequest {
            chat_id: chat_id.clone(),
            sender_id: "page".to_owned(),
            first_sequence: sequence,
            messages: vec![write_message(&mut seed)],
            ..Default::default()
        };
        let sent = conversation.send_messages(send).await?.into_inner();
        let last = sent.last_number;
        while !has_entry(shown.message().await?.context("no update")?.messages, last) {}
        while !has_entry(desk.message().await?.context("no update")?.messages, last) {}
    }

    let leave = api::LeaveChatRequest {
        request_id: format!("leave{number}"),
        chat_id,
    };
    visitor.leave_chat(leave).await?;
    Ok(())
}

fn has_entry(batch: Option<api::EntryBatch>, number: u32) -> bool {
    batch.is_some_and(|batch| batch.entries.iter().any(|entry| entry.number == number))
}

/// Returns the chats in a node's report; `None` if its store has failed.
async fn count_reported_chats(node: &Channel) -> Option<u32> {
    let mut reports = ReportServiceClient::new(node.clone());
    loop {
        let report = reports.get_report(api::GetReportRequest::default()).await;
        let report = report.ok()?.into_inner();
        if let Some(totals) = report.totals {
            return Some(totals.chats);
        }
        if report.status?.indexed_event == 0 {
            return None;
        }
    }
}

/// Returns the processor time of all nodes per chat, in µs, until their stores are current.
async fn measure_chat_cost(bench: &BenchContext, is_indexed: bool) -> anyhow::Result<f64> {
    let arguments = ["--messages-per-second=1000".to_owned()];
    let cluster = if is_indexed {
        BenchCluster::start_local(bench, 3, &arguments).await?
    } else {
        BenchCluster::start_without_store(bench, 3, &arguments).await?
    };
    let mut agents = chats::start_agents(&cluster, 2, &ChatEndNotifier::new(0).0).await?;
    let channels = cluster.channels(2 * VISITORS, None).await?;
    let chats_each: u64 = bench.either(2, 30);

    let before = processor_time(&cluster.pids())?;
    let visitors = channels.chunks(2).zip(0_u64..).map(|(pair, n)| async move {
        for number in n * chats_each..(n + 1) * chats_each {
            play_chat(number, &pair[0], &pair[1]).await?;
        }
        anyhow::Ok(())
    });
    tokio::select! {
        played = try_join_all(visitors) => played?,
        Some(exited) = agents.join_next() => bail!("an agent exited early: {exited:?}"),
    };

    let chats = chats_each as u32 * VISITORS as u32;
    if is_indexed {
        for node in &channels[..3] {
            let reported = count_reported_chats(node).await;
            ensure!(reported == Some(chats), "a store has {reported:?} chats");
        }
    }
    let busy = processor_time(&cluster.pids())? - before;
    if !is_indexed {
        let reported = count_reported_chats(&channels[0]).await;
        ensure!(reported.is_none(), "a node without a store has indexed");
    }

    agents.shutdown().await;
    cluster.stop().await;
    Ok(busy.as_secs_f64() * 1e6 / f64::from(chats))
}

/// Plays the same chats on clusters with and without a store, in turn.
///
/// # Errors
/// A node does not start, or a client fails.
pub async fn measure_indexing(bench: &BenchContext) -> anyhow::Result<Section> {
    let columns = ["CPU us/chat, not indexed", "CPU us/chat, indexed"];
    let mut table = Table::new("", &columns);
    let mut ratios = Vec::new();
    for _ in 0..bench.rounds() {
        let plain = measure_chat_cost(bench, false).await?;
        let indexed = measure_chat_cost(bench, true).await?;
        table.row([plain, indexed].map(figure));
        ratios.push(indexed / plain);
    }

    let label = "CPU time per chat relative to one that is not indexed";
    Ok(Section {
        title: "Cost of search and reports".to_owned(),
        how: format!(
            "Three local nodes serve {VISITORS} visitors, who chat back to back. An agent accepts \
             each chat. The visitor sends {MESSAGES} messages of {WORDS_PER_MESSAGE} words, which \
             two streams deliver, and leaves. CPU time is the sum over all nodes, until their \
             stores are current. For the comparison, a file takes the place of each node's store, \
             so that nothing is indexed. The daily merge of the index is not included."
        ),
        tables: vec![table],
        reaches: vec![GoalResult::ratio_at_most(label, &ratios, GOAL)],
        ..Default::default()
    })
}
