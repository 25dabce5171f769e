//! Tests the call by which a helpdesk states its tickets.

use meridian_proto::livechat::v1::team_service_client::TeamServiceClient;
use meridian_proto::livechat::v1::ticket_service_client::TicketServiceClient;

use super::now::{NowReader, put_queue};
use super::scope::create_key;
use super::team::{ACT, BackendRun, build_sign_on, start_with_teams};
use super::*;

const PUT: &str = "TicketService/PutTicket";
const OPEN: &str = "TICKET_STATUS_OPEN";
const CLOSED: &str = "TICKET_STATUS_CLOSED";

/// Returns a caller who states the ticket T-1, open and in the queue `q` unless a call says more.
fn build_helpdesk(fixture: &AuthFixture, key: &str) -> JsonCaller {
    let fields = json!({"reference": "T-1", "queueId": "q", "status": OPEN});
    fixture.json_caller(key, fields)
}

fn build_put(revision: u64, mut fields: Value) -> Value {
    fields["requestId"] = uuid::Uuid::now_v7().to_string().into();
    fields["revision"] = revision.into();
    fields
}

impl JsonCaller {
    async fn put_ticket(&self, revision: u64, fields: Value) -> Value {
        self.call_ok(PUT, build_put(revision, fields)).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_echo_of_an_offer_gives_a_ticket_its_owner() {
    let fixture = start_with_teams().await;
    let helpdesk = build_helpdesk(&fixture, "visitor");
    let backend = BackendRun::subscribe(&fixture, "one").await;
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    assert!(helpdesk.put_ticket(0, json!({})).await["ticket"].is_null());

    let offered = helpdesk.put_ticket(1, json!({})).await["ticket"].take();
    assert_eq!(offered["offeredTo"], json!(["anna"]));

    let echo = json!({"ownerId": "anna", "priority": 4});
    let owned = helpdesk.put_ticket(2, echo).await["ticket"].take();
    assert_eq!(owned["ownerId"], "anna");
    assert_eq!(owned["priority"], 4);
    assert_eq!(owned["arrivedAt"], offered["arrivedAt"]);
    assert!(owned["offeredTo"].is_null());

    let late = helpdesk.put_ticket(1, json!({})).await;
    assert_eq!(late["ticket"], owned);
    assert_eq!(late["ignored"][0]["field"], "revision");

    let deleted = json!({"status": CLOSED, "queueId": ""});
    let closed = helpdesk.put_ticket(3, deleted).await["ticket"].take();
    assert_eq!(closed["status"], CLOSED);
    for kept in ["ownerId", "priority", "queueId"] {
        assert_eq!(closed[kept], owned[kept]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_time_zone_is_reported_as_ignored() {
    let fixture = start_with_teams().await;
    let helpdesk = build_helpdesk(&fixture, "visitor");

    let put = helpdesk
        .put_ticket(1, json!({"timeZone": "Pacific Time"}))
        .await;

    assert_eq!(put["ticket"]["status"], OPEN);
    assert_eq!(put["ignored"][0]["field"], "time_zone");
}

#[tokio::test(flavor = "multi_thread")]
async fn revisions_count_after_a_closed_ticket_has_left_the_state() {
    let fixture = start_with_teams().await;
    let helpdesk = build_helpdesk(&fixture, "visitor");
    let solved = || json!({"status": CLOSED, "queueId": "", "ownerId": "anna"});
    assert!(helpdesk.put_ticket(1, solved()).await["ticket"].is_null());

    helpdesk.put_ticket(1, json!({})).await;
    let first = helpdesk.put_ticket(3, solved()).await["ticket"]["chatId"].take();
    fixture.evict_closed_chats().await;

    // Revision 4 had reopened the ticket, but its close overtakes it.
    for (revision, fields) in [(2, json!({})), (5, solved()), (4, json!({}))] {
        let ticket = helpdesk.put_ticket(revision, fields).await["ticket"].take();
        assert_eq!(ticket["status"], CLOSED, "revision {revision}");
        assert_eq!(ticket["chatId"], first);
    }

    let reopened = helpdesk.put_ticket(6, json!({})).await["ticket"].take();
    assert_eq!(reopened["status"], OPEN);
    let id = reopened["chatId"].as_str().expect("a chat");
    let chat = fixture.node.driver().state().chats()[&id.into()].clone();
    assert_eq!(chat.last_agent, Some("anna".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_ticket_returns_only_with_a_later_revision() {
    let fixture = start_with_teams().await;
    let operator = fixture.json_caller("operator", json!({}));

    for kind in ["open", "closed", "evicted", "reopened"] {
        let fields = json!({"reference": kind, "queueId": "q", "status": OPEN, "topic": "secret"});
        let helpdesk = fixture.json_caller("visitor", fields);
        if kind == "reopened" {
            helpdesk.put_ticket(2, json!({"status": CLOSED})).await;
        }
        let is_closed = matches!(kind, "closed" | "evicted");
        let last = json!({"status": if is_closed { CLOSED } else { OPEN }});
        let erased = helpdesk.put_ticket(5, last).await["ticket"]["chatId"].take();
        if kind == "evicted" {
            fixture.evict_closed_chats().await;
        }
        let erasure = json!({"chatId": erased});
        operator
            .call_ok("PrivacyService/EraseVisitor", erasure)
            .await;

        let received = || fixture.node.driver().state().meta().totals.received;
        let before = received();
        for (revision, status) in [(0, OPEN), (3, OPEN), (5, OPEN), (5, CLOSED)] {
            let put = helpdesk
                .put_ticket(revision, json!({"status": status}))
                .await;
            assert_eq!(put["ticket"]["revision"], "5", "{kind}: {put}");
            assert_eq!(put["ticket"]["status"], CLOSED);
            assert_eq!(put["ticket"]["chatId"].is_null(), kind != "reopened");
            assert_eq!(put["ignored"][0]["field"] == "revision", revision > 0);
        }
        assert_eq!(received(), before, "{kind}");

        let later = helpdesk.put_ticket(6, json!({})).await;
        assert_eq!(later["ticket"]["status"], OPEN);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_puts_only_the_tickets_of_its_queues() {
    let fixture = start_with_teams().await;
    put_queue(&fixture, json!({"id": "other", "external": true})).await;
    for (id, queues) in [("wide", json!([])), ("narrow", json!(["q"]))] {
        let key = json!({"apiKeyId": id, "role": "visitor", "namespace": "rt", "queueIds": queues});
        create_key(&fixture, key).await;
    }
    fixture.put_key("of-jo", AccessRole::Visitor, "jo").await;
    let elsewhere = || json!({"queueId": "other"});
    let wide = build_helpdesk(&fixture, "wide");
    let narrow = build_helpdesk(&fixture, "narrow");

    let entering = narrow.call_rejected(PUT, build_put(1, elsewhere()));
    assert_eq!(entering.await, DENIED);
    wide.put_ticket(1, elsewhere()).await;
    for revision in [0, 1, 2] {
        let fetching = narrow.call_rejected(PUT, build_put(revision, json!({})));
        assert_eq!(fetching.await, DENIED);
    }

    let foreign = build_helpdesk(&fixture, "visitor");
    assert!(foreign.put_ticket(0, json!({})).await["ticket"].is_null());
    for (key, fields) in [
        ("of-jo", json!({})),
        ("wide", json!({"queueId": "bank"})),
        ("wide", json!({"status": "TICKET_STATUS_UNSPECIFIED"})),
    ] {
        let caller = build_helpdesk(&fixture, key);
        let reason = caller.call_rejected(PUT, build_put(2, fields)).await;
        assert_eq!(reason, "INVALID_FIELD");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn now_shows_a_due_ticket_until_its_owner_is_at_work() {
    let fixture = start_with_teams().await;
    let helpdesk = build_helpdesk(&fixture, "visitor");
    let put = helpdesk.put_ticket(1, json!({"ownerId": "anna"})).await;
    let ticket = fixture.json_caller("operator", json!({"chatId": put["ticket"]["chatId"]}));

    fixture.skip_time(Millis::from_days(2).as_millis()).await;
    let now = NowReader::open(&fixture, "operator", WatchNowRequest::default());
    let mut now = now.await.expect("a stream");
    now.wait_needs(&[(&ticket, NeedReason::OwnerAway)]).await;

    let backend = BackendRun::subscribe(&fixture, "one").await;
    backend.caller.call_ok(ACT, build_sign_on("anna")).await;
    now.wait_needs(&[]).await;
}

/// A backend's copy of the priorities of anna's tickets, by chat id.
struct TicketCopy {
    updates: Streaming<TeamUpdate>,
    priorities: BTreeMap<String, u32>,
}

impl TicketCopy {
    async fn subscribe(fixture: &AuthFixture, accepts_partial: bool) -> Self {
        let request = SubscribeTeamRequest {
            team_id: "red".into(),
            instance_id: "one".into(),
            accepts_partial,
            ..Default::default()
        };
        let mut client = TeamServiceClient::new(fixture.channel.clone());
        let response = client
            .subscribe_team(with_token(request, Some("red")))
            .await;

        Self {
            updates: response.expect("a stream").into_inner(),
            priorities: BTreeMap::new(),
        }
    }

    /// Merges updates until the copy has this many tickets, of which `urgent` have a priority.
    /// Returns the largest number of chats in one message.
    async fn wait_tickets(&mut self, count: usize, urgent: usize) -> usize {
        let priorities = &mut self.priorities;
        let mut largest: usize = 0;
        read_until(&mut self.updates, |update| {
            largest = largest.max(update.members.iter().map(|work| work.chats.len()).sum());
            for work in update.members {
                priorities.retain(|id, _| work.partial && !work.removed_chat_ids.contains(id));
                priorities.extend(work.chats.into_iter().map(|c| (c.chat_id, c.priority)));
            }
            let found = priorities.values().filter(|priority| **priority > 0);
            (!update.has_more && (priorities.len(), found.count()) == (count, urgent)).then_some(())
        })
        .await;
        largest
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_gets_only_the_tickets_that_have_changed() {
    const TICKETS: usize = 200;
    let fixture = start_with_teams().await;
    let put = async |number: usize, revision: u64, priority: u32, status: TicketStatus| {
        let request = PutTicketRequest {
            request_id: fixture.node.driver().new_id(),
            reference: number.to_string(),
            revision,
            status: status.into(),
            queue_id: "q".into(),
            owner_id: "anna".into(),
            priority,
            ..Default::default()
        };
        let mut client = TicketServiceClient::new(fixture.channel.clone());
        let put = client.put_ticket(with_token(request, Some("visitor")));
        put.await.expect("a ticket");
    };
    for number in 0..TICKETS {
        put(number, 1, 0, TicketStatus::Open).await;
    }

    let mut merging = TicketCopy::subscribe(&fixture, true).await;
    assert!(merging.wait_tickets(TICKETS, 0).await < TICKETS);
    put(0, 2, 5, TicketStatus::Open).await;
    assert_eq!(merging.wait_tickets(TICKETS, 1).await, 1);
    put(1, 2, 0, TicketStatus::Closed).await;
    assert_eq!(merging.wait_tickets(TICKETS - 1, 1).await, 0);

    let mut replacing = TicketCopy::subscribe(&fixture, false).await;
    assert_eq!(replacing.wait_tickets(TICKETS - 1, 1).await, TICKETS - 1);
    put(2, 2, 5, TicketStatus::Open).await;
    assert_eq!(replacing.wait_tickets(TICKETS - 1, 2).await, TICKETS - 1);
}
