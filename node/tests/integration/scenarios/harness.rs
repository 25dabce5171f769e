//! Three nodes with adjustable clocks, faulty client links, and one active chat.

use std::time::Duration;

use meridian_client::{
    ChatParticipant, ConversationFollower, FollowOptions, FollowUpdate, MessageSender, NodeRotation,
};
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;
use meridian_wan_proxy::{LinkId, LinkShape, LinkSpec, Wan};
use tokio::time::{sleep, timeout};
use tonic::transport::{Channel, Endpoint};

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, set_clock_offset, start_cluster_with};

/// Awaits a step that retries by itself, and fails the test if it never ends.
pub async fn expect_soon<T>(step: impl Future<Output = T>) -> T {
    let result = timeout(Duration::from_secs(60), step).await;
    result.expect("the step ends within 60 s")
}

/// A chat between a visitor and `anna`. The bot `robo` is configured, but not signed on.
pub struct ChatScenario {
    pub nodes: Vec<Process>,
    pub anna: Desktop,
    pub chat_id: String,
    pub dir: tempfile::TempDir,
    offset_s: u32,
}

impl ChatScenario {
    pub async fn start() -> Self {
        Self::start_with(Queue::default(), &[]).await
    }

    pub async fn start_with(queue: Queue, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        (1..=3).for_each(|id| set_clock_offset(dir.path(), id, 0));
        // A busy machine must not cause elections, which would end sessions.
        let steady = ["--fsync-p999-ms", "500", "--leadership", "stay"];
        let nodes = start_cluster_with(dir.path(), &[&steady, flags].concat()).await;
        let bot = Agent {
            bot: true,
            ..support_agent("robo", "r1", "en", 1)
        };
        let agents = vec![support_agent("anna", "r1", "en", 2), bot];
        apply_config(&nodes, always_open(queue, agents)).await;
        let mut anna = Desktop::open(&nodes[0], 0).await.unwrap();
        let chat_id = anna.start_and_accept_chat(&nodes[0]).await;
        Self {
            nodes,
            anna,
            chat_id,
            dir,
            offset_s: 0,
        }
    }

    /// Opens a link with delay and jitter to each node.
    pub async fn open_links(&self) -> (Wan, Vec<Endpoint>) {
        let link = |node: &Process| LinkSpec {
            id: LinkId::new("client", node.id.to_string()),
            target: node.listen,
            shape: LinkShape {
                jitter: Duration::from_millis(10),
                ..LinkShape::delay_ms(10)
            },
        };
        let wan = Wan::start(self.nodes.iter().map(link), 1).await.unwrap();
        let urls = wan
            .ids()
            .map(|id| format!("http://{}", wan.address(id).unwrap()));
        let endpoints = urls.map(|url| url.parse().unwrap()).collect();
        (wan, endpoints)
    }

    /// Returns a connection to one node that no fault affects.
    pub fn connect_directly(&self, node: usize) -> NodeRotation {
        NodeRotation::new(vec![self.nodes[node].channel.clone()])
    }

    pub fn supervisor_client(&self) -> SupervisorServiceClient<Channel> {
        SupervisorServiceClient::new(self.nodes[0].channel.clone())
    }

    pub async fn open_visitor_page(&self, nodes: NodeRotation) -> ChatPage {
        ChatPage::open(ChatParticipant::new(nodes, &self.chat_id, None)).await
    }

    pub async fn open_agent_page(&self, nodes: NodeRotation) -> ChatPage {
        self.open_staff_page(nodes, "anna", &self.anna).await
    }

    pub async fn open_staff_page(
        &self,
        nodes: NodeRotation,
        agent: &str,
        session: &Desktop,
    ) -> ChatPage {
        let staff = StaffMember {
            agent_id: agent.into(),
            epoch: session.epoch,
            ..Default::default()
        };
        ChatPage::open(ChatParticipant::new(nodes, &self.chat_id, Some(staff))).await
    }

    /// Moves all clocks forward, and waits until a command has the new time.
    pub async fn skip_seconds(&mut self, seconds: u32) {
        self.offset_s += seconds;
        (1..=3).for_each(|id| set_clock_offset(self.dir.path(), id, self.offset_s));
        let target = jiff::Timestamp::now().as_millisecond() + i64::from(self.offset_s) * 1_000;
        let request = ExplainChatRequest {
            chat_id: self.chat_id.clone(),
            ..Default::default()
        };
        let mut client = self.supervisor_client();
        expect_soon(async {
            while client
                .explain_chat(request.clone())
                .await
                .unwrap()
                .get_ref()
                .state_at
                .to_millis()
                < target
            {
                sleep(Duration::from_millis(100)).await;
                self.anna.set_available().await;
            }
        })
        .await;
    }
}

/// Cycles through endpoints, with a new connection each time.
pub fn connect_through(endpoints: &[Endpoint]) -> NodeRotation {
    let endpoints = endpoints.to_vec();
    NodeRotation::from_fn(move |turn| endpoints[turn % endpoints.len()].connect_lazy())
}

/// One participant's page.
pub struct ChatPage {
    pub sender: MessageSender,
    pub screen: ChatScreen,
}

/// The public entries that a page has received. Its follower fails on a gap or a repeat.
pub struct ChatScreen {
    pub follower: ConversationFollower,
    pub entries: Vec<ConversationEntry>,
}

impl ChatPage {
    async fn open(participant: ChatParticipant) -> Self {
        let follower = ConversationFollower::new(participant.clone(), FollowOptions::default());
        let mut screen = ChatScreen {
            follower,
            entries: Vec::new(),
        };
        screen
            .read_until(|update| !update.messages.entries.is_empty())
            .await;
        Self {
            sender: MessageSender::new(participant, "page"),
            screen,
        }
    }

    pub async fn say(&mut self, text: &str) -> u32 {
        let sent = self
            .sender
            .send_text(meridian_client::EntryList::Public, text);
        expect_soon(sent).await.unwrap()
    }
}

impl ChatScreen {
    /// Reads updates up to the first that matches, and returns it.
    pub async fn read_until(&mut self, matches: impl Fn(&FollowUpdate) -> bool) -> FollowUpdate {
        expect_soon(async {
            loop {
                let update = self
                    .follower
                    .next_update()
                    .await
                    .unwrap()
                    .expect("an open chat");
                self.entries.extend(update.messages.entries.clone());
                if matches(&update) {
                    return update;
                }
            }
        })
        .await
    }

    /// Reads until the screen has at least `count` messages, and returns all their texts.
    pub async fn read_texts(&mut self, count: usize) -> Vec<String> {
        while list_texts(&self.entries).len() < count {
            self.read_until(|update| !update.messages.entries.is_empty())
                .await;
        }
        list_texts(&self.entries)
    }

    /// Reads until a new entry of this kind arrives.
    pub async fn read_kind(&mut self, kind: EntryKind) {
        self.read_until(|update| update.messages.entries.iter().any(|e| e.kind() == kind))
            .await;
    }

    pub fn list_kinds(&self) -> Vec<EntryKind> {
        self.entries.iter().map(ConversationEntry::kind).collect()
    }
}

pub fn list_texts(entries: &[ConversationEntry]) -> Vec<String> {
    let messages = entries
        .iter()
        .filter(|entry| entry.kind() == EntryKind::Message);
    messages.map(|entry| entry.text.clone()).collect()
}
