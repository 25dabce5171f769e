//! Describes the chat that continues a closed one.

use crate::command::NewChat;
use crate::ids::{ChatId, ContactId, QueueId, REPLY_NAMESPACE};
use crate::model::conversation::VisitContext;
use crate::state::Chat;

/// Returns the contact of the chats that continue `chat`. A chat without one gives them its own id.
pub fn continue_contact(chat: &Chat) -> ContactId {
    let known = chat.visitor.clone();
    known.unwrap_or_else(|| ContactId::new(REPLY_NAMESPACE, chat.id.as_str()))
}

/// Describes the chat in `queue` that continues `previous` after its close, without its record.
pub fn continue_chat(id: ChatId, previous: &Chat, queue: QueueId) -> NewChat {
    NewChat {
        chat: id,
        queue,
        languages: previous.languages.clone(),
        language_source: previous.language.source,
        language_confirmed: previous.language.is_confirmed,
        region: previous.region.clone(),
        visitor: Some(continue_contact(previous)),
        last_agent: previous.answered_by.clone(),
        skills: previous.skills.clone(),
        vip: previous.vip,
        channel: Some(previous.channel.clone()),
        kind: previous.kind.clone(),
        // A browser that has signed out stays without access.
        visit: Box::new(VisitContext {
            previous_chat: Some(previous.id.clone()),
            restricted_queue: None,
            reference: None,
            network: None,
            latest_page_url: String::new(),
            ..VisitContext::clone(&previous.visit)
        }),
        ..NewChat::default()
    }
}
