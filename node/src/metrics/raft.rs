//! Where the log stands, who leads, and how the members are reached.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;

use super::{About, gauge};
use crate::driver::Driver;
use crate::raft::{Member, NodeId, Role, Status};

/// A member that has not answered its leader for so long counts as lost.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// Registers them.
pub(super) fn observe(meter: &Meter, driver: &Arc<Driver>) {
    standing(meter, driver);
    members(meter, driver);
    leadership(meter, driver);
}

fn group() -> KeyValue {
    KeyValue::new("group", 1)
}

fn standing(meter: &Meter, driver: &Arc<Driver>) {
    /// `None` is not told.
    type Figure = fn(&Status) -> Option<f64>;
    let figures: [(About, Figure); 8] = [
        (("meridian.raft.term", "", "The Raft term."), |s| {
            Some(s.term as f64)
        }),
        (
            (
                "meridian.raft.leader",
                "",
                "Number of the node that leads, as far as this one knows; 0 = none.",
            ),
            |s| Some(s.leader.unwrap_or(0) as f64),
        ),
        (
            (
                "meridian.raft.last_log_index",
                "{entry}",
                "Newest entry in the log.",
            ),
            |s| Some(s.last_log as f64),
        ),
        (
            (
                "meridian.raft.committed_index",
                "{entry}",
                "Newest entry known to be committed.",
            ),
            |s| Some(s.committed as f64),
        ),
        (
            (
                "meridian.raft.applied_index",
                "{entry}",
                "Newest entry applied.",
            ),
            |s| Some(s.applied as f64),
        ),
        (
            (
                "meridian.raft.snapshot_index",
                "{entry}",
                "Newest entry in a snapshot; 0 = there is none.",
            ),
            |s| Some(s.snapshot as f64),
        ),
        (
            (
                "meridian.raft.voters",
                "{node}",
                "Members with a vote, as far as this node knows.",
            ),
            |s| Some(voters(s).count() as f64),
        ),
        (
            (
                "meridian.raft.voters_to_spare",
                "{node}",
                "At the leader: how many voters that answer may be lost before nothing is decided any more.",
            ),
            |s| (s.role == Role::Leader).then(|| to_spare(s) as f64),
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            if let Some(value) = d.group().ok().and_then(|g| figure(&g.status())) {
                tell(value, &[group()]);
            }
        });
    }
    let about = (
        "meridian.raft.role",
        "",
        "1 for what this node is in its group, 0 for what it is not.",
    );
    gauge(meter, driver, about, |d, tell| {
        let Ok(raft) = d.group() else { return };
        let now = raft.status().role;
        for (role, name) in [
            (Role::Learner, "learner"),
            (Role::Follower, "follower"),
            (Role::Candidate, "candidate"),
            (Role::Leader, "leader"),
            (Role::Stopped, "stopped"),
        ] {
            tell(
                f64::from(u8::from(role == now)),
                &[group(), KeyValue::new("role", name)],
            );
        }
    });
    let about = (
        "meridian.raft.snapshot_age",
        "s",
        "Since the newest snapshot was written; left out while there is none.",
    );
    gauge(meter, driver, about, |d, tell| {
        let Ok(raft) = d.group() else { return };
        if let Some(age) = raft.snapshot_age() {
            tell(age.as_secs_f64(), &[group()]);
        }
    });
}

fn voters(status: &Status) -> impl Iterator<Item = (&NodeId, &Member)> {
    status.members.iter().filter(|(_, m)| m.voter)
}

fn answers(status: &Status, id: NodeId, member: &Member) -> bool {
    let heard = member.heard.is_some_and(|at| at.elapsed() < ANSWERS_WITHIN);
    heard || id == status.node_id
}

fn to_spare(status: &Status) -> i64 {
    let answering = voters(status).filter(|(id, m)| answers(status, **id, m));
    let majority = voters(status).count() / 2 + 1;
    answering.count() as i64 - majority as i64
}

/// What the leader knows of the members, and every node of the way to them.
fn members(meter: &Meter, driver: &Arc<Driver>) {
    type Figure = fn(&Status, NodeId, &Member) -> Option<f64>;
    let figures: [(About, Figure); 3] = [
        (
            (
                "meridian.raft.member_lag",
                "{entry}",
                "At the leader: entries of its log that a member is not known to hold.",
            ),
            |s, _, m| {
                let held = m.matched.unwrap_or(0);
                (s.role == Role::Leader).then(|| s.last_log.saturating_sub(held) as f64)
            },
        ),
        (
            (
                "meridian.raft.member_answers",
                "",
                "At the leader: 1 if a member has answered within the last 5 seconds.",
            ),
            |s, id, m| {
                let answers = || f64::from(u8::from(answers(s, id, m)));
                (s.role == Role::Leader).then(answers)
            },
        ),
        (
            (
                "meridian.peer.round_trip",
                "s",
                "The way to a member and back: nine of the last ten were not longer.",
            ),
            |_, _, m| m.round_trip.map(|took| took.as_secs_f64()),
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            let Ok(raft) = d.group() else { return };
            let status = raft.status();
            let others = status
                .members
                .iter()
                .filter(|(id, _)| **id != status.node_id);
            for (id, member) in others {
                if let Some(value) = figure(&status, *id, member) {
                    tell(value, &of(*id, member));
                }
            }
        });
    }
    let about = (
        "meridian.peer.round_trip_limit",
        "s",
        "The longest way to a voter and back that the times in force allow (--round-trip-ms).",
    );
    gauge(meter, driver, about, |d, tell| {
        if let Ok(raft) = d.group() {
            tell(raft.timing().round_trip_max().as_secs_f64(), &[group()]);
        }
    });
}

fn of(id: NodeId, member: &Member) -> [KeyValue; 4] {
    [
        group(),
        KeyValue::new("member", id as i64),
        KeyValue::new("member_region", member.node.region.clone()),
        KeyValue::new("voter", member.voter),
    ]
}

/// What the leader goes by when it follows the sun.
fn leadership(meter: &Meter, driver: &Arc<Driver>) {
    type Figure = fn(&meridian_proto::peer::v1::leadership::Weighed) -> Option<f64>;
    let figures: [(About, Figure); 2] = [
        (
            (
                "meridian.leadership.writes",
                "{write}",
                "At the leader: writes that came by a member of late; half of them are forgotten in about a minute.",
            ),
            |w| Some(w.writes as f64),
        ),
        (
            (
                "meridian.leadership.write_time",
                "s",
                "At the leader: what a write would take on average if that voter led.",
            ),
            |w| w.write_us.map(|us| us as f64 / 1e6),
        ),
    ];
    for (about, figure) in figures {
        gauge(meter, driver, about, move |d, tell| {
            let Ok(raft) = d.group() else { return };
            let status = raft.status();
            if status.role != Role::Leader {
                return;
            }
            for weighed in d.leadership().placement_report(raft, &status).nodes {
                let member = status.members.get(&weighed.node);
                if let Some((value, member)) = figure(&weighed).zip(member) {
                    tell(value, &of(weighed.node, member));
                }
            }
        });
    }
}

/// Counts the leaders this node has seen come, until the node stops.
pub(super) fn leader_changes(
    meter: &Meter,
    driver: &Arc<Driver>,
) -> impl Future<Output = ()> + Send + use<> {
    let counter = meter
        .u64_counter("meridian.raft.leader_changes")
        .with_unit("{change}")
        .with_description(
            "Times this node saw another node, or the same in another term, become leader.",
        )
        .build();
    // Told from the start, so that the first change is a step and not a beginning.
    counter.add(0, &[group()]);
    let driver = driver.clone();
    async move {
        let Ok(raft) = driver.group() else { return };
        let (mut status, mut seen) = (raft.watch(), None);
        loop {
            let leads = {
                let now = status.borrow_and_update();
                now.leader.map(|leader| (now.term, leader))
            };
            if leads.is_some() && leads != seen {
                counter.add(1, &[group()]);
                seen = leads;
            }
            tokio::select! {
                changed = status.changed() => if changed.is_err() { return },
                () = driver.stopped() => return,
            }
        }
    }
}
