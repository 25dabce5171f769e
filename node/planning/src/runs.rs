//! Repeats a simulation on all processors, and averages its results.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

/// Calls `run` with the numbers below `count`, in parallel. Passes each result to `collect`.
pub fn run_parallel<T: Send>(count: u64, run: impl Fn(u64) -> T + Sync, collect: impl FnMut(T)) {
    let next = AtomicU64::new(0);
    let (sender, results) = mpsc::channel();
    let work = |sender: mpsc::Sender<T>| {
        let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        numbers
            .take_while(|number| *number < count)
            .try_for_each(|number| sender.send(run(number)).ok())
    };

    thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(1, usize::from);
        for sender in vec![sender; threads] {
            scope.spawn(|| work(sender));
        }
        results.into_iter().for_each(collect);
    });
}

/// The mean of a figure over runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Average {
    /// The mean.
    pub mean: f64,
    /// Two standard errors, or about half of a 95 % interval; `None` for a single run.
    pub margin: Option<f64>,
}

impl Average {
    /// Averages values. Returns `None` if there are none.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let values = Vec::from_iter(values);
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();

        (count > 0.0).then(|| Self {
            mean,
            margin: (count > 1.0).then(|| 2.0 * (squares / (count - 1.0) / count).sqrt()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collects_each_run_once() {
        let mut results = Vec::new();
        run_parallel(5, |number| number * 2, |result| results.push(result));

        results.sort_unstable();
        assert_eq!(results, [0, 2, 4, 6, 8]);
    }

    #[test]
    fn the_margin_is_two_standard_errors() {
        let average = Average::of([1.0, 3.0]).unwrap();

        assert_eq!((average.mean, average.margin), (2.0, Some(2.0)));
        assert_eq!(Average::of([1.0]).unwrap().margin, None);
        assert_eq!(Average::of([]), None);
    }
}
