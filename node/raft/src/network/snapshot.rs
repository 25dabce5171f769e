//! Sends a snapshot, after the archive files that the receiver lacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt};
use meridian_proto::peer::v1 as pb;
use meridian_storage::snapshot::SnapshotFile;
use openraft::errors::Unreachable;
use openraft::network::RPCTypes;
use prost::Message as _;
use tonic::Code;

use super::{Peer, RpcError, malformed};
use crate::convert;
use crate::state_machine::run_blocking_io;
use crate::types::Vote;

/// Bytes of a snapshot in one message.
const CHUNK_BYTES: usize = 256 << 10;
const ACTION: RPCTypes = RPCTypes::InstallSnapshot;

impl Peer {
    /// Sends `snapshot` and returns the receiver's vote. Fails after `limit` without progress.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotFile,
        limit: Duration,
    ) -> Result<Vote, RpcError> {
        self.peers.set_transfer_bytes(self.target, 0);
        for digest in self.find_missing_files(&snapshot, limit).await? {
            let (reader, name) = (self.reader.clone(), digest.clone());
            let opened = run_blocking_io(move || reader.archive().open_file(&name)).await;
            let file = opened.map_err(|error| {
                tracing::error!(%error, "an archive file cannot be read for sending");
                Unreachable::new(&error)
            })?;
            self.send_file(vote, file, digest, limit).await?;
        }
        let reply = self.send_file(vote, snapshot, Vec::new(), limit).await?;
        convert::decode_vote(reply.vote.as_ref()).map_err(malformed)
    }

    async fn find_missing_files(
        &self,
        snapshot: &SnapshotFile,
        limit: Duration,
    ) -> Result<Vec<Vec<u8>>, RpcError> {
        let files = &snapshot.header().archive;
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let request = self.peers.request(pb::FindMissingFilesRequest {
            route: self.peers.route(self.target),
            digests: files.iter().map(|file| file.digest.clone()).collect(),
        });
        let mut client = self.bulk_client()?;
        let reply = self.call_with_timeout(ACTION, limit, client.find_missing_files(request));
        Ok(reply.await?.digests)
    }

    async fn send_file(
        &self,
        vote: Vote,
        file: SnapshotFile,
        archive_digest: Vec<u8>,
        limit: Duration,
    ) -> Result<pb::SnapshotReply, RpcError> {
        let start = pb::SnapshotStart {
            route: self.peers.route(self.target),
            vote: Some(convert::encode_vote(&vote)),
            header: Some(file.header().clone()),
            length: file.length(),
            archive_digest,
        };
        let path = file.path().to_owned();
        let digest = start.archive_digest.clone();
        let progress = Arc::new(AtomicU64::new(0));
        let peers = self.peers.clone();
        let target = self.target;
        let parts = snapshot_parts(start, file, progress.clone()).inspect(move |part| {
            let bytes = peers.transfer_bytes(target) + part.encoded_len() as u64;
            peers.set_transfer_bytes(target, bytes);
        });
        let mut client = self.bulk_client()?;
        let mut call = std::pin::pin!(client.snapshot(self.peers.request(parts)));
        // A large file may take long, so time out only without progress.
        let mut seen = 0;
        loop {
            match tokio::time::timeout(limit, &mut call).await {
                Ok(Ok(reply)) => return Ok(reply.into_inner()),
                Ok(Err(status)) => {
                    if status.code() == Code::DataLoss {
                        tracing::warn!(node = self.target, ?path, "a sent file arrived damaged");
                        self.reader.archive().damage().suspect_file(&digest);
                    }
                    return Err(self.unreachable_error(ACTION, &status));
                }
                Err(_) => {
                    let now = progress.load(Ordering::Relaxed);
                    if std::mem::replace(&mut seen, now) == now {
                        return Err(self.timeout_error(ACTION, limit).into());
                    }
                }
            }
        }
    }
}

/// Returns the message stream of a snapshot. A read error ends it early, and the receiver rejects
/// the truncated snapshot.
fn snapshot_parts(
    start: pb::SnapshotStart,
    file: SnapshotFile,
    progress: Arc<AtomicU64>,
) -> impl Stream<Item = pb::SnapshotRequest> + Send + 'static {
    use pb::snapshot_request::Part;
    let chunks = futures::stream::unfold(0, move |offset| {
        let (file, progress) = (file.clone(), progress.clone());
        async move {
            if offset >= file.length() {
                return None;
            }
            let read = meridian_runtime::blocking::spawn_blocking(move || {
                file.read_at(offset, CHUNK_BYTES)
            })
            .await;
            let data = match read {
                Ok(Ok(data)) => data,
                Ok(Err(error)) => {
                    tracing::error!(%error, "a snapshot cannot be read for sending");
                    return None;
                }
                Err(_) => return None,
            };
            let next = offset + data.len() as u64;
            progress.store(next, Ordering::Relaxed);
            let crc32c = crc32c::crc32c(&data);
            let chunk = pb::SnapshotChunk {
                offset,
                data,
                crc32c,
            };
            Some((Part::Chunk(chunk), next))
        }
    });
    futures::stream::once(async { Part::Start(start) })
        .chain(chunks)
        .map(|part| pb::SnapshotRequest { part: Some(part) })
}
