//! Recognises the retries of a command that a recovery has discarded, because it crashed the nodes.
//!
//! The recovered state lists the command's fingerprints, and the leader proposes nothing that has
//! one of them. The check is outside the core, so it also covers a bug in the code around the core.
//! A fingerprint counts only under the rules that crashed, so an upgrade ends the refusal.

use std::collections::BTreeMap;

use meridian_core::command::{Command, StampedCommand};
use meridian_core::ids::{Actor, OrEmpty as _};
use meridian_raft::RulesId;
use meridian_time::UtcTime;

use crate::convert::command::{self, RequestKey};
use crate::replica::fingerprint;

/// Returns the fingerprints of a command. Each of its retries has at least one of them.
pub fn list_fingerprints(stamped: &StampedCommand) -> Vec<u64> {
    let mut found = Vec::new();
    match &stamped.command {
        // These only fire timers, and the cluster cannot work without them.
        Command::Tick | Command::EndOutage | Command::ReportLag => return found,
        // A retry may come in another batch, from another session, or be typed again.
        Command::SendMessages(batch) => {
            let messages = batch.messages.iter().map(|message| {
                let file = message.attachment.as_ref().map_or("", |file| &file.name);
                format!("{}\0{file}\0{}", batch.chat, message.text)
            });
            found.extend(messages.map(|text| fingerprint(b"message", text.as_bytes())));
        }
        // A visitor who starts over gets a new request id, and each attempt a new chat id.
        Command::StartChat(new) if !new.topic.is_empty() => {
            let visitor = new.visitor.iter();
            let question = visitor.map(|visitor| format!("{visitor}\0{}", new.topic));
            found.extend(question.map(|text| fingerprint(b"question", text.as_bytes())));
        }
        // Each attempt has a new chat id, and that for a file has no request id.
        Command::ReceiveMessage(received) => {
            found.push(fingerprint(b"received", &received.digest));
            let text = received.content.as_ref().map(|content| &content.text);
            if let Some(text) = text.filter(|text| !text.is_empty()) {
                let question = format!("{}\0{text}", received.new.visitor.or_empty());
                found.push(fingerprint(b"question", question.as_bytes()));
            }
        }
        _ => {}
    }

    // Nodes and operators repeat a command under a new request id.
    let (request, actor) = (RequestKey::default(), Actor::default());
    let content = command::encode(UtcTime::EPOCH, &request, &actor, "", &stamped.command);
    found.push(fingerprint(b"command", &content));

    // A node may turn the same request into another command. An agent retries in a new session.
    if let Some(id) = &stamped.request_id {
        let caller = stamped.actor.as_str().split('/').next().unwrap_or_default();
        let key = format!("request\0{caller}\0{}", id.expose_secret());
        found.push(fingerprint(key.as_bytes(), &stamped.request_digest));
    }
    found
}

/// Returns true if an encoded command has a fingerprint that is `refused` under these rules.
pub(crate) fn is_refused(refused: &BTreeMap<u64, u64>, rules: RulesId, bytes: &[u8]) -> bool {
    if refused.is_empty() {
        return false;
    }

    command::decode(0, bytes).is_ok_and(|(stamped, _)| {
        let mut fingerprints = list_fingerprints(&stamped).into_iter();
        fingerprints.any(|fingerprint| refused.get(&fingerprint) == Some(&rules.0))
    })
}

#[cfg(test)]
mod tests {
    use meridian_core::command::ReceivedMessage;
    use meridian_core::model::conversation::{
        EntryList, MessageBatch, MessageContent, Participant,
    };

    use super::*;
    use crate::test_util::{put_queue, start_chat};

    fn encode_request(actor: &str, id: &str, command: &Command) -> Vec<u8> {
        let request = RequestKey::from(id.to_owned());
        command::encode(UtcTime::EPOCH, &request, &actor.into(), "", command)
    }

    fn encode_start(id: &str, chat: &str, visitor: &str, topic: &str) -> Vec<u8> {
        let mut start = start_chat(chat);
        if let Command::StartChat(new) = &mut start {
            (new.visitor, new.topic) = (Some(visitor.into()), topic.into());
        }
        encode_request("visitor", id, &start)
    }

    fn encode_messages(chat: &str, sender: &str, texts: &[&str]) -> Vec<u8> {
        let messages = texts.iter().map(|text| MessageContent {
            text: (*text).to_owned(),
            ..MessageContent::default()
        });
        let batch = MessageBatch {
            chat: chat.into(),
            by: Participant::VISITOR,
            list: EntryList::Public,
            sender: sender.to_owned(),
            first_sequence: 1,
            messages: messages.collect(),
            by_email: false,
            page_url: String::new(),
            guessed_topic: None,
            last_seen: None,
        };
        encode_request("", "", &Command::SendMessages(batch))
    }

    fn encode_received(number: u8, chat: &str, text: Option<&str>) -> Vec<u8> {
        let mut received = ReceivedMessage::default();
        received.digest.fill(number);
        (received.new.chat, received.new.visitor) = (chat.into(), Some("kim".into()));
        received.content = text.map(|text| MessageContent {
            text: text.to_owned(),
            ..MessageContent::default()
        });
        encode_request("", "", &Command::ReceiveMessage(Box::new(received)))
    }

    #[test]
    fn refuses_each_kind_of_retry_and_nothing_else() {
        let start = encode_start("r1", "c1", "kim", "boom");
        let message = encode_messages("c1", "page", &["boom"]);
        let change = encode_request("agent:anna/1", "r1", &put_queue("q"));
        let tick = encode_request("node:1", "", &Command::Tick);
        let photo = encode_received(1, "c1", None);
        let text = encode_received(1, "c1", Some("boom"));
        let other = put_queue("r");

        let cases = [
            (&start, encode_start("r1", "c2", "kim", ""), true),
            (&start, encode_start("r2", "c2", "kim", "boom"), true),
            (&start, encode_start("r2", "c2", "kim", "hello"), false),
            (&start, encode_start("r2", "c2", "lee", "boom"), false),
            (&message, encode_messages("c1", "tab", &["boom", "?"]), true),
            (&message, encode_messages("c1", "page", &["hello"]), false),
            (&message, encode_messages("c2", "page", &["boom"]), false),
            (&change, encode_request("x", "r2", &put_queue("q")), true),
            (&change, encode_request("agent:anna/2", "r1", &other), true),
            (&change, encode_request("agent:ben/1", "r1", &other), false),
            (&photo, encode_received(1, "c2", None), true),
            (&photo, encode_received(2, "c2", None), false),
            (&text, encode_received(2, "c2", Some("boom")), true),
            (&tick, tick.clone(), false),
        ];
        for (number, (crashed, next, expected)) in cases.into_iter().enumerate() {
            let (crashed, _) = command::decode(0, crashed).expect("a command");
            let fingerprints = list_fingerprints(&crashed).into_iter();
            let refused = BTreeMap::from_iter(fingerprints.map(|fingerprint| (fingerprint, 1)));

            let found = is_refused(&refused, RulesId(1), &next);
            assert_eq!(found, expected, "case {number}");
            assert!(!is_refused(&refused, RulesId(2), &next), "case {number}");
        }
    }
}
