//! Streams a backup to a client.

use std::sync::Arc;

use meridian_proto::livechat::v1::*;
use meridian_proto::time::to_timestamp;
use meridian_runtime::blocking::spawn_blocking;
use tokio::sync::Mutex;
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::base::status::{StatusReason, replay_status, status_with_reason};
use crate::engine::driver::Driver;
use crate::ops::backup::{Backup, create_backup};
use crate::ops::replay::ReplayPoint;

/// Bytes in one message.
const PART_BYTES: usize = 256 << 10;

type BackupSender = Sender<Result<BackupResponse, Status>>;

/// Creates a backup, which may be slow, and streams it header first at the client's pace.
pub(super) fn stream_backup(
    lock: Arc<Mutex<()>>,
    driver: Arc<Driver>,
    moment: Option<ReplayPoint>,
) -> ReceiverStream<Result<BackupResponse, Status>> {
    let (send, receive) = mpsc::channel(4);
    tokio::spawn(async move {
        let sent = match create_backup(&driver, moment, lock.lock_owned().await).await {
            Ok(backup) => {
                let has_erased_chats = driver.state().meta().archive.erased_chats > 0;
                let sent = send_all(Arc::new(backup), has_erased_chats, &send).await;
                sent.map_err(|error| status_with_reason(StatusReason::Internal, error))
            }
            Err(error) => Err(replay_status(&error)),
        };
        if let Err(status) = sent {
            // The client may have disconnected.
            let _ = send.send(Err(status)).await;
        }
    });
    ReceiverStream::new(receive)
}

async fn send_all(
    backup: Arc<Backup>,
    has_erased_chats: bool,
    send: &BackupSender,
) -> Result<(), String> {
    let part = |part| BackupResponse { part: Some(part) };
    let read = backup.clone();
    let crc = spawn_blocking(move || crc_of(&read)).await;
    let crc32c = crc.map_err(|e| e.to_string())??;
    let source = backup.metadata();
    let head = BackupHead {
        cluster_id: source.cluster_id,
        cluster_uuid: source.cluster_uuid,
        node_id: source.node_id,
        log_index: backup.index(),
        state_at: to_timestamp(source.at_ms),
        state_hash: source.state_hash,
        bytes: backup.length(),
        crc32c,
        has_erased_chats,
    };
    let mut next = part(backup_response::Part::Head(head));
    let mut at = 0;
    while send.send(Ok(next)).await.is_ok() && at < backup.length() {
        let read = backup.clone();
        let bytes = spawn_blocking(move || read.read_at(at, PART_BYTES)).await;
        let bytes = bytes.map_err(|e| e.to_string())??;
        at += bytes.len() as u64;
        next = part(backup_response::Part::Data(bytes));
    }
    Ok(())
}

fn crc_of(backup: &Backup) -> Result<u32, String> {
    let (mut crc, mut at) = (0, 0);
    while at < backup.length() {
        let bytes = backup.read_at(at, PART_BYTES)?;
        at += bytes.len() as u64;
        crc = crc32c::crc32c_append(crc, &bytes);
    }
    Ok(crc)
}
