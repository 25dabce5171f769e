//! Builds the response of `GetDesk`.
//!
//! Desks repeat the call, so a response omits the parts whose digests the caller names. The
//! node builds each part anew for each call, so a lost right is a change like any other.

use std::collections::BTreeSet;

use meridian_admission::access::Principal;
use meridian_core::ids::{AgentId, ChatId, QueueId};
use meridian_core::model::hold::Receiver;
use meridian_core::model::{CloseTarget, Presence};
use meridian_core::state::{AgentState, Chat, State};
use meridian_engine::convert::api::destination_to_api;
use meridian_engine::convert::hold::hold_to_api;
use meridian_engine::convert::view;
use meridian_engine::convert::working_days::list_working_days;
use meridian_engine::driver::Driver;
use meridian_proto::livechat::v1::{
    ChatHold, Colleague, DeskDigests, DeskQueue, GetDeskRequest, GetDeskResponse, SavedReply,
    TransferTarget,
};
use meridian_proto::time::{to_duration, to_timestamp};
use meridian_rpc::status::not_found;
use meridian_time::UtcTime;
use prost::Message;
use sha2::{Digest as _, Sha256};
use tonic::Status;

use crate::names::list_display_names;

const COLLEAGUES_MAX: usize = 100;
const PENDING_CHATS_MAX: usize = 200;
const SKILLS_MAX: usize = 256;
const TARGETS_MAX: usize = 256;

/// Returns the parts of the desk's data that a request asks for.
pub(crate) fn read_desk(
    driver: &Driver,
    principal: &Principal,
    request: &GetDeskRequest,
) -> Result<GetDeskResponse, Status> {
    let now = driver.now();
    let is_live = request.known.is_none() || request.live;
    let mut desk = describe_steady_parts(&driver.state(), principal, &request.agent_id, now)?;

    let digests = DeskDigests {
        queues: digest_items(&desk.queues),
        names: digest_items(desk.names.as_slice()),
        saved_replies: digest_items(&desk.saved_replies),
        tags: digest_items(&desk.tags),
        skills: digest_items(&desk.skills),
        region_ids: digest_items(&desk.region_ids),
        pending_chats: digest_items(&desk.pending_chats),
    };
    if let Some(known) = &request.known {
        desk.queues
            .retain(|_| is_live || digests.queues != known.queues);
        desk.names.take_if(|_| digests.names == known.names);
        desk.saved_replies
            .retain(|_| digests.saved_replies != known.saved_replies);
        desk.tags.retain(|_| digests.tags != known.tags);
        desk.skills.retain(|_| digests.skills != known.skills);
        desk.region_ids
            .retain(|_| digests.region_ids != known.region_ids);
        desk.pending_chats
            .retain(|_| digests.pending_chats != known.pending_chats);
    }
    desk.digests = Some(digests);

    if is_live {
        let state = driver.state();
        desk.colleagues = list_colleagues(&state, request, now);
        for queue in &mut desk.queues {
            add_waits(&state, queue);
        }
    }
    if !request.chat_id.is_empty() {
        let state = driver.state();
        if let Some(chat) = find_chat_to_transfer(&state, principal, request) {
            desk.possible_holds = list_possible_holds(&state, chat, request);
            desk.targets = list_targets(&state, chat, request);
        }
        desk.languages = state
            .languages_spoken()
            .into_iter()
            .map(ToString::to_string)
            .collect();
    }
    Ok(desk)
}

/// Returns the parts that the work of other agents and the queues' lines leave as they are.
fn describe_steady_parts(
    state: &State,
    principal: &Principal,
    agent_id: &str,
    now: UtcTime,
) -> Result<GetDeskResponse, Status> {
    let mut schedule = None;
    if !agent_id.is_empty() {
        principal.check_agent(agent_id)?;
        let agent = state.agents().get(&AgentId::from(agent_id));
        let agent = agent.ok_or_else(|| not_found("agent_id", "agent", agent_id))?;
        // An agent without a schedule has no working days, even around an absence.
        schedule = agent
            .config
            .schedule
            .as_ref()
            .and(state.agent_schedule(&agent.config));
    }
    let days = schedule
        .map(|schedule| list_working_days(schedule, now))
        .unwrap_or_default();

    let caller = principal.audit_name(String::new());
    let served = list_served_queues(state, agent_id);
    let queues = state.queues().iter().map(|(id, queue)| DeskQueue {
        queue_id: id.to_string(),
        supervised: principal.supervises_queue(state, &caller, id.as_str()),
        may_close: principal
            .check_may_close(state, &caller, &CloseTarget::Queue(id.clone()))
            .is_ok(),
        open: state.queue_open(queue),
        served: served.contains(id),
        external: queue.external,
        decline_reasons: queue.decline_reasons.clone(),
        offer_timeout: to_duration(queue.offer_timeout_ms),
        service_level_threshold: to_duration(queue.service_level_threshold_ms),
        ..Default::default()
    });
    let removed = state.removed_queues().keys().map(ToString::to_string);
    let removed = removed.filter(|id| principal.supervises_queue(state, &caller, id));
    let skills = state.skills().take(SKILLS_MAX);

    Ok(GetDeskResponse {
        queues: queues.collect(),
        removed_queue_ids: removed.collect(),
        region_ids: state.regions().keys().map(ToString::to_string).collect(),
        names: Some(list_display_names(state)),
        shifts: days.shifts,
        breaks: days.breaks,
        has_lookups: !state.workspace().lookups.is_empty(),
        saved_replies: list_saved_replies(state, principal, agent_id),
        tags: state.workspace().tags.clone(),
        skills: skills.map(ToString::to_string).collect(),
        pending_chats: list_pending_chats(state, principal, agent_id),
        cluster_time: to_timestamp(now),
        ..Default::default()
    })
}

/// Returns a digest that is the same on every node.
fn digest_items(items: &[impl Message]) -> u64 {
    let mut hasher = Sha256::new();
    for item in items {
        hasher.update(item.encode_length_delimited_to_vec());
    }

    let mut first = [0; 8];
    first.copy_from_slice(&hasher.finalize()[..8]);
    u64::from_be_bytes(first)
}

fn add_waits(state: &State, queue: &mut DeskQueue) {
    let id = QueueId::from(queue.queue_id.as_str());
    queue.waiting = state.queue_counts(&id).waiting;
    queue.oldest_arrived_at = state.oldest_waiting(&id).and_then(to_timestamp);
    queue.backlog = state.queue_counts(&id).backlog;
    queue.oldest_backlog_at = state.oldest_in_backlog(&id).and_then(to_timestamp);
}

/// Returns the queues that an agent serves; none for an unknown id.
fn list_served_queues<'a>(state: &'a State, agent_id: &str) -> BTreeSet<&'a QueueId> {
    let agent = state.agents().get(&AgentId::from(agent_id));
    let assignments = agent.into_iter().flat_map(|agent| &agent.config.queues);
    assignments.map(|assignment| &assignment.queue).collect()
}

fn list_colleagues(state: &State, request: &GetDeskRequest, now: UtcTime) -> Vec<Colleague> {
    let served = list_served_queues(state, &request.agent_id);
    let search = request.search.to_lowercase();
    let agents = state.agents().iter().filter(|(id, agent)| {
        agent.presence != Presence::Offline
            && id.as_str() != request.agent_id
            && matches_search(agent, &search)
    });
    let mut agents: Vec<_> = agents.collect();
    agents.sort_by_cached_key(|(id, agent)| {
        let occupancy = state.load(id) * 1_000 / agent.config.capacity_at(now).max(1);
        let mut queues = agent.config.queues.iter();
        (
            !queues.any(|assignment| served.contains(&assignment.queue)),
            agent.presence != Presence::Available || !state.takes_chats(agent),
            occupancy,
        )
    });
    let colleagues = agents
        .into_iter()
        .take(COLLEAGUES_MAX)
        .map(|(id, agent)| Colleague {
            agent_id: id.to_string(),
            name: agent.config.name.clone(),
            presence: agent.presence as i32,
            load: state.load(id),
            capacity: agent.config.capacity_at(now),
            languages: agent
                .config
                .languages
                .iter()
                .map(|spoken| spoken.language.to_string())
                .collect(),
            bot: agent.config.bot,
            off_duty: !state.takes_chats(agent),
        });
    colleagues.collect()
}

/// Returns true if an agent's id or name contains a text in lower case.
fn matches_search(agent: &AgentState, search: &str) -> bool {
    agent.config.id.as_str().contains(search) || agent.config.name.to_lowercase().contains(search)
}

/// Returns the request's chat, if the caller can transfer it. Any other one looks unknown.
fn find_chat_to_transfer<'a>(
    state: &'a State,
    principal: &Principal,
    request: &GetDeskRequest,
) -> Option<&'a Chat> {
    let caller = AgentId::from(request.agent_id.as_str());
    let name = principal.audit_name(String::new());
    let chat = state.chats().get(&ChatId::from(request.chat_id.as_str()))?;

    let is_in_reach = chat.agent().or(chat.parked_by()) == Some(&caller)
        || state.is_queue_member(&caller, &chat.queue)
        || principal.supervises_queue(state, &name, chat.queue.as_str());
    (is_in_reach && principal.covers_queue(chat.queue.as_str())).then_some(chat)
}

fn list_targets(state: &State, chat: &Chat, request: &GetDeskRequest) -> Vec<TransferTarget> {
    let caller = AgentId::from(request.agent_id.as_str());
    let sender = chat.active_agent().unwrap_or(&caller);

    let targets = state.list_transfer_targets(chat, Some(sender));
    targets
        .take(TARGETS_MAX)
        .map(|target| TransferTarget {
            to: Some(destination_to_api(&target.to)),
            staffed: target.is_staffed,
            staffed_at: target.next_start.and_then(to_timestamp),
        })
        .collect()
}

/// Lists the holds that a transfer of a chat can start.
fn list_possible_holds(state: &State, chat: &Chat, request: &GetDeskRequest) -> Vec<ChatHold> {
    if !chat.can_wait() {
        return Vec::new();
    }

    let caller = AgentId::from(request.agent_id.as_str());
    let offices = state.regions().keys().cloned().map(Receiver::Office);
    let teams = std::iter::once(Receiver::Speakers)
        .chain(offices)
        .filter_map(|receiver| state.plan_hold(chat, receiver, Some(&caller), state.meta().now));

    let search = request.search.to_lowercase();
    let mut agents: Vec<&AgentId> = state
        .agents()
        .iter()
        .filter(|(id, agent)| **id != caller && matches_search(agent, &search))
        .map(|(id, _)| id)
        .collect();
    agents.sort_by_cached_key(|id| !state.is_queue_member(id, &chat.queue));
    let people = agents
        .into_iter()
        .filter_map(|id| state.plan_agent_hold(chat, id));

    teams
        .chain(people.take(COLLEAGUES_MAX))
        .map(|hold| hold_to_api(state, chat, &hold))
        .collect()
}

/// Returns true if a saved reply is for a queue that the caller serves or supervises.
pub(crate) fn may_use_reply(
    state: &State,
    principal: &Principal,
    agent_id: &str,
    reply: &meridian_core::model::SavedReply,
) -> bool {
    let name = principal.audit_name(String::new());
    let agent = state.agents().get(&AgentId::from(agent_id));
    let served = agent.map_or(&[][..], |agent| &agent.config.queues);

    reply.queues.is_empty()
        || reply.queues.iter().any(|queue| {
            served.iter().any(|own| own.queue == *queue)
                || principal.supervises_queue(state, &name, queue.as_str())
        })
}

fn list_saved_replies(state: &State, principal: &Principal, agent_id: &str) -> Vec<SavedReply> {
    let replies = state.roster().saved_replies().values();
    replies
        .filter(|reply| may_use_reply(state, principal, agent_id, reply))
        .map(summarize_reply)
        .collect()
}

/// Leaves out phrasings and translations, because every desk loads the list.
///
/// A reply that has them gets a title, which tells the desk to call `SuggestReplies`.
fn summarize_reply(reply: &meridian_core::model::SavedReply) -> SavedReply {
    let is_plain = reply.phrasings.is_empty() && reply.translations.is_empty();
    let title = match reply.title.as_str() {
        "" if !is_plain => reply.id.as_str(),
        title => title,
    };

    SavedReply {
        id: reply.id.clone(),
        text: reply.text.clone(),
        queues: reply.queues.iter().map(ToString::to_string).collect(),
        title: title.to_owned(),
        public: reply.public,
        ..Default::default()
    }
}

/// Lists the parked and escalated chats that an agent owned last, the most urgent first.
fn list_pending_chats(
    state: &State,
    principal: &Principal,
    agent: &str,
) -> Vec<meridian_proto::livechat::v1::Chat> {
    let agent = AgentId::from(agent);
    let mut chats: Vec<_> = state.parked_chats(&agent).collect();
    chats.retain(|chat| principal.covers_queue(chat.queue.as_str()));

    // The list Pending has the other chats too, so the newest left-open ones get the room first.
    chats.sort_by_key(|chat| {
        let due = state.expected_return(chat);
        (std::cmp::Reverse(due.filter(|_| chat.is_left_open())), due)
    });
    chats.truncate(PENDING_CHATS_MAX);
    chats.sort_by_key(|chat| state.expected_return(chat));

    chats
        .into_iter()
        .map(|chat| view::agent_chat_to_api(state, chat, &agent))
        .collect()
}
