"""Plans a run that turns flags back on. It has the approvers of the playbook that turned them off."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Any
from uuid import UUID

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.core.ids import new_id
from apps.deployments.services import require_active
from apps.incidents.duplicates import get_survivor
from apps.incidents.models import Incident
from apps.playbooks.definition import (
    ActionStep,
    Definition,
    GateStep,
    PlaybookKind,
    can_run_in,
    escape_braces,
)
from apps.playbooks.library import get_definition
from apps.releases.tracking import poll_host_now
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.flags import list_restorable_flags
from apps.rollbacks.planning.flag_states import TURN_ON_ACTION, FlagChange, is_flag_toggle
from apps.rollbacks.planning.plan_types import PlanDocument, StepSpec, get_playbook_name, load_plan
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.schema_changes import format_names

MAX_STEP_NAME_LENGTH = 200


def build_restoration_input(
    run: Rollback, *, by: Person, replaces: Rollback | None, incident_id: UUID | None
) -> ProposalInput:
    """Return what the planner needs. `replaces` is a proposal whose plan is being updated. Polls the host."""
    require_active(run.environment)
    flags = list_restorable_flags(run)
    if not flags:
        reason = "It left no flag off that is known to have been on." if run.finished_at else "Wait until it ends."
        message = f"{run.reference} has no flags to turn back on. {reason}"
        raise ApplicationError(message, code="no_flags_to_restore", state=run.state)
    environment = poll_host_now(run.environment)
    # The playbook's approvers may have changed since the run.
    revision = replaces.revision if replaces else run.revision.playbook.published or run.revision
    if not can_run_in(get_definition(revision), environment.kind):  # a drill's approvers never apply to production
        revision = run.revision
    return ProposalInput(
        incident=replaces.incident if replaces else _select_incident(run, by, incident_id),
        environment=environment,
        target=environment.live or run.target,
        previous=environment.live,
        revision=revision,
        definition=_build_definition(get_definition(revision), load_plan(run), flags),
        inputs={},
        requester=by,
        rollback_id=replaces.pk if replaces else new_id(),
        restores_flags_of=run.pk,
    )


def _select_incident(run: Rollback, person: Person, incident_id: UUID | None) -> Incident:
    """Return the requested incident if it is open and affects the run's environment, and otherwise the run's own."""
    incidents = Incident.objects.visible_to(person).active().affecting(run.environment_id)
    requested = incidents.filter(pk=incident_id).first() if incident_id else None
    return requested or get_survivor(run.incident)


def _build_definition(playbook: Definition, plan: PlanDocument, flags: Sequence[FlagChange]) -> Definition:
    """Return the playbook with only the steps that turn on `flags`, which `plan` turned off, and their gates."""
    steps = [
        _build_step(spec, [flag.name for flag in step_flags])
        for spec, step_flags in groupby(flags, key=lambda flag: flag.step)
    ]
    return replace(
        playbook,
        kind=PlaybookKind.FORWARD,
        keeps_release=True,
        steps=(*_list_gates(playbook, plan), *steps),
        inputs=(),
        data_loss=(),
        verification=(),
        fallback_playbook="",
    )


def _list_gates(playbook: Definition, plan: PlanDocument) -> list[GateStep]:
    """Return the approvals that guard the playbook's flag steps, except those that the run's inputs ruled out."""
    omitted_names = {get_playbook_name(step) for step in plan.get("left_out", [])}
    gates: list[GateStep] = []
    guarding_count = None
    for step in playbook.steps:
        conditions = step.only_if if step.name in omitted_names else ()
        if step.approvals and not any(test.qualified_fact.startswith("inputs.") for test in conditions):
            name = step.name if isinstance(step, GateStep) else f"Approval required by “{step.name}”"
            gates.append(GateStep(name=name[:MAX_STEP_NAME_LENGTH], approvals=step.approvals, only_if=conditions))
        if isinstance(step, ActionStep) and step.role == "flags":
            guarding_count = len(gates)
    return gates[:guarding_count]


def _build_step(spec: StepSpec, names: list[str]) -> ActionStep:
    is_toggle = is_flag_toggle(spec)
    return ActionStep(
        name=f"Turn {format_names(names)} back on"[:MAX_STEP_NAME_LENGTH],
        role=spec["role"],
        action=TURN_ON_ACTION if is_toggle else spec["action"],
        parameters=_escape({"flags": names} if is_toggle else _invert_request(spec, names)),
    )


def _invert_request(spec: StepSpec, names: Collection[str]) -> dict[str, object]:
    """Return the parameters of an HTTP request that turns on the named flags instead of turning them off."""
    parameters: Mapping[str, Any] = spec["parameters"]
    body = _turn_on(parameters["json"], names)
    expected = _turn_on(parameters["observed"]["json"], names)
    if parameters["method"] != "PATCH":  # the request may replace all flags, so it must still list the others
        body = {**parameters["json"], **body}
        expected = {**parameters["observed"]["json"], **expected}
    inverse = {
        "method": parameters["method"],
        "path": parameters["path"],
        "json": body,
        "observed": {"path": parameters["observed"]["path"], "json": expected},
    }
    if status := (parameters.get("success") or {}).get("status"):
        inverse["success"] = {"status": status}
    return inverse


def _turn_on(settings: Mapping[str, object], names: Collection[str]) -> dict[str, object]:
    return {name: {"enabled": True} if isinstance(settings[name], Mapping) else True for name in names}


def _escape(value: object) -> Any:
    """Escape values from a plan, whose placeholders are already filled in."""
    if isinstance(value, Mapping):
        return {key: _escape(child) for key, child in value.items()}
    if isinstance(value, list):
        return [_escape(child) for child in value]
    return escape_braces(value) if isinstance(value, str) else value
