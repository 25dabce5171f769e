//! Counts what a call destroys, for the previews of the command line and the desk.
//!
//! The node decides what counts as a loss and whether it needs a question, so that every client
//! shows the same. docs/operate/deletions.md lists the calls.

use meridian_core::command::ConfigChange;
use meridian_core::state::State;
use meridian_engine::history::HistoryReader;
use meridian_proto::livechat::v1::{ApplyConfigurationRequest, Configuration, Loss, LossKind};
use meridian_rpc::status::{StatusReason, status_with_reason};
use meridian_schema::Setting;
use meridian_time::UtcTime;
use serde_json::Value;
use tonic::Status;

use crate::desk_edits::join_first;
use crate::field_changes::{
    EntryIndex, join_path, list_entries, list_root_settings, select_differing, to_json,
};
use crate::plan::{ApplyPlan, collect_ids};

/// Maximum number of names in a loss.
const NAMES_MAX: usize = 100;
/// The list that restricts a queue. An empty one admits every supervisor.
const SUPERVISORS_FIELD: &str = "livechat.v1.Queue.supervisors";

impl ApplyPlan {
    /// Notes the entries that the plan drops from the lists within objects.
    ///
    /// Only a file needs this. At the desk a person removes each entry by hand.
    pub(super) fn note_dropped_entries(&mut self, request: &ApplyConfigurationRequest) {
        let Some(put) = &request.put else {
            return;
        };

        // A team's members and break groups only repeat the losses of their team or schedule.
        let [agents, schedules] = ["agent", "schedule"].map(|kind| collect_ids(put, kind));
        let mut after = self.build_result();
        after.agents.retain(|agent| agents.contains(&agent.id));
        after.schedules.retain(|s| schedules.contains(&s.id));

        let dropped = list_dropped_entries(&self.before, &after);
        self.losses.extend(dropped);
    }

    /// Notes the people whose sign-in addresses the plan suspends. `live` is the node's own state.
    pub(super) fn note_suspended_addresses(&mut self, live: &State) {
        let people = live.list_suspended_by(&self.changes);
        if people.is_empty() {
            return;
        }

        let text = format!(
            "{} cannot sign in by link until an operator checks `meridian accounts list`, and runs \
             `meridian accounts confirm`",
            join_first(&people, ", ")
        );
        self.losses.push(Loss {
            needs_confirmation: false,
            names: people.iter().take(NAMES_MAX).cloned().collect(),
            ..build_loss(LossKind::SignInAddresses, people.len(), text)
        });
    }

    /// Notes the closed chats of each queue that the plan removes.
    ///
    /// It reads every chat that closed since the last archive run, so only dry runs call it.
    pub(super) async fn note_removed_queues(
        &mut self,
        history: &HistoryReader,
    ) -> Result<(), Status> {
        let mut removed = Vec::new();
        for change in &self.changes {
            if let ConfigChange::RemoveQueue(id) = change {
                removed.push(id.to_string());
            }
        }
        if removed.is_empty() {
            return Ok(());
        }

        let counts = history.count_closed_chats().await?;
        for id in removed {
            let Some(count) = counts.get(&id).map(|count| *count as usize) else {
                continue;
            };

            let text = format!(
                "queue '{id}': its agents can no longer read its {}; its supervisors keep its \
                 chats and its reports, and its retention goes on",
                pluralize(count, "closed chat")
            );
            self.losses.push(Loss {
                subject: id,
                ..build_loss(LossKind::RemovedQueue, count, text)
            });
        }
        Ok(())
    }

    /// Notes each removed queue that comes back with a longer retention, or with none.
    ///
    /// The queue looks new among the changes, so nothing else shows that its old chats now stay.
    pub(super) fn note_lost_retentions(&mut self, state: &State) {
        for change in &self.changes {
            if let ConfigChange::PutQueue(queue) = change
                && !state.queues().contains_key(&queue.id)
                && let Some(retention) = state.meta().archive.queues.get(&queue.id)
                && let Some(former) = retention.days
                && queue.retention_days.is_none_or(|days| days > former)
            {
                let id = queue.id.to_string();
                let text = format!(
                    "queue '{id}': the removed queue with this id had a retention_days of \
                     {former}; give it again, or its closed chats are kept for longer"
                );
                self.losses.push(Loss {
                    subject: id,
                    needs_confirmation: false,
                    ..build_loss(LossKind::Retention, former.get() as usize, text)
                });
            }
        }
    }

    /// Notes the reports that a shorter retention of events deletes.
    pub(super) async fn note_deleted_reports(
        &mut self,
        history: &HistoryReader,
        now: UtcTime,
    ) -> Result<(), Status> {
        let Some(shortening) = self.shortenings.get(&None) else {
            return Ok(());
        };

        let days = shortening.list_lost_days(now);
        let by_day = history.count_packed_events(days).await?;
        if !by_day.is_empty() {
            let text = format!(
                "event_retention_days deletes the reports of {}, with {}",
                pluralize(by_day.len(), "day"),
                pluralize(by_day.values().sum::<u64>() as usize, "event")
            );
            self.losses
                .push(build_loss(LossKind::ReportDays, by_day.len(), text));
        }
        Ok(())
    }

    /// Notes the chats that a shorter retention deletes.
    ///
    /// # Errors
    /// Fails if chats would be deleted and `is_confirmed` is false.
    pub(super) async fn check_deletions(
        &mut self,
        history: &HistoryReader,
        now: UtcTime,
        is_confirmed: bool,
    ) -> Result<(), Status> {
        let mut lost = Vec::new();
        for (queue, shortening) in &self.shortenings {
            if let Some(queue) = queue {
                lost.push((queue.as_str(), shortening.list_lost_days(now)));
            }
        }
        if lost.is_empty() {
            return Ok(());
        }

        let counts = history.count_packed_chats(&lost).await?;
        let mut deletions = Vec::new();
        for ((id, _), count) in lost.into_iter().zip(counts) {
            if count == 0 {
                continue;
            }

            let text = format!("queue '{id}': retention_days deletes {count} of its closed chats");
            deletions.push(text.clone());
            self.losses.push(Loss {
                subject: id.to_owned(),
                ..build_loss(LossKind::Chats, count as usize, text)
            });
        }
        if is_confirmed || deletions.is_empty() {
            return Ok(());
        }

        let problem = format!("{}; confirm with delete_chats", deletions.join(", "));
        Err(status_with_reason(StatusReason::Unconfirmed, problem))
    }
}

/// The numbers of things that the erasure of a visitor selects.
pub(super) struct ErasureCounts {
    pub(super) chats: usize,
    /// Those of `chats` that have not ended.
    pub(super) open_chats: usize,
    pub(super) shared_chats: usize,
    pub(super) ignored_emails: usize,
}

impl ErasureCounts {
    /// Returns a loss for each number that is not zero.
    pub(super) fn list_losses(&self) -> Vec<Loss> {
        let chats = format!(
            "erases {} ({} open), with all messages, notes and files",
            pluralize(self.chats, "chat"),
            self.open_chats
        );
        let shared = format!(
            "erases their emails and address in {} of others",
            pluralize(self.shared_chats, "chat")
        );
        let ignored = format!(
            "erases {} of ignored email",
            pluralize(self.ignored_emails, "line")
        );

        let mut losses = vec![
            build_loss(LossKind::Chats, self.chats, chats),
            build_loss(LossKind::SharedChats, self.shared_chats, shared),
            build_loss(LossKind::IgnoredEmails, self.ignored_emails, ignored),
        ];
        losses.retain(|loss| loss.count > 0);
        losses
    }
}

/// Returns a loss that needs a confirmation.
fn build_loss(kind: LossKind, count: usize, text: String) -> Loss {
    Loss {
        kind: kind.into(),
        count: u32::try_from(count).unwrap_or(u32::MAX),
        text,
        needs_confirmation: true,
        ..Default::default()
    }
}

fn pluralize(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// Returns a loss for each list that has dropped entries, within the objects that remain.
fn list_dropped_entries(before: &Configuration, after: &Configuration) -> Vec<Loss> {
    let old = to_json(&select_differing(before, before, after));
    let new = to_json(&select_differing(after, before, after));

    let mut losses = Vec::new();
    compare_lists(list_root_settings(), [&old, &new], "", &mut losses);
    losses
}

fn compare_lists(settings: &[Setting], sides: [&Value; 2], path: &str, losses: &mut Vec<Loss>) {
    // A merged setting only adds details to the entries of another.
    for setting in settings.iter().filter(|setting| !setting.is_merged()) {
        let [old, new] = sides.map(|side| &side[setting.field.json_name()]);
        if old == new {
            continue;
        }

        let place = join_path(path, &setting.name);
        if old.is_object() {
            compare_lists(setting.children(), [old, new], &place, losses);
            continue;
        }

        let mut keys = Vec::new();
        let remaining = count_entries(new);
        let mut count = count_entries(old).saturating_sub(remaining);
        // A closure is its own key, so a corrected one would count as lost.
        if setting.name != "closures"
            && let (Some(old), Some(new)) = (list_entries(setting, old), list_entries(setting, new))
        {
            let kept = EntryIndex::of(&new);
            for (key, entry) in old {
                match kept.find(&key) {
                    Value::Null => keys.push(key),
                    now if now != entry => {
                        let place = format!("{place}[{key}]");
                        compare_lists(setting.children(), [entry, now], &place, losses);
                    }
                    _ => {}
                }
            }
            count = keys.len();
        }

        // The outermost lists hold whole objects, whose removal is among the plan's changes.
        if count > 0 && !path.is_empty() {
            let mut loss = describe_entries(place, count, keys);
            if remaining == 0 && setting.field.full_name() == SUPERVISORS_FIELD {
                loss.text += "; every supervisor can then read the queue's chats";
            } else {
                loss.needs_confirmation = needs_confirmation(setting);
            }
            losses.push(loss);
        }
    }
}

fn count_entries(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

fn describe_entries(path: String, count: usize, mut keys: Vec<String>) -> Loss {
    // A public key, with its many lines, is no name.
    keys.retain(|key| !key.is_empty() && !key.contains('\n'));
    let noun = if count == 1 { "entry" } else { "entries" };
    let mut text = format!("{path} loses {count} {noun}");
    if !keys.is_empty() {
        text += &format!(": {}", join_first(&keys, ", "));
    }

    keys.truncate(NAMES_MAX);
    Loss {
        subject: path,
        names: keys,
        ..build_loss(LossKind::ListEntries, count, text)
    }
}

/// Returns false for the lists that grant access, because ending that never waits for a question.
/// A rota's spans are exempt too, because its tool replaces them at every run.
fn needs_confirmation(list: &Setting) -> bool {
    let is_exempt = matches!(
        list.field.full_name(),
        "livechat.v1.Agent.queues"
            | "livechat.v1.Team.queues"
            | SUPERVISORS_FIELD
            | "livechat.v1.Widget.public_keys"
            | "livechat.v1.Schedule.spans"
    );
    !is_exempt && list.field.name() != "signing_secrets"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::field_changes::from_json;

    /// Returns the texts of the losses. Those that need a confirmation end with a question mark.
    fn list_texts(before: Value, after: Value) -> Vec<String> {
        let [before, after] = [before, after].map(|side| from_json(side).expect("valid"));
        let losses = list_dropped_entries(&before, &after).into_iter();
        losses
            .map(|loss| loss.text + if loss.needs_confirmation { "?" } else { "" })
            .collect()
    }

    #[test]
    fn a_replaced_list_loses_the_entries_that_it_omits() {
        let before = json!({"workspace": {
            "widgets": [{"id": "shop", "queues": ["a"]}, {"id": "app", "queues": ["a", "b"]}],
            "tags": ["a", "b", "c", "d", "e", "f", "g"],
        }});
        let after = json!({"workspace": {
            "widgets": [{"id": "blog"}, {"id": "app", "queues": ["b", "c"]}],
        }});

        assert_eq!(
            list_texts(before, after),
            [
                "workspace.widgets[app].queues loses 1 entry: a?",
                "workspace.widgets loses 1 entry: shop?",
                "workspace.tags loses 7 entries: a, b, c, d, e and 2 more?",
            ]
        );
    }

    #[test]
    fn a_list_without_ids_loses_entries_only_if_it_shrinks() {
        let week = |days: &[&str]| {
            let shifts = Vec::from_iter(days.iter().map(|day| json!({"days": [day]})));
            json!({"schedules": [{"id": "day", "week": shifts}]})
        };

        assert!(list_texts(week(&["mon"]), week(&["tue"])).is_empty());
        assert_eq!(
            list_texts(week(&["mon", "tue", "wed"]), week(&["sat"])),
            ["schedules[day].week loses 2 entries?"]
        );
    }

    #[test]
    fn a_corrected_closure_is_no_loss() {
        let closed =
            |why: &str| json!({"schedules": [{"id": "day", "closures": [{"reason": why}]}]});

        assert!(list_texts(closed("Fier"), closed("Fire")).is_empty());
    }

    #[test]
    fn lifting_a_restriction_needs_a_confirmation() {
        let before = json!({"queues": [{"id": "bank", "supervisors": ["sam"]}]});
        let texts = list_texts(before, json!({"queues": [{"id": "bank"}]}));

        assert!(texts[0].ends_with("read the queue's chats?"), "{texts:?}");
    }

    #[test]
    fn ending_access_needs_no_confirmation_and_removed_objects_are_not_repeated() {
        let before = json!({
            "queues": [{"id": "bank", "supervisors": ["sam", "sara"]}],
            "agents": [{"id": "ana", "queues": ["a", "bank"]}, {"id": "bo", "queues": ["a"]}],
        });
        let after = json!({
            "queues": [{"id": "bank", "supervisors": ["sam"]}],
            "agents": [{"id": "ana", "queues": ["a"]}],
        });

        assert_eq!(
            list_texts(before, after),
            [
                "queues[bank].supervisors loses 1 entry: sara",
                "agents[ana].queues loses 1 entry: bank",
            ]
        );
    }
}
