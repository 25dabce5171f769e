//! Plays the agents and visitors of the example week against a copy of the state.
//!
//! The routing core decides every offer. The result is the list of commands that it accepted.

use std::collections::BTreeMap;

use meridian_engine::language::attach_resolved_tags;
use meridian_routing::command::{Command, StampedCommand, TransferTo};
use meridian_routing::ids::{AgentId, ChatId, Epoch, Millis, NodeId};
use meridian_routing::model::conversation::{EntryList, MessageBatch, Participant, Person};
use meridian_routing::model::effect::{Answer, Effect};
use meridian_routing::model::quality::ChatFeedback;
use meridian_routing::model::{Phase, Presence};
use meridian_routing::state::{Chat, State};

use super::ACTOR;
use super::texts::TEXTS;
use super::visits::{BILLING_QUEUE, Dice, ExampleVisit, HOUR, MINUTE, SECOND, draw_visits};

const SEED: u64 = 39;
/// The quiet time at the end of the week, after which no live figure shows an example chat.
const QUIET_MS: Millis = HOUR;
const GRACE_MS: u32 = 30_000;
const RATINGS: [u32; 12] = [5, 5, 5, 5, 5, 5, 5, 4, 4, 4, 3, 2];

/// The commands of a week.
#[derive(Default)]
pub(super) struct ExampleWeek {
    /// Each command with its leader's timestamp, in order.
    pub(super) commands: Vec<(Millis, Command)>,
    /// The sessions that the commands open.
    pub(super) sessions: Vec<(AgentId, Epoch)>,
}

/// An action whose commands depend on the state at its time.
enum PlannedAction {
    SignOn(AgentId),
    ChoosePresence(AgentId, Presence),
    SignOff(AgentId),
    Arrive(ChatId),
    /// The visitor leaves, unless an agent has the chat.
    GiveUp(ChatId),
    Accept(AgentId, ChatId, u64),
    Execute(Box<Command>),
}

struct WeekPlayer {
    state: State,
    node: NodeId,
    dice: Dice,
    now: Millis,
    visits: BTreeMap<ChatId, ExampleVisit>,
    /// The actions by their time, and by the order in which they were planned.
    agenda: BTreeMap<(Millis, usize), PlannedAction>,
    planned: usize,
    week: ExampleWeek,
}

/// Plays the time from the state's last command to `until`. Leaves no chat open and no agent on.
pub(super) fn plan_week(state: State, node: NodeId, until: Millis) -> ExampleWeek {
    let mut player = WeekPlayer {
        now: state.meta().now,
        state,
        node,
        dice: Dice::new(SEED),
        visits: BTreeMap::new(),
        agenda: BTreeMap::new(),
        planned: 0,
        week: ExampleWeek::default(),
    };
    player.plan_shifts(until - QUIET_MS / 2);
    player.plan_arrivals(until - QUIET_MS);

    while let Some(action) = player.take_next_action() {
        player.perform(action);
    }

    player.now = until;
    player.execute(Command::Tick);
    player.week
}

impl WeekPlayer {
    fn plan(&mut self, at: Millis, action: PlannedAction) {
        self.planned += 1;
        self.agenda.insert((at, self.planned), action);
    }

    fn plan_command(&mut self, at: Millis, command: Command) {
        self.plan(at, PlannedAction::Execute(Box::new(command)));
    }

    /// Plans each agent's working days, with a lunch break, in the hours of their region.
    fn plan_shifts(&mut self, end: Millis) {
        let mut shifts = Vec::new();
        for (id, agent) in self.state.agents().iter().filter(|(_, a)| !a.config.bot) {
            let region = self.state.regions().get(&agent.config.region);
            let hours = region.and_then(|region| self.state.schedules().get(&region.schedule));
            let spans = hours.into_iter().flat_map(|hours| &hours.spans);
            let spans = spans.map(|span| span.start.max(self.now)..span.end.min(end));
            shifts.extend(
                spans
                    .filter(|span| !span.is_empty())
                    .map(|span| (id.clone(), span)),
            );
        }

        for (agent, shift) in shifts {
            let lunch = shift.start + self.dice.draw(4 * HOUR..6 * HOUR);
            let back = lunch + 45 * MINUTE;
            self.plan(shift.start, PlannedAction::SignOn(agent.clone()));
            if back < shift.end {
                self.plan(
                    lunch,
                    PlannedAction::ChoosePresence(agent.clone(), Presence::Break),
                );
                self.plan(
                    back,
                    PlannedAction::ChoosePresence(agent.clone(), Presence::Available),
                );
            }
            self.plan(shift.end, PlannedAction::SignOff(agent));
        }
    }

    fn plan_arrivals(&mut self, end: Millis) {
        for (visit, number) in draw_visits(&self.dice, self.now..end).into_iter().zip(1..) {
            let chat = ChatId::from(format!("example-{number:03}"));
            self.plan(visit.arrival, PlannedAction::Arrive(chat.clone()));
            self.plan(
                visit.arrival + visit.patience,
                PlannedAction::GiveUp(chat.clone()),
            );
            self.visits.insert(chat, visit);
        }
    }

    /// Advances the time to the next action, or to an earlier deadline while a visitor waits.
    fn take_next_action(&mut self) -> Option<PlannedAction> {
        let (&(at, _), _) = self.agenda.first_key_value()?;
        let is_urgent = self.state.chats().values().any(|chat| is_waiting(chat));
        let deadline = self.state.next_deadline();

        if let Some(deadline) = deadline.filter(|deadline| is_urgent && *deadline < at) {
            self.now = deadline;
            return Some(PlannedAction::Execute(Box::new(Command::Tick)));
        }
        self.now = at;
        self.agenda.pop_first().map(|(_, action)| action)
    }

    /// Applies a command, and plans the answers to its offers. Returns `None` if it was rejected.
    fn execute(&mut self, command: Command) -> Option<Answer> {
        let stamped = StampedCommand::new(
            self.state.meta().index + 1,
            self.state.meta().stamp_of(self.now),
            ACTOR,
            attach_resolved_tags(&self.state, command),
        );
        let outcome = self.state.apply(&stamped);

        // A rejected command still fires the deadlines that are due.
        let kept = outcome
            .result
            .as_ref()
            .map_or(Command::Tick, |_| stamped.command);
        self.week.commands.push((stamped.at, kept));

        for effect in outcome.effects {
            if let Effect::OfferMade {
                agent,
                chat,
                assignment,
                ..
            } = effect
            {
                let slowest = if self.dice.draw_chance(12) { 70 } else { 16 };
                let at = self.now + self.dice.draw(3 * SECOND..slowest * SECOND);
                self.plan(at, PlannedAction::Accept(agent, chat, assignment));
            }
        }
        outcome.result.ok()
    }

    fn perform(&mut self, action: PlannedAction) {
        match action {
            PlannedAction::SignOn(agent) => self.sign_on(agent),
            PlannedAction::ChoosePresence(agent, presence) => self.choose_presence(agent, presence),
            PlannedAction::SignOff(agent) => self.sign_off(agent),
            PlannedAction::Arrive(chat) => {
                let new = self.visits[&chat].to_new_chat(chat);
                self.execute(Command::StartChat(new));
            }
            PlannedAction::GiveUp(chat) => {
                if self
                    .state
                    .chats()
                    .get(&chat)
                    .is_some_and(|chat| is_waiting(chat))
                {
                    self.execute(Command::LeaveChat { chat });
                }
            }
            PlannedAction::Accept(agent, chat, assignment) => self.accept(agent, chat, assignment),
            PlannedAction::Execute(command) => {
                self.execute(*command);
            }
        }
    }

    fn find_epoch(&self, agent: &AgentId) -> Epoch {
        self.state.agents()[agent].epoch
    }

    fn sign_on(&mut self, agent: AgentId) {
        self.execute(Command::OpenSession {
            agent: agent.clone(),
            node: self.node,
            resume: 0,
            grace_ms: GRACE_MS,
        });

        let session = (agent.clone(), self.find_epoch(&agent));
        self.week.sessions.push(session);
        self.choose_presence(agent, Presence::Available);
    }

    fn choose_presence(&mut self, agent: AgentId, presence: Presence) {
        self.execute(Command::SetPresence {
            epoch: self.find_epoch(&agent),
            agent,
            presence,
            overtime: false,
        });
    }

    /// Signs an agent off once their chats are finished.
    fn sign_off(&mut self, agent: AgentId) {
        if self.state.load(&agent) > 0 {
            self.choose_presence(agent.clone(), Presence::Break);
            return self.plan(self.now + 2 * MINUTE, PlannedAction::SignOff(agent));
        }

        let epoch = self.find_epoch(&agent);
        self.execute(Command::CloseSession { agent, epoch });
    }

    /// Accepts an offer, and plans the conversation up to its transfer or its end.
    fn accept(&mut self, agent: AgentId, chat: ChatId, assignment: u64) {
        let Some(visit) = self.visits.get(&chat).cloned() else {
            return;
        };
        let epoch = self.find_epoch(&agent);
        let command = Command::AcceptOffer {
            agent: agent.clone(),
            epoch,
            chat: chat.clone(),
            assignment,
        };
        if self.execute(command).is_none() {
            return;
        }

        let config = &self.state.agents()[&agent].config;
        let serves_billing = config
            .queues
            .iter()
            .any(|q| q.queue.as_str() == BILLING_QUEUE);
        let language = primary_subtag(&visit.audience.tag);
        let mut spoken = config.languages.iter();
        let is_understood = spoken.any(|own| primary_subtag(own.language.as_str()) == language);

        let mut handling = PlannedHandling {
            agent,
            epoch,
            chat,
            assignment,
            at: self.now,
            lines: 0,
        };
        if !is_understood {
            self.plan_line(&mut handling, false, &TEXTS.apology);
        }
        if visit.needs_billing() && !serves_billing {
            self.plan_transfer(handling, &visit, is_understood);
        } else {
            self.plan_dialogue(handling, &visit, is_understood);
        }
    }

    fn plan_line(&mut self, handling: &mut PlannedHandling, by_visitor: bool, text: &str) {
        let by = if by_visitor {
            Participant::VISITOR
        } else {
            Participant {
                person: Person::Agent(handling.agent.clone()),
                epoch: handling.epoch,
            }
        };
        let slowest = if handling.lines == 0 { 25 } else { 110 };
        handling.at += self.dice.draw(8 * SECOND..slowest * SECOND);
        handling.lines += 1;

        let batch = MessageBatch {
            chat: handling.chat.clone(),
            by,
            list: EntryList::Public,
            sender: format!("{}-{}", handling.assignment, handling.lines),
            first_sequence: 1,
            messages: vec![text.into()],
            by_email: false,
        };
        self.plan_command(handling.at, Command::SendMessages(batch));
    }

    fn plan_transfer(
        &mut self,
        mut handling: PlannedHandling,
        visit: &ExampleVisit,
        is_understood: bool,
    ) {
        let audience = if is_understood {
            visit.audience
        } else {
            TEXTS.english()
        };
        self.plan_line(&mut handling, false, &audience.transfer);

        let PlannedHandling {
            agent,
            epoch,
            chat,
            at,
            ..
        } = handling;
        let transfer = Command::TransferChat {
            agent,
            epoch,
            chat: chat.clone(),
            to: TransferTo::Queue(BILLING_QUEUE.into()),
            note: visit.fill_line("Payment question about order {order}."),
            take_back: false,
        };
        self.plan_command(at + 10 * SECOND, transfer);
        self.plan(at + MINUTE + visit.patience, PlannedAction::GiveUp(chat));
    }

    fn plan_dialogue(
        &mut self,
        mut handling: PlannedHandling,
        visit: &ExampleVisit,
        is_understood: bool,
    ) {
        let english = &TEXTS.english().dialogues()[visit.tag];
        let lines = if is_understood {
            visit.lines
        } else {
            english.as_slice()
        };
        for (number, line) in lines.iter().enumerate().skip(1) {
            self.plan_line(&mut handling, number % 2 == 0, &visit.fill_line(line));
        }

        let PlannedHandling {
            agent,
            epoch,
            chat,
            at,
            ..
        } = handling;
        let end = at + self.dice.draw(10 * SECOND..40 * SECOND);
        let tag = Command::SetTags {
            agent: agent.clone(),
            epoch,
            chat: chat.clone(),
            tags: vec![visit.tag.to_owned()],
        };
        self.plan_command(end, tag);
        self.plan_command(
            end,
            Command::EndChat {
                agent: agent.clone(),
                epoch,
                chat: chat.clone(),
            },
        );
        self.plan_rating(end + MINUTE, &chat, visit);

        let finished = end + self.dice.draw(8 * SECOND..25 * SECOND);
        self.plan_command(finished, Command::FinishWrapUp { agent, epoch, chat });
    }

    fn plan_rating(&mut self, at: Millis, chat: &ChatId, visit: &ExampleVisit) {
        let (rating, comment) = match self.dice.pick(&RATINGS) {
            _ if visit.is_complaint => (1, TEXTS.complaint_comment.clone()),
            _ if self.dice.draw_chance(55) => return,
            5 if self.dice.draw_chance(30) => (5, visit.audience.praise.clone()),
            rating => (rating, String::new()),
        };

        let rating = ChatFeedback::from_rating(chat.clone(), rating, comment);
        self.plan_command(at, Command::RecordFeedback(Box::new(rating)));
    }
}

/// One agent's part of a chat, while its messages are planned.
struct PlannedHandling {
    agent: AgentId,
    epoch: Epoch,
    chat: ChatId,
    assignment: u64,
    /// Time of the last planned message.
    at: Millis,
    /// Number of planned messages.
    lines: u32,
}

fn is_waiting(chat: &Chat) -> bool {
    matches!(
        chat.phase,
        Phase::Waiting | Phase::Offered { .. } | Phase::Deferred { .. }
    )
}

fn primary_subtag(tag: &str) -> &str {
    tag.split('-').next().unwrap_or_default()
}
