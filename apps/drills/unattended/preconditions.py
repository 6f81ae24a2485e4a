"""Why an unattended drill must not start. Each function returns a message, or "" if nothing prevents it.

The messages are stored on the drill, so they name no other environment.
"""

from __future__ import annotations

from apps.accounts.permission_codes import DECLARE, PROPOSE
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalState
from apps.approvals.requests import find_ineligible_approvers
from apps.core.clock import database_now
from apps.deployments.models import ROLES, Environment, Freeze, FreezeSwitch, VerificationState
from apps.deployments.production import get_roles_reaching_production
from apps.detection import pre_approvals
from apps.drills.models import Drill, DrillSchedule
from apps.incidents.models import Incident, Severity
from apps.playbooks.definition import ActionStep, Definition, GateStep, HumanStep
from apps.playbooks.library import get_definition
from apps.releases.tracking import get_active_pin
from apps.releases.verification import find_blocker
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import DrillSteps, PlanDraft, needs_target
from rollback_portal.text import join_names

SEVERITY = Severity.P3
APPROVER_KEYS = ("all_of", "any_of", "needed", "also", "right")


def get_production_blocker(definition: Definition, environment: Environment) -> str:
    """Return why a drill could change production, judging by the environment's kind and connections, or ""."""
    if environment.is_production:
        return f"{environment} is a production environment."
    drill_definition, _omitted_steps = DrillSteps(environment).select(definition)
    # Each action uses the environment's connection for a role, such as "hosting" or "database".
    action_roles = {step.role for step in drill_definition.steps if isinstance(step, ActionStep)}
    shared_roles = sorted(action_roles & get_roles_reaching_production(environment).keys())
    if not shared_roles:
        return ""
    role_names = join_names([ROLES[role] for role in shared_roles], "and")
    return (
        f"{environment} shares resources or credentials with production ({role_names}), "
        "so a drill could change production. Connect a separate account or project."
    )


def get_playbook_blocker(definition: Definition, environment: Environment) -> str:
    """Return why the playbook cannot run unattended in the environment or cannot be undone there, or ""."""
    if reason := pre_approvals.get_ineligible_reason(definition):
        return reason
    for playbook_input in definition.inputs:
        if playbook_input.required and playbook_input.default is None:
            return f"The input “{playbook_input.title}” needs a person. Give it a default value."
    if missing_roles := sorted(definition.required_roles - environment.connected_roles):
        role_names = join_names([ROLES[role] for role in missing_roles], "and")
        return f"Connect {role_names} in {environment} first."
    return _get_step_blocker(definition, environment)


def _get_step_blocker(definition: Definition, environment: Environment) -> str:
    """Return why a drill's steps need a person, cannot be undone or roll back no release, or ""."""
    drill_steps = DrillSteps(environment)
    drill_definition, _omitted_steps = drill_steps.select(definition)  # only the steps that a drill runs
    for step in drill_definition.steps:
        if isinstance(step, HumanStep | GateStep) or step.approvals:
            return f"The step “{step.name}” needs a person. Start an ad hoc drill instead."
        if drill_steps.has_lasting_effect(step):
            return f"The step “{step.name}” cannot be undone. Make it optional, or start an ad hoc drill instead."

    actions = (drill_steps.find_action(step) for step in drill_definition.steps)
    has_verified_switch = any(action.serves_traffic for action in actions if action)
    targets_earlier_release = drill_definition.kind == "rollback" and needs_target(drill_definition, environment)
    if not (targets_earlier_release and has_verified_switch):
        return f"{drill_definition.name} does not roll back to an earlier release. Start an ad hoc drill instead."
    return ""


def get_pre_approval_blocker(schedule: DrillSchedule) -> str:
    """Return why the pre-approval allows no further drill, or "". Postgres repeats these checks when a run starts."""
    pre_approval = schedule.pre_approval
    environment = schedule.environment
    playbook = schedule.playbook
    if pre_approval.ended_at or pre_approval.approval_request.state not in (ApprovalState.OPEN, ApprovalState.GRANTED):
        return "The pre-approval was revoked or withdrawn."
    if pre_approval.until <= database_now():
        return "The pre-approval has expired."
    if playbook.retired_at or playbook.published_id != pre_approval.revision_id:
        return "The playbook was changed or retired after the pre-approval was requested."
    if playbook.file_deleted_at:
        return "The playbook was deleted in Git."
    if environment.archived_at:
        return "The environment is archived."
    if reason := get_production_blocker(get_definition(pre_approval.revision), environment):
        return reason
    live_hash = pre_approvals.fetch_configuration_hash(environment)
    if pre_approvals.has_only_command_changed(pre_approval, live_hash):
        return pre_approvals.AFTER_SWITCH_CHANGED_REASON
    if live_hash != pre_approval.configuration_hash:
        return "The environment or one of its connections changed after the pre-approval was requested."
    if reason := pre_approvals.explain_unreviewed_names(pre_approval, environment):
        return reason
    if not all(may(schedule.owner, permission, environment) for permission in (DECLARE, PROPOSE)):
        return f"{schedule.owner.name} may no longer start drills in this environment."

    if pre_approvals.has_self_approval_ended(pre_approval):
        return pre_approvals.SELF_APPROVAL_ENDED_REASON
    # Compare who would have to approve a drill today with who was asked to.
    current_rule = pre_approvals.evaluate_start_policy(pre_approval.revision, environment, SEVERITY).as_plan()
    requested_rule = pre_approval.approval_request.rule
    if any(current_rule.get(key) != requested_rule.get(key) for key in APPROVER_KEYS):
        return "The approval rules changed after the pre-approval was requested."
    return ""


def _get_approver_blocker(schedule: DrillSchedule) -> str:
    """Name an approver whose vote no longer counts, or return "". This skips drills but does not end the schedule."""
    request_id = schedule.pre_approval.approval_request_id
    name = find_ineligible_approvers([request_id]).get(request_id)
    return f"{name} is no longer an eligible approver." if name else ""


def get_schedule_blocker(schedule: DrillSchedule) -> str:
    """Return why the schedule's pre-approval could not start a drill now, or ""."""
    return get_pre_approval_blocker(schedule) or _get_approver_blocker(schedule)


def get_activity_blocker(drill: Drill, environment: Environment) -> str:
    """Describe an ongoing activity with which the drill could interfere, or return "" if there is none."""
    service_environments = Environment.objects.filter(service=environment.service_id).values("pk")
    # Drills have incidents too. Those block only their own environment, whereas a real one blocks the whole service.
    other_incidents = Incident.objects.active().exclude(drill=drill)
    if other_incidents.affecting(environment).exists():
        return "An incident is open in this environment."
    real_incidents = other_incidents.filter(drill=None)
    if real_incidents.affecting_any(service_environments).exists():
        return "Drills do not start while the service has an open incident."
    if Rollback.objects.filter(environment=environment).list_open():
        return "Another run is in progress or awaiting approval."
    has_frozen_connection = bool(FreezeSwitch.objects.get(environment=environment).frozen_connections)
    if has_frozen_connection or Freeze.objects.covering(environment).list_in_effect():
        return "A freeze is active."
    if environment.reservations.filter(released_at=None, until__gt=database_now()).exists():
        return "The environment is reserved."
    if activity := find_blocker(environment, database_now()):  # such as "the maintenance" or "the traffic split"
        return f"Drills do not start during {activity}."
    return ""


def get_release_blocker(environment: Environment) -> str:
    """Return why a drill could not leave the environment as it found it, or "".

    A drill ends by restoring the live release, which also unblocks releases and enables auto-promotion.
    """
    if environment.live is None:
        return "The live release is unknown."
    if environment.live.verification_state == VerificationState.PENDING:
        return f"{environment.live.version} is still being verified."
    if get_active_pin(environment) or environment.host_state.pinned_reference:
        return "An earlier rollback is still in effect. Roll forward first."
    if environment.host_state.is_promoted_manually:
        return "Auto-promotion is off, and restoring the live release would turn it on."
    return ""


def get_plan_blocker(draft: PlanDraft) -> str:
    """Return why the plan needs a person or would not restore the live release, or "" if it can run unattended."""
    warnings = [*draft.losses, *draft.risks]
    if warnings:
        return f"The plan has a loss or a risk that a person must accept: {warnings[0]}"
    for step in draft.steps:
        if reason := step.get("unavailable_reason"):
            return f"The step “{step['name']}” needs a person. {reason} Start an ad hoc drill instead."
    if any("approvals" in step for step in draft.steps):
        return "A step of the plan needs its own approval."
    has_undoable_release_switch = any(step.get("serves_traffic") and step["compensation"] for step in draft.steps)
    if not has_undoable_release_switch:
        return "The plan has no step that switches the release and can be undone."
    return ""
