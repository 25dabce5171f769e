//! Script commands for pending chats, tags and the backlog.

use meridian_core::command::Command;
use meridian_core::state::Chat;

use super::objects::Args;
use super::{Play, instant};

impl Play {
    /// Parses `pending AGENT CHAT [until=TIME]`, `resume|take|postpone AGENT CHAT` and
    /// `tags AGENT CHAT TAG…`.
    pub(super) fn parse_follow_up(&self, args: &Args<'_>) -> Command {
        let (agent, epoch) = self.epoch(args);
        let chat = args.word(2).into();
        match args.word(0) {
            "pending" => Command::SetPending {
                agent,
                epoch,
                chat,
                snooze_until: args.named.get("until").map(|at| instant(at)),
            },
            verb @ ("resume" | "take") => Command::TakeChat {
                agent,
                epoch,
                chat,
                resume_only: verb == "resume",
            },
            "postpone" => Command::PostponeHandover { agent, epoch, chat },
            _ => Command::SetTags {
                agent,
                epoch,
                chat,
                tags: args.words[3..].iter().map(|&tag| tag.into()).collect(),
            },
        }
    }

    /// Formats the figures of a queue that a wallboard shows.
    pub(super) fn format_figures(&self, queue: &str) -> Vec<String> {
        let queue = queue.into();
        let counts = self.state.queue_counts(&queue);
        let handovers = match counts.handovers {
            0 => String::new(),
            count => format!(", {count} seeking another owner"),
        };
        vec![format!(
            "  {} waiting since {:?}, {} in the backlog since {:?}, {} pending{handovers}",
            counts.waiting,
            self.state.oldest_waiting(&queue),
            counts.backlog,
            self.state.oldest_in_backlog(&queue),
            counts.pending
        )]
    }

    /// Formats the stage of a chat's silent owner, and its deadline.
    pub(super) fn format_silence(&self, chat: &str) -> Vec<String> {
        let chat = self.state.chats().get(&chat.into()).expect("a chat");
        let conversation = &chat.conversation;
        let silence = conversation.silence;
        let due = conversation
            .clock
            .as_ref()
            .and_then(|clock| clock.next_due());
        vec![match due {
            None => format!("  {silence:?}, no deadline"),
            Some(due) => format!("  {silence:?}, next deadline at {due}ms"),
        }]
    }

    /// Formats the wait of a chat's customer, or the chat's quiet mark.
    pub(super) fn format_customer(&self, chat: &str) -> Vec<String> {
        let chat = self.state.chats().get(&chat.into()).expect("a chat");
        let Some(wait) = self.state.find_customer_wait(chat) else {
            return vec![match chat.quiet_since() {
                None => "  no wait".to_owned(),
                Some(since) => format!("  quiet since {since}ms"),
            }];
        };

        let mut line = format!(
            "  waits since {}ms, late at {}ms, {:?}",
            wait.started_at, wait.late_at, chat.conversation.silence
        );
        if let Some(at) = wait.offer_at {
            line += &format!(", offer at {at}ms");
        }
        if wait.counts_staffed_hours {
            line += ", in staffed hours";
        }
        vec![line]
    }
}

/// Formats a chat's presence, backlog target and tags.
pub(super) fn format_notes(chat: &Chat) -> String {
    let mut notes = String::new();
    if !chat.visitor_present() && !chat.is_closed() {
        notes += ", absent";
    }
    if let Some(due) = chat.backlog_due {
        notes += &format!(", yields until {due}ms");
    }
    if !chat.tags.is_empty() {
        notes += &format!(", tags {}", chat.tags.join(" "));
    }
    notes
}
