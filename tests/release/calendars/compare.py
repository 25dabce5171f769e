"""Checks that `meridian schedules import` offers every date of a folder of calendars.

An independent parser reads each file too. The days that its events touch must be the same.
Thunderbird's holiday calendars suit: media/caldata in the repository thunderbird-website.
"""

import argparse
import json
import subprocess
import sys
from datetime import date, datetime, timedelta, timezone
from pathlib import Path

import icalendar
import recurring_ical_events

SCHEDULE = "schedules: [{id: office, time_zone: UTC}]"
DAYS = 400
DAY = timedelta(days=1)


def list_days(start, end):
    """Returns the dates from one local time to another; at least the first."""
    last = max(start, end - timedelta(seconds=1)).date()
    return {start.date() + DAY * n for n in range((last - start.date()).days + 1)}


def read_period(event):
    """Returns an event's start and end in UTC. Whole days keep their dates."""
    times = [event[name].dt for name in ("DTSTART", "DTEND")]
    times = [t if isinstance(t, datetime) else datetime(t.year, t.month, t.day) for t in times]
    if any(t.hour or t.minute for t in times):
        times = [t.astimezone(timezone.utc) if t.tzinfo else t for t in times]
    return [t.replace(tzinfo=None) for t in times]


def read_independently(path, first):
    events = []
    for calendar in icalendar.Calendar.from_ical(path.read_bytes(), multiple=True):
        # The parser rejects this default value in some spellings.
        calendar.pop("CALSCALE", None)
        series = recurring_ical_events.of(calendar, skip_bad_series=True)
        events += series.between(first - DAY, first + DAY * (DAYS + 1))

    held = (event for event in events if event.get("STATUS") != "CANCELLED")
    return {day for event in held for day in list_days(*read_period(event))}


def read_offered(programs, path, first):
    command = [programs / "meridian", "schedules", "import", "-", "--ics", path, "--all"]
    command += ["--from", first.isoformat(), "--days", str(DAYS), "-o", "json"]
    result = subprocess.run(command, input=SCHEDULE, capture_output=True, text=True)
    if result.returncode:
        print(f"{path}: {result.stderr.strip()}")
        return set()

    [schedule] = json.loads(result.stdout)["schedules"]
    days = {date.fromisoformat(day) for day in schedule.get("holidays", [])}
    for closure in schedule.get("closures", []):
        days |= list_days(*(datetime.fromisoformat(closure[end]) for end in ("from", "to")))
    return days


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the directory that holds meridian")
    parser.add_argument("folder", type=Path, help="a folder with .ics files, at any depth")
    parser.add_argument("--years", type=int, nargs="+", default=[date.today().year])
    args = parser.parse_args()

    files = sorted(args.folder.rglob("*.ics"))
    compared = different = unread = 0
    for path in files:
        for first in (date(year, 1, 1) for year in args.years):
            window = {first + DAY * n for n in range(DAYS)}
            offered = read_offered(args.programs, path, first) & window
            try:
                expected = read_independently(path, first) & window
            except (ValueError, KeyError) as error:
                print(f"{path}: {len(offered)} dates offered; the other parser fails: {error}")
                unread += 1
                continue

            compared += len(expected)
            different += len(expected ^ offered)
            for day in sorted(expected ^ offered):
                print(f"{path}: {day} is {'missing' if day in expected else 'only offered'}")

    print(f"{len(files)} calendars, {compared} dates, {different} differ, {unread} not compared")
    return 0 if compared and not different else 1


if __name__ == "__main__":
    sys.exit(main())
