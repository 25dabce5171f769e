//! Turns an applied command into spans, in the [trace](meridian_telemetry::chat_trace) of each chat
//! that it concerns.
//!
//! Every node records that it applied the command. The command's *steps* are equal on all nodes:
//! its timers, its decisions, and the waits, offers and handlings that it ends. Only the leader
//! makes spans of them, but every node lists their names, because a killed leader loses its last
//! spans.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Instant;

use heck::ToSnakeCase as _;
use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::StampedCommand;
use meridian_core::ids::{AgentId, ChatId};
use meridian_core::model::effect::Answer;
use meridian_core::model::event::{Event, Fact};
use meridian_core::model::timeline::{EventKind, TimelineEvent};
use meridian_core::state::{EntityKey, State};
use meridian_telemetry::chat_trace::{ChatTracer, FinishedSpan, strip_assist};
use meridian_time::{Millis, UtcTime};
use opentelemetry::KeyValue;

const ROOT_SPAN: &str = "chat";

/// A node's place in its cluster.
pub(crate) struct NodeStanding {
    pub is_leader: bool,
    pub has_caught_up: bool,
}

/// Traces the commands that one node applies.
pub(crate) struct CommandTracer {
    pub tracer: &'static ChatTracer,
    /// The start of this node, by its own clock.
    pub started_at: UtcTime,
    /// Returns `None` while Raft is starting.
    pub read_standing: Box<dyn Fn() -> Option<NodeStanding> + Send + Sync>,
}

impl CommandTracer {
    /// Starts to trace a command that is about to be applied, or returns `None` for a replayed one.
    pub fn start_trace(
        &self,
        stamped: &StampedCommand,
        traceparent: String,
        state: &State,
    ) -> Option<CommandTrace> {
        let NodeStanding {
            is_leader,
            has_caught_up,
        } = (self.read_standing)()?;
        // The clock decides only during the start, so a wrong one cannot turn traces off.
        if !has_caught_up && stamped.at < state.meta().stamp_of(self.started_at) {
            return None;
        }

        let mut trace = CommandTrace {
            tracer: self.tracer,
            traceparent,
            is_leader,
            began: Instant::now(),
            steps: BTreeMap::new(),
        };
        for (chat, timer) in state.list_due_chat_timers(stamped.at) {
            let step = build_step(&format!("timer {timer}"), Millis::ZERO, Vec::new());
            trace.add_steps(chat, [step]);
        }
        Some(trace)
    }
}

/// The spans of one command, while it is applied.
pub(crate) struct CommandTrace {
    tracer: &'static ChatTracer,
    /// The context of the command's write; empty for the leader's own commands.
    traceparent: String,
    is_leader: bool,
    began: Instant,
    /// The steps of each chat that the command concerns.
    steps: BTreeMap<String, Vec<FinishedSpan>>,
}

impl CommandTrace {
    /// Records the spans. `state` is the state after the command.
    pub fn finish(mut self, stamped: &StampedCommand, outcome: &Outcome, state: &State) {
        let index = KeyValue::new("meridian.log.index", stamped.index as i64);
        let result = if outcome.result.is_ok() {
            "done"
        } else {
            "rejected"
        };
        let apply = FinishedSpan {
            name: format!("apply {}", stamped.command.name()),
            duration: self.began.elapsed(),
            attributes: vec![index.clone(), KeyValue::new("meridian.result", result)],
        };

        match stamped.command.find_named_chat() {
            Some(chat) => self.add_steps(chat, []),
            // Each of the leader's ticks would start a trace on every node.
            None if self.traceparent.is_empty() => {}
            None => self.tracer.record_child(&self.traceparent, apply.clone()),
        }
        self.collect_steps(outcome, state);

        for (chat, steps) in self.steps {
            let mut apply = apply.clone();
            if !steps.is_empty() {
                let names = Vec::from_iter(steps.iter().map(|step| step.name.as_str()));
                apply
                    .attributes
                    .push(KeyValue::new("meridian.steps", names.join(", ")));
            }
            self.tracer.record_in_chat(&chat, &self.traceparent, apply);

            if !self.is_leader {
                continue;
            }
            for mut step in steps {
                step.attributes.push(index.clone());
                if step.name == ROOT_SPAN {
                    self.tracer.record_root(&chat, step);
                } else {
                    self.tracer.record_in_chat(&chat, "", step);
                }
            }
        }
    }

    fn collect_steps(&mut self, outcome: &Outcome, state: &State) {
        // A retry changes nothing, but its answer names the chat.
        if let Ok(Answer::Chat { chat, .. }) = &outcome.result {
            self.add_steps(chat, []);
        }

        for key in &outcome.dirty {
            if let EntityKey::Chat(id) = key
                && let Some(chat) = state.chats().get(id)
            {
                let new = chat.events.iter().filter(|e| e.index == state.meta().index);
                // An assist arrives too, which would read as a second visitor.
                let new = new.filter(|e| chat.assist.is_none() || e.kind != EventKind::Arrived);
                self.add_steps(id, new.map(describe_decision));
            }
        }

        for event in &outcome.events {
            if let Some(chat) = &event.chat {
                self.add_steps(chat, describe_fact(event));
            }
        }
    }

    /// Notes that the command concerns a chat, even if there are no steps.
    fn add_steps(&mut self, chat: &ChatId, steps: impl IntoIterator<Item = FinishedSpan>) {
        let chat = strip_assist(chat.as_str()).to_owned();
        self.steps.entry(chat).or_default().extend(steps);
    }
}

/// Describes an event of a timeline, without its detail, which may quote a person.
fn describe_decision(event: &TimelineEvent) -> FinishedSpan {
    let mut attributes = Vec::from_iter(event.agent.as_ref().map(label_agent));
    if let Some(first) = event.candidates.first().filter(|_| event.agent.is_some()) {
        attributes.push(KeyValue::new(
            "meridian.routing.rule",
            name_variant(first.rule()),
        ));
    }

    build_step(&name_variant(event.kind), Millis::ZERO, attributes)
}

fn describe_fact(event: &Event) -> Option<FinishedSpan> {
    let mut step = match &event.fact {
        Fact::ChatStarted(_) => build_step(ROOT_SPAN, Millis::ZERO, Vec::new()),
        Fact::WaitStarted(wait) => {
            let cause = KeyValue::new("meridian.wait.cause", name_variant(wait.cause));
            build_step("wait_started", Millis::ZERO, vec![cause])
        }
        Fact::WaitEnded(_, end) => {
            build_step("wait", end.duration_ms, vec![label_result(end.result)])
        }
        Fact::OfferEnded(end) => {
            let attributes = vec![label_agent(&end.agent.id), label_result(end.result)];
            build_step("offer", end.duration_ms, attributes)
        }
        Fact::HandlingEnded(handling, end) => {
            let attributes = vec![label_agent(&handling.agent.id), label_result(end.result)];
            build_step("handling", end.duration_ms, attributes)
        }
        Fact::ChatClosed(closed) => {
            build_step("closed", Millis::ZERO, vec![label_result(closed.outcome)])
        }
        _ => return None,
    };

    if let Some(queue) = &event.queue {
        step.attributes
            .push(KeyValue::new("meridian.queue.id", queue.to_string()));
    }
    Some(step)
}

fn build_step(name: &str, duration: Millis, attributes: Vec<KeyValue>) -> FinishedSpan {
    FinishedSpan {
        name: name.to_owned(),
        duration: duration.to_std(),
        attributes,
    }
}

fn label_agent(agent: &AgentId) -> KeyValue {
    KeyValue::new("meridian.agent.id", agent.to_string())
}

fn label_result(result: impl Debug + Copy) -> KeyValue {
    KeyValue::new("meridian.result", name_variant(result))
}

/// Returns the name of an enum's variant. `Copy` keeps out the enums that own text.
fn name_variant(variant: impl Debug + Copy) -> String {
    format!("{variant:?}").to_snake_case()
}
