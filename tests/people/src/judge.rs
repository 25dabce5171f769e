//! A second opinion on what people were told, by a checker that somebody else keeps.
//!
//! The [ledger](crate::ledger) takes the log for the order in which everything happened. This one does not: it is given
//! when each thing was asked and when it was answered, and what the cluster did by itself, and looks for an order that
//! rules much plainer than the core's allow. There must be one for every chat (offers, acceptances, one owner) and for every
//! agent (capacity). What was carried out and never answered, or answered with no, had happened when it was seen.

use std::collections::{BTreeMap, BTreeSet};

use meridian_routing::command::StampedCommand;
use meridian_routing::ids::ChatId;
use meridian_routing::model::Phase;
use meridian_routing::state::State;
use stateright::semantics::SequentialSpec;

use crate::deed::{Deed, OneChat};
use crate::order::{Explained, Histories, Moment};
use crate::world::capacity;

/// What happens to an agent: a chat takes a place, or makes room.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Load {
    Takes(String),
    Drops(String),
}

/// An agent, who carries so many chats and no more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OneAgent {
    capacity: usize,
    chats: BTreeSet<String>,
}

impl SequentialSpec for OneAgent {
    type Op = Load;
    type Ret = bool;

    fn invoke(&mut self, load: &Load) -> bool {
        match load {
            Load::Takes(chat) => {
                let fits = self.chats.contains(chat) || self.chats.len() < self.capacity;
                if fits {
                    self.chats.insert(chat.clone());
                }
                fits
            }
            // Whoever finishes twice is told yes twice.
            Load::Drops(chat) => {
                self.chats.remove(chat);
                true
            }
        }
    }
}

/// What was asked, answered and done.
#[derive(Debug, Default)]
pub struct Judge {
    chats: Histories<OneChat>,
    agents: Histories<OneAgent>,
    /// What was asked for, by who and under which request.
    keys: BTreeMap<(String, String), (u64, String, Deed)>,
    last_key: u64,
    /// Chats to which nothing can happen any more.
    closed: BTreeSet<ChatId>,
    /// Where the log has brought each chat.
    now: BTreeMap<String, OneChat>,
    /// What it could be seen to be, from which log index on.
    was: BTreeMap<String, Vec<(u64, Deed)>>,
    /// Who carries it.
    carried: BTreeMap<String, String>,
}

impl Judge {
    /// Somebody asks for something, for the first time.
    pub fn asks(&mut self, who: &str, request: &str, chat: &str, deed: Deed) {
        let name = (who.to_owned(), request.to_owned());
        if self.keys.contains_key(&name) {
            return;
        }
        let key = self.next_key();
        self.chats.add(chat, Moment::Asked(key, deed.clone()));
        if let Some((agent, load)) = load(chat, &deed) {
            self.agents.add(&agent, Moment::Asked(key, load));
        }
        self.keys.insert(name, (key, chat.to_owned(), deed));
    }

    fn next_key(&mut self) -> u64 {
        self.last_key += 1;
        self.last_key
    }

    /// Somebody asks how a chat is; the key of their question.
    pub fn looks(&mut self, chat: &str) -> u64 {
        let key = self.next_key();
        // Who is never told has seen nothing, so this counts for nothing until then.
        let unseen = Deed::Seen {
            owner: None,
            over: false,
        };
        self.chats.add(chat, Moment::Asked(key, unseen));
        key
    }

    /// They are told.
    pub fn shows(&mut self, chat: &str, key: u64, seen: Deed) {
        self.chats.answer(chat, key, seen);
    }

    /// They were told yes, or it was seen that it is so, for the first time or again.
    pub fn grants(&mut self, who: &str, request: &str) {
        let asked = self.keys.get(&(who.to_owned(), request.to_owned()));
        let Some((key, chat, deed)) = asked.cloned() else {
            return;
        };
        self.chats.add(&chat, Moment::Yes(key));
        if let Some((agent, _)) = load(&chat, &deed) {
            self.agents.add(&agent, Moment::Yes(key));
        }
    }

    /// A command was carried out for the first time, or refused: what the cluster did beside what it was asked for.
    pub fn sees(&mut self, command: &StampedCommand, granted: bool, state: &State) {
        let asked = Deed::of(&command.command);
        let asked = asked.filter(|_| granted && !command.request_id.is_empty());
        let mut carried = BTreeMap::new();
        for chat in state.chats().values() {
            // Most are, where many come.
            if chat.is_closed() && !self.closed.insert(chat.id.clone()) {
                continue;
            }
            let id = chat.id.to_string();
            let asked = asked.as_ref().filter(|(of, _)| *of == id);
            let there = OneChat::of(chat);
            self.comes_to(&id, command.index, asked.map(|(_, deed)| deed), there);
            if let Phase::Active { agent } | Phase::WrapUp { agent, .. } = &chat.phase {
                carried.insert(id, agent.to_string());
            }
        }
        // What the agent asked for stands in their history already.
        let own = asked.as_ref().and_then(|(of, deed)| load(of, deed));
        self.carries(own.as_ref(), carried);
        if granted {
            self.grants(&command.actor, &command.request_id);
        }
    }

    fn comes_to(&mut self, id: &str, index: u64, asked: Option<&Deed>, there: OneChat) {
        let here = self.now.get(id);
        // Most chats stay as they are, whatever happens.
        if asked.is_none() && here == Some(&there) {
            return;
        }
        let mut here = here.cloned().unwrap_or_default();
        if let Some(deed) = asked {
            here.invoke(deed);
        }
        for deed in here.becomes(&there) {
            self.chats.add(id, Moment::Happened(deed));
        }
        let was = self.was.entry(id.to_owned()).or_default();
        let seen = there.seen();
        if was.last().is_none_or(|(_, last)| *last != seen) {
            was.push((index, seen));
        }
        self.now.insert(id.to_owned(), there);
    }

    /// Who carries each chat from now on. What was carried makes room before anything else takes it.
    fn carries(&mut self, own: Option<&(String, Load)>, now: BTreeMap<String, String>) {
        let before = std::mem::replace(&mut self.carried, now);
        let changes = |from: &BTreeMap<String, String>, to: &BTreeMap<String, String>| {
            let changed = from
                .iter()
                .filter(|(chat, agent)| to.get(*chat) != Some(*agent));
            let changed = changed.map(|(chat, agent)| (chat.clone(), agent.clone()));
            changed.collect::<Vec<_>>()
        };
        let drops = changes(&before, &self.carried);
        let drops = drops
            .into_iter()
            .map(|(chat, agent)| (agent, Load::Drops(chat)));
        let takes = changes(&self.carried, &before);
        let takes = takes
            .into_iter()
            .map(|(chat, agent)| (agent, Load::Takes(chat)));
        for (agent, load) in drops.chain(takes).filter(|it| own != Some(it)) {
            self.agents.add(&agent, Moment::Happened(load));
        }
    }

    /// What a chat could be seen to be after the command of this log index; `None` before there was one.
    pub fn was(&self, chat: &str, index: u64) -> Option<&Deed> {
        let was = self.was.get(chat)?;
        let after = was.partition_point(|(at, _)| *at <= index);
        after.checked_sub(1).map(|n| &was[n].1)
    }

    /// Whether a chat could ever be seen to be so.
    pub fn was_ever(&self, chat: &str, seen: &Deed) -> bool {
        let was = self.was.get(chat);
        was.is_some_and(|was| was.iter().any(|(_, deed)| deed == seen))
    }

    /// For how many chats one order explains what happened to them, and for how many agents.
    pub fn verdict(&self) -> (Explained, Explained) {
        let chats = self.chats.explain(|_| OneChat::default());
        let agents = self.agents.explain(|agent| OneAgent {
            // Their names are their numbers.
            capacity: agent[1..].parse().map_or(0, capacity) as usize,
            chats: BTreeSet::new(),
        });
        (chats, agents)
    }
}

/// What a deed asked for means for an agent. Whom somebody helps with a chat, and how, only the state tells: so what that
/// means for whoever comes is taken for the cluster's doing.
fn load(chat: &str, deed: &Deed) -> Option<(String, Load)> {
    match deed {
        _ if chat.contains('~') => None,
        Deed::Accept(agent, _) => Some((agent.clone(), Load::Takes(chat.to_owned()))),
        Deed::Finish(agent) | Deed::HandOn(agent) => {
            Some((agent.clone(), Load::Drops(chat.to_owned())))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::order::explained_by;

    fn offered(to: &[&str], assignment: u64) -> Moment<Deed> {
        let to = to.iter().map(|name| (*name).to_owned()).collect();
        Moment::Happened(Deed::Offered { to, assignment })
    }

    fn accepts(key: u64, agent: &str, assignment: u64) -> Moment<Deed> {
        Moment::Asked(key, Deed::Accept(agent.to_owned(), assignment))
    }

    fn explained(moments: &[Moment<Deed>]) -> bool {
        explained_by(OneChat::default(), moments).expect("a history")
    }

    #[test]
    fn two_owners_at_a_time_are_explained_by_no_order() {
        let to_both = offered(&["a0", "a1"], 1);
        let asked = [to_both, accepts(1, "a0", 1), accepts(2, "a1", 1)];
        let both = [&asked[..], &[Moment::Yes(1), Moment::Yes(2)]].concat();
        assert!(explained(&asked), "nobody was answered");
        assert!(!explained(&both));
        let freed = [
            Moment::Happened(Deed::Freed),
            offered(&["a1"], 2),
            accepts(3, "a1", 2),
            Moment::Yes(3),
        ];
        let one_after_the_other = [&asked[..], &[Moment::Yes(1)], &freed[..]].concat();
        assert!(explained(&one_after_the_other));
    }

    #[test]
    fn what_was_answered_before_something_was_asked_came_before_it() {
        let end = Moment::Asked(2, Deed::End("a0".to_owned()));
        let accepted = [offered(&["a0"], 1), accepts(1, "a0", 1)];
        let in_order = [
            &accepted[..],
            &[Moment::Yes(1), end.clone(), Moment::Yes(2)],
        ]
        .concat();
        assert!(explained(&in_order));
        // Answered before the acceptance was even asked for.
        let too_soon = [
            offered(&["a0"], 1),
            end,
            Moment::Yes(2),
            accepts(1, "a0", 1),
            Moment::Yes(1),
        ];
        assert!(!explained(&too_soon));
    }

    #[test]
    fn who_looks_sees_what_was_so_while_they_waited() {
        let nobody = Deed::Seen {
            owner: None,
            over: false,
        };
        let mut judge = Judge::default();
        judge.chats.add("c", offered(&["a0"], 1));
        judge.asks("a0", "1", "c", Deed::Accept("a0".to_owned(), 1));
        let before = judge.looks("c");
        judge.grants("a0", "1");
        let after = judge.looks("c");
        judge.shows("c", before, nobody.clone());
        assert_eq!(judge.verdict().0.by_none, 0);
        judge.shows("c", after, nobody);
        assert_eq!(judge.verdict().0.by_none, 1);
    }

    #[test]
    fn nobody_carries_more_than_they_can() {
        let takes = |key, chat: &str| Moment::Asked(key, Load::Takes(chat.to_owned()));
        let drops = Moment::Happened(Load::Drops("c1".to_owned()));
        let one = OneAgent {
            capacity: 1,
            chats: BTreeSet::new(),
        };
        let both = [
            takes(1, "c1"),
            takes(2, "c2"),
            Moment::Yes(1),
            Moment::Yes(2),
        ];
        assert_eq!(explained_by(one.clone(), &both), Ok(false));
        let after = [
            takes(1, "c1"),
            Moment::Yes(1),
            drops,
            takes(2, "c2"),
            Moment::Yes(2),
        ];
        assert_eq!(explained_by(one, &after), Ok(true));
    }
}
