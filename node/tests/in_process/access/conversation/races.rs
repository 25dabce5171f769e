//! Races calls against the changes that end their callers' access.

use meridian_proto::livechat::v1::contact_service_client::ContactServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::ticket_service_client::TicketServiceClient;

use super::now::put_queue;
use super::scope::create_key;
use super::team::start_with_teams;
use super::*;

/// Number of races for each of the four states that a ticket can begin in.
const TICKET_RACES: usize = 50;

/// One ticket, which two keys state.
struct RacedTicket<'a> {
    fixture: &'a AuthFixture,
    reference: String,
    status: TicketStatus,
}

impl RacedTicket<'_> {
    async fn put(&self, key: &str, revision: u64, queue: &str) -> Result<PutTicketResponse, Code> {
        let request = PutTicketRequest {
            request_id: self.fixture.node.driver().new_id(),
            reference: self.reference.clone(),
            revision,
            status: self.status.into(),
            queue_id: queue.into(),
            ..Default::default()
        };
        let mut client = TicketServiceClient::new(self.fixture.channel.clone());
        let response = client.put_ticket(with_token(request, Some(key))).await;
        response.map(|r| r.into_inner()).map_err(|s| s.code())
    }

    /// Moves the ticket to `other`, while the key for `q` alone states a later revision in `q`.
    /// Returns the ticket's last queue, unless that statement came first.
    async fn race(&self) -> Option<String> {
        let (moved, kept) = tokio::join!(self.put("wide", 2, "other"), self.put("narrow", 3, "q"));
        let last = self.put("wide", 0, "").await.expect("a read").ticket;
        let last = last.expect("a ticket");

        if !moved.expect("a put").ignored.is_empty() {
            assert_eq!((kept.is_ok(), last.revision), (true, 3));
            return None;
        }
        if last.queue_id == "other" {
            assert_eq!(kept.err(), Some(Code::PermissionDenied));
        }
        Some(last.queue_id)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_moves_a_ticket_that_it_does_not_cover() {
    let fixture = start_with_teams().await;
    put_queue(&fixture, json!({"id": "other", "external": true})).await;
    for (id, queues) in [("wide", json!([])), ("narrow", json!(["q"]))] {
        let key = json!({"apiKeyId": id, "role": "visitor", "namespace": "rt", "queueIds": queues});
        create_key(&fixture, key).await;
    }

    let mut outcomes = BTreeMap::new();
    for (kind, status) in [
        ("evicted", TicketStatus::Closed),
        ("closed", TicketStatus::Closed),
        ("open", TicketStatus::Open),
        ("new", TicketStatus::Open),
    ] {
        let tickets = Vec::from_iter((0..TICKET_RACES).map(|number| RacedTicket {
            fixture: &fixture,
            reference: format!("{kind}-{number}"),
            status,
        }));
        for ticket in tickets.iter().filter(|_| kind != "new") {
            ticket.put("wide", 1, "q").await.expect("a ticket");
        }
        if kind == "evicted" {
            fixture.evict_closed_chats().await;
        }

        for ticket in &tickets {
            if let Some(queue) = ticket.race().await {
                *outcomes.entry((queue, kind)).or_insert(0) += 1;
            }
        }
    }

    println!("last queues of the tickets that had moved: {outcomes:?}");
    assert!(!outcomes.is_empty(), "the move never came first");
    assert!(outcomes.keys().all(|(queue, _)| queue == "other"));
}

async fn move_chat(fixture: &AuthFixture, key: &str, chat: &str, queue: &str) -> Code {
    let request = MoveChatRequest {
        request_id: fixture.node.driver().new_id(),
        chat_id: chat.into(),
        to: Some(Destination {
            to: Some(destination::To::QueueId(queue.into())),
        }),
        ..Default::default()
    };
    let mut client = SupervisorServiceClient::new(fixture.channel.clone());
    let moved = client.move_chat(with_token(request, Some(key))).await;
    moved.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_moves_no_chat_out_of_a_queue_that_it_has_just_entered() {
    let fixture = AuthFixture::with_bank(&[]).await;
    put_queue(&fixture, json!({"id": "other", "supervisors": ["sue"]})).await;
    fixture.put_key("sue", AccessRole::Supervisor, "sue").await;

    for _ in 0..10 {
        let chat = fixture.open_chat(json!({})).await.chat_id();
        let (hidden, fetched) = tokio::join!(
            move_chat(&fixture, "operator", &chat, "bank"),
            move_chat(&fixture, "sue", &chat, "other"),
        );

        assert_eq!(hidden, Code::Ok);
        assert!(
            matches!(fetched, Code::Ok | Code::PermissionDenied),
            "{fetched:?}"
        );
        let state = fixture.node.driver().state();
        assert_eq!(state.chats()[&chat.into()].queue.as_str(), "bank");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_gives_no_address_to_a_chat_that_leaves_for_a_restricted_queue() {
    let fixture = AuthFixture::with_bank(&[]).await;
    let mut anna = fixture.log_in("anna").await;
    let mut client = ContactServiceClient::new(fixture.channel.clone());

    for _ in 0..5 {
        let chat = fixture.open_chat(json!({})).await.chat_id();
        anna.accept_offer(&fixture).await;
        let request = UpdateContactRequest {
            request_id: fixture.node.driver().new_id(),
            chat_id: chat.clone(),
            staff: Some(StaffMember {
                agent_id: "anna".into(),
                ..Default::default()
            }),
            email: Some("anna@example.com".into()),
            ..Default::default()
        };
        let (moved, updated) = tokio::join!(
            move_chat(&fixture, "operator", &chat, "bank"),
            client.update_contact(with_token(request, Some("of-anna"))),
        );

        assert_eq!(moved, Code::Ok);
        let code = updated.map_or_else(|status| status.code(), |_| Code::Ok);
        assert!(matches!(code, Code::Ok | Code::PermissionDenied), "{code}");
        let state = fixture.node.driver().state();
        assert_eq!(state.chats()[&chat.into()].details.email, "");
    }
}
