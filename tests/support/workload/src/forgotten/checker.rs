//! Compares the signals of each chat with a clock of its own.
//!
//! The clock knows only what the people did, and when. It reads no time from the nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use meridian_proto::livechat::v1::{Chat, NeedReason, OwnerSilence};
use meridian_proto::time::ToMillis as _;
use tokio::time::Instant;

use super::{GRACE, REPLY_TIMEOUT};
use crate::fixture::RunCalendar;

/// The time that a signal may be wrong. Now sends its changes once per second.
const LAG_MAX: Duration = Duration::from_secs(3);
/// The same limit once a node has failed. It covers an election and the clients' reconnects.
const LAG_AFTER_FAULT_MAX: Duration = Duration::from_secs(25);
/// The time in which a free colleague accepts.
const ACCEPTANCE_MAX: Duration = Duration::from_secs(10);

/// One statement about a chat that somebody sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    /// The chat has an owner.
    Owned,
    /// The owner sees that the customer waits, at least since the oldest open question.
    Waits,
    /// The owner is warned.
    Warned,
    /// Now shows the owner of a customer who is late. A new owner does not reset that time.
    Reported,
    /// A colleague has an offer.
    Offered,
    /// The owner sees that the chat went quiet.
    QuietForOwner,
    /// Now shows that the chat went quiet.
    QuietOnNow,
}

/// One agent's time with a chat.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Ownership {
    pub(super) agent: String,
    pub(super) since: Instant,
}

/// The acts of a chat's people, and what their screens show.
#[derive(Default)]
pub(super) struct ChatRecord {
    /// The visitor's messages, by their numbers.
    pub(super) questions: BTreeMap<u32, Instant>,
    /// The staff's messages with their authors, by their numbers.
    pub(super) replies: BTreeMap<u32, (Ownership, Instant)>,
    pub(super) owner: Option<Ownership>,
    /// The chat on its owner's desk.
    pub(super) shown: Chat,
    /// The chat's reason on Now.
    pub(super) need: NeedReason,
    /// True if a colleague got an offer since the last reply or change of owner.
    pub(super) is_offered: bool,
    /// The first offer since the last reply that sought an owner for a chat without one.
    pub(super) ownerless_since: Option<Instant>,
    wrong_since: BTreeMap<Signal, Instant>,
}

/// The records of all chats.
#[derive(Default)]
pub(super) struct WaitChecker {
    pub(super) chats: BTreeMap<String, ChatRecord>,
    pub(super) has_node_failed: bool,
    /// The seconds for which each signal was rightly on.
    pub(super) seen: BTreeMap<Signal, u64>,
}

impl WaitChecker {
    /// Fails if a signal has been missing, or wrongly on, for too long.
    pub(super) fn check_signals(&mut self, calendar: &RunCalendar) -> anyhow::Result<()> {
        let lag_max = if self.has_node_failed {
            LAG_AFTER_FAULT_MAX
        } else {
            LAG_MAX
        };

        for (id, chat) in &mut self.chats {
            let mut wrong_since = BTreeMap::new();
            for (signal, is_due, is_shown) in chat.list_signals(calendar, lag_max) {
                if is_due == is_shown {
                    *self.seen.entry(signal).or_default() += u64::from(is_due);
                    continue;
                }

                let since = chat.wrong_since.get(&signal).copied();
                let since = since.unwrap_or_else(Instant::now);
                let limit = match signal {
                    Signal::Owned => lag_max + GRACE + ACCEPTANCE_MAX,
                    _ => lag_max,
                };
                ensure!(
                    since.elapsed() <= limit,
                    "invariant 26: {signal:?} should be {is_due} in {id} since {limit:?}: {:?}",
                    chat.shown
                );
                wrong_since.insert(signal, since);
            }
            chat.wrong_since = wrong_since;
        }
        Ok(())
    }
}

impl ChatRecord {
    /// Returns the time of the oldest message that has no answer.
    pub(super) fn find_open_question(&self) -> Option<Instant> {
        let answered = self.replies.keys().next_back().copied().unwrap_or(0);
        self.questions.range(answered..).map(|(_, at)| *at).next()
    }

    /// Returns each signal, whether it is due, and whether it shows.
    fn list_signals(&self, calendar: &RunCalendar, lag: Duration) -> Vec<(Signal, bool, bool)> {
        let Some(owner) = &self.owner else {
            return vec![(Signal::Owned, true, false)];
        };

        let asked = self.find_open_question();
        let last_reply = self.replies.values().next_back();
        let own_reply = last_reply.filter(|(author, _)| author == owner);
        let (owed_from, offer_after) = match own_reply {
            Some(_) => (asked, REPLY_TIMEOUT * 5 / 3),
            None => (Some(owner.since), REPLY_TIMEOUT),
        };
        let has_owed = |time: Duration| owed_from.is_some_and(|from| from.elapsed() >= time);
        let mut wait_starts = [asked, self.ownerless_since, owed_from]
            .into_iter()
            .flatten();
        let is_late = wait_starts.any(|from| from.elapsed() >= REPLY_TIMEOUT * 2 / 3);
        let is_quiet = asked.is_none() && own_reply.is_some_and(|r| r.1.elapsed() >= offer_after);

        let shows_wait = self.shown.customer_wait.as_ref().is_some_and(|wait| {
            asked.is_none_or(|asked| wait.started_at.to_millis() <= calendar.wall_ms(asked + lag))
        });
        let shows_warning = self.shown.owner_silence() != OwnerSilence::Unspecified;
        let shows_quiet = self.shown.quiet_since.is_some();
        let is_reported = self.need == NeedReason::OwnerSilent;
        let is_quiet_on_now = self.need == NeedReason::WentQuiet;
        vec![
            (Signal::Owned, true, true),
            (Signal::Waits, owed_from.is_some(), shows_wait),
            (
                Signal::Warned,
                has_owed(REPLY_TIMEOUT * 2 / 3),
                shows_warning,
            ),
            (Signal::Reported, is_late, is_reported),
            (Signal::Offered, has_owed(offer_after), self.is_offered),
            (Signal::QuietForOwner, is_quiet, shows_quiet),
            (Signal::QuietOnNow, is_quiet, is_quiet_on_now),
        ]
    }
}
