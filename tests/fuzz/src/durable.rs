//! Fuzzes the encodings of commands, replies, state entities and history records.

use std::convert::identity;

use meridian_core::command::version::ConfigVersion;
use meridian_core::model::effect::Reject;
use meridian_engine::convert::series::Series;
use meridian_engine::convert::{CodecError, command as commands, entity, history};
use meridian_time::UtcTime;

use crate::assert_names_field;

fn check_decode_error(error: &CodecError) {
    match error {
        CodecError::Decode { what, .. } | CodecError::Missing(what) => {
            assert_names_field(what, error)
        }
        CodecError::Newer { found, known } => assert!(found > known || *found == 0, "{error}"),
    }
}

/// Fuzzes log commands and their replies.
pub fn command(data: &[u8]) {
    match commands::decode(7, data) {
        Ok((stamped, traced)) => {
            let request = commands::RequestKey {
                id: stamped.request_id.clone().unwrap_or_default(),
                digest: stamped.request_digest,
            };
            let actor = &stamped.actor;
            let bytes = commands::encode(stamped.at, &request, actor, &traced, &stamped.command);
            let again = commands::decode(7, &bytes);
            assert_eq!(again, Ok((stamped.clone(), traced.clone())));
            // A leader can stamp any command that a follower encodes. It may reject other
            // encodings, such as those with unknown fields.
            let own = commands::stamp(&bytes, UtcTime::from_millis(5), identity)
                .expect("a valid command can be stamped");
            let now = commands::stamp(data, UtcTime::from_millis(5), identity).unwrap_or(own);
            let (later, trace) = commands::decode(7, &now).expect("a stamped command decodes");
            assert_eq!((later.at, &trace), (UtcTime::from_millis(5), &traced));
            assert_eq!(
                (later.command, later.actor),
                (stamped.command.clone(), stamped.actor)
            );
            if let Err(reject) = stamped.command.validate()
                && let Reject::Invalid { field, .. } | Reject::Unknown { field, .. } = &reject
            {
                assert_names_field(field, &reject);
            }
        }
        Err(error) => {
            check_decode_error(&error);
            assert!(
                commands::stamp(data, UtcTime::from_millis(5), identity).is_err(),
                "an undecodable command was stamped: {error}"
            );
        }
    }
    match commands::decode_reply(data) {
        Ok(reply) => {
            let bytes = commands::encode_reply(&reply);
            assert_eq!(commands::decode_reply(&bytes), Ok(reply));
        }
        Err(error) => check_decode_error(&error),
    }
}

/// Fuzzes state entities, closed chats, configuration versions, audit records and cluster origins.
pub fn state(data: &[u8]) {
    match entity::decode(data) {
        Ok(part) => assert_eq!(entity::decode(&entity::encode(&part)), Ok(part)),
        Err(error) => check_decode_error(&error),
    }
    match history::decode_chat(data) {
        Ok(chat) => {
            let (key, bytes) = history::encode_chat(&chat);
            assert_eq!(key, history::chat_key(&chat.id));
            assert_eq!(history::decode_chat(&bytes), Ok(chat));
        }
        Err(error) => check_decode_error(&error),
    }
    match history::decode_version(data) {
        Ok((head, _)) => {
            let entries = history::encode_version(&head);
            assert_eq!(history::decode_version(&entries[0].1), Ok((head, 0)));
        }
        Err(error) => check_decode_error(&error),
    }
    match history::decode_change(data) {
        Ok(change) => {
            let version = ConfigVersion {
                number: 1,
                index: 2,
                at: UtcTime::from_millis(3),
                actor: Default::default(),
                changes: vec![change.clone()],
            };
            let entries = history::encode_version(&version);
            assert_eq!(history::decode_change(&entries[1].1), Ok(change));
        }
        Err(error) => check_decode_error(&error),
    }
    match history::decode_record(data) {
        Ok(record) => {
            let (key, bytes) = history::encode_record(&record);
            assert_eq!(key, Series::AuditLog.key(record.number));
            assert_eq!(history::decode_record(&bytes), Ok(record));
        }
        Err(error) => check_decode_error(&error),
    }
    match history::decode_cluster_origin(data) {
        Ok(founding) => {
            let (_, bytes) = history::encode_cluster_origin(1, &founding);
            assert_eq!(history::decode_cluster_origin(&bytes), Ok(founding));
        }
        Err(error) => check_decode_error(&error),
    }
}
