//! Searches for a linearization of a history, using stateright.
//!
//! A point with no request in flight orders everything before it ahead of everything after it. A
//! long history is split at these points, and each segment starts from the previous segment's final
//! state. If a segment fails, it is merged with earlier ones, because another order of those may
//! succeed.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::rc::Rc;

use stateright::semantics::{ConsistencyTester as _, LinearizabilityTester, SequentialSpec};

/// The step budget for one segment. A non-linearizable history may have too many orders to try.
const STEPS_MAX: u64 = 100_000;

/// An event in a history. A key links an invocation to its completion.
#[derive(Clone, Debug)]
pub enum HistoryEvent<Op> {
    /// A client invoked an operation.
    Invoked(u64, Op),
    /// The operation was acknowledged or its effect observed. Repeats are ignored.
    Completed(u64),
    /// The cluster performed an operation by itself.
    Internal(Op),
}

/// The events of each object, in observed order.
#[derive(Debug)]
pub struct Histories<S: SequentialSpec>(BTreeMap<String, Vec<HistoryEvent<S::Op>>>);

/// The result of checking a set of histories.
#[derive(Clone, Debug, Default)]
pub struct SearchSummary {
    /// Histories checked.
    pub checked: usize,
    /// Histories that are not linearizable.
    pub violations: usize,
    /// The first non-linearizable or undecided history.
    pub first_failure: Option<String>,
}

impl<S: SequentialSpec> Default for Histories<S> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<S> Histories<S>
where
    S: SequentialSpec<Ret = bool> + Clone,
    S::Op: Clone + Debug,
{
    /// Appends an event to an object's history.
    pub fn push_event(&mut self, of: &str, moment: HistoryEvent<S::Op>) {
        self.0.entry(of.to_owned()).or_default().push(moment);
    }

    /// Completes an invocation whose operation is known only from the response.
    pub fn complete_with(&mut self, of: &str, key: u64, op: S::Op) {
        let moments = self.0.entry(of.to_owned()).or_default();
        let asked = moments.iter_mut().rev().find_map(|moment| match moment {
            HistoryEvent::Invoked(asked, was) if *asked == key => Some(was),
            _ => None,
        });
        if let Some(was) = asked {
            *was = op;
            moments.push(HistoryEvent::Completed(key));
        }
    }

    /// Checks every history, starting from the state that `first` returns.
    pub fn check_all(&self, first: impl Fn(&str) -> S) -> SearchSummary {
        let mut summary = SearchSummary::default();
        for (of, moments) in &self.0 {
            summary.checked += 1;
            let why = match is_linearizable(first(of), moments) {
                Ok(true) => continue,
                Ok(false) => {
                    summary.violations += 1;
                    format!("linearizable: no order explains {of}: {moments:?}")
                }
                Err(why) => format!("linearizable: not decided for {of}: {why}: {moments:?}"),
            };
            summary.first_failure.get_or_insert(why);
        }
        summary
    }
}

/// Returns true if the history is linearizable.
///
/// # Errors
/// The search could not decide.
pub fn is_linearizable<S>(first: S, moments: &[HistoryEvent<S::Op>]) -> Result<bool, String>
where
    S: SequentialSpec<Ret = bool> + Clone,
    S::Op: Clone + Debug,
{
    // An operation that never completed has no effect and would only enlarge the search.
    let done: BTreeSet<u64> = moments
        .iter()
        .filter_map(HistoryEvent::completed_key)
        .collect();
    let moments: Vec<_> = moments
        .iter()
        .filter(|m| !matches!(m, HistoryEvent::Invoked(key, _) if !done.contains(key)))
        .collect();
    let steps = Rc::new(Cell::new(0));
    // The start position and initial state of each segment.
    let mut pieces = vec![(0, first)];
    for end in quiescent_points(&moments) {
        let mut back = 1;
        steps.set(STEPS_MAX);
        while let Some((begins, there)) = pieces.last() {
            if let Some(then) = linearize_segment(there, &moments[*begins..end], &steps)? {
                pieces.push((end, then));
                break;
            }
            if pieces.len() == 1 {
                return Ok(false);
            }
            pieces.truncate(pieces.len().saturating_sub(back).max(1));
            back *= 2;
        }
    }
    Ok(true)
}

impl<Op> HistoryEvent<Op> {
    fn completed_key(&self) -> Option<u64> {
        match self {
            Self::Completed(key) => Some(*key),
            Self::Invoked(..) | Self::Internal(_) => None,
        }
    }
}

/// Returns the positions at which no request is in flight.
fn quiescent_points<Op>(moments: &[&HistoryEvent<Op>]) -> Vec<usize> {
    let (mut waiting, mut rests) = (BTreeSet::new(), Vec::new());
    for (n, moment) in moments.iter().enumerate() {
        match moment {
            HistoryEvent::Invoked(key, _) => {
                waiting.insert(key);
            }
            HistoryEvent::Completed(key) => {
                waiting.remove(key);
            }
            HistoryEvent::Internal(_) => {}
        }
        if waiting.is_empty() {
            rests.push(n + 1);
        }
    }
    rests
}

/// Returns the final state of a linearization of a segment, if one exists.
///
/// The cluster is thread 0. Each concurrent request gets its own thread.
fn linearize_segment<S>(
    there: &S,
    moments: &[&HistoryEvent<S::Op>],
    steps: &Rc<Cell<u64>>,
) -> Result<Option<S>, String>
where
    S: SequentialSpec<Ret = bool> + Clone,
    S::Op: Clone + Debug,
{
    let mut tester = LinearizabilityTester::new(StepLimit {
        model: there.clone(),
        steps: steps.clone(),
    });
    let mut asking: BTreeMap<u64, u32> = BTreeMap::new();
    let mut busy = BTreeSet::from([0]);
    for moment in moments {
        match moment {
            HistoryEvent::Invoked(key, op) => {
                let thread = (1..).find(|thread| !busy.contains(thread)).unwrap_or(0);
                busy.insert(thread);
                asking.insert(*key, thread);
                tester.on_invoke(thread, op.clone())?;
            }
            HistoryEvent::Completed(key) => {
                if let Some(thread) = asking.remove(key) {
                    busy.remove(&thread);
                    tester.on_return(thread, true)?;
                }
            }
            HistoryEvent::Internal(op) => {
                tester.on_invoke(0, op.clone())?.on_return(0, true)?;
            }
        }
    }
    let Some(order) = tester.serialized_history() else {
        return match steps.get() {
            0 => Err(format!("no order was found in {STEPS_MAX} steps")),
            _ => Ok(None),
        };
    };
    let mut then = there.clone();
    for (op, _) in &order {
        then.invoke(op);
    }
    Ok(Some(then))
}

/// Wraps a model and rejects all steps once the budget is spent.
#[derive(Clone)]
struct StepLimit<S> {
    model: S,
    steps: Rc<Cell<u64>>,
}

impl<S: SequentialSpec<Ret = bool>> SequentialSpec for StepLimit<S> {
    type Op = S::Op;
    type Ret = bool;

    fn invoke(&mut self, op: &S::Op) -> bool {
        self.model.invoke(op)
    }

    fn is_valid_step(&mut self, op: &S::Op, ret: &bool) -> bool {
        let left = self.steps.get();
        self.steps.set(left.saturating_sub(1));
        left > 0 && self.model.is_valid_step(op, ret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug)]
    enum RegisterOp {
        Set(u32),
        /// Reads this value.
        Is(u32),
    }

    #[derive(Clone)]
    struct Register(u32);

    impl SequentialSpec for Register {
        type Op = RegisterOp;
        type Ret = bool;

        fn invoke(&mut self, op: &RegisterOp) -> bool {
            match op {
                RegisterOp::Set(to) => self.0 = *to,
                RegisterOp::Is(it) => return self.0 == *it,
            }
            true
        }
    }

    /// Builds a history of concurrent writes of `1..=many`, followed by reads of `then`.
    fn concurrent_writes(many: u32, then: &[u32]) -> Vec<HistoryEvent<RegisterOp>> {
        let asked = (1..=many).map(|n| HistoryEvent::Invoked(n.into(), RegisterOp::Set(n)));
        let done = (1..=many).map(|n| HistoryEvent::Completed(n.into()));
        let then = then
            .iter()
            .map(|it| HistoryEvent::Internal(RegisterOp::Is(*it)));
        asked.chain(done).chain(then).collect()
    }

    #[test]
    fn backtracks_into_earlier_segments() {
        for it in 1..=3 {
            let moments = concurrent_writes(3, &[it, it, it, it]);
            assert_eq!(is_linearizable(Register(0), &moments), Ok(true), "{it}");
        }
        assert_eq!(
            is_linearizable(Register(0), &concurrent_writes(3, &[1, 1, 2])),
            Ok(false)
        );
    }

    #[test]
    fn handles_long_histories_and_bounds_the_search() {
        let long: Vec<_> = (0..10_000)
            .flat_map(|_| concurrent_writes(2, &[1]))
            .collect();
        assert_eq!(is_linearizable(Register(0), &long), Ok(true));
        let undecided = is_linearizable(Register(0), &concurrent_writes(12, &[0]));
        assert!(undecided.is_err_and(|why| why.contains("no order was found")));
    }
}
