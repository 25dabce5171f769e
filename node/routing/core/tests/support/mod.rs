//! A small command language that drives the routing core. See the scripts in `testdata`.

mod bots;
mod channels;
pub mod command_checks;
mod contacts;
mod events;
mod handover;
mod hooks;
mod languages;
mod messages;
mod objects;
mod outbox;
mod quality;
mod team;
mod topics;
mod translation;
mod waiting;

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;

use command_checks::EntryChecker;
use meridian_core::behaviour::apply::Outcome;
use meridian_core::command::*;
use meridian_core::ids::*;
use meridian_core::limits::TIME_MAX;
use meridian_core::model::access::Digest;
use meridian_core::model::conversation::{ConversationEntry, EntryList};
use meridian_core::model::effect::*;
use meridian_core::model::event::Event;
use meridian_core::model::nodes::JoinToken;
use meridian_core::model::scope::CallerAccess;
use meridian_core::model::*;
use meridian_core::state::State;
use meridian_time::{Millis, UtcTime};
use objects::*;
pub use objects::{Args, format_target};
use sha2::{Digest as _, Sha256};

/// A script runner: a state with its clock and log.
#[derive(Default)]
pub struct Play {
    pub state: State,
    pub now: UtcTime,
    pub index: u64,
    epochs: BTreeMap<AgentId, Epoch>,
    log: Vec<StampedCommand>,
    rows: BTreeMap<(ChatId, EntryList, u32), ConversationEntry>,
    entry_checker: EntryChecker,
    /// The events since the last `events` line.
    pub unread_events: Vec<Event>,
    /// Transforms each command before it is applied, for example by an encoding round trip.
    pub codec: Option<fn(StampedCommand) -> StampedCommand>,
    /// Called with every outcome.
    pub observer: Option<fn(&Outcome)>,
    /// The outcome of the last line that was a command.
    pub last_outcome: Option<Outcome>,
}

/// Returns the digest of a command without the fields that a node adds.
fn digest(command: &Command) -> Digest {
    let mut request = command.clone();
    match &mut request {
        Command::StartChat(new) => new.chat = ChatId::default(),
        Command::OpenSession { node, .. } => *node = 0,
        Command::EndChat { epoch, .. } | Command::SetPresence { epoch, .. } => *epoch = 0,
        _ => {}
    }
    Sha256::digest(format!("{request:?}")).into()
}

/// Returns the paths of the golden scripts, sorted. Panics if one lies outside the subfolders.
#[allow(clippy::disallowed_methods)] // Scripts are files; the core itself reads none.
pub fn list_scripts(testdata: &str) -> Vec<PathBuf> {
    let list = |folder: PathBuf| {
        let entries = std::fs::read_dir(&folder);
        let entries = entries.unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        entries.map(|entry| entry.expect("a readable entry").path())
    };

    let mut scripts = Vec::from_iter(list(testdata.into()).flat_map(list));
    assert!(!scripts.is_empty(), "{testdata} has no scripts");
    scripts.sort();
    scripts
}

/// Parses a duration such as `20s`, `5m`, `1h` or `250ms`.
pub fn millis(text: &str) -> Millis {
    Millis::from_u64(meridian_time::parse_millis(text).unwrap_or_else(|error| panic!("{error}")))
}

/// Parses an instant. A script starts at the epoch, and writes instants as the time since then.
pub fn instant(text: &str) -> UtcTime {
    UtcTime::EPOCH + millis(text)
}

impl Play {
    /// Applies one command at the present time.
    pub fn apply(&mut self, request_id: &str, command: Command) -> Outcome {
        self.apply_as("script", CallerAccess::default(), request_id, command)
    }

    fn apply_as(
        &mut self,
        actor: &str,
        access: CallerAccess,
        request_id: &str,
        command: Command,
    ) -> Outcome {
        self.index += 1;
        let stamped = StampedCommand {
            index: self.index,
            at: self.now,
            request_id: non_empty(request_id),
            request_digest: digest(&command),
            actor: actor.into(),
            access,
            command,
        };
        let stamped = self.codec.map_or(stamped.clone(), |codec| codec(stamped));
        let position = events::StreamPosition::from_state(&self.state);
        let outcome = self.state.apply(&stamped);
        position.assert_continued(&outcome.events, &self.state);
        self.unread_events.extend_from_slice(&outcome.events);
        self.store_rows(&stamped.command, &outcome);
        self.log.push(stamped);
        if let Some(observer) = self.observer {
            observer(&outcome);
        }
        outcome
    }

    /// Returns the earliest deadline by the leader's clock.
    pub fn next_deadline(&self) -> Option<UtcTime> {
        let due = self.state.next_deadline()?;
        Some(self.state.meta().stamp_of(due))
    }

    fn epoch(&self, args: &Args<'_>) -> (AgentId, Epoch) {
        let agent: AgentId = args.word(1).into();
        let epoch = args.number("epoch", self.epochs.get(&agent).copied().unwrap_or(0));
        (agent, epoch)
    }

    /// Runs one script line and returns its output lines.
    pub fn line(&mut self, line: &str) -> Vec<String> {
        let args = Args::parse(line);
        let command = match args.word(0) {
            // Like a leader, fire each deadline when it is due.
            "wait" => {
                let until = self.now + millis(args.word(1));
                let mut output = Vec::new();
                while let Some(due) = self.next_deadline().filter(|due| *due <= until) {
                    self.now = self.now.max(due);
                    output.extend(format_outcome(&self.apply("", Command::Tick)));
                }
                self.now = until;
                return output;
            }
            // Time passes while a node reports lag again and again.
            "lag" => {
                let until = self.now + millis(args.word(1));
                let mut output = format_outcome(&self.apply("", Command::ReportLag));
                while self.now < until {
                    output.extend(self.line("wait 5s"));
                    output.extend(format_outcome(&self.apply("", Command::ReportLag)));
                }
                return output;
            }
            // Time passes without a working cluster, and the leader then reports that.
            "outage" if args.words.contains(&"reported") => {
                self.now += millis(args.word(1));
                Command::EndOutage
            }
            // Time passes without a leader, so deadlines fire with the next command.
            "outage" => {
                self.now += millis(args.word(1));
                return Vec::new();
            }
            "clock" => {
                self.now = instant(args.word(1));
                return Vec::new();
            }
            // States a fact that only the people know, such as `truth anna away`.
            "truth" => return Vec::new(),
            "show" => return self.format_state(),
            "events" => {
                let unread = std::mem::take(&mut self.unread_events);
                return unread.iter().map(events::format_event).collect();
            }
            "service" => return self.service(args.word(1)),
            "guessed" => return self.format_guess(args.word(1)),
            "why" => return self.why(args.word(1)),
            "outlook" => return self.outlook(&parse_chat(&args)),
            "invitable" => {
                let Command::StartChat(new) = parse_chat(&args) else {
                    unreachable!("the line describes a chat");
                };
                return vec![format!("  {}", self.state.has_free_speaker(&new))];
            }
            "languages" => return self.format_language_choice(args.word(1)),
            "options" => return self.format_language_estimate(&parse_chat(&args)),
            "staffed" => return self.format_staffed_spans(args.word(1), instant(args.word(2))),
            "explain" => return self.format_timeline(args.word(1)),
            "then" => return self.replay_decision(args.word(1), args.number("index", 0)),
            "standing" => {
                return self
                    .state
                    .current_candidates(&args.word(1).into())
                    .iter()
                    .map(|c| format!("  {} {:?}: {c}", c.agent, c.rule()))
                    .collect();
            }
            "sun" => {
                let mut order: Vec<_> = self
                    .state
                    .sun_order()
                    .into_iter()
                    .map(|(id, at)| (at, String::from(id)))
                    .collect();
                order.sort();
                return vec![format!(
                    "  {}",
                    order
                        .into_iter()
                        .map(|(_, id)| id)
                        .collect::<Vec<_>>()
                        .join(" > ")
                )];
            }
            "workspace" => parse_workspace(&args),
            verb @ ("schedule" | "extend") => parse_schedule(verb, &args),
            "region" => parse_region(&args),
            "queue" => parse_queue(&args),
            "agent" => parse_agent(&args),
            "absence" => parse_absence(&args),
            "extra-shift" => parse_extra_shift(&args),
            "remove" => {
                let id = args.word(2);
                let mut changes = vec![match args.word(1) {
                    "region" => ConfigChange::RemoveRegion(id.into()),
                    "schedule" => ConfigChange::RemoveSchedule(id.into()),
                    "queue" => ConfigChange::RemoveQueue(id.into()),
                    "agent" => ConfigChange::RemoveAgent(id.into()),
                    "absence" => ConfigChange::RemoveRoster(roster::RosterKind::Absence.key(id)),
                    "extra-shift" => {
                        ConfigChange::RemoveRoster(roster::RosterKind::ExtraShift.key(id))
                    }
                    kind => panic!("remove {kind}?"),
                }];
                if args.named.contains_key("version") {
                    changes.push(ConfigChange::IfVersion(args.number("version", 0)));
                }
                Command::Configure(changes)
            }
            "open" => Command::OpenSession {
                agent: args.word(1).into(),
                node: args.number("node", 1),
                resume: NonZeroU64::new(match args.words.contains(&"resume") {
                    true => self.epoch(&args).1,
                    false => args.number("resume", 0),
                }),
                grace_ms: args.ms("grace", 15_000),
                available: args.words.contains(&"available"),
                pulls_mail: args.words.contains(&"pulls"),
                scope: args.scope(),
            },
            "next" => {
                let (agent, epoch) = self.epoch(&args);
                Command::TakeNextMail { agent, epoch }
            }
            "held" => return self.format_hold(args.word(1)),
            "correct" => {
                let (agent, epoch) = self.epoch(&args);
                Command::CorrectLanguage {
                    agent,
                    epoch,
                    chat: args.word(2).into(),
                    language: args.word(3).into(),
                    resolved: None,
                }
            }
            "targets" => return self.format_targets(args.word(1)),
            "pile" => return self.format_pile(args.word(1)),
            "lose" => {
                let (agent, epoch) = self.epoch(&args);
                Command::LoseSession { agent, epoch }
            }
            "close" => {
                let (agent, epoch) = self.epoch(&args);
                Command::CloseSession { agent, epoch }
            }
            "backend" => return self.play_backend(&args),
            "nodelost" => Command::NodeLost {
                node: args.word(1).parse().expect("a node"),
            },
            presence @ ("available" | "break" | "finishing" | "offline") => {
                let (agent, epoch) = self.epoch(&args);
                let presence = match presence {
                    "available" => Presence::Available,
                    "break" => Presence::Break,
                    "finishing" => Presence::Finishing,
                    _ => Presence::Offline,
                };
                Command::SetPresence {
                    agent,
                    epoch,
                    presence,
                    overtime: args.words.get(2) == Some(&"overtime"),
                }
            }
            "chat" => self.parse_written_chat(&args),
            "attention" => return self.format_attention(),
            "put" => team::parse_ticket(&args),
            "follow-up" => self.parse_follow_up_chat(&args),
            "say" | "note" => self.translate_reply(&args, self.parse_messages(&args)),
            "code" | "guess" | "bounce" => self.parse_address_command(&args),
            "email" => Command::EmailTranscript {
                chat: args.word(1).into(),
                address: args.word(2).into(),
            },
            "smtp" | "deliveries" | "claim" | "report" => self.parse_outbox_command(&args),
            "delivery" => return self.format_answer_delivery(&args.word(1).into()),
            "channel" => self.parse_channel(&args),
            "receive" => self.parse_received(&args),
            "receipt" => self.parse_receipt(&args),
            "link" => return self.format_link(&args.word(1).into()),
            "hook" => self.parse_hook_command(&args),
            "answer" | "fail" | "restore" | "person" => self.parse_bot_command(&args),
            "turns" => return self.format_turns(),
            "hooks" => return self.format_hooks(),
            "outbox" => return self.format_outbox(),
            "translator" => self.parse_translator(&args),
            "translate" => self.parse_translations(&args),
            "untranslated" => return self.format_untranslated(),
            "unsay" => self.parse_removal(&args),
            "read" => self.parse_read_mark(&args),
            "transcript" => return self.format_transcript(&args.word(1).into()),
            "leave" => Command::LeaveChat {
                chat: args.word(1).into(),
            },
            "details" => contacts::parse_update(&args),
            "adopt" => contacts::parse_adoption(&args),
            "block" => self.parse_block(&args),
            "unblock" => Command::UnblockVisitor {
                chat: args.word(1).into(),
            },
            "blocks" => return self.format_blocks(),
            "signout" => Command::RevokeBrowser {
                browser: args.word(1).into(),
            },
            "rewrite" => Command::RewriteClosedChat {
                chat: args.word(1).into(),
                queue: args.word(2).into(),
                record: vec![1],
                ticket: args.text("ticket").map(|given: String| format!(":{given}")),
            },
            "contact" => return self.format_contact(args.word(1)),
            "evidence" => return self.format_evidence(args.word(1)),
            "words" => match self.parse_words(&args) {
                Some(command) => command,
                None => return vec!["  nothing new".to_owned()],
            },
            "choose" => Command::ChooseLanguage {
                chat: args.word(1).into(),
                language: args.word(2).into(),
                resolved: resolve_language(args.word(2)),
                inferred: args.words.contains(&"inferred"),
                doubtful: args.words.contains(&"doubtful"),
            },
            "rate" | "resolve-rating" | "review" => self.parse_feedback(&args),
            "quality" => return self.format_quality(args.word(1)),
            "accept" | "decline" => {
                let (agent, epoch) = self.epoch(&args);
                let chat: ChatId = args.word(2).into();
                let current = self.state.chats().get(&chat).map_or(0, |c| c.assignment);
                let assignment = args.number("assignment", current);
                if args.word(0) == "accept" {
                    Command::AcceptOffer {
                        agent,
                        epoch,
                        chat,
                        assignment,
                    }
                } else {
                    let reason = args.named.get("reason").copied().unwrap_or_default().into();
                    Command::DeclineOffer {
                        agent,
                        epoch,
                        chat,
                        assignment,
                        reason,
                    }
                }
            }
            "finish" => {
                let (agent, epoch) = self.epoch(&args);
                Command::FinishWrapUp {
                    agent,
                    epoch,
                    chat: args.word(2).into(),
                }
            }
            "transfer" => {
                let (agent, epoch) = self.epoch(&args);
                Command::TransferChat {
                    agent,
                    epoch,
                    chat: args.word(2).into(),
                    to: parse_target(&args),
                    note: "as told".into(),
                    take_back: args.words.contains(&"back"),
                }
            }
            "ask" => {
                let (agent, epoch) = self.epoch(&args);
                Command::RequestAssist {
                    agent,
                    epoch,
                    chat: args.word(2).into(),
                    purpose: match args.word(3) {
                        "handover" => AssistPurpose::Handover,
                        "consult" => AssistPurpose::Consult,
                        "join" => AssistPurpose::Join,
                        "shift_handover" => AssistPurpose::ShiftHandover,
                        other => panic!("ask for '{other}'?"),
                    },
                    to: parse_target(&args),
                    patience_ms: args.ms("patience", 0).nonzero(),
                    note: args.named.get("note").copied().unwrap_or_default().into(),
                }
            }
            "seen" => Command::VisitorSeen {
                chat: args.word(1).into(),
                node: args.number("node", 1),
            },
            "gone" => Command::VisitorGone {
                chat: args.word(1).into(),
                node: args.number("node", 1),
            },
            "callback" => Command::RequestCallBack {
                chat: args.word(1).into(),
                at: args.named.get("at").map(|at| instant(at)),
            },
            "end" | "dismiss" | "pending" | "resume" | "take" | "postpone" | "tags" => {
                self.parse_follow_up(&args)
            }
            "sign-off" => Command::SignOffAgent {
                agent: args.word(1).into(),
            },
            "close-chat" => Command::CloseChat {
                chat: args.word(1).into(),
                reason: args.words[2..].join(" "),
                last_seen: args.named.get("seen").map(|n| n.parse().expect("a number")),
            },
            "type" if !self.is_typing_logged(&args) => return vec!["  not logged".to_owned()],
            "decide" | "type" | "longer" => self.parse_handover(&args),
            "sheet" => return self.format_sheet(args.word(1)),
            "silence" => return self.format_silence(args.word(1)),
            "whose" => return self.format_turn(args.word(1)),
            "told" => return self.format_failed_transfer(args.word(1)),
            "customer" => return self.format_customer(args.word(1)),
            "figures" => return self.format_figures(args.word(1)),
            "escalate" => {
                let (agent, epoch) = self.epoch(&args);
                Command::Escalate {
                    agent,
                    epoch,
                    chat: args.word(2).into(),
                    escalation: Escalation {
                        channel: args.word(3).into(),
                        reference: args.word(4).into(),
                        due_ms: args.ms("due", 3_600_000),
                        note: String::new(),
                    },
                }
            }
            "resolve" => Command::ResolveEscalation {
                agent: args.named.get("agent").map(|agent| {
                    let agent = AgentId::from(*agent);
                    let newest = self.epochs.get(&agent).copied().unwrap_or(0);
                    (agent, args.number("epoch", newest))
                }),
                chat: args.word(1).into(),
                outcome: "solved".into(),
            },
            "emergency-close" => {
                let until = args
                    .named
                    .get("until")
                    .map_or(meridian_core::limits::TIME_MAX, |u| instant(u));
                parse_emergency_close(&args, Some(until))
            }
            "reopen" => parse_emergency_close(&args, None),
            "pin" => Command::PinLeader {
                region: Some(args.words.get(1).copied().unwrap_or_default().into()),
            },
            "unpin" => Command::PinLeader { region: None },
            "archive" => Command::ArchiveChats {
                before: UtcTime::MAX,
            },
            "cutoffs" => {
                let plan = &self.state.meta().archive;
                let queues = plan
                    .queues
                    .iter()
                    .map(|(id, q)| format!("  {id} keeps day {} and later", q.first_day));
                let events = (plan.first_event_day > 0)
                    .then(|| format!("  events keep day {} and later", plan.first_event_day));
                let waits = plan.shortenings.iter().map(|(queue, wait)| {
                    let name = queue.as_ref().map_or("events", |id| id.as_str());
                    format!("  {name}: {} days from day {}", wait.days, wait.starts_on)
                });
                let log = format!(
                    "  the log keeps entries after {}",
                    plan.log_expired_through()
                );
                return queues.chain(events).chain(waits).chain([log]).collect();
            }
            "deletenow" => {
                let queue = args.words.get(1).map(|id| (*id).into());
                Command::Configure(vec![ConfigChange::EndRetentionWait(queue)])
            }
            "erase" => Command::EraseChats {
                chats: args.words[1..].iter().map(|id| (*id).into()).collect(),
                visitors: Vec::new(),
                tickets: Vec::new(),
            },
            "settime" => Command::SetTime {
                to: instant(args.word(1)),
            },
            verb @ ("drain" | "undrain") => {
                let nodes = args.words[1..].iter().map(|n| n.parse().expect("a node"));
                Command::DrainNodes {
                    nodes: nodes.collect(),
                    within_ms: (verb == "drain").then(|| args.ms("within", 300_000)),
                }
            }
            "invite" => Command::CreateJoinToken {
                node: args.word(1).parse().expect("a node"),
                join_token: JoinToken {
                    secret: [7; 32],
                    until: self.now + args.ms("for", 3_600_000),
                    replaces: args
                        .named
                        .get("replaces")
                        .map(|n| n.parse().expect("a node")),
                    by: Default::default(),
                    at: UtcTime::EPOCH,
                },
            },
            "uninvite" => Command::DeleteJoinToken {
                node: args.word(1).parse().expect("a node"),
                why: args.words[2..].join(" "),
            },
            "record" => Command::Record {
                what: args.words[1..].join(" "),
            },
            "supervise" => Command::Supervise {
                chat: args.word(1).into(),
                mode: match args.word(2) {
                    "monitor" => Some(SupervisionMode::Monitor),
                    "whisper" => Some(SupervisionMode::Whisper),
                    "barge" => Some(SupervisionMode::Barge),
                    _ => None,
                },
            },
            "move" => Command::MoveChat {
                chat: args.word(1).into(),
                to: parse_target(&args),
                note: String::new(),
            },
            other => panic!("unknown command '{other}'"),
        };
        let session_of = match &command {
            Command::OpenSession { agent, .. } => Some(agent.clone()),
            _ => None,
        };
        let named = |name: &str| args.named.get(name).copied();
        let outcome = self.apply_as(
            named("by").unwrap_or("script"),
            args.access(),
            named("id").unwrap_or_default(),
            command,
        );
        if let (Some(agent), Ok(Answer::Session { epoch })) = (session_of, &outcome.result) {
            self.epochs.insert(agent, *epoch);
        }
        format_outcome(self.last_outcome.insert(outcome))
    }

    /// Returns the command that was applied last.
    pub fn last_command(&self) -> &Command {
        &self.log.last().expect("a command was applied").command
    }

    fn format_state(&self) -> Vec<String> {
        let mut lines = vec![format!("  t={}ms", self.now)];
        if let Some(pin) = &self.state.meta().pin {
            let (region, by, at) = (&pin.region, &pin.by, pin.at);
            lines.push(format!("  leader pinned to {region} by {by} at {at}ms"));
        }
        for (node, drain) in self.state.meta().drains.iter() {
            let (until, by) = (drain.until, &drain.by);
            lines.push(format!("  node {node} is drained by {until}ms, says {by}"));
        }
        for (node, join_token) in self.state.meta().join_tokens.iter() {
            let place = match join_token.replaces {
                Some(old) => format!(" in place of node {old}"),
                None => String::new(),
            };
            let (until, by) = (join_token.until, &join_token.by);
            lines.push(format!(
                "  node {node} is invited{place} until {until}ms by {by}"
            ));
        }
        for (id, agent) in self.state.agents() {
            let mut notes = String::new();
            if !self.state.on_shift(agent) {
                notes += ", off shift";
            }
            if agent.break_due {
                notes += ", a break is due";
            }
            lines.push(format!(
                "  agent {id}: {:?} {}/{}{notes}",
                agent.presence,
                self.state.load(id),
                agent.config.capacity
            ));
        }
        for (id, chat) in self.state.chats() {
            let place = self
                .state
                .position(chat)
                .map(|p| format!(" #{p}"))
                .unwrap_or_default();
            let phase = format_phase(&chat.phase);
            let notes = waiting::format_notes(chat);
            lines.push(format!("  chat {id}: {phase}{place}{notes}"));
        }
        lines
    }

    fn outlook(&self, ask: &Command) -> Vec<String> {
        let Command::StartChat(new) = ask else {
            return Vec::new();
        };
        let outlook = match self.state.estimate_new_chat(new) {
            Ok(outlook) => outlook,
            Err(reject) => return vec![format!("  refused: {reject}")],
        };
        let place = match outlook.place {
            0 => String::new(),
            place => format!(", place {place}"),
        };
        let wait = outlook.wait.map_or(String::new(), |w| {
            format!(", wait {} ms ({} to {})", w.mean, w.low, w.high)
        });
        let opens = outlook
            .opens
            .map_or(String::new(), |at| format!(", from {at}ms"));
        let bot = if self.state.has_bot_for(new) {
            ", a bot answers"
        } else {
            ""
        };
        vec![format!(
            "  {:?}{place}{wait}{opens}{bot}",
            outlook.availability
        )]
    }

    fn why(&self, chat: &str) -> Vec<String> {
        let chat = chat.into();
        let standing = self.state.current_candidates(&chat);
        let Some(waits) = self.state.explain_wait(&chat, &standing) else {
            return vec!["  does not wait".to_owned()];
        };
        let rules: Vec<_> = waits
            .rules
            .iter()
            .map(|(r, n)| format!("{n} {r:?}"))
            .collect();
        let at =
            |what, at: Option<UtcTime>| at.map_or(String::new(), |at| format!(", {what} {at}ms"));
        let next = waits.next_step.map(|next| {
            let (at, agents, changes) = (next.at, next.agents, next.changes.join(", "));
            format!(
                "  next step {at}ms: {agents} agents, {} at work: {changes}",
                next.at_work
            )
        });
        let rules = rules.join(", ");
        let now = format!("  {rules}{}", at("next shift", waits.next_shift));
        let skills = waits.skill_shortage.map(|shortage| format!("  {shortage}"));
        [now].into_iter().chain(skills).chain(next).collect()
    }

    /// Replays the log and lists all candidates of the decisions about a chat at `index`.
    fn replay_decision(&self, chat: &str, index: u64) -> Vec<String> {
        let chat = chat.into();
        let mut then = State::default();
        for stamped in self.log.iter().take_while(|s| s.index <= index) {
            if stamped.index == index {
                then.trace_chat(&chat);
            }
            then.apply(stamped);
        }
        let events = then.chats()[&chat].events.iter();
        let decided = events.filter(|e| e.index == index);
        decided
            .flat_map(|e| &e.candidates)
            .map(|c| format!("  {:?} {} {:?}: {c}", c.verdict, c.agent, c.rule()))
            .collect()
    }

    fn service(&self, queue: &str) -> Vec<String> {
        let m = self.state.recent_stats(&queue.into());
        let level = m
            .service_level()
            .map_or("none".into(), |l| format!("{l} %"));
        vec![format!(
            "  {} received, {} answered ({} in time), {} abandoned, level {level}, waited {} ms, {} handled in {} ms{}{}",
            m.received,
            m.answered,
            m.in_target,
            m.abandoned,
            m.wait_ms,
            m.handled,
            m.handle_ms,
            match m.missed {
                0 => String::new(),
                n => format!(", {n} more beyond the target"),
            },
            match m.estimated {
                0 => String::new(),
                n => format!(", {n} told a wait, {} ms off", m.error_ms),
            }
        )]
    }

    fn format_timeline(&self, id: &str) -> Vec<String> {
        let Some(chat) = self.state.chats().get(&id.into()) else {
            return vec![format!("  no chat '{id}'")];
        };
        let mut lines = Vec::new();
        for event in &chat.events {
            let agent = event
                .agent
                .as_ref()
                .map(|a| format!(" {a}"))
                .unwrap_or_default();
            let detail = if event.detail.is_empty() {
                String::new()
            } else {
                format!(" ({})", event.detail)
            };
            lines.push(format!(
                "  [{}] {}ms {:?}{agent}{detail}",
                event.index, event.at, event.kind
            ));
            for c in &event.candidates {
                let sign = if c.eligible() { '+' } else { '-' };
                lines.push(format!("      {sign} {} {:?}: {c}", c.agent, c.rule()));
            }
        }
        lines
    }
}

fn format_phase(phase: &Phase) -> String {
    match phase {
        Phase::Waiting => "waiting".into(),
        Phase::Offered { to, until } => {
            let to: Vec<_> = to.iter().map(|a| a.as_str()).collect();
            format!("offered to {} until {until}ms", to.join(", "))
        }
        Phase::Active { agent } => format!("active with {agent}"),
        Phase::WrapUp { agent, until } => format!("wrap-up by {agent} until {until}ms"),
        Phase::Deferred { due, .. } => format!("deferred to {due}ms"),
        Phase::Parked { due } if *due == TIME_MAX => "parked".into(),
        Phase::Parked { due } => format!("pending until {due}ms"),
        Phase::Escalated {
            channel,
            reference,
            due,
        } => format!("escalated to {channel} as {reference} until {due}ms"),
        Phase::Closed(how) => format!("closed, {how:?}").to_lowercase(),
    }
}

fn format_outcome(outcome: &Outcome) -> Vec<String> {
    let mut lines = Vec::new();
    match &outcome.result {
        Ok(Answer::Done) => {}
        Ok(Answer::Sent(r)) => lines.push(format!(
            "  sequence {} is entry {} of {}",
            r.last_sequence, r.last_number, r.newest_number
        )),
        Ok(Answer::Session { epoch }) => lines.push(format!("  session {epoch}")),
        Ok(Answer::Chat {
            chat,
            phase: p,
            ignored,
        }) => {
            lines.push(format!("  {chat} is {}", format_phase(p)));
            let ignored = ignored.iter();
            lines.extend(
                ignored.map(|i| format!("  without {} '{}': {}", i.field, i.value, i.reason)),
            );
        }
        Err(reject) => lines.push(format!("  refused: {reject}")),
    }
    for effect in &outcome.effects {
        match effect {
            Effect::OfferMade {
                agent,
                chat,
                assignment,
                until,
            } => lines.push(format!(
                "  {agent} is offered {chat} (no. {assignment}) until {until}ms"
            )),
            Effect::OfferWithdrawn {
                agent,
                chat,
                assignment,
            } => lines.push(format!(
                "  the offer of {chat} (no. {assignment}) to {agent} is withdrawn"
            )),
            Effect::SessionFenced { agent, epoch } => {
                lines.push(format!("  session {epoch} of {agent} is fenced"))
            }
            Effect::ChatChanged { .. }
            | Effect::PageChanged { .. }
            | Effect::TurnChanged { .. }
            | Effect::AgentChanged { .. }
            | Effect::ConfigChanged => {}
        }
    }
    lines
}
