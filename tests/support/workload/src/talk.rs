//! The conversation workload: messages, notes, repeats, removals and late writes.

use std::time::Duration;

use meridian_client::{
    ChatParticipant, ConversationFollower, EntryList, FollowOptions, MessageSender, error_reason,
};
use meridian_proto::livechat::v1::{ChatPhase, OutgoingMessage, SendMessagesResponse, StaffMember};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::Notify;
use tokio::time::sleep;
use tonic::{Code, Status};

use crate::chat_model::visitor_read_op;
use crate::conversation_checker::PADDING;
use crate::harness::{ClientHost, RunPhase, WorkloadHarness, random_delay};

/// Time limit for a talker's last calls after the last fault.
const COOLDOWN_LIMIT: Duration = Duration::from_secs(90);

/// One page of a visitor or agent in one chat.
pub(crate) struct WorkloadTalker {
    harness: WorkloadHarness,
    chat: String,
    sender: MessageSender,
    random: ChaCha8Rng,
    /// True if the session is known to be fenced.
    fenced: bool,
}

impl WorkloadTalker {
    /// Creates a talker. `staff` is `None` for the visitor.
    pub(crate) fn new(
        harness: &WorkloadHarness,
        host: ClientHost,
        chat: &str,
        staff: Option<StaffMember>,
        random: &mut ChaCha8Rng,
    ) -> Self {
        let participant = ChatParticipant::new(harness.random_rotation(host, random), chat, staff);
        Self {
            harness: harness.clone(),
            chat: chat.to_owned(),
            sender: MessageSender::new(participant, &format!("{:x}", random.random::<u64>())),
            random: ChaCha8Rng::seed_from_u64(random.random()),
            fenced: false,
        }
    }

    /// Writes a few times until the cooldown, and follows the conversation meanwhile.
    pub(crate) async fn talk(mut self) {
        let (harness, reader) = (self.harness.clone(), self.sender.participant.clone());
        let longest_pause = if reader.staff.is_some() {
            3_000
        } else {
            10_000
        };
        let ended = Notify::new();
        let reading = async {
            check_updates(&harness, reader, &ended).await;
            std::future::pending().await
        };
        let writing = async {
            for _ in 0..self.random.random_range(1..5) {
                let pause = random_delay(&mut self.random, 50, longest_pause);
                tokio::select! {
                    biased;
                    () = harness.wait_for_phase(RunPhase::Cooldown) => return,
                    // A visitor's prompt message resumes the chat.
                    () = ended.notified() => {}
                    () = sleep(pause) => {}
                }
                let list = self.choose_list();
                self.write_in_time(list).await;
            }
        };
        tokio::select! {
            biased;
            () = writing => {}
            () = reading => {}
        }
    }

    /// Writes one answer at once.
    pub(crate) async fn answer(mut self) {
        self.write_in_time(EntryList::Public).await;
    }

    /// Writes to a chat that the agent does not have, at once and when another agent may have it.
    pub(crate) async fn write_late(mut self) {
        self.write_in_time(EntryList::Public).await;
        let pause = random_delay(&mut self.random, 1_000, 8_000);
        if !self.harness.sleep_or_phase(pause, RunPhase::Done).await {
            self.write_in_time(EntryList::Public).await;
        }
    }

    /// Writes from a fenced session, which must fail.
    pub(crate) async fn write_fenced(mut self) {
        self.fenced = true;
        let list = self.choose_list();
        self.write_in_time(list).await;
    }

    /// Follows the conversation until the chat closes.
    pub(crate) async fn read_until_closed(self) {
        check_updates(&self.harness, self.sender.participant, &Notify::new()).await;
    }

    fn choose_list(&mut self) -> EntryList {
        match self.sender.participant.staff.is_some() && self.random.random_bool(0.3) {
            true => EntryList::Internal,
            false => EntryList::Public,
        }
    }

    /// Writes once. After the last fault, the calls must get a final answer.
    async fn write_in_time(&mut self, list: EntryList) {
        let harness = self.harness.clone();
        let too_late = async {
            harness.wait_for_phase(RunPhase::Cooldown).await;
            sleep(COOLDOWN_LIMIT).await;
        };
        let written = tokio::select! {
            biased;
            written = self.write_batch(list) => written,
            () = too_late => Err(Status::deadline_exceeded("no answer after the last fault")),
        };
        let Err(status) = written else { return };
        let (chat, reason) = (&self.chat, error_reason(&status));
        let expected = match reason.as_str() {
            // A node with a corrupt or full disk reports an internal error.
            "CHAT_CLOSED" | "INTERNAL" => true,
            "NOT_PARTICIPANT" | "SESSION_FENCED" | "PERMISSION_DENIED" => {
                self.sender.participant.staff.is_some()
            }
            _ => harness.checker.is_erasure(chat, &status),
        };
        match expected {
            true => harness
                .trace
                .log_event(format!("{chat} rejects a write: {reason}")),
            false => harness
                .checker
                .record_violation(format!("a write to {chat} failed: {status}")),
        }
    }

    /// Sends one or two texts. Sometimes repeats the call at another node, or removes the last.
    async fn write_batch(&mut self, list: EntryList) -> Result<(), Status> {
        let count = self.random.random_range(1..3);
        let texts: Vec<_> = self.harness.with_conversation(&self.chat, |chat| {
            (0..count)
                .map(|_| chat.compose_text(list, self.fenced))
                .collect()
        });
        let messages = texts.iter().map(|text| OutgoingMessage {
            text: text.clone(),
            ..Default::default()
        });
        let response = self.sender.send_messages(list, messages.collect()).await?;
        self.check_receipt(list, &texts, response);
        let number = response.last_number;
        let shown = Vec::from_iter(texts.iter().map(|text| text.trim_start_matches(PADDING)));
        self.harness
            .trace
            .log_event(format!("{} stores {shown:?} up to {number}", self.chat));
        if self.random.random_bool(0.2) {
            self.sender.participant.nodes.rotate();
            let repeated = self.sender.repeat_last().await?;
            self.check_receipt(list, &texts, repeated);
        }
        if self.random.random_bool(0.15) {
            self.harness
                .with_conversation(&self.chat, |chat| chat.begin_removal(list, number));
            self.sender.participant.remove_message(list, number).await?;
            self.harness
                .with_conversation(&self.chat, |chat| chat.complete_removal(list, number));
        }
        Ok(())
    }

    fn check_receipt(&self, list: EntryList, texts: &[String], response: SendMessagesResponse) {
        for (text, number) in texts.iter().rev().zip((0..=response.last_number).rev()) {
            self.harness.check_conversation(&self.chat, |chat| {
                chat.check_acknowledged(list, number, text)
            });
        }
    }
}

/// Checks every update until the stream ends. Signals `ended` if a visitor's chat can be resumed.
async fn check_updates(harness: &WorkloadHarness, reader: ChatParticipant, ended: &Notify) {
    let (id, is_visitor) = (reader.chat_id().to_owned(), reader.staff.is_none());
    let mut follower = ConversationFollower::new(reader, FollowOptions::default());
    let status = loop {
        let update = match follower.next_update().await {
            Ok(Some(update)) => update,
            Ok(None) => return,
            Err(status) if harness.checker.is_erasure(&id, &status) => return,
            Err(status) => break status,
        };
        harness.check_conversation(&id, |chat| {
            chat.check_entries(EntryList::Internal, &update.notes.entries)?;
            match is_visitor {
                true => chat.check_visitor_entries(&update.messages.entries),
                false => chat.check_entries(EntryList::Public, &update.messages.entries),
            }
        });
        if let Some(chat) = update.chat {
            harness
                .checker
                .check_visitor_view(&id, &visitor_read_op(&chat));
            if matches!(
                chat.phase(),
                ChatPhase::WrapUp | ChatPhase::Pending | ChatPhase::Escalated
            ) {
                ended.notify_one();
            }
        }
    };
    // An agent may have lost the chat, and a node's disk may be corrupt.
    if status.code() == Code::DataLoss || is_visitor && status.code() != Code::Internal {
        harness
            .checker
            .record_violation(format!("11: a stream of {id} failed: {status}"));
    }
}
