//! Converts chats, queue statistics and emergency closes to and from the storage format.

use meridian_proto::log::v1 as log;
use meridian_routing::ids::*;
use meridian_routing::limits;
use meridian_routing::model::language::{AwaitedLanguage, ChatLanguage};
use meridian_routing::model::service_level::{MinuteStats, QueueStats};
use meridian_routing::model::*;
use meridian_routing::state::Chat;

use super::conversation::{read_conversation, write_conversation};
use super::model::{
    CodecResult, read_wanted_languages, require_field, require_known, write_wanted_languages,
};
use super::quality::{read_quality, write_quality};
use super::stored::*;
use super::timeline::{read_event, write_event};
use super::tracking::{read_tracking, write_tracking};

pub(super) fn write_phase(p: &Phase) -> log::Phase {
    use log::phase::{Deferred, Escalated, Held, Pending, Phase as Out, Waiting};
    let held = |agent: &AgentId, until: Millis| Held {
        agent: agent.to_string(),
        until,
        others: Vec::new(),
    };
    let out = match p {
        Phase::Waiting => Out::Waiting(Waiting {}),
        Phase::Offered { to, until } => {
            let mut names = to.iter().map(|a| a.to_string());
            Out::Offered(Held {
                agent: names.next().unwrap_or_default(),
                until: *until,
                others: names.collect(),
            })
        }
        Phase::Active { agent } => Out::Active(held(agent, 0)),
        Phase::WrapUp { agent, until } => Out::WrapUp(held(agent, *until)),
        Phase::Deferred { due, why } => Out::Deferred(Deferred {
            due: *due,
            reason: *why as u32,
        }),
        Phase::Pending { due, snoozed } => Out::Pending(Pending {
            due: *due,
            snoozed: *snoozed,
        }),
        Phase::Escalated {
            channel,
            reference,
            due,
        } => Out::Escalated(Escalated {
            channel: channel.clone(),
            reference: reference.clone(),
            due: *due,
        }),
        Phase::Closed(how) => Out::Closed(*how as i32),
    };
    log::Phase { phase: Some(out) }
}
pub(super) fn read_phase(p: Option<log::Phase>) -> CodecResult<Phase> {
    use log::phase::Phase as In;
    Ok(match require_field(p.and_then(|p| p.phase), "phase")? {
        In::Waiting(_) => Phase::Waiting,
        In::Offered(h) => Phase::Offered {
            to: std::iter::once(h.agent)
                .chain(h.others)
                .map(AgentId::from)
                .collect(),
            until: h.until,
        },
        In::Active(h) => Phase::Active {
            agent: AgentId::from(h.agent),
        },
        In::WrapUp(h) => Phase::WrapUp {
            agent: AgentId::from(h.agent),
            until: h.until,
        },
        In::Pending(p) => Phase::Pending {
            due: p.due,
            snoozed: p.snoozed,
        },
        In::Escalated(t) => Phase::Escalated {
            channel: t.channel,
            reference: t.reference,
            due: t.due,
        },
        In::DeferredDue(due) => Phase::Deferred {
            due,
            why: DeferralReason::MaxWait,
        },
        In::Deferred(d) => Phase::Deferred {
            due: d.due,
            why: require_field(DeferralReason::from_repr(d.reason as usize), "phase.reason")?,
        },
        In::Closed(number) => {
            let outcome = ChatOutcome::from_repr(number as usize);
            Phase::Closed(require_field(outcome, "phase.closed")?)
        }
    })
}

fn write_exclusion((agent, until): &(AgentId, Millis)) -> log::Exclusion {
    log::Exclusion {
        agent: agent.to_string(),
        until: *until,
    }
}
fn read_exclusion(r: log::Exclusion) -> (AgentId, Millis) {
    (AgentId::from(r.agent), r.until)
}

pub(super) fn write_chat(c: &Chat) -> log::Chat {
    let (languages, language_weights) = write_wanted_languages(&c.languages);
    let awaited = c.language.awaited.as_ref();
    let (page_node, page_gone) = match c.page {
        PageState::Unknown | PageState::Absent => (None, None),
        PageState::Connected(node) => (Some(node), None),
        PageState::Disconnected(until) => (None, Some(until)),
    };
    let supervision = |w: &Supervision| log::Supervision {
        actor: w.who.clone(),
        mode: w.mode as u32,
    };
    log::Chat {
        id: c.id.to_string(),
        queue: c.queue.to_string(),
        phase: Some(write_phase(&c.phase)),
        languages,
        language_weights,
        served_language: c.language.served.as_ref().map(ToString::to_string),
        awaited_language: awaited.map(|a| a.language.to_string()),
        awaited_until: awaited.map_or(0, |a| a.until),
        shift_ended: c.language.shift_ended,
        translation: c.language.translation.to_stored(),
        region: c.region.as_ref().map(|r| r.to_string()),
        visitor: c.visitor.clone(),
        details: write_unless_default(&*c.details),
        profile: write_unless_default(&*c.profile),
        skills: c.skills.to_stored(),
        priority: c.priority,
        weight: c.weight,
        topic: c.topic.clone(),
        note: c.note.clone(),
        arrived: c.arrived,
        since: c.since,
        assignment: c.assignment,
        deferrals: c.deferrals,
        exclusions: c.exclusions.iter().map(write_exclusion).collect(),
        transferred_by: c.transferred_by.as_ref().map(write_exclusion),
        answered: c.answered,
        answered_by: c.answered_by.as_ref().map(|a| a.to_string()),
        closed: c.closed,
        rating: c.rating,
        comment: c.comment.clone(),
        quality: write_quality(&c.quality),
        events: c.events.iter().map(write_event).collect(),
        tracking: write_tracking(&c.tracking),
        index: c.index,
        vip: c.vip,
        channel: c.channel.clone(),
        kind: c.kind.clone(),
        interrupting: c.interrupting,
        via: c.via.to_string(),
        preferred_agent: c.preferred_agent.as_ref().map(|a| a.to_string()),
        estimate_ms: c.estimate_ms,
        last: c.last_agent.as_ref().map(|a| a.to_string()),
        target_region: c.region_hold.to_stored(),
        people_only: c.people_only,
        bot: write_unless_default(&c.bot),
        assist_of: c.assist.as_ref().map(|(of, _)| of.to_string()),
        purpose: c.assist.as_ref().map_or(0, |(_, purpose)| *purpose as u32),
        patience_ms: c.patience_ms,
        assists_requested: c.assist_count,
        supervisions: c.supervisions.iter().map(supervision).collect(),
        lease_ms: c.lease_ms,
        page_node,
        page_gone,
        visitor_absent: !c.visitor_present(),
        backlog_due: c.backlog_due,
        overdue_since: c.overdue_since,
        waiting_since: c.waiting_since,
        handling_since: c.handling_since,
        returning: c.returning,
        ended_by: c.ended_by.map_or(0, |party| party as u32),
        tags: c.tags.clone(),
        visit: Some(c.visit.to_stored()),
        conversation: Some(write_conversation(&c.conversation)),
        call_back: c.call_back,
    }
}
pub(super) fn read_chat(c: log::Chat) -> CodecResult<Chat> {
    let supervision = |w: log::Supervision| {
        Ok(Supervision {
            who: w.actor,
            mode: require_field(read_watch(w.mode)?, "chat.supervisions.mode")?,
        })
    };
    let assist = c.assist_of.map(ChatId::from);
    let assist = assist.map(|of| Ok((of, read_purpose(c.purpose)?)));
    Ok(Chat {
        id: ChatId::from(c.id),
        queue: QueueId::from(c.queue),
        phase: read_phase(c.phase)?,
        languages: read_wanted_languages(c.languages, &c.language_weights),
        language: ChatLanguage {
            served: c.served_language.map(Language::from),
            translation: read_record(c.translation)?,
            awaited: c.awaited_language.map(|language| AwaitedLanguage {
                language: language.into(),
                until: c.awaited_until,
            }),
            shift_ended: c.shift_ended,
        },
        region: c.region.map(RegionId::from),
        visitor: c.visitor,
        details: read_or_default(c.details)?,
        profile: read_or_default(c.profile)?,
        skills: read_record(c.skills)?,
        priority: c.priority,
        weight: c.weight,
        topic: c.topic,
        note: c.note,
        arrived: c.arrived,
        since: c.since,
        assignment: c.assignment,
        deferrals: c.deferrals,
        exclusions: c.exclusions.into_iter().map(read_exclusion).collect(),
        transferred_by: c.transferred_by.map(read_exclusion),
        answered: c.answered,
        answered_by: c.answered_by.map(AgentId::from),
        closed: c.closed,
        rating: c.rating,
        comment: c.comment,
        quality: Box::new(read_quality(c.quality)?),
        events: c
            .events
            .into_iter()
            .map(read_event)
            .collect::<CodecResult<_>>()?,
        index: c.index,
        vip: c.vip,
        channel: match c.channel.as_str() {
            "" => limits::CHANNEL_DEFAULT.to_owned(),
            _ => c.channel,
        },
        kind: c.kind,
        interrupting: c.interrupting,
        via: QueueId::from(c.via),
        preferred_agent: c.preferred_agent.map(AgentId::from),
        estimate_ms: c.estimate_ms,
        last_agent: c.last.map(AgentId::from),
        region_hold: read_record(c.target_region)?,
        people_only: c.people_only,
        bot: read_or_default(c.bot)?,
        assist: assist.transpose()?,
        patience_ms: c.patience_ms,
        assist_count: c.assists_requested,
        supervisions: c
            .supervisions
            .into_iter()
            .map(supervision)
            .collect::<CodecResult<_>>()?,
        lease_ms: c.lease_ms,
        page: match (c.page_node, c.page_gone) {
            (Some(node), _) => PageState::Connected(node),
            (None, Some(until)) => PageState::Disconnected(until),
            (None, None) if c.visitor_absent => PageState::Absent,
            (None, None) => PageState::Unknown,
        },
        backlog_due: c.backlog_due,
        overdue_since: c.overdue_since,
        waiting_since: c.waiting_since,
        handling_since: c.handling_since,
        returning: c.returning,
        ended_by: read_party(c.ended_by)?,
        tags: c.tags,
        visit: read_or_default(c.visit)?,
        tracking: read_tracking(c.tracking)?,
        conversation: read_conversation(c.conversation.unwrap_or_default())?,
        call_back: c.call_back,
    })
}

convert_record! { RegionHold as log::TargetRegion { region, hold_ms } }

fn read_party(number: u32) -> CodecResult<Option<Party>> {
    require_known(Party::from_repr(number as usize), number, "chat.ended_by")
}

pub(super) fn read_purpose(number: u32) -> CodecResult<Purpose> {
    require_field(Purpose::from_repr(number as usize), "purpose")
}

/// Reads a watch mode. Zero means not watching.
pub(super) fn read_watch(number: u32) -> CodecResult<Option<SupervisionMode>> {
    require_known(SupervisionMode::from_repr(number as usize), number, "watch")
}

convert_record! {
    MinuteStats as log::MinuteStats {
        minute,
        received,
        answered,
        in_target,
        abandoned,
        wait_ms,
        handled,
        handle_ms,
        estimated,
        error_ms,
    }
}

convert_record! {
    QueueStats as log::QueueStats { minutes, pass }
    write(stats) { queue: String::new() }
    read(stored) {}
}

pub(super) fn write_emergency_close(what: &CloseTarget, c: &EmergencyClose) -> log::EmergencyClose {
    use log::emergency_close::Target as Out;
    log::EmergencyClose {
        target: Some(match what {
            CloseTarget::Queue(id) => Out::Queue(id.to_string()),
            CloseTarget::Region(id) => Out::Region(id.to_string()),
        }),
        until: c.until,
        reason: c.why.clone(),
        by: c.by.clone(),
    }
}
pub(super) fn read_emergency_close(
    c: log::EmergencyClose,
) -> CodecResult<(CloseTarget, EmergencyClose)> {
    use log::emergency_close::Target as In;
    let what = match require_field(c.target, "emergency_close.target")? {
        In::Queue(id) => CloseTarget::Queue(QueueId::from(id)),
        In::Region(id) => CloseTarget::Region(RegionId::from(id)),
    };
    let closure = EmergencyClose {
        until: c.until,
        why: c.reason,
        by: c.by,
    };
    Ok((what, closure))
}
