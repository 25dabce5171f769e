//! A routing fixture of any size, shared by the core's benchmarks and `tests/bench`.
#![allow(clippy::disallowed_types)] // Benchmarks need a clock; the core has none.
#![allow(dead_code)] // Each benchmark uses a subset.

pub mod mixed_team;

use std::time::Instant;

use meridian_core::command::*;
use meridian_core::ids::*;
use meridian_core::model::effect::Answer;
use meridian_core::model::*;
use meridian_core::state::State;
use meridian_time::{Millis, UtcTime};

const LANGUAGES: [&str; 8] = ["en", "es", "pt-BR", "de", "fr", "ja", "hi", "ar"];
const REGIONS: [&str; 3] = ["ap", "eu", "us"];

/// The capacity of each agent.
pub const CAPACITY: u32 = 3;

/// Returns the id of chat `n`, as long as a node-generated id.
pub fn chat_id(n: usize) -> ChatId {
    format!("{n:023}").into()
}

/// Returns the id of agent `n`.
pub fn agent_id(n: usize) -> AgentId {
    format!("a{n}").as_str().into()
}

/// Returns the median duration of `sample` calls in microseconds.
#[inline(never)] // Callgrind counts the instructions inside it.
pub fn each(sample: usize, mut one: impl FnMut(usize)) -> f64 {
    let timed = |n| {
        let began = Instant::now();
        one(n);
        began.elapsed()
    };
    let mut times: Vec<_> = (0..sample).map(timed).collect();
    times.sort_unstable();
    times[sample / 2].as_secs_f64() * 1e6
}

/// Three regions, one queue, and people who speak eight languages.
pub struct World {
    /// The routing state.
    pub state: State,
    index: u64,
}

impl World {
    /// Creates `agents` offline agents whose shift begins at `shift`.
    pub fn new(agents: usize, shift: i64) -> Self {
        let mut world = Self {
            state: State::default(),
            index: 0,
        };
        let mut changes = vec![ConfigChange::PutSchedule(Schedule {
            id: "s".into(),
            spans: vec![Span {
                start: UtcTime::from_millis(shift),
                end: UtcTime::from_millis(1 << 40),
            }],
            horizon: UtcTime::from_millis(1 << 40),
            zone_data: String::new(),
            source: vec![],
            offer_cutoff_ms: Millis::ZERO,
            handover_ms: None,
            requeue_on_timeout: false,
        })];
        changes.extend(REGIONS.map(|id| {
            ConfigChange::PutRegion(Region {
                id: id.into(),
                name: String::new(),
                time_zone: "Etc/UTC".into(),
                schedule: "s".into(),
                neighbors: vec![],
            })
        }));
        changes.push(ConfigChange::PutQueue(Queue {
            id: "q".into(),
            offer_timeout_ms: Millis::HOUR,
            max_wait_ms: Millis::DAY,
            max_size: 1_000_000,
            ..Queue::default()
        }));
        changes.extend((0..agents).map(|n| {
            ConfigChange::PutAgent(Agent {
                id: agent_id(n),
                name: "x".into(),
                region: REGIONS[n % 3].into(),
                schedule: Some("s".into()),
                languages: vec![LanguageLevel {
                    language: LANGUAGES[n % 8].into(),
                    level: Level::Native,
                }],
                queues: vec!["q".into()],
                capacity: CAPACITY,
                ..Agent::default()
            })
        }));
        world
            .apply(Command::Configure(changes))
            .expect("the world is accepted");
        world
    }

    /// Creates `agents` people at work who all differ in skills. Chats fill their slots, and
    /// `waiting` more are in line. One chat has ended, so waits can be estimated.
    pub fn with_busy_specialists(agents: usize, waiting: usize) -> Self {
        let mut world = Self::new(agents, 0);
        let changes = (0..agents).map(|n| {
            let mut agent = world.state.agents()[&agent_id(n)].config.clone();
            agent.skills = vec![SkillLevel {
                skill: format!("s{n}").as_str().into(),
                level: 1,
            }];
            ConfigChange::PutAgent(agent)
        });
        let configure = Command::Configure(changes.collect());
        world.apply(configure).expect("the skills are accepted");

        world.come(0);
        world.chat(0, 1);
        world.apply(world.acceptance(0));
        world.pass_time(Millis::from_mins(2));
        world.apply(world.end(0));

        for n in 1..agents {
            world.come(n);
        }
        for n in 1..=agents * CAPACITY as usize + waiting {
            world.chat(n, 1);
        }
        world
    }

    /// Lets time pass before the next command.
    pub fn pass_time(&mut self, time: Millis) {
        self.index += time.to_u64();
    }

    /// Stamps a command as the next log entry, one millisecond after the previous one.
    pub fn stamped(&mut self, command: Command) -> StampedCommand {
        self.index += 1;
        StampedCommand::new(
            self.index,
            UtcTime::from_millis(self.index as i64),
            "",
            command,
        )
    }

    /// Applies a command. Returns `None` if it is rejected.
    pub fn apply(&mut self, command: Command) -> Option<Answer> {
        let stamped = self.stamped(command);
        self.state.apply(&stamped).result.ok()
    }

    /// Returns the parameters of chat `n`.
    pub fn new_chat(n: usize, weight: u32) -> NewChat {
        NewChat {
            chat: chat_id(n),
            queue: "q".into(),
            languages: vec![WantedLanguage {
                language: LANGUAGES[n % 8].into(),
                weight: 1_000,
            }],
            weight: std::num::NonZeroU32::new(weight),
            ..NewChat::default()
        }
    }

    /// Starts chat `n`.
    pub fn chat(&mut self, n: usize, weight: u32) {
        self.apply(Command::StartChat(Self::new_chat(n, weight)))
            .expect("the chat is accepted");
    }

    /// Opens a session for agent `n`, who starts on a break.
    pub fn open(&mut self, n: usize) {
        self.apply(Command::OpenSession {
            agent: agent_id(n),
            node: 1,
            resume: None,
            grace_ms: Millis::SECOND,
            available: false,
            pulls_mail: false,
            scope: None,
        });
    }

    /// Makes agent `n` available.
    pub fn be_available(&mut self, n: usize) {
        self.apply(Command::SetPresence {
            agent: agent_id(n),
            epoch: 1,
            presence: Presence::Available,
            overtime: false,
        });
    }

    /// Sends agent `n` on a break.
    pub fn take_break(&mut self, n: usize) {
        self.apply(Command::SetPresence {
            agent: agent_id(n),
            epoch: 1,
            presence: Presence::Break,
            overtime: false,
        });
    }

    /// Opens a session for agent `n` and makes them available.
    pub fn come(&mut self, n: usize) {
        self.open(n);
        self.be_available(n);
    }

    /// Returns the command that accepts the offer of chat `n`.
    pub fn acceptance(&self, n: usize) -> Command {
        let chat = &self.state.chats()[&chat_id(n)];
        let Phase::Offered { to, .. } = &chat.phase else {
            panic!("the chat is not offered: {:?}", chat.phase);
        };
        Command::AcceptOffer {
            agent: to[0].clone(),
            epoch: 1,
            chat: chat.id.clone(),
            assignment: chat.assignment,
        }
    }

    /// Returns the command by which the owner ends chat `n`.
    pub fn end(&self, n: usize) -> Command {
        let chat = &self.state.chats()[&chat_id(n)];
        let Phase::Active { agent } = &chat.phase else {
            panic!("the chat is not active: {:?}", chat.phase);
        };
        Command::EndChat {
            agent: agent.clone(),
            epoch: 1,
            chat: chat.id.clone(),
            last_seen: None,
        }
    }
}
