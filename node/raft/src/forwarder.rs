//! Forwards a node's commands to the leader over one stream.
//!
//! One RPC per command would cost more than the command itself. On a stream, each command and
//! response is one message, and concurrent messages are batched. Responses arrive in any order. If
//! the stream breaks, pending commands have an unknown outcome.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_proto::peer::v1 as pb;
use meridian_proto::peer::v1::forward_many_reply::Outcome;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use crate::batcher::Batcher;
use crate::peers::{Lane, Peers};
use crate::response_stream::ResponseStream;
use crate::types::{NodeId, RaftNode};
use crate::wire;

type ForwardResult = Result<Vec<u8>, Status>;

/// A command and the channel for its response.
struct ForwardedCommand {
    command: Vec<u8>,
    answer: oneshot::Sender<ForwardResult>,
}

/// Owns one forwarding stream per target node. Dropping the last clone closes them.
#[derive(Clone)]
pub(crate) struct Forwarder {
    peers: Peers,
    // Unbounded, because each caller waits for its response. The writes in flight limit the length.
    senders: Arc<Mutex<BTreeMap<NodeId, mpsc::UnboundedSender<ForwardedCommand>>>>,
}

impl Forwarder {
    pub(crate) fn new(peers: Peers) -> Self {
        Self {
            peers,
            senders: Arc::default(),
        }
    }

    /// Forwards a command and waits for the response, without a timeout.
    ///
    /// # Errors
    /// The peer's error status, or a transport error.
    pub(crate) async fn forward_command(
        &self,
        id: NodeId,
        node: &RaftNode,
        command: Vec<u8>,
    ) -> ForwardResult {
        let (answer, response) = oneshot::channel();
        // If the task has ended, the response sender is dropped and the wait below fails.
        let _ = self
            .sender_for(id, node)
            .send(ForwardedCommand { command, answer });
        response
            .await
            .unwrap_or_else(|_| Err(Status::unavailable("the stream to the leader was closed")))
    }

    fn sender_for(&self, id: NodeId, node: &RaftNode) -> mpsc::UnboundedSender<ForwardedCommand> {
        let start = || {
            let (send, commands) = mpsc::unbounded_channel();
            let commands = Batcher::new(commands);
            let (peers, node) = (self.peers.clone(), node.clone());
            let forwarder = async move { run_forwarder(&peers, id, &node, commands).await };
            self.peers.runtime().spawn(forwarder);
            send
        };
        let mut senders = self.senders.lock();
        // Dropping its sender ends the task and the stream of a removed node.
        senders.retain(|other, _| *other == id || self.peers.is_member(*other));
        senders.entry(id).or_insert_with(start).clone()
    }
}

/// Forwards commands until all senders are dropped. The next command reopens a broken stream.
async fn run_forwarder(
    peers: &Peers,
    to: NodeId,
    node: &RaftNode,
    mut commands: Batcher<ForwardedCommand>,
) {
    while let Some(batch) = commands.receive_batch(0).await {
        let mut client = match peers.client(to, node, Lane::Control) {
            Ok(client) => client,
            Err(why) => {
                for forwarded in batch {
                    // The caller may have stopped waiting.
                    let _ = forwarded.answer.send(Err(Status::unavailable(&why)));
                }
                continue;
            }
        };
        let (send, outbound) = mpsc::unbounded_channel();
        let request = peers.request(UnboundedReceiverStream::new(outbound));
        let call = async move { client.forward_many(request).await };
        let mut stream = ForwardStream {
            route: peers.route(to),
            send,
            replies: ResponseStream::Opening(Box::pin(call)),
            waiting: BTreeMap::new(),
            last_number: 0,
        };
        stream.send_batch(batch);
        let broken = stream.run_until_closed(&mut commands).await;
        let Some(status) = broken else { return };
        for answer in stream.waiting.into_values() {
            let _ = answer.send(Err(status.clone()));
        }
    }
}

/// One forwarding stream and its pending commands.
struct ForwardStream {
    route: Option<pb::Route>,
    send: mpsc::UnboundedSender<pb::ForwardManyRequest>,
    replies: ResponseStream<pb::ForwardManyReply>,
    waiting: BTreeMap<u64, oneshot::Sender<ForwardResult>>,
    last_number: u64,
}

impl ForwardStream {
    fn send_batch(&mut self, batch: Vec<ForwardedCommand>) {
        for forwarded in batch {
            self.last_number += 1;
            let part = pb::ForwardManyRequest {
                route: self.route,
                number: self.last_number,
                command: forwarded.command,
            };
            self.waiting.insert(self.last_number, forwarded.answer);
            // If the call has ended, the response stream reports the error.
            let _ = self.send.send(part);
        }
    }

    /// Drives the stream. Returns its error, or `None` once all senders are dropped.
    async fn run_until_closed(
        &mut self,
        commands: &mut Batcher<ForwardedCommand>,
    ) -> Option<Status> {
        loop {
            tokio::select! {
                biased;
                reply = self.replies.next() => match reply {
                    Some(Ok(reply)) => self.handle_response(reply),
                    Some(Err(status)) => return Some(status),
                    None => return Some(Status::unavailable("the stream to the leader ended")),
                },
                batch = commands.receive_batch(self.waiting.len()) => self.send_batch(batch?),
            }
        }
    }

    fn handle_response(&mut self, reply: pb::ForwardManyReply) {
        let Some(waiting) = self.waiting.remove(&reply.number) else {
            return;
        };
        let answer = match reply.outcome {
            Some(Outcome::Reply(reply)) => Ok(reply),
            Some(Outcome::Error(refusal)) => Err(wire::decode_status(refusal)),
            None => Err(Status::unavailable("the response has no outcome")),
        };
        // The caller may have stopped waiting.
        let _ = waiting.send(answer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DirectConnector, Timing};

    #[tokio::test]
    async fn drops_the_sender_of_a_removed_node() {
        let timing = Timing::derive(5, 50).unwrap();
        let peers = Peers::new("test", 1, 1, Arc::new(DirectConnector), timing).unwrap();
        let (forwarder, node) = (Forwarder::new(peers.clone()), RaftNode::default());
        peers.set_members([2, 3].map(|id| (id, node.clone())).into());
        let sender = forwarder.sender_for(2, &node).downgrade();
        forwarder.sender_for(3, &node);
        assert!(sender.upgrade().is_some());
        peers.set_members([(3, node.clone())].into());
        forwarder.sender_for(3, &node);
        assert!(sender.upgrade().is_none());
    }
}
