//! Parses script arguments into objects and commands.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Mutex;

use meridian_core::command::*;
use meridian_core::ids::*;
use meridian_core::model::language::{LanguageSource, ResolvedLanguage};
use meridian_core::model::*;
use meridian_time::{Millis, UtcTime};

use super::{instant, millis};

pub struct Args<'a> {
    pub words: Vec<&'a str>,
    pub named: BTreeMap<&'a str, &'a str>,
}

impl<'a> Args<'a> {
    pub fn parse(text: &'a str) -> Self {
        let (named, words): (Vec<_>, Vec<_>) =
            text.split_whitespace().partition(|w| w.contains('='));
        Self {
            words,
            named: named.iter().filter_map(|w| w.split_once('=')).collect(),
        }
    }
    pub fn word(&self, i: usize) -> &'a str {
        self.words
            .get(i)
            .copied()
            .unwrap_or_else(|| panic!("word {i} is missing in {:?}", self.words))
    }
    pub fn list(&self, name: &str) -> Vec<&'a str> {
        self.named
            .get(name)
            .map(|v| v.split(',').filter(|p| !p.is_empty()).collect())
            .unwrap_or_default()
    }
    /// Parses the queues of a key. `scope=` stands for a team's key that names none.
    pub fn scope(&self) -> Option<scope::SessionScope> {
        let queues = self.list("scope").into_iter().map(Into::into).collect();
        let is_given = self.named.contains_key("scope");
        is_given.then_some(scope::SessionScope { queues })
    }
    /// Parses the limits of a caller: `key=QUEUES`, and `as=supervisor:NAME`, `as=agent:ID`,
    /// `as=contact:ID` or `as=link:CHAT:ADDRESS`.
    pub fn access(&self) -> scope::CallerAccess {
        use scope::AccessHolder;
        let holder = self.named.get("as").map(|text| match text.split_once(':') {
            Some(("supervisor", name)) => AccessHolder::Supervisor(name.into()),
            Some(("agent", id)) => AccessHolder::Agent(id.into()),
            Some(("contact", id)) => AccessHolder::Contact(id.into()),
            Some(("link", rest)) => {
                let (chat, address) = rest.split_once(':').expect("a chat and an address");
                AccessHolder::Recipient(scope::hash_recipient(chat, address).to_vec())
            }
            _ => panic!("unknown holder '{text}'"),
        });
        let queues = self.list("key").into_iter().map(Into::into).collect();
        let has_key = self.named.contains_key("key");
        scope::CallerAccess {
            scope: has_key.then_some(scope::SessionScope { queues }),
            holder,
        }
    }
    pub fn text<T: From<&'a str>>(&self, name: &str) -> Option<T> {
        non_empty(*self.named.get(name)?)
    }
    /// Returns a text whose spaces are written as underscores.
    pub fn sentence(&self, name: &str) -> Option<String> {
        Some(self.named.get(name)?.replace('_', " "))
    }
    pub fn number(&self, name: &str, default: u64) -> u64 {
        self.named.get(name).map_or(default, |v| {
            v.parse()
                .unwrap_or_else(|_| panic!("{name}={v}: no number"))
        })
    }
    pub fn ms(&self, name: &str, default: u32) -> Millis {
        self.named.get(name).map_or(default.into(), |v| millis(v))
    }
}

fn parse_level(text: &str) -> Level {
    match text {
        "native" => Level::Native,
        "fluent" => Level::Fluent,
        "working" => Level::Working,
        "translated" => Level::Translated,
        _ => panic!("unknown level '{text}'"),
    }
}

/// Resolves a tag's locale data, as a node does before proposing.
pub fn resolve_language(text: &str) -> Option<ResolvedLanguage> {
    // Resolving is slow, and each random case configures the same few tags.
    static RESOLVED: Mutex<BTreeMap<String, Option<ResolvedLanguage>>> =
        Mutex::new(BTreeMap::new());

    let tag = text.split_once(':').map_or(text, |(tag, _)| tag);
    let mut resolved = RESOLVED.lock().expect("no lookup panics");
    let entry = resolved.entry(tag.to_owned());
    entry.or_insert_with(|| look_up_language(tag)).clone()
}

fn look_up_language(tag: &str) -> Option<ResolvedLanguage> {
    let wanted = meridian_language::resolve_desired(tag).ok()?;
    let near = wanted.near.into_iter().map(|(key, d)| (key, d.into()));
    let regions = wanted.regions.into_iter();
    Some(ResolvedLanguage {
        language: tag.into(),
        data: meridian_language::CLDR_VERSION.into(),
        key: wanted.variety.key,
        region: wanted.variety.region,
        group: wanted.variety.group.into(),
        paradigm: wanted.variety.paradigm,
        near: near.collect(),
        regions: regions.map(|(g, d)| (g.into(), d.into())).collect(),
        elsewhere: wanted.elsewhere.into(),
    })
}

/// `pt-BR`, `es:800`.
fn parse_wanted_language(text: &str) -> WantedLanguage {
    let (tag, weight) = text.split_once(':').unwrap_or((text, "1000"));
    WantedLanguage {
        language: tag.into(),
        weight: weight.parse().expect("a weight"),
    }
}

fn skill(text: &str) -> SkillLevel {
    let (skill, level) = text.split_once(':').unwrap_or((text, "1"));
    SkillLevel {
        skill: skill.into(),
        level: level.parse().expect("a skill level"),
    }
}

pub fn skills(args: &Args<'_>) -> Vec<SkillLevel> {
    args.list("skills").into_iter().map(skill).collect()
}

/// `0s/fluent`,
/// `30s/working/fallback/lower2/drop:billing/eu+us/nearest1/first:eu/want:billing:4/rank2/skip`.
fn parse_step(text: &str) -> RelaxationStep {
    let mut step = RelaxationStep::default();
    for (i, part) in text.split('/').enumerate() {
        let after = |prefix: &str| part.strip_prefix(prefix);
        let number = |digits: &str| digits.parse::<u32>().ok();
        match part {
            _ if i == 0 => step.after_ms = millis(part),
            "fallback" => step.fallback_languages = true,
            "default" => step.default_language = true,
            "exact" => step.language_match = LanguageMatch::Exact,
            "far" => step.language_match = LanguageMatch::Far,
            "script" => step.language_match = LanguageMatch::Script,
            "skip" => step.skip_if_unstaffed = true,
            "native" | "fluent" | "working" | "translated" => {
                step.language_level = parse_level(part)
            }
            _ if let Some(w) = after("q").and_then(number) => {
                step.language_weight = NonZeroU32::new(w / 10)
            }
            _ if let Some(off) = after("lower").and_then(number) => step.lower_skills_by = off,
            _ if let Some(near) = after("nearest").and_then(number) => {
                step.nearest_regions = Some(near)
            }
            _ if let Some(rank) = after("rank").and_then(number) => step.max_rank = rank,
            _ if let Some(skills) = after("drop:") => step.drop_skills = split_plus(skills),
            _ if let Some(regions) = after("first:") => step.prefer_regions = split_plus(regions),
            _ if let Some(skills) = after("want:") => {
                step.prefer_skills = skills.split('+').map(skill).collect()
            }
            regions => step.regions = split_plus(regions),
        }
    }
    step
}

fn split_plus<T: for<'a> From<&'a str>>(text: &str) -> Vec<T> {
    text.split('+').map(Into::into).collect()
}

/// `us@10s`, `us@10s/size5/nobody/level70`.
fn overflow(text: &&str) -> Overflow {
    let (queue, rest) = text.split_once('@').expect("overflow queue@after");
    let mut parts = rest.split('/');
    let after = parts.next().expect("a time");
    let mut overflow = Overflow {
        after_ms: millis(after),
        queue: queue.into(),
        ..Overflow::default()
    };
    for part in parts {
        let number = |digits: &str| digits.parse().expect("a number");
        match part {
            "nobody" => overflow.no_agent = true,
            _ if let Some(n) = part.strip_prefix("size") => overflow.min_waiting = number(n),
            _ if let Some(n) = part.strip_prefix("level") => {
                overflow.service_level_below = NonZeroU32::new(number(n))
            }
            part => panic!("overflow '{part}'?"),
        }
    }
    overflow
}

/// `eu:480`: a region, and the minutes between its local time and the visitor's.
fn parse_zone_distance(text: &str) -> (RegionId, u32) {
    let (region, minutes) = text.split_once(':').expect("zone region:minutes");
    (region.into(), minutes.parse().expect("minutes"))
}

/// `chat:1`, `chat/sales:2`, `sms:1!`.
fn parse_capacity_cost(text: &&str) -> CapacityCost {
    let (what, weight) = text.split_once(':').expect("load channel:weight");
    let (channel, kind) = what.split_once('/').unwrap_or((what, ""));
    CapacityCost {
        channel: channel.into(),
        kind: non_empty(kind),
        weight: weight.trim_end_matches('!').parse().expect("a weight"),
        interrupting: weight.ends_with('!'),
    }
}

/// `q`, `q:2`, `q:1:3`: rank and most chats at a time.
fn parse_queue_assignment(text: &str) -> QueueAssignment {
    let mut parts = text.split(':');
    let mut served = QueueAssignment::from(parts.next().expect("a queue"));
    let mut number = |default| {
        parts
            .next()
            .map_or(default, |n| n.parse().expect("a number"))
    };
    served.rank = number(1);
    served.max_chats = NonZeroU32::new(number(0));
    served
}

pub fn parse_workspace(args: &Args<'_>) -> Command {
    let fallback = |f: &&str| {
        let (from, to) = f.split_once(':').expect("fallback from:to+to");
        LanguageFallback {
            language: from.into(),
            accept: split_plus(to),
        }
    };
    let fallbacks: Vec<_> = args.list("fallbacks").iter().map(fallback).collect();
    let default_language = args
        .named
        .get("default_language")
        .map(|tag| Language::from(*tag));
    let tags = fallbacks
        .iter()
        .flat_map(|f| f.accept.iter().chain([&f.language]))
        .chain(&default_language);
    let learn = tags.filter_map(|tag| resolve_language(tag.as_str()));
    let mut changes: Vec<_> = learn.map(ConfigChange::LearnLanguage).collect();
    changes.push(ConfigChange::PutWorkspace(Workspace {
        translators: Vec::new(),
        embeddings_url: String::new(),
        embeddings_model: String::new(),
        embeddings_api_key_secret: None,
        embeddings_queues: Vec::new(),
        required_skills: Vec::from_iter(args.list("required").into_iter().map(SkillId::from)),
        name: args.word(1).into(),
        fallbacks,
        default_language,
        order: match args.named.get("order") {
            Some(&"deadline") => ServingOrder::Deadline,
            _ => ServingOrder::Arrival,
        },
        capacity_costs: args
            .list("capacity_costs")
            .iter()
            .map(parse_capacity_cost)
            .collect(),
        support_addresses: Vec::new(),
        email_signature: String::new(),
        email_unread_after_ms: args.ms(
            "email_unread",
            Workspace::default().email_unread_after_ms.to_u32(),
        ),
        break_after_ms: args.ms("break_after", 0).nonzero(),
        min_break_ms: args.ms("min_break", 0),
        scorecard: super::quality::parse_scorecard(args),
        review_sample_size: 3,
        event_retention_days: NonZeroU32::new(args.number("events", 0) as u32),
        channels: Vec::new(),
        hooks: Vec::new(),
        lookups: Vec::new(),
        bots: super::bots::parse_called_bots(args),
        widgets: Vec::new(),
        tags: Vec::new(),
        topics: super::topics::parse_topics(args),
    }));
    Command::Configure(changes)
}

pub fn parse_schedule(verb: &str, args: &Args<'_>) -> Command {
    let span = |s: &&str| {
        let (start, end) = s.split_once('-').expect("span from-to");
        Span {
            start: instant(start),
            end: instant(end),
        }
    };
    let spans = args.list("spans").iter().map(span).collect();
    let named = |name: &str| args.named.get(name).copied();
    let schedule = Schedule {
        id: args.word(1).into(),
        spans,
        horizon: instant("1000h"),
        zone_data: named("zonedata").unwrap_or("test").into(),
        source: named("source").unwrap_or_default().into(),
        offer_cutoff_ms: args.ms("offer_cutoff", 0),
        handover_ms: args.ms("handover", 0).nonzero(),
        requeue_on_timeout: args.words.contains(&"requeue_on_timeout"),
    };
    Command::Configure(vec![if verb == "extend" {
        ConfigChange::ExtendSchedule(schedule)
    } else {
        ConfigChange::PutSchedule(schedule)
    }])
}

pub fn parse_region(args: &Args<'_>) -> Command {
    Command::Configure(vec![ConfigChange::PutRegion(Region {
        id: args.word(1).into(),
        name: String::new(),
        time_zone: "Etc/UTC".into(),
        schedule: args.word(2).into(),
        neighbors: args.list("neighbors").into_iter().map(Into::into).collect(),
    })])
}

pub fn parse_queue(args: &Args<'_>) -> Command {
    let steps = args.list("steps");
    let number = |name: &str, default| args.number(name, default) as u32;
    let strategy = match args.named.get("strategy").copied() {
        None | Some("least_occupied") => Strategy::LeastOccupied,
        Some("longest_idle") => Strategy::LongestIdle,
        Some("round_robin") => Strategy::RoundRobin,
        Some("weighted") => Strategy::Weighted,
        Some("most_skilled") => Strategy::MostSkilled,
        Some(other) => panic!("strategy '{other}'?"),
    };
    Command::Configure(vec![ConfigChange::PutQueue(Queue {
        id: args.word(1).into(),
        name: String::new(),
        schedule: args.named.get("schedule").map(|s| (*s).into()),
        steps: steps.iter().map(|s| parse_step(s)).collect(),
        offer_timeout_ms: args.ms("offer", 20_000),
        simultaneous_offers: number("simultaneous_offers", 1),
        auto_accept: args.words.contains(&"auto"),
        decline_reasons: args.list("reasons").into_iter().map(Into::into).collect(),
        reoffer_after_ms: args.ms("reoffer_after", 60_000),
        max_missed_offers: number("max_missed_offers", 3),
        idle_warning_ms: args.ms("idlewarn", 300_000).nonzero(),
        idle_timeout_ms: args.ms("idleclose", 600_000).nonzero(),
        reply_timeout_ms: args.ms("reply_timeout", 180_000),
        pending_timeout_ms: args.ms("pending_timeout", 604_800_000),
        backlog_target_ms: args.ms("backlog_target", 14_400_000),
        keep_card_numbers: false,
        external: args.words.contains(&"external"),
        survey: super::quality::parse_queue_survey(args),
        supervisors: args
            .list("supervisors")
            .into_iter()
            .map(Into::into)
            .collect(),
        wrap_up_ms: args.ms("wrap", 0),
        max_wait_ms: args.ms("max_wait", 900_000),
        max_size: number("max_size", 1000),
        priority: number("priority", 0),
        vip_priority: number("vip", 0),
        aging_ms: args.ms("aging", 360_000),
        service_level_threshold_ms: args.ms("service_level_threshold", 46_000),
        bot_turn_timeout_ms: args.ms("bot_turn_timeout", 15_000),
        service_level_target: NonZeroU32::new(number("level", 0)),
        overflow: args.list("overflow").iter().map(overflow).collect(),
        strategy,
        sticky_ms: args.ms("sticky", 0),
        preferred_agent_timeout_ms: args.ms("preferred_agent_timeout", 0),
        preferred_team_timeout_ms: args.ms("preferred_team_timeout", 0),
        min_staff: number("staff", 0),
        retention_days: NonZeroU32::new(number("retention", 0)),
        languages: args.list("promises").into_iter().map(Into::into).collect(),
    })])
}

/// Parses `absence ID AGENT FROM TO`.
pub fn parse_absence(args: &Args<'_>) -> Command {
    let absence = roster::RosterEntry::Absence(Absence {
        id: args.word(1).into(),
        agent: args.word(2).into(),
        starts_at: instant(args.word(3)),
        ends_at: instant(args.word(4)),
        note: String::new(),
    });
    Command::Configure(vec![ConfigChange::PutRoster(absence)])
}

/// Parses `extra-shift ID AGENT FROM TO`.
pub fn parse_extra_shift(args: &Args<'_>) -> Command {
    let shift = roster::RosterEntry::ExtraShift(ExtraShift {
        id: args.word(1).into(),
        agent: args.word(2).into(),
        starts_at: instant(args.word(3)),
        ends_at: instant(args.word(4)),
        note: String::new(),
    });
    Command::Configure(vec![ConfigChange::PutRoster(shift)])
}

pub fn parse_agent(args: &Args<'_>) -> Command {
    let language = |l: &&str| {
        let (tag, how) = l.split_once(':').unwrap_or((l, "native"));
        LanguageLevel {
            language: tag.into(),
            level: parse_level(how),
        }
    };
    let ramp = |r: &&str| {
        let (until, capacity) = r.split_once(':').expect("ramp until:capacity");
        Ramp {
            ends_at: instant(until),
            capacity: capacity.parse().expect("a capacity"),
        }
    };
    let learn = args.list("langs").into_iter().filter_map(resolve_language);
    let mut changes: Vec<_> = learn.map(ConfigChange::LearnLanguage).collect();
    changes.push(ConfigChange::PutAgent(Agent {
        id: args.word(1).into(),
        name: args.word(1).into(),
        region: args.word(2).into(),
        team: args.text("team"),
        schedule: args.named.get("schedule").map(|s| (*s).into()),
        languages: args.list("langs").iter().map(language).collect(),
        skills: skills(args),
        queues: args
            .list("queues")
            .into_iter()
            .map(parse_queue_assignment)
            .collect(),
        capacity: args.number("cap", 1) as u32,
        interrupt_capacity: args.number("interrupt_capacity", 0) as u32,
        picture: String::new(),
        ramp_up: args.list("ramp").iter().map(ramp).collect(),
        share: args.number("share", 100) as u32,
        bot: args.words.contains(&"bot"),
    }));
    Command::Configure(changes)
}

/// `queue q`, `region eu`, with `until=9h why=fire`.
pub fn parse_emergency_close(args: &Args<'_>, until: Option<UtcTime>) -> Command {
    let id = args.word(2);
    Command::EmergencyClose {
        target: match args.word(1) {
            "queue" => CloseTarget::Queue(id.into()),
            _ => CloseTarget::Region(id.into()),
        },
        until,
        why: args.named.get("why").copied().unwrap_or_default().into(),
    }
}

/// `agent=a`, `queue=q`, `skills=billing:4 [queue=q]`, `region=us hold=1m`.
pub fn parse_target(args: &Args<'_>) -> TransferTo {
    let named = |name: &str| args.named.get(name).copied();
    if let Some(agent) = named("agent") {
        return TransferTo::Agent(agent.into());
    }
    if let Some(region) = named("region") {
        return TransferTo::Region(RegionHold {
            region: region.into(),
            hold_ms: args.ms("hold", 60_000),
        });
    }
    match named("queue").map(Into::into) {
        Some(queue) if named("skills").is_none() => TransferTo::Queue(queue),
        queue => TransferTo::Skills {
            skills: skills(args),
            queue,
        },
    }
}

/// Formats a target as [`parse_target`] reads it, without levels and times.
pub fn format_target(to: &TransferTo) -> String {
    match to {
        TransferTo::Agent(agent) => format!("agent={agent}"),
        TransferTo::Queue(queue) => format!("queue={queue}"),
        TransferTo::Region(to) => format!("region={}", to.region),
        TransferTo::Skills { skills, queue } => {
            let names = Vec::from_iter(skills.iter().map(|wanted| wanted.skill.as_str()));
            let queue = queue.as_ref().map(|queue| format!(" queue={queue}"));
            format!("skills={}{}", names.join(","), queue.unwrap_or_default())
        }
    }
}

pub fn parse_chat(args: &Args<'_>) -> Command {
    let named = |name: &str| args.named.get(name).copied();
    Command::StartChat(NewChat {
        chat: args.word(1).into(),
        queue: args.word(2).into(),
        resolved: args
            .list("langs")
            .iter()
            .filter_map(|l| resolve_language(l))
            .collect(),
        languages: args
            .list("langs")
            .iter()
            .map(|l| parse_wanted_language(l))
            .collect(),
        language_chosen: args.words.contains(&"chosen"),
        language_source: parse_language_source(args),
        language_confirmed: false,
        region: named("region").map(Into::into),
        visitor: args.text("visitor"),
        details: Box::new(contact::ContactDetails {
            email: named("from")
                .or(named("address"))
                .unwrap_or_default()
                .into(),
            ..Default::default()
        }),
        profile: Box::new(contact::ContactProfile {
            language: args.text("noted"),
            ..Default::default()
        }),
        last_agent: named("last_agent").map(Into::into),
        skills: skills(args),
        priority: args.number("priority", 0) as u32,
        vip: args.words.contains(&"vip"),
        channel: args.text("channel"),
        kind: args.text("kind"),
        weight: NonZeroU32::new(args.number("weight", 0) as u32),
        preferred_agent: named("preferred_agent").map(Into::into),
        topic: args
            .sentence("text")
            .or(args.text("topic"))
            .unwrap_or_default(),
        visit: Box::new(conversation::VisitContext {
            source: NonZeroU64::new(args.number("source", 0)),
            network: NonZeroU64::new(args.number("network", 0)),
            view_index: NonZeroU64::new(args.number("view", 0)),
            zone_distances: args
                .list("zones")
                .into_iter()
                .map(parse_zone_distance)
                .collect(),
            invitation: args.text("invitation"),
            reference: named("ref").map(|given| format!(":{given}")),
            previous_chat: args.text("previous"),
            email_from: args.text("from"),
            sender_verified: args.words.contains(&"verified"),
            ..Default::default()
        }),
        source_waiting_max: NonZeroU32::new(args.number("source_max", 0) as u32),
        lease_ms: args.ms("lease", 0).nonzero(),
        by_email: args.named.get("via") == Some(&"email"),
        excerpt: String::new(),
        guessed_topic: args.text("guess"),
        allowed_queues: args.list("allow").into_iter().map(Into::into).collect(),
    })
}

/// Reads `browser` or `website`. An email with a `text=` has the language of its support address.
fn parse_language_source(args: &Args<'_>) -> LanguageSource {
    let is_email = args.named.get("via") == Some(&"email");
    match () {
        _ if args.words.contains(&"browser") => LanguageSource::Browser,
        _ if args.words.contains(&"website") => LanguageSource::Website,
        _ if is_email && args.named.contains_key("text") => LanguageSource::Channel,
        _ => LanguageSource::Caller,
    }
}
