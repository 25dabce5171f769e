//! Contact ids: a namespace and an id, joined by a colon.
//!
//! The node takes the namespace from the caller's credential, so no caller can forge another.
//! No namespace contains a colon. Those with a slash cannot be configured, and so never be shared.

use meridian_core::model::Widget;
use meridian_core::model::access::ApiKey;
use meridian_core::model::contact::BROWSER_PREFIX;

/// The actor of a visitor without a proven id. Its request ids are secrets: a retry opens the chat.
pub const UNPROVEN_VISITOR_ACTOR: &str = "visitor";

/// Returns the namespace of the ids that a widget's website signs.
pub fn widget_namespace(widget: &Widget) -> String {
    match widget.namespace.as_str() {
        "" => format!("widget.{}", widget.id),
        shared => shared.to_owned(),
    }
}

/// Returns the namespace of the ids that an API key names.
pub fn key_namespace(key: &ApiKey) -> String {
    match key.namespace.as_str() {
        "" => format!("key.{}", key.id),
        shared => shared.to_owned(),
    }
}

/// Returns the namespace of the ids that a client certificate names.
pub fn certificate_namespace(name: &str) -> String {
    let name = name.replace('%', "%25").replace(':', "%3A");
    format!("certificate/{name}")
}

/// Returns the namespace of a widget's browsers.
pub fn browser_namespace(widget: &str) -> String {
    format!("{BROWSER_PREFIX}{widget}")
}

/// Returns true if a contact is a browser.
pub fn is_browser(contact: &str) -> bool {
    contact.starts_with(BROWSER_PREFIX)
}

/// Returns a contact id. Operators have no namespace, and thus name whole ids.
pub fn join_contact_id(namespace: &str, id: &str) -> String {
    if namespace.is_empty() || id.is_empty() {
        return id.to_owned();
    }
    format!("{namespace}:{id}")
}

/// Returns the namespace of a contact, which may be empty, and the id within it.
pub fn split_contact_id(contact: &str) -> (&str, &str) {
    contact.split_once(':').unwrap_or(("", contact))
}

/// Formats an actor for the audit log as `kind:name`. Request ids are scoped to the actor.
pub fn format_actor(kind: &str, name: &str) -> String {
    if name.is_empty() {
        kind.to_owned()
    } else {
        format!("{kind}:{name}")
    }
}
