//! Keeps the newest emails that reached no chat, so that the staff can see them.

use meridian_time::Millis;

use crate::model::effect::Answer;
use crate::model::email::IgnoredEmail;
use crate::state::{EntityKey, State};

/// Maximum records. The oldest makes room for a new one.
const IGNORED_EMAILS_MAX: usize = 1_000;
/// Age at which the next archive run deletes a record.
const IGNORED_KEPT_MS: Millis = Millis::from_days(30);

impl State {
    /// Stores or deletes a record.
    pub(crate) fn set_ignored_email(&mut self, id: &str, email: Option<&IgnoredEmail>) -> Answer {
        match email {
            Some(email) => self.ignored_emails.insert(id.to_owned(), email.clone()),
            None => self.ignored_emails.remove(id),
        };
        self.work.dirty.push(EntityKey::IgnoredEmail(id.to_owned()));

        self.begin_archive_days();
        self.prune_ignored_emails();
        Answer::Done
    }

    /// Deletes the oldest records, while they have expired or are too many.
    pub(crate) fn prune_ignored_emails(&mut self) {
        let expiry = self.meta.now - IGNORED_KEPT_MS;
        while let Some((id, oldest)) = self.ignored_emails.iter().min_by_key(|(_, email)| email.at)
            && (oldest.at < expiry || self.ignored_emails.len() > IGNORED_EMAILS_MAX)
        {
            let id = id.clone();
            self.ignored_emails.remove(&id);
            self.work.dirty.push(EntityKey::IgnoredEmail(id));
        }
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

    #[test]
    fn keeps_only_the_newest_records_for_a_month() {
        let mut state = State::default();
        for at in 1..=1_005 {
            let email = IgnoredEmail {
                at: UtcTime::from_millis(at),
                ..IgnoredEmail::default()
            };
            let command = Command::SetIgnoredEmail {
                id: at.to_string(),
                email: Some(Box::new(email)),
            };
            apply(&mut state, UtcTime::from_millis(at), command);
        }
        assert_eq!(state.ignored_emails().len(), 1_000);
        assert!(!state.ignored_emails().contains_key("5"));

        let before = UtcTime::from_millis(1_004) + IGNORED_KEPT_MS;
        apply(&mut state, before, Command::ArchiveChats { before });
        assert!(state.ignored_emails().keys().eq(["1004", "1005"]));
    }
}
