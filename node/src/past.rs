//! What was: closed chats, former configurations, and the state at any moment that this node still keeps.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_proto::log::v1 as log;
use meridian_routing::audit::Record;
use meridian_routing::command::Stamped;
use meridian_routing::ids::*;
use meridian_routing::invariants::Seen;
use meridian_routing::state::{Chat, State};
use meridian_routing::version::Version;

use crate::convert::{command, entity, history};
use crate::driver::{WriteError, Driver};
use crate::machine::{hash_of, records};
use crate::raft::PastError;
use crate::raft::past::Past;

#[cfg(test)]
pub(crate) mod tests;

/// So long commands are carried out again for an examination: somebody waits for it.
const RELIVES_FOR: Duration = Duration::from_secs(3);
/// Chats, agents and queues that are compared with what was seen of them before, after all commands together.
const SEEN_MAX: usize = 2_000_000;

/// What came of carrying the newest commands out again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relived {
    /// The log index of the former state that it began with.
    pub since: u64,
    /// Whether they led to the state that there is; `None` = the time was over before.
    pub same: Option<bool>,
    /// The first invariant that the last of them broke, as far as no state shows it by itself.
    pub broken: Option<String>,
}

/// A moment of the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The last one at or before a time.
    At(Millis),
    /// Right after the command of a log index.
    Index(u64),
}

impl Driver {
    /// A closed chat of the history of this replica.
    ///
    /// # Errors
    /// [`DriveError::Internal`] when the disk or the bytes are at fault.
    pub async fn history(&self, id: &ChatId) -> Result<Option<Chat>, WriteError> {
        let found = self.group()?.history(history::chat_key(id)).await;
        let found = found.map_err(WriteError::internal)?;
        let chat = found.map(|bytes| history::decode_chat(&bytes));
        chat.transpose().map_err(WriteError::internal)
    }

    /// A version of the configuration with at most so many of its changes, and how many it has; `None` = there is no
    /// such version.
    ///
    /// # Errors
    /// [`DriveError::Internal`] when the disk or the bytes are at fault.
    pub async fn version(
        &self,
        number: u64,
        changes_max: u32,
    ) -> Result<Option<(Version, u32)>, WriteError> {
        self.told().await?;
        let read = self.group()?.with_history(move |get| {
            let get = |key: Vec<u8>| get(&key).map_err(WriteError::internal);
            let Some(head) = get(history::version_key(number))? else {
                return Ok(None);
            };
            let (mut version, changes) =
                history::decode_version(&head).map_err(WriteError::internal)?;
            for place in 0..changes.min(changes_max) {
                let change = get(history::change_key(number, place))?;
                let change = change.map(|bytes| history::decode_change(&bytes));
                let lacks =
                    || WriteError::Internal(format!("version {number} lacks change {place}"));
                let change = change.ok_or_else(lacks)?;
                version.changes.push(change.map_err(WriteError::internal)?);
            }
            Ok(Some((version, changes)))
        });
        read.await.map_err(WriteError::internal)?
    }

    /// How this cluster was made of others, the oldest first, as this replica's history tells.
    ///
    /// # Errors
    /// [`DriveError::Internal`] when the disk or the bytes are at fault.
    pub async fn foundings(&self) -> Result<Vec<log::Founding>, WriteError> {
        let read = self.group()?.with_history(|get| {
            let mut foundings = Vec::new();
            for number in 1.. {
                let found = get(&history::founding_key(number)).map_err(WriteError::internal)?;
                let Some(bytes) = found else { break };
                let founding = history::decode_founding(&bytes);
                foundings.push(founding.map_err(WriteError::internal)?);
            }
            Ok(foundings)
        });
        read.await.map_err(WriteError::internal)?
    }

    /// Records of what operators did, from one number on, at most so many.
    ///
    /// # Errors
    /// [`DriveError::Internal`] when the disk or the bytes are at fault, or one is missing.
    pub async fn records(&self, from: u64, max: u64) -> Result<Vec<Record>, WriteError> {
        let end = self.state().meta().audit.records;
        self.told().await?;
        let numbers = from.max(1)..=end.min(from.saturating_add(max).saturating_sub(1));
        let read = self.group()?.with_history(move |get| {
            let one = |number| {
                let found = get(&history::record_key(number)).map_err(WriteError::internal)?;
                let lacks = || WriteError::Internal(format!("the history lacks record {number}"));
                history::decode_record(&found.ok_or_else(lacks)?).map_err(WriteError::internal)
            };
            numbers.map(one).collect()
        });
        read.await.map_err(WriteError::internal)?
    }

    /// Waits until the history tells what the state shows now: it is ahead of it for a moment.
    async fn told(&self) -> Result<(), WriteError> {
        let index = self.state().meta().index;
        self.wait_applied(index).await
    }

    /// The configuration as it was in a version; `None` = there is no such version.
    ///
    /// # Errors
    /// [`DriveError::Internal`] when the disk or the bytes are at fault.
    pub async fn configuration(&self, number: u64) -> Result<Option<State>, WriteError> {
        let mut then = self.state().configuration();
        if number > then.meta().version {
            return Ok(None);
        }
        while then.meta().version > number {
            let newest = then.meta().version;
            let Some((version, _)) = self.version(newest, u32::MAX).await? else {
                let lacks = format!("the history lacks version {newest}");
                return Err(WriteError::Internal(lacks));
            };
            then.undo(version);
        }
        Ok(Some(then))
    }

    /// A moment by the leaders' stamps, which only rise. People name a time as it counts since the last correction.
    pub(crate) fn stamped(&self, moment: Moment) -> Moment {
        match moment {
            Moment::At(at) => Moment::At(self.state().meta().stamp_of(at)),
            index => index,
        }
    }

    /// Looks at the state as it was at a former moment, of the chat with everybody who was weighed for its last
    /// decision, where the past reaches so far: then `look` is given the log index of that decision. Away from the
    /// threads that serve, one at a time.
    ///
    /// # Errors
    /// [`PastError::NotKept`] for a moment that this node does not keep. One that is yet to come counts as now.
    pub async fn then<T: Send + 'static>(
        &self,
        moment: Moment,
        chat: ChatId,
        look: impl FnOnce(&State, Option<u64>) -> T + Send + 'static,
    ) -> Result<T, PastError> {
        let group = self.group();
        let group = group.map_err(|e| PastError::Refused(e.to_string()))?;
        let newest = *group.applied().borrow();
        let moment = self.stamped(moment);
        group
            .past(move |past| {
                let mut then = state_at(past, moment, newest)?;
                let decided = then.chats().get(&chat).and_then(|chat| {
                    let mut events = chat.events.iter();
                    events.rfind(|e| !e.candidates.is_empty()).map(|e| e.index)
                });
                // Once more, to look on when it was decided; of what is too long ago the sample stays.
                let told = decided.filter(|index| {
                    let told = relive(past, index - 1, *index, |next, state| {
                        if next.index == *index {
                            state.ask_of(&chat);
                        }
                        true
                    });
                    match told.as_ref().ok().and_then(|(s, _)| s.chats().get(&chat)) {
                        Some(told) => {
                            then.recall(told, *index);
                            true
                        }
                        None => false,
                    }
                });
                Ok(look(&then, told))
            })
            .await
    }

    /// Carries the commands since the newest former state out again, up to `live`, to which this node came by them. Away from the
    /// threads that serve, for some seconds at most once that state is read; `None` where nothing is kept.
    ///
    /// # Errors
    /// What is kept cannot be read.
    pub async fn relived(&self, live: Arc<State>) -> Result<Option<Relived>, PastError> {
        let Ok(group) = self.group() else {
            return Ok(None);
        };
        let relived = group.past(move |past| relived(past, &live, RELIVES_FOR));
        match relived.await {
            Ok(relived) => Ok(Some(relived)),
            Err(PastError::NotKept(_) | PastError::Nothing) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Goes on for `lasts`, and past the first command in any case.
fn relived(past: &Past, live: &State, lasts: Duration) -> Result<Relived, PastError> {
    let index = live.meta().index;
    let each = live.chats().len() + live.agents().len() + live.queues().len();
    // After so many commands, the last ones.
    let looks = (SEEN_MAX / each.max(1)) as u64;
    let mut seen: Option<Seen> = None;
    let mut broken: Option<String> = None;
    let mut look = |state: &State| match &mut seen {
        None => seen = Some(Seen::of(state)),
        Some(seen) if broken.is_none() => broken = seen.then(state).err(),
        Some(_) => {}
    };
    // Known from the first command on: to read the former state may take longer than all of them.
    let mut until = None;
    let (then, since) = relive(past, index, index, |next, state| {
        if next.index + looks > index {
            look(state);
        }
        match until {
            None => {
                until = Some(Instant::now() + lasts);
                true
            }
            Some(until) => Instant::now() < until,
        }
    })?;
    look(&then);
    let hash = |state: &State| hash_of(records(state));
    let arrived = then.meta().index == index;
    Ok(Relived {
        since,
        same: arrived.then(|| hash(&then) == hash(live)),
        broken,
    })
}

/// The state at a moment, as by [`Driver::stamped`]; one that is yet to come counts as `newest`.
pub(crate) fn state_at(past: &Past, moment: Moment, newest: u64) -> Result<State, PastError> {
    match moment {
        Moment::Index(index) => {
            let index = index.min(newest);
            Ok(relive(past, index, index, |_, _| true)?.0)
        }
        Moment::At(at) => last_before(past, at, newest),
    }
}

/// The state right after an index, begun from one at or before `from`, and the index of that. Before each command
/// `before` looks on, and says whether to go on.
fn relive(
    past: &Past,
    from: u64,
    to: u64,
    mut before: impl FnMut(&Stamped, &mut State) -> bool,
) -> Result<(State, u64), PastError> {
    let state = RefCell::new(State::default());
    let restore = |entries: Vec<(Vec<u8>, Vec<u8>)>| {
        let entities = entries.iter().map(|(_, value)| entity::decode(value));
        let entities = entities.collect::<Result<Vec<_>, _>>();
        *state.borrow_mut() = State::restore(entities.map_err(|e| e.to_string())?);
        Ok(())
    };
    let apply = |index, bytes: &[u8]| {
        let (stamped, _) = command::decode(index, bytes).map_err(|e| e.to_string())?;
        let mut state = state.borrow_mut();
        let goes_on = before(&stamped, &mut state);
        if goes_on {
            state.apply(&stamped);
        }
        Ok(goes_on)
    };
    let begun = past.relive(from, to, restore, apply)?;
    Ok((state.into_inner(), begun))
}

/// The state before the first command whose stamp is greater. Where that is, is found by halving, so that a base
/// near it can be begun with; stamps may be out of order by a little, so it is then looked for from there.
fn last_before(past: &Past, at: Millis, newest: u64) -> Result<State, PastError> {
    let Some(oldest) = past.oldest()? else {
        return Err(PastError::NotKept(None));
    };
    let (mut low, mut high) = (oldest, newest + 1);
    while low < high {
        let middle = low + (high - low) / 2;
        let earlier = match past.command(middle, newest)? {
            Some((index, bytes)) => {
                let read = command::decode(index, &bytes);
                read.map_err(|e| PastError::Refused(e.to_string()))?.0.at <= at
            }
            None => false,
        };
        if earlier {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    let mut from = low.max(oldest);
    loop {
        let (then, begun) = relive(past, from, newest, |next, _| next.at <= at)?;
        if then.meta().stamp_of(then.meta().now) <= at {
            return Ok(then);
        }
        if begun <= oldest {
            return Err(PastError::NotKept(Some(oldest)));
        }
        from = begun - 1;
    }
}
