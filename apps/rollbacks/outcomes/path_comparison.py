"""Compares the monitored paths before and after a rollback, using the periods and the path rule of `health`."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from http import HTTPStatus

from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.health.assets import AssetCheck, AssetHistory, get_latest_check
from apps.health.learned_pages import LearnedPage, PageCheck, PageHealth, get_page_check
from apps.health.models import SampleProblem, VerificationSample
from apps.health.path_types import PathState
from apps.health.paths import MIN_FAILED_ROUNDS, judge_path, judge_paths
from apps.health.periods import PeriodKind, list_periods
from apps.health.round_queries import list_measured_rounds
from apps.health.run_outcome import OutcomeVerdict, PathOutcome, PathReading, RunOutcome
from apps.health.samples import MAX_WINDOW, count_latest_errors, to_samples
from apps.health.statistics import ErrorCounts, Trend
from apps.health.window import Interval
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.schema_changes import format_names

Readings = dict[str, PathReading]


def get_window(environment: Environment) -> timedelta:
    """Return the length of time that is compared. It is that of current health, unless probes are infrequent."""
    return max(MAX_WINDOW, _get_latest_rounds_span(environment))


def _get_latest_rounds_span(environment: Environment) -> timedelta:
    return (MIN_FAILED_ROUNDS + 1) * timedelta(seconds=environment.monitoring.interval_seconds)


def read_before(run: Rollback, started_at: datetime) -> Readings:
    """Read the paths in the last period before the run. That is a rollout if the replaced release never started."""
    environment = run.environment
    periods = list_periods(environment, started_at - get_window(environment), started_at)
    # The run's own rollout begins at the last sighting of the replaced release, which can be before the run.
    replaced = [row for row in periods if row.kind is PeriodKind.SERVING or row.deployment_id == run.previous_id]
    readings = _read_paths(environment, Interval((replaced or periods)[-1].start, started_at))
    live_period = environment.live_periods.filter(started_at__lt=started_at).order_by("started_at").last()
    readings = _read_pages_before(get_page_check(live_period), started_at - get_window(environment)) | readings
    return _add_broken_assets(readings, get_latest_check(live_period) or AssetCheck())


def _read_pages_before(check: PageCheck | None, since: datetime) -> Readings:
    """Read the learned pages. An error stands, but a page that last worked before `since` may have broken unseen."""
    if check is None:
        return {}
    pages = [page for page in check.pages if page.is_regression or (page.is_known and check.at >= since)]
    return {page.path: _read_page(page) for page in pages}


def _read_page(page: LearnedPage) -> PathReading:
    state = PathState.PASSING if page.state is PageHealth.WORKING else PathState.UNKNOWN
    # One sighting is unknown, unless the page never worked on this release and so is not requested again.
    if page.state is PageHealth.ERROR and (page.had_error or not page.is_known):
        state = PathState.FAILING
    return PathReading(state, page.status, is_learned=True)


def _compare_pages(environment: Environment, before: Readings, interval: Interval) -> tuple[Readings, Readings]:
    """Return `before` without the learned pages that did not fail at either time, and the others' readings afterwards.

    A page that failed, and has not been requested since, has no reading. One that the target lacks is left out.
    """
    check = get_page_check(environment.live_periods.filter(started_at__lt=interval.end).order_by("started_at").last())
    pages = check.pages if check else ()
    failed = {path for path, reading in before.items() if reading.is_learned and reading.is_failing}
    failed -= {page.path for page in pages if page.state is PageHealth.ABSENT}
    after = {page.path: _read_page(page) for page in pages if page.is_regression or page.path in failed}
    relevant = {path: row for path, row in before.items() if not row.is_learned or path in failed or path in after}
    return relevant, after


def _add_broken_assets(readings: Readings, check: AssetCheck) -> Readings:
    """Fail the pages whose assets broke. One sighting, or an asset that may always have been broken, is unknown."""
    readings = dict(readings)
    for asset in check.faults:
        state = PathState.FAILING if asset.history is AssetHistory.NEW and asset.is_repeated else PathState.UNKNOWN
        for path in asset.paths:
            if not readings.get(path, PathReading()).is_failing:
                readings[path] = PathReading(state, HTTPStatus.OK.value, has_broken_asset=True)
    return readings


def _add_assets_after(
    environment: Environment, before: Readings, after: Readings, interval: Interval, *, awaits_assets: bool
) -> Readings:
    """Synthetic checks pass on a blank page, so a page that has assets passes only once they have been checked."""
    periods = environment.live_periods.filter(started_at__lt=interval.end).order_by("-started_at")
    check = get_latest_check(periods.first())
    if check is None:
        earlier = get_latest_check(periods.filter(assets__isnull=False).first())
        awaited = earlier.paths if awaits_assets and earlier and earlier.request_count else ()
        return {path: reading for path, reading in after.items() if not (reading.is_passing and path in awaited)}
    after = dict(after)
    for path in (path for path, reading in before.items() if reading.has_broken_asset):
        # Synthetic checks have no reading of a cached page.
        reading = after.get(path, PathReading(PathState.PASSING, HTTPStatus.OK.value))
        is_measured = path in check.paths and (check.loaded_count or not check.unknown_urls)
        after[path] = PathReading() if reading.is_passing and not is_measured else reading
    return _add_broken_assets(after, check)


def _read_paths(environment: Environment, interval: Interval) -> Readings:
    samples = _load_samples(environment, interval)
    readings = {}
    for path, by_rounds in judge_paths(environment, interval.start, interval.end).items():
        series = [sample for sample in samples if sample.path == path]
        by_all_samples = judge_path(series, environment.error_threshold_percent)
        # A few rounds can all miss an intermittent fault.
        has_missed_fault = by_all_samples.state is PathState.FAILING and by_rounds.state is not PathState.FAILING
        verdict = by_all_samples if has_missed_fault else by_rounds
        if not verdict.failures or verdict.state is PathState.CHANGED:
            errors = None
        elif verdict.state is PathState.PASSING:
            errors = ErrorCounts(verdict.requests, verdict.failures)
        else:
            errors = count_latest_errors(series)
        readings[path] = PathReading(verdict.state, verdict.status, errors)
    return readings


def _load_samples(environment: Environment, interval: Interval) -> list[VerificationSample]:
    """Return the synthetic checks and verification's requests in time order. The checks alone give a rough rate."""
    rounds = list_measured_rounds(environment, interval.start, interval.end)
    observed = VerificationSample.objects.filter(
        observation__live_period__environment=environment,
        source=PUBLIC_URL_SOURCE,
        problem=SampleProblem.NONE,
        is_baseline=False,
        measured_at__gte=interval.start,
        measured_at__lt=interval.end,
    )
    return sorted([*to_samples(rounds), *observed], key=lambda sample: sample.measured_at)


def compare_paths(
    environment: Environment, before: Readings, interval: Interval, *, awaits_assets: bool = True
) -> tuple[PathOutcome, ...]:
    """Pair `before` with the paths in the interval. One that has only just stopped failing is unknown.

    With `awaits_assets`, so is a page whose assets have not been checked on this release.
    """
    latest_start = max(interval.start, interval.end - _get_latest_rounds_span(environment))
    latest = judge_paths(environment, latest_start, interval.end)
    after = {
        path: reading
        for path, reading in _read_paths(environment, interval).items()
        if not reading.is_failing or path not in latest or latest[path].failures
    }
    after = _add_assets_after(environment, before, after, interval, awaits_assets=awaits_assets)
    before, pages_after = _compare_pages(environment, before, interval)
    after = pages_after | after
    paths = {*before, *after}
    if "" not in after and any(path and reading.is_failing for path, reading in before.items()):
        paths.discard("")  # rounds without paths, which nothing measures again
    return tuple(
        PathOutcome(path, before.get(path, PathReading()), after.get(path, PathReading())) for path in sorted(paths)
    )


def judge_rollback(paths: tuple[PathOutcome, ...], version: str) -> RunOutcome:
    """Combine the paths' verdicts for a rollback to `version`. Each counts by how far its error rate moved."""
    improved = [row for row in paths if row.verdict is OutcomeVerdict.BETTER]
    broken = [row for row in paths if row.verdict is OutcomeVerdict.WORSE]
    if improved:  # an older release is expected to lack newer pages
        broken = [row for row in broken if row.after.status != HTTPStatus.NOT_FOUND]
    if broken and sum(row.change_percent for row in broken) >= sum(row.change_percent for row in improved):
        return RunOutcome(OutcomeVerdict.WORSE, _describe_regression(paths, version), paths)
    if changed := [row.path for row in paths if row.after.state is PathState.CHANGED]:
        reason = f"{version} served a different page at {format_names(changed)}."
        return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)
    blank = [row for row in paths if row.after.has_broken_asset]
    if blank and not all(row.before.has_broken_asset and row.verdict is OutcomeVerdict.SAME for row in blank):
        reason = f"A script or stylesheet of {format_names([row.path for row in blank])} did not load on {version}."
        return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)
    if paths and all(row.before.is_passing and row.after.is_passing for row in paths):
        return RunOutcome(OutcomeVerdict.UNKNOWN, "Every monitored path passed both before and after it.", paths)
    is_measured = all(row.after.state is not PathState.UNKNOWN for row in paths)
    if improved and is_measured:
        return RunOutcome(OutcomeVerdict.BETTER, _describe_improvement(paths, version), paths)
    if unclear := [row for row in paths if row.trend is Trend.UNCLEAR]:
        reason = f"{_describe_rates(unclear[0], version)} There were too few requests to tell that from chance."
        return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)
    if is_measured and any(row.before.is_failing for row in paths):
        if all(
            row.before.is_unavailable == row.after.is_unavailable
            and row.before.has_broken_asset == row.after.has_broken_asset
            for row in paths
        ):
            return RunOutcome(OutcomeVerdict.SAME, f"The same synthetic checks kept failing on {version}.", paths)
        return RunOutcome(OutcomeVerdict.UNKNOWN, f"The synthetic checks failed in another way on {version}.", paths)
    reason = "The portal did not measure the failure both before and after the switch."
    return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)


def judge_undo(paths: tuple[PathOutcome, ...], undone: RunOutcome, version: str) -> RunOutcome:
    """Judge an undo by whether it restored the state before the rollback, including whatever failed then."""
    after = {row.path: row.after for row in paths}
    restored = [PathOutcome(row.path, row.before, after.get(row.path, PathReading())) for row in undone.paths]
    if broken := [row.path for row in restored if row.verdict is OutcomeVerdict.WORSE]:
        return RunOutcome(OutcomeVerdict.SAME, f"{format_names(broken)} did not recover on {version}.", paths)
    if any(row.after.state is PathState.UNKNOWN for row in restored):
        return RunOutcome(OutcomeVerdict.UNKNOWN, f"The portal did not measure every path on {version}.", paths)
    improved = {row.path for row in paths if row.verdict is OutcomeVerdict.BETTER}
    awaited = {row.path for row in undone.worse_paths} - improved
    for row in restored:
        if row.path in awaited and row.trend is Trend.UNCLEAR and row.after.impact_percent > row.before.impact_percent:
            reason = _describe_rates(row, version)
            return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)
    if undone.has_regression:
        reason = "The monitored paths did not show the regression that got worse."
        return RunOutcome(OutcomeVerdict.UNKNOWN, reason, paths)
    reason = f"The checks on {version} were no worse than before the switch."
    if failing := [row.path for row in restored if row.after.is_failing]:
        reason += f" {format_names(failing)} failed."
    return RunOutcome(OutcomeVerdict.BETTER, reason, paths)


def _describe_rates(row: PathOutcome, version: str) -> str:
    rates = f"from {row.before.impact_percent:.3g}% to {row.after.impact_percent:.3g}%"
    return f"The error rate of {row.path or 'the public URL'} went {rates} on {version}."


def _describe_improvement(paths: Sequence[PathOutcome], version: str) -> str:
    improved = [row for row in paths if row.verdict is OutcomeVerdict.BETTER]
    failing = [row.path for row in paths if row.after.is_failing]
    if fixed := [row.path for row in improved if row.after.is_passing]:
        ending = f", but {format_names(failing)} failed." if failing else "."
        return f"{format_names(fixed)} passed again on {version}{ending}"
    return f"{_describe_rates(improved[0], version)} Checks still failed at {format_names(failing)}."


def _describe_regression(paths: Sequence[PathOutcome], version: str) -> str:
    failed_before = sum(row.before.is_failing for row in paths)
    failed_after = sum(row.after.is_failing for row in paths)
    if failed_after > failed_before and len(paths) > 1:
        after = "all of them" if failed_after == len(paths) else f"{failed_after} of {len(paths)}"
        return f"{failed_before} of {len(paths)} paths failed before the switch, and {after} failed on {version}."
    row = next(row for row in paths if row.verdict is OutcomeVerdict.WORSE)
    if row.trend is Trend.HIGHER:
        return _describe_rates(row, version)
    return f"{row.path} went from “{row.before.label}” to “{row.after.label}” on {version}."
