//! Parses the commands that an agent types.

use std::time::Duration;

use clap::{Parser, Subcommand, ValueEnum};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::time::{to_nonzero_duration, to_timestamp};

use crate::commands::chats_and_agents::chat_actions::DestinationArgs;
use crate::output::DisplayClock;
use crate::time::parse_duration;

/// One line of input.
#[derive(Debug, Parser)]
#[command(multicall = true, disable_version_flag = true)]
#[command(help_template = "{subcommands}\n\nThe chat id is optional if only one chat applies.\n")]
struct ReplLine {
    #[command(subcommand)]
    word: ReplCommand,
}

#[derive(Debug, Subcommand)]
enum ReplCommand {
    /// Accept an offered chat
    Accept { chat: Option<String> },
    /// Decline an offered chat
    Decline {
        chat: Option<String>,
        /// Reason for declining
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// End your chat, or leave one that you assist in
    End { chat: Option<String> },
    /// Finish the wrap-up of a chat
    Done { chat: Option<String> },
    /// Free the slot until the visitor replies
    Pending { chat: Option<String> },
    /// Free the slot until the visitor replies or the time is up
    Snooze {
        /// Time until the chat returns, such as 2h or 3d
        #[arg(value_parser = parse_duration)]
        time: Duration,
        chat: Option<String>,
    },
    /// Take a pending chat back
    Resume { chat: String },
    /// Replace the tags of a chat
    Tags {
        /// The new tags; none removes all
        tags: Vec<String>,
        /// Chat id
        #[arg(long)]
        chat: Option<String>,
    },
    /// Transfer a chat
    Transfer {
        chat: Option<String>,
        #[command(flatten)]
        to: DestinationArgs,
        /// Note for the next agent
        #[arg(long, default_value = "")]
        note: String,
        /// Take the chat back if no agent accepts it
        #[arg(long)]
        take_back: bool,
    },
    /// Request assistance from a second agent
    Ask {
        /// Role of the second agent: take over, advise or join
        #[arg(value_enum)]
        purpose: PurposeArg,
        chat: Option<String>,
        #[command(flatten)]
        to: DestinationArgs,
        /// Note for the second agent
        #[arg(long, default_value = "")]
        note: String,
        /// Maximum wait for a second agent
        #[arg(long, value_parser = parse_duration, default_value = "2m")]
        patience: Duration,
    },
    /// Move a chat to another channel, such as email or phone
    Escalate {
        chat: Option<String>,
        /// Channel to continue on
        #[arg(long, value_name = "CHANNEL")]
        by: String,
        /// External reference, such as a ticket number
        #[arg(long)]
        reference: String,
        /// Time allowed for closing the chat
        #[arg(long, value_parser = parse_duration, default_value = "1d")]
        within: Duration,
        /// Note for the follow-up
        #[arg(long, default_value = "")]
        note: String,
    },
    /// Close an escalated chat
    Close {
        chat: String,
        /// Outcome to record
        #[arg(long, default_value = "")]
        outcome: String,
    },
    /// Become available for chats
    Available {
        /// Take chats off shift too
        #[arg(long)]
        overtime: bool,
    },
    /// Take a break
    Break,
    /// Finish open chats and take no new ones
    Drain,
    /// Sign off
    Off,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[repr(i32)]
enum PurposeArg {
    Handover = api::AssistPurpose::Handover as i32,
    Consult = api::AssistPurpose::Consult as i32,
    Join = api::AssistPurpose::Join as i32,
}

/// The chats that a command can refer to.
#[derive(Debug, Default)]
pub struct ReplChats {
    /// Offered chats, with their assignment numbers.
    pub offered: Vec<(String, u64)>,
    /// Active chats.
    pub active: Vec<String>,
    /// Chats in wrap-up.
    pub wrap_up: Vec<String>,
}

/// The result of parsing a line.
#[derive(Debug, PartialEq)]
pub enum ReplInput {
    Nothing,
    Send(Box<Action>),
    SignOff,
    /// An error or help text to print.
    Print(String),
}

/// Parses one line of input.
pub fn parse_line(line: &str, chats: &ReplChats) -> ReplInput {
    let Some(words) = shlex::split(line) else {
        return ReplInput::Print("a quote is not closed".to_owned());
    };
    if words.is_empty() {
        return ReplInput::Nothing;
    }
    let word = match ReplLine::try_parse_from(words) {
        Ok(line) => line.word,
        Err(problem) => return ReplInput::Print(problem.to_string().trim_end().to_owned()),
    };
    match build_action(word, chats) {
        Ok(Some(action)) => ReplInput::Send(Box::new(action)),
        Ok(None) => ReplInput::SignOff,
        Err(problem) => ReplInput::Print(problem),
    }
}

fn build_action(command: ReplCommand, chats: &ReplChats) -> Result<Option<Action>, String> {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let presence = |presence: api::Presence, overtime| {
        let presence = presence.into();
        Action::SetPresence(api::SetPresence { presence, overtime })
    };
    let active = |chat| resolve_chat(chat, &chats.active, "active");
    Ok(Some(match command {
        ReplCommand::Accept { chat } => {
            let (chat_id, assignment) = resolve_offer(chat, chats)?;
            Action::AcceptOffer(api::AcceptOffer {
                chat_id,
                assignment,
            })
        }
        ReplCommand::Decline { chat, reason } => {
            let (chat_id, assignment) = resolve_offer(chat, chats)?;
            Action::DeclineOffer(api::DeclineOffer {
                chat_id,
                assignment,
                reason,
            })
        }
        ReplCommand::End { chat } => {
            let chat_id = active(chat)?;
            Action::EndChat(api::EndChat { chat_id })
        }
        ReplCommand::Done { chat } => {
            let chat_id = resolve_chat(chat, &chats.wrap_up, "in wrap-up")?;
            Action::FinishWrapUp(api::FinishWrapUp { chat_id })
        }
        ReplCommand::Pending { chat } => Action::SetPending(api::SetPending {
            chat_id: active(chat)?,
            snooze_until: None,
        }),
        ReplCommand::Snooze { time, chat } => {
            let until = DisplayClock::system()
                .now_ms
                .saturating_add_unsigned(ms(time));
            Action::SetPending(api::SetPending {
                chat_id: active(chat)?,
                snooze_until: to_timestamp(until),
            })
        }
        ReplCommand::Resume { chat } => Action::ResumeChat(api::ResumeChat { chat_id: chat }),
        ReplCommand::Tags { tags, chat } => {
            let mut owned = [&chats.active[..], &chats.wrap_up].concat();
            owned.dedup();
            let chat_id = resolve_chat(chat, &owned, "yours")?;
            Action::SetTags(api::SetTags { chat_id, tags })
        }
        ReplCommand::Transfer {
            chat,
            to,
            note,
            take_back,
        } => {
            use api::destination::To;
            use api::transfer_chat::To as Out;
            Action::TransferChat(api::TransferChat {
                chat_id: active(chat)?,
                to: to.into_proto().to.map(|to| match to {
                    To::QueueId(id) => Out::QueueId(id),
                    To::AgentId(id) => Out::AgentId(id),
                    To::Skills(skills) => Out::Skills(skills),
                    To::Region(region) => Out::Region(region),
                }),
                note,
                take_back,
            })
        }
        ReplCommand::Ask {
            purpose,
            chat,
            to,
            note,
            patience,
        } => Action::RequestAssist(api::RequestAssist {
            chat_id: active(chat)?,
            purpose: purpose as i32,
            to: Some(to.into_proto()),
            max_wait: to_nonzero_duration(ms(patience)),
            note,
        }),
        ReplCommand::Escalate {
            chat,
            by,
            reference,
            within,
            note,
        } => Action::Escalate(api::Escalate {
            chat_id: active(chat)?,
            channel: by,
            reference,
            due_in: to_nonzero_duration(ms(within)),
            note,
        }),
        ReplCommand::Close { chat, outcome } => Action::ResolveEscalation(api::ResolveEscalation {
            chat_id: chat,
            outcome,
        }),
        ReplCommand::Available { overtime } => presence(api::Presence::Available, overtime),
        ReplCommand::Break => presence(api::Presence::Break, false),
        ReplCommand::Drain => presence(api::Presence::Finishing, false),
        ReplCommand::Off => return Ok(None),
    }))
}

fn resolve_offer(chat: Option<String>, chats: &ReplChats) -> Result<(String, u64), String> {
    let ids: Vec<String> = chats.offered.iter().map(|(id, _)| id.clone()).collect();
    let id = resolve_chat(chat, &ids, "on offer")?;
    let mut offers = chats.offered.iter();
    let offer = offers.find(|(offered, _)| *offered == id);
    offer.cloned().ok_or(format!("chat {id} is not on offer"))
}

/// Returns the given chat id, or the only candidate if none is given.
fn resolve_chat(chat: Option<String>, candidates: &[String], how: &str) -> Result<String, String> {
    match (chat, candidates) {
        (Some(chat), _) => Ok(chat),
        (None, [only]) => Ok(only.clone()),
        (None, []) => Err(format!("no chat is {how}")),
        (None, several) => Err(format!(
            "several chats are {how}; name one: {}",
            several.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::time::ToMillis as _;

    use super::*;

    fn sample_chats() -> ReplChats {
        ReplChats {
            offered: vec![("o1".to_owned(), 4)],
            active: vec!["a1".to_owned(), "a2".to_owned()],
            wrap_up: vec![],
        }
    }

    fn action_for(line: &str) -> Action {
        match parse_line(line, &sample_chats()) {
            ReplInput::Send(action) => *action,
            other => panic!("{line}: {other:?}"),
        }
    }

    fn output_for(line: &str) -> String {
        match parse_line(line, &sample_chats()) {
            ReplInput::Print(text) => text,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn chat_id_is_optional_if_unambiguous() {
        let Action::AcceptOffer(accept) = action_for("accept") else {
            panic!("an accept");
        };
        assert_eq!((accept.chat_id.as_str(), accept.assignment), ("o1", 4));
        assert_eq!(
            output_for("end"),
            "several chats are active; name one: a1, a2"
        );
        assert_eq!(output_for("done"), "no chat is in wrap-up");
        assert_eq!(output_for("decline o2"), "chat o2 is not on offer");
        assert!(matches!(action_for("end a2"), Action::EndChat(e) if e.chat_id == "a2"));
        assert_eq!(parse_line("  ", &sample_chats()), ReplInput::Nothing);
        assert_eq!(parse_line("off", &sample_chats()), ReplInput::SignOff);
    }

    #[test]
    fn parses_pending_snooze_and_tags() {
        let Action::SetPending(pending) = action_for("pending a1") else {
            panic!("a pending chat");
        };
        assert_eq!(pending.snooze_until, None);

        let before = DisplayClock::system().now_ms;
        let Action::SetPending(snooze) = action_for("snooze 2h a1") else {
            panic!("a snooze");
        };
        let start = snooze.snooze_until.to_millis() - 7_200_000;
        assert!((before..=DisplayClock::system().now_ms).contains(&start));

        let Action::SetTags(tags) = action_for("tags refund 'late delivery' --chat a2") else {
            panic!("tags");
        };
        assert_eq!(tags.tags, ["refund", "late delivery"]);
        assert_eq!(
            output_for("tags x"),
            "several chats are yours; name one: a1, a2"
        );
    }

    #[test]
    fn parses_assist_escalate_and_transfer() {
        let Action::RequestAssist(ask) =
            action_for("ask join a1 --skill law:7 --note 'a \"hard\" case'")
        else {
            panic!("an ask");
        };
        assert_eq!(ask.purpose(), api::AssistPurpose::Join);
        assert_eq!(
            (ask.max_wait.to_millis(), ask.note.as_str()),
            (120_000, "a \"hard\" case")
        );
        let Action::Escalate(escalate) =
            action_for("escalate a1 --by email --reference T-7 --within 2h")
        else {
            panic!("an escalation");
        };
        assert_eq!(
            (escalate.channel.as_str(), escalate.due_in.to_millis()),
            ("email", 7_200_000)
        );
        let Action::TransferChat(transfer) = action_for("transfer a2 --region ap --take-back")
        else {
            panic!("a transfer");
        };
        assert!(transfer.take_back);
        let to = transfer.to;
        assert!(matches!(to, Some(api::transfer_chat::To::Region(r)) if r.region_id == "ap"));
        assert!(
            output_for("transfer a2").contains("--queue"),
            "{}",
            output_for("transfer a2")
        );
        assert_eq!(output_for("ask 'join"), "a quote is not closed");
        assert!(output_for("dance").contains("dance"));
        assert!(output_for("help").contains("escalate"));
    }
}
