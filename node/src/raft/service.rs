//! The gRPC service other nodes call.

use std::io::Write as _;
use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use meridian_proto::peer::v1 as pb;
use meridian_proto::peer::v1::forward_answer::Outcome;
use meridian_proto::peer::v1::peer_server;
use meridian_tls::Identity;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{StreamAppendError, StreamAppendResult, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tonic::{Request, Response, Status, Streaming};

use super::chunks::Transfer;
use super::convert;
use super::peers::{CLUSTER_HEADER, FOUNDED_HEADER, Peers};
use super::state_machine::{StateMachineStore, StateReader, run_blocking_io};
use super::campaign::LeaderContact;
use super::types::{Config, LogId, NodeId, Vote};
use super::wire;
use crate::env::Clock;
use crate::tls::LogThrottle;
use crate::storage::StorageError;
use crate::storage::snapshot::{SnapshotFile, Temporary};

/// Commands of one stream that are in hand at once; the next ones wait on it.
const FORWARDED_MAX: usize = 4_096;

/// What the caller does with requests that are not Raft's own.
#[tonic::async_trait]
pub trait PeerHandler: Send + Sync + 'static {
    /// Another node hands on a command because it takes this one for the leader.
    ///
    /// # Errors
    /// A status the other node passes on or acts upon.
    async fn forward(&self, group: u32, from: NodeId, command: Vec<u8>) -> Result<Vec<u8>, Status>;

    /// Another node asks for the index a linearizable read must wait for.
    ///
    /// # Errors
    /// A status the other node passes on or acts upon.
    async fn read_index(&self, group: u32, from: NodeId) -> Result<u64, Status>;
}

/// Whose certificate was shown; `None` without TLS, where whoever is on this machine is believed.
type Shown = Option<Arc<Identity>>;

/// The service of one group.
#[derive(Clone)]
pub struct PeerService {
    pub(super) raft: Raft<Config, StateMachineStore>,
    pub(super) cluster: String,
    pub(super) peers: Peers,
    pub(super) reader: StateReader,
    pub(super) handler: Arc<dyn PeerHandler>,
    pub(super) led: LeaderContact,
    /// The newest feature level that this node supports.
    pub(super) supported_feature_level: u32,
    /// The clock that other nodes are shown.
    pub(super) clock: Arc<dyn Clock>,
    pub(super) complaints: Arc<LogThrottle>,
}

impl PeerService {
    /// Whose certificate was shown, if that node may speak to this one at all.
    fn check_cluster<T>(&self, request: &Request<T>) -> Result<Shown, Status> {
        let cluster = request.metadata().get(CLUSTER_HEADER);
        if cluster.is_some_and(|cluster| cluster.as_bytes() == self.cluster.as_bytes()) {
            let theirs = request.metadata().get(FOUNDED_HEADER);
            return match (self.peers.founded(), theirs) {
                (Some(own), Some(theirs)) if own != *theirs => Err(Status::permission_denied(
                    "this node belongs to another cluster of that name: one of the two was restored or recovered; stop the nodes of the one that is given up",
                )),
                _ => {
                    let shown = request.extensions().get::<Shown>();
                    Ok(shown.cloned().flatten())
                }
            };
        }
        Err(Status::permission_denied(format!(
            "this node belongs to cluster \"{}\"",
            self.cluster
        )))
    }

    /// Who sends a message, if it is for this node and they are who they say.
    fn check_route(&self, shown: &Shown, route: Option<&pb::Route>) -> Result<NodeId, Status> {
        let route = route.ok_or_else(|| Status::invalid_argument("the route is missing"))?;
        if route.group != self.peers.group() {
            return Err(Status::not_found(format!(
                "group {} is not on this node",
                route.group
            )));
        }
        if route.to != self.peers.node_id() {
            return Err(Status::failed_precondition(format!(
                "this is node {}, not node {}",
                self.peers.node_id(),
                route.to
            )));
        }
        if let Some(shown) = shown
            && shown.node != Some(route.from)
        {
            let why = format!(
                "the certificate is of {shown}, and who shows it claims to be node {}",
                route.from
            );
            if self.complaints.should_log(why.clone()) {
                tracing::warn!(why, "a node was refused");
            }
            return Err(Status::permission_denied(why));
        }
        Ok(route.from)
    }

    fn vote_reply(
        &self,
        response: &VoteResponse<Config>,
        committed: Option<LogId>,
    ) -> Response<pb::VoteReply> {
        let reply = wire::vote_reply_out(response, committed, self.clock.now());
        Response::new(reply)
    }

    /// Notes a message of a leader on its arrival: the answer is never made if the leader dies before it.
    fn note_sender(&self, vote: &Vote) {
        if *vote >= self.vote_now() {
            self.led.record_contact();
        }
    }

    fn vote_now(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
    }

    /// Denies a vote if this node's log is empty, but the candidate's is not new: this may be a voter
    /// whose directory was emptied, and what it once acknowledged would not count in the election. A
    /// node that is new has no vote before it has caught up; only in the very first election of a
    /// cluster is everybody's log empty but for the entry that founds it.
    fn lost_its_log(&self, request: &VoteRequest<Config>) -> Option<VoteResponse<Config>> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let founding = request.last_log_id.is_none_or(|last| last.index == 0);
        if metrics.last_log_index.is_some() || founding {
            return None;
        }
        tracing::error!(
            candidate = request.vote.leader_id.voted_for,
            "this node's log is empty, so it denies its vote in a cluster that has one: if it was a voter, remove it, clear its directory, and add it again under a new id"
        );
        Some(VoteResponse::new(metrics.vote, None, false))
    }

    /// Takes a snapshot off the wire into a file of its own, which is removed unless it is whole.
    async fn receive(
        &self,
        length: u64,
        mut parts: Streaming<pb::SnapshotRequest>,
    ) -> Result<Temporary, Status> {
        let failed = |error: std::io::Error| Status::internal(error.to_string());
        let incoming = self.reader.incoming_snapshot();
        let made = run_blocking_io(move || incoming.create().map(|file| (incoming, file)));
        let (mut incoming, mut file) = made.await.map_err(failed)?;
        let mut transfer = Transfer::of(length);
        while let Some(part) = parts.message().await? {
            let data = transfer.take(part)?;
            let written = run_blocking_io(move || {
                file.write_all(&data)
                    .map_err(StorageError::io(incoming.path()))?;
                Ok((incoming, file))
            });
            (incoming, file) = written.await.map_err(failed)?;
        }
        transfer.end()?;
        let synced = run_blocking_io(move || incoming.sync(&file).map(|()| incoming));
        synced.await.map_err(failed)
    }
}

/// Notes that a leader was heard, unless it is none any more.
fn note(led: &LeaderContact, answer: &StreamAppendResult<Config>) {
    if !matches!(answer, Err(StreamAppendError::HigherVote(_))) {
        led.record_contact();
    }
}

fn malformed(error: convert::Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("Raft has stopped on this node: {error}"))
}

#[tonic::async_trait]
impl peer_server::Peer for PeerService {
    type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendReply, Status>> + Send>>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let shown = self.check_cluster(&request)?;
        let service = self.clone();
        // openraft's stream of requests has no place for an error: the first one ends it and is
        // reported after the answers to what came before.
        let refusal = Arc::new(Mutex::new(None));
        let refused = refusal.clone();
        let requests = request
            .into_inner()
            .map(move |message| {
                let message = message?;
                service.check_route(&shown, message.route.as_ref())?;
                let request = wire::append_in(message).map_err(malformed)?;
                service.note_sender(&request.vote);
                Ok(request)
            })
            .scan((), move |(), request| {
                let request = request
                    .map_err(|status: Status| *refused.lock() = Some(status))
                    .ok();
                std::future::ready(request)
            });
        let led = self.led.clone();
        let answers = self
            .raft
            .stream_append(requests)
            .map(move |answer| match answer {
                Ok(result) => {
                    note(&led, &result);
                    Ok(wire::append_reply_out(result))
                }
                Err(fatal) => Err(stopped(fatal)),
            });
        let end = futures::stream::once(async move { refusal.lock().take() })
            .filter_map(|status| std::future::ready(status.map(Err)));
        Ok(Response::new(Box::pin(answers.chain(end))))
    }

    async fn heartbeat(
        &self,
        request: Request<pb::AppendRequest>,
    ) -> Result<Response<pb::AppendReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        self.check_route(&shown, message.route.as_ref())?;
        let request = wire::append_in(message).map_err(malformed)?;
        self.note_sender(&request.vote);
        let (prev, last) = (request.prev_log_id, wire::append_last(&request));
        let response = self.raft.append_entries(request).await.map_err(stopped)?;
        let result = response.into_stream_result(prev, last);
        note(&self.led, &result);
        Ok(Response::new(wire::append_reply_out(result)))
    }

    async fn vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        self.check_route(&shown, message.route.as_ref())?;
        let request = wire::vote_request_in(&message).map_err(malformed)?;
        if let Some(denied) = self.lost_its_log(&request) {
            return Ok(self.vote_reply(&denied, None));
        }
        let (applied, before) = (self.reader.last_applied(), self.vote_now());
        let vote = request.vote;
        let response = self.raft.vote(request).await.map_err(stopped)?;
        // A vote given is synced before it is told, and with it all that was written before: a sync
        // more would double the time this answer takes out of the candidate's.
        let committed = if response.vote_granted && before != vote {
            applied
        } else {
            self.reader.sync_applied().await
        };
        Ok(self.vote_reply(&response, committed))
    }

    async fn pre_vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        let from = self.check_route(&shown, message.route.as_ref())?;
        let request = wire::vote_request_in(&message).map_err(malformed)?;
        if let Some(denied) = self.lost_its_log(&request) {
            return Ok(self.vote_reply(&denied, None));
        }
        let asked_with = request.last_log_id;
        let (response, committed) =
            tokio::join!(self.raft.pre_vote(request), self.reader.sync_applied());
        let mut response = response.map_err(stopped)?;
        // Two that campaign within half a round trip of each other would grant each other's pre-vote
        // and then split the vote. Of two with equal logs the one with the greater number goes on.
        // Denying a pre-vote is always safe, and this denial ends with our own campaign.
        let rivals = self.peers.campaigning() && self.peers.node_id() > from;
        if rivals && response.last_log_id == asked_with {
            response.vote_granted = false;
        }
        Ok(self.vote_reply(&response, committed))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        self.check_route(&shown, message.route.as_ref())?;
        let request = wire::transfer_in(&message).map_err(malformed)?;
        let response = self
            .raft
            .handle_transfer_leader(request)
            .await
            .map_err(stopped)?;
        Ok(Response::new(wire::transfer_reply_out(response)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotRequest>>,
    ) -> Result<Response<pb::SnapshotReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let mut parts = request.into_inner();
        let first = parts.message().await?.and_then(|first| first.part);
        let Some(pb::snapshot_request::Part::Start(start)) = first else {
            return Err(Status::invalid_argument("a start was expected"));
        };
        self.check_route(&shown, start.route.as_ref())?;
        let vote = convert::vote_in(start.vote.as_ref()).map_err(malformed)?;
        let header = start.header.clone().unwrap_or_default();
        if header.group != self.peers.group() {
            return Err(Status::invalid_argument(format!(
                "the snapshot is of group {}, its route names group {}",
                header.group,
                self.peers.group()
            )));
        }
        let meta = convert::snapshot_in(header).map_err(malformed)?;

        let incoming = self.receive(start.length, parts).await?;
        let file = run_blocking_io(move || SnapshotFile::open_temporary(incoming))
            .await
            .map_err(|error| Status::data_loss(error.to_string()))?;
        if Some(file.header()) != start.header.as_ref() {
            return Err(Status::data_loss("the file covers something else"));
        }
        // Checked whole before Raft hears of it: Raft would take a failing install for a broken
        // disk and stop this node.
        let checked = file.clone();
        run_blocking_io(move || checked.read(|_| Ok(())))
            .await
            .map_err(|error| Status::data_loss(error.to_string()))?;
        let snapshot = openraft::Snapshot {
            meta,
            snapshot: file,
        };
        let response = self
            .raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(stopped)?;
        Ok(Response::new(pb::SnapshotReply {
            vote: Some(convert::vote_out(&response.vote)),
        }))
    }

    async fn forward(
        &self,
        request: Request<pb::ForwardRequest>,
    ) -> Result<Response<pb::ForwardReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        let from = self.check_route(&shown, message.route.as_ref())?;
        let reply = self
            .handler
            .forward(self.peers.group(), from, message.command)
            .await?;
        Ok(Response::new(pb::ForwardReply { reply }))
    }

    type ForwardManyStream = Pin<Box<dyn Stream<Item = Result<pb::ForwardAnswer, Status>> + Send>>;

    async fn forward_many(
        &self,
        request: Request<Streaming<pb::ForwardPart>>,
    ) -> Result<Response<Self::ForwardManyStream>, Status> {
        let shown = self.check_cluster(&request)?;
        let service = self.clone();
        let answers = request.into_inner().map(move |part| {
            let (service, shown) = (service.clone(), shown.clone());
            async move {
                let part = part?;
                let from = service.check_route(&shown, part.route.as_ref())?;
                let (group, handler) = (service.peers.group(), &service.handler);
                let done = handler.forward(group, from, part.command).await;
                Ok(pb::ForwardAnswer {
                    number: part.number,
                    outcome: Some(match done {
                        Ok(reply) => Outcome::Reply(reply),
                        Err(status) => Outcome::Refusal(wire::refusal_out(&status)),
                    }),
                })
            }
        });
        let answers = answers.buffer_unordered(FORWARDED_MAX);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Result<Response<pb::ReadIndexReply>, Status> {
        let shown = self.check_cluster(&request)?;
        let message = request.into_inner();
        let from = self.check_route(&shown, message.route.as_ref())?;
        let index = self.handler.read_index(self.peers.group(), from).await?;
        Ok(Response::new(pb::ReadIndexReply { index }))
    }

    async fn ping(
        &self,
        request: Request<pb::PingRequest>,
    ) -> Result<Response<pb::PingReply>, Status> {
        let shown = self.check_cluster(&request)?;
        self.check_route(&shown, request.into_inner().route.as_ref())?;
        let last_log = self.raft.metrics().borrow_watched().last_log_index;
        let ago = self.led.last_contact().map(|at| at.elapsed().as_millis());
        Ok(Response::new(pb::PingReply {
            supported_feature_level: self.supported_feature_level,
            last_log: last_log.unwrap_or(0),
            led_ms_ago: ago.and_then(|ago| ago.try_into().ok()),
            round_trips: self.peers.usual_round_trips(),
            forwards_many: true,
            clock_ms: self.clock.now(),
        }))
    }
}
