//! Fuzzes the inputs of attachments, transcripts and email.

use meridian_core::limits::FILE_NAME_BYTES_MAX;
use meridian_core::model::access::Secret;
use meridian_core::model::conversation::{Attachment, EntryList, Person};
use meridian_core::state::{Entity, State};
use meridian_engine::grants::{TranscriptLink, UploadScope};
use meridian_identity::address::parse_recipient;
use meridian_integrations::attachment_store::file_type::*;
use meridian_integrations::file_api::query::AttachmentQuery;
use meridian_integrations::transcript::TranscriptCursor;
use meridian_time::UtcTime;

/// Fuzzes queries, file names, addresses, page tokens, receipts and links.
pub fn files(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    match text.parse::<AttachmentQuery>() {
        Ok(query) => check_name(&query.name, data),
        Err(status) => assert!(status.message().contains(": "), "{status}"),
    }
    check_name(&text, data);
    if let Some(address) = parse_recipient(&text) {
        assert_eq!(address.to_string(), text);
        assert_eq!(text.matches('@').count(), 1);
        assert!(!text.contains(['\r', '\n', ' ', ',', '<', '>']));
    }
    if let Some(cursor) = TranscriptCursor::from_token(&text) {
        assert_eq!(
            TranscriptCursor::from_token(&cursor.to_token()),
            Some(cursor)
        );
    }
    check_grants(&text);
}

fn check_name(name: &str, content: &[u8]) {
    let header = format_disposition(name);
    assert!(header.bytes().all(|b| b == b' ' || b.is_ascii_graphic()));
    assert_eq!(header.matches(['"', ';', '\\']).count(), 4, "{header}");

    let name = clean_file_name(name);
    assert!((1..=FILE_NAME_BYTES_MAX).contains(&name.len()));
    assert!(!name.contains(['/', '\n', '\0']));
    if name.ends_with(".txt") {
        assert_eq!(
            detect_media_type(&name, content),
            "application/octet-stream"
        );
    }
}

fn check_grants(text: &str) {
    let state = State::restore([Entity::TokenSecret(Secret([7; 32]))]);
    let (chat, agent) = (text.into(), Person::Agent(text.into()));
    let scope = UploadScope {
        chat: &chat,
        person: &agent,
        list: EntryList::Internal,
    };
    assert_eq!(scope.verify_receipt(&state, text), None);
    let file = Attachment {
        name: text.to_owned(),
        sha256: [1; 32],
        ..Attachment::default()
    };
    let receipt = scope.sign_receipt(&state, &file).expect("a secret");
    assert_eq!(scope.verify_receipt(&state, &receipt), Some(file));
    for other in [
        UploadScope {
            chat: &format!("{text} ").into(),
            ..scope
        },
        UploadScope {
            person: &Person::Supervisor(text.into()),
            ..scope
        },
        UploadScope {
            person: &Person::Visitor,
            ..scope
        },
        UploadScope {
            list: EntryList::Public,
            ..scope
        },
    ] {
        assert_eq!(other.verify_receipt(&state, &receipt), None);
    }

    assert_eq!(
        TranscriptLink::from_query(&state, text, UtcTime::EPOCH),
        None
    );
    let link = TranscriptLink {
        chat,
        last_number: 3,
    };
    let url = link
        .sign_url(&state, "", UtcTime::from_millis(10))
        .expect("a secret");
    let (_, query) = url.split_once('?').expect("a query");
    assert_eq!(
        TranscriptLink::from_query(&state, query, UtcTime::from_millis(10)),
        None
    );
    assert_eq!(
        TranscriptLink::from_query(&state, query, UtcTime::from_millis(9)),
        Some(link)
    );
}
