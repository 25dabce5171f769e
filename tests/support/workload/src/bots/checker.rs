//! Checks invariant 15 from the bots' responses and the final conversations, without the log.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use meridian_proto::livechat::v1::{AuthorRole, ConversationEntry, EntryKind};

/// The observations of the bots and their visitors.
#[derive(Default)]
pub(super) struct BotRecords {
    chats: BTreeMap<String, BotChatRecord>,
    /// The number of incidents, by kind.
    pub counts: BTreeMap<&'static str, u64>,
}

/// The observations of one chat.
#[derive(Default)]
pub(super) struct BotChatRecord {
    /// The answers that bots sent, by their unique text.
    pub answers: BTreeMap<String, SentAnswer>,
    /// The way in which a bot let the newest turn pass, if it did.
    pub neglect: Option<&'static str>,
}

/// An answer to a turn.
pub(super) struct SentAnswer {
    pub turn: u32,
    /// True if it was acknowledged, false if it was refused; `None` = unknown.
    pub accepted: Option<bool>,
}

impl BotRecords {
    pub(super) fn count(&mut self, incident: &'static str) {
        *self.counts.entry(incident).or_default() += 1;
    }

    pub(super) fn edit_chat(&mut self, id: &str) -> &mut BotChatRecord {
        self.chats.entry(id.to_owned()).or_default()
    }

    pub(super) fn list_chats(&self) -> Vec<String> {
        self.chats.keys().cloned().collect()
    }

    /// Checks a chat's public entries. Counts a silent or dead bot if its visitor was told.
    pub(super) fn check_chat(&mut self, id: &str, entries: &[ConversationEntry]) -> Result<()> {
        let chat = self.edit_chat(id);
        check_answers(&chat.answers, entries)?;
        check_no_return(entries)?;

        let was_told = entries.iter().any(|e| e.kind() == EntryKind::BotFailed);
        if let Some(neglect) = chat.neglect.filter(|_| was_told) {
            self.count(neglect);
        }
        Ok(())
    }
}

fn is_by_bot(entry: &ConversationEntry) -> bool {
    let author = entry.author.as_ref();
    author.is_some_and(|author| author.role() == AuthorRole::Bot)
}

/// Checks that exactly the accepted answers are shown, marked as a bot's, and one per turn.
fn check_answers(
    answers: &BTreeMap<String, SentAnswer>,
    entries: &[ConversationEntry],
) -> Result<()> {
    let mut answered = BTreeSet::new();
    for (text, answer) in answers {
        let shown: Vec<_> = entries.iter().filter(|e| e.text == *text).collect();
        ensure!(
            answer
                .accepted
                .is_none_or(|accepted| shown.len() == usize::from(accepted)),
            "15: '{text}' is shown {} times, and was accepted: {:?}",
            shown.len(),
            answer.accepted
        );

        for entry in shown {
            ensure!(is_by_bot(entry), "15: '{text}' is not marked as a bot's");
            ensure!(
                answered.insert(answer.turn),
                "15: turn {} has two answers",
                answer.turn
            );
        }
    }
    Ok(())
}

/// Checks that no bot takes part after a bot has released the chat.
fn check_no_return(entries: &[ConversationEntry]) -> Result<()> {
    let of_bots = entries.iter().filter(|entry| is_by_bot(entry));
    let mut later = of_bots.skip_while(|entry| entry.kind() != EntryKind::HandedOver);

    let returned = later.nth(1);
    ensure!(returned.is_none(), "15: a bot came back: {returned:?}");
    Ok(())
}
