"""The one rule that decides whether a monitored path is passing or failing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import takewhile

from apps.deployments.models import Environment
from apps.health.models import VerificationSample
from apps.health.page_changes import find_round_changes
from apps.health.path_types import PathState
from apps.health.samples import error_rate, filter_measured, group_by_series, to_samples
from apps.health.samples.error_rate import ErrorSample, drop_recovered_failures, is_failing, is_passing

MIN_FAILED_ROUNDS = error_rate.MIN_FAILED_ROUNDS
MAX_CLEAN_HISTORY = timedelta(hours=1)
MAX_CLEAN_STREAK_CHANCE = 1e-5  # so low because the question is repeated every few seconds


@dataclass(frozen=True)
class PathVerdict:
    """A path's state at the end of its samples. The counts exclude failures that it has recovered from.

    `status` and `detail` describe the last failure or, if the path is passing, the last response.
    """

    path: str
    state: PathState
    requests: int = 0
    failures: int = 0
    status: int | None = None
    detail: str = ""

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100.0 * self.failures / self.requests if self.requests else 0.0


def judge_path(samples: Sequence[VerificationSample], threshold_percent: float) -> PathVerdict:
    """Judge the samples of one path, in any order. No I/O."""
    measured = sorted((sample for sample in samples if sample.requests), key=lambda sample: sample.measured_at)[::-1]
    if not measured:
        return PathVerdict(samples[0].path if samples else "", PathState.UNKNOWN)
    rounds = drop_recovered_failures([ErrorSample(row.requests, row.failures, row.measured_at) for row in measured])
    if is_failing(rounds, threshold_percent):
        state = PathState.FAILING
    else:
        state = PathState.PASSING if is_passing(rounds, threshold_percent) else PathState.UNKNOWN
    example = next(sample for sample in measured if sample.failures or state is PathState.PASSING)
    return PathVerdict(
        example.path,
        state,
        requests=sum(row.request_count for row in rounds),
        failures=sum(row.failure_count for row in rounds),
        status=example.status,
        detail=example.detail,
    )


def judge_paths(environment: Environment, since: datetime, until: datetime) -> dict[str, PathVerdict]:
    """Judge each path that synthetic checks measured in the interval. Rounds of earlier versions have the path ""."""
    rounds = environment.probe_rounds.filter(at__gte=since, at__lt=until).order_by("at")
    samples = to_samples(row for row in rounds if row.requests)
    threshold = environment.error_threshold_percent
    verdicts = {key.path: judge_path(series, threshold) for key, series in group_by_series(samples).items()}
    for path, change in find_round_changes(environment, rounds).items():
        verdict = verdicts.get(path, PathVerdict(path, PathState.UNKNOWN))
        if verdict.state is not PathState.FAILING:
            verdicts[path] = replace(verdict, state=PathState.CHANGED, detail=change.description)
    return verdicts


def has_stopped_failing(environment: Environment, path: str, error_percent: float, now: datetime) -> bool:
    """Return whether the path has passed too many checks in a row to still have that error rate. "" is any path."""
    rounds = filter_measured(now - MAX_CLEAN_HISTORY, now).filter(environment=environment).order_by("-at")
    samples = [sample for sample in to_samples(rounds) if path in ("", sample.path)]
    clean_count = sum(sample.requests for sample in takewhile(lambda sample: not sample.failures, samples))
    return (1 - error_percent / 100) ** clean_count <= MAX_CLEAN_STREAK_CHANCE
