"""Finds out who must approve a run or a step, and withdraws the question when the incident's judgement changes that."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE, OPERATE
from apps.accounts.permissions import roles_that_may
from apps.approvals.models import Question, Rule
from apps.approvals.outdated_questions import deciding, hold_rules
from apps.approvals.requests import answerable, lifecycle
from apps.approvals.rules.evaluation import Own, Ruling, rule_in, rules_in
from apps.approvals.rules.matching import Situation, places_of
from apps.approvals.rules.seats import seats
from apps.approvals.rules.vocabulary import OF_THE_INCIDENT
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks.definition.approval_rule import impacts_of, impacts_of_steps, own, own_rule
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.definition.playbook import Definition, Step
from apps.playbooks.library import definition_of
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.applicable_steps import TakenBack, facts_of, narrowed, taken_back
from apps.rollbacks.planning.production_reach import changes, roles_in_production, will_change
from apps.rollbacks.planning.wording import is_final, losses_of
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import SYSTEM

DUE_MINUTES = 5


WHO_DECIDES = "Two of those who decide about steps"


def rule_about(
    rollback: Rollback, kind: str, *, own: Own | None = None, right: str = APPROVE, position: int | None = None
) -> Ruling:
    """Return who must agree to a question of `kind` about a run, or about its step at `position`.

    What a step does counts for a question about the step; what the whole plan does, for one about the run. `right` is
    what a voter needs where `own` decides. Holds the rules until the transaction ends.
    """
    hold_rules(rollback.organisation_id)
    return rule_now(rollback, kind, own=own, right=right, position=position)


def rule_now(
    rollback: Rollback, kind: str, *, own: Own | None = None, right: str = APPROVE, position: int | None = None
) -> Ruling:
    """Return the same for a page, which asks nothing and holds nothing."""
    plan = json.loads(bytes(rollback.plan.canonical))
    incident = rollback.incident
    situation = Situation(
        kind=kind,
        severity=incident.severity,
        procedure=plan["playbook"]["slug"],
        places=places_of(rollback.environment, reaches_production="production" in plan),
        impacts=incident.impacts | _done(plan, position),
        right=right,
    )
    return rule_in(rollback.organisation_id, situation, own)


def expected(
    incident: Incident, definition: Definition, revision: int, inputs: Mapping[str, Any], gone: TakenBack | None = None
) -> Ruling:
    """Return who will probably have to agree to a start, before the plan is made and the providers are read.

    `gone` is what goes back, as soon as the target is known.
    """
    return expected_each(incident, [(definition, revision, inputs)], gone)[0]


def expected_each(
    incident: Incident, asked: Sequence[tuple[Definition, int, Mapping[str, Any]]], gone: TakenBack | None = None
) -> list[Ruling]:
    """Return the same for several playbooks, each with its revision and inputs; two queries for them all."""
    gone = gone or taken_back(incident.environment.rollback_source())
    reached = roles_in_production(incident.environment)
    return rules_in(incident.organisation_id, [_start(incident, gone, reached, *one) for one in asked])


def _start(
    incident: Incident, gone: TakenBack, reached: frozenset[str], definition: Definition, revision: int,
    inputs: Mapping[str, Any],
) -> tuple[Situation, Own]:  # fmt: skip
    definition = narrowed(definition, facts_of(incident, incident.environment.rollback_source(), inputs, gone=gone))
    lost = gone.losses if definition.kind == "rollback" else ()
    in_production = will_change(definition, installed(), reached)
    situation = Situation(
        kind="rollback.start",
        severity=incident.severity,
        procedure=definition.slug,
        places=places_of(incident.environment, reaches_production=in_production),
        impacts=incident.impacts | impacts_of(definition, installed()) | impacts_of_steps([], lost),
        changes_production=in_production,
    )
    return situation, own_rule(definition, revision, incident.severity)


def one_more(rollback: Rollback) -> Own:
    """Return the least that is asked: one more of those who may decide must agree."""
    return Own(WHO_DECIDES, {"any_of": roles_that_operate(rollback), "needed": 1}, DUE_MINUTES, floor=True)


def as_at_the_start(rollback: Rollback) -> tuple[Own, str]:
    """Return the rule that the start was agreed by, and the right it needed; one more person where it needed nobody."""
    question = rollback.question
    kept = {name: question.rule.get(name) for name in ("all_of", "any_of", "needed") if question.rule.get(name)}
    if not (kept.get("all_of") or kept.get("any_of")):
        return one_more(rollback), OPERATE
    return Own(question.rule.get("name", "The rule of the start"), kept, DUE_MINUTES), question.right


def roles_that_operate(rollback: Rollback) -> list[str]:
    """Return the roles whose holders may decide about steps, in the place of the run."""
    return sorted(role.slug for role in roles_that_may(rollback.organisation_id, OPERATE, rollback))


def _done(plan: Mapping[str, Any], position: int | None) -> frozenset[str]:
    if position is None:
        return impacts_of_steps(plan["steps"], plan["losses"])
    steps = [step for step in plan["steps"] if step["position"] == position]
    lost = [loss for step in steps for loss in losses_of(step)]
    return impacts_of_steps(steps, lost)


STEP, GATE = "rollback.step", "hotfix.gate"  # the kinds of question; a gate is a step that does nothing else


KINDS = (STEP, GATE)


def kind_of(step_kind: str) -> str:
    """Return the kind of question that is asked about a step of this kind."""
    return GATE if step_kind == "gate" else STEP


def name_people(
    definition: Definition, steps: Sequence[dict[str, Any]], *, environment: Environment, incident: Incident,
    reached: frozenset[str],
) -> None:  # fmt: skip
    """Write into each planned step that needs it who must agree before it begins.

    A step needs it where the playbook names people for it, and where it destroys something and a rule of the
    organisation is about steps. `reached` are the roles that act on production. Costs one query, and two more for each
    such step.
    """
    organisation_id = environment.organisation_id
    rules = Rule.objects.filter(organisation_id=organisation_id, active=True, kinds__contains=[STEP])
    about_steps = {str(pk) for pk in rules.values_list("pk", flat=True)}
    for step, said in zip(definition.steps, steps, strict=True):
        if step.approvals is None and not (about_steps and is_final(said)):
            continue
        situation = Situation(
            kind=kind_of(said["kind"]),
            severity=incident.severity,
            procedure=definition.slug,
            places=places_of(environment, reaches_production=changes([said], reached)),
            impacts=incident.impacts | impacts_of_steps([said], losses_of(said)),
        )
        ruling = rule_in(organisation_id, situation, _own(step, said["position"]))
        if step.approvals or _is_about_steps(ruling, about_steps):
            said["approvals"] = ruling.as_plan()


def why_never_granted(
    environment: Environment, requester: Person, ruling: Ruling, steps: Sequence[Mapping[str, Any]]
) -> tuple[str, str]:  # fmt: skip
    """Return why nobody could ever agree to the start, and why nobody could to a step; empty where somebody could."""

    def about(demand: Mapping[str, Any], right: str) -> str:
        asked = Question(
            organisation_id=environment.organisation_id, requester=requester, environment=environment,
            service_id=environment.service_id, right=right,
        )  # fmt: skip
        needed = seats(demand)
        return answerable.why_never_granted(asked, needed) if needed else ""

    of_steps = (
        f"Step {said['position']}, {said['name']}: {because}"
        for said in steps
        if (demand := said.get("approvals")) and (because := about(demand, demand["right"]))
    )
    return about(ruling.demand, ruling.right), next(of_steps, "")


def _own(step: Step, position: int) -> Own | None:
    return own(step.approvals, f"step {position} of the playbook") if step.approvals else None


def _is_about_steps(ruling: Ruling, about_steps: set[str]) -> bool:
    """A rule about everything is met by the start already; only one about steps asks once more."""
    return not ruling.nobody and any(one.key in about_steps for one in ruling.considered)


def why_outdated(rollback: Rollback) -> str:
    """Say that the incident is judged otherwise and others must agree now; empty where nothing has changed by it."""
    asked, incident = rollback.question.rule, rollback.incident
    decided_by = asked.get("decided_by")
    if decided_by is None or not _judged_otherwise(decided_by["situation"], incident):
        return ""
    own = own_rule(definition_of(rollback.revision), rollback.revision.number, incident.severity)
    done = _done(json.loads(bytes(rollback.plan.canonical)), None)
    then = Situation.from_json(decided_by["situation"])
    now = replace(then, severity=incident.severity, impacts=incident.impacts | done)
    if deciding(rule_in(rollback.organisation_id, now, own).as_plan()) == deciding(asked):
        return ""
    how = incident.severity if decided_by["situation"]["severity"] != incident.severity else "judged otherwise"
    return f"{incident.reference} is {how} now, so who must approve has changed"


def _judged_otherwise(then: Mapping[str, Any], incident: Incident) -> bool:
    """Say whether what rules can look at has changed: how bad it is, who feels it, whether personal data is at risk."""
    return then["severity"] != incident.severity or OF_THE_INCIDENT & set(then["impacts"]) != incident.impacts


def refuse_outdated(rollback: Rollback) -> None:
    """Raise Stale where the incident is judged otherwise than when people were asked."""
    if because := why_outdated(rollback):
        raise lifecycle.Stale(
            f"{because}. Your vote was not counted. Update the plan; then vote again.", plan_hash=rollback.plan_hash
        )


def withdraw_outdated() -> int:
    """Take back every open question whose incident is judged otherwise now. Returns how many. Safe to repeat."""
    waiting = Rollback.objects.filter(state=RollbackState.AWAITING_APPROVAL, question__state="open")
    rows = waiting.select_related("plan", "incident", "environment", "revision", "question")
    outdated = [(rollback, because) for rollback in rows if (because := why_outdated(rollback))]
    for rollback, because in outdated:
        lifecycle.void(rollback.question, by=SYSTEM, reason=f"{because}; update the plan")
    return len(outdated)
