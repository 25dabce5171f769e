//! Submits the leader's commands to Raft in batches.

use futures::StreamExt as _;
use futures::stream::{BoxStream, FuturesUnordered};
use meridian_runtime::spawn_task;
use openraft::Raft;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::WriteResult;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use crate::batcher::Batcher;
use crate::error::ProposeError;
use crate::state_machine::StateMachineStore;
use crate::types::{Config, Proposal};

/// A command's log index and response.
type ProposeResult = Result<(u64, Vec<u8>), ProposeError>;

/// Queues commands for the task that proposes them. Dropping the last clone ends the task.
#[derive(Clone)]
pub(crate) struct Proposer {
    // Unbounded, because each command holds a permit.
    commands: mpsc::UnboundedSender<(Proposal, ProposalWaiter)>,
}

/// The channel for a command's result.
struct ProposalWaiter {
    result: oneshot::Sender<ProposeResult>,
    /// Held until the outcome is known, even if the caller stops waiting.
    permit: OwnedSemaphorePermit,
}

impl Proposer {
    /// Starts the task on the current runtime.
    pub(crate) fn start(raft: Raft<Config, StateMachineStore>) -> Self {
        let (commands, receiver) = mpsc::unbounded_channel();
        spawn_task(run_proposer(raft, Batcher::new(receiver)));
        Self { commands }
    }

    /// Proposes a command with the next batch, and waits until it is applied locally.
    pub(crate) async fn propose_command(
        &self,
        command: Proposal,
        permit: OwnedSemaphorePermit,
    ) -> ProposeResult {
        let (result, response) = oneshot::channel();
        let waiter = ProposalWaiter { result, permit };
        // A stopped Raft drops the waiter, so the wait below fails.
        let _ = self.commands.send((command, waiter));

        response
            .await
            .map_err(|_| ProposeError::Stopped("the command has no result".to_owned()))?
    }
}

/// Proposes batches until Raft stops or all senders are dropped.
async fn run_proposer(
    raft: Raft<Config, StateMachineStore>,
    mut commands: Batcher<(Proposal, ProposalWaiter)>,
) {
    let mut batches = FuturesUnordered::new();
    let mut in_flight = 0;

    loop {
        let batch = tokio::select! {
            biased;
            Some(completed) = batches.next() => {
                in_flight -= completed;
                continue;
            }
            batch = commands.receive_batch(in_flight) => batch,
        };
        let Some(batch) = batch else { return };

        let (proposals, waiters): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let Ok(results) = raft.client_write_many(proposals).await else {
            return;
        };
        in_flight += waiters.len();
        batches.push(deliver_results(results, waiters));
    }
}

/// Passes a batch's results to its callers. Returns the batch's length.
async fn deliver_results(
    mut results: BoxStream<'static, Result<WriteResult<Config>, Fatal<Config>>>,
    waiters: Vec<ProposalWaiter>,
) -> usize {
    let length = waiters.len();

    for waiter in waiters {
        let Some(Ok(written)) = results.next().await else {
            break;
        };
        let result = match written {
            Ok(written) => {
                let reply = written.response.0.ok_or(ProposeError::Closed);
                reply.map(|reply| (written.log_id.index, reply))
            }
            Err(error) => Err(RaftError::APIError(error).into()),
        };

        // The caller may propose again at once, or may have stopped waiting.
        drop(waiter.permit);
        let _ = waiter.result.send(result);
    }
    length
}
