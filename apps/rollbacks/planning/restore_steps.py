"""Turns a plan's switch into the restore of a point, and takes a point before a new release. Calls no provider."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.databases.restore_points import assess_point, find_fitting_point, is_own_point
from apps.playbooks.definition import ActionStep, Definition, OnFailure, restores_release
from apps.releases.tracking import is_ahead_of
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.database_steps import can_write_data, find_database_steps, find_restore_step
from apps.rollbacks.planning.effects import list_switches
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.promotion import HOSTING_ROLE
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict
from apps.rollbacks.planning.steps import sketch_steps
from rollback_portal.sdk.shared.restore_points import POINT, RESTORE_RELEASE, TAKE_RESTORE_POINT, find_point

POLICY_NAME = "Restoring a point requires approval"
FINDING_CODE = "restore_point"
AUTOMATIC_REFUSAL = "The playbook restores the database, so a person must propose it."


def add_point_steps(proposal_input: ProposalInput, definition: Definition, cache: PlanningCache) -> Definition:
    """Return the playbook with the requested restore, or with a point before a new release.

    Predictions use it too, so it raises nothing. See `require_restorable`.
    """
    environment, switches = proposal_input.environment, list_switches(definition)
    if not switches or restores_release(definition):
        return definition
    if proposal_input.restore_database:
        point = find_fitting_point(environment, proposal_input.target) if proposal_input.has_target else None
        restore = build_restore_step(switches[-1], point.id if point else "")
        return replace(definition, steps=tuple(restore if step is switches[-1] else step for step in definition.steps))
    if environment.host_state.restore_points is None or not _deploys_new_release(proposal_input, cache):
        return definition
    if any(isinstance(step, ActionStep) and step.action == TAKE_RESTORE_POINT.name for step in definition.steps):
        return definition
    specs = sketch_steps(definition, {})
    index = next(index for index, spec in enumerate(specs) if spec.get("serves_traffic") or can_write_data(spec))
    capture = ActionStep(
        name=TAKE_RESTORE_POINT.title, role=HOSTING_ROLE, action=TAKE_RESTORE_POINT.name, on_failure=OnFailure.ASK
    )
    return replace(definition, steps=(*definition.steps[:index], capture, *definition.steps[index:]))


def build_restore_step(switch: ActionStep, point_id: str) -> ActionStep:
    """Return the restore that takes the place of a switch, with its options and approvals."""
    return replace(
        switch,
        name=RESTORE_RELEASE.title,
        action=RESTORE_RELEASE.name,
        parameters={**switch.parameters, POINT.name: point_id},
        on_failure=OnFailure.HALT if switch.on_failure == OnFailure.CONTINUE else switch.on_failure,
    )


def _deploys_new_release(proposal_input: ProposalInput, cache: PlanningCache) -> bool:
    """A later release that has run before counts too, because it migrates a restored database again."""
    if proposal_input.undoes_id or proposal_input.automatic:
        return False
    if not proposal_input.has_target:
        return proposal_input.purpose.deploys_fix
    previous, requester_id = proposal_input.previous, str(proposal_input.requester.pk)
    releases = [switch.deployment for switch in proposal_input.untargeted_switches] or [proposal_input.target]
    return any(
        release is None or not cache.was_live(release, requester_id) or (previous and is_ahead_of(release, previous))
        for release in releases
    )


def can_add_restore(definition: Definition) -> bool:
    """Return whether the playbook has one switch, and no other step that changes the database."""
    return len(list_switches(definition)) == 1 and not find_database_steps(sketch_steps(definition, {}))


def require_restorable(proposal_input: ProposalInput, definition: Definition) -> None:
    """Raise `ApplicationError` if a restore was requested or is among the selected steps, and must not be planned."""
    if not proposal_input.restore_database and not restores_release(definition):
        return
    if proposal_input.automatic or proposal_input.is_unattended_drill:
        raise ApplicationError(AUTOMATIC_REFUSAL, code="needs_person")
    switches = list_switches(definition)
    # Another switch, or its compensation, would start one release against the other's database.
    if len(switches) != 1 or proposal_input.untargeted_switches:
        raise _build_error("A restore must be the plan's only switch, to a known release. Select another playbook.")
    if not proposal_input.restore_database:
        return
    if len(find_database_steps(sketch_steps(definition, {}))) > 1:
        raise _build_error("The playbook also changes the database. Select one that only switches the release.")
    if proposal_input.environment.host_state.restore_points is None:
        raise _build_error(f"{proposal_input.environment} reports no restore points. Omit the restore.")
    if not switches[0].parameters.get(POINT.name):
        version = proposal_input.target.version
        raise _build_error(f"No restore point is known to fit {version}. Select another target, or omit the restore.")


def _build_error(message: str) -> InvalidInputError:
    return InvalidInputError(message, code="restore_unavailable", field="restore_database")


def describe_restore_step(
    proposal_input: ProposalInput, steps: Sequence[StepSpec], present_verdict: SchemaVerdict
) -> list[Finding]:
    """Add the risk in the point's schema to the plan's restore, if it has one, and return what approvers must know."""
    spec = find_restore_step(steps)
    if spec is None:
        return []
    version = proposal_input.target.version
    warnings = [
        f"The application stops while the databases are swapped and {version} starts.",
        "Uploads, queues and sent messages are not restored. Accounts and tokens that were deleted since then return.",
    ]
    environment, point_id = proposal_input.environment, str(spec["parameters"][POINT.name])
    safety_copy = find_point(environment.host_state.restore_points, point_id) if proposal_input.undoes_id else None
    if not (safety_copy and is_own_point(safety_copy, proposal_input.target)):  # else it ran with that very database
        point = assess_point(environment, proposal_input.target, point_id)
        if point is None:
            spec["point_risk"] = f"It is unknown whether {version} is compatible with the restored database"
        elif point.breaking_names:
            names = format_names(point.breaking_names)
            spec["point_risk"] = f"{version} may fail against the restored database, which has changes to {names}"
        if present_verdict.is_satisfied and present_verdict.evidence and not present_verdict.unknown_reason:
            warnings.append(f"{version} is compatible with the current database, without a restore.")
    return [Finding(level="warning", code=FINDING_CODE, text=text) for text in warnings]
