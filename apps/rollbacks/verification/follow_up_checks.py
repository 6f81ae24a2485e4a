"""Checks after a run that all is still well, in the stages that its plan names.

A check that fails is told at once. What could not be read at the end of a stage counts as unknown, not as passed. Any
worker may do it: `ask_due` is periodic work (see `apps.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction

from apps.playbooks.library import definition_of
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.rollbacks import checklists, events
from apps.rollbacks.models import Rollback, Stage
from apps.rollbacks.planning.approved_plan import PlannedStep, steps_of
from apps.rollbacks.states import StageState
from apps.rollbacks.transitions import move_stage
from apps.rollbacks.verification import earlier_errors
from apps.rollbacks.verification.measured_window import changed_at
from apps.rollbacks.verification.provider_checks import examine, is_by_provider
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now

AT_ONCE = 20


CLAIMED_FOR = timedelta(minutes=3)  # a worker that dies while it asks loses the stage to another one after that


TOLD = {
    StageState.PASSED: events.STAGE_PASSED,
    StageState.FAILED: events.STAGE_FAILED,
    StageState.UNKNOWN: events.STAGE_UNKNOWN,
    StageState.SUPERSEDED: events.STAGE_SUPERSEDED,
}


def open_stages(run: Rollback, planned: Sequence[Mapping[str, Any]]) -> None:
    """Write down when the stages of a run that has just succeeded begin and end, and open what people tick in them."""
    now = database_now()
    for position, said in enumerate(planned, start=1):
        begins_at = now + timedelta(minutes=said["from_minutes"])
        Stage.objects.create(
            organisation_id=run.organisation_id, rollback=run, position=position, title=said["title"],
            checks=said["checks"], begins_at=begins_at, ends_at=now + timedelta(minutes=said["until_minutes"]),
            wake_at=begins_at,
        )  # fmt: skip
    for stage in definition_of(run.revision).verification:
        if stage.items:
            ends_at = now + timedelta(minutes=stage.until_minutes)
            items = [
                {**item, "due_at": item["due_at"] or ends_at} for item in checklists.items_of(run, stage.items, now)
            ]
            checklists.open_list(run, stage.title, items)


def ask_due() -> int:
    """Ask whatever is due in the stages of finished runs. Returns how many were asked. Safe to do twice at once."""
    due = Stage.objects.filter(state__in=[StageState.WAITING, StageState.ASKING], wake_at__lte=database_now())
    return sum(_ask(pk) for pk in list(due.order_by("wake_at").values_list("pk", flat=True)[:AT_ONCE]))


def _ask(pk: UUID) -> bool:
    stage = _claim(pk)
    if stage is None:
        return False
    run = stage.rollback
    since = changed_at(steps_of(run), run.steps.all())
    looks = [] if run.is_followed else [_look(run, PlannedStep(said), since) for said in stage.checks]
    _settle(stage, looks)
    return True


@transaction.atomic
def _claim(pk: UUID) -> Stage | None:
    """Take a due stage for some minutes; None where another worker has it."""
    now = database_now()
    stage = Stage.objects.select_for_update(skip_locked=True, of=["self"]).filter(pk=pk, wake_at__lte=now).first()
    if stage is None or stage.state not in {StageState.WAITING, StageState.ASKING}:
        return None
    move_stage(stage, StageState.ASKING, wake_at=now + CLAIMED_FOR)
    return Stage.objects.select_related(
        "rollback__environment", "rollback__incident", "rollback__service", "rollback__target", "rollback__plan"
    ).get(pk=pk)  # fmt: skip


def _look(rollback: Rollback, planned: PlannedStep, since: datetime | None) -> Look:
    """Ask once, outside any transaction, about the time after the run's newest change."""
    said = planned.said
    name, within = str(said["name"]), timedelta(seconds=said["gives_up_seconds"] - said.get("holds_seconds", 0))
    if not is_by_provider(planned):
        result = earlier_errors.look(rollback, said["check"])
        return Look(name, result.ok, result.message, within)
    try:
        told = examine(planned, planned.access_to_read(rollback), {}, since)
    except ObjectDoesNotExist:
        return Look(name, None, "The connection that it is asked through is gone.", within)
    except (SealBroken, KeysMissing) as broken:
        return Look(name, None, str(broken), within)
    return Look(name, told.holds, told.message, within)


@transaction.atomic
def _settle(claimed: Stage, looks: Sequence[Look]) -> None:
    """Write what was seen, unless another worker has taken the stage over meanwhile."""
    stage = Stage.objects.select_for_update(of=["self"]).get(pk=claimed.pk)
    if stage.wake_at != claimed.wake_at or stage.state != StageState.ASKING:
        return
    now = database_now()
    if not looks:
        _end(claimed.rollback, stage, StageState.SUPERSEDED, "")
        return
    before = {name: Seen.of(row) for name, row in stage.seen.items()}
    judged = judge(looks, before, now, stage.begins_at, stage.ends_at)
    stage.seen = {name: seen.as_row() for name, seen in judged.seen.items()}
    for name, seen in judged.seen.items():
        if name not in before or before[name].mark != seen.mark:
            _say(events.STAGE_SEEN, claimed.rollback, stage, name=name, message=seen.text, mark=seen.mark)
    if judged.state == StageState.ASKING:
        move_stage(stage, StageState.ASKING, wake_at=judged.again_at)
    else:
        _end(claimed.rollback, stage, judged.state, judged.message)


def _end(run: Rollback, stage: Stage, state: str, message: str) -> None:
    move_stage(stage, state, message=message)
    _say(TOLD[StageState(state)], run, stage, message=message)


def _say(what: Any, run: Rollback, stage: Stage, **more: Any) -> None:
    record(what, run, by=SYSTEM, incident=run.incident_id, title=run.question.title, stage=stage.title, **more)


LOOKS = 20  # spread over a stage


SOONEST, LATEST = timedelta(seconds=15), timedelta(minutes=10)


IN_DOUBT = timedelta(seconds=10)  # until the next look while something does not hold, or cannot be read


MARKS = {True: "passed", False: "failed", None: "unknown"}


@dataclass(frozen=True)
class Look:
    """What one check said just now; None: its source could not be read. `within` is for how long it may not hold."""

    name: str
    holds: bool | None
    text: str
    within: timedelta


@dataclass(frozen=True)
class Seen:
    """The newest word of one check, and since when it has not held."""

    mark: str
    text: str
    at: datetime
    not_since: datetime | None = None

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> Seen:
        """Read it from the stage's row."""
        since = row["not_since"]
        at = datetime.fromisoformat(row["at"])
        return cls(row["mark"], row["text"], at, datetime.fromisoformat(since) if since else None)

    def as_row(self) -> dict[str, Any]:
        """Return it as the stage's row keeps it."""
        since = self.not_since.isoformat() if self.not_since else None
        return {"mark": self.mark, "text": self.text, "at": self.at.isoformat(), "not_since": since}


@dataclass(frozen=True)
class Judged:
    """What has become of a stage by these looks; `again_at` is when to look again while it lasts."""

    state: str
    seen: Mapping[str, Seen]
    message: str = ""
    again_at: datetime | None = None


def judge(
    looks: Sequence[Look], before: Mapping[str, Seen], now: datetime, begins_at: datetime, ends_at: datetime
) -> Judged:
    """Return how the stage stands: failed as soon as a check has not held for its time, passed only if all hold at
    its end, and unknown where one of them cannot be read then.
    """
    seen = {look.name: _seen(look, before.get(look.name), now) for look in looks}
    gone = [look for look in looks if (since := seen[look.name].not_since) and now - since >= look.within]
    if gone:
        return Judged(StageState.FAILED, seen, _words(gone))
    failing = [look for look in looks if look.holds is False]
    if failing or now < ends_at:
        all_hold = all(look.holds for look in looks)
        every = min(max((ends_at - begins_at) / LOOKS, SOONEST), LATEST) if all_hold else IN_DOUBT
        again_at = now + every
        return Judged(StageState.ASKING, seen, again_at=again_at if failing else min(again_at, ends_at))
    unread = [look for look in looks if look.holds is None]
    if unread:
        return Judged(StageState.UNKNOWN, seen, _words(unread))
    return Judged(StageState.PASSED, seen)


def _seen(look: Look, before: Seen | None, now: datetime) -> Seen:
    """What cannot be read neither ends nor begins the time in which a check does not hold."""
    earlier = before.not_since if before else None
    since = {True: None, None: earlier, False: earlier or now}[look.holds]
    return Seen(MARKS[look.holds], look.text, now, since)


def _words(looks: Sequence[Look]) -> str:
    return " ".join(f"{look.name}: {look.text}" for look in looks)
