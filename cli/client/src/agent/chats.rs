//! Follows the conversations of the chats that an agent holds.

use std::collections::{BTreeMap, VecDeque};

use futures::future::select_all;
use meridian_proto::livechat::v1 as api;

use super::{AgentEvent, AgentHandle, OpenTurn};
use crate::follower::{ConversationFollower, FollowEvent, FollowOptions, FollowUpdate};
use crate::visitor::find_message_author;

/// Released chats whose position is kept, so that one that returns repeats no message.
const RELEASED_MAX: usize = 10_000;

/// Turns an agent's chats into the events `Message` and `Turn`.
pub(super) struct HeldChats {
    handle: AgentHandle,
    /// The conversations, by the id of their chat.
    followed: BTreeMap<String, FollowedChat>,
    /// The ids and positions of released chats, oldest first.
    released: VecDeque<(String, u32)>,
    ready: VecDeque<AgentEvent>,
}

struct FollowedChat {
    follower: ConversationFollower,
    /// The chat or assist through which the agent takes part.
    held_id: String,
    /// The number of the last entry received.
    position: u32,
    newest_text: String,
    turn: Option<api::BotTurn>,
    announced_turn: u32,
}

impl HeldChats {
    pub fn new(handle: AgentHandle) -> Self {
        Self {
            handle,
            followed: BTreeMap::new(),
            released: VecDeque::new(),
            ready: VecDeque::new(),
        }
    }

    /// Follows exactly the chats of a welcome.
    pub fn replace_all(&mut self, chats: &[api::Chat]) {
        let known: Vec<String> = self.followed.keys().cloned().collect();
        for id in known {
            if !chats.iter().any(|chat| conversation_id(chat) == id) {
                self.release_chat(&id);
            }
        }

        for chat in chats {
            self.track_chat(chat);
        }
    }

    /// Starts or stops following a chat that has changed.
    pub fn track_chat(&mut self, chat: &api::Chat) {
        let id = conversation_id(chat);
        let is_held = chat.agent_id == self.handle.agent_id
            && matches!(
                chat.phase(),
                api::ChatPhase::Active | api::ChatPhase::WrapUp
            );
        if is_held && !self.followed.contains_key(id) {
            self.follow_chat(id);
        }
        let Some(followed) = self.followed.get_mut(id) else {
            return;
        };

        // A closed chat's stream ends by itself, after the visitor's last words.
        let is_closed = chat.phase() == api::ChatPhase::Closed && chat.assist_of.is_empty();
        if is_held || is_closed {
            followed.held_id.clone_from(&chat.chat_id);
            followed.turn = chat.turn;
            self.ready.extend(followed.announce_turn(id));
        } else if followed.held_id == chat.chat_id {
            self.release_chat(id);
        }
    }

    /// Waits for the next event of any chat. Cancel safe.
    pub async fn next_event(&mut self) -> AgentEvent {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return event;
            }
            if self.followed.is_empty() {
                return std::future::pending().await;
            }

            let mut reads = Vec::new();
            for (id, chat) in &mut self.followed {
                reads.push(Box::pin(async move {
                    let event = chat.follower.next_event().await;
                    (id.clone(), event)
                }));
            }
            let (chat_id, event) = select_all(reads).await.0;

            match event {
                Ok(Some(FollowEvent::Update(update))) => self.apply_update(&chat_id, *update),
                Ok(Some(FollowEvent::Reconnecting(_))) => {}
                Ok(None) => self.release_chat(&chat_id),
                Err(status) => {
                    self.release_chat(&chat_id);
                    return AgentEvent::Unreadable {
                        chat_id,
                        error: status.into(),
                    };
                }
            }
        }
    }

    fn follow_chat(&mut self, id: &str) {
        let earlier = self.released.iter().rfind(|(released, _)| released == id);
        let position = earlier.map_or(0, |(_, position)| *position);
        let options = FollowOptions {
            after_number: position,
            ..FollowOptions::default()
        };

        let chat = FollowedChat {
            follower: ConversationFollower::new(self.handle.build_participant(id), options),
            held_id: id.to_owned(),
            position,
            newest_text: String::new(),
            turn: None,
            announced_turn: 0,
        };
        self.followed.insert(id.to_owned(), chat);
    }

    fn release_chat(&mut self, id: &str) {
        if let Some((id, chat)) = self.followed.remove_entry(id) {
            self.released.push_back((id, chat.position));
        }
        if self.released.len() > RELEASED_MAX {
            self.released.pop_front();
        }

        let mut shared = self.handle.shared.lock();
        shared
            .senders
            .retain(|id, _| self.followed.contains_key(id));
    }

    fn apply_update(&mut self, id: &str, update: FollowUpdate) {
        let Some(chat) = self.followed.get_mut(id) else {
            return;
        };

        for entry in update.messages.entries {
            chat.position = entry.number;
            if find_message_author(&entry) == Some(api::AuthorRole::Visitor) {
                chat.newest_text.clone_from(&entry.text);
                self.ready.push_back(AgentEvent::Message {
                    chat_id: id.to_owned(),
                    entry: Box::new(entry),
                });
            }
        }
        self.ready.extend(chat.announce_turn(id));
    }
}

impl FollowedChat {
    /// Returns a new turn once its messages have arrived, which come on another stream.
    fn announce_turn(&mut self, id: &str) -> Option<AgentEvent> {
        let turn = self.turn?;
        if turn.number <= self.announced_turn || turn.message_number > self.position {
            return None;
        }

        self.announced_turn = turn.number;
        Some(AgentEvent::Turn(OpenTurn {
            chat_id: id.to_owned(),
            number: turn.number,
            text: self.newest_text.clone(),
        }))
    }
}

/// Returns the chat that holds the conversation of a chat or an assist.
fn conversation_id(chat: &api::Chat) -> &str {
    match chat.assist_of.as_str() {
        "" => &chat.chat_id,
        assisted => assisted,
    }
}
