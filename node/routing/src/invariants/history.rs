//! What no command may change is told from what was seen before: it is kept here, and invariants 3, 4 and 6 are checked
//! against it in files of their own; what 1, 5 and 9 say of it stands here.

use std::collections::BTreeMap;

use super::fencing::Session;
use super::turn::{self, Turn};
use super::{arrival, fencing, lasting};
use crate::ids::{AgentId, ChatId, Millis, QueueId};
use crate::limits::CLOSED_KEPT_MS;
use crate::model::{Phase, Queue};
use crate::set_time::shift_time;
use crate::state::{Chat, State};

/// What was seen of a state so far. Show it every state in turn.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    index: u64,
    now: Millis,
    correction: Millis,
    version: u64,
    chats: BTreeMap<ChatId, Known>,
    sessions: BTreeMap<AgentId, Session>,
    /// How long each queue let an offer stand.
    timeouts: BTreeMap<QueueId, Millis>,
}

#[derive(Clone, Debug)]
struct Known {
    arrived: Millis,
    assignment: u64,
    /// What it came to, once it is closed.
    closed: Option<Phase>,
    assist: Option<ChatId>,
    /// Who had it or was offered it.
    holders: Vec<AgentId>,
    /// How it waited, if it did.
    turn: Option<Turn>,
}

impl Seen {
    /// What one state shows of those before it, for whoever begins with it.
    pub fn of(state: &State) -> Self {
        let mut seen = Self::default();
        seen.keep(state);
        seen
    }

    /// Checks that the next state keeps what no command may change: 1: that a chat comes to an agent by an offer; 3: that
    /// the log goes on; 4: when a chat arrived; 5: that an offer ends in time; 6: that sessions and offers are numbered
    /// upwards; 8: that whoever is served first is offered first; 9: that a closed chat stays closed as it is, and an open one is
    /// not forgotten.
    ///
    /// # Errors
    /// The number and story of the first broken one.
    pub fn then(&mut self, state: &State) -> Result<(), String> {
        let meta = &state.meta;
        self.correct(meta.correction);
        lasting::goes_on(self.index, self.now, state)?;
        // As far as it could be forgotten since.
        let outlived = meta.now - self.now >= CLOSED_KEPT_MS;
        for (id, old) in &self.chats {
            let Some(new) = state.chats.get(id) else {
                if old.closed.is_some() || old.assist.is_some() || outlived {
                    continue;
                }
                return Err(format!("9: chat '{id}' is gone and was not closed"));
            };
            arrival::kept(id, old.arrived, new)?;
            fencing::offers(id, old.assignment, new)?;
            if let Phase::Offered { until, .. } = &new.phase
                && new.assignment > old.assignment
            {
                self.offer_ends(state, new, *until)?;
            }
            if let Some(closed) = &old.closed
                && *closed != new.phase
            {
                return Err(format!("9: chat '{id}' came back from {closed:?}"));
            }
        }
        self.owners(state)?;
        self.turns(state)?;
        for (id, old) in &self.sessions {
            fencing::sessions(id, *old, state)?;
        }
        self.keep(state);
        Ok(())
    }

    /// Moves what was seen along with the cluster's time, if an operator corrected that.
    fn correct(&mut self, correction: Millis) {
        let by = correction.saturating_sub(self.correction);
        self.now = shift_time(self.now, by);
        for known in self.chats.values_mut() {
            known.arrived = shift_time(known.arrived, by);
        }
    }

    fn keep(&mut self, state: &State) {
        (self.index, self.now) = (state.meta.index, state.meta.now);
        self.correction = state.meta.correction;
        self.version = state.meta.version;
        self.chats.retain(|id, _| state.chats.contains_key(id));
        for (id, chat) in &state.chats {
            let known = self.chats.entry(id.clone()).or_insert_with(|| Known {
                arrived: chat.arrived,
                assignment: 0,
                closed: None,
                assist: chat.assist.as_ref().map(|(of, _)| of.clone()),
                holders: Vec::new(),
                turn: None,
            });
            known.turn = Turn::of(state, chat);
            known.holders = chat.holders().to_vec();
            known.assignment = chat.assignment;
            if known.closed.is_none() && chat.is_closed() {
                known.closed = Some(chat.phase.clone());
            }
        }
        let sessions = state.agents.iter();
        let sessions = sessions.map(|(id, agent)| (id.clone(), Session::of(agent)));
        self.sessions = sessions.collect();
        let timeout = |q: &Queue| Millis::from(q.offer_timeout_ms);
        let queues = state.queues.iter();
        self.timeouts = queues.map(|(id, q)| (id.clone(), timeout(q))).collect();
    }

    /// 5: a new offer stands no longer than its queue lets it, now or before: a command that sets the queue first
    /// fires what is due, and an offer made then was made by the rule of that moment.
    fn offer_ends(&self, state: &State, chat: &Chat, until: Millis) -> Result<(), String> {
        let now = state.queues.get(&chat.queue);
        let now = now.map(|q| Millis::from(q.offer_timeout_ms));
        let before = self.timeouts.get(&chat.queue).copied();
        let most = now.max(before).unwrap_or(Millis::MAX);
        if until - state.meta.now > most {
            return Err(format!(
                "5: the offer of chat '{}' stands longer than {most} ms",
                chat.id
            ));
        }
        Ok(())
    }

    /// 8: of all chats that were just offered, each was offered in its turn. What is offered when the configuration changes
    /// may have been offered by the one before.
    fn turns(&self, state: &State) -> Result<(), String> {
        if self.version != state.meta.version {
            return Ok(());
        }
        let waited = || {
            let chats = self.chats.iter();
            chats.filter_map(|(id, known)| Some((id, known.turn?)))
        };
        for (id, chat) in &state.chats {
            let known = self.chats.get(id).map_or(0, |known| known.assignment);
            if chat.assignment > known {
                turn::kept(state, chat, waited())?;
            }
        }
        Ok(())
    }

    /// 1: whoever has a chat had it, was offered it, or came to help with it; but for queues that accept by themselves,
    /// and for offers made by the very command that accepts them, as it first fires what is due: [`super::acts`] sees
    /// to it that those are accepted by their number.
    fn owners(&self, state: &State) -> Result<(), String> {
        for (id, chat) in &state.chats {
            let Phase::Active { agent } = &chat.phase else {
                continue;
            };
            let known = self.chats.get(id);
            let anew = known.is_some_and(|known| known.assignment < chat.assignment);
            let itself = known.map(|known| &known.holders);
            let helps = |known: &&Known| known.assist.as_ref() == Some(id);
            let help = self.chats.values().filter(helps).map(|k| &k.holders);
            let came = itself.into_iter().chain(help).any(|h| h.contains(agent));
            let queue = state.queues.get(&chat.queue);
            if !came && !anew && !queue.is_some_and(|q| q.auto_accept) {
                return Err(format!(
                    "1: agent '{agent}' has chat '{id}', which was never offered to them"
                ));
            }
        }
        Ok(())
    }
}
