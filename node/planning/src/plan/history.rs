//! Turns recorded events into visits that can be replayed.
//!
//! Each wait for a person is one visit, at its recorded time and in its recorded queue. A transfer
//! is thus a visit of its own, and the time with bots is left out. Work that followed no wait, such
//! as an assist, joins the backlog and is not counted.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::num::NonZeroU32;
use std::ops::Range;

use meridian_core::command::NewChat;
use meridian_core::ids::{AgentId, OrEmpty, non_empty};
use meridian_core::model::conversation::VisitorProof;
use meridian_core::model::language::UNDETERMINED;
use meridian_core::model::{WantedLanguage, Workspace};
use meridian_engine::convert::api::skills_from_api;
use meridian_integrations::email::EMAIL_CHANNEL;
use meridian_proto::livechat::v1::event::Fact;
use meridian_proto::livechat::v1::{self as api, HandlingResult, OfferResult, WaitResult};
use meridian_proto::time::{Duration, ToMillis as _};
use meridian_time::{Millis, UtcTime};

use super::attendance::RecordedStatus;
use super::fit::{Handling, PATIENCE_DEFAULT, PatienceSamples, fit_slowdown};
use super::{CHATS_MIN, PlanError};
use crate::chance::{Dice, LogNormal};
use crate::measurement::{Measurement, UNCOUNTED_PREFIX};
use crate::simulator::{Act, OfferResponse, SLOWDOWN_DEFAULT, Task, Visit};

/// Number of offers of a visit whose responses are drawn, after the recorded ones.
const DRAWN_RESPONSES: usize = 3;
/// Maximum time between a recorded visit and an additional one that is like it.
const COPY_SPREAD_MS: Millis = Millis::from_mins(15);

/// The past, as far as a replay needs it.
pub(super) struct History {
    pub period: Range<UtcTime>,
    /// The recorded figures.
    pub was: Measurement,
    pub visits: Vec<PastVisit>,
    /// Each person's statuses, in order. They may begin before the period.
    pub statuses: BTreeMap<AgentId, Vec<RecordedStatus>>,
    /// The versions of the configuration under which the chats arrived.
    pub config_versions: BTreeSet<u64>,
    pub slowdown: f64,
    pub patience: LogNormal,
    /// All responses to offers.
    responses: Vec<OfferResponse>,
    /// The live visits that have handlings; without any, the other ones.
    typical: Vec<usize>,
}

/// One recorded wait with the work that followed it.
#[derive(Clone, Default)]
pub(super) struct PastVisit {
    arrival: UtcTime,
    pub chat: NewChat,
    waited: Millis,
    /// True if the visitor's patience ended the wait.
    has_left: bool,
    responses: Vec<OfferResponse>,
    handlings: Vec<Handling>,
    /// True if an agent passed the chat on, so that its handlings are not whole chats.
    is_split: bool,
    /// The share of the last handling that was its wrap-up.
    wrap_up_share: f64,
}

impl PastVisit {
    fn is_asynchronous(&self) -> bool {
        self.chat.visit.proof == VisitorProof::Email
    }
}

impl History {
    /// Draws what the record leaves open, and adds `busier` percent of visits. The same seed gives
    /// each recorded visit the same luck.
    pub fn draw_visits(&self, seed: u64, busier: u32) -> Vec<Visit> {
        let dice = Dice::new(seed);
        let visits = self.visits.iter().map(|past| self.complete(past, &dice));
        let mut visits = Vec::from_iter(visits);

        for number in 0..self.visits.len() * busier as usize / 100 {
            let like = &self.visits[dice.draw(0..self.visits.len() as i64) as usize];
            let arrival = like.arrival + dice.draw_millis(-COPY_SPREAD_MS..COPY_SPREAD_MS);
            let mut copy = PastVisit {
                arrival: Some(arrival)
                    .filter(|at| self.period.contains(at))
                    .unwrap_or(like.arrival),
                chat: like.chat.clone(),
                handlings: like.handlings.clone(),
                wrap_up_share: like.wrap_up_share,
                ..PastVisit::default()
            };
            copy.chat.chat = format!("{}-{number}", like.chat.chat).into();
            visits.push(self.complete(&copy, &dice));
        }
        visits
    }

    fn complete(&self, past: &PastVisit, dice: &Dice) -> Visit {
        let patience = if past.is_asynchronous() {
            None
        } else if past.has_left {
            Some(past.waited)
        } else {
            Some(self.patience.draw_above(dice, past.waited))
        };
        let drawn = (0..DRAWN_RESPONSES).map(|_| dice.pick(&self.responses));

        // A visitor who left would have made as much work as any other.
        let worked = if past.handlings.is_empty() {
            &self.visits[dice.pick(&self.typical)]
        } else {
            past
        };
        let handlings = worked.handlings.iter();
        let effort: f64 = handlings.map(|h| h.compute_effort(self.slowdown)).sum();
        let wrap_up = Millis::new((effort * worked.wrap_up_share) as i64);

        Visit {
            arrival: past.arrival,
            chat: past.chat.clone(),
            patience,
            responses: past.responses.iter().copied().chain(drawn).collect(),
            tasks: [
                Task::new(Millis::new(effort as i64) - wrap_up, Act::End),
                Task::new(wrap_up, Act::FinishWrapUp),
            ]
            .into(),
        }
    }
}

/// A chat whose close has not been read yet.
#[derive(Default)]
struct OpenChat {
    start: api::ChatStarted,
    /// The queue that it asked for. It may have overflowed at once.
    first_queue: String,
    /// The responses to the offers of its current wait.
    responses: Vec<OfferResponse>,
    /// Its latest visit.
    visit: Option<usize>,
    /// The time at which an agent last released it.
    released_at: UtcTime,
}

/// An agent's open handlings by their numbers, each with its visit.
#[derive(Default)]
struct OpenHandlings {
    counted_until: UtcTime,
    by_number: BTreeMap<u64, (Option<usize>, Handling)>,
}

/// Reads events in order. Those before the period tell only of patience and of agents' statuses.
pub(super) struct HistoryBuilder {
    history: History,
    /// The time for which a messenger's visitor counts as present, by channel.
    messengers: BTreeMap<String, Millis>,
    patience: PatienceSamples,
    chats: HashMap<String, OpenChat>,
    agents: HashMap<String, OpenHandlings>,
}

impl HistoryBuilder {
    pub fn new(period: Range<UtcTime>, workspace: &Workspace) -> Self {
        let channels = workspace.channels.iter();

        Self {
            history: History {
                was: Measurement::new(period.clone()),
                period,
                visits: Vec::new(),
                statuses: BTreeMap::new(),
                config_versions: BTreeSet::new(),
                slowdown: SLOWDOWN_DEFAULT,
                patience: PATIENCE_DEFAULT,
                responses: Vec::new(),
                typical: Vec::new(),
            },
            messengers: channels
                .map(|c| (c.id.to_string(), c.idle_timeout_ms))
                .collect(),
            patience: PatienceSamples::default(),
            chats: HashMap::new(),
            agents: HashMap::new(),
        }
    }

    pub fn add(&mut self, event: &api::Event) {
        let at = UtcTime::from_millis(event.occurred_at.to_millis());
        let is_in_period = self.history.period.contains(&at);
        self.history.was.add(event);

        match &event.fact {
            Some(Fact::ChatStarted(start)) => {
                let chat = self.open_chat(event);
                chat.start = start.clone();
                chat.first_queue.clone_from(&event.queue_id);
                let version = is_in_period.then_some(start.config_version);
                self.history.config_versions.extend(version);
            }
            Some(Fact::ChatClosed(_)) => drop(self.chats.remove(&event.chat_id)),
            Some(Fact::ArrivalsRejected(rejected)) if is_in_period => {
                self.history.was.turned_away += rejected.count;
            }
            Some(Fact::OfferEnded(offer)) if is_person(&offer.agent) => {
                self.add_offer(event, offer)
            }
            Some(Fact::WaitEnded(wait)) => self.add_wait(event, wait),
            Some(Fact::HandlingStarted(handling)) if is_person(&handling.agent) => {
                self.start_handling(event, handling);
            }
            Some(Fact::HandlingEnded(handling)) if is_person(&handling.agent) => {
                self.end_handling(event, handling);
            }
            Some(Fact::AgentChanged(changed)) if is_person(&changed.agent) => {
                let statuses = self.history.statuses.entry(get_id(&changed.agent).into());
                statuses.or_default().push(RecordedStatus::new(at, changed));
            }
            _ => {}
        }
    }

    /// Estimates the people's behaviour.
    pub fn finish(self) -> Result<History, PlanError> {
        let mut history = self.history;
        let chats = history.was.tally_all().received as usize;
        if chats < CHATS_MIN {
            return Err(PlanError::ShortHistory(chats));
        }

        let visits = &history.visits;
        let handled = (0..visits.len()).filter(|i| !visits[*i].handlings.is_empty());
        let (emails, live): (Vec<_>, Vec<_>) = handled.partition(|i| visits[*i].is_asynchronous());
        history.typical = if live.is_empty() { emails } else { live };
        if history.typical.is_empty() {
            return Err(PlanError::NoWork);
        }

        let whole = history.typical.iter().filter(|i| !visits[**i].is_split);
        let handlings = whole.flat_map(|i| &visits[*i].handlings);
        history.slowdown = fit_slowdown(&Vec::from_iter(handlings));
        history.patience = self.patience.fit();

        history.responses = visits.iter().flat_map(|v| v.responses.clone()).collect();
        if history.responses.is_empty() {
            history.responses.push(OfferResponse::Accept(Millis::ZERO));
        }
        Ok(history)
    }

    fn open_chat(&mut self, event: &api::Event) -> &mut OpenChat {
        self.chats.entry(event.chat_id.clone()).or_default()
    }

    fn add_offer(&mut self, event: &api::Event, offer: &api::OfferEnded) {
        let response = match offer.result() {
            OfferResult::Accepted => OfferResponse::Accept(to_span(offer.duration)),
            OfferResult::Declined => OfferResponse::Decline(to_span(offer.duration)),
            OfferResult::Withdrawn => OfferResponse::Accept(to_span(offer.duration) + Millis::ONE),
            _ => OfferResponse::Miss,
        };
        self.open_chat(event).responses.push(response);
    }

    fn add_wait(&mut self, event: &api::Event, wait: &api::ChatWait) {
        let responses = std::mem::take(&mut self.open_chat(event).responses);
        let waited = match wait.result() {
            WaitResult::Answered => to_span(wait.open_duration),
            WaitResult::Abandoned => to_span(wait.left_after),
            WaitResult::LeftMessage => Millis::ZERO,
            _ => return,
        };
        let mut visit = PastVisit {
            arrival: UtcTime::from_millis(wait.started_at.to_millis()),
            chat: self.build_chat(event, &wait.language, ""),
            waited,
            has_left: wait.result() == WaitResult::Abandoned,
            responses,
            ..PastVisit::default()
        };

        let asked = parse_optional_id(&self.open_chat(event).first_queue);
        if let Some(queue) = asked.filter(|_| wait.cause() == api::WaitCause::Arrival) {
            visit.chat.queue = queue;
        }
        if let Some(presence_ms) = self.messengers.get(visit.chat.channel.or_empty()) {
            make_asynchronous(&mut visit.chat, Some(*presence_ms));
        } else if visit.chat.channel.or_empty() == EMAIL_CHANNEL {
            make_asynchronous(&mut visit.chat, None);
        } else if wait.result() != WaitResult::LeftMessage {
            self.patience.add(waited, visit.has_left);
        }
        self.open_chat(event).visit = self.push_visit(visit);
    }

    /// Builds the request of a chat's next visit. `language` is the visitor's first by now.
    fn build_chat(&mut self, event: &api::Event, language: &str, prefix: &str) -> NewChat {
        let chat = format!("{prefix}{}", self.history.visits.len()).into();
        let start = &self.open_chat(event).start;
        let first = Some(language).filter(|tag| !tag.is_empty());
        let others = start.languages.iter().filter(|tag| *tag != language);
        let tags = [first.unwrap_or(UNDETERMINED)].into_iter();
        let tags = tags.chain(others.map(String::as_str)).zip((3..=10).rev());

        NewChat {
            chat,
            queue: event.queue_id.as_str().into(),
            languages: Vec::from_iter(tags.map(|(tag, tenths)| WantedLanguage {
                language: tag.into(),
                weight: 100 * tenths,
            })),
            region: parse_optional_id(&start.region_id),
            skills: skills_from_api(&start.skills),
            priority: start.priority,
            vip: start.vip,
            channel: non_empty(start.channel.as_str()),
            kind: non_empty(start.kind.as_str()),
            weight: NonZeroU32::new(start.weight),
            preferred_agent: parse_optional_id(&start.preferred_agent_id),
            ..NewChat::default()
        }
    }

    /// Keeps a visit if it lies in the period, and returns its index.
    fn push_visit(&mut self, visit: PastVisit) -> Option<usize> {
        self.history.period.contains(&visit.arrival).then(|| {
            self.history.visits.push(visit);
            self.history.visits.len() - 1
        })
    }

    fn start_handling(&mut self, event: &api::Event, handling: &api::ChatHandling) {
        let at = UtcTime::from_millis(event.occurred_at.to_millis());
        let chat = self.open_chat(event);
        let is_handover = chat.released_at == at;

        let visit = if chat.visit.is_some() && (handling.wait_number != 0 || is_handover) {
            chat.visit
        } else {
            let mut chat = self.build_chat(event, &handling.language, UNCOUNTED_PREFIX);
            make_asynchronous(&mut chat, None);
            self.push_visit(PastVisit {
                arrival: at,
                chat,
                ..PastVisit::default()
            })
        };
        if !handling.assist {
            self.open_chat(event).visit = visit;
        }

        let open = self.advance_agent(&handling.agent, at);
        open.insert(handling.start_number, (visit, Handling::default()));
    }

    fn end_handling(&mut self, event: &api::Event, handling: &api::ChatHandling) {
        let at = UtcTime::from_millis(event.occurred_at.to_millis());
        self.open_chat(event).released_at = at;

        let open = self.advance_agent(&handling.agent, at);
        if let Some((Some(visit), times)) = open.remove(&handling.start_number) {
            let visit = &mut self.history.visits[visit];
            visit.handlings.push(times);
            visit.is_split |= matches!(
                handling.result(),
                HandlingResult::Transferred | HandlingResult::Requeued
            );
            visit.wrap_up_share =
                handling.wrap_up.to_millis() as f64 / handling.duration.to_millis().max(1) as f64;
        }
    }

    /// Adds the time since an agent's last change to their open handlings, and returns those.
    fn advance_agent(
        &mut self,
        agent: &Option<api::EventAgent>,
        at: UtcTime,
    ) -> &mut BTreeMap<u64, (Option<usize>, Handling)> {
        let open = self.agents.entry(get_id(agent).to_owned()).or_default();
        let chats = open.by_number.len();

        for (_, handling) in open.by_number.values_mut() {
            handling.add_time(chats, at.since(open.counted_until));
        }
        open.counted_until = at;
        &mut open.by_number
    }
}

/// Lets a chat wait like an email, once its visitor has been present for `presence_ms`.
fn make_asynchronous(chat: &mut NewChat, presence_ms: Option<Millis>) {
    chat.visit.proof = VisitorProof::Email;
    chat.by_email = presence_ms.is_none();
    chat.lease_ms = presence_ms;
    chat.topic = "Hello".to_owned();
}

fn is_person(agent: &Option<api::EventAgent>) -> bool {
    agent.as_ref().is_some_and(|agent| !agent.bot)
}

fn get_id(agent: &Option<api::EventAgent>) -> &str {
    agent.as_ref().map_or("", |agent| &agent.agent_id)
}

fn parse_optional_id<'a, T: From<&'a str>>(id: &'a str) -> Option<T> {
    (!id.is_empty()).then(|| id.into())
}

fn to_span(duration: Option<Duration>) -> Millis {
    Millis::from_u64(duration.to_millis())
}
