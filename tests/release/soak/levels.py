"""Decides whether a figure stays level in the second half of a run."""

import statistics
from dataclasses import dataclass


@dataclass(frozen=True)
class Tolerance:
    """A figure may rise by an amount, or by a share of its earlier value if that is more."""

    amount: float
    share: float = 0


@dataclass
class Trend:
    """A figure early and late in the second half."""

    early: float
    late: float
    rise_max: float

    def is_level(self):
        return self.late - self.early <= self.rise_max


def measure_trend(samples, tolerance):
    """Compares the first and the last third of the second half.

    Medians ignore the sample that meets a backup or a compaction.
    """
    half = samples[len(samples) // 2 :]
    third = len(half) // 3
    if third < 3:
        raise ValueError(f"{len(samples)} samples are too few for a trend")

    early = statistics.median(half[:third])
    late = statistics.median(half[-third:])
    return Trend(early, late, max(tolerance.amount, tolerance.share * early))
