//! Gives every copy of a request the verdict of the first: its answer, or its final rejection.

use std::sync::Arc;

use meridian_mutants::{self as mutants, Mutant};

use crate::command::{Command, StampedCommand};
use crate::ids::{Actor, AgentId, Epoch, NodeId, RequestId};
use crate::limits::*;
use crate::model::access::Digest;
use crate::model::conflict::Conflict;
use crate::model::effect::{Answer, Reject};
use crate::model::validate::check_length;
use crate::state::{AgentState, CachedRejection, CachedRequest, State};

/// Maximum expired rejections that one request evicts, to bound the cost of a command.
const EVICTIONS_PER_REQUEST: usize = 2;

/// Checks the parts of a command that are right or wrong in every state.
pub(super) fn validate_request(stamped: &StampedCommand) -> Result<(), Reject> {
    if let Some(id) = &stamped.request_id {
        check_length("request_id", id.expose_secret(), 0, REQUEST_ID_BYTES_MAX)?;
    }
    check_length("actor", stamped.actor.as_str(), 0, ACTOR_BYTES_MAX)?;
    stamped.command.validate()
}

impl State {
    /// Returns the verdict that an earlier copy of the request got.
    pub(super) fn find_verdict(&self, stamped: &StampedCommand) -> Option<Result<Answer, Reject>> {
        self.cached_answer(stamped)
            .or_else(|| self.find_rejection(stamped).map(Err))
    }

    /// Returns the cached answer to a repeated request. Rejects a request id reused with different
    /// content.
    fn cached_answer(&self, stamped: &StampedCommand) -> Option<Result<Answer, Reject>> {
        let id = stamped.request_id.as_ref()?;
        if !self.requests.has_id(id) || mutants::is(Mutant::RequestsRepeat) {
            return None;
        }

        // A late copy of a start would bring the erased chat back.
        if stamped.command.may_start_chat() && self.requests.is_erased(id, &stamped.request_digest)
        {
            return Some(Err(Reject::Conflict(Conflict::RequestErased)));
        }

        let request = match (self.requests.find(&stamped.actor, id), &stamped.command) {
            (Some(request), _) => request,
            // These set the state of one session, so a new session needs them again.
            (None, Command::SetPresence { .. } | Command::CloseSession { .. }) => return None,
            (None, _) => self.find_request_across_resume(stamped, id)?,
        };
        if mutants::is(Mutant::LastRequestAlone) {
            let mut newest = self.requests.by_number().values().rev();
            let last = newest.find(|r| r.actor == request.actor);
            if last.is_some_and(|last| last.id != request.id) {
                return None;
            }
        }
        if let Err(conflict) = request.check_repeat(&stamped.request_digest) {
            return Some(Err(conflict));
        }

        if let Command::OpenSession { agent, node, .. } = &stamped.command
            && let Answer::Session { epoch } = &request.answer
            && self.must_reopen_session(agent, *epoch, *node)
        {
            return None;
        }
        Some(Ok(request.answer.clone()))
    }

    /// Returns the final rejection of an identical request of the same caller.
    fn find_rejection(&self, stamped: &StampedCommand) -> Option<Reject> {
        let id = stamped.request_id.as_ref()?;
        let digest = stamped.request_digest;
        let now = self.meta.now;

        let own = self.rejections.find(id, digest, &stamped.actor);
        let rejection = own.filter(|own| !own.is_expired(now)).or_else(|| {
            let agent = self.find_resuming_agent(stamped, id)?;
            let mut copies = self.rejections.list_copies(id, digest);
            copies.find(|copy| !copy.is_expired(now) && is_current_client(agent, &copy.actor))
        })?;
        Some(rejection.reject.clone())
    }

    /// Returns an identical request from any epoch of the agent's current client.
    fn find_request_across_resume(
        &self,
        stamped: &StampedCommand,
        id: &RequestId,
    ) -> Option<&CachedRequest> {
        let agent = self.find_resuming_agent(stamped, id)?;
        self.requests.list_by_id(id).find(|request| {
            request.digest == stamped.request_digest && is_current_client(agent, &request.actor)
        })
    }

    /// Returns the agent whose session has made a request, if its id counts across resumes.
    fn find_resuming_agent(&self, stamped: &StampedCommand, id: &RequestId) -> Option<&AgentState> {
        if id.expose_secret().len() < UNIQUE_REQUEST_ID_BYTES_MIN {
            return None;
        }

        let (caller, _) = stamped.actor.parse_session()?;
        self.agents.get(&AgentId::from(caller)).map(Arc::as_ref)
    }

    /// Returns true if a retried `OpenSession` needs a new session, because the cached one has
    /// ended or is on another node.
    fn must_reopen_session(&self, agent: &AgentId, epoch: Epoch, node: NodeId) -> bool {
        // If newer sessions exist, the request is late or duplicated. A new session would fence the
        // live one and have no client.
        let newest = self.agents.get(agent).map(|a| a.epoch);
        if newest > Some(epoch) {
            return false;
        }

        self.check_session(agent, epoch).is_err() || self.agents[agent].node != Some(node)
    }

    /// Caches the answer to a request.
    pub(super) fn cache_answer(&mut self, stamped: &StampedCommand, answer: &Answer) {
        let Some(id) = &stamped.request_id else {
            return;
        };

        let number = self.meta.request_next;
        self.meta.request_next += 1;
        let request = CachedRequest {
            actor: stamped.actor.clone(),
            id: id.clone(),
            digest: stamped.request_digest,
            at: self.meta.now,
            index: stamped.index,
            answer: answer.clone(),
        };
        let replaced = self.requests.insert(number, Arc::new(request));
        let evicted = self.requests.evict_oldest(self.meta.now);

        if !mutants::is(Mutant::AnswersForgotten) {
            self.work.mark_requests_dirty([number]);
        }
        self.work.mark_requests_dirty(replaced);
        self.work.mark_requests_dirty(evicted);
        self.evict_rejections(EVICTIONS_PER_REQUEST);
    }

    /// Caches a rejection if it is final. Returns the rejection that the caller gets, which asks
    /// for a retry if the cache has no room.
    pub(super) fn cache_rejection(&mut self, stamped: &StampedCommand, reject: Reject) -> Reject {
        // An id without a digest is a node's own, such as that of an email which is delivered
        // again. It only keeps a command from acting twice, and no caller was promised more.
        let is_from_caller = stamped.request_digest != Digest::default();
        let Some(id) = stamped.request_id.as_ref().filter(|_| is_from_caller) else {
            return reject;
        };
        // Every copy of an invalid command is rejected anyway.
        let is_needed = reject.is_final() && validate_request(stamped).is_ok();
        if !is_needed || mutants::is(Mutant::RejectionsForgotten) {
            return reject;
        }

        self.evict_rejections(EVICTIONS_PER_REQUEST);
        if let Err(full) = self.rejections.check_room(&stamped.actor) {
            return full;
        }

        let number = self.meta.request_next;
        self.meta.request_next += 1;
        let rejection = CachedRejection {
            actor: stamped.actor.clone(),
            id: id.clone(),
            digest: stamped.request_digest,
            at: self.meta.now,
            reject: shorten_reject(&reject),
        };
        let replaced = self.rejections.insert(number, Arc::new(rejection));

        self.work.mark_rejections_dirty([number]);
        self.work.mark_rejections_dirty(replaced);
        reject
    }

    /// Evicts at most `limit` expired rejections.
    pub(super) fn evict_rejections(&mut self, limit: usize) {
        let evicted = self.rejections.evict_expired(self.meta.now, limit);
        self.work.mark_rejections_dirty(evicted);
    }
}

/// Returns true if the actor is a session of the agent's current client. A new client may number
/// its requests anew, so those of earlier clients do not count.
fn is_current_client(agent: &AgentState, actor: &Actor) -> bool {
    let session = actor.parse_session();
    session
        .is_some_and(|(id, epoch)| id == agent.config.id.as_str() && agent.continues_session(epoch))
}

/// Returns the rejection to cache. One that quotes a long input loses its reason.
fn shorten_reject(reject: &Reject) -> Reject {
    if reject.to_string().len() > REJECTION_BYTES_MAX {
        return Reject::Conflict(Conflict::RequestRejectedBefore);
    }
    reject.clone()
}

#[cfg(test)]
mod tests {
    use meridian_time::UtcTime;

    use super::*;

    fn apply_request(state: &mut State, actor: &str, id: &str, command: Command) -> Option<Reject> {
        let index = state.meta.index + 1;
        let stamped = StampedCommand {
            request_id: Some(id.into()),
            request_digest: [1; 32],
            ..StampedCommand::new(index, state.meta.now, actor, command)
        };
        state.apply(&stamped).result.err()
    }

    fn leave_chat(chat: &str) -> Command {
        Command::LeaveChat { chat: chat.into() }
    }

    /// All requests have one digest, so a `Tick` shows whether a copy would be executed.
    #[test]
    fn a_flood_of_rejections_takes_no_verdict_from_other_callers() {
        let mut state = State::default();
        apply_request(&mut state, "chat:a", "done", Command::Tick);
        let first = apply_request(&mut state, "chat:a", "early", leave_chat("gone"));
        assert!(first.as_ref().is_some_and(Reject::is_final));

        let mut last = None;
        for number in 0..VISITOR_REJECTIONS_MAX {
            let id = number.to_string();
            last = apply_request(&mut state, "visitor", &id, leave_chat("gone"));
        }
        assert!(last.is_some_and(|reject| !reject.is_final()));

        let answered = apply_request(&mut state, "chat:a", "done", leave_chat("gone"));
        assert_eq!(answered, None);
        let rejected = apply_request(&mut state, "chat:a", "early", Command::Tick);
        assert_eq!(rejected, first);
        for command in [leave_chat("gone"), Command::Tick] {
            let rejected = apply_request(&mut state, "agent:ben/1", "late", command);
            assert_eq!(rejected, first);
        }

        state.meta.now = UtcTime::EPOCH + REQUEST_KEPT_MS + REQUEST_KEPT_MS;
        let rejected = apply_request(&mut state, "visitor", "after", leave_chat("gone"));
        assert_eq!(rejected, first);
    }

    #[test]
    fn a_long_reason_is_not_kept() {
        let mut state = State::default();
        let stamped = StampedCommand {
            request_id: Some("long".into()),
            request_digest: [1; 32],
            ..StampedCommand::new(1, UtcTime::EPOCH, "visitor", Command::Tick)
        };
        let long = Reject::chat_closed(&"x".repeat(REJECTION_BYTES_MAX).into());

        assert_eq!(state.cache_rejection(&stamped, long.clone()), long);
        let short = Reject::Conflict(Conflict::RequestRejectedBefore);
        assert_eq!(state.find_verdict(&stamped), Some(Err(short)));
    }

    #[test]
    fn a_node_may_try_its_own_request_again() {
        let mut state = State::default();
        let stamp = |index, command| StampedCommand {
            request_id: Some("email-1".into()),
            ..StampedCommand::new(index, UtcTime::EPOCH, "email:reply", command)
        };

        assert!(state.apply(&stamp(1, leave_chat("gone"))).result.is_err());
        assert!(state.apply(&stamp(2, Command::Tick)).result.is_ok());
    }

    #[test]
    fn an_erasure_removes_the_rejections_that_name_its_visitor() {
        let mut state = State::default();
        for actor in ["chat:c1", "link:c1", "visitor:v1", "visitor:v2"] {
            apply_request(&mut state, actor, "r", leave_chat("gone"));
        }

        let erase = Command::EraseChats {
            chats: vec!["c1".into()],
            visitors: vec!["v1".into()],
            tickets: Vec::new(),
        };
        assert_eq!(apply_request(&mut state, "operator", "erase", erase), None);
        let kept = state.rejections.by_number().values();
        let actors = Vec::from_iter(kept.map(|rejection| rejection.actor.as_str()));
        assert_eq!(actors, ["visitor:v2"]);
    }
}
