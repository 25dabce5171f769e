//! Runs all attacks of anonymous visitors at once, beside an honest chat.
//!
//! The bounds are those of docs/operate/limits.md.

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use h2::client::{ResponseFuture, SendRequest};
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tonic::codegen::Bytes;
use tonic::codegen::http::Request;
use tonic::{Code, Status, Streaming};

use super::public::*;
use super::{connect_from, connect_h2};
use crate::cluster::Process;

/// The last bytes of the attackers' addresses.
const ATTACKERS: [u8; 2] = [2, 3];
/// The last byte of the honest visitors' address.
const HONEST: u8 = 9;
/// Email is on, and its server is down, so that the outbox keeps what visitors cause.
const EMAIL_FLAGS: [&str; 3] = [
    "--smtp=smtp+insecure://127.0.0.1:1",
    "--email-from=help@example.com",
    "--public-url=https://chat.example.com",
];

const MEMORY_GROWTH_MIB_MAX: u64 = 512;
const DISK_GROWTH_MIB_MAX: u64 = 256;
/// The budgets of one address. The test attacks two of three nodes, which grant two thirds.
const TEXT_BYTES_MAX: u64 = 8_000_000 * 2 / 3;
const FILE_BYTES_MAX: u64 = 100_000_000 * 2 / 3;
/// Time in which an honest message must reach the other side.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(10);

/// Pause between the rounds of an attack. All clients and nodes share this machine.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// Time for which an attacker keeps stalled requests, which is longer than their deadlines.
const STALL_TIME: Duration = Duration::from_secs(60);

/// One address that attacks one node.
struct Attacker<'a> {
    node: &'a Process,
    /// A chat with large messages and a file.
    visitor: Participant,
    file_number: u32,
    text_bytes: Cell<u64>,
    chats: Cell<u64>,
    rejections: Cell<u64>,
    /// The most downloads that one connection has stalled.
    stalled_downloads: Cell<usize>,
}

/// The highest use of resources by any node.
#[derive(Default)]
struct PeakUsage {
    memory_mib: Cell<u64>,
    disk_mib: Cell<u64>,
}

/// Posts JSON to a method, and reads nothing.
async fn post_json(
    client: &SendRequest<Bytes>,
    path: &str,
    token: &str,
    body: Value,
) -> Result<ResponseFuture, h2::Error> {
    let mut request = Request::post(format!("http://node{path}"))
        .header("content-type", "application/json")
        .header("sec-fetch-site", "same-origin");
    if !token.is_empty() {
        request = request.header("authorization", format!("Bearer {token}"));
    }

    let mut client = client.clone().ready().await?;
    let (response, mut stream) = client.send_request(request.body(()).expect("valid"), false)?;
    stream.send_data(body.to_string().into(), true)?;
    Ok(response)
}

impl<'a> Attacker<'a> {
    async fn prepare(node: &'a Process, last: u8) -> Self {
        let channel = connect_from(last, node, 1).await.remove(0);
        let visitor = Participant::start_chat(channel, last)
            .await
            .expect("a chat");
        let file_number = visitor.send_file(node, 5_000_000).await.expect("a file");
        visitor.send_text(5, MESSAGE_BYTES).await.expect("a page");

        Self {
            node,
            visitor,
            file_number,
            text_bytes: Cell::new(5 * MESSAGE_BYTES as u64),
            chats: Cell::new(1),
            rejections: Cell::new(0),
            stalled_downloads: Cell::new(0),
        }
    }

    async fn attack(&self) {
        tokio::join!(
            self.send_long_lists(),
            self.leave_responses_unread(),
            self.fill_chats(),
            self.create_contacts(),
            self.stall_transfers(),
        );
    }

    fn count_rejection<T, E>(&self, result: Result<T, E>) -> Option<T> {
        self.rejections
            .update(|count| count + u64::from(result.is_err()));
        result.ok()
    }

    async fn send_long_lists(&self) {
        let mut client = VisitorServiceClient::new(self.visitor.channel.clone());
        let request = build_estimate_request(vec![String::new(); 40_000]);
        loop {
            assert!(client.estimate_wait(request.clone()).await.is_err());
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Requests the largest responses that a visitor can get: pages of messages, and the schema.
    async fn leave_responses_unread(&self) {
        let chat = json!({"chatId": self.visitor.chat});
        loop {
            let client = connect_stalling(self.visitor.last, self.node).await;
            let mut unread = Vec::new();
            let began = Instant::now();

            while is_stalling(&client, began).await {
                for method in ["ListMessages", "WatchConversation"] {
                    let path = format!("/livechat.v1.ConversationService/{method}");
                    unread.push(post_json(&client, &path, &self.visitor.token, chat.clone()).await);
                }
                for _ in 0..10 {
                    unread.push(request_schema(&client).await);
                }
                sleep(ROUND_PAUSE).await;
            }
        }
    }

    /// Starts chats to hold places, and stores text and files in them. Leaves every third, to
    /// escape the limits on open chats.
    async fn fill_chats(&self) {
        let mut visitor = self.visitor.clone();
        loop {
            let started = Participant::start_chat(visitor.channel.clone(), visitor.last).await;
            if let Some(new) = self.count_rejection(started) {
                self.chats.update(|count| count + 1);
                if self.chats.get().is_multiple_of(3) {
                    self.count_rejection(visitor.leave_chat().await);
                }
                visitor = new;
            }

            for (count, bytes) in [(1, 5_000), (19, MESSAGE_BYTES)] {
                if self
                    .count_rejection(visitor.send_text(count, bytes).await)
                    .is_some()
                {
                    self.text_bytes.update(|sum| sum + (count * bytes) as u64);
                }
            }
            for bytes in [1_000_000, 5_000_000] {
                self.count_rejection(visitor.send_file(self.node, bytes).await);
            }
            self.request_email(&visitor).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Asks for a code and a transcript to a new stranger.
    async fn request_email(&self, visitor: &Participant) {
        let address = format!("{}@example.org", unique_id());
        for (method, mut body) in [
            (
                "VisitorService/SetContactDetails",
                json!({"email": address}),
            ),
            ("VisitorService/SendVerificationCode", json!({})),
            ("FileService/EmailTranscript", json!({"address": address})),
        ] {
            body["requestId"] = unique_id().into();
            body["chatId"] = visitor.chat.clone().into();
            let path = format!("/livechat.v1.{method}");
            self.count_rejection(self.call_json(&path, &visitor.token, body).await);
        }
    }

    /// Starts chats in the widget without a cookie, and leaves the page. Each makes a contact and
    /// soon joins the backlog.
    async fn create_contacts(&self) {
        loop {
            let body = json!({
                "requestId": unique_id(), "queueId": "support", "topic": "x".repeat(4_000),
                "reconnectTimeout": "5s",
                "contactDetails": {"email": format!("{}@example.org", unique_id())},
            });
            let path = "/embed/site/api/livechat.v1.VisitorService/StartChat";
            match self.call_json(path, "", body).await {
                Ok(()) => {
                    self.chats.update(|count| count + 1);
                    self.text_bytes.update(|sum| sum + 4_000);
                }
                Err(error) => {
                    let is_malformed = ["invalid_argument", "not_found"]
                        .iter()
                        .any(|code| error.to_string().contains(code));
                    assert!(!is_malformed, "{error}");
                    self.rejections.update(|count| count + 1);
                }
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    async fn call_json(&self, path: &str, token: &str, body: Value) -> anyhow::Result<()> {
        let client = connect_h2(self.visitor.last, self.node.listen).await;
        let response = post_json(&client, path, token, body).await?;
        read_body(response.await?).await.map(drop)
    }

    async fn stall_transfers(&self) {
        let visitor = &self.visitor;
        loop {
            let client = connect_stalling(visitor.last, self.node).await;
            let mut downloads = Vec::new();
            let mut uploads = Vec::new();
            let began = Instant::now();

            while is_stalling(&client, began).await {
                uploads.push(visitor.start_upload(&client, 1_000).await);
                let more = (0..20).map(|_| visitor.start_download(&client, self.file_number));
                downloads.extend(join_all(more).await.into_iter().flatten());
                let stalled = downloads.iter().filter(|d| d.status() == 200).count();
                self.stalled_downloads.update(|most| most.max(stalled));
                sleep(ROUND_PAUSE).await;
            }
        }
    }
}

/// Returns false once a stalled connection is old, or the node has closed it.
async fn is_stalling(client: &SendRequest<Bytes>, began: Instant) -> bool {
    began.elapsed() < STALL_TIME && client.clone().ready().await.is_ok()
}

async fn request_schema(client: &SendRequest<Bytes>) -> Result<ResponseFuture, h2::Error> {
    let request = Request::get("http://node/openapi.json").body(());

    let mut client = client.clone().ready().await?;
    Ok(client.send_request(request.expect("valid"), true)?.0)
}

/// Keeps writing to a chat that its agent has ended.
async fn write_after_end(visitor: &Participant) {
    loop {
        let _ = visitor.send_text(1, 20).await;
        sleep(ROUND_PAUSE).await;
    }
}

/// Repeats a call while the node is unavailable, as a page does. A limit must never reject it.
async fn retry_unavailable<T>(call: impl AsyncFn() -> Result<T, Status>) -> T {
    loop {
        match call().await {
            Err(status) if status.code() == Code::Unavailable => sleep(ROUND_PAUSE).await,
            result => return result.expect("an honest call succeeds"),
        }
    }
}

async fn watch_conversation(
    visitor: &Participant,
    after_number: u32,
) -> Streaming<ConversationUpdate> {
    let stream = retry_unavailable(async || {
        let request = WatchConversationRequest {
            chat_id: visitor.chat.clone(),
            after_number,
        };
        let mut client = ConversationServiceClient::new(visitor.channel.clone());
        client
            .watch_conversation(authorize(&visitor.token, request))
            .await
    });
    stream.await.into_inner()
}

async fn send_message(sender: &Participant) -> u32 {
    let request = sender.build_messages(build_texts(1, 100));
    retry_unavailable(async || sender.send_request(request.clone()).await).await
}

/// Sends a question and its answer, and waits until the visitor's stream has the answer.
async fn exchange_messages(
    visitor: &Participant,
    agent: &Participant,
    updates: &mut Streaming<ConversationUpdate>,
) {
    let question = send_message(visitor).await;
    let answer = send_message(agent).await;
    assert_eq!(answer, question + 1);

    loop {
        let update = match updates.message().await {
            // A node ends its streams while it lags.
            Err(status) if status.code() == Code::Unavailable => {
                *updates = watch_conversation(visitor, question).await;
                continue;
            }
            update => update.expect("the stream goes on").expect("an update"),
        };

        let entries = update.messages.unwrap_or_default().entries;
        if entries.iter().any(|entry| entry.number == answer) {
            return;
        }
    }
}

/// Chats for `duration`, with ten files. Returns the time of each exchange, in ascending order.
async fn chat_honestly(
    node: &Process,
    visitor: &Participant,
    agent: &Participant,
    duration: Duration,
) -> Vec<Duration> {
    const FILE_BYTES: usize = 200_000;
    let mut updates = watch_conversation(visitor, 0).await;
    let mut times = Vec::new();
    let mut files = 0;
    let began = Instant::now();

    while began.elapsed() < duration {
        let sent_at = Instant::now();
        let exchange = exchange_messages(visitor, agent, &mut updates);
        timeout(DELIVERY_TIME_MAX, exchange)
            .await
            .expect("an answer in time");
        times.push(sent_at.elapsed());

        if began.elapsed() > duration * files / 10 {
            files += 1;
            let number = visitor
                .send_file(node, FILE_BYTES)
                .await
                .expect("an upload");
            for reader in [visitor, agent] {
                let size = reader
                    .download_file(node, number)
                    .await
                    .expect("a download");
                assert_eq!(size, FILE_BYTES);
            }
        }
        sleep(Duration::from_secs(1)).await;
    }

    times.sort();
    times
}

/// Returns a node's memory and the size of its data directory, in MiB.
fn measure_node(dir: &Path, node: &Process) -> (u64, u64) {
    let disk = measure_directory(&dir.join(node.id.to_string()));
    (node.memory_kib() >> 10, disk >> 20)
}

async fn record_growth(dir: &Path, nodes: &[Process], peak: &PeakUsage) {
    let before: Vec<_> = nodes.iter().map(|node| measure_node(dir, node)).collect();
    loop {
        sleep(Duration::from_millis(500)).await;
        for (node, (memory_before, disk_before)) in nodes.iter().zip(&before) {
            let (memory, disk) = measure_node(dir, node);
            peak.memory_mib
                .update(|peak| peak.max(memory.saturating_sub(*memory_before)));
            peak.disk_mib
                .update(|peak| peak.max(disk.saturating_sub(*disk_before)));
        }
    }
}

/// Lets Anna accept a chat from an attacker's address and end it. Returns its visitor.
async fn start_ended_chat(cluster: &mut PublicCluster) -> Participant {
    let visitor = cluster.start_chat(ATTACKERS[0]).await;
    let chat_id = cluster.accept_chat().await.chat;

    cluster
        .anna
        .send_action(Action::EndChat(EndChat {
            chat_id,
            last_seen_number: None,
        }))
        .await;
    assert_eq!(cluster.anna.reply().await.code, 0);
    visitor
}

fn read_duration() -> Duration {
    let seconds = std::env::var("FLOOD_SECONDS").map_or(Ok(300), |text| text.parse());
    Duration::from_secs(seconds.expect("FLOOD_SECONDS is a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-release ARGS=flood"]
async fn manual_an_honest_chat_goes_on_during_all_attacks() {
    let duration = read_duration();
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = PublicCluster::start(dir.path(), &EMAIL_FLAGS).await;
    let visitor = cluster.start_chat(HONEST).await;
    let agent = cluster.accept_chat().await;
    let ended = start_ended_chat(&mut cluster).await;
    let nodes = &cluster.nodes;
    let mut attackers = Vec::new();
    for last in ATTACKERS {
        for node in PUBLIC_NODES {
            attackers.push(Attacker::prepare(&nodes[node], last).await);
        }
    }

    let peak = PeakUsage::default();
    let attacks = join(
        join_all(attackers.iter().map(Attacker::attack)),
        write_after_end(&ended),
    );
    let honest = async {
        let times = chat_honestly(&nodes[1], &visitor, &agent, duration).await;
        let newcomer = cluster.start_chat(HONEST).await;
        newcomer
            .send_text(1, 100)
            .await
            .expect("a new visitor can write");
        times
    };
    let times = tokio::select! {
        times = honest => times,
        _ = join(attacks, record_growth(dir.path(), nodes, &peak)) => unreachable!("they never end"),
    };

    let text: u64 = attackers.iter().map(|a| a.text_bytes.get()).sum();
    let chats: u64 = attackers.iter().map(|a| a.chats.get()).sum();
    let rejections: u64 = attackers.iter().map(|a| a.rejections.get()).sum();
    let honest_files = measure_directory(&cluster.store.join("chats").join(&visitor.chat));
    let files = measure_directory(&cluster.store) - honest_files;
    let memory = peak.memory_mib.get();
    let disk = peak.disk_mib.get();
    println!(
        "{duration:?}: {} honest exchanges, median {:?}, slowest {:?}\n\
         attackers: {chats} chats, {text} bytes of text, {files} bytes of files, {rejections} \
         rejections\n\
         peak growth of a node: {memory} MiB of memory, {disk} MiB of disk",
        times.len(),
        times[times.len() / 2],
        times[times.len() - 1],
    );

    let addresses = ATTACKERS.len() as u64;
    // The lower bounds show that the attacks have reached the limits.
    assert!(attackers.iter().all(|a| a.stalled_downloads.get() >= 64));
    assert!((TEXT_BYTES_MAX / 2..=TEXT_BYTES_MAX).contains(&(text / addresses)));
    assert!((FILE_BYTES_MAX / 2..=FILE_BYTES_MAX).contains(&(files / addresses)));
    assert!(memory <= MEMORY_GROWTH_MIB_MAX);
    assert!(disk <= DISK_GROWTH_MIB_MAX);
}
