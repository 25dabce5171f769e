//! Plays one team's chats a step at a time, and counts what it does.

use meridian_client::NodeRotation;
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::conversation_service_client::ConversationServiceClient;
use meridian_proto::livechat::v1::supervisor_service_client::SupervisorServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tonic::Status;

use super::day::Counts;
use super::desk::ScriptedDesk;

/// A queue of a team. Its only agent has the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// Served by a bot.
    Front,
    Support,
    Billing,
    /// Its agent never signs on.
    Night,
}

impl Line {
    pub const ALL: [Self; 4] = [Self::Front, Self::Support, Self::Billing, Self::Night];

    pub fn format_id(self, team: &str) -> String {
        format!("{team}-{self:?}").to_lowercase()
    }
}

/// An action on a chat. The agent of the chat's queue acts, unless the name says otherwise.
#[derive(Clone, Copy, Debug)]
enum Step {
    Accept,
    Decline,
    Write,
    Transfer(Line),
    End,
    SupervisorMoves(Line),
    VisitorLeaves,
    VisitorConfirms,
    VisitorRates,
}

/// The courses of chats, each with its first queue.
const STORIES: [(Line, &[Step]); 11] = {
    use Line::*;
    use Step::*;
    [
        (Support, &[Accept, End, VisitorRates]),
        (Front, &[Accept, Write, VisitorConfirms]),
        (Front, &[Accept, End]),
        (Front, &[Accept, VisitorLeaves]),
        (Front, &[Accept, Transfer(Night), VisitorLeaves]),
        (Support, &[Accept, Transfer(Billing), Accept, End]),
        (Night, &[SupervisorMoves(Billing), Accept, VisitorLeaves]),
        (Night, &[VisitorLeaves]),
        (Support, &[Decline, VisitorLeaves]),
        (Night, &[]),
        (
            Front,
            &[
                Accept,
                Transfer(Support),
                Accept,
                Transfer(Billing),
                Accept,
                End,
            ],
        ),
    ]
};

/// The chat that a team is playing.
struct PlayedChat {
    id: String,
    line: Line,
    /// The offers so far, including those that a broken session never showed.
    offers: u64,
    is_owned: bool,
    has_answer: bool,
}

/// The visitors, agents and supervisor of one team.
pub(super) struct TeamPlayer {
    team: String,
    nodes: NodeRotation,
    /// In the order of [`Line::ALL`].
    desks: [ScriptedDesk; 4],
    pub counts: Counts,
}

impl TeamPlayer {
    /// Creates a player. `rotate_from` spreads its clients over the nodes.
    pub fn new(team: String, rotate_from: impl Fn(u64) -> NodeRotation) -> Self {
        Self {
            nodes: rotate_from(0),
            desks: Line::ALL
                .map(|line| ScriptedDesk::new(line.format_id(&team), rotate_from(line as u64))),
            counts: Counts::new(),
            team,
        }
    }

    /// Plays one chat. Consecutive numbers cycle through all stories.
    pub async fn play_story(&mut self, number: u64) {
        let (line, steps) = STORIES[number as usize % STORIES.len()];
        let started = self.start_chat(number, line).await;
        let mut chat = started.expect("a new chat");

        for step in steps {
            let played = self.play_step(&mut chat, *step).await;
            played.unwrap_or_else(|status| panic!("step {step:?} of chat {}: {status}", chat.id));
            self.count_step(&mut chat, *step);
        }

        // A whole chat counts for its last queue.
        self.count(&chat, &["chats"]);
        if chat.has_answer {
            self.count(&chat, &["resolved", "first_contact_chats"]);
        }
        if steps.is_empty() {
            self.count(&chat, &["received", "waiting"]);
        }
    }

    fn count(&mut self, chat: &PlayedChat, figures: &[&'static str]) {
        for figure in figures {
            let queue = chat.line.format_id(&self.team);
            *self.counts.entry((queue, figure)).or_default() += 1;
        }
    }

    fn count_step(&mut self, chat: &mut PlayedChat, step: Step) {
        let figures: &[_] = match (step, chat.line == Line::Front) {
            (Step::Accept, true) | (Step::Write, _) => &[],
            (Step::Accept, false) => &["received", "answered", "answered_in_target"],
            (Step::Decline, _) => &["offers_declined"],
            (Step::SupervisorMoves(_), _) => &["received", "flowed_out"],
            (Step::VisitorRates, _) => &["csat_answers"],
            (Step::VisitorConfirms, _) => &["bot_solved"],
            (Step::VisitorLeaves, _) if !chat.is_owned => &["received", "abandoned"],
            (Step::Transfer(_), true) => &["bot_handed_over"],
            (Step::End | Step::VisitorLeaves, true) => &["bot_left"],
            (Step::Transfer(_) | Step::End | Step::VisitorLeaves, false) => &["handled"],
        };
        self.count(chat, figures);

        chat.is_owned = matches!(step, Step::Accept | Step::Write);
        chat.has_answer |= chat.is_owned && chat.line != Line::Front;
        if let Step::Transfer(line) | Step::SupervisorMoves(line) = step {
            chat.line = line;
        }
    }

    async fn play_step(&mut self, chat: &mut PlayedChat, step: Step) -> Result<(), Status> {
        let chat_id = chat.id.clone();
        let action = match step {
            Step::Accept | Step::Decline => return self.answer_offer(chat, step).await,
            Step::SupervisorMoves(line) => return self.move_chat(chat_id, line).await,
            Step::VisitorLeaves => return self.leave_chat(chat_id).await,
            Step::Write => {
                let staff = self.desks[chat.line as usize].staff_member();
                return self.send_message(chat_id, Some(staff), "").await;
            }
            Step::VisitorConfirms => return self.send_message(chat_id, None, "solved").await,
            Step::VisitorRates => return self.rate_chat(chat_id).await,
            Step::End => Action::EndChat(api::EndChat {
                chat_id,
                last_seen_number: None,
            }),
            Step::Transfer(line) => Action::TransferChat(api::TransferChat {
                chat_id,
                to: Some(api::transfer_chat::To::QueueId(line.format_id(&self.team))),
                ..Default::default()
            }),
        };

        self.desks[chat.line as usize].release_chat(action).await
    }

    async fn answer_offer(&mut self, chat: &mut PlayedChat, step: Step) -> Result<(), Status> {
        let desk = &mut self.desks[chat.line as usize];
        let answered = desk.answer_offer(&chat.id, |assignment| match step {
            Step::Decline => Action::DeclineOffer(api::DeclineOffer {
                chat_id: chat.id.clone(),
                assignment,
                ..Default::default()
            }),
            _ => Action::AcceptOffer(api::AcceptOffer {
                chat_id: chat.id.clone(),
                assignment,
            }),
        });
        let assignment = answered.await?;

        // The assignment number counts a chat's offers.
        if chat.line != Line::Front {
            for _ in chat.offers..assignment {
                self.count(chat, &["offers"]);
            }
        }
        chat.offers = assignment;
        Ok(())
    }

    async fn start_chat(&mut self, number: u64, line: Line) -> Result<PlayedChat, Status> {
        let request = api::StartChatRequest {
            request_id: format!("{}-{number}", self.team),
            visitor_id: format!("{}-{number}", self.team),
            queue_id: line.format_id(&self.team),
            languages: vec!["en".to_owned()],
            ..Default::default()
        };
        let started = self.nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).start_chat(request).await
        });

        Ok(PlayedChat {
            id: started.await?.chat.unwrap_or_default().chat_id,
            line,
            offers: 0,
            is_owned: false,
            has_answer: false,
        })
    }

    async fn move_chat(&mut self, chat_id: String, line: Line) -> Result<(), Status> {
        let request = api::MoveChatRequest {
            request_id: format!("move-{chat_id}"),
            supervisor_id: "load".to_owned(),
            chat_id,
            to: Some(api::Destination {
                to: Some(api::destination::To::QueueId(line.format_id(&self.team))),
            }),
            ..Default::default()
        };
        let moved = self.nodes.call(request, |channel, request| async move {
            SupervisorServiceClient::new(channel)
                .move_chat(request)
                .await
        });
        moved.await.map(drop)
    }

    async fn leave_chat(&mut self, chat_id: String) -> Result<(), Status> {
        let request = api::LeaveChatRequest {
            request_id: format!("leave-{chat_id}"),
            chat_id,
        };
        let left = self.nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).leave_chat(request).await
        });
        left.await.map(drop)
    }

    /// Sends the only message of the visitor, or of `staff`.
    async fn send_message(
        &mut self,
        chat_id: String,
        staff: Option<api::StaffMember>,
        choice_id: &str,
    ) -> Result<(), Status> {
        let request = api::SendMessagesRequest {
            chat_id,
            sender_id: if staff.is_some() { "desk" } else { "page" }.to_owned(),
            staff,
            first_sequence: 1,
            messages: vec![api::OutgoingMessage {
                text: "It works now.".to_owned(),
                choice_id: choice_id.to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let sent = self.nodes.call(request, |channel, request| async move {
            ConversationServiceClient::new(channel)
                .send_messages(request)
                .await
        });
        sent.await.map(drop)
    }

    async fn rate_chat(&mut self, chat_id: String) -> Result<(), Status> {
        let request = api::RateChatRequest {
            request_id: format!("rate-{chat_id}"),
            chat_id,
            rating: 5,
            ..Default::default()
        };
        let rated = self.nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).rate_chat(request).await
        });
        rated.await.map(drop)
    }
}
