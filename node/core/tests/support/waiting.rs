//! Script commands for pending chats, tags and the backlog.

use meridian_core::command::Command;
use meridian_core::state::Chat;

use super::objects::Args;
use super::{Play, instant};

impl Play {
    /// Parses `pending AGENT CHAT [until=TIME]`, `resume AGENT CHAT` and `tags AGENT CHAT TAG…`.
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
            "resume" => Command::ResumeChat { agent, epoch, chat },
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
        vec![format!(
            "  {} waiting since {:?}, {} in the backlog since {:?}, {} pending",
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
        vec![match conversation.idle_due {
            None => format!("  {silence:?}, no deadline"),
            Some(due) => format!("  {silence:?}, next deadline at {due}ms"),
        }]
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
