//! Batches the read marks and typing notices of all clients of this node.

use std::sync::Arc;
use std::time::Duration;

use meridian_admission::registry::Registry;
use meridian_core::command::Command;
use meridian_core::ids::Actor;
use meridian_core::limits::READ_MARKS_MAX;
use meridian_core::model::conversation::{Participant, Person, ReadMark};
use meridian_core::state::Chat;
use meridian_engine::convert::command::RequestKey;
use meridian_engine::driver::{Driver, WriteError, WriteOrigin};
use meridian_engine::typing::TypingNotice;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;

/// Minimum time between two batches, unless the first was full.
const BATCH_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum further wait of a batch of marks for another write. With the interval and a commit
/// between continents, it must stay below the time after which a page probes its node.
const COMPANION_WAIT: Duration = Duration::from_millis(300);
/// Maximum typing notices in one message to a peer.
const NOTICES_MAX: usize = 256;
/// Maximum marks, and maximum notices, that wait for their batch.
const BACKLOG_MAX: usize = 10_000;

/// A read mark and the channel for its result.
type PendingMark = (ReadMark, oneshot::Sender<Result<(), WriteError>>);

/// Feeds the two batching tasks.
pub(super) struct ActivityBatcher {
    marks: mpsc::Sender<PendingMark>,
    notices: mpsc::Sender<TypingNotice>,
}

impl ActivityBatcher {
    pub(super) fn install(driver: &Arc<Driver>, registry: &mut Registry) -> Self {
        let (marks, pending_marks) = mpsc::channel(BACKLOG_MAX);
        let (notices, pending_notices) = mpsc::channel(BACKLOG_MAX);
        registry.add_task(propose_marks(driver.clone(), pending_marks));
        registry.add_task(broadcast_notices(driver.clone(), pending_notices));
        Self { marks, notices }
    }

    /// Waits until a mark is committed. Skips one that cannot move the stored mark.
    pub(super) async fn store_read_mark(
        &self,
        chat: &Chat,
        by: Participant,
        number: u32,
    ) -> Result<(), Status> {
        let advances = match by.person {
            Person::Visitor => number > chat.conversation.visitor_read,
            Person::Agent(_) => number > chat.conversation.agent_read,
            Person::Supervisor(_) => false,
        };
        if !advances {
            return Ok(());
        }
        let (chat, (done, result)) = (chat.id.clone(), oneshot::channel());
        let stored = match self.marks.try_send((ReadMark { chat, by, number }, done)) {
            Ok(()) => result.await.unwrap_or(Err(WriteError::Stopping)),
            Err(_) => Err(WriteError::Busy),
        };
        Ok(stored?)
    }

    /// Shows a typing notice on all nodes.
    pub(super) fn announce_typing(&self, driver: &Driver, notice: TypingNotice) {
        if !driver.subscriptions().typing().is_throttled(&notice) {
            driver.subscriptions().notify_typing(notice.clone());
            // A notice may be lost under overload.
            let _ = self.notices.try_send(notice);
        }
    }
}

/// Tells the core that an owner is typing, if it would otherwise think that they have left.
pub(super) async fn keep_with_typist(driver: &Driver, chat: &Chat, by: Participant) {
    let Person::Agent(agent) = by.person else {
        return;
    };
    let now = driver.now();
    if !driver.state().needs_typing_mark(chat, &agent, now) {
        return;
    }

    let mark = Command::MarkTyping {
        agent,
        epoch: by.epoch,
        chat: chat.id.clone(),
    };
    // The next notice comes within seconds, and tries again.
    if let Err(error) = driver.write_as_node(mark).await {
        tracing::debug!(chat = %chat.id, %error, "failed to record typing");
    }
}

async fn propose_marks(driver: Arc<Driver>, mut pending: mpsc::Receiver<PendingMark>) {
    let mut batch = Vec::new();
    while pending.recv_many(&mut batch, READ_MARKS_MAX).await > 0 {
        let next = (batch.len() < READ_MARKS_MAX).then(|| Instant::now() + BATCH_INTERVAL);
        let (marks, callers): (_, Vec<_>) = batch.drain(..).unzip();
        // Marks are idempotent, so they need no request id.
        let id = RequestKey::default();
        let command = Command::MarkRead(marks);
        let written = driver.write(id, Actor::default(), WriteOrigin::default(), command);
        let result = written.await.map(drop);
        for caller in callers {
            // The caller may have disconnected.
            let _ = caller.send(result.clone());
        }
        if let Some(next) = next {
            sleep_until(next).await;
            // Marks that follow each other so closely mean a busy node, which soon has another
            // write. They wait for it, so that they need no Raft round of their own.
            if (1..READ_MARKS_MAX).contains(&pending.len()) {
                let _ = timeout(COMPANION_WAIT, driver.wait_next_batch()).await;
            }
        }
    }
}

async fn broadcast_notices(driver: Arc<Driver>, mut pending: mpsc::Receiver<TypingNotice>) {
    let mut batch = Vec::new();
    while pending.recv_many(&mut batch, NOTICES_MAX).await > 0 {
        driver.broadcast_typing(&batch);
        if batch.len() < NOTICES_MAX {
            sleep(BATCH_INTERVAL).await;
        }
        batch.clear();
    }
}
