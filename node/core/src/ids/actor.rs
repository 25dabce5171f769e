//! The form of an actor: a kind and a name, joined by a colon.

use super::{Actor, NodeId};

impl Actor {
    /// Builds `kind:name`, or only the kind if the name is empty.
    pub fn new(kind: &str, name: &str) -> Self {
        if name.is_empty() {
            return kind.into();
        }
        [kind, ":", name].concat().into()
    }

    /// Returns the actor of a node's own commands.
    pub fn from_node(node: NodeId) -> Self {
        format!("node:{node}").into()
    }

    /// Returns the name if the actor is of this kind.
    pub fn strip_kind(&self, kind: &str) -> Option<&str> {
        self.as_str().strip_prefix(kind)?.strip_prefix(':')
    }
}
