//! Fuzzes peer messages: Raft RPCs, forwarded requests and snapshot transfers.

use std::sync::Arc;

use futures::FutureExt as _;
use meridian_engine::RULES;
use meridian_engine::driver::{Driver, ForwardHandler};
use meridian_engine::leadership::LeadershipTracker;
use meridian_engine::local_replica::LocalReplica;
use meridian_engine::replica::RoutingStateMachine;
use meridian_engine::subscriptions::Subscriptions;
use meridian_environment::env::Environment;
use meridian_proto::log::v1 as log;
use meridian_proto::peer::v1 as peer;
use meridian_proto::peer::v1::forwarded_request::Request;
use meridian_raft::chunks::SnapshotReceiver;
use meridian_raft::{PeerHandler as _, Timing, convert, wire};
use meridian_storage::MemoryStorage;
use prost::Message;
use tonic::Code;

use crate::assert_names_field;
use crate::durable::command;
use crate::source::FuzzInput;

/// Checks that decoding and encoding a message twice gives the same result both times.
fn check_round_trip<M, T>(
    data: &[u8],
    read: impl Fn(M) -> Result<T, convert::MalformedMessage>,
    write: impl Fn(T) -> M,
) where
    M: Message + Default + PartialEq,
{
    let Ok(message) = M::decode(data) else {
        return;
    };
    match read(message) {
        Ok(first) => {
            let written = write(first);
            let again =
                M::decode(&written.encode_to_vec()[..]).expect("the encoded message decodes");
            let again =
                read(again).unwrap_or_else(|e| panic!("the encoded message is malformed: {e}"));
            assert!(write(again) == written, "the message does not round-trip");
        }
        Err(error) => assert_names_field(&error.0, &error),
    }
}

/// Fuzzes votes, appends, leadership transfers, entries, memberships and snapshot headers.
pub fn raft(data: &[u8]) {
    let Some((kind, data)) = data.split_first() else {
        return;
    };
    match kind % 9 {
        0 => check_round_trip(data, wire::decode_append, |r| wire::encode_append(None, r)),
        1 => check_round_trip(
            data,
            |m: peer::AppendReply| wire::decode_append_reply(&m),
            wire::encode_append_reply,
        ),
        2 => check_round_trip(
            data,
            |m: peer::VoteRequest| wire::decode_vote_request(&m),
            |r| wire::encode_vote_request(None, &r),
        ),
        3 => check_round_trip(
            data,
            |m: peer::VoteReply| wire::decode_vote_reply(&m),
            |r| wire::encode_vote_reply(&r, 0),
        ),
        4 => check_round_trip(
            data,
            |m: peer::TransferLeaderRequest| wire::decode_transfer(&m),
            |r| wire::encode_transfer(None, &r),
        ),
        5 => check_round_trip(
            data,
            |m: peer::TransferLeaderReply| wire::decode_transfer_reply(&m),
            wire::encode_transfer_reply,
        ),
        6 => check_round_trip(data, convert::decode_entry, convert::encode_entry),
        7 => check_round_trip(
            data,
            |m: log::StoredMembership| convert::decode_stored_membership(Some(m)),
            |m| convert::encode_stored_membership(&m),
        ),
        _ => check_round_trip(data, convert::decode_snapshot_meta, |m| {
            convert::encode_snapshot_meta(1, &m)
        }),
    }
    if let Ok(refusal) = peer::ForwardError::decode(data) {
        let status = wire::decode_status(refusal);
        let again = wire::decode_status(wire::encode_status(&status));
        assert_eq!(
            (again.code(), again.message()),
            (status.code(), status.message())
        );
    }
}

thread_local! {
    /// A starting node, which decodes forwarded requests but cannot execute them yet.
    static STARTING: ForwardHandler = {
        // A driver needs a runtime for its writes. This one never writes.
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let _entered = runtime.enter();

        let delivery = Arc::new(Subscriptions::default());
        let (_, state, progress) = RoutingStateMachine::new(1, RULES, delivery.clone(), None);
        let env = Environment::with_storage(Arc::new(MemoryStorage::new()));
        let leadership = LeadershipTracker::new(false);
        let timing = Timing::derive(0, 0).expect("they fit");
        let driver = Driver::new(1, env, LocalReplica::new(state), progress, delivery, leadership, &timing);
        ForwardHandler(driver)
    };
}

/// Fuzzes forwarded requests. Malformed ones are rejected as invalid, and commands are decoded as
/// in the log.
pub fn handed(data: &[u8]) {
    let result = STARTING.with(|node| node.forward(0, 2, data.to_vec()).now_or_never());
    let result = result.expect("the future is ready");
    let refusal = result.expect_err("it belongs to no cluster yet");
    let request = peer::ForwardedRequest::decode(data)
        .ok()
        .and_then(|h| h.request);
    let expected = match request {
        Some(_) => Code::Unavailable,
        None => Code::InvalidArgument,
    };
    assert_eq!(refusal.code(), expected, "{refusal}");
    if let Some(Request::Commands(batch)) = request {
        for bytes in &batch.commands {
            command(bytes);
        }
    }
}

/// Fuzzes snapshot transfer with corrupt, reordered, duplicated, missing and unexpected chunks. The
/// snapshot arrives intact or not at all.
pub fn transfer(data: &[u8]) {
    use peer::snapshot_request::Part;
    let mut source = FuzzInput::new(data);
    let content = source.bytes(256);
    let mut pieces = Vec::new();
    let mut offset = 0;
    while offset < content.len() {
        let end = content.len().min(offset + 1 + source.below(64));
        let data = content[offset..end].to_vec();
        pieces.push(peer::SnapshotChunk {
            offset: offset as u64,
            crc32c: crc32c::crc32c(&data),
            data,
        });
        offset = end;
    }
    let mut length = content.len() as u64;
    let faults = source.below(5);
    for _ in 0..faults.min(pieces.len()) {
        let (at, to) = (source.below(pieces.len()), source.below(pieces.len()));
        match source.below(8) {
            0 => pieces.swap(at, to),
            1 => pieces.insert(to, pieces[at].clone()),
            2 => pieces[at].offset |= 1 << 40,
            3 => pieces.truncate(at + 1),
            // Resend from this chunk, as a resuming sender would.
            4 => pieces.extend_from_within(at..),
            5 => pieces[at].data[0] ^= 1,
            6 if pieces.len() > 1 => drop(pieces.remove(at)),
            _ => length = source.u64(),
        }
    }
    let mut parts: Vec<_> = pieces.into_iter().map(|c| Some(Part::Chunk(c))).collect();
    let strange = source.once_in(8);
    if strange {
        let start = source.once_in(2).then(peer::SnapshotStart::default);
        parts.insert(source.below(parts.len() + 1), start.map(Part::Start));
    }
    let mut file = Vec::new();
    let mut transfer = SnapshotReceiver::new(length);
    let taken = parts.into_iter().try_for_each(|part| {
        file.extend(transfer.accept_chunk(peer::SnapshotRequest { part })?);
        Ok(())
    });
    let received = taken.and_then(|()| transfer.finish());
    assert!(
        file.len() as u64 <= length,
        "more bytes were stored than announced"
    );
    assert!(
        content.starts_with(&file),
        "the stored bytes differ from those sent"
    );
    match received {
        Ok(()) => assert_eq!(file.len() as u64, length),
        Err(status) => {
            assert!(faults > 0 || strange, "{status}");
            let known = [Code::DataLoss, Code::InvalidArgument];
            assert!(known.contains(&status.code()), "{status}");
        }
    }
}
