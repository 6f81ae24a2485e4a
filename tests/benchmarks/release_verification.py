"""`python -m tests.benchmarks.release_verification NAB_DIRECTORY`: false alarms and detection of release verification.

The directory is a checkout of the Numenta Anomaly Benchmark (https://github.com/numenta/NAB, MIT licence). Its server
metrics are used as latency.
"""

from __future__ import annotations

import argparse
import csv
import json
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
os.environ.setdefault("SECRET_KEY", "unused")
os.environ.setdefault("DATABASE_URL", "postgres:///unused")  # the models are never saved
django.setup()

from apps.deployments.models import (  # noqa: E402
    DEFAULT_VERIFICATION_MINUTES,
    PUBLIC_URL_SOURCE,
    VerificationState,
)
from apps.health.models import VerificationSample  # noqa: E402
from apps.health.window import MINUTE, Window  # noqa: E402
from apps.releases.verification import baseline  # noqa: E402
from apps.releases.verification.decision import Evidence, decide  # noqa: E402

SERIES_PREFIXES = ("realAWSCloudwatch/", "realKnownCause/ec2_request_latency")
STEP = 5 * MINUTE  # between the values of a series
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
START = datetime(2026, 1, 1, tzinfo=UTC)
WINDOW = Window(START, START + DEFAULT_VERIFICATION_MINUTES * MINUTE)


@dataclass(frozen=True)
class Release:
    """A healthy release, which goes live at START and at `index` in a series."""

    values: Sequence[float]
    index: int

    def get_latency(self, sample: VerificationSample) -> float:
        """Return the value in effect in the middle of the time that the sample covers."""
        middle = sample.measured_at - timedelta(seconds=sample.span_seconds / 2)
        return self.values[self.index + (middle - START) // STEP]

    @property
    def can_double(self) -> bool:
        return median(self.values[self.index : self.index + WINDOW.length // STEP]) > 0


@dataclass(frozen=True)
class Scenario:
    """When the samples of a release and of its baseline are taken."""

    name: str
    observed: list[VerificationSample]
    baseline: list[VerificationSample]


@dataclass
class Tally:
    """The verdicts on a number of releases."""

    releases: int = 0
    failed: int = 0
    inconclusive: int = 0

    def add(self, state: VerificationState) -> None:
        self.releases += 1
        self.failed += state == VerificationState.FAILED
        self.inconclusive += state == VerificationState.INCONCLUSIVE

    @property
    def failed_percent(self) -> float:
        return 100 * self.failed / self.releases


def iter_releases(directory: Path, typical_ms: float) -> Iterator[Release]:
    """Yield a release for every hour whose window and previous day have no labelled anomaly."""
    labels = json.loads((directory / "labels/combined_windows.json").read_text())
    for name in sorted(name for name in labels if name.startswith(SERIES_PREFIXES)):
        rows = list(csv.DictReader((directory / "data" / name).read_text().splitlines()))
        times = [datetime.fromisoformat(row["timestamp"]) for row in rows]
        raw_values = [float(row["value"]) for row in rows]
        scale = typical_ms / median(value for value in raw_values if value > 0)
        values = [value * scale for value in raw_values]
        anomalies = [Window(*map(datetime.fromisoformat, bounds)) for bounds in labels[name]]
        for index in range(DAY // STEP, len(rows) - WINDOW.length // STEP, HOUR // STEP):
            since, until = times[index - DAY // STEP], times[index + WINDOW.length // STEP - 1]
            if not any(anomaly.start <= until and anomaly.end >= since for anomaly in anomalies):
                yield Release(values, index)


def schedule_url_samples(window: Window, *, is_baseline: bool = False) -> list[VerificationSample]:
    count = (window.end - window.first_sample_at) // window.sample_interval
    times = [window.first_sample_at + number * window.sample_interval for number in range(count)]
    return [
        VerificationSample(measured_at=time, requests=window.get_requests_per_path(1), is_baseline=is_baseline)
        for time in times
    ]


def schedule_readings(window: Window, *, is_baseline: bool = False) -> list[VerificationSample]:
    samples = []
    time = window.start
    while time < window.end:
        time = window.get_next_reading_at(time)
        span_seconds = 60 * window.reading_minutes
        samples.append(
            VerificationSample(
                source="metrics", measured_at=time, span_seconds=span_seconds, requests=1000, is_baseline=is_baseline
            )
        )
    return samples


def schedule_probe_history() -> list[VerificationSample]:
    interval = baseline.PROBE_HISTORY / baseline.MAX_SAMPLES_PER_SERIES
    times = [START - number * interval for number in range(baseline.MAX_SAMPLES_PER_SERIES, 0, -1)]
    return [
        VerificationSample(source=PUBLIC_URL_SOURCE, measured_at=time, requests=6, is_baseline=True) for time in times
    ]


def build_scenarios() -> list[Scenario]:
    scenarios = [Scenario("Public URL, the probe's last hour", schedule_url_samples(WINDOW), schedule_probe_history())]
    for hours in (0.5, 1, 6, 12, 18, 24):
        earlier = Window(WINDOW.start - hours * HOUR, WINDOW.end - hours * HOUR)
        name = f"Connection, a window {hours:g} h earlier"
        scenarios.append(Scenario(name, schedule_readings(WINDOW), schedule_readings(earlier, is_baseline=True)))
    return scenarios


def verify(scenario: Scenario, release: Release, factor: float) -> VerificationState:
    """Return the verdict on a release whose latency is multiplied by `factor`, looking after every sample."""
    for sample in scenario.baseline:
        sample.latency_ms = release.get_latency(sample)
    for sample in scenario.observed:
        sample.latency_ms = factor * release.get_latency(sample)
    evidence = Evidence(WINDOW, [*scenario.baseline, *scenario.observed], threshold_percent=1)
    final_state = decide(evidence, WINDOW.end).state
    # To save time, skip the early looks where they cannot change the result.
    baseline_median = median(sample.latency_ms for sample in scenario.baseline)
    is_ever_slower = any(sample.latency_ms > 1.2 * baseline_median for sample in scenario.observed)
    if final_state != VerificationState.FAILED and is_ever_slower:
        for sample in scenario.observed:
            if decide(evidence, sample.measured_at).state == VerificationState.FAILED:
                return VerificationState.FAILED
    return final_state


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--typical-ms", type=float, default=200, help="the median that each series is scaled to")
    parser.add_argument("--only", default="", help="run the scenarios whose name contains this text")
    args = parser.parse_args()
    releases = list(iter_releases(args.directory, args.typical_ms))
    for scenario in build_scenarios():
        if args.only not in scenario.name:
            continue
        healthy, doubled = Tally(), Tally()
        for release in releases:
            healthy.add(verify(scenario, release, factor=1))
            if release.can_double:
                doubled.add(verify(scenario, release, factor=2))
        print(
            f"{scenario.name}: {healthy.failed_percent:.2f}% of {healthy.releases} healthy releases failed "
            f"({healthy.inconclusive} inconclusive); {doubled.failed_percent:.1f}% of {doubled.releases} doublings "
            f"failed ({doubled.inconclusive} inconclusive)",
            flush=True,
        )


if __name__ == "__main__":
    main()
