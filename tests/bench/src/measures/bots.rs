//! Measures other chats' messages while many turns hang on a dead bot.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::time::to_duration;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::BenchContext;
use super::chats::{self, ChatEndNotifier};
use super::messages::{CAPACITY, MessageClient, RATE_LIMIT, pace_clients};
use super::visitor::start_chat_request;
use crate::clients::{BenchClient, OperationStats, PAUSE, closed_loop};
use crate::cluster::{BenchCluster, connect};
use crate::report::{GoalResult, Section, Table, figure};

const HOW: &str = "Three local nodes carry a steady flow of messages between people, each timed \
    until a stream on another node delivers it. Each round measures them without turns, and then \
    with 1,000 chats whose bot accepts each call and never answers. The bot's concurrency lets all \
    calls hang. Open turns and hanging calls are counted before and after each window; the table \
    shows the lower count. The chats end between rounds. The nodes take no snapshot.";
/// Number of turns that hang.
const TURNS: u32 = 1_000;
/// Messages per second in the other chats.
const MESSAGE_RATE: u32 = 500;
const P99_RATIO_GOAL: f64 = 1.2;
/// The id of the bot and of its queue.
const BOT: &str = "dead";
/// A turn's time. It outlasts a round.
const TURN_MS: u64 = 300_000;
/// Maximum wait for the calls to begin or to end.
const CALLS_TIMEOUT: Duration = Duration::from_secs(60);
/// Chats that start or end at a time.
const PARALLEL_WRITES: usize = 16;
/// Maximum attempts of each such write.
const WRITE_ATTEMPTS: usize = 20;
/// Conversations that carry the messages.
const CONVERSATIONS: usize = 64;

/// Lets one conversation take part in several windows.
#[derive(Clone)]
struct SharedClient(Arc<Mutex<MessageClient>>);

impl BenchClient for SharedClient {
    async fn run_operation(&mut self) -> Result<(), String> {
        self.0.lock().await.run_operation().await
    }
}

/// A server that reads each call and never answers.
struct DeadBot {
    url: String,
    open_calls: watch::Receiver<u32>,
    // Stops the server on drop.
    _server: JoinSet<()>,
}

impl DeadBot {
    fn start() -> anyhow::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind("127.0.0.1:0".parse()?)?;
        let listener = socket.listen(TURNS)?;
        let url = format!("http://{}", listener.local_addr()?);

        let (counter, open_calls) = watch::channel(0);
        let mut server = JoinSet::new();
        server.spawn(hold_calls(listener, counter));
        Ok(Self {
            url,
            open_calls,
            _server: server,
        })
    }

    async fn wait_calls(&mut self, count: u32) -> anyhow::Result<()> {
        let reached = self.open_calls.wait_for(|open| *open == count);
        let reached = matches!(timeout(CALLS_TIMEOUT, reached).await, Ok(Ok(_)));
        let open = *self.open_calls.borrow();
        ensure!(reached, "the bot holds {open} calls instead of {count}");
        Ok(())
    }
}

async fn hold_calls(listener: TcpListener, counter: watch::Sender<u32>) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let counter = counter.clone();
        counter.send_modify(|open| *open += 1);
        tokio::spawn(async move {
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
            counter.send_modify(|open| *open -= 1);
        });
    }
}

/// One window of messages, with the turns and calls that were open throughout.
struct BotWindow {
    messages: OperationStats,
    turns: u32,
    calls: u32,
}

/// Compares the latency of messages with and without hanging turns.
///
/// # Errors
/// A node does not start, or a turn does not stay open.
pub async fn measure_dead_bot(bench: &BenchContext) -> anyhow::Result<Section> {
    raise_file_limit()?;
    let mut bot = DeadBot::start()?;
    let secrets = bench.temp_dir()?;
    std::fs::write(
        secrets.path().join(BOT),
        format!("whsec_{}", "A".repeat(32)),
    )?;
    let flags = [
        RATE_LIMIT.to_owned(),
        // A snapshot would fall into the same window of each run, and decide its p99.
        "--snapshot-every=1000000".to_owned(),
        format!("--secrets={}", secrets.path().display()),
        "--allow-private-destinations=127.0.0.1".to_owned(),
    ];

    let cluster = BenchCluster::start_local(bench, 3, &flags).await?;
    let channel = connect(&cluster.uris()[0]).await?;
    cluster.put(build_configuration(&cluster, &bot.url)).await?;
    let mut agents = chats::start_agents(&cluster, CAPACITY, &ChatEndNotifier::new(0).0).await?;
    let talkers = open_talkers(&cluster).await?;

    let columns = [
        "round",
        "open turns",
        "hanging calls",
        "messages/s",
        "p50 ms",
        "p99 ms",
    ];
    let mut table = Table::new("", &columns);
    let mut ratios = Vec::new();
    let mut failed = Vec::new();
    for round in 1..=bench.rounds() {
        let without = measure_window(bench, &talkers, &channel, &bot).await?;

        let chats = start_bot_chats(&channel, round).await?;
        bot.wait_calls(TURNS).await?;
        let with = measure_window(bench, &talkers, &channel, &bot).await?;
        ensure!(
            with.turns == TURNS && with.calls == TURNS,
            "only {} turns and {} calls stayed open",
            with.turns,
            with.calls
        );
        end_chats(&channel, chats).await?;
        bot.wait_calls(0).await?;

        ratios.push(with.messages.percentile_ms(99.0) / without.messages.percentile_ms(99.0));
        table.row(format_row(round, &without));
        table.row(format_row(round, &with));

        let failures = without.messages.failures() + with.messages.failures();
        if failures > 0 {
            failed.push(format!("round {round}: {failures} messages failed"));
        }
    }
    agents.shutdown().await;
    cluster.stop().await;

    let label = format!("p99 of messages with {TURNS} hanging turns, relative to none");
    Ok(Section {
        title: "Messages beside a dead bot".to_owned(),
        how: HOW.to_owned(),
        tables: vec![table],
        failed,
        reaches: vec![GoalResult::ratio_at_most(&label, &ratios, P99_RATIO_GOAL)],
        ..Default::default()
    })
}

async fn open_talkers(cluster: &BenchCluster) -> anyhow::Result<Vec<SharedClient>> {
    let channels = cluster.channels(2 * CONVERSATIONS, None).await?;

    let mut talkers = Vec::new();
    for (n, pair) in channels.chunks(2).enumerate() {
        let open = || MessageClient::open_conversation(n, pair[0].clone(), pair[1].clone());
        let talker = retry_write(open)
            .await
            .context("cannot open a conversation")?;
        talkers.push(SharedClient(Arc::new(Mutex::new(talker))));
    }
    Ok(talkers)
}

/// Repeats an idempotent write outside the windows, because a busy node may reject it.
async fn retry_write<T, F>(write: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    for _ in 1..WRITE_ATTEMPTS {
        if let Ok(done) = write().await {
            return Ok(done);
        }
        sleep(PAUSE).await;
    }
    write().await
}

/// The calls and the conversations together exceed the usual soft limit.
fn raise_file_limit() -> anyhow::Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, raised).context("cannot raise the limit of open files")
}

fn build_configuration(cluster: &BenchCluster, url: &str) -> api::Configuration {
    let responder = api::BotResponder {
        agent: BOT.to_owned(),
        url: url.to_owned(),
        signing_secrets: vec![BOT.to_owned()],
        concurrency: TURNS,
        ..Default::default()
    };
    let agent = api::Agent {
        id: BOT.to_owned(),
        name: BOT.to_owned(),
        region: cluster.nodes.nodes[0].region.clone(),
        languages: vec![api::SpokenLanguage {
            language: "en".to_owned(),
            level: api::LanguageLevel::Native.into(),
        }],
        queues: vec![BOT.to_owned()],
        capacity: TURNS,
        bot: true,
        ..Default::default()
    };

    api::Configuration {
        workspace: Some(api::Workspace {
            name: "Bench".to_owned(),
            bots: vec![responder],
            ..Default::default()
        }),
        queues: vec![api::Queue {
            id: BOT.to_owned(),
            bot_turn_timeout: to_duration(TURN_MS),
            ..Default::default()
        }],
        agents: vec![agent],
        ..Default::default()
    }
}

async fn measure_window(
    bench: &BenchContext,
    talkers: &[SharedClient],
    channel: &Channel,
    bot: &DeadBot,
) -> anyhow::Result<BotWindow> {
    let turns_before = count_open_turns(channel).await?;
    let calls_before = *bot.open_calls.borrow();

    let clients = pace_clients(talkers.to_vec(), MESSAGE_RATE);
    let messages = closed_loop(clients, bench.warm_up(), bench.window()).await?;

    let turns_after = count_open_turns(channel).await?;
    let calls_after = *bot.open_calls.borrow();
    Ok(BotWindow {
        messages,
        turns: turns_before.min(turns_after),
        calls: calls_before.min(calls_after),
    })
}

async fn count_open_turns(channel: &Channel) -> anyhow::Result<u32> {
    let mut supervisor = SupervisorServiceClient::new(channel.clone());
    let mut request = api::ListChatsRequest {
        consistency: api::Consistency::Linearizable.into(),
        agent_id: BOT.to_owned(),
        page_size: TURNS,
        ..Default::default()
    };

    let mut count = 0;
    loop {
        let page = supervisor.list_chats(request.clone()).await?.into_inner();
        count += page.chats.iter().filter(|chat| chat.turn.is_some()).count() as u32;
        if page.next_page_token.is_empty() {
            return Ok(count);
        }
        request.page_token = page.next_page_token;
    }
}

async fn start_bot_chats(channel: &Channel, round: usize) -> anyhow::Result<Vec<String>> {
    let starts = futures::stream::iter(0..TURNS).map(|number| {
        let request = api::StartChatRequest {
            queue_id: BOT.to_owned(),
            ..start_chat_request(format!("bot-{round}-{number}"), "Hello?".to_owned())
        };
        retry_write(move || start_chat(channel.clone(), request.clone()))
    });
    starts.buffer_unordered(PARALLEL_WRITES).try_collect().await
}

async fn start_chat(channel: Channel, request: api::StartChatRequest) -> anyhow::Result<String> {
    let started = VisitorServiceClient::new(channel)
        .start_chat(request)
        .await?;
    Ok(started.into_inner().chat.context("no chat")?.chat_id)
}

async fn end_chats(channel: &Channel, chats: Vec<String>) -> anyhow::Result<()> {
    let ends = futures::stream::iter(chats)
        .map(|chat| retry_write(move || end_chat(channel.clone(), chat.clone())));
    ends.buffer_unordered(PARALLEL_WRITES).try_collect().await
}

async fn end_chat(channel: Channel, chat_id: String) -> anyhow::Result<()> {
    let request = api::CloseChatRequest {
        request_id: format!("close-{chat_id}"),
        supervisor_id: "bench".to_owned(),
        chat_id,
        ..Default::default()
    };
    SupervisorServiceClient::new(channel)
        .close_chat(request)
        .await?;
    Ok(())
}

fn format_row(round: usize, window: &BotWindow) -> Vec<String> {
    let messages = &window.messages;
    vec![
        round.to_string(),
        window.turns.to_string(),
        window.calls.to_string(),
        figure(messages.per_second()),
        figure(messages.percentile_ms(50.0)),
        figure(messages.percentile_ms(99.0)),
    ]
}
