//! Plays a mixed day, and compares every view of it with a count by hand.

use meridian_core::command::NewChat;
use meridian_core::model::WantedLanguage;
use meridian_core::model::conversation::{VisitContext, VisitorProof};
use meridian_proto::livechat::v1::inbox_service_client::InboxServiceClient;
use meridian_proto::livechat::v1::page_service_client::PageServiceClient;
use meridian_proto::livechat::v1::report_service_client::ReportServiceClient;

use super::now::{pass_time, put_queue};
use super::*;

/// The visitors in line: one who asks again, one who is late, and one who is new.
const IN_LINE: u32 = 3;
const LATE_LIVE: u32 = 2;
/// The waiting mail: an old one, a new one, and the question of a visitor who has left.
const MAIL: u32 = 3;
const LATE_MAIL: u32 = 2;
const PENDING: u32 = 1;
const LEFT_OPEN: u32 = 2;
/// Two live waits were answered in time, two are late, and one was abandoned.
const SERVICE_LEVEL: u32 = 40;
const ABANDONED: u32 = 1;
/// Anna is on a break, and Bruno has not signed on.
const STAFF: u32 = 1;

fn as_operator<T>(request: T) -> Request<T> {
    with_token(request, Some("operator"))
}

async fn receive_email(fixture: &AuthFixture) -> String {
    let driver = fixture.node.driver();
    let id = uuid::Uuid::now_v7().to_string();
    let command = Command::StartChat(NewChat {
        chat: id.as_str().into(),
        queue: "q".into(),
        languages: vec![WantedLanguage {
            language: "en".into(),
            weight: 1_000,
        }],
        channel: Some("email".into()),
        topic: "Where is my parcel?".into(),
        by_email: true,
        visit: Box::new(VisitContext {
            proof: VisitorProof::Email,
            ..Default::default()
        }),
        ..Default::default()
    });

    let request = driver.new_id().into();
    let write = driver.write(request, "test".into(), WriteOrigin::default(), command);
    write.await.expect("a chat");
    id
}

async fn answer_offer(fixture: &AuthFixture, agent: &mut AgentLogin) {
    let chat = agent.accept_offer(fixture).await.chat_id;
    let desk = fixture.json_caller("agent", json!({"chatId": chat, "staff": agent.to_staff()}));
    desk.call_ok(SEND, message_body(1, &["It is on its way."]))
        .await;
}

/// Returns the chats that need someone, in the order in which a supervisor should see them.
async fn play_day(fixture: &AuthFixture, anna: &mut AgentLogin) -> [String; 4] {
    let mut answered = Vec::new();
    for _ in 0..2 {
        let visitor = fixture.open_chat(json!({})).await;
        answer_offer(fixture, anna).await;
        let wait = json!({"setPending": {"chatId": visitor.chat_id()}});
        anna.perform_action(fixture, wait).await;
        answered.push(visitor);
    }
    for _ in 0..LEFT_OPEN {
        receive_email(fixture).await;
        answer_offer(fixture, anna).await;
        pass_time(fixture, 61).await;
    }
    let pause = json!({"setPresence": {"presence": "PRESENCE_BREAK"}});
    anna.perform_action(fixture, pause).await;

    let old_mail = receive_email(fixture).await;
    answered[0]
        .call_ok(SEND, message_body(1, &["And when?"]))
        .await;
    let gone = fixture.open_chat(json!({"reconnectTimeout": "5s"})).await;
    let late = fixture.open_chat(json!({})).await;
    pass_time(fixture, 6).await;
    fixture.skip_time(15 * 60_000).await;

    receive_email(fixture).await;
    fixture.open_chat(json!({})).await;
    let impatient = fixture.open_chat(json!({})).await;
    impatient
        .call_ok(
            "VisitorService/LeaveChat",
            json!({"requestId": uuid::Uuid::now_v7().to_string()}),
        )
        .await;
    let live_spam = fixture.open_chat(json!({})).await.chat_id();
    for chat in [live_spam, receive_email(fixture).await] {
        let spam = json!({"dismissChat": {"chatId": chat, "reason": "DISMISSAL_REASON_SPAM"}});
        anna.perform_action(fixture, spam).await;
    }
    [
        late.chat_id(),
        old_mail,
        gone.chat_id(),
        answered[0].chat_id(),
    ]
}

fn check_customers(customers: Option<WaitingCustomers>) {
    let c = customers.expect("customers");
    assert_eq!(
        [c.in_line, c.late_live, c.backlog, c.late_backlog],
        [IN_LINE, LATE_LIVE, MAIL, LATE_MAIL]
    );
}

async fn read_now(fixture: &AuthFixture, left_open_by: Option<&str>) -> NowUpdate {
    let request = WatchNowRequest {
        left_open_by: left_open_by.map(str::to_owned),
        ..Default::default()
    };
    let mut client = InboxServiceClient::new(fixture.channel.clone());
    let stream = client.watch_now(as_operator(request)).await;
    read_until(&mut stream.expect("a stream").into_inner(), Some).await
}

async fn check_now(fixture: &AuthFixture, needs: &[String]) {
    let now = read_now(fixture, None).await;

    let figures = now.figures.expect("figures");
    check_customers(figures.customers);
    assert_eq!(
        [figures.service_level(), figures.agents_at_work],
        [SERVICE_LEVEL, STAFF]
    );
    let q = &now.queues[0];
    assert_eq!(
        [q.agents_staffed, q.abandoned, q.pending, q.left_open],
        [STAFF, ABANDONED, PENDING, LEFT_OPEN]
    );
    let order = now.chats.and_then(|chats| chats.order);
    assert_eq!(order.expect("an order").chat_ids, needs);

    let lines = now.left_open.iter().map(|l| (l.agent_id.as_str(), l.count));
    assert_eq!(Vec::from_iter(lines), [("anna", LEFT_OPEN)]);
    let forgotten = read_now(fixture, Some("anna")).await.chats;
    assert_eq!(forgotten.expect("chats").changed.len(), LEFT_OPEN as usize);
}

async fn read_wallboard(fixture: &AuthFixture) -> Wallboard {
    let mut client = PageServiceClient::new(fixture.channel.clone());
    let stream = client
        .watch_wallboard(as_operator(WatchWallboardRequest {}))
        .await;
    read_until(&mut stream.expect("a stream").into_inner(), Some).await
}

async fn check_wallboard(fixture: &AuthFixture) {
    let board = read_wallboard(fixture).await;

    check_customers(board.customers);
    assert_eq!(
        [board.service_level(), board.agents_staffed, board.pending],
        [SERVICE_LEVEL, STAFF, PENDING]
    );
}

async fn check_inbox(fixture: &AuthFixture) {
    let request = WatchInboxRequest {
        agent_id: "anna".into(),
        ..Default::default()
    };
    let mut client = InboxServiceClient::new(fixture.channel.clone());
    let stream = client
        .watch_inbox(with_token(request, Some("of-anna")))
        .await;
    let c = read_until(&mut stream.expect("a stream").into_inner(), |u| u.counts).await;

    assert_eq!(
        [c.waiting, c.mail, c.overdue_mail, c.pending, c.mine],
        [IN_LINE + MAIL, MAIL, LATE_MAIL, PENDING, LEFT_OPEN]
    );
}

async fn check_report(fixture: &AuthFixture) {
    let read_totals = async || {
        let mut client = ReportServiceClient::new(fixture.channel.clone());
        let report = client
            .get_report(as_operator(GetReportRequest::default()))
            .await;
        report
            .expect("a report")
            .into_inner()
            .totals
            .unwrap_or_default()
    };
    wait_until("the report has the spam", async || {
        read_totals().await.spam == 2
    })
    .await;
    let m = read_totals().await;

    assert_eq!(
        (m.service_level, m.abandoned),
        (Some(f64::from(SERVICE_LEVEL)), ABANDONED)
    );
    // The visitor who has left counts once, as mail.
    assert_eq!((m.received, m.flowed_out), (11, 0));
    assert_eq!(
        [m.waiting, m.overdue],
        [IN_LINE + MAIL, LATE_LIVE + LATE_MAIL]
    );
    let messages = m.messages.expect("messages");
    assert_eq!((messages.received, messages.service_level), (5, Some(50.0)));

    let queue = read_now(fixture, None).await.queues.remove(0);
    let speed = m.speed_of_answer.expect("a speed");
    assert_eq!([speed.count, queue.answered], [2, 2]);
}

async fn read_metric(fixture: &AuthFixture, name: &str, label: &str) -> f64 {
    let address = fixture.node.metrics_listen.expect("an address");
    let page = curl(&[&format!("http://{address}/metrics")]).await.body;

    let mut lines = page.lines();
    let line = lines.find(|line| line.starts_with(name) && line.contains(label));
    let (_, value) = line.and_then(|line| line.rsplit_once(' ')).expect(name);
    value.parse().expect("a number")
}

async fn check_metrics(fixture: &AuthFixture) {
    for (name, label, expected) in [
        (
            "meridian_queue_service_level_ratio{",
            "",
            f64::from(SERVICE_LEVEL) / 100.0,
        ),
        ("meridian_queue_recent_abandoned{", "", ABANDONED.into()),
        ("meridian_queue_late_customers{", "live", LATE_LIVE.into()),
        (
            "meridian_queue_late_customers{",
            "backlog",
            LATE_MAIL.into(),
        ),
        ("meridian_queue_agents{", "staffed", STAFF.into()),
        ("meridian_chats{", "backlog", MAIL.into()),
        ("meridian_chats{", "pending", PENDING.into()),
        ("meridian_chats{", "left_open", LEFT_OPEN.into()),
    ] {
        assert_eq!(
            read_metric(fixture, name, label).await,
            expected,
            "{name}{label}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_views_of_a_mixed_day_agree() {
    let fixture = AuthFixture::new(&["--metrics-listen=127.0.0.1:0"]).await;
    // A chat that was left open counts as forgotten halfway to so short a timeout.
    let queue = json!({
        "id": "q", "serviceLevelThreshold": "300s",
        "backlogTarget": "600s", "pendingTimeout": "1500s",
    });
    put_queue(&fixture, queue).await;
    let mut anna = fixture.log_in("anna").await;

    let needs = play_day(&fixture, &mut anna).await;

    check_now(&fixture, &needs).await;
    check_wallboard(&fixture).await;
    check_inbox(&fixture).await;
    check_report(&fixture).await;
    check_metrics(&fixture).await;

    fixture.advance_time(15 * 60_000).await;
    wait_until("the forgotten chats time out", async || {
        read_metric(&fixture, "meridian_chats_timed_out", "").await == f64::from(LEFT_OPEN)
    })
    .await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_views_show_an_empty_office_until_somebody_signs_on() {
    let fixture = AuthFixture::new(&["--metrics-listen=127.0.0.1:0"]).await;
    let read_alarms = async || {
        [
            read_now(&fixture, None).await.regions[0].unattended,
            read_wallboard(&fixture).await.regions[0].unattended,
            read_metric(&fixture, "meridian_region_unattended", "").await > 0.0,
        ]
    };

    receive_email(&fixture).await;
    wait_until("all raise the alarm", async || {
        read_alarms().await == [true; 3]
    })
    .await;

    let _anna = fixture.log_in("anna").await;
    wait_until("all clear it", async || read_alarms().await == [false; 3]).await;
    fixture.node.stop().await;
}
