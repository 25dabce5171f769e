//! Prepares commands for the log: resolves their language tags and masks their card numbers.

use meridian_routing::command::Command;
use meridian_routing::model::access::Digest;

use crate::convert::command::RequestKey;
use crate::local_replica::LocalReplica;
use crate::{card_numbers, language};

/// A command that may enter the log. Only [`prepare_command`] creates one.
#[derive(Debug)]
pub struct PreparedCommand {
    command: Command,
    /// The digest of the masked text, if the command had a card number.
    masked_digest: Option<Digest>,
}

/// Prepares a command. It locks the replica's state, so the caller must hold no guard.
pub fn prepare_command(replica: &LocalReplica, command: Command) -> PreparedCommand {
    let mut command = language::attach_resolved_tags(&replica.lock_state(), command);
    let masked_digest = card_numbers::mask_command(&mut command, || replica.lock_state());

    PreparedCommand {
        command,
        masked_digest,
    }
}

impl PreparedCommand {
    /// Returns the command as the log will store it.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Returns the digest that identifies retries of `request`.
    ///
    /// It is the request's own, unless that would reveal a card number to a brute-force search.
    pub fn request_digest(&self, request: &RequestKey) -> Digest {
        self.masked_digest.unwrap_or(request.digest)
    }
}

#[cfg(test)]
mod tests {
    use meridian_routing::model::quality::ChatFeedback;

    use super::*;

    fn prepare_message(text: &str) -> PreparedCommand {
        let rating = ChatFeedback::from_rating("c1".into(), 1, text.into());
        let command = Command::RecordFeedback(Box::new(rating));
        prepare_command(&LocalReplica::new(Default::default()), command)
    }

    #[test]
    fn a_card_number_leaves_both_the_text_and_the_digest() {
        let request = RequestKey::default();
        let plain = prepare_message("hello");
        let masked = prepare_message("4111111111111111");

        assert_eq!(plain.request_digest(&request), request.digest);
        assert_ne!(masked.request_digest(&request), request.digest);
        assert_eq!(
            masked.command(),
            prepare_message("************1111").command()
        );
    }
}
