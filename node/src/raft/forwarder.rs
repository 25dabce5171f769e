//! Commands handed on to the leader, all of a node's over one stream.
//!
//! A call for each takes several times the work of the command itself on both sides. On a stream a command and its answer are a
//! message each, and those that come together travel together. Answers come in any order; when the stream breaks, what
//! became of those without one is unknown, as it is of a call that breaks.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_proto::peer::v1 as pb;
use meridian_proto::peer::v1::forward_answer::Outcome;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::peers::{Lane, Peers};
use super::response_stream::Replies;
use super::types::{Node, NodeId};
use super::wire;

type Answer = Result<Vec<u8>, Status>;

/// A command on its way.
struct Errand {
    command: Vec<u8>,
    answer: oneshot::Sender<Answer>,
}

/// The streams to all nodes that commands were handed on to. They end with it.
#[derive(Clone)]
pub(super) struct Errands {
    peers: Peers,
    // Without bound, as whoever hands on waits for an answer: there are no more than writes in hand.
    to: Arc<Mutex<BTreeMap<NodeId, mpsc::UnboundedSender<Errand>>>>,
}

impl Errands {
    pub(super) fn new(peers: Peers) -> Self {
        Self {
            peers,
            to: Arc::default(),
        }
    }

    /// Hands a command on, and waits as long as the other node does.
    ///
    /// # Errors
    /// The status the other node answered with, or one for not reaching it.
    pub(super) async fn run(&self, id: NodeId, node: &Node, command: Vec<u8>) -> Answer {
        let (answer, answered) = oneshot::channel();
        // Where nobody carries any more it is dropped, and with it whoever would have answered.
        let _ = self.carrier(id, node).send(Errand { command, answer });
        answered
            .await
            .unwrap_or_else(|_| Err(Status::unavailable("this node stops")))
    }

    fn carrier(&self, id: NodeId, node: &Node) -> mpsc::UnboundedSender<Errand> {
        let start = || {
            let (send, errands) = mpsc::unbounded_channel();
            let (peers, node) = (self.peers.clone(), node.clone());
            tokio::spawn(async move { carry(&peers, id, &node, errands).await });
            send
        };
        self.to.lock().entry(id).or_insert_with(start).clone()
    }
}

/// Carries commands until nobody can hand on any more; a stream that breaks is opened anew with the next one.
async fn carry(
    peers: &Peers,
    to: NodeId,
    node: &Node,
    mut errands: mpsc::UnboundedReceiver<Errand>,
) {
    while let Some(first) = errands.recv().await {
        let mut client = match peers.client(to, node, Lane::Control) {
            Ok(client) => client,
            Err(why) => {
                // Whoever gave up hears nothing.
                let _ = first.answer.send(Err(Status::unavailable(why)));
                continue;
            }
        };
        let (send, outbound) = mpsc::unbounded_channel();
        let request = peers.request(UnboundedReceiverStream::new(outbound));
        let call = async move { client.forward_many(request).await };
        let mut stream = Stream {
            route: peers.route(to),
            send,
            replies: Replies::Opening(Box::pin(call)),
            waiting: BTreeMap::new(),
            last: 0,
        };
        stream.send(first);
        let broken = stream.carry(&mut errands).await;
        let Some(status) = broken else { return };
        for answer in stream.waiting.into_values() {
            let _ = answer.send(Err(status.clone()));
        }
    }
}

/// One stream.
struct Stream {
    route: Option<pb::Route>,
    send: mpsc::UnboundedSender<pb::ForwardPart>,
    replies: Replies<pb::ForwardAnswer>,
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
    last: u64,
}

impl Stream {
    fn send(&mut self, errand: Errand) {
        self.last += 1;
        let part = pb::ForwardPart {
            route: self.route,
            number: self.last,
            command: errand.command,
        };
        self.waiting.insert(self.last, errand.answer);
        // Where the call is over its replies say why.
        let _ = self.send.send(part);
    }

    /// Until it breaks, and why, or until nobody can hand on any more.
    async fn carry(&mut self, errands: &mut mpsc::UnboundedReceiver<Errand>) -> Option<Status> {
        loop {
            tokio::select! {
                biased;
                reply = self.replies.next() => match reply {
                    Some(Ok(reply)) => self.answered(reply),
                    Some(Err(status)) => return Some(status),
                    None => return Some(Status::unavailable("the stream to the leader ended")),
                },
                errand = errands.recv() => self.send(errand?),
            }
        }
    }

    fn answered(&mut self, reply: pb::ForwardAnswer) {
        let Some(waiting) = self.waiting.remove(&reply.number) else {
            return;
        };
        let answer = match reply.outcome {
            Some(Outcome::Reply(reply)) => Ok(reply),
            Some(Outcome::Refusal(refusal)) => Err(wire::refusal_in(refusal)),
            None => Err(Status::unavailable("an answer without an outcome")),
        };
        // Whoever gave up hears nothing.
        let _ = waiting.send(answer);
    }
}
