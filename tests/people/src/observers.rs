//! Those who look on: a supervisor, who looks at one chat after another, sends some elsewhere and closes what went on by
//! e-mail; and pages, each of which follows a chat until it is told that the chat is over.

use std::time::Duration;

use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::Code;
use tonic::transport::Channel;

use crate::chat_model::ChatOp;
use crate::history_checker::RequestStart;
use crate::harness::{ANSWER_WITHIN, Person, Stage, Turn, answered, between};
use crate::agent_actions;

/// Pages that follow chats at a time.
const PAGES: u64 = 3;
/// How soon a page must know that its chat is over, once all are: twice nobody answers it.
const TOLD_WITHIN: Duration = Duration::from_secs(2 * ANSWER_WITHIN.as_secs());
/// How the supervisor signs. Whoever shows a certificate is recorded under its name.
pub const SUPERVISOR: &str = "boss";

/// Lets them come; they stay until everything is over.
pub fn come(stage: &Stage, random: &mut ChaCha8Rng) -> Vec<JoinHandle<()>> {
    let mut all = vec![tokio::spawn(supervisor(stage.clone(), random.random()))];
    for number in 0..PAGES {
        let seed = random.random();
        all.push(tokio::spawn(page(stage.clone(), number, seed)));
    }
    all
}

/// Follows one chat after another, and must be told of each that it is over.
async fn page(stage: Stage, number: u64, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let me = Person {
        number: 6_000_000 + number,
        region: random.random_range(0..3),
    };
    while !stage
        .rests(between(&mut random, 100, 3_000), Turn::Over)
        .await
    {
        let Some(chat) = stage.some_chat(&mut random) else {
            continue;
        };
        let too_late = async {
            stage.comes(Turn::Over).await;
            sleep(TOLD_WITHIN).await;
        };
        tokio::select! {
            biased;
            () = follow(&stage, &mut random, me, &chat) => {}
            () = too_late => {
                let what = format!("5: a page that follows {chat} was not told that it is over");
                return stage.ledger.record_violation(what);
            }
        }
    }
}

/// Follows a chat as the page of its visitor does, at one node after another, until the page is told that it is over.
pub(crate) async fn follow(stage: &Stage, random: &mut ChaCha8Rng, me: Person, chat: &str) {
    while !is_told(stage, random, me, chat).await {
        sleep(between(random, 100, 1_000)).await;
    }
}

/// Whether a page is told that a chat is over before it loses its node, or is loaded anew, which it is not once nothing
/// fails any more: a change that nobody tells of would go unnoticed.
async fn is_told(stage: &Stage, random: &mut ChaCha8Rng, me: Person, chat: &str) -> bool {
    let node = stage.some_node(random);
    let mut client = VisitorServiceClient::new(stage.ways.channel(me, node));
    let loaded_anew = between(random, 1_000, 60_000);
    let is_day = stage.now() == Turn::Day;
    let ask = WatchChatRequest {
        chat_id: chat.to_owned(),
    };
    let Ok(mut stream) = answered(client.watch_chat(ask)).await else {
        return false;
    };
    let ends = async {
        match is_day {
            true => _ = stage.rests(loaded_anew, Turn::Evening).await,
            false => std::future::pending().await,
        }
    };
    tokio::pin!(ends);
    loop {
        let told = tokio::select! {
            biased;
            () = &mut ends => return false,
            told = stream.message() => told,
        };
        let Ok(Some(told)) = told else {
            return false;
        };
        stage.ledger.check_visitor_view(chat, &seen_by_visitor(&told));
        if told.phase() == ChatPhase::Closed {
            return true;
        }
    }
}

/// The one supervisor.
struct Supervisor {
    stage: Stage,
    me: Person,
    random: ChaCha8Rng,
    /// What they asked for so far.
    asked: u64,
}

/// Looks at one chat after another and must see all that anybody was told before.
async fn supervisor(stage: Stage, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let me = Person {
        number: 8_000_000,
        region: random.random_range(0..3),
    };
    let mut boss = Supervisor {
        stage: stage.clone(),
        me,
        random,
        asked: 0,
    };
    while !stage
        .rests(between(&mut boss.random, 200, 2_000), Turn::Over)
        .await
    {
        // Some of it is late, and comes back to the line.
        if stage.now() > Turn::Day || boss.random.random_bool(0.05) {
            boss.closes_tracked().await;
        }
        let Some(chat) = stage.some_chat(&mut boss.random) else {
            continue;
        };
        if stage.now() == Turn::Day && boss.random.random_bool(0.05) {
            boss.moves(&chat).await;
        }
        boss.looks(chat).await;
    }
}

impl Supervisor {
    fn some_node(&mut self) -> (u64, SupervisorServiceClient<Channel>) {
        let node = self.stage.some_node(&mut self.random);
        let way = self.stage.ways.channel(self.me, node);
        (node, SupervisorServiceClient::new(way))
    }

    async fn looks(&mut self, chat_id: String) {
        let (node, mut client) = self.some_node();
        let ledger = &self.stage.ledger;
        let look = ledger.begin_chat_read(&chat_id);
        let ask = GetChatRequest {
            consistency: Consistency::Linearizable.into(),
            chat_id: chat_id.clone(),
        };
        match answered(client.get_chat(ask)).await {
            Ok(told) => {
                let chat = told.chat.unwrap_or_default();
                ledger.check_chat_at(&chat_id, chat.log_index, &seen(&chat));
                ledger.complete_chat_read(&look, told.log_index, seen(&chat));
            }
            Err(status) if status.code() == Code::NotFound => {
                ledger.record_violation(format!(
                    "3: node {node} knows nothing of {chat_id}, which was taken in"
                ));
            }
            Err(_) => {}
        }
    }

    /// Sends a chat elsewhere, whoever has it.
    async fn moves(&mut self, chat: &str) {
        let to = agent_actions::destination(self.stage.agents, &mut self.random);
        let (request_id, (_, mut client)) = (self.next_request(), self.some_node());
        let asked = self.stage.ledger.begin_request();
        let ask = MoveChatRequest {
            request_id: request_id.clone(),
            supervisor_id: SUPERVISOR.to_owned(),
            chat_id: chat.to_owned(),
            to: Some(Destination { to: Some(to) }),
            note: String::new(),
        };
        if answered(client.move_chat(ask)).await.is_ok() {
            self.is_told(&request_id, asked);
        }
    }

    /// Closes all that went on elsewhere.
    async fn closes_tracked(&mut self) {
        let ask = ListChatsRequest {
            phase: ChatPhase::Tracked.into(),
            ..Default::default()
        };
        let (_, mut client) = self.some_node();
        let Ok(told) = answered(client.list_chats(ask)).await else {
            return;
        };
        for chat in told.chats {
            let request_id = self.next_request();
            let asked = self.stage.ledger.begin_request();
            let ask = CloseTrackedRequest {
                request_id: request_id.clone(),
                supervisor_id: SUPERVISOR.to_owned(),
                chat_id: chat.chat_id,
                outcome: "answered by e-mail".to_owned(),
            };
            if answered(client.close_tracked(ask)).await.is_ok() {
                self.is_told(&request_id, asked);
            }
        }
    }

    fn next_request(&mut self) -> String {
        self.asked += 1;
        format!("{SUPERVISOR}-{}", self.asked)
    }

    fn is_told(&self, request: &str, asked: RequestStart) {
        let who = format!("supervisor:{SUPERVISOR}");
        self.stage.ledger.check_response(&who, request, asked, true, None);
    }
}

/// The same as its visitor sees it. Agents are named as their ids are.
fn seen_by_visitor(chat: &VisitorChat) -> ChatOp {
    let phase = chat.phase();
    ChatOp::Read {
        owner: (phase == ChatPhase::Active).then(|| chat.agent_name.clone()),
        over: matches!(phase, ChatPhase::WrapUp | ChatPhase::Closed),
    }
}

/// What a node shows of a chat.
fn seen(chat: &Chat) -> ChatOp {
    let phase = chat.phase();
    ChatOp::Read {
        owner: (phase == ChatPhase::Active).then(|| chat.agent_id.clone()),
        over: matches!(phase, ChatPhase::WrapUp | ChatPhase::Closed),
    }
}
