//! Converts between openraft's requests and responses and the messages of `peer.proto`.

use meridian_proto::peer::v1 as pb;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};

use tonic::metadata::{AsciiMetadataKey, KeyAndValueRef, MetadataValue};
use tonic::{Code, Status};

use crate::convert::{
    MalformedMessage, decode_entry, decode_log_id, decode_log_id_opt, decode_vote, encode_entry,
    encode_log_id, encode_log_id_opt, encode_vote,
};
use crate::types::{Config, NodeId};

/// Encodes an append request.
pub fn encode_append(
    route: Option<pb::Route>,
    request: AppendEntriesRequest<Config>,
) -> pb::AppendRequest {
    pb::AppendRequest {
        route,
        vote: Some(encode_vote(&request.vote)),
        prev: encode_log_id_opt(request.prev_log_id.as_ref()),
        entries: request.entries.into_iter().map(encode_entry).collect(),
        commit: encode_log_id_opt(request.leader_commit.as_ref()),
    }
}

/// Decodes an append request.
///
/// # Errors
/// [`MalformedMessage`], also if the entries do not follow `prev` without a gap.
pub fn decode_append(
    message: pb::AppendRequest,
) -> Result<AppendEntriesRequest<Config>, MalformedMessage> {
    let request = AppendEntriesRequest {
        vote: decode_vote(message.vote.as_ref())?,
        prev_log_id: decode_log_id_opt(message.prev.as_ref()),
        entries: message
            .entries
            .into_iter()
            .map(decode_entry)
            .collect::<Result<_, _>>()?,
        leader_commit: decode_log_id_opt(message.commit.as_ref()),
    };

    check_contiguous(&request)?;
    Ok(request)
}

/// Rejects entries that would leave a gap in the log, which openraft stores and acknowledges.
///
/// A leader's outdated stream sends them after a purge. The error ends that stream.
fn check_contiguous(request: &AppendEntriesRequest<Config>) -> Result<(), MalformedMessage> {
    let mut previous = request.prev_log_id.map(|id| id.index);
    for entry in &request.entries {
        let index = entry.log_id.index;
        if index.checked_sub(1) != previous {
            return Err(MalformedMessage(format!("entry {index} follows a gap")));
        }
        previous = Some(index);
    }
    Ok(())
}

/// Encodes an append response.
pub fn encode_append_reply(result: AppendResult<Config>) -> pb::AppendReply {
    use pb::append_reply::Outcome;

    let mut reply = pb::AppendReply::default();
    reply.outcome = Some(match result {
        Ok(matched) => Outcome::Matched(pb::Matched {
            log_id: encode_log_id_opt(matched.as_ref()),
        }),
        Err(AppendError::Conflict { log_id, hint }) => {
            reply.hint = hint.map(|hint| pb::ConflictHint {
                log_ids: hint.log_ids.iter().map(encode_log_id).collect(),
            });
            Outcome::Conflict(encode_log_id(&log_id))
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(encode_vote(&vote)),
    });
    reply
}

/// Decodes an append response.
///
/// # Errors
/// [`MalformedMessage`].
pub fn decode_append_reply(
    message: &pb::AppendReply,
) -> Result<AppendResult<Config>, MalformedMessage> {
    use pb::append_reply::Outcome;

    Ok(match &message.outcome {
        Some(Outcome::Matched(matched)) => Ok(decode_log_id_opt(matched.log_id.as_ref())),
        Some(Outcome::Conflict(id)) => Err(AppendError::Conflict {
            log_id: decode_log_id(id),
            hint: message.hint.as_ref().map(decode_hint),
        }),
        Some(Outcome::HigherVote(vote)) => Err(AppendError::HigherVote(decode_vote(Some(vote))?)),
        None => {
            return Err(MalformedMessage(
                "the outcome of an append is missing".to_owned(),
            ));
        }
    })
}

fn decode_hint(hint: &pb::ConflictHint) -> ConflictHint<Config> {
    ConflictHint::new(hint.log_ids.iter().map(decode_log_id).collect())
}

/// Prefix of the metadata keys that are forwarded with a status.
const METADATA_PREFIX: &str = "meridian-";

/// Encodes the code, message and Meridian metadata of a status.
pub fn encode_status(status: &Status) -> pb::ForwardError {
    let marks = status.metadata().iter().filter_map(|pair| match pair {
        KeyAndValueRef::Ascii(key, value) if key.as_str().starts_with(METADATA_PREFIX) => {
            Some((key.as_str().to_owned(), value.to_str().ok()?.to_owned()))
        }
        _ => None,
    });
    pb::ForwardError {
        code: status.code() as i32,
        message: status.message().to_owned(),
        metadata: marks.collect(),
    }
}

/// Decodes a status, skipping invalid metadata.
pub fn decode_status(refusal: pb::ForwardError) -> Status {
    let mut status = Status::new(Code::from_i32(refusal.code), refusal.message);
    for (key, value) in refusal.metadata {
        if let (Ok(key), Ok(value)) = (key.parse::<AsciiMetadataKey>(), value.parse()) {
            status.metadata_mut().insert(key, value);
        }
    }
    status
}

/// Marks the rejection of a removed member.
const REMOVED_HEADER: &str = "meridian-removed";

/// Encodes the rejection of the removed member `id`. A node of any release treats this code as a
/// lost leader, and so sends its clients to another node.
pub(crate) fn encode_removal(id: NodeId) -> Status {
    let mut status = Status::unauthenticated(format!("node {id} was removed from this cluster"));
    let mark = MetadataValue::from_static("1");
    status.metadata_mut().insert(REMOVED_HEADER, mark);
    status
}

/// Returns true if a peer has rejected this node because it was removed.
pub(crate) fn is_removal(status: &Status) -> bool {
    status.metadata().contains_key(REMOVED_HEADER)
}

/// Encodes a vote request.
pub fn encode_vote_request(
    route: Option<pb::Route>,
    request: &VoteRequest<Config>,
) -> pb::VoteRequest {
    pb::VoteRequest {
        route,
        vote: Some(encode_vote(&request.vote)),
        last_log_id: encode_log_id_opt(request.last_log_id.as_ref()),
        leadership_transfer: false,
        transfer_from: request.leadership_transfer_from.as_ref().map(encode_vote),
    }
}

/// Decodes a vote request.
///
/// # Errors
/// [`MalformedMessage`].
pub fn decode_vote_request(
    message: &pb::VoteRequest,
) -> Result<VoteRequest<Config>, MalformedMessage> {
    let mut request = VoteRequest::new(
        decode_vote(message.vote.as_ref())?,
        decode_log_id_opt(message.last_log_id.as_ref()),
    );
    if let Some(leader) = &message.transfer_from {
        request.leadership_transfer_from = Some(decode_vote(Some(leader))?);
    }
    Ok(request)
}

/// Encodes a vote response. `clock_ms` is this node's wall-clock time.
pub fn encode_vote_reply(response: &VoteResponse<Config>, clock_ms: i64) -> pb::VoteReply {
    pb::VoteReply {
        vote: Some(encode_vote(&response.vote)),
        granted: response.vote_granted,
        last_log_id: encode_log_id_opt(response.last_log_id.as_ref()),
        committed: None,
        clock_ms,
    }
}

/// Decodes a vote response.
///
/// # Errors
/// [`MalformedMessage`].
pub fn decode_vote_reply(
    message: &pb::VoteReply,
) -> Result<VoteResponse<Config>, MalformedMessage> {
    Ok(VoteResponse::new(
        decode_vote(message.vote.as_ref())?,
        decode_log_id_opt(message.last_log_id.as_ref()),
        message.granted,
    ))
}

/// Encodes a leadership transfer request.
pub fn encode_transfer(
    route: Option<pb::Route>,
    request: &TransferLeaderRequest<Config>,
) -> pb::TransferLeaderRequest {
    pb::TransferLeaderRequest {
        route,
        from_leader: Some(encode_vote(request.from_leader())),
        to_node_id: *request.to_node_id(),
        last_log_id: encode_log_id_opt(request.last_log_id()),
    }
}

/// Decodes a leadership transfer request.
///
/// # Errors
/// [`MalformedMessage`].
pub fn decode_transfer(
    message: &pb::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<Config>, MalformedMessage> {
    Ok(TransferLeaderRequest::new(
        decode_vote(message.from_leader.as_ref())?,
        message.to_node_id,
        decode_log_id_opt(message.last_log_id.as_ref()),
    ))
}

/// Encodes a leadership transfer response.
pub fn encode_transfer_reply(response: TransferLeaderResponse<Config>) -> pb::TransferLeaderReply {
    use pb::transfer_leader_reply::{NotFlushed, Rejection, VoteChanged};
    pb::TransferLeaderReply {
        rejection: response.err().map(|error| match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                Rejection::VoteChanged(VoteChanged {
                    expected: Some(encode_vote(&expected)),
                    actual: Some(encode_vote(&actual)),
                })
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                Rejection::NotFlushed(NotFlushed {
                    expected: encode_log_id_opt(expected.as_ref()),
                    actual: encode_log_id_opt(actual.as_ref()),
                })
            }
        }),
    }
}

/// Decodes a leadership transfer response.
///
/// # Errors
/// [`MalformedMessage`].
pub fn decode_transfer_reply(
    message: &pb::TransferLeaderReply,
) -> Result<TransferLeaderResponse<Config>, MalformedMessage> {
    use pb::transfer_leader_reply::Rejection;
    Ok(match &message.rejection {
        None => Ok(()),
        Some(Rejection::VoteChanged(changed)) => Err(TransferLeaderError::VoteChanged {
            expected: decode_vote(changed.expected.as_ref())?,
            actual: decode_vote(changed.actual.as_ref())?,
        }),
        Some(Rejection::NotFlushed(not)) => Err(TransferLeaderError::LogNotFlushed {
            expected: decode_log_id_opt(not.expected.as_ref()),
            actual: decode_log_id_opt(not.actual.as_ref()),
        }),
    })
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::types::{Entry, LogId, Vote};

    #[test]
    fn an_append_with_a_gap_is_malformed() {
        let id = |index| LogId::new(1.into(), index);
        for (prev, indexes, is_valid) in [
            (Some(123), vec![124, 125], true),
            (Some(123), vec![], true),
            (None, vec![0, 1], true),
            (Some(123), vec![139, 140], false),
            (Some(123), vec![124, 126], false),
            (Some(123), vec![123], false),
            (None, vec![139], false),
        ] {
            let entries = indexes
                .iter()
                .map(|index| Entry::new(id(*index), EntryPayload::Blank));
            let request = AppendEntriesRequest {
                vote: Vote::new_committed(1, 1),
                prev_log_id: prev.map(id),
                entries: entries.collect(),
                leader_commit: None,
            };
            let decoded = decode_append(encode_append(None, request));
            assert_eq!(decoded.is_ok(), is_valid, "{prev:?} {indexes:?}");
        }
    }

    #[test]
    fn conflict_keeps_its_hint() {
        let id = |index| LogId::new(1.into(), index);
        // An empty hint means an empty log. 0.1 sends no hint.
        for log_ids in [Some(vec![id(3), id(7)]), Some(vec![]), None] {
            let conflict = Err(AppendError::Conflict {
                log_id: id(9),
                hint: log_ids.map(ConflictHint::new),
            });
            let decoded = decode_append_reply(&encode_append_reply(conflict.clone()));
            assert_eq!(decoded.unwrap(), conflict);
        }
    }

    #[test]
    fn status_round_trips_with_only_meridian_metadata() {
        let mut status = Status::failed_precondition("another leads");
        let marks = [("meridian-leader", "3"), ("other", "x")];
        for (key, value) in marks {
            let value = value.parse().expect("a value");
            status.metadata_mut().insert(key, value);
        }
        let back = decode_status(encode_status(&status));
        assert_eq!(
            (back.code(), back.message()),
            (Code::FailedPrecondition, "another leads")
        );
        let mark = |key| back.metadata().get(key).and_then(|v| v.to_str().ok());
        assert_eq!((mark("meridian-leader"), mark("other")), (Some("3"), None));
        let strange = pb::ForwardError {
            code: 999,
            message: String::new(),
            metadata: [("meridian-\n".to_owned(), "\n".to_owned())].into(),
        };
        assert_eq!(decode_status(strange).code(), Code::Unknown);
    }
}
