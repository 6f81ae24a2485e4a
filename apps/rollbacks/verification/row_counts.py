"""Counts rows right before a run changes anything, so that missing ones can be found afterwards.

What the bad release itself has deleted shows only against the time before it: see `row_count_baselines`. Where nothing
was counted then, the check says so, and nobody's work counts as done by it.

A database that cannot be counted does not hold up the run; a person compares the rows later.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from django.core.exceptions import ObjectDoesNotExist

from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.rollbacks import events
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification import row_count_baselines
from apps.rollbacks.verification.row_count_baselines import Counted
from apps.timeline.audit.batch import update
from apps.timeline.audit_log import SYSTEM, record
from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.contract import CheckResult

COUNT_SECONDS = 30


def count_before(held: HeldRun, position: int) -> None:
    """Ask once, and keep what was counted, or why it was not, with the check that will compare."""
    held.heart.phase(COUNT_SECONDS)
    journal = Journal()
    planned = held.planned[position]
    told, earlier = _asked(held, planned, journal)
    held.write(lambda run: _keep(held, run, position, told, earlier, journal))


def _asked(held: HeldRun, planned: PlannedStep, journal: Journal) -> tuple[CheckResult, Counted | None]:
    """Return what is there now, and what was there before the release."""
    earlier = None
    try:
        with journal.listening():
            access = held.access(planned)
            told = planned.provider.examine(access, planned.question)
            earlier = row_count_baselines.before_release(held.rollback, planned, access)
    except ObjectDoesNotExist:
        told = unreadable("The connection that counts is gone.")
    except (SealBroken, KeysMissing) as broken:
        told = unreadable(str(broken))
    journal.note(f"before the first change: {told.message}")
    return told, earlier


def _keep(
    held: HeldRun, run: Rollback, position: int, told: CheckResult, earlier: Counted | None, journal: Journal
) -> None:  # fmt: skip
    step = held.steps[position]
    said: dict[str, Any] = {"incident": run.incident_id, "position": position, "message": told.message}
    if told.counts:
        step.baseline = {"before": dict(told.counts), **({"released": vars(earlier)} if earlier else {})}
        record(events.COUNTED, run, by=SYSTEM, counts=dict(told.counts), **said)
    else:
        step.baseline = {"uncounted": told.message}
        record(events.NOT_COUNTED, run, by=SYSTEM, **said)
    update(step, ("baseline",))
    held.write_lines(journal, position)


@dataclass(frozen=True)
class Count:
    """One count before and after; `after` is None until it was counted again. The limits are numbers of rows.

    `released` is the one from before the release, None where nothing was counted then.
    """

    name: str
    before: int
    after: int | None = None
    may_lose: float = 0
    may_gain: float | None = None
    released: int | None = None

    @property
    def difference(self) -> int | None:
        """How many rows more there are now; less than 0 where some are missing."""
        return None if self.after is None else self.after - self.before

    @property
    def lost(self) -> int:
        """How many rows are missing."""
        return max(0, -(self.difference or 0))

    @property
    def lost_since_release(self) -> int | None:
        """How many rows are missing against the time before the release; None where that is not known."""
        return None if self.after is None or self.released is None else max(0, self.released - self.after)

    @property
    def is_within(self) -> bool:
        """Whether no more are missing, and no more are new, than may be."""
        gained, lost = max(0, self.difference or 0), max(self.lost, self.lost_since_release or 0)
        return lost <= self.may_lose and (self.may_gain is None or gained <= self.may_gain)

    @property
    def problem(self) -> str:
        """What is wrong with it, as a sentence; empty while nothing is."""
        if self.is_within:
            return ""
        since = self.lost_since_release or 0
        if since > max(self.lost, self.may_lose):
            rows = "1 row is" if since == 1 else f"{since:,} rows are"
            return f"{self.name}: {rows} missing since before the release ({self.released:,} then, {self.after:,} now)."
        what, limit = ("missing", self.may_lose) if self.lost else ("new", self.may_gain or 0)
        rows, changed = f"{abs(self.difference or 0):,}", f"{self.before:,} before the run, {self.after:,} now"
        allowed = f"; up to {limit:g} may be" if limit else ""
        return f"{self.name}: {rows} {'row is' if rows == '1' else 'rows are'} {what} ({changed}{allowed})."

    def as_json(self) -> dict[str, Any]:
        """Return it for programs and for the record."""
        return {
            "name": self.name,
            "before": self.before,
            "after": self.after,
            "difference": self.difference,
            "lost": self.lost,
            "before_release": self.released,
            "lost_since_release": self.lost_since_release,
            "within_limits": self.is_within,
        }


def compare(found: CheckResult, row: Mapping[str, Any], parameters: Mapping[str, Any]) -> CheckResult:
    """Return what was counted now as a comparison with what a step's row keeps. What cannot be compared is unknown."""
    if found.holds is None:
        return found
    counts = _counts(row, found.counts, parameters)
    if not counts:
        return unreadable("Nothing was counted before the run, so there is nothing to compare with.")
    wrong = [count.problem for count in counts if not count.is_within]
    text = f"{' '.join(wrong) if wrong else _all_well(counts)} {compared_with(row)}"
    lines = tuple(("done" if count.is_within else "failed", _in_short(count)) for count in counts)
    return replace(found, holds=not wrong, message=text, readings=lines)


def compared_with(row: Mapping[str, Any]) -> str:
    """Say, as a sentence, with which time the counts of a step's row are compared."""
    if earlier := row.get("released"):
        at = datetime.fromisoformat(earlier["at"])
        return (
            f"Compared with {at:%Y-%m-%d %H:%M} UTC, before {earlier['release']}, and with right before the rollback."
        )
    return "Compared with right before the rollback, not with before the release: nothing was counted then."


def kept(row: Mapping[str, Any], after: Mapping[str, int], parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a step's row keeps once it was counted again."""
    return {**row, "compared": [count.as_json() for count in _counts(row, after, parameters)]}


def told(row: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the counts that a step's row keeps: compared, or so far only those from before."""
    return row.get("compared") or [count.as_json() for count in _counts(row, {}, {})]


def shown(row: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return them as lines of a table, with the numbers as people write them; a dash is not counted yet."""
    return [
        {
            "name": one["name"],
            "state": "" if one["after"] is None else "passed" if one["within_limits"] else "failed",
            "before": f"{one['before']:,}",
            "after": "–" if one["after"] is None else f"{one['after']:,}",
            "difference": f"{one['difference']:+,}" if one["difference"] else "–" if one["after"] is None else "0",
            "lost": "–" if one["after"] is None else f"{max(one['lost'], one.get('lost_since_release') or 0):,}",
            "released": "" if one.get("before_release") is None else f"{one['before_release']:,}",
        }
        for one in told(row)
    ]


def _counts(row: Mapping[str, Any], after: Mapping[str, int], parameters: Mapping[str, Any]) -> list[Count]:
    limits = parameters.get("may_lose") or 0, parameters.get("may_gain")
    released = row.get("released", {}).get("counts", {})
    return [
        Count(name, count, after.get(name), *limits, released.get(name))
        for name, count in row.get("before", {}).items()
    ]


def _all_well(counts: Sequence[Count]) -> str:
    missing = any(count.lost for count in counts)
    missing = missing or any(count.lost_since_release for count in counts)
    said = "No more rows are missing than may be" if missing else "No rows are missing"
    return f"{said}: {', '.join(map(_in_short, counts))}."


def _in_short(count: Count) -> str:
    changed = f" ({count.difference:+,})" if count.difference else ""
    return f"{count.name} {count.after:,}{changed}"
