//! The helpdesk's backend. It states tickets, signs the team on, and echoes offers.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::team_service_client::TeamServiceClient;
use meridian_proto::livechat::v1::ticket_service_client::TicketServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_duration;
use rand::RngExt as _;
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{Books, Helpdesk, TEAM, name_ticket};
use crate::harness::{ClientHost, await_response};
use crate::ticket_model::{TicketOp, TicketStatement};

const INSTANCE: &str = "backend";
/// The number of the backend's host in the first region.
const FIRST_HOST: u64 = 8_100_000;
/// The grace period is shorter than many outages, which then sign the team off.
const GRACE_MS: u64 = 3_000;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The codes with which no statement of this helpdesk may be rejected.
const FINAL_CODES: [Code; 5] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::FailedPrecondition,
    Code::PermissionDenied,
];

impl Helpdesk {
    /// Sends a statement after a random delay. One without a revision only reads.
    pub(super) fn send_later(
        self: &Arc<Self>,
        books: &mut Books,
        ticket: usize,
        stated: TicketStatement,
    ) {
        let (helpdesk, delay) = (self.clone(), books.draw_delay());
        self.calls.lock().spawn(async move {
            sleep(delay).await;
            helpdesk.put_ticket(ticket, stated, None).await;
        });
    }

    /// Repeats a call until it gets a response, and gives that to the checker.
    pub(super) async fn put_ticket(
        &self,
        ticket: usize,
        stated: TicketStatement,
        node: Option<u64>,
    ) -> Ticket {
        let _permit = self.permits[ticket].acquire().await;
        let (checker, name) = (&self.harness.checker, name_ticket(ticket));
        let mut request = build_request(&name, &stated);
        let write = checker.begin_ticket_op(&name);
        let mut is_retry = false;

        let (response, read) = loop {
            // A backend that has restarted no longer knows its request id.
            if !is_retry || self.books.lock().random.random_bool(0.5) {
                request.request_id = self.draw_request_id();
            }
            let read = checker.begin_ticket_op(&name);
            let mut client = TicketServiceClient::new(self.connect(node));
            match await_response(client.put_ticket(request.clone())).await {
                Ok(response) => break (response, read),
                Err(status) if FINAL_CODES.contains(&status.code()) => {
                    checker.record_violation(format!("{name}: {stated:?} is rejected: {status}"));
                    return Ticket::default();
                }
                Err(_) => is_retry = true,
            }
            sleep(RETRY_PAUSE).await;
        };

        let is_ignored = response.ignored.iter().any(|it| it.field == "revision");
        let stored = response.ticket.unwrap_or_default();
        let seen = TicketStatement::from(stored.clone());
        self.harness.trace.log_event(format!(
            "{name}: revision {} finds {seen:?} in {}, ignored: {is_ignored}, retried: {is_retry}",
            stated.revision, stored.chat_id
        ));
        if seen.revision < stated.revision {
            checker.record_violation(format!("{name}: the response to {stated:?} is {seen:?}"));
        }

        let (situation, op) = match () {
            () if stated.revision == 0 => ("read", None),
            () if is_retry => ("retried", Some(TicketOp::Retried(stated))),
            () if is_ignored => ("ignored", None),
            () if seen != stated => ("overtaken", Some(TicketOp::Counted(stated))),
            () => ("counted", Some(TicketOp::Counted(stated))),
        };
        if let Some(op) = op {
            checker.complete_ticket_op(&name, write, op);
        }
        checker.complete_ticket_op(&name, read, TicketOp::Shown(seen));

        let mut books = self.books.lock();
        books.count(situation);
        if !stored.chat_id.is_empty() {
            books.chats.insert(stored.chat_id.clone(), ticket);
        }
        stored
    }

    /// Keeps the team's stream open, on one random node after another.
    pub(super) async fn follow_team(self: Arc<Self>) {
        loop {
            let Err(status) = self.read_team_stream().await;
            let event = format!("the team's stream ends: {}", status.message());
            self.harness.trace.log_event(event);
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read_team_stream(self: &Arc<Self>) -> Result<Infallible, Status> {
        let mut client = TeamServiceClient::new(self.connect(None));
        let request = SubscribeTeamRequest {
            team_id: TEAM.to_owned(),
            instance_id: INSTANCE.to_owned(),
            grace_period: to_duration(GRACE_MS),
            accepts_partial: true,
        };
        let mut stream = await_response(client.subscribe_team(request)).await?;

        while let Some(update) = stream.message().await? {
            for member in update.members {
                let state = member.state.unwrap_or_default();
                if state.presence() != Presence::Available {
                    let request = self.build_sign_on(&state.agent_id);
                    await_response(client.perform_team_action(request)).await?;
                }
                for offer in member.offers {
                    self.echo_offer(&state.agent_id, &offer.chat.unwrap_or_default());
                }
            }
        }
        Err(Status::unavailable("the node has ended it"))
    }

    /// Writes the offered owner into the helpdesk, unless the ticket no longer needs one there.
    fn echo_offer(self: &Arc<Self>, agent: &str, offered: &Chat) {
        let is_handover = !offered.assist_of.is_empty();
        let chat = match is_handover {
            true => &offered.assist_of,
            false => &offered.chat_id,
        };
        let mut books = self.books.lock();
        // The offer may have overtaken the response that names its chat. It then comes again.
        let Some(&ticket) = books.chats.get(chat) else {
            return;
        };

        let mut changed = books.find_newest(ticket);
        let needs_owner = changed.owner.is_empty() || is_handover && changed.owner != agent;
        if changed.status == TicketStatus::Open && needs_owner {
            books.count(if is_handover { "handed_over" } else { "echoed" });
            agent.clone_into(&mut changed.owner);
            self.save_ticket(&mut books, ticket, changed);
        }
    }

    /// Connects to a node, or to a random one, from a random region.
    fn connect(&self, node: Option<u64>) -> Channel {
        let random = &mut self.books.lock().random;
        let region = random.random_range(0..3);
        let number = FIRST_HOST + region as u64;

        let host = ClientHost { number, region };
        let node = node.unwrap_or_else(|| self.harness.random_node(random));
        self.harness.channels.channel(host, node)
    }

    fn draw_request_id(&self) -> String {
        format!("{:016x}", self.books.lock().random.random::<u64>())
    }

    fn build_sign_on(&self, agent: &str) -> PerformTeamActionRequest {
        let presence = SetPresence {
            presence: Presence::Available.into(),
            overtime: false,
        };
        PerformTeamActionRequest {
            team_id: TEAM.to_owned(),
            instance_id: INSTANCE.to_owned(),
            agent_id: agent.to_owned(),
            message: Some(AgentAction {
                request_id: self.draw_request_id(),
                action: Some(Action::SetPresence(presence)),
            }),
        }
    }
}

fn build_request(reference: &str, stated: &TicketStatement) -> PutTicketRequest {
    PutTicketRequest {
        reference: reference.to_owned(),
        revision: stated.revision,
        status: stated.status.into(),
        owner_id: stated.owner.clone(),
        queue_id: stated.queue.clone(),
        priority: stated.priority,
        languages: vec!["en".to_owned()],
        ..Default::default()
    }
}
