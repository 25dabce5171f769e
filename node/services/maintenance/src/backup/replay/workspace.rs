//! Replays the workspace's ways in from outside, and the services that get the content of chats.

use std::collections::BTreeSet;

use meridian_core::command::ConfigChange;
use meridian_core::ids::QueueId;
use meridian_core::model::{CustomerLookup, Hook, MessengerChannel, Translator, Widget, Workspace};
use meridian_core::state::State;

use super::staff::ConfigRepair;

/// Follows the recorded lists of a workspace, and notes the entries that this changes.
struct WorkspaceLists<'a> {
    state: &'a State,
    changed: BTreeSet<String>,
}

impl WorkspaceLists<'_> {
    /// Replaces each entry by the result of `merge` with its recorded form. Removes the entry if it
    /// has no such form, or if `merge` returns `None`.
    fn follow<T: PartialEq>(
        &mut self,
        kind: &str,
        (entries, recorded): (&mut Vec<T>, &[T]),
        id: fn(&T) -> &str,
        merge: impl Fn(&State, &T, &T) -> Option<T>,
    ) {
        for known in std::mem::take(entries) {
            let last = recorded.iter().find(|last| id(last) == id(&known));
            let merged = last.and_then(|last| merge(self.state, &known, last));

            if merged.as_ref() != Some(&known) {
                let fate = merged.as_ref().map_or("is removed", |_| "is changed");
                self.changed
                    .insert(format!("{kind} '{}' {fate}", id(&known)));
            }
            entries.extend(merged);
        }
    }
}

/// Drops the queues that came after the backup. Returns `None` if that empties the list, because an
/// empty list would stand for all queues.
fn keep_known_queues(state: &State, queues: &[QueueId]) -> Option<Vec<QueueId>> {
    let mut known = queues.to_vec();
    known.retain(|queue| state.queues().contains_key(queue));
    (queues.is_empty() || !known.is_empty()).then_some(known)
}

/// Returns the change that gives the workspace its recorded access, if that differs.
pub(super) fn repair_workspace(state: &State, last: &Workspace) -> Option<ConfigRepair> {
    let mut workspace = state.workspace().clone();
    let mut lists = WorkspaceLists {
        state,
        changed: BTreeSet::new(),
    };

    let widgets = (&mut workspace.widgets, &last.widgets[..]);
    lists.follow(
        "widget",
        widgets,
        |w| w.id.as_str(),
        |state, known, last| {
            let queues = keep_known_queues(state, &last.queues)?;
            let mut invitations = known.invitations.clone();
            invitations.retain(|rule| rule.queue.as_ref().is_none_or(|to| queues.contains(to)));
            Some(Widget {
                origins: last.origins.clone(),
                public_keys: last.public_keys.clone(),
                require_token: last.require_token,
                namespace: last.namespace.clone(),
                queues,
                invitations,
                ..known.clone()
            })
        },
    );
    let channels = (&mut workspace.channels, &last.channels[..]);
    lists.follow(
        "channel",
        channels,
        |c| c.id.as_str(),
        |_, known, last| {
            Some(MessengerChannel {
                queue: known.queue.clone(),
                topic_queues: known.topic_queues.clone(),
                language: known.language.clone(),
                ..last.clone()
            })
        },
    );
    let hooks = (&mut workspace.hooks, &last.hooks[..]);
    lists.follow(
        "hook",
        hooks,
        |hook| hook.id.as_str(),
        |state, _, last| {
            Some(Hook {
                queues: keep_known_queues(state, &last.queues)?,
                ..last.clone()
            })
        },
    );
    let lookups = (&mut workspace.lookups, &last.lookups[..]);
    lists.follow(
        "lookup",
        lookups,
        |lookup| &lookup.id,
        |state, _, last| {
            Some(CustomerLookup {
                queues: keep_known_queues(state, &last.queues)?,
                ..last.clone()
            })
        },
    );
    let bots = (&mut workspace.bots, &last.bots[..]);
    lists.follow(
        "bot",
        bots,
        |bot| bot.agent.as_str(),
        |_, _, last| Some(last.clone()),
    );
    let translators = (&mut workspace.translators, &last.translators[..]);
    lists.follow(
        "translator",
        translators,
        |t| &t.id,
        |state, known, last| {
            Some(Translator {
                queues: keep_known_queues(state, &last.queues)?,
                visitor_languages: known.visitor_languages.clone(),
                agent_languages: known.agent_languages.clone(),
                ..last.clone()
            })
        },
    );

    if follow_embeddings(state, &mut workspace, last) {
        lists
            .changed
            .insert("the embeddings service is changed".to_owned());
    }

    let changed = Vec::from_iter(lists.changed);
    (!changed.is_empty()).then(|| ConfigRepair {
        changes: vec![ConfigChange::PutWorkspace(workspace)],
        line: changed.join("; "),
    })
}

/// Gives a workspace that has an embeddings service the recorded one. Returns true if they differ.
fn follow_embeddings(state: &State, workspace: &mut Workspace, last: &Workspace) -> bool {
    if workspace.embeddings_url.is_empty() {
        return false;
    }

    let before = workspace.clone();
    let none = Workspace::default();
    let queues = keep_known_queues(state, &last.embeddings_queues);
    let last = if queues.is_some() { last } else { &none };

    workspace.embeddings_url.clone_from(&last.embeddings_url);
    workspace
        .embeddings_model
        .clone_from(&last.embeddings_model);
    workspace
        .embeddings_api_key_secret
        .clone_from(&last.embeddings_api_key_secret);
    workspace.embeddings_queues = queues.unwrap_or_default();
    *workspace != before
}
