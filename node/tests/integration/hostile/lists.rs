//! Overfills each list of each request in the schema, in each protocol.

use meridian_rpc::protocol::request_bytes_max;
use meridian_schema::descriptor_pool;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use serde_json::{Value, json};

use super::*;
use crate::cluster::start_single_node;

const APPLY: &str = "/livechat.v1.AdminService/ApplyConfiguration";
/// A request of this size has more entries than any list allows.
const OVERFULL_BYTES: usize = 640 << 10;
/// A list that is nested in an object is overfull at this size already.
const NESTED_OVERFULL_BYTES: usize = 32 << 10;
/// Room for the messages around a list.
const ENVELOPE_BYTES: usize = 256;
const PEAK_KIB_MAX: u64 = 512 << 10;

/// The fields from a request down to one of its lists.
type ListPath = Vec<FieldDescriptor>;

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Grpc,
    GrpcWeb,
    Json,
}

fn find_lists(message: &MessageDescriptor) -> Vec<ListPath> {
    let mut lists = Vec::new();
    for field in message.fields() {
        if field.is_list() || field.is_map() {
            lists.push(vec![field.clone()]);
        }
        if let Kind::Message(inner) = field.kind() {
            let nested = find_lists(&inner).into_iter();
            lists.extend(nested.map(|rest| [vec![field.clone()], rest].concat()));
        }
    }
    lists
}

fn encode_field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut field);
    encode_varint(content.len() as u64, &mut field);
    field.extend_from_slice(content);
    field
}

/// Returns a message whose list has about `bytes` of the smallest entries.
fn fill_protobuf(path: &[FieldDescriptor], bytes: usize) -> Vec<u8> {
    let (list, outer) = path.split_last().unwrap();
    let entries = if list.is_packed() {
        encode_field(list.number(), &vec![0; bytes])
    } else {
        let entry = encode_field(list.number(), &[]);
        entry.repeat(bytes / entry.len())
    };

    let wrap = |inner: Vec<u8>, field: &FieldDescriptor| encode_field(field.number(), &inner);
    outer.iter().rev().fold(entries, wrap)
}

/// Returns JSON whose list has about `bytes` of the smallest entries.
fn fill_json(path: &[FieldDescriptor], bytes: usize) -> String {
    let (list, outer) = path.split_last().unwrap();
    let (open, entry, close) = match list.kind() {
        _ if list.is_map() => ('{', r#""":"""#, '}'),
        Kind::Message(_) => ('[', "{}", ']'),
        Kind::String | Kind::Bytes => ('[', r#""""#, ']'),
        _ => ('[', "0", ']'),
    };
    let entries = format!("{entry},").repeat(bytes / (entry.len() + 1));
    let innermost = format!(
        r#"{{"{}":{open}{entries}{entry}{close}}}"#,
        list.json_name()
    );

    // JSON may also name a field as the proto does.
    let wrap = |inner: String, field: &FieldDescriptor| match field.is_list() {
        true => format!(r#"{{"{}":[{inner}]}}"#, field.name()),
        false => format!(r#"{{"{}":{inner}}}"#, field.name()),
    };
    outer.iter().rev().fold(innermost, wrap)
}

/// Sends an encoded request, and returns the text of its error. It is empty after a success.
async fn send_request(node: &Process, protocol: Protocol, path: &str, message: &[u8]) -> String {
    let prefix = [&[0][..], &(message.len() as u32).to_be_bytes()].concat();
    let (content_type, prefix) = match protocol {
        Protocol::Grpc => ("application/grpc", prefix),
        Protocol::GrpcWeb => ("application/grpc-web+proto", prefix),
        Protocol::Json => ("application/json", Vec::new()),
    };
    let request = Request::post(format!("http://{}{path}", node.listen));
    let request = request.header("content-type", content_type).body(());
    let mut client = connect_h2(1, node.listen).await.ready().await.unwrap();
    let (response, mut stream) = client.send_request(request.unwrap(), false).unwrap();
    let sent = [&prefix[..], message].concat();
    stream.send_data(sent.into(), true).unwrap();

    let response = timeout(TIMEOUT, response).await.unwrap().unwrap();
    let (head, mut body) = response.into_parts();
    let mut received = Vec::new();
    while let Some(data) = timeout(TIMEOUT, body.data()).await.unwrap() {
        let data = data.unwrap();
        body.flow_control().release_capacity(data.len()).unwrap();
        received.extend_from_slice(&data);
    }

    if let Ok(json) = serde_json::from_slice::<Value>(&received) {
        return json["message"].as_str().unwrap_or_default().to_owned();
    }
    let headers = body.trailers().await.unwrap().unwrap_or(head.headers);
    let status = Status::from_header_map(&headers).expect("a status");
    status.message().to_owned()
}

/// Overfills a list in each protocol, and returns the longest time until a rejection.
async fn overfill_list(
    node: &Process,
    method: &MethodDescriptor,
    list: &[FieldDescriptor],
    bytes: usize,
) -> Duration {
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let expected = format!("{}: has too many entries", list.last().unwrap().name());
    let mut slowest = Duration::ZERO;

    for protocol in [Protocol::Grpc, Protocol::GrpcWeb, Protocol::Json] {
        let message = match protocol {
            Protocol::Grpc => fill_protobuf(list, bytes),
            _ if method.is_client_streaming() => continue,
            Protocol::GrpcWeb => fill_protobuf(list, bytes),
            Protocol::Json => fill_json(list, bytes).into_bytes(),
        };

        let began = Instant::now();
        let error = send_request(node, protocol, &path, &message).await;
        slowest = slowest.max(began.elapsed());

        let case = format!("{protocol:?} {path}, {expected}");
        assert!(error.contains(&expected), "{case}, but: {error}");
        let peak = node.peak_memory_kib();
        assert!(peak < PEAK_KIB_MAX, "{case}, but after {peak} KiB");
    }
    slowest
}

/// Overfills every list. The first `largest` lists of each method get its largest request.
async fn overfill_all_lists(largest: usize) {
    let dir = tempfile::tempdir().unwrap();
    let node = start_single_node(dir.path()).await;
    let (mut count, mut slowest) = (0, Duration::ZERO);

    for service in descriptor_pool().services() {
        let bytes_max = request_bytes_max(service.full_name()) - ENVELOPE_BYTES;
        for method in service.methods() {
            for (index, list) in find_lists(&method.input()).iter().enumerate() {
                let is_nested = list.iter().filter(|field| field.is_list()).count() > 1;
                let bytes = if index < largest {
                    bytes_max
                } else if is_nested {
                    NESTED_OVERFULL_BYTES
                } else {
                    bytes_max.min(OVERFULL_BYTES)
                };
                slowest = slowest.max(overfill_list(&node, &method, list, bytes).await);
                count += 1;
            }
        }
    }

    let peak = node.peak_memory_kib();
    println!("{count} lists: the slowest rejection took {slowest:?}, the peak was {peak} KiB");
    assert!(count > 100, "the schema has more than {count} lists");
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_rejects_every_overfull_list_before_it_is_built() {
    overfill_all_lists(1).await;
}

#[tokio::test]
#[ignore = "make test-variants"]
async fn variant_rejects_the_largest_request_of_every_list() {
    overfill_all_lists(usize::MAX).await;
}

#[tokio::test]
async fn counts_the_lists_of_a_configuration_together() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_single_node(dir.path()).await;
    apply_anna_config(std::slice::from_ref(&node)).await;
    let apply = descriptor_pool().get_message_by_name("livechat.v1.ApplyConfigurationRequest");
    let apply = apply.unwrap();

    let agent = |queues: usize| json!({"queues": vec![""; queues]});
    let ids = vec![""; 100_001];
    let cases = [
        (
            json!({"put": {"agents": [agent(64), agent(2_000)]}}),
            "agents[1].queues: has too many entries; give at most 64",
        ),
        (
            json!({"removeQueues": ids, "removeAgents": ids}),
            "give at most 200000 objects in one call",
        ),
        (
            json!({"put": {"agents": vec![agent(64); 16_000]}}),
            "give at most 1000000 in all lists of one call",
        ),
    ];
    for (request, expected) in cases {
        let error =
            send_request(&node, Protocol::Json, APPLY, request.to_string().as_bytes()).await;
        assert!(error.ends_with(expected), "{error}");

        let message = prost_reflect::DynamicMessage::deserialize(apply.clone(), request).unwrap();
        let error = send_request(&node, Protocol::Grpc, APPLY, &message.encode_to_vec()).await;
        assert!(error.ends_with(expected), "{error}");
    }

    let agents = (0..200).map(|n| {
        json!({
            "id": format!("agent-{n}"), "name": "Ana", "region": "r1", "capacity": 1,
            "skills": null, "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
            "queues": ["support"],
        })
    });
    let agents: Vec<_> = agents.collect();
    let valid = json!({"requestId": "valid", "put": {"workspace": null, "agents": agents}});
    let error = send_request(&node, Protocol::Json, APPLY, valid.to_string().as_bytes()).await;
    assert_eq!(error, "");
}

#[tokio::test]
async fn no_list_hides_from_the_count_behind_other_input() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_single_node(dir.path()).await;
    let before = node.peak_memory_kib();

    // The workspace claims more bytes than the configuration around it has, and its topics follow.
    let topics = encode_field(232, &[]).repeat(4 << 20);
    let workspace = encode_field(1, &topics);
    let header = &workspace[..workspace.len() - topics.len()];
    let overrun = [encode_field(3, header), topics].concat();
    let error = send_request(&node, Protocol::Grpc, APPLY, &overrun).await;
    assert!(error.contains("failed to decode"), "{error}");

    // The count must find the list although null fields precede it, its name has a Unicode escape,
    // and the JSON is truncated after it.
    let agents = "{},".repeat(4 << 20);
    let json = format!(r#"{{"put":{{"workspace":null,"regions":null,"\u0061gents":[{agents}"#);
    let error = send_request(&node, Protocol::Json, APPLY, json.as_bytes()).await;
    assert!(error.starts_with("agents: has too many entries"), "{error}");

    let grown = node.peak_memory_kib() - before;
    assert!(grown < GROWTH_KIB_MAX, "{grown} KiB");
}
