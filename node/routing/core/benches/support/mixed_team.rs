//! A team whose members all differ in languages, skills and offices, and ever new kinds of chats.

use std::ops::Range;

use meridian_core::command::*;
use meridian_core::model::language::ResolvedLanguage;
use meridian_core::model::*;
use meridian_time::Millis;

use super::{CAPACITY, REGIONS, World, agent_id, chat_id};

const TAGS: [&str; 24] = [
    "en", "es", "pt-BR", "de", "fr", "ja", "hi", "ar", "it", "nl", "pl", "tr", "ko", "sv", "da",
    "fi", "cs", "el", "he", "id", "th", "uk", "vi", "ro",
];
const SKILLS: usize = 20;
/// The number of the first chat of a new kind. The chats that fill the team's slots come before.
const FIRST_KIND: usize = 1_000_000;
/// The number of the first chat of an ordinary day.
pub const FIRST_ORDINARY: usize = 2_000_000;

impl World {
    /// Creates `agents` free people at work. Each has a native language and two skills. Most speak
    /// English too, and half of them a third language. One chat has ended, so waits can be
    /// estimated.
    pub fn with_mixed_team(agents: usize) -> Self {
        let mut world = Self::new(agents, 0);
        let learned = TAGS.map(|tag| ConfigChange::LearnLanguage(resolve_tag(tag)));
        let people = (0..agents).map(|n| {
            ConfigChange::PutAgent(Agent {
                languages: list_spoken(n),
                skills: list_skills(n, 1 + (n / 7 % 10) as u32),
                ..world.state.agents()[&agent_id(n)].config.clone()
            })
        });
        let configure = Command::Configure(learned.into_iter().chain(people).collect());
        world.apply(configure).expect("the team is accepted");

        for n in 0..agents {
            world.come(n);
        }
        world.chat(0, 1);
        world.apply(world.acceptance(0));
        world.pass_time(Millis::from_mins(2));
        world.apply(world.end(0));
        world
    }

    /// Creates a mixed team without a free slot, and one waiting chat of each of `kinds` kinds.
    pub fn with_waiting_kinds(agents: usize, kinds: usize) -> Self {
        let mut world = Self::with_mixed_team(agents);
        for n in 0..agents {
            let new = NewChat {
                languages: list_wanted(&[n % TAGS.len()]),
                preferred_agent: Some(agent_id(n)),
                ..Self::new_chat(1 + n, CAPACITY)
            };
            world.start(new);
        }

        for kind in 0..kinds {
            world.start(build_chat_with_languages(kind));
        }
        world
    }

    /// Gives some agents a skill that nobody has, in one change.
    pub fn teach_new_skill(&mut self, agents: Range<usize>) {
        let changes = agents.map(|n| {
            let mut agent = self.state.agents()[&agent_id(n)].config.clone();
            agent.skills.push(SkillLevel {
                skill: format!("new{n}").as_str().into(),
                level: 1,
            });
            ConfigChange::PutAgent(agent)
        });

        let configure = Command::Configure(changes.collect());
        self.apply(configure).expect("the skills are accepted");
    }

    /// Starts a chat.
    pub fn start(&mut self, new: NewChat) {
        self.apply(Command::StartChat(new))
            .expect("the chat is accepted");
    }
}

/// Returns a chat with a list of languages that no other `kind` has, from one of three time zones.
pub fn build_chat_with_languages(kind: usize) -> NewChat {
    let count = TAGS.len();
    let first = kind % count;
    let second = (first + 1 + kind / count % (count - 1)) % count;
    let mut languages = list_wanted(&[first, second]);
    languages[1].weight -= 1 + (kind / (count * (count - 1))) as u32;

    let mut new = NewChat {
        chat: chat_id(FIRST_KIND + kind),
        languages,
        ..World::new_chat(0, 1)
    };
    let distances = REGIONS.iter().zip(kind..);
    new.visit.zone_distances = distances
        .map(|(region, n)| ((*region).into(), n as u32 % 3 * 360))
        .collect();
    new
}

/// Returns chat `n` of an ordinary day, from one of three time zones. A third of the visitors want
/// English, and the others accept it after their own language. Every other chat needs a skill.
pub fn build_ordinary_chat(n: usize) -> NewChat {
    let own = 1 + n / 3 % (TAGS.len() - 1);
    let languages = match n % 3 {
        0 => list_wanted(&[0]),
        _ => list_wanted(&[own, 0]),
    };
    let mut skills = list_skills(n / 2 % 2, 1);
    skills.truncate(n % 2);

    NewChat {
        chat: chat_id(FIRST_ORDINARY + n),
        languages,
        skills,
        ..build_chat_with_languages(n / 5)
    }
}

/// Returns a chat in English that needs a skill at a level that no other `kind` below 200 needs.
pub fn build_chat_with_skills(kind: usize) -> NewChat {
    let mut skills = list_skills(kind, 1 + (kind / SKILLS) as u32);
    skills.truncate(1);

    NewChat {
        languages: list_wanted(&[0]),
        skills,
        ..build_chat_with_languages(kind)
    }
}

fn list_wanted(tags: &[usize]) -> Vec<WantedLanguage> {
    let wanted = tags.iter().map(|tag| WantedLanguage {
        language: TAGS[*tag].into(),
        weight: 1_000,
    });
    wanted.collect()
}

fn list_spoken(agent: usize) -> Vec<LanguageLevel> {
    let mut spoken = vec![(agent % TAGS.len(), Level::Native)];
    if !agent.is_multiple_of(5) {
        spoken.push((0, Level::Fluent));
    }
    if agent % 14 < 7 {
        spoken.push((agent / TAGS.len() % TAGS.len(), Level::Working));
    }
    spoken.sort_by_key(|(tag, _)| *tag);
    spoken.dedup_by_key(|(tag, _)| *tag);

    let levels = spoken.into_iter().map(|(tag, level)| LanguageLevel {
        language: TAGS[tag].into(),
        level,
    });
    levels.collect()
}

fn list_skills(n: usize, level: u32) -> Vec<SkillLevel> {
    let first = n % SKILLS;
    let second = (first + 1 + n / SKILLS % (SKILLS - 1)) % SKILLS;

    let skills = [first, second].map(|skill| SkillLevel {
        skill: format!("s{skill}").as_str().into(),
        level,
    });
    skills.into()
}

/// Returns locale data by which a language is near only to itself.
pub fn resolve_tag(tag: &str) -> ResolvedLanguage {
    let key = format!("{}-Latn", &tag[..2]);
    ResolvedLanguage {
        language: tag.into(),
        data: "1".to_owned(),
        near: vec![(key.clone(), 0)],
        key,
        region: "ZZ".to_owned(),
        group: 0,
        paradigm: false,
        regions: Vec::new(),
        elsewhere: 0,
    }
}
