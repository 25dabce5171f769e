//! Encodes the cursors of hooks.

use meridian_proto::log::v1 as log;
use meridian_routing::model::hooks::*;
use meridian_routing::state::Entity;

pub(super) fn write_cursor(id: &str, cursor: &HookCursor) -> log::HookCursor {
    let held = cursor.held.iter().map(|(number, event)| {
        let stored = log::hook_cursor::HeldEvent {
            subject: event.subject.clone(),
            failures: Some(write_streak(&event.failures)),
            rejected_at: event.rejected_at,
        };
        (*number, stored)
    });
    log::HookCursor {
        hook: id.to_owned(),
        first: cursor.first,
        position: cursor.position,
        held: held.collect(),
        skipped: cursor.skipped.clone(),
        ready_at: cursor.ready_at,
        claim: cursor.claim,
        delivered: cursor.delivered,
        delivered_at: cursor.delivered_at,
        outage: Some(write_streak(&cursor.outage)),
    }
}

pub(super) fn read_cursor(stored: log::HookCursor) -> Entity {
    let held = stored.held.into_iter().map(|(number, stored)| {
        let event = HeldEvent {
            subject: stored.subject,
            failures: read_streak(stored.failures.unwrap_or_default()),
            rejected_at: stored.rejected_at,
        };
        (number, event)
    });
    let cursor = HookCursor {
        first: stored.first,
        position: stored.position,
        held: held.collect(),
        skipped: stored.skipped,
        ready_at: stored.ready_at,
        claim: stored.claim,
        delivered: stored.delivered,
        delivered_at: stored.delivered_at,
        outage: read_streak(stored.outage.unwrap_or_default()),
    };
    Entity::HookCursor(stored.hook, cursor)
}

fn write_streak(streak: &FailureStreak) -> log::hook_cursor::FailureStreak {
    log::hook_cursor::FailureStreak {
        count: streak.count,
        first_at: streak.first_at,
        last_at: streak.last_at,
        error: streak.error.clone(),
    }
}

fn read_streak(stored: log::hook_cursor::FailureStreak) -> FailureStreak {
    FailureStreak {
        count: stored.count,
        first_at: stored.first_at,
        last_at: stored.last_at,
        error: stored.error,
    }
}

pub(super) fn write_round(round: &HookRound) -> log::ReportHookRound {
    let undelivered = round.undelivered.iter().cloned();
    let undelivered = undelivered.map(|event| log::report_hook_round::UndeliveredEvent {
        number: event.number,
        subject: event.subject,
        error: event.error,
    });
    log::ReportHookRound {
        hook: round.hook.clone(),
        claim: round.claim,
        position: round.position,
        delivered: round.delivered,
        released: round.released.clone(),
        undelivered: undelivered.collect(),
        outage: round.outage.clone(),
    }
}

pub(super) fn read_round(stored: log::ReportHookRound) -> HookRound {
    let undelivered = stored.undelivered.into_iter();
    let undelivered = undelivered.map(|event| UndeliveredEvent {
        number: event.number,
        subject: event.subject,
        error: event.error,
    });
    HookRound {
        hook: stored.hook,
        claim: stored.claim,
        position: stored.position,
        delivered: stored.delivered,
        released: stored.released,
        undelivered: undelivered.collect(),
        outage: stored.outage,
    }
}
