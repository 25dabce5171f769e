//! Executes typed lines one at a time, so that messages and commands keep their order.

use meridian_client::{ChatParticipant, EntryList, MessageSender, error_reason};
use meridian_proto::livechat::v1 as api;
use meridian_proto::livechat::v1::agent_action::Action;
use meridian_proto::livechat::v1::agent_service_client::AgentServiceClient;
use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use tokio::sync::watch;
use tonic::Status;

use super::input::{HELP, TalkLine, parse_talk_line};
use crate::commands::chats_and_agents::agent_session::repl::{self, ReplInput};
use crate::commands::chats_and_agents::agent_session::{AgentConsole, wrap_action};
use crate::commands::chats_and_agents::chat_actions::SuperviseMode;
use crate::commands::new_request_id;
use crate::error::CliError;

/// The user's part in the conversation.
pub(super) enum TalkSide {
    Visitor,
    Agent(watch::Receiver<AgentConsole>),
    Supervisor(SuperviseMode),
}

impl TalkSide {
    /// Returns the list for plain lines. Advisers can write only notes.
    pub fn default_list(&self) -> EntryList {
        let is_consult = |chat: &api::Chat| chat.purpose() == api::Purpose::Consult;
        match self {
            Self::Agent(console)
                if console.borrow().conversation_chat().is_some_and(is_consult) =>
            {
                EntryList::Internal
            }
            Self::Supervisor(SuperviseMode::Whisper) => EntryList::Internal,
            _ => EntryList::Public,
        }
    }

    /// Gives an agent's participant the current session epoch, and returns it.
    pub fn update_epoch(&self, participant: &mut ChatParticipant) -> u64 {
        let (Self::Agent(console), Some(staff)) = (self, &mut participant.staff) else {
            return 0;
        };
        staff.epoch = console.borrow().epoch;
        staff.epoch
    }

    /// Returns true if a call needs repeating, after waiting for the session to resume.
    pub async fn wait_resumed(&self, epoch: u64, result: &Result<(), Status>) -> bool {
        match (self, result) {
            (Self::Agent(console), Err(status)) if error_reason(status) == "SESSION_FENCED" => {
                console
                    .clone()
                    .wait_for(|console| console.epoch > epoch)
                    .await
                    .is_ok()
            }
            _ => false,
        }
    }
}

/// Sends one participant's messages and commands.
pub(super) struct LineWriter<'a> {
    sender: MessageSender,
    side: &'a TalkSide,
}

impl<'a> LineWriter<'a> {
    pub fn new(participant: ChatParticipant, side: &'a TalkSide) -> Self {
        let sender = MessageSender::new(participant, &new_request_id());
        Self { sender, side }
    }

    /// Executes a line, retrying until the cluster gives a final answer. Returns any help text.
    pub async fn execute_line(&mut self, line: &str) -> Result<Option<String>, CliError> {
        let usage = |problem: &str| CliError::Usage(problem.to_owned());
        match (
            parse_talk_line(line, self.side.default_list()).map_err(usage)?,
            self.side,
        ) {
            (TalkLine::Blank | TalkLine::Quit, _) => {}
            (TalkLine::Help, TalkSide::Agent(_)) => {
                let more =
                    "The commands of `agents work` also apply: /done, /transfer, /ask, /escalate.";
                return Ok(Some(format!("{HELP}\n{more}")));
            }
            (TalkLine::Help, _) => return Ok(Some(HELP.to_owned())),
            (TalkLine::Text(list, text), _) => {
                let mut is_repeat = false;
                let send = async |sender: &mut MessageSender| match std::mem::replace(
                    &mut is_repeat,
                    true,
                ) {
                    true => sender.repeat_last().await.map(drop),
                    false => sender.send_text(list, text).await.map(drop),
                };
                self.call_in_session(send).await?;
            }
            (TalkLine::Remove(list, number), _) => {
                self.call_in_session(async |sender| {
                    sender.participant.remove_message(list, number).await
                })
                .await?;
            }
            (TalkLine::Other(command), TalkSide::Agent(console)) => {
                let chats = console.borrow().open_chats();
                match repl::parse_line(command, &chats) {
                    ReplInput::Send(action) => self.perform_action(*action).await?,
                    ReplInput::Print(text) => {
                        return Err(usage(text.trim_start_matches("error: ")));
                    }
                    ReplInput::Nothing | ReplInput::SignOff => {}
                }
            }
            (TalkLine::Other("end"), TalkSide::Visitor) => self.leave_chat().await?,
            (TalkLine::Other(_), _) => return Err(usage("you have no such command; type /help")),
        }
        Ok(None)
    }

    /// Makes a call, and repeats it if the agent's session moved to another node meanwhile.
    async fn call_in_session(
        &mut self,
        mut call: impl AsyncFnMut(&mut MessageSender) -> Result<(), Status>,
    ) -> Result<(), Status> {
        loop {
            let epoch = self.side.update_epoch(&mut self.sender.participant);
            let result = call(&mut self.sender).await;
            if !self.side.wait_resumed(epoch, &result).await {
                return result;
            }
        }
    }

    async fn perform_action(&mut self, action: Action) -> Result<(), Status> {
        let message = wrap_action(action);
        let perform = async |sender: &mut MessageSender| {
            let staff = sender.participant.staff.clone().unwrap_or_default();
            let request = api::PerformActionRequest {
                agent_id: staff.agent_id,
                epoch: staff.epoch,
                message: Some(message.clone()),
            };
            let call = sender
                .participant
                .nodes
                .call(request, |channel, request| async move {
                    AgentServiceClient::new(channel)
                        .perform_action(request)
                        .await
                });
            call.await.map(drop)
        };
        self.call_in_session(perform).await
    }

    async fn leave_chat(&mut self) -> Result<(), Status> {
        let visitor = &mut self.sender.participant;
        let request = api::LeaveChatRequest {
            request_id: new_request_id(),
            chat_id: visitor.chat_id().to_owned(),
        };
        let call = visitor.nodes.call(request, |channel, request| async move {
            VisitorServiceClient::new(channel).leave_chat(request).await
        });
        call.await.map(drop)
    }
}
