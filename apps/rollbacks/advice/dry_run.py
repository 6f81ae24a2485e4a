"""Try a playbook out on an incident, past or present: the plan it would make, and what really happened. Only reads."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial
from typing import Any

from django.core.exceptions import ObjectDoesNotExist
from django.db import connections

from apps.accounts.models import Person
from apps.accounts.visibility import sees
from apps.approvals.permissions import role_names
from apps.approvals.rules.seats import sentence
from apps.checks.http import run_check
from apps.deployments.models import Deployment, Environment
from apps.deployments.targets import candidates
from apps.incidents.models import Incident
from apps.playbooks import permissions
from apps.playbooks.definition.playbook import Definition, Input
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.library import definition_of
from apps.playbooks.models import Revision
from apps.providers.connections.allowed_queries import why_not_asked
from apps.providers.connections.ask_check import record_question
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.builder import Wish, plan
from apps.rollbacks.planning.wording import by_whom, plan_row
from apps.rollbacks.progress.steps import called_by_version
from apps.rollbacks.proposals import checked
from apps.rollbacks.verification.provider_checks import is_by_provider
from apps.timeline.exceptions import Missing, Unacceptable
from apps.timeline.ids import new_id
from rollback_portal.sdk.contract import Observation, Seen

SHOWN = 20


SAMPLES = {InputKind.NUMBER: "1", InputKind.YES_NO: "no"}


@dataclass(frozen=True)
class Trial:
    """What a playbook would do. `refusal` says why there is no plan; each row says what its step finds now and does."""

    incident: Incident
    previous: Deployment | None
    target: Deployment | None = None
    refusal: str = ""
    plan: Mapping[str, Any] = field(default_factory=dict)
    rows: list[dict[str, Any]] = field(default_factory=list)
    findings: list[Mapping[str, str]] = field(default_factory=list)
    who: str = ""
    because: str = ""
    takes: timedelta = timedelta()
    really: Rollback | None = None

    @property
    def took(self) -> timedelta | None:
        """Return how long the rollback of that day took, from its approval to its end."""
        run = self.really
        return run.finished_at - run.approved_at if run and run.finished_at and run.approved_at else None

    @property
    def agreed_after(self) -> timedelta | None:
        """Return how long people took to agree on the day."""
        return self.really.approved_at - self.really.proposed_at if self.really and self.really.approved_at else None


def incidents_for(person: Person) -> list[Incident]:
    """Return the newest incidents that somebody can try a playbook on."""
    rows = Incident.objects.visible_to(person).select_related("service", "environment__service", "environment__live")
    return list(rows.order_by("-declared_at")[:SHOWN])


def try_out(revision: Revision, incident: Incident, *, by: Person) -> Trial:
    """Plan as if it had been proposed then; providers are read as they are now. Call it outside a transaction.

    Nothing is proposed or sent. What databases are asked is recorded. Raises Forbidden or Missing.
    """
    permissions.may_edit(by, revision).or_refuse()
    if not sees(by, incident):
        raise Missing("There is no such thing here.")
    definition = definition_of(revision)
    really = _of_the_day(incident, str(definition.kind))
    previous = really.previous if really else _live_at(incident)
    try:
        target = really.target if really else _way_back(incident, previous)
        inputs = checked(definition, _samples(definition, incident))
        wish = Wish(incident, incident.environment, target, previous, revision, definition, inputs, by, new_id())
        wish = replace(wish, tried_out=revision.pk != revision.playbook.published_id)
        draft = plan(wish)
    except Unacceptable as refusal:
        return Trial(incident, previous, refusal=refusal.message, really=really)
    names = role_names(incident.organisation_id)
    foreseen = foresee(incident.environment, draft.steps, draft.seen, wish=wish)
    rows = [{**plan_row(said, names), "foreseen": foreseen[said["position"]]} for said in draft.steps]
    return Trial(
        incident, previous, target, "", json.loads(draft.canonical), rows,
        list(draft.findings), sentence(draft.ruling.demand, names), draft.ruling.because,
        timedelta(seconds=sum(said["usual_seconds"] for said in draft.steps)), really,
    )  # fmt: skip


def _of_the_day(incident: Incident, kind: str) -> Rollback | None:
    rows = Rollback.objects.filter(incident=incident, kind=kind).select_related("previous", "target")
    return rows.order_by("-proposed_at").first()


def _live_at(incident: Incident) -> Deployment | None:
    """Return what was live when the incident was declared; of one that is open, what a rollback would replace."""
    if incident.resolved_at is None:
        return incident.environment.rollback_source()
    rows = incident.environment.deployments.filter(deployed_at__lte=incident.declared_at)
    return rows.order_by("-deployed_at").first()


def _way_back(incident: Incident, previous: Deployment | None) -> Deployment:
    if incident.resolved_at is None or previous is None:
        return candidates.resolve_target(incident.environment, None, before=incident.started_at)
    rows = incident.environment.deployments.filter(deployed_at__lt=previous.deployed_at, good=True, taken_back_by="")
    if (found := rows.order_by("-deployed_at").first()) is None:
        raise Unacceptable("No release from before that day is marked as good, so there was nothing to go back to.")
    return found


def _samples(definition: Definition, incident: Incident) -> dict[str, Any]:
    """Return what a proposer could have filled in where the playbook says nothing itself."""
    return {entry.name: _sample(entry, incident) for entry in definition.inputs if entry.default is None}


def _sample(entry: Input, incident: Incident) -> Any:
    if entry.kind is InputKind.LIST:
        return [entry.title]
    if entry.kind is InputKind.TIME:
        return incident.started_at.isoformat()
    return entry.choices[0] if entry.choices else SAMPLES.get(entry.kind, entry.title)


ASKED_AT_ONCE = 6


MARKS = {Seen.DESIRED: "passed", Seen.OTHER: "pending", Seen.UNREADABLE: "unknown"}


ANSWERS = {
    True: ("passed", "It would pass as things stand."),
    False: ("failed", "It would not pass now; the steps before it are there to change that."),
    None: ("unknown", "Nobody can tell now whether it would pass; it is asked again until its time is over."),
}


@dataclass(frozen=True)
class Foreseen:
    """What a step finds now, each line with its mark (passed, pending, failed, unknown), and what it would then do."""

    now: tuple[tuple[str, str], ...] = ()
    would: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return it for programs."""
        return {"now": [{"state": mark, "text": text} for mark, text in self.now], "would": self.would}


def foresee(
    environment: Environment,
    steps: Sequence[Mapping[str, Any]],
    seen: Mapping[int, Sequence[tuple[str, Observation]]],
    *,
    wish: Wish,
) -> dict[int, Foreseen]:
    """Return it for each position. `seen` is what providers answered while the plan was made; checks are asked here.

    Call it outside any transaction.
    """
    asked = dict(_questions(environment, steps, wish))
    with ThreadPoolExecutor(ASKED_AT_ONCE, thread_name_prefix="foreseeing") as pool:
        answers = dict(zip(asked, pool.map(_answered, asked.values()), strict=True))
    found = {
        said["position"]: answers.get(said["position"]) or _acting(said, seen.get(said["position"], ()))
        for said in steps
    }
    return {
        position: replace(one, now=tuple((mark, called_by_version(text, environment)) for mark, text in one.now))
        for position, one in found.items()
    }


def _questions(
    environment: Environment, steps: Sequence[Mapping[str, Any]], wish: Wish
) -> Iterator[tuple[int, Callable[[], Foreseen]]]:
    for said in steps:
        if said["kind"] != "check":
            continue
        planned = PlannedStep(said)
        if planned.counts:
            yield said["position"], _compares
        elif is_by_provider(planned):
            yield said["position"], _by_provider(environment, planned, wish)
        else:
            yield said["position"], partial(_by_address, environment, said["check"])


def _compares() -> Foreseen:
    return Foreseen((), "Rows would be counted before the first change, and compared here.")


def _by_address(environment: Environment, check: Mapping[str, Any]) -> Foreseen:
    result = run_check(environment, check)
    return _passing(None if result.unreadable else result.ok, result.message)


def _by_provider(environment: Environment, planned: PlannedStep, wish: Wish) -> Callable[[], Foreseen]:
    """Open the connection here, where our own database may be asked, and return the question itself."""
    if wish.tried_out and (reason := why_not_asked(environment, planned.provider, planned.question, by=wish.requester)):
        return partial(_passing, None, reason)
    try:
        access = planned.access_to_read(environment)
    except ObjectDoesNotExist:
        return partial(_passing, None, f"The connection to {by_whom(planned.said)} is gone.")
    except (SealBroken, KeysMissing) as broken:
        return partial(_passing, None, str(broken))
    if planned.provider.questions(planned.question):
        asked = Connection.objects.get(pk=planned.said["connection"]["id"], organisation_id=environment.organisation_id)
        record_question(asked, by=wish.requester, provider=planned.provider, call=planned.question)

    def ask() -> Foreseen:
        told = planned.provider.examine(access, planned.question)
        return _passing(told.holds, told.message)

    return ask


def _passing(holds: bool | None, message: str) -> Foreseen:
    mark, would = ANSWERS[holds]
    return Foreseen(((mark, message),), would)


def _answered(ask: Callable[[], Foreseen]) -> Foreseen:
    try:
        return ask()
    finally:
        connections.close_all()


def _acting(said: Mapping[str, Any], seen: Sequence[tuple[str, Observation]]) -> Foreseen:
    if said["kind"] == "human":
        return Foreseen((), "The run would wait until somebody has done it.")
    if said["kind"] == "gate":
        return Foreseen((), "The run would wait until its people have approved.")
    now = tuple((MARKS[one.seen], f"{part}: {one.summary}" if part and part not in one.summary else one.summary)
                for part, one in seen)  # fmt: skip
    if said.get("rendered_when_sent"):
        return Foreseen((), f"{by_whom(said)} would be sent the message above.")
    return Foreseen(now, _sending(said, [one.seen for _, one in seen]))


def _sending(said: Mapping[str, Any], seen: Sequence[Seen]) -> str:
    """Say what would be sent: only what is not as wanted already."""
    name, left = by_whom(said), sum(one is not Seen.DESIRED for one in seen)
    if not left:
        return f"Nothing would be sent: {'it is as wanted already' if seen else 'there is nothing to change'}."
    if Seen.UNREADABLE in seen and said["idempotency_class"] != "D":
        return f"{name} would be asked again first; while it cannot be read, nothing is sent."
    requests = "one request" if left == 1 else f"{left} requests, one after the other"
    return f"{name} would get {requests}, and be watched until the effect is seen."
