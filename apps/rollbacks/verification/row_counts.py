"""Counts rows just before a run changes anything, so that lost rows can be detected afterwards.

Rows that the bad release deleted show only against an earlier count: see `row_count_baselines`. Without that baseline,
the check reports the gap and completes no manual task.

A database that cannot be counted does not block the run; an operator compares the rows later.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from django.core.exceptions import ObjectDoesNotExist

from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks import events
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback, StepBaseline, StoredComparison
from apps.rollbacks.transitions import record_run_event
from apps.rollbacks.verification import row_count_baselines
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import CheckResult

COUNT_TIMEOUT_SECONDS = 30


def take_baseline(leased_run: LeasedRun, position: int) -> None:
    """Count database rows before the run changes anything, for the check step at `position` to compare with later."""
    leased_run.heartbeat.start_phase(COUNT_TIMEOUT_SECONDS)  # keep the run claimed for at most this long
    journal = Journal()  # collects the step's log lines
    planned_step = leased_run.planned_steps[position]
    counts_before_release = None
    try:
        with journal.capture():
            access = leased_run.get_access(planned_step)
            check_result = planned_step.provider.run_check(access, planned_step.check_call)
            # Rows that the bad release deleted show only in comparison with counts from before it.
            counts_before_release = row_count_baselines.get_release_baseline(leased_run.rollback, planned_step, access)
    except ObjectDoesNotExist:
        check_result = unknown_result("The connection used to count rows no longer exists.")
    except (DecryptionError, EncryptionKeysError) as error:
        check_result = unknown_result(str(error))
    message = check_result.message
    counts = dict(check_result.counts)
    journal.add_line(f"baseline: {message}")

    def write_baseline(run: Rollback) -> None:
        step = leased_run.steps[position]
        if counts:
            step.baseline = {"before": counts}
            if counts_before_release:
                step.baseline["released"] = counts_before_release
            record_run_event(events.ROWS_COUNTED, run, by=SYSTEM, counts=counts, position=position, message=message)
        else:
            step.baseline = {"uncounted": message}  # why counting failed
            record_run_event(events.ROWS_NOT_COUNTED, run, by=SYSTEM, position=position, message=message)
        update(step, ("baseline",))
        leased_run.write_log_lines(journal, position)

    leased_run.write(write_baseline)  # in a transaction, and only if this worker still owns the run


@dataclass(frozen=True)
class CountComparison:
    """A row count before and after the run. `after` is None until the recount. The limits are in rows.

    `before_release` is None if nothing was counted before the release.
    """

    name: str
    before: int
    after: int | None = None
    max_lost: float = 0
    max_gained: float | None = None
    before_release: int | None = None

    @property
    def difference(self) -> int | None:
        """The change in the number of rows. Negative if rows are missing."""
        return None if self.after is None else self.after - self.before

    @property
    def lost(self) -> int:
        return max(0, -(self.difference or 0))

    @property
    def lost_since_release(self) -> int | None:
        """The number of rows missing since before the release, or None if unknown."""
        return None if self.after is None or self.before_release is None else max(0, self.before_release - self.after)

    @property
    def is_within_limits(self) -> bool:
        """Whether the numbers of missing and new rows are within their limits."""
        gained = max(0, self.difference or 0)
        lost = max(self.lost, self.lost_since_release or 0)
        return lost <= self.max_lost and (self.max_gained is None or gained <= self.max_gained)

    @property
    def violation(self) -> str:
        """A sentence describing the exceeded limit, or ""."""
        if self.is_within_limits:
            return ""
        lost_since_release = self.lost_since_release or 0
        lost_during_run = self.lost
        # If both losses exceed the limit, report the larger one.
        if lost_since_release > self.max_lost and lost_since_release > lost_during_run:
            change_text = f"{self.before_release:,} before, {self.after:,} now"
            return f"{self.name}: {_format_rows_are(lost_since_release)} missing since the release ({change_text})."

        change_text = f"{self.before:,} before the run, {self.after:,} now"
        if lost_during_run:
            direction = "missing"
            limit: float | None = self.max_lost
        else:
            direction = "new"
            limit = self.max_gained
        if limit:
            change_text += f"; {limit:g} allowed"
        return f"{self.name}: {_format_rows_are(abs(self.difference or 0))} {direction} ({change_text})."

    def as_json(self) -> StoredComparison:
        """Serialize for the API and the audit log."""
        return {
            "name": self.name,
            "before": self.before,
            "after": self.after,
            "difference": self.difference,
            "lost": self.lost,
            "before_release": self.before_release,
            "lost_since_release": self.lost_since_release,
            "within_limits": self.is_within_limits,
        }


def compare(check_result: CheckResult, baseline: StepBaseline, parameters: Mapping[str, Any]) -> CheckResult:
    """Compare the row counts in `check_result` with those taken before the run (`baseline`), table by table."""
    if check_result.passed is None:  # the rows could not be counted
        return check_result
    comparisons = _build_comparisons(baseline, check_result.counts, parameters)
    if not comparisons:
        return unknown_result("No baseline row counts were recorded before the run.")
    violations = [table.violation for table in comparisons if not table.is_within_limits]
    summary = " ".join(violations) or _format_success(comparisons)
    text = f"{summary} {describe_baseline(baseline)}"
    lines = tuple(("done" if table.is_within_limits else "failed", _format_count(table)) for table in comparisons)
    return replace(check_result, passed=not violations, message=text, readings=lines)


def describe_baseline(baseline: StepBaseline) -> str:
    """Return a sentence stating which points in time the counts are compared with."""
    if release_baseline := baseline.get("released"):
        counted_at = datetime.fromisoformat(release_baseline["at"])
        return (
            f"Compared with counts from {counted_at:%Y-%m-%d %H:%M} UTC (before "
            f"{release_baseline['release']}) and from just before the rollback."
        )
    return "Compared only with counts from just before the rollback. No counts from before the release are available."


def add_comparison(baseline: StepBaseline, after: Mapping[str, int], parameters: Mapping[str, Any]) -> StepBaseline:
    """Return the step's baseline with the results of the recount added."""
    return {**baseline, "compared": [count.as_json() for count in _build_comparisons(baseline, after, parameters)]}


def serialize_counts(baseline: StepBaseline) -> list[StoredComparison]:
    """Return a step's stored comparison, or only its initial counts if there was no recount yet."""
    return baseline.get("compared") or [count.as_json() for count in _build_comparisons(baseline, {}, {})]


def build_table_rows(baseline: StepBaseline) -> list[dict[str, str]]:
    """Format the counts as table rows. A dash means not counted yet."""
    return [_build_table_row(count) for count in serialize_counts(baseline)]


def _build_table_row(count: StoredComparison) -> dict[str, str]:
    """Format one table's row counts from before the release ("released"), before the rollback and after it."""
    before_release = count.get("before_release")
    row = {
        "name": count["name"],
        "before": f"{count['before']:,}",
        "released": "" if before_release is None else f"{before_release:,}",
    }
    if count["after"] is None:  # not recounted yet
        return {**row, "state": "", "after": "–", "difference": "–", "lost": "–"}
    lost = max(count["lost"], count.get("lost_since_release") or 0)
    return {
        **row,
        "state": "passed" if count["within_limits"] else "failed",
        "after": f"{count['after']:,}",
        "difference": f"{count['difference']:+,}" if count["difference"] else "0",
        "lost": f"{lost:,}",
    }


def _build_comparisons(
    baseline: StepBaseline, after: Mapping[str, int], parameters: Mapping[str, Any]
) -> list[CountComparison]:
    """Compare the current row counts (`after`) with the baseline's, by table.

    The baseline has counts from just before the rollback ("before") and, if known, before the bad release ("released").
    """
    max_lost = parameters.get("may_lose") or 0
    max_gained = parameters.get("may_gain")
    release_counts = baseline["released"]["counts"] if "released" in baseline else {}
    return [
        CountComparison(name, count, after.get(name), max_lost, max_gained, release_counts.get(name))
        for name, count in baseline.get("before", {}).items()
    ]


def _format_rows_are(count: int) -> str:
    return "1 row is" if count == 1 else f"{count:,} rows are"


def _format_success(counts: Sequence[CountComparison]) -> str:
    any_missing = any(count.lost or count.lost_since_release for count in counts)
    summary = "Missing rows are within the allowed limit" if any_missing else "No rows are missing"
    return f"{summary}: {', '.join(map(_format_count, counts))}."


def _format_count(count: CountComparison) -> str:
    change_text = f" ({count.difference:+,})" if count.difference else ""
    return f"{count.name} {count.after:,}{change_text}"
