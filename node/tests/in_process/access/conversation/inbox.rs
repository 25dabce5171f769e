//! Tests the inbox: its lists, and what a colleague may do with a chat that is not theirs.

use meridian_core::command::{ConfigChange, NewChat};
use meridian_core::model::WantedLanguage;
use meridian_proto::livechat::v1::inbox_service_client::InboxServiceClient;

use super::*;

const ACT: &str = "AgentService/PerformAction";
const CONTEXT: &str = "PageService/GetChatContext";

/// A client's copy of an inbox.
struct InboxCopy {
    updates: Streaming<InboxUpdate>,
    counts: InboxCounts,
    order: ChatListOrder,
    rows: BTreeMap<String, ListedChat>,
}

impl InboxCopy {
    /// Opens an inbox, and reads its first update.
    async fn open(fixture: &AuthFixture, key: &str, request: WatchInboxRequest) -> Self {
        let mut client = InboxServiceClient::new(fixture.channel.clone());
        let opened = client.watch_inbox(with_token(request, Some(key))).await;
        let mut inbox = Self {
            updates: opened.expect("a stream").into_inner(),
            counts: InboxCounts::default(),
            order: ChatListOrder::default(),
            rows: BTreeMap::new(),
        };
        inbox.read_update().await;
        inbox
    }

    async fn read_update(&mut self) {
        let update = read_until(&mut self.updates, Some).await;
        self.counts = update.counts.unwrap_or(self.counts);

        let list = update.chats.unwrap_or_default();
        for row in list.changed {
            let id = row.chat.as_ref().expect("a chat").chat_id.clone();
            self.rows.insert(id, row);
        }
        if let Some(order) = list.order {
            self.rows.retain(|id, _| order.chat_ids.contains(id));
            self.order = order;
        }
    }

    /// Returns the previews from the top, and the counts of MINE, WAITING, PENDING and ALL.
    fn describe(&self) -> String {
        let rows = self.order.chat_ids.iter().map(|id| &self.rows[id]);
        let previews = rows.map(|row| row.preview.as_ref().map_or("-", |p| p.text.as_str()));
        let more = if self.order.has_more { ", …" } else { "" };
        let InboxCounts {
            mine,
            waiting,
            pending,
            all,
            ..
        } = self.counts;

        let previews = Vec::from_iter(previews).join(", ");
        format!("[{previews}{more}] {mine} {waiting} {pending} {all}")
    }

    async fn wait_for(&mut self, expected: &str) {
        let reached = timeout(TIMEOUT, async {
            while self.describe() != expected {
                self.read_update().await;
            }
        })
        .await;
        assert!(reached.is_ok(), "{} is not {expected}", self.describe());
    }
}

fn ask_for(list: InboxList, agent: &str) -> WatchInboxRequest {
    WatchInboxRequest {
        list: list.into(),
        agent_id: agent.into(),
        ..Default::default()
    }
}

/// Starts a chat in a later millisecond than all others, so that their order is certain.
async fn open_next_chat(fixture: &AuthFixture, fields: Value) -> JsonCaller {
    let driver = fixture.node.driver();
    let last = driver.state().meta().now;
    wait_until("the time advances", async || driver.now() > last).await;
    fixture.open_chat(fields).await
}

/// Opens a session that gets no offers.
async fn log_in_for_break(fixture: &AuthFixture, id: &'static str) -> AgentLogin {
    let login = fixture.log_in(id).await;
    let presence = json!({"setPresence": {"presence": "PRESENCE_BREAK"}});
    login.perform_action(fixture, presence).await;
    login
}

fn act_on(action: &str, chat: &JsonCaller) -> Value {
    json!({"requestId": uuid::Uuid::now_v7().to_string(), action: {"chatId": chat.chat_id()}})
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inbox_follows_the_chats_and_the_rights_of_its_reader() {
    use InboxList::{All, Mine, Pending, Unspecified, Waiting};
    let fixture = AuthFixture::with_bank(&["--calls-per-second=999"]).await;
    for name in ["sam", "sue"] {
        fixture.put_key(name, AccessRole::Supervisor, name).await;
    }
    let anna = log_in_for_break(&fixture, "anna").await;
    let first = open_next_chat(&fixture, json!({"topic": "first"})).await;
    open_next_chat(&fixture, json!({"topic": "banked", "queueId": "bank"})).await;
    let second = open_next_chat(&fixture, json!({"topic": "second"})).await;
    anna.perform_action(&fixture, act_on("takeChat", &second))
        .await;

    let top = WatchInboxRequest {
        page_size: 2,
        ..ask_for(All, "")
    };
    let of_anna = WatchInboxRequest {
        owner_id: "anna".into(),
        ..ask_for(All, "")
    };
    let of_bank = WatchInboxRequest {
        queue_id: "bank".into(),
        ..ask_for(All, "")
    };
    for (key, request, expected) in [
        ("of-anna", ask_for(All, "anna"), "[first, second] 1 1 0 2"),
        ("of-anna", ask_for(Mine, "anna"), "[second] 1 1 0 2"),
        ("of-anna", ask_for(Waiting, "anna"), "[first] 1 1 0 2"),
        ("of-anna", ask_for(Unspecified, "anna"), "[] 1 1 0 2"),
        ("sue", ask_for(All, ""), "[first, second] 0 1 0 2"),
        ("sam", ask_for(All, ""), "[first, banked, second] 0 2 0 3"),
        ("sam", top, "[first, banked, …] 0 2 0 3"),
        ("sam", of_anna, "[second] 0 2 0 3"),
        ("sam", of_bank.clone(), "[banked] 0 1 0 1"),
        ("sue", of_bank, "[] 0 0 0 0"),
    ] {
        let inbox = InboxCopy::open(&fixture, key, request.clone()).await;
        assert_eq!(inbox.describe(), expected, "{key}: {request:?}");
    }
    for (key, agent) in [
        ("agent", "anna"),
        ("of-anna", "bruno"),
        ("operator", "robo"),
    ] {
        let mut client = InboxServiceClient::new(fixture.channel.clone());
        let opened = client.watch_inbox(with_token(ask_for(All, agent), Some(key)));
        assert_eq!(error_code(opened.await), Code::PermissionDenied, "{key}");
    }

    // A note is no preview, and a removed message leaves its place to the one before.
    let mut inbox = InboxCopy::open(&fixture, "of-anna", ask_for(All, "anna")).await;
    first.call_ok(SEND, message_body(1, &["oops"])).await;
    let colleague = fixture.chat_caller("of-anna", &first, anna.to_staff());
    colleague.call_ok(SEND, note_body(1, "hush")).await;
    inbox.wait_for("[oops, second] 1 1 0 2").await;
    first.call_ok(REMOVE, json!({"number": 2})).await;
    inbox.wait_for("[first, second] 1 1 0 2").await;

    // She keeps only her own chat when she leaves the queue.
    let owner = fixture.chat_caller("of-anna", &second, anna.to_staff());
    owner.call_ok(SEND, message_body(1, &["number?"])).await;
    anna.perform_action(&fixture, act_on("setPending", &second))
        .await;
    let driver = fixture.node.driver();
    let mut config = driver.state().agents()[&"anna".into()].config.clone();
    config.queues[0].queue = "bank".into();
    let change = Command::Configure(vec![ConfigChange::PutAgent(config)]);
    driver.write_as_node(change).await.expect("a change");
    inbox.wait_for("[banked, number?] 0 1 1 2").await;
    let pending = InboxCopy::open(&fixture, "of-anna", ask_for(Pending, "anna")).await;
    assert_eq!(pending.describe(), "[number?] 0 1 1 2");
    assert_eq!(pending.rows[&second.chat_id()].agent_name, "anna");

    let delete = Command::RemoveApiKey {
        id: "of-anna".into(),
    };
    driver.write_as_node(delete).await.expect("deleted");
    let rest = futures::TryStreamExt::try_collect::<Vec<_>>(inbox.updates);
    let ended = timeout(TIMEOUT, rest).await.expect("in time");
    assert_eq!(error_code(ended), Code::Unauthenticated);
    fixture.node.stop().await;
}

/// Opens the stream of a chat with Anna's own key.
async fn watch_as_anna(fixture: &AuthFixture, chat: &JsonCaller) -> Streaming<StaffUpdate> {
    let request = WatchStaffConversationsRequest {
        chats: vec![ConversationCursor {
            chat_id: chat.chat_id(),
            ..Default::default()
        }],
        staff: Some(StaffMember {
            agent_id: "anna".into(),
            ..Default::default()
        }),
    };
    let mut client = ConversationServiceClient::new(fixture.channel.clone());
    let opened = client.watch_staff_conversations(with_token(request, Some("of-anna")));
    opened.await.expect("a stream").into_inner()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_colleague_reads_annotates_and_takes_a_pending_chat() {
    let fixture = AuthFixture::with_bank(&["--calls-per-second=999"]).await;
    // Reads are merged within periods of ten minutes, so begin one.
    let now_ms = fixture.node.driver().now().as_millis();
    fixture.skip_time(600_000 - now_ms % 600_000).await;
    let anna = log_in_for_break(&fixture, "anna").await;
    let mut bruno = fixture.log_in("bruno").await;
    let visitor = fixture.open_chat(json!({})).await;
    bruno.accept_offer(&fixture).await;

    let mut stream = watch_as_anna(&fixture, &visitor).await;
    let update = read_until(&mut stream, Some).await;
    assert_eq!(update.chat.expect("a chat").agent_id, "bruno");
    let reader = ChatPermissions {
        add_notes: true,
        ..Default::default()
    };
    assert_eq!(update.permissions, Some(reader));

    let colleague = fixture.chat_caller("of-anna", &visitor, anna.to_staff());
    assert_eq!(colleague.probe_lists().await, (true, true));
    let lookup = colleague.call_ok("HookService/LookUpCustomer", json!({}));
    lookup.await;
    colleague.call_ok(SEND, note_body(1, "she rang")).await;
    let message = colleague.call_rejected(SEND, message_body(2, &["hi"]));
    assert_eq!(message.await, "NOT_PARTICIPANT");

    // She may remove her own note, but not the owner's.
    let owner = fixture.chat_caller("agent", &visitor, bruno.to_staff());
    owner.call_ok(SEND, note_body(1, "thanks")).await;
    let note = |number: u32| json!({"number": number, "internal": true});
    let foreign = colleague.call_rejected(REMOVE, note(2));
    assert_eq!(foreign.await, "NOT_PARTICIPANT");
    colleague.call_ok(REMOVE, note(1)).await;

    let seen = visitor.call_ok(MESSAGES, json!({})).await.to_string();
    assert!(!seen.contains("anna"), "{seen}");

    let desk = fixture.json_caller("of-anna", anna.to_staff());
    let take = |chat: &JsonCaller| json!({"message": act_on("takeChat", chat)});
    assert_eq!(desk.call_rejected(ACT, take(&visitor)).await, "CONFLICT");
    let banked = fixture.open_chat(json!({"queueId": "bank"})).await;
    assert_eq!(desk.call_rejected(ACT, take(&banked)).await, "CONFLICT");
    let outsider = fixture.chat_caller("of-anna", &banked, anna.to_staff());
    assert_eq!(outsider.probe_lists().await, (false, false));
    let note = outsider.call_rejected(SEND, note_body(1, "hm"));
    assert_eq!(note.await, "NOT_PARTICIPANT");

    bruno
        .perform_action(&fixture, act_on("setPending", &visitor))
        .await;
    let chat = read_until(&mut stream, |update| {
        let may_take = update.permissions?.take_chat;
        update.chat.filter(|_| may_take)
    })
    .await;
    assert_eq!(chat.phase(), ChatPhase::Pending);

    // A key for other queues cannot take it, although its agent serves the queue.
    let driver = fixture.node.driver();
    let mut key = driver.state().keyring().api_keys()["of-anna"].clone();
    key.id = "narrow".into();
    key.queues = vec!["bank".into()];
    let put = driver.write_as_node(Command::PutApiKey(key));
    put.await.expect("a key");
    let narrow = fixture.json_caller("narrow", anna.to_staff());
    assert_eq!(narrow.call_rejected(ACT, take(&visitor)).await, DENIED);

    desk.call_ok(ACT, take(&visitor)).await;
    colleague.call_ok(SEND, message_body(2, &["solved"])).await;
    assert_eq!(
        super::oversight::list_records(&fixture, &visitor).await,
        [
            "agent:anna read".to_owned(),
            format!("agent:anna/{} took", anna.epoch)
        ]
    );
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_staff_sees_readable_chats_of_the_same_address_and_opens_a_closed_one() {
    let fixture = AuthFixture::with_bank(&["--calls-per-second=999"]).await;
    let open = async |topic: &str, queue: &str, email: &str| {
        let fields = json!({"topic": topic, "queueId": queue, "contactDetails": {"email": email}});
        open_next_chat(&fixture, fields).await
    };
    let closed = open("closed", "q", "kim@example.com").await;
    close_chat(&closed).await;
    fixture.evict_closed_chats().await;
    open("waiting", "q", "Kim@example.com").await;
    open("banked", "bank", "kim@example.com").await;
    open("stranger", "q", "lee@example.com").await;
    let corrected = open("corrected", "q", "kim@example.com").await;
    let details = json!({"requestId": "typo", "email": "tim@example.com"});
    corrected
        .call_ok("VisitorService/SetContactDetails", details)
        .await;
    let current = open("current", "q", "kim@example.com").await;

    for (key, agent, expected) in [
        ("of-anna", "anna", "waiting closed"),
        ("operator", "", "banked waiting closed"),
    ] {
        let request = json!({"chatId": current.chat_id(), "agentId": agent});
        let caller = fixture.json_caller(key, request);
        let context = caller.call_ok(CONTEXT, json!({})).await;

        let others = context["earlierChats"].as_array().expect("chats");
        assert!(others.iter().all(|chat| chat["unverified"] == true));
        let topics = others.iter().filter_map(|chat| chat["topic"].as_str());
        assert_eq!(Vec::from_iter(topics).join(" "), expected);
    }

    let update = read_until(&mut watch_as_anna(&fixture, &closed).await, Some).await;
    assert!(update.last);
    assert_eq!(update.chat.expect("a chat").phase(), ChatPhase::Closed);
    assert_eq!(update.messages.expect("messages").entries[0].text, "closed");
    fixture.node.stop().await;
}

/// Returns the waiting mails in anna's inbox, those that she can pull, and the overdue ones.
async fn count_mail(fixture: &AuthFixture) -> [u32; 3] {
    let request = ask_for(InboxList::Unspecified, "anna");
    let counts = InboxCopy::open(fixture, "of-anna", request).await.counts;

    assert_eq!(counts.newest_mail_at.is_some(), counts.next_mail > 0);
    [counts.mail, counts.next_mail, counts.overdue_mail]
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_pulls_the_mail_that_her_inbox_counts() {
    let fixture = AuthFixture::with_bank(&["--calls-per-second=999"]).await;
    let anna = fixture.open_agent_session("anna", true).await;
    for (id, queue) in [("m0", "bank"), ("m1", "q"), ("m2", "q")] {
        let start = Command::StartChat(NewChat {
            chat: id.into(),
            queue: queue.into(),
            languages: vec![WantedLanguage {
                language: "en".into(),
                weight: 1_000,
            }],
            topic: id.into(),
            by_email: true,
            ..NewChat::default()
        });
        let driver = fixture.node.driver();
        driver.write_as_node(start).await.expect("a chat");
    }
    assert_eq!(count_mail(&fixture).await, [2, 2, 0]);

    // A retry names the same mail, and takes no second one.
    let desk = fixture.json_caller("agent", anna.to_staff());
    let next = |id: &str| json!({"message": {"requestId": id, "takeNextMail": {}}});
    for _ in 0..2 {
        assert_eq!(desk.call_ok(ACT, next("one")).await["chatId"], "m1");
    }
    assert_eq!(count_mail(&fixture).await, [1, 1, 0]);

    let writer = fixture.json_caller("agent", json!({"chatId": "m1", "staff": anna.to_staff()}));
    writer.call_ok(SEND, message_body(1, &["done"])).await;
    fixture.skip_time(5 * 3_600_000).await;
    assert_eq!(count_mail(&fixture).await, [1, 1, 1]);
    assert_eq!(desk.call_ok(ACT, next("two")).await["chatId"], "m2");
    assert!(desk.call_ok(ACT, next("three")).await["chatId"].is_null());
    assert_eq!(count_mail(&fixture).await, [0, 0, 0]);

    // Signing off parks the mail that she left open, and it stays in Mine.
    anna.perform_action(&fixture, json!({"signOff": {}})).await;
    let mine = InboxCopy::open(&fixture, "of-anna", ask_for(InboxList::Mine, "anna")).await;
    assert_eq!(mine.describe(), "[done] 1 1 0 2");
    assert!(mine.rows["m1"].chat.as_ref().is_some_and(|chat| chat.mail));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_for_one_queue_does_not_reach_into_the_pile_of_another() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let driver = fixture.node.driver();
    fixture
        .put_key("of-all", AccessRole::Supervisor, "anna")
        .await;
    let mut key = driver.state().keyring().api_keys()["of-all"].clone();
    key.id = "of-bank".into();
    key.queues = vec!["bank".into()];
    driver
        .write_as_node(Command::PutApiKey(key))
        .await
        .expect("a key");

    let anna = log_in_for_break(&fixture, "anna").await;
    let chat = fixture.open_chat(json!({})).await.chat_id();
    let desk = fixture.json_caller("of-bank", anna.to_staff());
    for (action, fields) in [
        ("takeNextMail", json!({})),
        ("takeChat", json!({"chatId": chat})),
        ("correctLanguage", json!({"chatId": chat, "language": "de"})),
        ("transferChat", json!({"chatId": chat, "queueId": "bank"})),
        (
            "dismissChat",
            json!({"chatId": chat, "reason": "DISMISSAL_REASON_SPAM"}),
        ),
    ] {
        let request = json!({"message": {"requestId": action, action: fields}});
        assert_eq!(desk.call_rejected(ACT, request).await, DENIED, "{action}");
    }
    fixture.node.stop().await;
}
