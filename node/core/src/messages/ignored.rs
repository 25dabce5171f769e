//! Keeps the emails that reached no chat, so that the staff can see them.
//!
//! Only age removes a record, so a flood cannot push out a customer's. Each queue and reason gets
//! a few records per hour and day instead, and further emails are counted. Records thus resume
//! soon after a flood.

use meridian_time::Millis;

use crate::ids::OrEmpty;
use crate::model::effect::Answer;
use crate::model::email::IgnoredEmail;
use crate::state::{EntityKey, State};

/// Maximum records of one queue and reason within an hour.
const HOURLY_RECORDS_MAX: usize = 20;
/// Maximum records of one queue and reason within a day.
const DAILY_RECORDS_MAX: usize = 100;
/// Number of records at which the list is crowded.
const CROWDED_RECORDS: usize = 2_000;
/// Replaces [`DAILY_RECORDS_MAX`] in a crowded list, which bounds its growth in a lasting flood.
const CROWDED_DAILY_RECORDS_MAX: usize = 5;
/// Age at which the next archive run deletes a record.
const IGNORED_KEPT_MS: Millis = Millis::from_days(30);

impl State {
    /// Stores, counts or deletes a record.
    pub(crate) fn set_ignored_email(&mut self, id: &str, email: Option<&IgnoredEmail>) -> Answer {
        let mut id = id.to_owned();
        match email {
            Some(email) if self.ignored_emails.contains_key(&id) || self.has_room_for(email) => {
                self.ignored_emails.insert(id.clone(), email.clone());
            }
            Some(email) => id = self.count_ignored_email(email),
            None => drop(self.ignored_emails.remove(&id)),
        }
        self.work.dirty.push(EntityKey::IgnoredEmail(id));

        self.begin_archive_days();
        self.prune_ignored_emails();
        Answer::Done
    }

    /// Returns true if an email gets a record of its own.
    fn has_room_for(&self, email: &IgnoredEmail) -> bool {
        let count_within = |period: Millis| {
            let similar = self.ignored_emails.values().filter(|other| {
                other.count == 0 && other.queue == email.queue && other.reason == email.reason
            });
            similar.filter(|other| other.at + period > email.at).count()
        };
        let daily_max = if self.ignored_emails.len() < CROWDED_RECORDS {
            DAILY_RECORDS_MAX
        } else {
            CROWDED_DAILY_RECORDS_MAX
        };

        count_within(Millis::HOUR) < HOURLY_RECORDS_MAX && count_within(Millis::DAY) < daily_max
    }

    /// Adds an email to the count of its day, queue and reason. Returns the id of that record.
    fn count_ignored_email(&mut self, email: &IgnoredEmail) -> String {
        let day = email.at.period(Millis::DAY);
        let id = format!("count-{day}-{}-{}", email.reason, email.queue.or_empty());

        let record = self.ignored_emails.entry(id.clone()).or_default();
        record.at = record.at.max(email.at);
        record.queue.clone_from(&email.queue);
        record.reason.clone_from(&email.reason);
        record.count = record.count.saturating_add(1);
        id
    }

    /// Deletes the records that have expired.
    pub(crate) fn prune_ignored_emails(&mut self) {
        let expiry = self.meta.now - IGNORED_KEPT_MS;
        let dirty = &mut self.work.dirty;
        self.ignored_emails.retain(|id, email| {
            let is_kept = email.at >= expiry;
            if !is_kept {
                dirty.push(EntityKey::IgnoredEmail(id.clone()));
            }
            is_kept
        });
    }
}

#[cfg(test)]
mod tests {
    use meridian_time::UtcTime;

    use super::*;
    use crate::command::{Command, StampedCommand};

    fn apply(state: &mut State, at: UtcTime, command: Command) {
        let stamped = StampedCommand::new(state.meta().index + 1, at, "email", command);
        state.apply(&stamped).result.expect("applied");
    }

    /// Passes an email whose id is its sender. Returns true if it gets a record of its own.
    fn ignore(state: &mut State, at: UtcTime, from: &str, queue: &str, reason: &str) -> bool {
        let email = IgnoredEmail {
            at,
            queue: Some(queue.into()),
            from: from.to_owned(),
            reason: reason.to_owned(),
            ..IgnoredEmail::default()
        };
        let command = Command::SetIgnoredEmail {
            id: from.to_owned(),
            email: Some(Box::new(email)),
        };
        apply(state, at, command);
        state.ignored_emails().contains_key(from)
    }

    #[test]
    fn a_flood_is_counted_and_leaves_the_other_records() {
        let mut state = State::default();
        let start = UtcTime::EPOCH + Millis::DAY;
        ignore(&mut state, start, "kim", "q", "list");
        for number in 0..1_500 {
            ignore(&mut state, start, &format!("forged{number}"), "q", "list");
        }

        let records = state.ignored_emails();
        let counts: Vec<_> = records.values().filter(|one| one.count > 0).collect();
        assert!(records.contains_key("kim"));
        assert_eq!(records.len(), HOURLY_RECORDS_MAX + 1);
        assert_eq!((counts[0].count, counts[0].from.as_str()), (1_481, ""));

        assert!(ignore(&mut state, start, "pia", "q", "too_large"));
        assert!(ignore(&mut state, start, "mia", "bank", "list"));
        assert!(ignore(&mut state, start + Millis::HOUR, "zoe", "q", "list"));
    }

    #[test]
    fn a_lasting_flood_stays_bounded_and_records_expire_after_a_month() {
        let mut state = State::default();
        let mut at = UtcTime::EPOCH + Millis::DAY;
        ignore(&mut state, at, "kim", "q", "list");
        for number in 0..29 * 24 * 6 {
            at += Millis::from_mins(10);
            ignore(&mut state, at, &format!("forged{number}"), "q", "list");
        }
        assert!(state.ignored_emails().contains_key("kim"));
        assert!(state.ignored_emails().len() < CROWDED_RECORDS + 100);

        let before = at + Millis::from_days(2);
        apply(&mut state, before, Command::ArchiveChats { before });
        assert!(!state.ignored_emails().contains_key("kim"));
        assert!(state.ignored_emails().len() > 1_000);
    }
}
