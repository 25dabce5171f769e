//! Converts the state behind the event stream to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::model::conversation::ResponseTimes;
use meridian_routing::model::event::{AgentStatus, EventAgent, WaitCause};
use meridian_routing::model::tracking::{ChatTracking, OpenHandling, OpenWait};

use super::event::agent_to_api;
use super::model::{CodecResult, read_presence, require_field};

pub(super) fn write_tracking(tracking: &ChatTracking) -> Option<log::ChatTracking> {
    (*tracking != ChatTracking::default()).then(|| log::ChatTracking {
        wait: tracking.wait.as_deref().map(write_wait),
        handling: tracking.handling.as_deref().map(write_handling),
        offered_at: tracking.offered_at,
        absent_since: tracking.absent_since,
        person_awaited_at: tracking.person_awaited_at,
        first_response_ms: tracking.first_response_ms,
        attended_at: tracking.attended_at,
        bot_ms: tracking.bot_ms,
        handled_by_person: tracking.handled_by_person,
        transfers: tracking.transfers,
    })
}

pub(super) fn read_tracking(stored: Option<log::ChatTracking>) -> CodecResult<ChatTracking> {
    let stored = stored.unwrap_or_default();

    Ok(ChatTracking {
        wait: stored.wait.map(read_wait).transpose()?.map(Box::new),
        handling: stored.handling.map(read_handling).map(Box::new),
        offered_at: stored.offered_at,
        absent_since: stored.absent_since,
        person_awaited_at: stored.person_awaited_at,
        first_response_ms: stored.first_response_ms,
        attended_at: stored.attended_at,
        bot_ms: stored.bot_ms,
        handled_by_person: stored.handled_by_person,
        transfers: stored.transfers,
    })
}

fn write_wait(wait: &OpenWait) -> log::OpenWait {
    log::OpenWait {
        start_number: wait.start_number,
        since: wait.since,
        cause: wait.cause as i32,
        queue: wait.queue.to_string(),
        language: wait.language.to_string(),
        region: wait.region.to_string(),
        target_ms: wait.target_ms,
        closed_since: wait.closed_since,
        closed_ms: wait.closed_ms,
    }
}

fn read_wait(stored: log::OpenWait) -> CodecResult<OpenWait> {
    let cause = WaitCause::from_repr(stored.cause as usize);

    Ok(OpenWait {
        start_number: stored.start_number,
        since: stored.since,
        cause: require_field(cause, "wait.cause")?,
        queue: stored.queue.into(),
        language: stored.language.into(),
        region: stored.region.into(),
        target_ms: stored.target_ms,
        closed_since: stored.closed_since,
        closed_ms: stored.closed_ms,
    })
}

fn write_handling(handling: &OpenHandling) -> log::OpenHandling {
    let (wait_number, waited_ms) = handling.wait.unwrap_or_default();

    log::OpenHandling {
        start_number: handling.start_number,
        since: handling.since,
        agent: Some(agent_to_api(&handling.agent)),
        assist: handling.assist,
        queue: handling.queue.to_string(),
        language: handling.language.to_string(),
        region: handling.region.to_string(),
        first_answer: handling.first_answer,
        wait_number,
        waited_ms,
        wrap_up_since: handling.wrap_up_since,
        first_reply_ms: handling.times.first_ms,
        agent_responses: handling.times.staff_count,
        agent_response_ms: handling.times.staff_ms,
        visitor_responses: handling.times.visitor_count,
        visitor_response_ms: handling.times.visitor_ms,
    }
}

fn read_handling(stored: log::OpenHandling) -> OpenHandling {
    let agent = stored.agent.unwrap_or_default();

    OpenHandling {
        start_number: stored.start_number,
        since: stored.since,
        agent: EventAgent {
            id: agent.agent_id.into(),
            bot: agent.bot,
            team: agent.team,
            region: agent.region_id.into(),
        },
        assist: stored.assist,
        queue: stored.queue.into(),
        language: stored.language.into(),
        region: stored.region.into(),
        first_answer: stored.first_answer,
        wait: (stored.wait_number > 0).then_some((stored.wait_number, stored.waited_ms)),
        wrap_up_since: stored.wrap_up_since,
        times: ResponseTimes {
            first_ms: stored.first_reply_ms,
            staff_count: stored.agent_responses,
            staff_ms: stored.agent_response_ms,
            visitor_count: stored.visitor_responses,
            visitor_ms: stored.visitor_response_ms,
        },
    }
}

pub(super) fn write_status(status: AgentStatus) -> log::AgentStatus {
    log::AgentStatus {
        presence: status.presence as i32,
        on_shift: status.on_shift,
        capacity: status.capacity,
    }
}

pub(super) fn read_status(stored: log::AgentStatus) -> CodecResult<AgentStatus> {
    Ok(AgentStatus {
        presence: read_presence(stored.presence)?,
        on_shift: stored.on_shift,
        capacity: stored.capacity,
    })
}
