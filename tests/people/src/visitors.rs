//! Visitors, who insist on being taken in: most stay until they are served, some leave, some want to be called back.

use std::time::Duration;

use anyhow::Context as _;
use futures::future::try_join_all;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::chat_model::ChatOp;
use crate::observers::follow;
use crate::operator::failover_takes;
use crate::harness::{Person, Stage, Turn, answered, between};
use crate::fixture::{LANGUAGES, QUEUES};

/// How long a visitor goes on trying to be taken in.
const PATIENCE: Duration = Duration::from_secs(60);
/// Before a node is asked again that must take people in.
const AGAIN: Duration = Duration::from_millis(100);

/// Lets visitors come, one after another, until the evening.
pub async fn come(stage: Stage, seed: u64, every: Duration) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut tasks = Vec::new();
    for number in 0.. {
        let pause = every.mul_f64(random.random_range(0.1..2.0));
        if stage.rests(pause, Turn::Evening).await {
            break;
        }
        let seed = random.random();
        tasks.push(tokio::spawn(visit(stage.clone(), number, seed)));
    }
    for task in tasks {
        let _ = task.await;
    }
}

/// One visitor: asks to be taken in, again and again under one request id, at whichever node answers, and sometimes at
/// two at once; some leave.
async fn visit(stage: Stage, number: u64, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let region = random.random_range(0..3);
    let me = Person { number, region };
    // A visitor without a name is known by a request id that nobody can guess.
    let (request, visitor) = match random.random_bool(0.3) {
        true => (format!("{:032x}", random.random::<u128>()), String::new()),
        false => (format!("visit-{number}"), format!("v{}", number % 17)),
    };
    let who = match visitor.as_str() {
        "" => "visitor".to_owned(),
        name => format!("visitor:{name}"),
    };
    let ask = StartChatRequest {
        request_id: request.clone(),
        queue_id: QUEUES[usize::from(random.random_bool(0.2))].to_owned(),
        languages: vec![LANGUAGES[random.random_range(0..3)].to_owned()],
        visitor_id: visitor.clone(),
        priority: if random.random_bool(0.1) { 5 } else { 0 },
        vip: random.random_bool(0.1),
        lease_ms: if random.random_bool(0.2) { 5_000 } else { 0 },
        ..Default::default()
    };
    let (mut began, mut turn) = (Instant::now(), stage.now());
    let asked = stage.ledger.begin_request();
    let mut sent = 0;
    let chat = loop {
        let now = stage.now();
        if now > turn {
            // Nothing fails any more: whoever still waits is patient anew, and taken in.
            (began, turn) = (Instant::now(), now);
        }
        if began.elapsed() > PATIENCE {
            let gives_up = format!("{request} gives up after {sent} tries");
            stage.trace.tell(&gives_up);
            stage.promises.lock().unknown += 1;
            if turn > Turn::Day {
                let what = format!("5: {gives_up}, {PATIENCE:?} after the last fault");
                stage.ledger.record_violation(what);
            }
            return;
        }
        sent += 1;
        let node = stage.some_node(&mut random);
        let answer = if random.random_bool(0.1) {
            let other = stage.some_node(&mut random);
            let (one, two) = tokio::join!(
                start(&stage, me, node, ask.clone()),
                start(&stage, me, other, ask.clone())
            );
            for told in [&one, &two].into_iter().flatten() {
                stage.ledger.check_chat_id(&who, &request, &told.chat_id);
            }
            one.or(two)
        } else {
            start(&stage, me, node, ask.clone()).await
        };
        match answer {
            Ok(chat) => break chat,
            Err(status) if status.code() == Code::InvalidArgument => {
                let why = status.message();
                stage.trace.tell(format!("{request} refused: {why}"));
                return;
            }
            Err(_) => sleep(between(&mut random, 50, 1_000)).await,
        }
    };
    let id = chat.chat_id;
    stage
        .trace
        .tell(format!("{request} is {id} after {sent} tries"));
    stage.ledger.check_response(&who, &request, asked, true, None);
    stage.ledger.check_chat_id(&who, &request, &id);
    stage.takes_in(&request, &id);
    if visitor.is_empty() && random.random_bool(0.5) {
        repeat_as_stranger(&stage, &mut random, &ask, &id).await;
    }
    if ask.lease_ms > 0 {
        // Their chat lives as long as their page does: until they have had enough, or the evening.
        let enough = between(&mut random, 1_000, 60_000);
        let mut page = ChaCha8Rng::seed_from_u64(random.random());
        tokio::select! {
            biased;
            _ = stage.rests(enough, Turn::Evening) => {}
            () = follow(&stage, &mut page, me, &id) => {}
        }
    } else if random.random_bool(0.2) {
        let pause = between(&mut random, 100, 20_000);
        stage.rests(pause, Turn::Evening).await;
        let node = stage.some_node(&mut random);
        let mut client = VisitorServiceClient::new(stage.ways.channel(me, node));
        let told = match random.random_bool(0.75) {
            true => leave(&stage, &mut client, &id).await,
            false => leave_message(&stage, &mut client, &id).await,
        };
        stage
            .trace
            .tell(format!("{request} leaves, told so: {told}"));
    }
}

/// A stranger repeats the request id of a chat that was taken in, with other content, and must not get the chat.
async fn repeat_as_stranger(
    stage: &Stage,
    random: &mut ChaCha8Rng,
    first: &StartChatRequest,
    chat: &str,
) {
    let stranger = Person {
        number: 5_000_000 + random.random_range(0..1_000_000),
        region: random.random_range(0..3),
    };
    let ask = StartChatRequest {
        topic: "somebody else's".to_owned(),
        ..first.clone()
    };
    let node = stage.some_node(random);
    if let Ok(given) = start(stage, stranger, node, ask).await {
        stage.ledger.record_violation(format!(
            "13: a stranger who repeated the request id of {chat} was given {}",
            given.chat_id
        ));
    }
}

/// The visitor of a chat leaves it; whether they were told so.
pub async fn leave(stage: &Stage, client: &mut VisitorServiceClient<Channel>, chat: &str) -> bool {
    let request = format!("leave-{chat}");
    let ask = LeaveChatRequest {
        request_id: request.clone(),
        chat_id: chat.to_owned(),
    };
    let who = format!("chat:{chat}");
    let asked = stage.ledger.begin_chat_op(&who, &request, chat, ChatOp::Leave);
    let left = answered(client.leave_chat(ask)).await.is_ok();
    if left {
        stage.ledger.check_response(&who, &request, asked, true, None);
    }
    left
}

/// The visitor of a chat leaves, and wants somebody to come back to them; whether they were told so.
async fn leave_message(
    stage: &Stage,
    client: &mut VisitorServiceClient<Channel>,
    chat: &str,
) -> bool {
    let request = format!("message-{chat}");
    let ask = LeaveMessageRequest {
        request_id: request.clone(),
        chat_id: chat.to_owned(),
        text: "call me".to_owned(),
        contact: "by phone".to_owned(),
        call_back_at_ms: 0,
    };
    let asked = stage.ledger.begin_request();
    let left = answered(client.leave_message(ask)).await.is_ok();
    if left {
        let who = format!("chat:{chat}");
        stage.ledger.check_response(&who, &request, asked, true, None);
    }
    left
}

async fn start(
    stage: &Stage,
    me: Person,
    node: u64,
    ask: StartChatRequest,
) -> Result<VisitorChat, Status> {
    let mut client = VisitorServiceClient::new(stage.ways.channel(me, node));
    let started = answered(client.start_chat(ask)).await?;
    let chat = started.chat;
    chat.ok_or_else(|| Status::internal("no chat in the answer"))
}

/// Once nothing fails any more, every node takes a chat in, the same one: no later than a leader may be missing, and as long
/// again for a node that has just started and has to learn what it missed.
///
/// # Errors
/// One does not.
pub async fn try_every_node(stage: &Stage) -> anyhow::Result<()> {
    let within = failover_takes(stage).await? * 2;
    let nodes = stage.nodes.lock().clone();
    // Whoever tries again has replaced one, and asks for another chat.
    let request = &format!("to all of {nodes:?}");
    let me = Person {
        number: 7_000_000,
        region: 0,
    };
    let ask = &StartChatRequest {
        request_id: request.clone(),
        queue_id: QUEUES[0].to_owned(),
        languages: vec![LANGUAGES[0].to_owned()],
        visitor_id: request.clone(),
        ..Default::default()
    };
    let (who, asked) = (format!("visitor:{request}"), stage.ledger.begin_request());
    let taken_in = nodes.iter().map(|&node| async move {
        let insists = async {
            loop {
                match start(stage, me, node, ask.clone()).await {
                    Ok(chat) => return chat,
                    Err(_) => sleep(AGAIN).await,
                }
            }
        };
        let chat = timeout(within, insists).await;
        chat.with_context(|| {
            format!("5: node {node} takes nobody in within {within:?} after the last fault")
        })
    });
    let chats = try_join_all(taken_in).await?;
    for chat in &chats {
        stage.ledger.check_response(&who, request, asked, true, None);
        stage.ledger.check_chat_id(&who, request, &chat.chat_id);
    }
    let id = &chats.first().context("there are no nodes")?.chat_id;
    stage.takes_in(request, id);
    // Agents have enough to do. Whoever is not told so has left, or is served.
    let mut client = VisitorServiceClient::new(stage.ways.channel(me, nodes[0]));
    leave(stage, &mut client, id).await;
    Ok(())
}
