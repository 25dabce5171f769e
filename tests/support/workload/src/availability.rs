//! Compares the writes that clients got applied with the signals that the nodes gave.
//!
//! The caller records writes, samples of signals, and the periods in which no fault began or ended.
//! [`AvailabilityLog::check`] then judges these rules:
//!
//! - 27: a sound node applies a write of each size within 15 s.
//! - 28: a node is not green after 15 s without such a write, or without any applied entry.
//! - 28: the metric of the last write's age agrees with the writes, the log and the readiness.
//! - A sound node becomes ready again.
//! - A fault that the leader's majority does not feel causes no election.
//!
//! # Limits of the invariants
//! The caller leaves out what the invariants do not cover:
//!
//! - Each change of the faults starts a new period, because it may start a new election. A start,
//!   a stop, a freeze and a change of the membership are such changes.
//! - No node is sound without a sound majority, or while a barrier closes the log. Random loss of
//!   messages can defeat any number of elections, so no node is sound under it either.
//! - A drained, diverged or rebuilding node is not sound, and neither is a joining one.
//! - A frozen node cannot update its signals. Its samples count once it has run for the slack.
//! - An overloaded node rejects writes on purpose. Such a rejection is no attempt.
//!
//! All times come from the observer's monotonic clock, so wrong wall clocks excuse nothing.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::Instant;

/// The time in invariants 27 and 28.
pub const PROMISED_TIME: Duration = Duration::from_secs(15);
/// The length of the text in a large write. It exceeds the usual MTU of 1,500 bytes.
pub const LARGE_WRITE_BYTES: usize = 2_000;

/// The size of a write. An applied write also proves that smaller ones can pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteSize {
    /// The write fits into one packet.
    Small,
    /// The write has about 2 kB, so it needs a packet of the full size.
    Large,
}

/// One attempt to write through a node. Attempts may overlap.
#[derive(Clone, Copy, Debug)]
pub struct WriteAttempt {
    /// The node that took the call.
    pub node: u64,
    /// The size of the write.
    pub size: WriteSize,
    /// The start of the call.
    pub began: Instant,
    /// The time of the response, or at which the client gave up.
    pub ended: Instant,
    /// True if the node applied the write. A rejection by the core counts, as it is in the log.
    pub is_applied: bool,
}

/// The signals of one node, read at some time between `began` and `ended`.
#[derive(Clone, Copy, Debug)]
pub struct SignalSample {
    /// The node.
    pub node: u64,
    /// The time before the first signal was requested.
    pub began: Instant,
    /// The time after the last signal arrived.
    pub ended: Instant,
    /// True if `/readyz` succeeds.
    pub is_ready: bool,
    /// The value of `meridian_last_write_age_seconds`, if the node has one.
    pub last_write_age: Option<Duration>,
    /// The response to `GetClusterStatus`, if one was requested and arrived.
    pub status: Option<StatusSample>,
}

/// The signals in a response to `GetClusterStatus`.
#[derive(Clone, Copy, Debug)]
pub struct StatusSample {
    /// True if `not_ready` is empty.
    pub is_ready: bool,
    /// The Raft term.
    pub term: u64,
    /// The index of the last applied entry.
    pub applied_index: u64,
}

/// A period in which no fault began or ended.
#[derive(Clone, Debug)]
pub struct FaultPeriod {
    /// A description of the faults, for the text of a violation.
    pub faults: String,
    /// The time after the last change of the faults.
    pub began: Instant,
    /// The time before the next change.
    pub ended: Instant,
    /// The nodes without a fault, if they reach each other and are a majority. Otherwise empty.
    pub sound_nodes: BTreeSet<u64>,
    /// The term that must last. Set it only if the leader is sound and has no reason to move.
    pub lasting_term: Option<u64>,
}

/// The allowances of a check, which depend on the observer.
#[derive(Clone, Copy, Debug)]
pub struct AvailabilityLimits {
    /// The allowance on top of [`PROMISED_TIME`]. It must exceed the pause between two attempts
    /// plus the duration of a write on a working cluster.
    pub slack: Duration,
    /// The time from the start of a period until its sound nodes must be ready.
    pub ready_within: Duration,
}

/// The observations of a run. The lists need no order.
#[derive(Clone, Debug, Default)]
pub struct AvailabilityLog {
    /// The attempts to write, including those that were still in flight at the end.
    pub writes: Vec<WriteAttempt>,
    /// The samples of signals. Outside the periods, only their age metric is judged.
    pub samples: Vec<SignalSample>,
    /// The periods to judge.
    pub periods: Vec<FaultPeriod>,
}

impl SignalSample {
    /// Returns true if any signal says that the node is ready.
    fn is_green(&self) -> bool {
        self.is_ready || self.status.is_some_and(|status| status.is_ready)
    }

    /// Returns true if any signal says that the node is not ready.
    fn is_red(&self) -> bool {
        !self.is_ready || self.status.is_some_and(|status| !status.is_ready)
    }
}

impl AvailabilityLog {
    /// Judges all observations.
    ///
    /// # Errors
    /// The first broken rule.
    pub fn check(&self, limits: AvailabilityLimits) -> Result<()> {
        for period in &self.periods {
            let checked = self.check_period(period, limits);
            checked.map_err(|broken| anyhow::anyhow!("{broken}, while {}", period.faults))?;
        }

        let mut samples = self.samples.iter();
        samples.try_for_each(|sample| self.check_age(sample, limits.slack))
    }

    fn check_period(&self, period: &FaultPeriod, limits: AvailabilityLimits) -> Result<()> {
        for write in &self.writes {
            if write.ended >= period.began && period.sound_nodes.contains(&write.node) {
                self.check_write_resumes(period, write, limits.slack)?;
            }
        }

        let is_inside =
            |sample: &&SignalSample| period.began <= sample.began && sample.ended <= period.ended;
        let samples: Vec<&SignalSample> = self.samples.iter().filter(is_inside).collect();
        for sample in &samples {
            self.check_outage_is_red(period, sample, limits.slack)?;
            check_still_log(sample, &samples, limits.slack)?;
            if period.sound_nodes.contains(&sample.node) {
                check_no_false_alarm(period, sample, limits.ready_within)?;
            }
        }
        Ok(())
    }

    /// 27: this write, or another of its size, is applied in time.
    fn check_write_resumes(
        &self,
        period: &FaultPeriod,
        write: &WriteAttempt,
        slack: Duration,
    ) -> Result<()> {
        let since = write.began.max(period.began);
        let deadline = since + PROMISED_TIME + slack;
        ensure!(
            deadline > period.ended || !self.is_starved(write, since, deadline, slack),
            "27: the sound node {} applied no {:?} write for {:?}",
            write.node,
            write.size,
            deadline - since
        );
        Ok(())
    }

    /// 28: a green node has applied its clients' writes recently, or does so at once.
    fn check_outage_is_red(
        &self,
        period: &FaultPeriod,
        sample: &SignalSample,
        slack: Duration,
    ) -> Result<()> {
        // A node that has just recovered is green before its clients' next writes return.
        let until = sample.ended + slack;
        if !sample.is_green() || until > period.ended {
            return Ok(());
        }

        for write in &self.writes {
            let since = write.began.max(period.began);
            let is_overdue = write.node == sample.node
                && write.ended >= period.began
                && since + PROMISED_TIME + slack <= sample.began;
            ensure!(
                !is_overdue || !self.is_starved(write, since, until, slack),
                "28: node {} is green, but applied no {:?} write for {:?}",
                write.node,
                write.size,
                sample.began - since
            );
        }
        Ok(())
    }

    /// Returns true if the node of `first` applied no write of its size from `since` to `until`,
    /// although a client still tried at the end.
    fn is_starved(
        &self,
        first: &WriteAttempt,
        since: Instant,
        until: Instant,
        slack: Duration,
    ) -> bool {
        let is_in_time =
            |write: &WriteAttempt| write.is_applied && (since..=until).contains(&write.ended);
        if is_in_time(first) {
            return false;
        }

        let mut writes = self.writes.iter().filter(|write| write.node == first.node);
        let has_passed = writes
            .clone()
            .any(|write| write.size >= first.size && is_in_time(write));
        !has_passed
            && writes.any(|write| {
                let has_failed_late = !write.is_applied && write.ended + slack >= until;
                let is_in_flight = write.began + slack <= until && write.ended > until;
                write.size == first.size
                    && write.began <= until
                    && (has_failed_late || is_in_flight)
            })
    }

    /// 28: the age metric is low on a green node, and after an applied write.
    fn check_age(&self, sample: &SignalSample, slack: Duration) -> Result<()> {
        let Some(age) = sample.last_write_age else {
            return Ok(());
        };
        let node = sample.node;

        // The signals are read one after another, so the node may have recovered between two.
        let is_all_green = !sample.is_red();
        ensure!(
            !is_all_green || age <= PROMISED_TIME + slack || self.has_recovered(sample, slack),
            "28: node {node} is green, but its last write is {age:?} old"
        );

        let applied = self
            .writes
            .iter()
            .filter(|write| write.node == node && write.is_applied && write.ended <= sample.began);
        if let Some(began) = applied.map(|write| write.began).max() {
            let most = sample.ended - began;
            ensure!(
                age <= most + slack,
                "28: node {node} applied a write within {most:?}, but reports an age of {age:?}"
            );
        }
        Ok(())
    }

    /// Returns true if the node may have applied a write while a sample was taken.
    fn has_recovered(&self, sample: &SignalSample, slack: Duration) -> bool {
        let during = sample.began..=sample.ended + slack;
        let mut writes = self.writes.iter();
        sample.began < sample.ended
            && writes.any(|write| {
                write.node == sample.node && write.is_applied && during.contains(&write.ended)
            })
    }
}

/// 28: a node whose applied index stands still reports that age, and turns red.
fn check_still_log(
    sample: &SignalSample,
    samples: &[&SignalSample],
    slack: Duration,
) -> Result<()> {
    let Some(status) = sample.status else {
        return Ok(());
    };
    let node = sample.node;
    let at_same_index = samples.iter().filter(|other| {
        let index = other.status.map(|status| status.applied_index);
        other.node == node && index == Some(status.applied_index)
    });

    // Only a later sample proves that the index stood still until all signals were read.
    let is_confirmed = at_same_index
        .clone()
        .any(|other| other.began >= sample.ended);
    let first = at_same_index.map(|other| other.ended).min();
    let Some(since) = first.filter(|_| is_confirmed) else {
        return Ok(());
    };

    let still = sample.began.saturating_duration_since(since);
    ensure!(
        !sample.is_green() || still <= PROMISED_TIME + slack,
        "28: node {node} is green, but applied no entry for {still:?}"
    );
    ensure!(
        sample.last_write_age.is_none_or(|age| age + slack >= still),
        "28: node {node} applied no entry for {still:?}, but reports an age of {:?}",
        sample.last_write_age
    );
    Ok(())
}

/// Checks that a sound node is ready in time, and has seen no needless election.
fn check_no_false_alarm(
    period: &FaultPeriod,
    sample: &SignalSample,
    ready_within: Duration,
) -> Result<()> {
    let node = sample.node;
    let passed = sample.began - period.began;
    ensure!(
        passed < ready_within || !sample.is_red(),
        "false alarm: the sound node {node} is not ready after {passed:?}"
    );

    if let Some(lasting) = period.lasting_term
        && let Some(status) = sample.status
    {
        ensure!(
            status.term <= lasting,
            "false alarm: node {node} went from term {lasting} to {} within {passed:?}",
            status.term
        );
    }
    Ok(())
}
