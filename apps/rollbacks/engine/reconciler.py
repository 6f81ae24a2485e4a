"""Finds out whether an attempt took effect whose answer was lost, before anything is sent again.

It looks at the provider twice, with the settle time between, once nothing of the old attempt can be sent any more. A
state that cannot be read for five minutes, or that is neither the old nor the wanted one, becomes a question for a
person; a step that the run can do without has then failed.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings

from apps.rollbacks import events
from apps.rollbacks.engine.attempts import REFUSAL, note_first_call, observe
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import is_proved_dead
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Attempt, Step
from apps.rollbacks.planning.wording import in_words
from apps.rollbacks.states import OPEN, AttemptState
from apps.rollbacks.transitions import move_attempt
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from rollback_portal.sdk.contract import Action, IdempotencyClass, Observation, Seen

UNREADABLE_FOR = timedelta(minutes=5)


@dataclass(frozen=True)
class Verdict:
    """What the looks say: a final state with its sentence, or when to look again.

    `again`: whether another attempt may follow without asking anybody.
    """

    state: str = ""
    message: str = ""
    again: bool = False
    look_again_in_seconds: float = 0.0


def judge(
    action: Action,
    attempt_baseline: dict[str, object],
    looks: list[tuple[datetime, Observation]],
    quiet_since: datetime,
    patience: timedelta = UNREADABLE_FOR,
    refusal: str = "",
) -> Verdict:
    """Decide from the looks made since `quiet_since`, the moment after which nothing more could be sent. Pure.

    `patience` is for how long it may be unreadable before nobody can tell. `refusal` is what was answered to a repeated
    request: then nothing is sent again, and the looks only say whether the earlier one had worked.
    """
    newest_at, newest = looks[-1]
    if newest.seen is Seen.DESIRED:
        return Verdict(AttemptState.RECONCILED_APPLIED, f"It worked after all: {newest.summary}")
    settles_in = (quiet_since + timedelta(seconds=action.settle_seconds) - newest_at).total_seconds()
    if action.call_seconds and settles_in > 0:
        return Verdict(look_again_in_seconds=max(settles_in, 0.5))  # it may still be ending
    if refusal and (action.idempotency_class is IdempotencyClass.UNREPEATABLE or newest.seen is Seen.UNREADABLE):
        return Verdict(AttemptState.CONFLICT, f"{refusal} Nobody can see whether the earlier request had worked.")
    if action.idempotency_class is IdempotencyClass.UNREPEATABLE:
        return Verdict(AttemptState.CONFLICT, "Nobody can see whether it worked, and it must not be sent twice.")
    if action.idempotency_class is IdempotencyClass.KEYED and newest.seen is Seen.UNREADABLE:
        # Nobody saw that it did not work, so it is not called that: it may well have.
        return Verdict(AttemptState.CONFLICT, "It is asked again with the same key, which counts once.", again=True)
    if newest.seen is Seen.UNREADABLE or newest.under_way:
        if newest_at - quiet_since > patience:
            return Verdict(
                AttemptState.CONFLICT,
                f"For {in_words(patience)} it could not be seen whether it worked. {newest.summary}",
            )
        return Verdict(look_again_in_seconds=2.0)
    if attempt_baseline and dict(newest.identity) != attempt_baseline:
        return Verdict(AttemptState.CONFLICT, f"Something else changed it meanwhile: {newest.summary}")
    settled = [at for at, seen in looks if at >= quiet_since + timedelta(seconds=action.settle_seconds)]
    if len(settled) >= 2 and refusal:
        return Verdict(AttemptState.RECONCILED_NOT_APPLIED, f"{refusal} The earlier request had not worked either.")
    if len(settled) >= 2:
        return Verdict(
            AttemptState.RECONCILED_NOT_APPLIED,
            f"Everything is as it was before, so it is sent again: {newest.summary}",
            again=True,
        )
    return Verdict(look_again_in_seconds=max(settles_in, 0.5))


def reconcile(held: HeldRun, position: int) -> float:
    """Look once and close the attempt if that says enough. Returns in how many seconds to go on, 0 for at once."""
    planned = held.planned[position]
    attempt = _open(held)
    if attempt.state == AttemptState.IN_FLIGHT:
        _mark_unclear(held, planned.call_seconds(attempt.kind))
    journal = Journal()
    seen = observe(held, planned, attempt.part, attempt.kind, journal)
    with held.fenced() as run:
        attempt = _open(held)
        looks = _looks(attempt, seen)
        patience = _patience(held.steps[attempt.position])
        verdict = judge(planned.action, attempt.baseline, looks, _quiet_since(attempt), patience, _refusal(attempt))
        attempt.evidence = {**attempt.evidence, "looks": [_written(at, look) for at, look in looks[-20:]]}
        held.write_lines(journal, attempt.position)
        if not verdict.state:
            attempt.save(update_fields=["evidence"])
            return verdict.look_again_in_seconds
        attempt.retryable = verdict.again
        move_attempt(attempt, verdict.state, message=verdict.message)
        _light(held.steps[position], verdict)
        record(
            events.ATTEMPT_ENDED, run, by=SYSTEM, incident=run.incident_id, position=attempt.position,
            message=verdict.message, outcome=verdict.state, number=attempt.number,
        )  # fmt: skip
    failpoint("reconciled")
    return 0.0


def _open(held: HeldRun) -> Attempt:
    """The one attempt that has no clear end; Postgres allows no second one."""
    return next(one for one in held.attempts if one.state in OPEN)


def _mark_unclear(held: HeldRun, call_seconds: float) -> None:
    """The worker that made this attempt is gone: what became of it is not known."""
    with held.fenced() as run:
        attempt = _open(held)
        if attempt.state == AttemptState.IN_FLIGHT:
            message = "The worker stopped before the answer was written down."
            attempt.evidence = {**attempt.evidence, "quiet_since": _last_moment(attempt, call_seconds).isoformat()}
            attempt.sent_at = attempt.intended_at  # it may have been: nobody is left to say that it was not
            note_first_call(run, attempt)
            move_attempt(attempt, AttemptState.AMBIGUOUS, message=message)
            record(
                events.ATTEMPT_ENDED, run, by=SYSTEM, incident=run.incident_id, position=attempt.position,
                message=message, outcome="ambiguous", number=attempt.number,
            )  # fmt: skip


def _last_moment(attempt: Attempt, call_seconds: float) -> datetime:
    """When the request of a worker that gave no answer can have been sent at the latest.

    A worker proved dead sends nothing from now on. Any other may be slow or frozen: its deadline for sending holds. A
    call that may take longer than others ends before its worker's lease does (see `following`), but for one request
    that was on its way by then.
    """
    now = database_now()
    if is_proved_dead(attempt.owner):
        return now
    usual = settings.ENGINE_CALL_SECONDS
    return max(now, attempt.send_before) if call_seconds <= usual else now + timedelta(seconds=usual)


def _quiet_since(attempt: Attempt) -> datetime:
    """When nothing of this attempt could be sent any more: it was answered, or its worker was found dead or late."""
    said = attempt.evidence.get("quiet_since")
    return datetime.fromisoformat(said) if said else attempt.finished_at or attempt.send_before


def _refusal(attempt: Attempt) -> str:
    """Return what was answered, where a refusal was not taken at its word."""
    return str(attempt.evidence.get("evidence", {}).get(REFUSAL, ""))


def _patience(step: Step) -> timedelta:
    """Return for how long the run waits until it can be read; for what it can do without, no longer than that takes."""
    own = timedelta(seconds=step.gives_up_seconds)
    return min(own, UNREADABLE_FOR) if step.on_failure == "continue" else UNREADABLE_FOR


def _looks(attempt: Attempt, newest: Observation) -> list[tuple[datetime, Observation]]:
    earlier = [
        (
            datetime.fromisoformat(look["at"]),
            Observation(Seen(look["seen"]), look["summary"], look["identity"]),
        )
        for look in attempt.evidence.get("looks", [])
    ]
    return [*earlier, (database_now(), newest)]


def _written(at: datetime, look: Observation) -> dict[str, object]:
    return {"at": at.isoformat(), "seen": look.seen, "summary": look.summary, "identity": dict(look.identity)}


def _light(step: Step, verdict: Verdict) -> None:
    state = {AttemptState.RECONCILED_APPLIED: "done", AttemptState.CONFLICT: "unknown"}.get(
        AttemptState(verdict.state), "waiting"
    )
    step.lamps = {
        **step.lamps,
        "accepted": {"state": state, "at": database_now().isoformat(), "text": verdict.message},
    }
    step.save(update_fields=["lamps"])
