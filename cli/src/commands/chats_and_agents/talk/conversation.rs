//! Runs a conversation. Input, writes, reads, read marks and typing never wait for each other.

use std::future::pending;
use std::time::Duration;

use meridian_client::{
    ChatParticipant, ConversationFollower, EntryList, FollowEvent, FollowOptions, FollowUpdate,
};
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::input::{TalkLine, parse_talk_line};
use super::terminal::{TalkInput, TalkTerminal, TypedInput};
use super::writer::{LineWriter, TalkSide};
use crate::commands::Context;
use crate::error::CliError;
use crate::output::DisplayClock;
use crate::render::{describe_activity, merge_lists};

/// Lines that may wait for the cluster. Further input is not read.
const LINES_BUFFERED: usize = 256;
/// Shortest interval between typing signals.
const TYPING_INTERVAL: Duration = Duration::from_secs(4);
/// Time for which a script's input is still read after the chat is over. Its pipe may never close.
const LATE_INPUT_WAIT: Duration = Duration::from_secs(1);

/// Talks until the input ends, the chat closes, or the agent no longer has it.
pub(super) async fn run_conversation(
    context: &Context,
    participant: ChatParticipant,
    side: TalkSide,
    follow: bool,
) -> Result<(), CliError> {
    let (terminal, input) = TalkTerminal::attach_stdin(&context.output)?;
    let talk = RunningTalk {
        terminal,
        participant,
        side,
        shown: Default::default(),
        typing: watch::Sender::new(EntryList::Public),
    };
    let (lines, queued) = mpsc::channel(LINES_BUFFERED);
    let read = async {
        tokio::select! {
            biased;
            ended = talk.read_input(input, lines, follow) => ended,
            over = talk.follow_until_over() => over,
            () = talk.send_read_marks() => Ok(()),
            () = talk.send_typing() => Ok(()),
        }
    };
    // The writer finishes the queued lines, so that each is either stored or reported.
    tokio::try_join!(read, talk.write_lines(queued))?;
    let rest = timeout(context.cluster.timeout(), talk.show_remaining_entries());
    rest.await.unwrap_or(Ok(()))
}

struct RunningTalk<'a> {
    terminal: TalkTerminal<'a>,
    participant: ChatParticipant,
    side: TalkSide,
    /// The last numbers on the screen, indexed by [`EntryList`].
    shown: [watch::Sender<u32>; 2],
    /// Changes with each key of a message or note.
    typing: watch::Sender<EntryList>,
}

impl RunningTalk<'_> {
    async fn read_input(
        &self,
        mut input: TalkInput,
        lines: mpsc::Sender<String>,
        follow: bool,
    ) -> Result<(), CliError> {
        while let Some(typed) = input.read_next(&self.terminal).await? {
            let list = self.side.default_list();
            match typed {
                TypedInput::Draft(draft) => {
                    if let Ok(TalkLine::Text(list, _)) = parse_talk_line(&draft, list) {
                        self.typing.send_replace(list);
                    }
                }
                TypedInput::Line(line) => {
                    if parse_talk_line(&line, list) == Ok(TalkLine::Quit) {
                        return Ok(());
                    }
                    self.terminal.count_unconfirmed(1);
                    // The writer reports its own failure.
                    let _ = lines.send(line).await;
                }
            }
        }
        if follow && !self.terminal.is_interactive() {
            pending::<()>().await;
        }
        Ok(())
    }

    /// Executes the lines. A person can correct a rejected line, but a script must stop.
    async fn write_lines(&self, mut lines: mpsc::Receiver<String>) -> Result<(), CliError> {
        let mut writer = LineWriter::new(self.participant.clone(), &self.side);
        while let Some(line) = lines.recv().await {
            let result = writer.execute_line(&line).await;
            self.terminal.count_unconfirmed(-1);
            match result {
                Ok(None) => {}
                Ok(Some(help)) => self.terminal.print_note(&help),
                Err(error) if self.terminal.is_interactive() => {
                    self.terminal
                        .print_note(&format!("not sent: {line}\n{error}"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Shows updates until the chat closes or the agent no longer has it.
    async fn follow_until_over(&self) -> Result<(), CliError> {
        tokio::select! {
            biased;
            closed = self.show_updates() => closed?,
            () = self.wait_chat_lost() => {}
        }
        // A line that is still in the pipe must be rejected, not dropped.
        if !self.terminal.is_interactive() {
            sleep(LATE_INPUT_WAIT).await;
        }
        Ok(())
    }

    async fn show_updates(&self) -> Result<(), CliError> {
        let mut follower =
            ConversationFollower::new(self.participant.clone(), FollowOptions::default());
        let is_visitor = matches!(self.side, TalkSide::Visitor);
        let mut waiting = None;
        while let Some(event) = follower.next_event().await? {
            let FollowEvent::Update(update) = event else {
                self.terminal.set_status("reconnecting".to_owned());
                continue;
            };
            self.show_entries(&update)?;
            if let Some(chat) = &update.chat {
                waiting = describe_waiting(chat);
            }
            let ended =
                update.messages.entries.last().map(|e| e.kind()) == Some(api::EntryKind::Ended);
            if ended && matches!(self.side, TalkSide::Agent(_)) {
                self.terminal
                    .print_note("add a /note if you like; /done finishes the wrap-up");
            }
            self.terminal.set_status(
                waiting
                    .clone()
                    .unwrap_or_else(|| describe_activity(&update, is_visitor)),
            );
        }
        Ok(())
    }

    fn show_entries(&self, update: &FollowUpdate) -> Result<(), CliError> {
        for entry in merge_lists(update) {
            self.terminal.print_entry(&entry)?;
        }
        for (shown, batch) in self.shown.iter().zip([&update.messages, &update.notes]) {
            if let Some(last) = batch.entries.last() {
                shown.send_replace(last.number);
            }
        }
        Ok(())
    }

    /// Shows the entries that the stream had not delivered yet, such as the user's last message.
    async fn show_remaining_entries(&self) -> Result<(), CliError> {
        let (mut reader, mut update) = (self.participant.clone(), FollowUpdate::default());
        for (list, batch) in [
            (EntryList::Public, &mut update.messages),
            (EntryList::Internal, &mut update.notes),
        ] {
            let after = *self.shown[list as usize].borrow();
            if list == EntryList::Public || reader.staff.is_some() {
                // A bot cannot read notes, and an agent who has left may read nothing.
                batch.entries = reader
                    .list_entries(list, after, 0)
                    .await
                    .unwrap_or_default();
            }
        }
        self.show_entries(&update)
    }

    async fn wait_chat_lost(&self) {
        match &self.side {
            TalkSide::Agent(console) => {
                let mut console = console.clone();
                drop(console.wait_for(|c| c.conversation_chat().is_none()).await);
            }
            _ => pending().await,
        }
    }

    async fn send_read_marks(&self) {
        if matches!(self.side, TalkSide::Supervisor(_)) {
            return pending().await;
        }
        let mut reader = self.participant.clone();
        let mut shown = self.shown[EntryList::Public as usize].subscribe();
        while shown.changed().await.is_ok() {
            let number = *shown.borrow_and_update();
            let epoch = self.side.update_epoch(&mut reader);
            // Other failures are ignored: only the chat's own agent has a mark.
            if self
                .side
                .wait_resumed(epoch, &reader.mark_read(number).await)
                .await
            {
                shown.mark_changed();
            }
        }
    }

    async fn send_typing(&self) {
        let (mut typist, mut typing) = (self.participant.clone(), self.typing.subscribe());
        while typing.changed().await.is_ok() {
            let list = *typing.borrow_and_update();
            // A pasted line is complete before it could be announced.
            if !self.terminal.has_draft() {
                continue;
            }
            self.side.update_epoch(&mut typist);
            if typist.set_typing(list).await.is_err() {
                typist.nodes.rotate();
            }
            sleep(TYPING_INTERVAL).await;
        }
    }
}

/// Describes the wait of a visitor who has no agent.
fn describe_waiting(chat: &api::VisitorChat) -> Option<String> {
    let due = DisplayClock::system().format_relative(chat.due_at.to_millis());
    Some(match chat.phase() {
        api::ChatPhase::Waiting => format!("waiting, position {}", chat.position),
        api::ChatPhase::Offered => "calling an agent".to_owned(),
        api::ChatPhase::Deferred if chat.due_at.is_none() => "no agent is available".to_owned(),
        api::ChatPhase::Deferred => format!("an agent is expected {due}"),
        api::ChatPhase::Pending if chat.snoozed => format!("the team will be back {due}"),
        api::ChatPhase::Pending => "the team waits for your reply".to_owned(),
        api::ChatPhase::Escalated => format!("continues by {}", chat.escalation_channel),
        _ => return None,
    })
}
