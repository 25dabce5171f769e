//! Executes writes: validates and queues a command, sends it to the leader, and awaits its result.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_core::command::Command;
use meridian_core::ids::{Actor, RequestId};
use meridian_core::model::conversation::Person;
use meridian_core::model::effect::Answer;
use meridian_core::model::scope::CallerAccess;
use meridian_proto::peer::v1::CommandResult;
use meridian_raft::WRITE_OVERDUE;
use meridian_telemetry::chat_trace::ChatTracer;
use meridian_telemetry::metrics;
use meridian_telemetry::traces;
use meridian_time::UtcTime;
use tokio::time::{Instant, timeout};
use tracing::{Instrument as _, Span, field};

use super::error::WriteError;
use super::{Driver, WRITE_TIMEOUT};
use crate::convert::command::{self, RequestKey};
use crate::overload::{CallSource, FairWriteQueue, QueueFull, WritePermit, WritePriority};
use crate::prepare::prepare_command;
use crate::storage_budget::BudgetScope;

/// The origin of a write.
#[derive(Clone, Debug, Default)]
pub struct WriteOrigin {
    /// The key for fair queueing. `None` for the node's own writes, which skip the queue.
    pub source: Option<CallSource>,
    /// True for visitors, who are served after staff.
    pub visitor: bool,
    /// The limits of the caller's credential, which the core checks.
    pub access: CallerAccess,
    /// The party whose budget pays for a visitor's text.
    pub budget_scope: BudgetScope,
    /// The caller's W3C trace context, or empty.
    pub traceparent: String,
    /// The result of [`Driver::reserve_new_chat`], which replaces the wait in the queue.
    pub reservation: Option<Arc<WriteReservation>>,
}

impl WriteOrigin {
    /// Returns false for the node's own writes, also those on behalf of a visitor.
    fn is_client(&self) -> bool {
        self.source
            .is_some_and(|source| source != CallSource::default())
    }
}

/// A permit that a call holds before its command is complete.
#[derive(Debug)]
pub struct WriteReservation {
    _permit: WritePermit,
    requested_at: Instant,
}

/// The result of a successful write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteOutcome {
    /// Its log index; this replica has applied it.
    pub index: u64,
    /// The routing core's answer.
    pub answer: Answer,
}

/// Records a write's duration when dropped. Pages give up before the server does, so in an outage
/// most writes never finish.
struct WriteTimer {
    command: &'static str,
    began: Instant,
    result: Option<&'static str>,
}

impl Drop for WriteTimer {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        // A caller that leaves sooner has not waited in vain.
        let unfinished = if took < WRITE_OVERDUE {
            "cancelled"
        } else {
            "unavailable"
        };
        metrics::observe_write(self.command, self.result.unwrap_or(unfinished), took);
    }
}

impl Driver {
    /// Prepares and executes a client's write at most once. Retries across leader changes with the
    /// same request id, which the replicated state deduplicates.
    ///
    /// It locks the replica's state, so the caller must hold no guard.
    ///
    /// # Errors
    /// [`WriteError`]. Oversized commands are never proposed.
    pub async fn write(
        &self,
        request: RequestKey,
        actor: Actor,
        origin: WriteOrigin,
        command: Command,
    ) -> Result<WriteOutcome, WriteError> {
        let name = command.name();
        let reservation = origin.reservation.as_ref();
        let began = reservation.map_or_else(Instant::now, |held| held.requested_at);

        let mut timer = WriteTimer {
            command: name,
            began,
            result: None,
        };
        let written = self.prepare_write(request, actor, origin, command).await;
        timer.result = Some(label_result(&written));
        written
    }

    /// Returns a write that has not begun. The box keeps the future of each stream small, and
    /// compiles the write path in this crate alone.
    fn prepare_write(
        &self,
        mut request: RequestKey,
        actor: Actor,
        origin: WriteOrigin,
        command: Command,
    ) -> BoxFuture<'_, Result<WriteOutcome, WriteError>> {
        let prepared = self
            .check_change(&request, &actor, &origin, &command)
            .and_then(|()| prepare_command(&self.replica, command).map_err(WriteError::Rejected));
        let prepared = match prepared {
            Ok(prepared) => prepared,
            Err(error) => return Box::pin(std::future::ready(Err(error))),
        };
        request.digest = prepared.request_digest(&request);

        let span = open_write_span(&request, &actor, prepared.command());
        // A write that names no chat stays in its caller's trace, and its chats link to it.
        match ChatTracer::get().zip(prepared.command().find_named_chat()) {
            Some((tracer, chat)) => tracer.adopt_span(&span, chat.as_str(), &origin.traceparent),
            None => traces::set_parent(&span, &origin.traceparent),
        }

        let write = async move {
            let command = prepared.command();
            let written = self.write_traced(&request, &actor, &origin, command).await;
            record_write_result(label_result(&written));
            written
        };
        Box::pin(write.instrument(span))
    }

    async fn write_traced(
        &self,
        request: &RequestKey,
        actor: &Actor,
        origin: &WriteOrigin,
        command: &Command,
    ) -> Result<WriteOutcome, WriteError> {
        if self.lifecycle.is_superseded() {
            return Err(WriteError::Superseded);
        }
        self.admit_change(request, actor, origin, command)?;
        let mut charge = self.admit_text(request, actor, origin, command)?;

        let mut permit = match origin.reservation {
            Some(_) => None,
            None => Some(
                self.acquire_permit(origin, choose_priority(origin, command))
                    .await?,
            ),
        };
        // From here on the command may commit, so a caller that disconnects gets no refund.
        charge.is_kept = true;

        // The entry carries this span's context, so that every replica's work joins the trace.
        let traceparent = traces::traceparent(&Span::current());
        let bytes = command::encode(UtcTime::EPOCH, request, actor, &traceparent, command);
        let bytes = command::append_access(bytes, &origin.access);
        // Other writes hold their permits longer while the clients' runtime lags. That keeps a
        // flood in the fair queue, and out of the runtime's own queue.
        let batch_permit = permit.take_if(|_| is_conversation_write(command));
        let committed = tokio::select! {
            biased;
            committed = self.gatherer.commit_command(bytes, batch_permit) => committed,
            error = self.wait_outage_error(), if origin.is_client() => Err(error),
        };
        let written = committed.and_then(decode_outcome);

        charge.is_kept = match &written {
            Ok(_) | Err(WriteError::Lagging) => true,
            // The log stores rejected commands. A full queue must not use up an office's budget.
            Err(WriteError::Rejected(_)) => !matches!(command, Command::StartChat(_)),
            // The retries during an outage must not use up a budget.
            Err(_) => false,
        };
        written
    }

    /// Waits for a new chat's turn before its contact is read. Otherwise a flood would cause
    /// unlimited reads, mostly for chats that are then rejected.
    ///
    /// # Errors
    /// [`WriteError::Busy`], or [`WriteError::NoLeader`] on an isolated node or in an outage.
    pub async fn reserve_new_chat(&self, origin: &mut WriteOrigin) -> Result<(), WriteError> {
        let requested_at = Instant::now();
        let permit = self.acquire_permit(origin, WritePriority::NewChat).await;
        if permit.is_err() {
            metrics::observe_write("start_chat", label_result(&permit), requested_at.elapsed());
        }

        origin.reservation = Some(Arc::new(WriteReservation {
            _permit: permit?,
            requested_at,
        }));
        Ok(())
    }

    /// Waits for a write's turn in the fair queue.
    async fn acquire_permit(
        &self,
        origin: &WriteOrigin,
        priority: WritePriority,
    ) -> Result<WritePermit, WriteError> {
        let Some(source) = origin.source else {
            return Ok(self.writes.acquire_unqueued());
        };

        let permit = self.writes.acquire(source, priority);
        tokio::select! {
            biased;
            permit = timeout(WRITE_TIMEOUT, permit) => match permit {
                Ok(Ok(permit)) => Ok(permit),
                Ok(Err(QueueFull)) | Err(_) => Err(self.reject_write(source, priority)),
            },
            // Fail all queued writes together. Otherwise each would wait for the earlier ones to
            // time out.
            () = self.lifecycle.wait_isolated() => {
                Err(self.no_leader_error("earlier writes are waiting for a leader".to_owned()))
            }
            error = self.wait_outage_error(), if origin.is_client() => Err(error),
        }
    }

    /// Waits until a client's write must fail because of an outage, and returns the cause. The
    /// write has a moment to commit first, because the outage may just have ended.
    async fn wait_outage_error(&self) -> WriteError {
        self.lifecycle.wait_outage().await;
        let cause = self.not_ready_reason();
        self.no_leader_error(cause.unwrap_or_else(|| "writes did not commit".to_owned()))
    }

    /// Returns the error for a write that got no permit.
    fn reject_write(&self, source: CallSource, priority: WritePriority) -> WriteError {
        // A rejected new chat may never return, and this node's own writes retry at their own pace.
        let is_talking = matches!(
            priority,
            WritePriority::Message | WritePriority::Conversation
        );
        if !is_talking || source == CallSource::default() {
            return WriteError::Busy;
        }
        self.retries
            .assign_delay()
            .map_or(WriteError::Busy, WriteError::Throttled)
    }

    /// Prepares and executes a write of the node itself, with a new request id.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn write_as_node(&self, command: Command) -> Result<WriteOutcome, WriteError> {
        self.write_own(command, WriteOrigin::default()).await
    }

    /// Writes a command as this node, at the priority of conversations. All such writes share one
    /// queue, so a mass reconnect does not delay messages.
    ///
    /// # Errors
    /// [`WriteError`].
    pub async fn write_for_visitor(&self, command: Command) -> Result<WriteOutcome, WriteError> {
        let origin = WriteOrigin {
            source: Some(CallSource::default()),
            visitor: true,
            ..WriteOrigin::default()
        };
        self.write_own(command, origin).await
    }

    async fn write_own(
        &self,
        command: Command,
        origin: WriteOrigin,
    ) -> Result<WriteOutcome, WriteError> {
        let id = self.new_id().into();
        let actor = Actor::from_node(self.node);

        self.write(id, actor, origin, command).await
    }

    /// Prepares and proposes a command without forwarding or retrying. For tasks that only the
    /// leader runs.
    ///
    /// # Errors
    /// [`WriteError`], immediately if this node is not the leader.
    pub async fn propose_as_leader(&self, command: Command) -> Result<WriteOutcome, WriteError> {
        // No request id: the command is never retried, so it needs no deduplication.
        let request = RequestKey::default();
        let actor = Actor::from_node(self.node);
        let prepared = prepare_command(&self.replica, command).map_err(WriteError::Rejected)?;
        let bytes = command::encode(UtcTime::EPOCH, &request, &actor, "", prepared.command());

        let proposed = self.propose(self.node, &[bytes]).await;
        let mut results = proposed.map_err(|e| WriteError::NoLeader(format!("{e:?}")))?;
        decode_outcome(results.pop().unwrap_or_default())
    }

    /// Returns the queue of this node's writes.
    pub fn write_queue(&self) -> &FairWriteQueue {
        &self.writes
    }
}

fn decode_outcome(result: CommandResult) -> Result<WriteOutcome, WriteError> {
    if !result.fault.is_empty() {
        return Err(WriteError::Internal(result.fault));
    }

    let answer = command::decode_reply(&result.reply).map_err(WriteError::internal)?;
    Ok(WriteOutcome {
        index: result.index,
        answer: answer.map_err(WriteError::Rejected)?,
    })
}

/// Returns true for a message or a change of a visitor's presence.
fn is_conversation_write(command: &Command) -> bool {
    matches!(
        command,
        Command::SendMessages(_) | Command::VisitorSeen { .. } | Command::VisitorGone { .. }
    )
}

fn choose_priority(origin: &WriteOrigin, command: &Command) -> WritePriority {
    match command {
        Command::StartChat(_) => WritePriority::NewChat,
        Command::SendMessages(_) | Command::ReceiveMessage(_) => WritePriority::Message,
        _ if origin.visitor => WritePriority::Conversation,
        _ => WritePriority::Staff,
    }
}

/// Names the author of a write. Erasure cannot reach logs and traces, so they never name a visitor.
fn label_actor(actor: &Actor, command: &Command) -> String {
    match command {
        // Messages are written without an actor.
        Command::SendMessages(batch) => match &batch.by.person {
            Person::Visitor => "visitor".to_owned(),
            Person::Agent(agent) => format!("agent:{agent}/{}", batch.by.epoch),
            Person::Supervisor(supervisor) => supervisor.as_str().to_owned(),
        },
        _ if actor.strip_kind("visitor").is_some() => "visitor".to_owned(),
        _ => actor.as_str().to_owned(),
    }
}

fn open_write_span(request: &RequestKey, actor: &Actor, command: &Command) -> Span {
    let has_id = request.id != RequestId::default();
    tracing::info_span!(
        "write",
        otel.name = format!("write {}", command.name()),
        otel.status_code = field::Empty,
        meridian.request.digest = has_id.then(|| request.id.format_digest()),
        meridian.actor = label_actor(actor, command),
        meridian.result = field::Empty,
    )
}

/// Adds a result from [`label_result`] to the span of the current write.
fn record_write_result(result: &'static str) {
    let span = Span::current();
    span.record("meridian.result", result);
    if matches!(result, "fault" | "unavailable") {
        span.record("otel.status_code", "ERROR");
    }
}

/// Returns the metric label for the result of a write.
fn label_result<T>(written: &Result<T, WriteError>) -> &'static str {
    match written {
        Ok(_) => "done",
        Err(WriteError::Rejected(_) | WriteError::NotYet(_) | WriteError::ChangeRejected(_)) => {
            "rejected"
        }
        Err(WriteError::Busy | WriteError::Throttled(_) | WriteError::Storage(_)) => "busy",
        Err(WriteError::ChangedTooOften(_)) => "rejected",
        Err(WriteError::Internal(_)) => "fault",
        Err(_) => "unavailable",
    }
}
