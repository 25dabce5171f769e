//! Visitors of the bots' queue. They talk, and some ask for a person or call the chat solved.

use std::sync::Arc;

use futures::future::join;
use meridian_client::{ChatParticipant, EntryList, MessageSender};
use meridian_core::model::bot::CHOICE_SOLVED;
use meridian_proto::livechat::v1::bot_service_client::BotServiceClient;
use meridian_proto::livechat::v1::*;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::BOT_QUEUE;
use super::checker::BotRecords;
use crate::fixture::LANGUAGES;
use crate::harness::{
    ClientHost, RESPONSE_TIMEOUT, RunPhase, WorkloadHarness, await_response, random_delay,
};
use crate::talk::WorkloadTalker;
use crate::visitors::{retry_start, run_out_of_patience};

/// Spawns about eight visitors, at random intervals until the cooldown.
pub(super) async fn run_arrivals(
    harness: WorkloadHarness,
    records: Arc<Mutex<BotRecords>>,
    mut random: ChaCha8Rng,
) {
    let every = (harness.calendar.ends - harness.calendar.begins) / 8;
    let mut visitors = JoinSet::new();
    for number in 0.. {
        let pause = every.mul_f64(random.random_range(0.1..2.0));
        if harness.sleep_or_phase(pause, RunPhase::Cooldown).await {
            break;
        }
        visitors.spawn(run_visitor(
            harness.clone(),
            records.clone(),
            number,
            random.random(),
        ));
    }
    visitors.join_all().await;
}

async fn run_visitor(
    harness: WorkloadHarness,
    records: Arc<Mutex<BotRecords>>,
    number: u64,
    seed: u64,
) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let host = ClientHost {
        number: 9_000_000 + number,
        region: random.random_range(0..3),
    };
    let name = format!("front-{number}");
    let request = StartChatRequest {
        request_id: name.clone(),
        queue_id: BOT_QUEUE.to_owned(),
        languages: vec![LANGUAGES[random.random_range(0..3)].to_owned()],
        visitor_id: name.clone(),
        topic: "help".to_owned(),
        ..Default::default()
    };

    let actor = format!("visitor:{name}");
    let started = tokio::select! {
        biased;
        started = retry_start(&harness, &mut random, host, &actor, &request) => started,
        () = run_out_of_patience(&harness, &name) => return,
    };
    let id = match started {
        Ok(chat) => chat.chat_id,
        Err(status) => {
            let violation = format!("{name} is rejected: {status}");
            return harness.checker.record_violation(violation);
        }
    };
    harness.trace.log_event(format!("{name} is {id}"));
    harness.record_admitted(&name, &id);

    let talker = WorkloadTalker::new(&harness, host, &id, None, &mut random);
    let ((), incident) = join(talker.talk(), leave_bot(&harness, &mut random, host, &id)).await;
    if let Some(incident) = incident {
        records.lock().count(incident);
    }
}

/// Sometimes asks for a person, or calls the chat solved. Returns the acknowledged incident.
async fn leave_bot(
    harness: &WorkloadHarness,
    random: &mut ChaCha8Rng,
    host: ClientHost,
    chat: &str,
) -> Option<&'static str> {
    let pause = random_delay(random, 500, 8_000);
    if harness.sleep_or_phase(pause, RunPhase::Cooldown).await || random.random_bool(0.6) {
        return None;
    }

    if random.random_bool(0.5) {
        let request = RequestPersonRequest {
            request_id: "person".to_owned(),
            chat_id: chat.to_owned(),
        };
        let channel = harness.channels.channel(host, harness.random_node(random));
        let mut client = BotServiceClient::new(channel);
        let response = await_response(client.request_person(request)).await;
        return response.is_ok().then_some("person_requested");
    }

    let message = OutgoingMessage {
        text: "That helped".to_owned(),
        choice_id: CHOICE_SOLVED.to_owned(),
        ..Default::default()
    };
    let page = ChatParticipant::new(harness.random_rotation(host, random), chat, None);
    let mut sender = MessageSender::new(page, "buttons");
    harness.with_journey(chat, |journey| journey.left = true);

    let sending = sender.send_messages(EntryList::Public, vec![message]);
    matches!(timeout(RESPONSE_TIMEOUT, sending).await, Ok(Ok(_))).then_some("solved_picked")
}
