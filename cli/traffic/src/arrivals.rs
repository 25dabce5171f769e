//! Generates chat arrivals that follow the sun over a time span.
//!
//! # Model
//! - **Arrival times** form an inhomogeneous Poisson process with a fixed number of events. A
//!   territory's intensity is its online population times [`diurnal`] at its local time.
//!   [`DAY_OFF_FACTOR`] scales it on weekends and public holidays ([`ArrivalPattern::World`]).
//!   Times are sampled in order as uniform order statistics and mapped through the cumulative
//!   intensity. Memory therefore does not grow with the count.
//! - **Visitors** get a first language by the territory's first-choice shares. Each other language
//!   is added with the probability that a resident reads it. Some visitors return.
//! - **Patience** is log-normal, by default [`PATIENCE`]. A tenth of visitors leave within 50 s,
//!   and a tenth wait longer than 8.5 minutes. The median is the project's planning figure. The
//!   distribution is our choice.
//! - **Chat duration** is log-normal, by default [`TALK`]. For log-normal service times, see Brown,
//!   Gans, Mandelbaum et al., "Statistical Analysis of a Telephone Call Center" (Journal of the
//!   American Statistical Association, 2005).

use std::collections::VecDeque;

use jiff::Timestamp;
use meridian_proto::livechat::v1::SkillLevel;

use crate::draw::Draw;
use crate::error::{ParameterError, check_bounds};
use crate::topics::QueuedTopic;
use crate::world::{Demographics, Territory};

/// Maximum span, in days.
pub const SPAN_DAYS_MAX: i64 = 400;
/// Maximum number of arrivals in a span.
pub const COUNT_MAX: u64 = 100_000_000;
/// Default time that visitors wait before leaving.
pub const PATIENCE: LogNormal = LogNormal {
    median_ms: 160_000,
    deviation: 0.9,
};
/// Minimum and maximum patience, in ms.
pub const PATIENCE_MS: (u32, u32) = (5_000, 3_600_000);
/// Default chat duration.
pub const TALK: LogNormal = LogNormal {
    median_ms: 540_000,
    deviation: 0.6,
};
/// Minimum and maximum chat duration, in ms.
pub const TALK_MS: (u32, u32) = (20_000, 7_200_000);
/// Assumed intensity on weekends and public holidays, relative to a working day.
pub const DAY_OFF_FACTOR: f64 = 0.55;
/// Maximum number of languages per visitor.
pub const LANGUAGES_MAX: usize = 3;

/// Assumed relative intensity at each full local hour, with a maximum of 100. It is low until
/// 06:00, peaks before noon and in the afternoon, and plateaus in the evening.
const HOURLY: [f64; 24] = [
    10.0, 6.0, 4.0, 3.0, 3.0, 5.0, 10.0, 22.0, 45.0, 75.0, 95.0, 100.0, 92.0, 88.0, 93.0, 92.0,
    86.0, 78.0, 70.0, 66.0, 64.0, 55.0, 38.0, 20.0,
];

/// Returns the relative intensity at a local minute of the day, interpolated linearly between
/// hours. The maximum is 100 at 11:00. The minimum is 3, from 03:00 to 04:00.
pub fn diurnal(minute: u32) -> f64 {
    let (hour, part) = (minute as usize / 60 % 24, f64::from(minute % 60) / 60.0);
    HOURLY[hour] + (HOURLY[(hour + 1) % 24] - HOURLY[hour]) * part
}

/// Interval of constant intensity. UTC offsets are multiples of it.
const BIN_MS: i64 = 900_000;
/// Number of recent visitors per territory that may return.
const RECENT_VISITORS_MAX: usize = 64;

/// A log-normal distribution of durations.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LogNormal {
    /// Median, in ms.
    pub median_ms: u32,
    /// Standard deviation of the logarithm. With 0, all durations are equal.
    pub deviation: f64,
}

/// Variation of the arrival rate over time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ArrivalPattern {
    /// Follows the local hour, weekday and holidays.
    #[default]
    World,
    /// Constant rate.
    Flat,
}

/// Restricts a stream to a region or queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArrivalFilter {
    /// The visitors' region. `None` allows all regions.
    pub region: Option<String>,
    /// The visitors' queue. `None` allows all queues.
    pub queue: Option<String>,
}

impl ArrivalFilter {
    fn topic_weight(&self, topic: &QueuedTopic) -> f64 {
        match &self.queue {
            Some(queue) if *queue != topic.queue => 0.0,
            _ => topic.weight,
        }
    }

    fn sum_topics(&self, world: &Demographics) -> f64 {
        world.topics.iter().map(|t| self.topic_weight(t)).sum()
    }
}

/// Parameters of an arrival stream.
#[derive(Clone, Debug, PartialEq)]
pub struct ArrivalParameters {
    /// The same seed gives the same arrivals.
    pub seed: u64,
    /// Start time, UTC milliseconds.
    pub from_ms: i64,
    /// Length, 1 ms to [`SPAN_DAYS_MAX`] days.
    pub span_ms: i64,
    /// Number of arrivals, at most [`COUNT_MAX`].
    pub count: u64,
    /// Percentage of chats from returning visitors, 0..=100.
    pub returning_percent: u32,
    /// Variation of the rate over time.
    pub shape: ArrivalPattern,
    /// Region and queue filter.
    pub only: ArrivalFilter,
    /// Time that visitors wait before leaving.
    pub patience: LogNormal,
    /// Chat duration.
    pub talk: LogNormal,
    /// Part of each visitor ID that keeps streams distinct. May be empty.
    pub crowd: String,
}

impl ArrivalParameters {
    /// Returns parameters for a whole UTC day with 15 % returning visitors.
    pub fn day(seed: u64, from_ms: i64, count: u64) -> Self {
        Self {
            seed,
            from_ms,
            span_ms: 86_400_000,
            count,
            returning_percent: 15,
            shape: ArrivalPattern::World,
            only: ArrivalFilter::default(),
            patience: PATIENCE,
            talk: TALK,
            crowd: String::new(),
        }
    }
}

/// An arriving chat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Arrival time, UTC milliseconds. Never decreases within a stream.
    pub at_ms: i64,
    /// ISO 3166 code of the visitor's territory.
    pub territory: String,
    /// IANA name of the territory's main time zone.
    pub time_zone: String,
    /// The cluster region the visitor connects to.
    pub region: String,
    /// Canonical tags, best first, 1..=[`LANGUAGES_MAX`].
    pub languages: Vec<String>,
    /// The queue.
    pub queue: String,
    /// Required skills, at most one.
    pub skills: Vec<SkillLevel>,
    /// 0 (lowest) ..= 9 (urgent).
    pub priority: u32,
    /// Capacity units, 1 or 2.
    pub weight: u32,
    /// Visitor ID, such as `BR-17`. A returning visitor keeps it.
    pub visitor: String,
    /// First message: a greeting in the visitor's language and the concern in English.
    pub topic: String,
    /// Time the visitor waits for an agent before leaving.
    pub patience_ms: u32,
    /// Chat duration once answered.
    pub talk_ms: u32,
}

/// A stream of exactly the requested number of arrivals, in time order.
#[derive(Clone, Debug)]
pub struct Arrivals<'w> {
    world: &'w Demographics,
    parameters: ArrivalParameters,
    draw: Draw,
    /// Intensity summed over all territories up to the end of each bin.
    cumulative: Vec<f64>,
    bin: usize,
    /// Each territory's intensity in `bin`.
    weights: Vec<f64>,
    /// Position of the last arrival in the cumulative intensity, in 0..1.
    position: f64,
    remaining: u64,
    visitors: Vec<RecentVisitors>,
}

#[derive(Clone, Debug, Default)]
struct RecentVisitors {
    seen: u64,
    recent: VecDeque<(u64, Vec<String>)>,
}

impl<'w> Arrivals<'w> {
    /// Creates a stream of arrivals.
    ///
    /// # Errors
    /// [`ParameterError`] for a parameter out of bounds.
    pub fn new(
        world: &'w Demographics,
        parameters: ArrivalParameters,
    ) -> Result<Self, ParameterError> {
        let p = &parameters;
        check_bounds("span_ms", p.span_ms, 1, SPAN_DAYS_MAX * 86_400_000)?;
        check_bounds("count", p.count, 0, COUNT_MAX)?;
        check_bounds("returning_percent", p.returning_percent, 0, 100)?;
        // The whole span must fit in the range of `Timestamp`.
        let min = Timestamp::MIN.as_millisecond();
        let max = Timestamp::MAX.as_millisecond() - p.span_ms - BIN_MS;
        check_bounds("from_ms", p.from_ms, min, max)?;
        for (field, length) in [("patience", p.patience), ("talk", p.talk)] {
            check_bounds(field, length.median_ms, 1, u32::MAX)?;
            // Bounds are integers, so compare thousandths. NaN is out of bounds.
            let thousandths = match length.deviation {
                deviation if deviation.is_nan() => -1,
                deviation => (deviation * 1_000.0) as i128,
            };
            check_bounds("deviation, in thousandths", thousandths, 0, 5_000)?;
        }

        let cumulative = cumulative_intensity(world, p);
        let has_visitors = cumulative.last().is_some_and(|all| *all > 0.0);
        let topics = p.only.sum_topics(world);
        if p.count > 0 && !(has_visitors && topics > 0.0) {
            return Err(ParameterError::NoVisitors);
        }
        Ok(Self {
            world,
            draw: Draw::new(p.seed, 2),
            cumulative,
            bin: 0,
            weights: weights(world, p, p.from_ms),
            position: 0.0,
            remaining: p.count,
            visitors: vec![RecentVisitors::default(); world.territories().len()],
            parameters,
        })
    }

    /// Samples the next of `remaining` ordered uniform values in the rest of 0..1 and maps it to a
    /// time. The minimum of n uniform values is 1 - U^(1/n).
    fn next_time(&mut self) -> i64 {
        let u = 1.0 - self.draw.unit();
        let step = libm::exp(libm::log(u) / self.remaining as f64);
        self.position = 1.0 - (1.0 - self.position) * step;

        let target = self.position * self.cumulative[self.cumulative.len() - 1];
        let first = self.bin;
        while self.bin + 1 < self.cumulative.len() && self.cumulative[self.bin] <= target {
            self.bin += 1;
        }
        let start = self.parameters.from_ms + self.bin as i64 * BIN_MS;
        if self.bin != first {
            self.weights = weights(self.world, &self.parameters, start);
        }
        let before = self.bin.checked_sub(1).map_or(0.0, |b| self.cumulative[b]);
        let part = (target - before) / (self.cumulative[self.bin] - before);
        let end = self.parameters.from_ms + self.parameters.span_ms;
        let width = (end - start).min(BIN_MS);
        (start + (part * width as f64) as i64).clamp(start, end - 1)
    }

    fn visitor(&mut self, territory: usize) -> (u64, Vec<String>) {
        let returning = f64::from(self.parameters.returning_percent) / 100.0;
        let returns = self.draw.chance(returning);
        let home = &self.world.territories()[territory];
        let visitors = &mut self.visitors[territory];
        if returns && !visitors.recent.is_empty() {
            return visitors.recent[self.draw.index(visitors.recent.len())].clone();
        }
        visitors.seen += 1;
        let visitor = (visitors.seen, sample_languages(home, &mut self.draw));
        if visitors.recent.len() == RECENT_VISITORS_MAX {
            visitors.recent.pop_front();
        }
        visitors.recent.push_back(visitor.clone());
        visitor
    }
}

impl Iterator for Arrivals<'_> {
    type Item = Arrival;

    fn next(&mut self) -> Option<Arrival> {
        if self.remaining == 0 {
            return None;
        }
        let at_ms = self.next_time();
        self.remaining -= 1;
        let territory = self.draw.weighted(self.weights.iter().copied());
        let (number, languages) = self.visitor(territory);
        let home = &self.world.territories()[territory];
        let draw = &mut self.draw;
        let parameters = &self.parameters;
        let (only, topics) = (&parameters.only, &self.world.topics);
        let topic = &topics[draw.weighted(topics.iter().map(|t| only.topic_weight(t)))];
        let skills = topic.skill.into_iter().map(|(skill, level)| SkillLevel {
            skill: skill.to_owned(),
            level,
        });
        // Priorities with their percentages: normal, premium, urgent and low.
        const PRIORITIES: [(u32, f64); 4] = [(3, 85.0), (6, 10.0), (9, 3.0), (1, 2.0)];
        let greeting = &self.world.people(&languages[0]).greeting;
        Some(Arrival {
            at_ms,
            territory: home.code.clone(),
            time_zone: home.zone_name.clone(),
            region: home.region.clone(),
            queue: topic.queue.clone(),
            skills: skills.collect(),
            priority: PRIORITIES[draw.weighted(PRIORITIES.iter().map(|p| p.1))].0,
            weight: if draw.chance(0.1) { 2 } else { 1 },
            visitor: format!("{}-{}{number}", home.code, parameters.crowd),
            topic: format!("{greeting} / {}", topic.text),
            patience_ms: sample_duration(draw, parameters.patience, PATIENCE_MS),
            talk_ms: sample_duration(draw, parameters.talk, TALK_MS),
            languages,
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining as usize, Some(self.remaining as usize))
    }
}

impl ExactSizeIterator for Arrivals<'_> {}

/// Merges streams in time order. The earlier stream wins ties.
pub fn merge_arrivals<'w>(streams: Vec<Arrivals<'w>>) -> impl Iterator<Item = Arrival> + 'w {
    let mut streams: Vec<_> = streams.into_iter().map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let next = |s: &mut std::iter::Peekable<Arrivals<'_>>| s.peek().map(|a| a.at_ms);
        let heads = streams.iter_mut().enumerate();
        let heads = heads.filter_map(|(i, stream)| Some((next(stream)?, i)));
        let (_, first) = heads.min()?;
        streams[first].next()
    })
}

/// Returns the expected number of arrivals that match `only` in part of a stream's span.
pub fn expected_arrivals(
    world: &Demographics,
    stream: &ArrivalParameters,
    from_ms: i64,
    span_ms: i64,
    only: ArrivalFilter,
) -> f64 {
    let part = ArrivalParameters {
        from_ms,
        span_ms,
        only,
        ..stream.clone()
    };
    let all = |p: &ArrivalParameters| {
        cumulative_intensity(world, p)
            .last()
            .copied()
            .unwrap_or(0.0)
            * p.only.sum_topics(world)
    };
    let whole = all(stream);
    if whole > 0.0 {
        stream.count as f64 * all(&part) / whole
    } else {
        0.0
    }
}

/// Returns the intensity summed over all territories up to the end of each bin.
fn cumulative_intensity(world: &Demographics, p: &ArrivalParameters) -> Vec<f64> {
    let bins = (p.span_ms + BIN_MS - 1) / BIN_MS;
    let mut sum = 0.0;
    let one = |bin: i64| {
        let width = (p.span_ms - bin * BIN_MS).min(BIN_MS) as f64 / BIN_MS as f64;
        sum += width
            * weights(world, p, p.from_ms + bin * BIN_MS)
                .iter()
                .sum::<f64>();
        sum
    };
    (0..bins).map(one).collect()
}

/// Returns each territory's intensity at the midpoint of the bin that starts at `start_ms` (UTC).
fn weights(world: &Demographics, p: &ArrivalParameters, start_ms: i64) -> Vec<f64> {
    let middle = Timestamp::from_millisecond(start_ms + BIN_MS / 2).unwrap_or(Timestamp::MAX);
    let hour = |territory: &Territory| {
        let local = territory.time_zone.to_datetime(middle);
        let minute = local.hour() as u32 * 60 + local.minute() as u32;
        let day_off = territory.is_day_off(local.date());
        diurnal(minute) * if day_off { DAY_OFF_FACTOR } else { 1.0 }
    };
    let one = |territory: &Territory| match p.shape {
        _ if p
            .only
            .region
            .as_ref()
            .is_some_and(|only| *only != territory.region) =>
        {
            0.0
        }
        ArrivalPattern::World => territory.online() as f64 * hour(territory),
        ArrivalPattern::Flat => territory.online() as f64,
    };
    world.territories().iter().map(one).collect()
}

fn sample_languages(home: &Territory, draw: &mut Draw) -> Vec<String> {
    let firsts = home.languages.iter().map(|l| f64::from(l.first_permille));
    let first = draw.weighted(firsts);
    let mut languages = vec![home.languages[first].language.clone()];
    for spoken in &home.languages {
        let reads = draw.chance(f64::from(spoken.speaks_percent) / 100.0);
        if reads && languages.len() < LANGUAGES_MAX && spoken.language != languages[0] {
            languages.push(spoken.language.clone());
        }
    }
    languages
}

fn sample_duration(draw: &mut Draw, length: LogNormal, (min, max): (u32, u32)) -> u32 {
    let drawn = draw.log_normal(f64::from(length.median_ms), length.deviation);
    drawn.clamp(f64::from(min), f64::from(max)) as u32
}
