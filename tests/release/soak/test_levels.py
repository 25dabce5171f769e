"""Shows that the level check tells leaks from warm-up and noise."""

import unittest

from levels import Tolerance, measure_trend
from run import AUDIT_RECORD_BYTES, KIB, judge_figure

DAYS = range(2, 61, 2)

TOLERANCE = Tolerance(5)


def is_level(samples, tolerance=TOLERANCE):
    return measure_trend(samples, tolerance).is_level()


class LevelTest(unittest.TestCase):
    def test_growth_in_the_first_half_is_level(self):
        self.assertTrue(is_level([10 * min(day, 30) for day in DAYS]))

    def test_spikes_a_sawtooth_and_a_fall_are_level(self):
        self.assertTrue(is_level([900 if day in (52, 60) else 100 for day in DAYS]))
        self.assertTrue(is_level([100 + 50 * (day % 5) for day in DAYS]))
        self.assertTrue(is_level([1000 - 10 * day for day in DAYS]))

    def test_a_leak_of_one_in_three_days_fails(self):
        self.assertFalse(is_level([100 + day // 3 for day in DAYS]))

    def test_a_leak_under_a_sawtooth_fails(self):
        self.assertFalse(is_level([100 + 50 * (day % 5) + day for day in DAYS]))

    def test_a_step_in_the_second_half_fails(self):
        self.assertFalse(is_level([100 if day < 54 else 110 for day in DAYS]))

    def test_the_share_counts_only_where_it_exceeds_the_amount(self):
        tolerance = Tolerance(5, share=0.1)
        self.assertTrue(is_level([1000 + day for day in DAYS], tolerance))
        self.assertFalse(is_level([100 + day for day in DAYS], tolerance))

    def test_only_the_archive_may_hold_the_audit_log(self):
        def is_level_with(figure, copies):
            rows = [{"audit records": 300 * day} for day in DAYS]
            for row in rows:
                row[figure] = copies * row["audit records"] * AUDIT_RECORD_BYTES / KIB
            return judge_figure(rows, figure).is_level()

        self.assertTrue(is_level_with("archive KiB", 1))
        self.assertFalse(is_level_with("archive KiB", 2))
        self.assertFalse(is_level_with("snapshot KiB", 1))

    def test_a_short_run_has_no_verdict(self):
        with self.assertRaises(ValueError):
            is_level([100] * 12)
