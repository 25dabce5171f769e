//! Claims, advances and rewinds the cursors of hooks.

use std::collections::BTreeMap;

use crate::ids::{ChatId, Millis};
use crate::model::conversation::Person;
use crate::model::effect::{Answer, Reject};
use crate::model::event::{Fact, MessageAdded};
use crate::model::hooks::*;
use crate::model::validate::{check_range, unknown_object};
use crate::state::{EntityKey, State};

impl State {
    /// Returns the progress of each hook, by id.
    pub fn hook_cursors(&self) -> &BTreeMap<String, HookCursor> {
        &self.hook_cursors
    }

    /// Starts new hooks at the next event, and forgets removed ones.
    pub(crate) fn update_hook_cursors(&mut self) {
        let mut removed = std::mem::take(&mut self.hook_cursors);
        let last_event = self.meta.last_event;

        for hook in &self.workspace.hooks {
            let cursor = removed.remove(&hook.id).unwrap_or_else(|| HookCursor {
                first: last_event + 1,
                position: last_event,
                ..HookCursor::default()
            });
            self.hook_cursors.insert(hook.id.clone(), cursor);
        }

        let ids = self.hook_cursors.keys().chain(removed.keys()).cloned();
        self.work.dirty.extend(ids.map(EntityKey::HookCursor));
    }

    /// Emits the event of a public message, if a hook subscribes to the chat's messages.
    pub(super) fn emit_message(&mut self, id: &ChatId, number: u32, author: &Person) {
        let queue = &self.chats[id].queue;
        let is_wanted = self.workspace.hooks.iter().any(|hook| {
            hook.events.iter().any(|name| name == MESSAGE_ADDED)
                && (hook.queues.is_empty() || hook.queues.contains(queue))
        });
        if !is_wanted {
            return;
        }

        let queue = queue.clone();
        let fact = Fact::MessageAdded(MessageAdded {
            number,
            from_visitor: *author == Person::Visitor,
            agent: match author {
                Person::Agent(agent) => Some(self.event_agent(agent)),
                Person::Visitor | Person::Supervisor(_) => None,
            },
        });
        self.emit(id, &queue, fact);
    }

    /// Reserves a hook for one round of calls, if it is ready.
    pub(crate) fn claim_hook(&mut self, id: &str) -> Result<Answer, Reject> {
        self.check_not_paused()?;

        let now = self.meta.now;
        let index = self.meta.index;
        let cursor = self.edit_hook_cursor(id)?;
        if cursor.ready_at <= now {
            cursor.ready_at = now + HOOK_POLICY.claim_ms();
            cursor.claim = index;
        }
        Ok(Answer::Done)
    }

    /// Records a round. Ignores it if a later claim or a replay has replaced its claim.
    pub(crate) fn report_hook_round(&mut self, round: &HookRound) -> Result<Answer, Reject> {
        let now = self.meta.now;
        let last_event = self.meta.last_event;
        let cursor = self.edit_hook_cursor(&round.hook)?;
        if cursor.claim == 0 {
            // A replay has waited for the end of this round.
            cursor.ready_at = cursor.outage.retry_at();
            return Ok(Answer::Done);
        }
        if cursor.claim != round.claim {
            return Ok(Answer::Done);
        }

        cursor.claim = 0;
        cursor.position = round.position.min(last_event);
        if round.delivered > 0 {
            cursor.delivered += u64::from(round.delivered);
            cursor.delivered_at = now;
        }
        if round.outage.is_empty() {
            cursor.outage = FailureStreak::default();
        } else {
            cursor.outage.record_failure(&round.outage, now);
        }
        cursor.ready_at = cursor.outage.retry_at();

        for number in &round.released {
            cursor.held.remove(number);
        }
        for event in &round.undelivered {
            hold_event(cursor, event, now);
        }
        Ok(Answer::Done)
    }

    /// Sends the events from a number on again, or the skipped ones if `from` is 0.
    pub(crate) fn replay_hook(&mut self, id: &str, from: u64) -> Result<Answer, Reject> {
        let known = self.hook_cursors.get(id);
        let cursor = known.ok_or_else(|| unknown_object("hook_id", "hook", id))?;
        if from != 0 {
            // A later start would drop the events between.
            check_range("from_event", from, 1, cursor.position + 1)?;
        }

        let cursor = self.edit_hook_cursor(id)?;
        if cursor.claim == 0 {
            cursor.ready_at = 0;
        }
        if from == 0 {
            for (number, subject) in std::mem::take(&mut cursor.skipped) {
                cursor.held.entry(number).or_default().subject = subject;
            }
            return Ok(Answer::Done);
        }

        // A round in flight keeps `ready_at`, but its report must not move the cursor.
        cursor.claim = 0;
        cursor.first = cursor.first.min(from);
        cursor.position = from - 1;
        cursor.held.retain(|number, _| *number < from);
        cursor.skipped.retain(|number, _| *number < from);
        Ok(Answer::Done)
    }

    fn edit_hook_cursor(&mut self, id: &str) -> Result<&mut HookCursor, Reject> {
        let known = self.hook_cursors.get_mut(id);
        let cursor = known.ok_or_else(|| unknown_object("hook_id", "hook", id))?;
        self.work.dirty.push(EntityKey::HookCursor(id.to_owned()));
        Ok(cursor)
    }
}

/// Holds an undelivered event. Skips it once it has failed for long enough while others succeeded.
fn hold_event(cursor: &mut HookCursor, event: &UndeliveredEvent, now: Millis) {
    let held = cursor.held.entry(event.number).or_default();
    held.subject.clone_from(&event.subject);
    if event.error.is_empty() {
        return;
    }

    let others_succeed = held.failures.count > 0 && cursor.delivered_at > held.failures.last_at;
    held.failures.record_failure(&event.error, now);
    if !others_succeed {
        return;
    }
    if held.rejected_at == 0 {
        held.rejected_at = now;
    }

    if now - held.rejected_at >= HOOK_POLICY.retry_for_ms {
        cursor.held.remove(&event.number);
        cursor.skipped.insert(event.number, event.subject.clone());
        if cursor.skipped.len() > HOOK_POLICY.queued_max {
            cursor.skipped.pop_first();
        }
    }
}
