//! Agents who accept every offer, and then neglect their customers in several ways.

use std::time::Duration;

use meridian_client::{ChatParticipant, EntryList, MessageSender, SessionClient};
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::server_message::Event;
use meridian_proto::livechat::v1::{AcceptOffer, Chat, ChatPhase, Presence, SetPresence};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::checker::Ownership;
use super::{GRACE, NeglectWorld, REPLY_TIMEOUT};
use crate::harness::random_delay;

/// The way in which an owner treats a chat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Manner {
    /// Writes once, and never again.
    Greets,
    WritesNotes,
    /// Answers each question, sometimes only after the warning.
    Answers,
    /// Writes once, and then loses the connection for longer than the grace period.
    Vanishes,
}

pub(super) const MANNERS: [Manner; 4] = [
    Manner::Greets,
    Manner::WritesNotes,
    Manner::Answers,
    Manner::Vanishes,
];

/// One agent with one slot.
pub(super) struct NeglectfulAgent {
    world: NeglectWorld,
    name: String,
    session: SessionClient,
    random: ChaCha8Rng,
    /// Each task serves one chat, and returns true if the agent then vanishes.
    chats: JoinSet<bool>,
}

impl NeglectfulAgent {
    pub(super) fn new(world: NeglectWorld, name: String, random: ChaCha8Rng) -> Self {
        let grace_ms = GRACE.as_millis() as u32;
        Self {
            session: SessionClient::new(name.clone(), grace_ms, name.clone()),
            world,
            name,
            random,
            chats: JoinSet::new(),
        }
    }

    /// Works until the task is aborted.
    pub(super) async fn work(mut self) {
        loop {
            if self.run_session().await == Some(true) {
                self.drop_chats(&[]);
                sleep(GRACE * 3).await;
            }
            sleep(random_delay(&mut self.random, 100, 1_000)).await;
        }
    }

    /// Returns `Some(true)` if the agent vanishes, and `None` if the stream breaks.
    async fn run_session(&mut self) -> Option<bool> {
        let mut nodes = self.world.rotate(&mut self.random);
        let mut connection = self.session.connect(&mut nodes).await.ok()?;

        loop {
            let event = tokio::select! {
                biased;
                Some(Ok(true)) = self.chats.join_next() => return Some(true),
                event = self.session.next_event(&mut connection) => event.ok()??,
            };
            if let Some(action) = self.handle_event(event).await {
                let message = self.session.build_message(action);
                connection.send_action(message).await.then_some(())?;
            }
        }
    }

    async fn handle_event(&mut self, event: Event) -> Option<Action> {
        match event {
            Event::Welcome(welcome) => {
                self.drop_chats(&welcome.chats);
                welcome.chats.into_iter().for_each(|chat| self.show(chat));
                Some(Action::SetPresence(SetPresence {
                    presence: Presence::Available.into(),
                    overtime: false,
                }))
            }
            Event::Offer(offer) => {
                let chat = offer.chat?;
                if chat.assist_of.is_empty() {
                    self.world.edit(&chat.chat_id, |record| {
                        record.ownerless_since.get_or_insert_with(Instant::now);
                    });
                } else {
                    self.world.edit(&chat.assist_of, |c| c.is_offered = true);
                }

                // The checker looks once per second, and must see the offer.
                sleep(random_delay(&mut self.random, 2_500, 5_000)).await;
                Some(Action::AcceptOffer(AcceptOffer {
                    chat_id: chat.chat_id,
                    assignment: offer.assignment,
                }))
            }
            Event::Chat(chat) => {
                self.show(chat);
                None
            }
            _ => None,
        }
    }

    /// Records that the agent owns none of their chats any more, except `kept`.
    fn drop_chats(&self, kept: &[Chat]) {
        for (id, record) in &mut self.world.checker.lock().chats {
            let is_kept = kept.iter().any(|chat| chat.chat_id == *id);
            record.owner.take_if(|o| o.agent == self.name && !is_kept);
        }
    }

    /// Records a chat as the desk shows it. Starts to serve a chat that is new.
    fn show(&mut self, chat: Chat) {
        let id = chat.chat_id.clone();
        let is_mine = chat.agent_id == self.name && chat.phase() == ChatPhase::Active;
        if !chat.assist_of.is_empty() {
            return;
        }

        let begun = self.world.edit(&id, |record| {
            // The former owner's node may lag.
            if chat.log_index < record.shown.log_index {
                return None;
            }
            if !is_mine {
                record.owner.take_if(|owner| owner.agent == self.name);
                return None;
            }

            record.shown = chat;
            if record.owner.as_ref().is_some_and(|o| o.agent == self.name) {
                return None;
            }
            record.is_offered = false;
            record.owner = Some(Ownership {
                agent: self.name.clone(),
                since: Instant::now(),
            });
            record.owner.clone()
        });
        if let Some(ownership) = begun {
            self.serve(&id, ownership);
        }
    }

    fn serve(&mut self, id: &str, ownership: Ownership) {
        let planned = self.world.first_manners.lock().remove(id);
        let manner = planned.unwrap_or_else(|| MANNERS[self.random.random_range(0..4)]);
        let nodes = self.world.rotate(&mut self.random);
        let desk = ChatParticipant::new(nodes, id, Some(self.session.staff_member()));

        let serving = OwnedChat {
            world: self.world.clone(),
            id: id.to_owned(),
            sender: MessageSender::new(desk, &format!("desk{}", self.random.random::<u32>())),
            ownership,
        };
        let longest = REPLY_TIMEOUT.as_millis() as u64 * 5 / 6;
        let pause = random_delay(&mut self.random, 1_000, longest);
        self.chats.spawn(serving.run(manner, pause));
    }
}

struct OwnedChat {
    world: NeglectWorld,
    id: String,
    sender: MessageSender,
    ownership: Ownership,
}

impl OwnedChat {
    /// Acts after each pause, while the agent owns the chat. Returns true to vanish.
    async fn run(mut self, manner: Manner, pause: Duration) -> bool {
        let mut has_greeted = false;
        loop {
            sleep(pause).await;
            let (owner, question) = self.world.edit(&self.id, |record| {
                (record.owner.clone(), record.find_open_question())
            });
            if owner.as_ref() != Some(&self.ownership) {
                return false;
            }

            match manner {
                Manner::WritesNotes => {
                    // The chat may have gone to a colleague just now.
                    let _ = self.sender.send_text(EntryList::Internal, "Hm").await;
                }
                _ if !has_greeted => self.reply().await,
                Manner::Answers if question.is_some() => self.reply().await,
                Manner::Vanishes => return true,
                Manner::Answers | Manner::Greets => {}
            }
            has_greeted = true;
        }
    }

    async fn reply(&mut self) {
        let sending = self.sender.send_text(EntryList::Public, "One moment");
        let Ok(number) = sending.await else {
            return;
        };

        let reply = (self.ownership.clone(), Instant::now());
        self.world.edit(&self.id, |record| {
            record.replies.insert(number, reply);
            record.ownerless_since = None;
            record.is_offered = false;
        });
    }
}
