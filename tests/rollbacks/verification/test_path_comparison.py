"""The outcome that follows from each path's state before and after a rollback."""

from dataclasses import asdict

import pytest

from apps.health.models import VerificationSample
from apps.health.path_types import PathState
from apps.health.run_outcome import PathOutcome, PathReading, RunOutcome
from apps.health.samples import count_latest_errors
from apps.health.statistics import ErrorCounts
from apps.rollbacks.outcomes.path_comparison import judge_rollback, judge_undo

STATES = {200: PathState.PASSING, "changed": PathState.CHANGED, "unknown": PathState.UNKNOWN}


def build_paths(before, after):
    def build_reading(status):
        return PathReading(STATES[status], 200) if status in STATES else PathReading(PathState.FAILING, status)

    pairs = enumerate(zip(before, after, strict=True))
    return tuple(PathOutcome(f"/{index}", *map(build_reading, pair)) for index, pair in pairs)


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [
        ([200, 500], [503, 503], "worse"),
        ([500], [503], "worse"),
        ([500], [524], "worse"),
        ([500], [None], "worse"),
        ([200, 500], [500, 200], "worse"),
        (["changed"], [503], "worse"),
        ([200, 500], [200, 500], "same"),
        ([502], [None], "same"),
        ([200, 500], [200, 200], "better"),
        ([200, 500], [404, 200], "better"),
        ([500, 500], [500, 200], "better"),
        ([500, 500, 200], [200, 200, 500], "better"),
        (["changed"], [200], "better"),
        ([500, 500], ["changed", 200], "unknown"),
        ([200], ["changed"], "unknown"),
        ([503], [500], "unknown"),
        (["unknown"], [503], "worse"),  # it was responding
        (["unknown"], [500], "unknown"),
        ([500, 500], [200, "unknown"], "unknown"),
        ([200], [200], "unknown"),
        ([], [], "unknown"),
    ],
)
def test_verdict(before, after, verdict):
    assert judge_rollback(build_paths(before, after), "v1").verdict == verdict


@pytest.mark.parametrize(("after", "verdict"), [([200, 500], "better"), ([500, 500], "same")])
def test_undo_is_not_blamed_for_the_known_fault(after, verdict):
    undone = judge_rollback(build_paths([200, 500], [500, 200]), "v1")
    assert judge_undo(build_paths([500, 200], after), undone, "v2").verdict == verdict


def build_rates(before, after, *, status_after=500):
    """Return paths with these error rates, in 20 requests each."""

    def build_reading(percent, status):
        if not percent:
            return PathReading(PathState.PASSING, 200)
        return PathReading(PathState.FAILING, status, ErrorCounts(20, percent // 5))

    return tuple(
        PathOutcome(f"/{index}", build_reading(earlier, 500), build_reading(later, status_after))
        for index, (earlier, later) in enumerate(zip(before, after, strict=True))
    )


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [
        ([35], [100], "worse"),
        ([35], [40], "same"),
        ([95], [100], "same"),
        ([35], [60], "unknown"),
        ([100], [35], "better"),
        ([100, 10], [0, 60], "better"),
        ([100, 0], [35, 100], "worse"),
        ([10, 10, 0], [0, 0, 100], "worse"),
        ([100, 35], [100, 100], "worse"),
    ],
)
def test_verdict_compares_rates(before, after, verdict):
    outcome = judge_rollback(build_rates(before, after), "v1")
    assert (outcome.verdict, outcome.has_remaining_fault) == (verdict, True)
    assert RunOutcome.parse(asdict(outcome)) == outcome


@pytest.mark.parametrize(
    ("before", "after", "verdict"), [(100, 100, "worse"), (100, 35, "better"), (35, 35, "unknown")]
)
def test_occasional_gateway_errors_are_not_an_outage(before, after, verdict):
    assert judge_rollback(build_rates([before], [after], status_after=503), "v1").verdict == verdict


@pytest.mark.parametrize(("failures_before", "failures_after", "verdict"), [(9, 11, "same"), (9, 60, "worse")])
def test_crossing_the_threshold_by_chance_is_not_worse(failures_before, failures_after, verdict):
    before = PathReading(PathState.PASSING, 200, ErrorCounts(100, failures_before))
    after = PathReading(PathState.FAILING, 500, ErrorCounts(100, failures_after))
    assert PathOutcome("/", before, after).verdict == verdict


@pytest.mark.parametrize(("after", "verdict"), [(40, "better"), (75, "unknown"), (100, "same")])
def test_undo_must_restore_the_earlier_rate(after, verdict):
    undone = judge_rollback(build_rates([35], [100]), "v1")
    assert judge_undo(build_rates([100], [after]), undone, "v2").verdict == verdict


def test_outcome_of_an_earlier_version_keeps_its_verdicts():
    reading = {"state": "failing", "status": 500}
    paths = [{"path": "/", "before": reading, "after": reading}]
    stored = {"verdict": "same", "reason": "", "paths": paths, "has_ended": False, "is_repaired": False}
    (path,) = RunOutcome.parse(stored).paths
    assert (path.verdict, path.after.error_percent) == ("same", None)


@pytest.mark.parametrize(
    ("pattern", "percent"),
    [("..........xx", 100), ("x..............xxxx", 100), ("x...x...x...", 25), ("xxxxxxxxxx...x...x...x", 25)],
)
def test_rate_is_that_since_the_last_change(pattern, percent):
    samples = [VerificationSample(requests=1, failures=int(mark == "x")) for mark in pattern]
    assert count_latest_errors(samples).percent == percent
