//! Converts between simulated time and wall-clock time.

/// Maps a simulated period linearly onto a wall-clock period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeScale {
    /// The simulated start, in UTC milliseconds.
    pub from: i64,
    /// The simulated duration, in ms.
    pub span_ms: i64,
    /// The wall-clock start, in UTC milliseconds.
    pub began: i64,
    /// The wall-clock duration, in ms.
    pub length_ms: i64,
}

impl TimeScale {
    /// Converts simulated time to wall-clock time, in ms.
    pub fn wall_ms(&self, at: i64) -> i64 {
        let into = i128::from(at - self.from) * i128::from(self.length_ms);
        self.began + (into / i128::from(self.span_ms)) as i64
    }

    /// Converts wall-clock time to simulated time, in ms.
    pub fn simulated_ms(&self, real: i64) -> i64 {
        let into = i128::from(real - self.began) * i128::from(self.span_ms);
        self.from + (into / i128::from(self.length_ms)) as i64
    }

    /// Returns the wall-clock end, in UTC milliseconds.
    pub fn end_ms(&self) -> i64 {
        self.began + self.length_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_in_both_directions() {
        let time_scale = TimeScale {
            from: 5_000,
            span_ms: 86_400_000,
            began: 1_000,
            length_ms: 60_000,
        };
        assert_eq!(time_scale.wall_ms(5_000 + 43_200_000), 31_000);
        assert_eq!(time_scale.simulated_ms(31_000), 5_000 + 43_200_000);
        assert_eq!(
            (time_scale.wall_ms(5_000), time_scale.end_ms()),
            (1_000, 61_000)
        );
    }
}
