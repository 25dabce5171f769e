//! What the cluster decided, as its nodes saw it; every promise is checked against it as soon as it is made.
//!
//! The log is the order in which everything happened. An answer to a client is linearizable when the command stands in
//! the log as it was answered, after every command that had been answered before it was first asked; a read, when it
//! tells of all that had been answered before. Both are checked at each answer, in constant time. That the log was
//! carried out as the rules say is the routing core's own business: every node must come to the same state at the same
//! index, whichever life it is in.

use std::collections::{BTreeMap, BTreeSet};

use meridian_node::env::{ApplyEvent, ApplyObserver};
use meridian_routing::invariants::{self, TransitionChecker};
use meridian_routing::model::PageState;
use meridian_routing::state::{Chat, EntityKey};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::acknowledged::Acknowledged;
use crate::deed::Deed;
use crate::judge::Judge;
use crate::trace::Trace;

/// At every so many commands, the state of one node is compared with that of others: which differ once go on to differ.
const HASHES_EVERY: u64 = 8;
/// At every so many, what the core derives from the state is derived anew and compared: after each it would take a quarter
/// of the time of a simulated day.
const INDEXES_EVERY: u64 = 32;

/// What was decided so far.
pub struct Ledger {
    trace: Trace,
    kept: Mutex<Kept>,
    /// Brings what nodes outside decided before an answer is checked.
    catches_up: Option<CatchesUp>,
}

/// Tells a ledger of everything that was decided so far.
pub type CatchesUp = Box<dyn Fn() + Send + Sync>;

#[derive(Default)]
struct Kept {
    /// What every node must come to, by log index.
    hashes: BTreeMap<u64, u64>,
    /// Who led, by term.
    leaders: BTreeMap<u64, u64>,
    /// The newest state that was checked.
    checked: u64,
    seen: TransitionChecker,
    /// What every request came to, and what was told of it.
    acknowledged: Acknowledged,
    /// The newest command that anybody was told of, each time there was a newer one.
    answered: Vec<(Instant, u64)>,
    /// Chats that were taken in and that a node does not know.
    lost: BTreeSet<String>,
    /// Chats that had two owners at a time, by their story.
    shared: BTreeSet<String>,
    /// Returns the chats that agents still have to serve, in the newest state.
    open: Vec<String>,
    /// Commands by kind.
    kinds: BTreeMap<&'static str, u64>,
    /// What was asked and answered, for a second opinion.
    judge: Judge,
    /// What must not be, once it was.
    broken: Option<String>,
}

/// When something was asked: what had been answered before.
#[derive(Clone, Copy, Debug)]
pub struct Asked(u64);

/// When somebody asked how a chat is, and which.
#[derive(Debug)]
pub struct Look {
    asked: Asked,
    chat: String,
    key: u64,
}

/// What people were told, in numbers.
#[derive(Clone, Debug)]
pub struct Tally {
    /// Commands of which somebody was told that they were carried out.
    pub acknowledged: usize,
    /// Of these, how many the log does not have so, and chats that a node does not know.
    pub acknowledged_lost: usize,
    /// Chats looked at.
    pub chats: usize,
    /// How many no order explains in which one agent at a time has them, and stories that tell of two.
    pub double_owners: usize,
    /// Agents looked at.
    pub agents: usize,
    /// Of these, how many no order explains in which they carry no more than they can.
    pub over_capacity: usize,
    /// The first that no order explains, or that was not decided.
    pub unexplained: Option<String>,
}

impl Ledger {
    /// An empty one.
    pub fn new(trace: Trace) -> Self {
        Self {
            trace,
            kept: Mutex::default(),
            catches_up: None,
        }
    }

    /// One whose nodes are processes of their own, of whom somebody has to read.
    pub fn reading(trace: Trace, catches_up: CatchesUp) -> Self {
        Self {
            catches_up: Some(catches_up),
            ..Self::new(trace)
        }
    }

    /// What was kept, with everything that was decided before this moment.
    fn newest(&self) -> MutexGuard<'_, Kept> {
        if let Some(catches_up) = &self.catches_up {
            catches_up();
        }
        self.kept.lock()
    }

    /// To be called right before something is asked for the first time.
    pub fn asks(&self) -> Asked {
        self.asked_at(Instant::now())
    }

    /// As if it had been asked at a former moment.
    pub fn asked_at(&self, moment: Instant) -> Asked {
        let kept = self.kept.lock();
        let before = kept.answered.partition_point(|(at, _)| *at <= moment);
        Asked(before.checked_sub(1).map_or(0, |n| kept.answered[n].1))
    }

    /// To be called right before a request is sent for the first time that does something to a chat.
    pub fn acts(&self, actor: &str, request: &str, chat: &str, deed: Deed) -> Asked {
        let mut kept = self.kept.lock();
        kept.judge.asks(actor, request, chat, deed);
        Asked(kept.answered())
    }

    /// To be called right before it is asked how a chat is, as it is now and not as some replica has it.
    pub fn looks(&self, chat: &str) -> Look {
        let mut kept = self.kept.lock();
        Look {
            asked: Asked(kept.answered()),
            chat: chat.to_owned(),
            key: kept.judge.looks(chat),
        }
    }

    /// What people were told, counted against what was decided and by the second opinion.
    pub fn tally(&self) -> Tally {
        let kept = self.newest();
        let (chats, agents) = kept.judge.verdict();
        Tally {
            acknowledged: kept.acknowledged.len(),
            acknowledged_lost: kept.acknowledged.lost() + kept.lost.len(),
            chats: chats.all,
            double_owners: chats.by_none + kept.shared.len(),
            agents: agents.all,
            over_capacity: agents.by_none,
            unexplained: chats.why.or(agents.why),
        }
    }

    /// A request was answered with yes (at this log index, where it was told), or refused by the state.
    pub fn answers(&self, actor: &str, request: &str, asked: Asked, yes: bool, index: Option<u64>) {
        let mut kept = self.newest();
        if yes {
            kept.judge.grants(actor, request);
        }
        let at = match kept.acknowledged.answered(actor, request, yes, index) {
            Ok(Some(at)) => at,
            Ok(None) => return,
            Err(broken) => return kept.breaks(broken),
        };
        if at <= asked.0 {
            kept.breaks(format!(
                "linearizable: {request} of {actor} took place at {at}, before {} was answered, after which it was asked",
                asked.0
            ));
        }
        kept.answers(at);
    }

    /// A request was answered with this chat.
    pub fn answers_with(&self, actor: &str, request: &str, chat: &str) {
        let mut kept = self.newest();
        if let Err(broken) = kept.acknowledged.answered_with(actor, request, chat) {
            kept.breaks(broken);
        }
    }

    /// A read told of everything up to this log index.
    pub fn reads(&self, asked: Asked, index: u64) {
        let mut kept = self.kept.lock();
        if index < asked.0 {
            kept.breaks(format!(
                "linearizable: a read told of {index}, after {} had been answered",
                asked.0
            ));
        }
        kept.answers(index);
    }

    /// They were told of everything up to this log index, and saw this.
    pub fn shows(&self, look: &Look, index: u64, seen: Deed) {
        self.reads(look.asked, index);
        self.newest().judge.shows(&look.chat, look.key, seen);
    }

    /// They were shown a chat as the command of this log index had made it, be it long ago.
    pub fn tells(&self, chat: &str, index: u64, seen: &Deed) {
        let mut kept = self.newest();
        let was = kept.judge.was(chat, index);
        if was != Some(seen) {
            let broken =
                format!("7: {chat} was shown as {seen:?} at {index}, where it was {was:?}");
            kept.breaks(broken);
        }
    }

    /// A visitor was shown a chat, which must have been so at some time.
    pub fn tells_visitor(&self, chat: &str, seen: &Deed) {
        let mut kept = self.newest();
        if !kept.judge.was_ever(chat, seen) {
            kept.breaks(format!(
                "7: the visitor of {chat} was shown {seen:?}, which it never was"
            ));
        }
    }

    /// A node came to a state, by this at last; every node must come to the same, in every life.
    pub fn comes_to(&self, node: u64, index: u64, hash: u64, by: &impl std::fmt::Debug) {
        self.kept.lock().comes_to(node, index, hash, by);
    }

    /// A node leads in a term.
    pub fn leads(&self, term: u64, node: u64) {
        let known = *self.kept.lock().leaders.entry(term).or_insert(node);
        if known != node {
            self.breaks(format!("nodes {known} and {node} both lead in term {term}"));
        }
    }

    /// Something must not be, and was seen.
    pub fn breaks(&self, what: String) {
        self.trace.tell(format!("broken: {what}"));
        self.kept.lock().breaks(what);
    }

    /// A node does not know a chat that was taken in.
    pub fn loses(&self, chat: &str, what: String) {
        self.kept.lock().lost.insert(chat.to_owned());
        self.breaks(what);
    }

    /// By its story, a chat had two owners at a time.
    pub fn shares(&self, chat: &str, what: String) {
        self.kept.lock().shared.insert(chat.to_owned());
        self.breaks(what);
    }

    /// What must not be and was, if anything.
    pub fn broken(&self) -> Option<String> {
        self.kept.lock().broken.clone()
    }

    /// How many commands somebody was told of so far.
    pub fn acknowledged(&self) -> usize {
        self.kept.lock().acknowledged.len()
    }

    /// How many commands of each kind were carried out.
    pub fn kinds(&self) -> BTreeMap<&'static str, u64> {
        self.kept.lock().kinds.clone()
    }

    /// Chats that are open, in the newest state.
    pub fn open(&self) -> Vec<String> {
        self.kept.lock().open.clone()
    }
}

impl Kept {
    fn answered(&self) -> u64 {
        self.answered.last().map_or(0, |(_, index)| *index)
    }

    /// Somebody was told of this command.
    fn answers(&mut self, index: u64) {
        if index > self.answered() {
            self.answered.push((Instant::now(), index));
        }
    }

    /// A node came to a state, by this at last; every node must come to the same, in every life.
    fn comes_to(&mut self, node: u64, index: u64, hash: u64, by: &impl std::fmt::Debug) {
        let first = *self.hashes.entry(index).or_insert(hash);
        if first != hash {
            self.breaks(format!(
                "7: node {node} has {hash:016x} at log index {index}, where another had {first:016x}: {by:?}"
            ));
        }
    }

    fn breaks(&mut self, what: String) {
        self.broken.get_or_insert(what);
    }
}

impl ApplyObserver for Ledger {
    fn on_apply(&self, moment: ApplyEvent<'_>) -> Result<(), String> {
        let mut kept = self.kept.lock();
        let index = moment.command.index;
        if index.is_multiple_of(HASHES_EVERY) {
            let hash = (moment.hash)();
            kept.comes_to(moment.node, index, hash, &moment.command.command);
        }
        // The same state is the same on every node; and whoever restarts comes by old ones again.
        if index <= kept.checked {
            return Ok(());
        }
        kept.checked = index;
        let command = moment.command;
        *kept.kinds.entry(command.command.name()).or_default() += 1;
        let first = kept
            .acknowledged
            .carried_out(command, &moment.outcome.result);
        let acted = first.and_then(|first| match first {
            true => invariants::check_command_fencing(command, moment.state),
            false => Ok(()),
        });
        if let Err(broken) = acted {
            kept.breaks(broken);
        }
        let granted = moment.outcome.result.is_ok();
        // Nothing but the time is another one: what held before it holds. Looking at everything after each of a hundred
        // refusals a second kept people waiting, who then were more to look at.
        if !granted && moment.outcome.dirty == [EntityKey::Meta] {
            return Ok(());
        }
        kept.judge.sees(command, granted, moment.state);
        // A deferred live chat waits for its visitor's page, however long that takes.
        let awaits_page = |c: &Chat| {
            c.deferred().is_some() && c.lease_ms > 0 && !matches!(c.page, PageState::Connected(_))
        };
        let open = moment.state.chats().values();
        let open = open.filter(|c| !c.is_closed() && !awaits_page(c));
        kept.open = open.map(|c| c.id.to_string()).collect();
        let check = match index.is_multiple_of(INDEXES_EVERY) {
            true => invariants::check,
            false => invariants::check_without_index,
        };
        let checked = check(moment.state).and_then(|()| kept.seen.check_next(moment.state));
        if let Err(broken) = checked {
            self.trace.tell(format!("broken at {index}: {broken}"));
            kept.breaks(format!("{broken}, after {:?}", command.command));
        }
        Ok(())
    }
}
