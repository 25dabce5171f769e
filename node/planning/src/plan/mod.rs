//! `meridian plan`: replays past days under the current configuration, and with changes.
//!
//! The command starts `meridian-node plan` on its own machine, so that no node does the work. It
//! writes a [`api::PlanSetup`] and pages of events to that program, and reads an updated
//! [`api::Plan`] after each run. A big-endian length of four bytes precedes each message.

mod attendance;
mod fit;
mod history;
mod summary;
#[cfg(test)]
mod tests;
mod variant;

use std::io::{self, BufRead, Write as _};

use meridian_core::model::effect::Reject;
use meridian_core::state::State;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::{ToMillis as _, to_duration};
use meridian_time::UtcTime;
use prost::Message;

use self::history::{History, HistoryBuilder};
use self::summary::Summary;
use self::variant::{build_states, build_variants};
use crate::runs::run_parallel;

/// Number of runs of each variant.
const RUNS: u64 = 20;
/// Minimum number of recorded waits.
const CHATS_MIN: usize = 200;
/// The process priority of the replay, which may share its machine with a node.
const NICENESS: i32 = 19;

/// An error of a plan.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// The period has too few chats.
    #[error(
        "a plan needs {CHATS_MIN} chats that waited for a person, and these days have {0}; raise \
         --days, or come back after {more} more",
        more = CHATS_MIN - .0
    )]
    ShortHistory(usize),
    /// Nothing is known about the work of a chat.
    #[error("a plan needs chats that agents have finished, and these days have none")]
    NoWork,
    /// The change of the configuration is invalid.
    #[error("{0}")]
    Configuration(String),
    /// The current configuration is invalid for this build.
    #[error("{0}; use the programs of the cluster's version")]
    Rejected(#[from] Reject),
    /// An entry of `--without` names no agent.
    #[error("--without: no agent matches '{0}'; give region=ID, team=ID or agent=ID")]
    NobodyMatches(String),
    /// The pipe to the command failed.
    #[error("cannot talk to `meridian plan`: {0}")]
    Pipe(#[from] io::Error),
}

/// Reads the setup and the events from standard input, and writes plans to standard output.
///
/// # Errors
/// [`PlanError`].
pub fn serve_command() -> Result<(), PlanError> {
    // A failure only leaves the priority as it is.
    let _ = rustix::process::nice(NICENESS);

    let mut input = io::stdin().lock();
    let setup: api::PlanSetup = read_message(&mut input)?.unwrap_or_default();
    let mut planner = Planner::new(setup)?;
    while let Some(page) = read_message::<api::ListEventsResponse>(&mut input)? {
        page.events.iter().for_each(|e| planner.history.add(e));
    }

    // A write fails only after `meridian plan` has exited, so the error has no reader.
    planner.run(RUNS, |plan| drop(write_message(&plan)))
}

fn read_message<M: Message + Default>(input: &mut impl BufRead) -> io::Result<Option<M>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }

    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    input.read_exact(&mut bytes)?;
    Ok(Some(M::decode(&bytes[..])?))
}

fn write_message(plan: &api::Plan) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(&(plan.encoded_len() as u32).to_be_bytes())?;
    output.write_all(&plan.encode_to_vec())?;
    output.flush()
}

/// Collects the past, and replays it.
struct Planner {
    setup: api::PlanSetup,
    current: State,
    planned: State,
    history: HistoryBuilder,
}

impl Planner {
    fn new(setup: api::PlanSetup) -> Result<Self, PlanError> {
        let period = setup.starts_at.to_millis()..setup.ends_at.to_millis();
        let (current, planned) = build_states(&setup)?;

        Ok(Self {
            history: HistoryBuilder::new(
                UtcTime::from_millis(period.start)..UtcTime::from_millis(period.end),
                current.workspace(),
            ),
            setup,
            current,
            planned,
        })
    }

    /// Replays the past `runs` times in each variant. Reports the plan so far after each run.
    fn run(self, runs: u64, mut report: impl FnMut(api::Plan)) -> Result<(), PlanError> {
        let history = self.history.finish()?;
        let (current, planned) = build_variants(&history, &self.setup, self.current, self.planned);
        let mut summary = Summary::new(&history, describe_history(&self.setup, &history), runs);

        let play_both = |run| (run, current.play(run), planned.play(run));
        run_parallel(runs, play_both, |(run, replayed, changed)| {
            summary.add_run(run, replayed, changed);
            report(summary.to_plan());
        });

        let Some(speaker) = summary.propose_speaker() else {
            return Ok(());
        };
        let helped = planned.add_speaker(&speaker)?;
        let play_helped = |run| (run, helped.play(run));
        run_parallel(runs, play_helped, |(run, figures)| {
            summary.add_helped_run(run, figures);
            report(summary.to_plan());
        });
        Ok(())
    }
}

/// Returns the parts of a plan that need no run.
fn describe_history(setup: &api::PlanSetup, history: &History) -> api::Plan {
    api::Plan {
        starts_at: setup.starts_at,
        ends_at: setup.ends_at,
        chats: history.was.tally_all().received,
        slowdown: 100.0 * history.slowdown,
        patience: to_duration(history.patience.median as u64),
        ..api::Plan::default()
    }
}
