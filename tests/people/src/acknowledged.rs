//! Invariant 3: an acknowledged command is never lost. What somebody was told stands in the log as they were told it, and a
//! request makes one chat however often it is repeated.

use std::collections::{BTreeMap, BTreeSet};

use meridian_routing::command::StampedCommand;
use meridian_routing::effect::{Answer, Reject};

/// Who asked, and their request id.
type Key = (String, String);

/// What requests came to, and which of them somebody was told were carried out.
#[derive(Default)]
pub(crate) struct Acknowledged {
    /// Where each was carried out first, and what came of it.
    requests: BTreeMap<Key, (u64, Result<Answer, Reject>)>,
    told: BTreeSet<Key>,
}

impl Acknowledged {
    /// A command was carried out and made this state; whether its request was granted for the first time.
    ///
    /// # Errors
    /// 3: a repeat made something else. 6: it opened a session in place of one that others had followed.
    pub(crate) fn carried_out(
        &mut self,
        command: &StampedCommand,
        result: &Result<Answer, Reject>,
    ) -> Result<bool, String> {
        if command.request_id.is_empty() {
            return Ok(false);
        }
        let index = command.index;
        let key = (command.actor.clone(), command.request_id.clone());
        // A refusal is not remembered: the same request may be granted later, once.
        let Some((at, Ok(first))) = self.requests.get(&key) else {
            self.requests.insert(key, (index, result.clone()));
            return Ok(result.is_ok());
        };
        match (first, result) {
            (Answer::Chat { chat: one, .. }, Ok(Answer::Chat { chat, .. })) if chat != one => Err(
                format!("3: {key:?} made '{one}' at {at} and '{chat}' at {index}"),
            ),
            // One that is over may be followed by another, but not once others have followed it.
            (Answer::Session { epoch: one }, Ok(Answer::Session { epoch })) if epoch != one => {
                let broken = format!(
                    "6: {key:?} had session {one}, which others have followed, and opened {epoch} at {index}"
                );
                let late = *epoch > one + 1;
                self.requests.insert(key, (index, result.clone()));
                if late { Err(broken) } else { Ok(false) }
            }
            _ => Ok(false),
        }
    }

    /// A request was answered with yes (at this log index, where it was told), or refused by the state. The log index at which
    /// it took place; `None` where a node refused by itself, which binds nobody.
    ///
    /// # Errors
    /// 3: the log does not have it so.
    pub(crate) fn answered(
        &mut self,
        actor: &str,
        request: &str,
        yes: bool,
        index: Option<u64>,
    ) -> Result<Option<u64>, String> {
        let key = (actor.to_owned(), request.to_owned());
        if yes {
            self.told.insert(key.clone());
        }
        let Some((at, result)) = self.requests.get(&key) else {
            // What never came before the state may be refused, but not granted.
            return match yes {
                true => Err(format!(
                    "3: {actor} was told yes to {request}, which no node has carried out"
                )),
                false => Ok(None),
            };
        };
        match (yes, result) {
            (true, Err(_)) => Err(format!(
                "3: {actor} was told yes to {request}, which was refused at {at}: {result:?}"
            )),
            // A node may refuse by itself what another took.
            (false, Ok(_)) => Ok(None),
            _ if index.is_some_and(|told| told != 0 && told < *at) => Err(format!(
                "3: {actor} was told that {request} took place at {index:?}, and not at {at}"
            )),
            _ => Ok(Some(*at)),
        }
    }

    /// A request was answered with this chat.
    ///
    /// # Errors
    /// 3: it made another.
    pub(crate) fn answered_with(
        &self,
        actor: &str,
        request: &str,
        chat: &str,
    ) -> Result<(), String> {
        let found = self.requests.get(&(actor.to_owned(), request.to_owned()));
        match found {
            Some((at, Ok(Answer::Chat { chat: made, .. }))) if made.as_str() != chat => Err(
                format!("3: {actor} was told that {request} is {chat}, and at {at} it made {made}"),
            ),
            _ => Ok(()),
        }
    }

    /// Of how many requests somebody was told that they were carried out.
    pub(crate) fn len(&self) -> usize {
        self.told.len()
    }

    /// How many of these the log does not have so.
    pub(crate) fn lost(&self) -> usize {
        let granted = |key: &Key| matches!(self.requests.get(key), Some((_, Ok(_))));
        self.told.iter().filter(|key| !granted(key)).count()
    }
}
