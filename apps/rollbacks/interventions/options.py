"""Lists what a person can do about a stuck step, the harmless first, and says why the rest is forbidden."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from apps.accounts.models import Person, RoleHolding
from apps.accounts.permission_codes import OPERATE
from apps.approvals.requests.lifecycle import role_names
from apps.approvals.rules.seats import approvers, sentence
from apps.providers import registry
from apps.rollbacks import permissions
from apps.rollbacks.effects import Standing, ranges, standing_of
from apps.rollbacks.interventions.new_credentials import asks_nothing_else
from apps.rollbacks.interventions.requests import may_repeat_unseen
from apps.rollbacks.interventions.results import was_refused, what_goes_back
from apps.rollbacks.interventions.resume_point import goes_back_next, waits_for_a_word
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approval_rules import WHO_DECIDES, as_at_the_start, one_more, roles_that_operate, rule_now
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.planning.replaced_credentials import NewCredentials, new_credentials
from apps.rollbacks.progress.pending_cleanup import is_past, marked, what_is_on, what_it_must_turn_off
from apps.rollbacks.states import FINAL, UNDER_WAY
from apps.rollbacks.step_questions import ADOPT, RETRY, SKIP

STUCK = {"unknown", "failed"}


ALONE = "Nobody else here may approve. Give a second person a role that may decide."


@dataclass(frozen=True)
class Choice:
    """One way on: what happens and what stays, who decides, and why it is off. `only_reads` changes nothing."""

    name: str
    title: str
    text: str
    who: str
    why_not: str = ""
    evidence: bool = False
    only_reads: bool = False
    icon: str = "check"


def choices_of(rollback: Rollback, step: Step, person: Person) -> list[Choice]:
    """Return the ways on for a step; forbidden ones are there too, at the end."""
    may = permissions.may_operate(person, rollback)
    not_now = "" if may else may.because
    if not not_now and not needs_decision(rollback, step) and not holds_on(rollback, step):
        not_now = f"Step {step.position} is {step.get_state_display().lower()}, so there is nothing to decide."
    if holds_on(rollback, step):
        found = [_leave_out(rollback, step, not_now)]
    elif waits_for_a_word(rollback, step):
        found = _for_stopped(rollback, step, not_now)
    elif was_refused(step):
        found = _for_refused(rollback, step, not_now)
    else:
        found = _for_people(rollback, step, not_now) if step.kind == "human" else _for_calls(rollback, step, not_now)
    if new := new_credentials(rollback, step.position) if rollback.state == "needs_operator" else None:
        found = [_with_new_credentials(rollback, step, person, new), *(one for one in found if one.name != "retry")]
    found.append(_cancel(rollback, step, not_now))
    return sorted(found, key=lambda choice: bool(choice.why_not))


def _with_new_credentials(rollback: Rollback, step: Step, person: Person, new: NewCredentials) -> Choice:
    """Accepting them goes on with the step as well; where something else is undecided, that needs its own right."""
    may, operates = new.may_accept(person, rollback), permissions.may_operate(person, rollback)
    if may and not operates and not asks_nothing_else(rollback, step.position):
        may = operates
    return Choice(
        "retry", "Continue with the new credentials",
        f"The run goes on with step {step.position}, and acts by “{new.connection.name}” as it is now.",
        "Somebody who may approve and did not replace them", "" if may else may.because, icon="play",
    )  # fmt: skip


def needs_decision(rollback: Rollback, step: Step) -> bool:
    """Say whether a person can decide about the step now."""
    if waits_for_a_word(rollback, step):
        return True
    if rollback.state in FINAL or rollback.state == "awaiting_approval" or is_past(rollback, step):
        return False
    return step.state in STUCK or was_refused(step) or (step.kind == "human" and step.state == "running")


def holds_on(rollback: Rollback, step: Step) -> bool:
    """Say whether the step is a check that must go on holding: it goes on by itself, or is left early with a reason."""
    return rollback.state == "running" and step.state == "running" and bool(step.holding)


def who_decides(rollback: Rollback) -> list[tuple[str, str]]:
    """Return (name, role) of everybody who may decide about steps. Three queries."""
    names = role_names(rollback.organisation_id)
    held = RoleHolding.objects.filter(
        organisation_id=rollback.organisation_id, role__slug__in=roles_that_operate(rollback), person__active=True
    )
    found: dict[str, list[str]] = {}
    for name, role in held.order_by("person__name").values_list("person__name", "role__slug"):
        found.setdefault(name, []).append(names.get(role, role))
    return [(name, ", ".join(roles)) for name, roles in found.items()]


def _for_calls(rollback: Rollback, step: Step, not_now: str) -> list[Choice]:
    provider = registry.provider(step.provider).name if step.provider else "the address"
    deciders = len(who_decides(rollback))
    adopting, adopting_alone = _second_person(rollback, step, ADOPT, deciders)
    return [
        Choice(
            "look", f"Ask {provider} again", "Reads once more what it says now. Changes nothing and decides nothing.",
            "You alone · a few seconds", only_reads=True, icon="refresh-cw",
        ),
        _once_more(rollback, step, provider, deciders, not_now),
        Choice(
            "adoption", f"Mark step {step.position} as done",
            "The run continues with the next step. The audit log says “not verified”, and keeps what the portal reads "
            "at that moment.",
            adopting, not_now or adopting_alone, evidence=True,
        ),
        _leave_out(rollback, step, not_now),
    ]  # fmt: skip


def _second_person(rollback: Rollback, step: Step, kind: str, deciders: int) -> tuple[str, str]:
    """Return who must agree besides who asks, and why nobody could: by the rule that would decide now."""
    own = one_more(rollback)
    ruling = rule_now(rollback, kind, own=own, right=OPERATE, position=step.position)
    if ruling.name != own.name:
        return f"{sentence(ruling.demand, role_names(rollback.organisation_id))}: “{ruling.name}” asks for it", ""
    return f"You, and one more of the {deciders} people who can decide", ALONE if deciders < 2 else ""


def _once_more(rollback: Rollback, step: Step, provider: str, deciders: int, not_now: str) -> Choice:
    unseen = may_repeat_unseen(rollback, step)
    text = again_words(rollback, step, provider, unseen=unseen)
    if unseen:
        who, alone = _second_person(rollback, step, RETRY, deciders)
        return Choice("retry", f"Resend step {step.position} (may run twice)", text, who, not_now or alone, icon="play")
    return Choice("retry", f"Continue with step {step.position}", text, "You alone", not_now, icon="play")


def again_words(rollback: Rollback, step: Step, provider: str, *, unseen: bool) -> str:
    """Say what trying again sends, and why that is safe or not: by how far it came, and its class in the plan."""
    if step.kind == "check":
        who = provider if step.provider else "The address"
        return f"{who} is asked again until it answers as wanted or the time is over. Reads only."
    if unseen:
        return (
            "The same request is sent once more, and nobody can see whether the first one worked. "
            "If it did, its effect happens twice."
        )
    if step.applied_at:
        return (
            f"{provider} has accepted it, so nothing more is sent: it is read again until the change shows or "
            "the time is over. If somebody else has undone it, cancel and propose a new rollback."
        )
    said = steps_of(rollback)[step.position].said
    if said.get("idempotency_class") == "D":
        return f"Nothing has reached {provider} yet, so this is the first time that it is sent."
    look = f"{provider} is read first. If it is as wanted, nothing is sent and the run goes on; "
    return f"{look}only if nothing was changed is the same request sent once more. {SAFE[said['idempotency_class']]}"


SAFE = {
    "A": "That is safe: it names the state that is wanted, and asking twice for a state changes nothing.",
    "B": "That is safe: it carries the same key, and requests with one key count once.",
    "C": "That is safe: what it makes carries our mark, which is searched for before anything is sent.",
}


def _leave_out(rollback: Rollback, step: Step, not_now: str) -> Choice:
    own, right = as_at_the_start(rollback)
    ruling = rule_now(rollback, SKIP, own=own, right=right)
    who = approvers(ruling.demand, role_names(rollback.organisation_id))
    if name := what_it_must_turn_off(rollback, step):
        not_now = not_now or f"It turns “{name}” off again. If it is off already, say that the step has happened."
    return Choice(
        "skip", f"Skip step {step.position}",
        f"“{step.name}” will not be done, and the run continues. This changes the approved plan, so it needs the same "
        "approval again.",
        "One more who can decide" if ruling.name == WHO_DECIDES else who, not_now, icon="arrow-right",
    )  # fmt: skip


def _for_people(rollback: Rollback, step: Step, not_now: str) -> list[Choice]:
    return [
        Choice(
            "adoption", f"Mark step {step.position} as done", "The run continues with the next step.",
            "You alone", not_now, evidence=True,
        ),
        _leave_out(rollback, step, not_now),
    ]  # fmt: skip


def _for_stopped(rollback: Rollback, step: Step, not_now: str) -> list[Choice]:
    if goes_back_next(rollback, step) and step.undo_until:
        title = f"Check again whether step {step.position} is undone"
        text = "Nothing more is sent: the request was accepted. Once the change back is seen, the run continues."
    elif goes_back_next(rollback, step):
        title = f"Try again to undo step {step.position}"
        text = "The same request is sent once more. Then the steps before it are undone, and the run ends as failed."
    else:
        title = "Continue"
        text = "The run continues where it stopped. The portal checks the next step before it sends anything."
    found = [Choice("retry", title, text, "You alone", not_now, icon="play")]
    return [*found, _leave_out(rollback, step, not_now)] if step.state == "pending" and step.kind != "gate" else found


def _for_refused(rollback: Rollback, step: Step, not_now: str) -> list[Choice]:
    back = what_goes_back(rollback)
    steps = f"Step {ranges(back[::-1])} is" if len(back) == 1 else f"Steps {ranges(back[::-1])} are"
    found = [
        Choice(
            "retry", f"Ask the people of step {step.position} again",
            "A new approval request. Nothing is sent until they approve.", "You alone", not_now,
            icon="users",
        ),
        Choice(
            "compensation", "Undo completed steps",
            f"{steps} undone, last first, as the approved plan says. Then the run ends as failed." if back
            else "Undoes what the steps before it changed.",
            "You alone", not_now or ("" if back else "No completed step can be undone by this plan."),
            icon="rotate-ccw",
        ),
    ]  # fmt: skip
    return found if step.kind == "gate" else [*found, _leave_out(rollback, step, not_now)]


def _cancel(rollback: Rollback, step: Step, not_now: str) -> Choice:
    steps = list(rollback.steps.prefetch_related("attempts"))
    on = what_is_on(rollback, json.loads(bytes(rollback.plan.canonical)), steps)
    rows = marked(({"position": one.position, "state": one.state, "by_hand": one.kind == "human"} for one in steps), on)
    text = what_cancelling_does(rows, standing_of(steps))
    proof = " The portal will not check the service afterwards."
    return Choice(
        "cancellation", "Cancel rollback", text[:1].upper() + text[1:] + proof, "You alone", not_now, icon="ban"
    )


def what_cancelling_does(steps: Sequence[Mapping[str, Any]], standing: Standing) -> str:
    """Say which steps would stay done, finish first and not be done; a person's own step ends at once."""
    current = {step["position"] for step in steps if step["state"] in UNDER_WAY and not step.get("by_hand")}
    current |= {flight.position for flight in standing.in_flight}
    ended = [step["position"] for step in steps if step.get("ends")]
    done = [position for position in standing.applied if position not in current]
    unclear = [position for position in (*standing.unclear, *standing.partly) if position not in current]
    left = [position for position in standing.not_applied if position not in current]
    closing = {step["position"]: step["turns_off"] for step in steps if step.get("turns_off")}
    left = [position for position in left if position not in closing]
    parts = [
        f"{_steps(ended)} is ended" if ended else f"{_steps(sorted(current))} finishes first" if current else "",
        f"{_steps(done)} {'stays' if len(done) == 1 else 'stay'} done" if done else "",
        f"{_steps(sorted(unclear))} {'stays' if len(unclear) == 1 else 'stay'} unclear" if unclear else "",
        f"{_steps(left)} will not be done" if left else "",
        *(f"step {at} still turns “{name}” off" for at, name in closing.items() if at not in current),
    ]
    return f"{', '.join(filter(None, parts)) or 'nothing more is sent'}."


def _steps(positions: list[int]) -> str:
    """Write positions in a row as a range: "steps 3 to 10"."""
    if len(positions) == 1:
        return f"step {positions[0]}"
    if positions == list(range(positions[0], positions[-1] + 1)):
        return f"steps {positions[0]} {'to' if len(positions) > 2 else 'and'} {positions[-1]}"
    return f"steps {', '.join(map(str, positions[:-1]))} and {positions[-1]}"
