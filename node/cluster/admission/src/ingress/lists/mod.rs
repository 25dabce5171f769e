//! Enforces the bounds on the lists and maps of requests, before they are decoded.
//!
//! An empty entry takes two bytes on the wire, and may take hundreds in memory or in a response.
//! Every call passes [`limit_lists`] as protobuf, whatever its protocol. JSON must be built before
//! it becomes protobuf, so [`check_json_lists`] first counts its text by the same rules.

mod json;
mod rules;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http_body::Frame;
use prost::bytes::{Bytes, BytesMut};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

pub use self::json::check_json_lists;
use self::rules::{EntryCounter, FieldRule, METHODS, MethodRules};
use super::receive::PREFIX_BYTES;

/// Counts the entries of an encoded message. `lengths` has those of its lists so far.
fn check_message<'a>(
    rules: &'a [FieldRule],
    mut message: &[u8],
    lengths: &mut BTreeMap<&'a str, usize>,
    counter: &mut EntryCounter,
) -> Result<(), Status> {
    while !message.is_empty() {
        // The decoder builds a field that overruns its message before it notices, so malformed
        // input must stop here. It gets the decoder's code.
        let (number, content) = read_field(&mut message)
            .ok_or_else(|| Status::internal("failed to decode Protobuf message"))?;
        let Some(rule) = rules.iter().find(|rule| rule.number == number) else {
            continue;
        };
        if !rule.is_repeated {
            // A decoder joins the lists of a message that occurs twice.
            check_message(&rule.children, content, lengths, counter)?;
            continue;
        }

        let length = lengths.entry(&rule.path).or_default();
        counter.add_entries(rule, length, count_entries(rule, content))?;

        if !rule.children.is_empty() {
            counter.positions.push(*length - 1);
            check_message(&rule.children, content, &mut BTreeMap::new(), counter)?;
            counter.positions.pop();
        }
    }
    Ok(())
}

/// Counts the entries in one occurrence of a field. A packed one holds many varints.
fn count_entries(rule: &FieldRule, content: &[u8]) -> usize {
    if !rule.is_packed {
        return 1;
    }

    let last_bytes = content.iter().filter(|byte| **byte < 0x80);
    last_bytes.count().max(1)
}

/// Takes the next field. Returns its number, and its content if that has a length prefix.
fn read_field<'a>(message: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, wire_type) = decode_key(message).ok()?;
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, number, message, DecodeContext::default()).ok()?;
        return Some((number, &[]));
    }

    let length = usize::try_from(decode_varint(message).ok()?).ok()?;
    Some((number, message.split_off(..length)?))
}

/// Makes the body of a gRPC request fail at a message with too many entries in a list.
pub fn limit_lists(request: Request<Body>) -> Request<Body> {
    let Some(rules) = METHODS.get(request.uri().path()) else {
        return request;
    };

    request.map(|body| {
        Body::new(CheckedBody {
            body,
            rules,
            received: BytesMut::new(),
        })
    })
}

/// A request body that yields only checked messages.
struct CheckedBody {
    body: Body,
    rules: &'static MethodRules,
    received: BytesMut,
}

impl CheckedBody {
    /// Takes the next message with its prefix. Returns `None` until it has arrived.
    fn take_message(&mut self) -> Option<Result<Bytes, Status>> {
        let [_, length @ ..] = *self.received.first_chunk::<PREFIX_BYTES>()?;
        let length = u32::from_be_bytes(length) as usize;
        if length > self.rules.bytes_max {
            // The service rejects the message by its prefix.
            return Some(Ok(std::mem::take(&mut self.received).freeze()));
        }

        let message = self.received.get(PREFIX_BYTES..PREFIX_BYTES + length)?;
        let (lengths, counter) = (&mut BTreeMap::new(), &mut EntryCounter::default());
        if let Err(status) = check_message(&self.rules.fields, message, lengths, counter) {
            return Some(Err(status));
        }

        // A fresh buffer keeps an idle stream from holding the memory of its last message.
        let rest = BytesMut::from(&self.received[PREFIX_BYTES + length..]);
        self.received.truncate(PREFIX_BYTES + length);
        Some(Ok(std::mem::replace(&mut self.received, rest).freeze()))
    }
}

impl http_body::Body for CheckedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(message) = self.take_message() {
                return Poll::Ready(Some(message.map(Frame::data)));
            }

            match ready!(Pin::new(&mut self.body).poll_frame(cx)).transpose()? {
                Some(frame) => {
                    let data = frame.into_data().unwrap_or_default();
                    self.received.extend_from_slice(&data);
                }
                None if self.received.is_empty() => return Poll::Ready(None),
                // The service reports the truncated message.
                None => {
                    let rest = std::mem::take(&mut self.received).freeze();
                    return Poll::Ready(Some(Ok(Frame::data(rest))));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use meridian_proto::livechat::v1::{
        EstimateWaitRequest, ReviewChatRequest, StartChatRequest, UpdateContactRequest,
    };
    use prost::Message as _;

    use super::rules::ENTRIES_MAX;
    use super::*;

    const APPLY: &str = "/livechat.v1.AdminService/ApplyConfiguration";
    const ESTIMATE_WAIT: &str = "/livechat.v1.VisitorService/EstimateWait";

    fn list_unbounded(rules: &[FieldRule]) -> Vec<String> {
        let mut names = Vec::new();
        for rule in rules {
            // `count_entries` cannot count packed numbers of a fixed width.
            let field = &rule.setting.field;
            let is_varint = matches!(
                field.field_descriptor_proto().r#type().as_str_name(),
                "TYPE_ENUM" | "TYPE_UINT32"
            );
            // The check of JSON does not look into the values of a map.
            let is_flat = !field.is_map() || rule.children.is_empty();
            let is_countable = is_flat && (!field.is_packed() || is_varint);
            // The bounds of the configuration are stored, so a call cannot tighten them.
            let is_bounded = field.parent_file().name().ends_with("/config.proto")
                || rule
                    .setting
                    .entries
                    .is_some_and(|(_, max)| max as usize <= ENTRIES_MAX);
            if rule.is_repeated && !(is_bounded && is_countable) {
                names.push(field.full_name().to_owned());
            }
            names.extend(list_unbounded(&rule.children));
        }
        names
    }

    fn encode_estimate(languages: usize) -> Vec<u8> {
        let chat = StartChatRequest {
            languages: vec![String::new(); languages],
            priority: 1,
            ..Default::default()
        };
        let request = EstimateWaitRequest {
            chat: Some(chat),
            ..Default::default()
        };
        request.encode_to_vec()
    }

    /// Sends a message twice, in small pieces, and checks that it arrives unchanged.
    async fn pass_message(path: &str, message: Vec<u8>) -> Result<(), String> {
        let length = (message.len() as u32).to_be_bytes();
        let sent = [&[0][..], &length, &message].concat().repeat(2);
        let pieces: Vec<Result<_, Status>> = sent.chunks(7).map(|p| Ok(p.to_vec())).collect();
        let body = Body::new(axum::body::Body::from_stream(futures::stream::iter(pieces)));
        let request = Request::post(path).body(body).unwrap();

        let checked = axum::body::Body::new(limit_lists(request).into_body());
        let received = axum::body::to_bytes(checked, usize::MAX).await;
        let received = received.map_err(|e| Status::from_error(e.into()).message().to_owned())?;
        assert_eq!(received, sent);
        Ok(())
    }

    #[test]
    fn every_list_and_map_of_a_request_has_a_bound() {
        // The core bounds the changes of a configuration.
        let methods = METHODS.iter().filter(|(path, _)| *path != APPLY);
        let unbounded = methods.flat_map(|(_, method)| list_unbounded(&method.fields));
        let unbounded: Vec<_> = unbounded.collect();

        assert!(METHODS.contains_key(ESTIMATE_WAIT));
        assert!(
            unbounded.is_empty(),
            "give {unbounded:?} a `repeated.max_items` or `map.max_pairs` of at most 1000"
        );
    }

    #[tokio::test]
    async fn rejects_a_long_list_even_in_parts() {
        let too_long = Err("chat.languages: has too many entries; give at most 64".to_owned());
        let in_parts = encode_estimate(40).repeat(2);

        assert_eq!(
            pass_message(ESTIMATE_WAIT, encode_estimate(64)).await,
            Ok(())
        );
        assert_eq!(
            pass_message(ESTIMATE_WAIT, encode_estimate(65)).await,
            too_long
        );
        assert_eq!(pass_message(ESTIMATE_WAIT, in_parts).await, too_long);
    }

    #[tokio::test]
    async fn counts_the_entries_of_a_packed_list() {
        let path = "/livechat.v1.QualityService/ReviewChat";

        for (count, is_allowed) in [(20, true), (21, false)] {
            let request = ReviewChatRequest {
                grades: vec![300; count],
                ..Default::default()
            };
            let passed = pass_message(path, request.encode_to_vec()).await;
            assert_eq!(passed.is_ok(), is_allowed, "{count}: {passed:?}");
        }
    }

    #[tokio::test]
    async fn rejects_a_large_map() {
        let request = UpdateContactRequest {
            set_attributes: (0..33).map(|n| (n.to_string(), String::new())).collect(),
            ..Default::default()
        };

        let path = "/livechat.v1.ContactService/UpdateContact";
        let problem = pass_message(path, request.encode_to_vec()).await;
        assert!(problem.unwrap_err().starts_with("set_attributes: "));
    }
}
