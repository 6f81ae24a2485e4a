"""Proposes a rollback or plans it again: read the providers, fix the plan, ask for approval.

`prepare` reads providers and must be called outside a transaction; `propose` and `plan_again` only write.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.db import connection, transaction
from django.urls import reverse

from apps.accounts import form_posts
from apps.accounts.models import Person
from apps.accounts.time_zones import zone_of
from apps.approvals.models import Question
from apps.approvals.outdated_questions import refuse_outdated
from apps.approvals.requests import lifecycle
from apps.deployments.models import Deployment, Environment
from apps.deployments.production import host_watch
from apps.deployments.targets.candidates import resolve_target
from apps.incidents.models import Incident
from apps.playbooks.definition.drill_dates import runs_in
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.inputs import fill_inputs
from apps.playbooks.library import definition_of
from apps.playbooks.models import Revision
from apps.playbooks.yaml_text.problems import Invalid
from apps.rollbacks import checklists, events, paused_runs, permissions
from apps.rollbacks.lifecycle import KIND, begin_in_turn, cancel, lock_asked
from apps.rollbacks.models import Plan, Rollback, Step
from apps.rollbacks.planning.approval_rules import why_never_granted
from apps.rollbacks.planning.builder import Draft, Wish, plan
from apps.rollbacks.planning.target_check import refuse_unexplained
from apps.rollbacks.planning.title import title_of
from apps.rollbacks.states import FINAL, RollbackState
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable
from apps.timeline.ids import new_id


def target_of(incident: Incident, revision: Revision, named: str | None) -> Deployment:
    """Return the release that a run goes to: what was named, else the usual one, or what is live where that stays.

    Raises what `resolve_target` raises.
    """
    definition, environment = definition_of(revision), incident.environment
    if definition.keeps_release and environment.live:
        return environment.live
    return resolve_target(environment, named, before=incident.started_at, kind=str(definition.kind))


def prepare(
    incident: Incident, *, by: Person, revision: Revision, target: Deployment, inputs: Mapping[str, Any],
    environment: Environment | None = None, rollback_id: UUID | None = None, by_itself: bool = False, reason: str = "",
) -> tuple[Wish, Draft]:  # fmt: skip
    """Make the plan for a proposal. Reads providers, so it must be called outside a transaction; changes nothing.

    `reason` says why a target is chosen that a rollback took back. Raises Forbidden, Refused (resolved incident, target
    already live) or Unacceptable, naming the field.
    """
    environment = environment or incident.environment
    permissions.may_propose(by, environment).or_refuse()
    definition = definition_of(revision)
    if incident.resolved_at and definition.kind == "rollback":
        raise Refused(f"{incident.reference} is resolved. Declare a new incident to roll back.", state=incident.state)
    if not runs_in(definition, environment.kind):
        raise Refused(
            f"“{definition.name}” is only for practice, and {environment} is in production. Nothing was done."
        )
    if target.environment_id != environment.pk:
        raise Unacceptable("The target belongs to another environment.", field="target", code="unknown_reference")
    previous = environment.rollback_source(target) if definition.kind == "rollback" else environment.live
    if definition.keeps_release and environment.live:
        target = previous = environment.live
    elif previous == target:
        raise Unacceptable(f"{target.version} is live already. Choose another target.", field="target")
    reason = " ".join(reason.split())[:500]
    if not definition.keeps_release:
        refuse_unexplained(target, reason)
    wish = Wish(
        incident, environment, target, previous, revision, definition,
        checked(definition, inputs), by, rollback_id or new_id(), by_itself, reason=reason,
    )  # fmt: skip
    return wish, _answerable(wish, plan(wish))


def _answerable(wish: Wish, draft: Draft) -> Draft:
    """Return the plan, unless it would wait for nobody. Where one may act alone under break-glass, it only says so."""
    start, step = why_never_granted(wish.environment, wish.requester, draft.ruling, draft.steps)
    alone = wish.requester.organisation.break_glass_allowed and not wish.by_itself
    if because := step or ("" if alone else start):
        raise Refused(f"Nothing was proposed, because nobody could approve it. {because}", code="nobody_can_approve")
    if not start:
        return draft
    return replace(draft, findings=[*draft.findings, {"level": "warning", "text": f"Nobody could approve it. {start}"}])


@transaction.atomic
def propose(
    wish: Wish, draft: Draft, *, read_first: bool = False, causes: Mapping[str, str] | None = None
) -> Rollback:  # fmt: skip
    """Keep the plan and ask who must agree. Born `awaiting_approval`, or `queued` where nobody has to.

    What changes production or loses something waits all the same until somebody starts it (`lifecycle.vote`), for that
    is an approval. `read_first`: so does everything else, for whoever proposes it reads the plan before it starts.
    `causes` say who brought about what a signal proposes.
    """
    incident, by = wish.incident, wish.requester
    refuse_outdated(draft.ruling, by.organisation)
    frozen = _store(wish, draft)
    title = _title(wish, draft)
    question = _ask(wish, draft, frozen, title, waits=read_first or _is_an_approval(wish, draft), causes=causes)
    now, starts = database_now(), question.state == "granted"
    rollback = Rollback(
        id=wish.rollback_id,
        organisation_id=by.organisation_id,
        number=_next_number(by.organisation_id),
        kind=str(wish.definition.kind),
        incident=incident,
        service_id=wish.environment.service_id,
        environment=wish.environment,
        revision=wish.revision,
        target=wish.target,
        previous=wish.previous,
        inputs=dict(wish.inputs),
        requester=by,
        plan=frozen,
        plan_hash=frozen.hash,
        question=question,
        state=RollbackState.QUEUED if starts else RollbackState.AWAITING_APPROVAL,
        proposed_at=now,
        approved_at=now if starts else None,
        wake_at=now,
    )
    rollback.save(force_insert=True)
    _write_steps(rollback, draft)
    checklists.open_checklists(rollback, "before")
    asked_by = SYSTEM if wish.by_itself else by
    record(events.PROPOSED, rollback, by=asked_by, incident=incident, title=title, plan_hash=rollback.plan_hash)
    if starts:
        record(events.AUTHORISED, rollback, by=by, incident=incident, title=title, rule=f"“{draft.ruling.name}”")
        begin_in_turn(rollback, by)
    return rollback


@transaction.atomic
def propose_once(wish: Wish, draft: Draft) -> Rollback:
    """Propose what a form asks for. The same within seconds is a button that was pressed twice, and one question."""
    rows = Rollback.objects.filter(requester=wish.requester, proposed_at__gt=form_posts.hold(wish.requester))
    same = rows.exclude(state__in=FINAL).filter(
        incident=wish.incident, environment=wish.environment, target=wish.target, revision=wish.revision,
        inputs=dict(wish.inputs),
    )  # fmt: skip
    return same.first() or propose(wish, draft, read_first=True)


@transaction.atomic
def plan_again(rollback: Rollback, wish: Wish, draft: Draft) -> Rollback:
    """Put a fresh plan in place of the old one: a new question, and the old votes are void.

    What a signal has proposed is a person's wish from then on, so whoever brought it about may agree to it.
    What was paused until its agreement ran out, with nothing sent, is cancelled, and proposed anew by `wish.requester`.
    """
    if wish.rollback_id != rollback.pk:
        return _propose_anew(rollback, wish, draft)
    rollback = lock_asked(rollback)
    by = wish.requester
    refuse_outdated(draft.ruling, by.organisation)
    _refuse_to_plan_again(rollback, by)
    title = _title(wish, draft)
    lifecycle.void(rollback.question, by=by, reason="planned again")
    frozen = _store(wish, draft)
    rollback.question = _ask(wish, draft, frozen, title, waits=True)
    rollback.plan, rollback.plan_hash = frozen, frozen.hash
    rollback.previous, rollback.inputs = wish.previous, dict(wish.inputs)
    rollback.save(update_fields=["plan", "plan_hash", "question", "previous", "inputs"])
    rollback.steps.all().delete()
    _write_steps(rollback, draft)
    record(
        events.PLANNED_AGAIN,
        rollback,
        by=by,
        incident=rollback.incident_id,
        title=title,
        plan_hash=frozen.hash,
    )
    return rollback


def _propose_anew(rollback: Rollback, wish: Wish, draft: Draft) -> Rollback:
    """Cancel a run that has sent nothing, and ask again whether to do the same. Raises what `cancel` raises."""
    if not paused_runs.is_over(lock_asked(rollback), database_now()):
        raise Refused(f"{rollback.reference} has moved on meanwhile. Nothing was done; read it again.")
    cancel(rollback, by=wish.requester, reason="What was approved has run out; it is planned and asked again.")
    return propose(wish, draft, read_first=True)


def prepare_again(rollback: Rollback, *, by: Person) -> tuple[Wish, Draft]:
    """Return a fresh plan for the same wish. Reads providers: call it outside a transaction."""
    anew = paused_runs.is_over(rollback, database_now())
    if not anew:
        _refuse_to_plan_again(rollback, by)
    environment = host_watch.look(rollback.environment)
    return prepare(
        rollback.incident,
        by=by,
        revision=rollback.revision,
        target=rollback.target,
        inputs=rollback.inputs,
        environment=environment,
        reason=json.loads(bytes(rollback.plan.canonical)).get("chosen_because", ""),
        rollback_id=None if anew else rollback.pk,
    )


def _title(wish: Wish, draft: Draft) -> str:
    zone = zone_of(wish.requester.organisation)
    return title_of(json.loads(draft.canonical), wish.definition.name, zone).whole[:300]


def _refuse_to_plan_again(rollback: Rollback, by: Person) -> None:
    """Raise Forbidden, or Refused where it was decided already or somebody else has asked."""
    permissions.may_propose(by, rollback).or_refuse()
    if rollback.state != RollbackState.AWAITING_APPROVAL:
        raise Refused(
            f"The plan cannot change now. {rollback.reference} has the state “{rollback.get_state_display()}”.",
            state=rollback.state,
        )
    if by.pk != rollback.requester_id:
        raise Refused(
            "Only the person who asked can update the plan. Propose your own rollback instead.",
            code="not_requester",
            state=rollback.state,
        )


def checked(definition: Definition, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return what was filled in, with the playbook's own values for the rest. Raises Unacceptable, naming the field."""
    try:
        return fill_inputs(definition, given)
    except Invalid as invalid:
        first = invalid.problems[0]
        raise Unacceptable(first.message, field=first.path) from invalid


def _store(wish: Wish, draft: Draft) -> Plan:
    frozen = Plan.objects.create(
        organisation_id=wish.requester.organisation_id,
        canonical=draft.canonical,
        findings=list(draft.findings),
    )
    frozen.refresh_from_db(fields=["hash"])
    return frozen


def _is_an_approval(wish: Wish, draft: Draft) -> bool:
    """Say whether to start it is to approve it, even where nobody else has to agree."""
    return bool(wish.by_itself or draft.ruling.situation.changes_production or draft.losses or draft.confirm)


def _ask(
    wish: Wish, draft: Draft, frozen: Plan, title: str, *, waits: bool, causes: Mapping[str, str] | None = None
) -> Question:  # fmt: skip
    return lifecycle.ask(
        organisation=wish.requester.organisation,
        kind=KIND,
        title=title,
        url=reverse("rollbacks:detail", args=[wish.rollback_id]),
        subject=frozen,
        requester=wish.requester,
        content=draft.canonical,
        incident=wish.incident,
        environment=wish.environment,
        losses=draft.losses,
        confirm=draft.confirm,
        rule_reason=draft.ruling.because[:300],
        by=SYSTEM if wish.by_itself else None,
        waits=waits,
        causes=causes,
        **draft.ruling.asked(),
    )


def _write_steps(rollback: Rollback, draft: Draft) -> None:
    Step.objects.bulk_create(
        Step(
            organisation_id=rollback.organisation_id,
            rollback=rollback,
            position=said["position"],
            name=said["name"],
            kind=said["kind"],
            role=said.get("role", ""),
            provider=said.get("provider", ""),
            action=said.get("action", ""),
            on_failure=said["on_failure"],
            usual_seconds=said["usual_seconds"],
            gives_up_seconds=said["gives_up_seconds"],
            max_attempts=said.get("max_attempts", 1),
        )
        for said in draft.steps
    )


def _next_number(organisation_id: UUID) -> int:
    """Count rollbacks per organisation, one transaction at a time."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT pg_advisory_xact_lock(hashtext('rollback-number'), hashtext(%s))", [str(organisation_id)]
        )
    newest = (
        Rollback.objects.filter(organisation_id=organisation_id).order_by("-number").values_list("number", flat=True)
    )
    return (newest.first() or 0) + 1
