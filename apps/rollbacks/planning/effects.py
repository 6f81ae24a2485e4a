"""Derives what a plan does from its steps. The result is not part of the plan, so it does not affect the hash."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, tzinfo

from apps.core.time_zones import format_zone_name
from apps.deployments.models import SHORT_COMMIT_LENGTH, Environment, RunPurpose
from apps.playbooks.definition import (
    ActionStep,
    Definition,
    EffectKind,
    Operation,
    PromotionStep,
    StepTraits,
    classify_steps,
    get_installed_catalogue,
    iter_nested_names,
    predict_operations,
    refers_to_target,
)
from apps.releases.tracking import get_hosting_connection
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.effect_types import Effect, EffectItem, Effects
from apps.rollbacks.planning.flag_states import list_flag_changes
from apps.rollbacks.planning.plan_types import DeploymentRef, PlanDocument, StepSpec, get_purpose
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT
from rollback_portal.sdk.shared.runner_hosting import RESTORE_CONFIGURATION
from rollback_portal.text import join_names, pluralise

Steps = Sequence[StepSpec]

DISPLAYED_COMMIT_LENGTH = 12
MAX_NAMED_ITEMS = 3


def switches_release(definition: Definition, environment: Environment) -> bool:
    """Return whether the playbook can make a selected release live in this environment.

    Where no host reports what is live, a manual step or a workflow is taken to be the switch.
    """
    if Operation.ROLL_BACK in predict_operations(definition):
        return True
    might_switch = Operation.ROLL_BACK in predict_operations(definition, assume_switch=True)
    return might_switch and get_hosting_connection(environment) is None


def needs_target(definition: Definition, environment: Environment) -> bool:
    """Return whether a proposal has a target. Otherwise the live release stands in for one.

    A playbook that only might switch the release has one if possible, so that such a switch is attributed to its run.
    """
    if definition.keeps_release:
        return False
    if switches_release(definition, environment) or refers_to_target(definition):
        return True
    might_switch = Operation.ROLL_BACK in predict_operations(definition, assume_switch=True)
    return might_switch and environment.deployments.count() > 1


def selects_target(definition: Definition, environment: Environment) -> bool:
    """Return whether the requester selects the target. Otherwise the playbook has none, or its steps name it."""
    return needs_target(definition, environment) and not names_own_release(definition)


def names_own_release(definition: Definition) -> bool:
    """Return whether the playbook has switches, and none of them sends the selected target."""
    switches = list_switches(definition)
    names = iter_nested_names([step.parameters.get(DEPLOYMENT.name) or step.parameters for step in switches])
    return bool(switches) and not any(name.startswith("target.") for name in names)


def list_switches(definition: Definition) -> list[ActionStep]:
    """Return the playbook's steps that move traffic to an existing release."""
    return [
        step
        for step in definition.steps
        if isinstance(step, ActionStep) and not isinstance(step, PromotionStep)
        if any(offer.action.serves_traffic for offer in get_installed_catalogue().get_actions(step.use))
    ]


def derive_effects(plan: PlanDocument, zone: tzinfo) -> Effects:
    """Return the plan's effects, with times in `zone`."""
    steps_by_operation = _group_steps(plan)
    effects = [_build_effect(operation, steps, plan, zone) for operation, steps in steps_by_operation.items()]
    switch_steps = steps_by_operation.get(Operation.ROLL_BACK, [])
    restoring = [step for step in switch_steps if step.get("parameters", {}).get(RESTORE_CONFIGURATION.name)]
    if restoring and not plan.get("configuration_only"):
        effects.append(Effect(Operation.REVERT_CONFIGURATION, "the configuration", _list_positions(restoring)))
    if restore := find_restore_step(switch_steps):
        if _get_target(plan) is None:  # the live release stays
            effects = [effect for effect in effects if effect.kind != EffectKind.RELEASE]
        effects.insert(0, _build_data_change(Operation.RESTORE_DATA, [restore], zone))
    effects.sort(key=lambda effect: list(Operation).index(effect.operation))
    return Effects(tuple(replace(effect, purpose=get_purpose(plan)) for effect in effects))


def list_switch_steps(plan: PlanDocument, *, assume_switch: bool = False) -> list[StepSpec]:
    """Return the steps that switch the release to the plan's target. See `classify_steps` for `assume_switch`."""
    return _group_steps(plan, assume_switch=assume_switch).get(Operation.ROLL_BACK, [])


def list_flag_steps(plan: PlanDocument) -> list[StepSpec]:
    """Return the steps that change feature flags beyond the end of the run, in order."""
    groups = [steps for operation, steps in _group_steps(plan).items() if operation.kind == EffectKind.FLAGS]
    return sorted((step for steps in groups for step in steps), key=lambda step: step["position"])


def list_flag_warnings(plan: PlanDocument) -> list[Finding]:
    """Return a warning if the plan's only remedy is to turn off flags that are already off."""
    if {operation.kind for operation in _group_steps(plan)} - {EffectKind.OTHER} != {EffectKind.FLAGS}:
        return []
    changes_by_step = [list_flag_changes(step) for step in list_flag_steps(plan)]
    changes = [change for step_changes in changes_by_step for change in step_changes]
    if not all(changes_by_step) or any(change.is_on or not change.is_redundant for change in changes):
        return []
    text = "Every flag in this plan is already off, so it changes no flag."
    return [Finding(level="warning", code="flags_already_off", text=text)]


def get_traits(step: StepSpec, target: DeploymentRef | None = None) -> StepTraits:
    return StepTraits(
        is_manual=step["kind"] == StepKind.MANUAL and "unavailable_reason" not in step,
        role=step.get("role", ""),
        action=step.get("action", ""),
        risk=step.get("risk", "safe"),
        serves_traffic=step.get("serves_traffic", False),
        changes_release=step.get("changes_release", False),
        names_target=target is not None and _mentions_target(step, target),
        merges_revert="reverts" in step.get("parameters", {}),
        promotes_build=step.get("promotes_build", False),
        restores=step.get("restores", False),
        repairs_schema=step.get("repairs_schema", False),
        is_temporary="turns_on" in step,
        is_cleanup="turns_off" in step,
    )


def _get_target(plan: PlanDocument) -> DeploymentRef | None:
    """Return the plan's target, or None if the live release only stands in for one."""
    previous = plan["previous"]
    return None if previous and previous["id"] == plan["target"]["id"] else plan["target"]


def _group_steps(plan: PlanDocument, *, assume_switch: bool = False) -> dict[Operation, list[StepSpec]]:
    target = None if plan.get("keeps_release") else _get_target(plan)
    traits = [get_traits(step, target) for step in plan["steps"]]
    assume_switch = target is not None and (assume_switch or plan.get("assumes_switch", False))
    groups: dict[Operation, list[StepSpec]] = defaultdict(list)
    for step, operation in zip(plan["steps"], classify_steps(traits, assume_switch=assume_switch), strict=True):
        if operation:
            groups[operation].append(step)
    return groups


def _build_effect(operation: Operation, steps: Steps, plan: PlanDocument, zone: tzinfo) -> Effect:
    positions = _list_positions(steps)
    parameters = steps[0].get("parameters", {})
    match operation:
        case Operation.ROLL_BACK:
            return Effect(_get_switch_operation(steps, plan), plan["target"]["version"], positions)
        case Operation.RESTORE_DATA | Operation.CHANGE_DATA:
            return _build_data_change(operation, steps, zone)
        case Operation.REVERT_CONFIGURATION:
            items = _list_variables(steps, _get_target(plan))
            return Effect(operation, _name_items(items, "variables"), positions, items)
        case Operation.RESET_BRANCH:
            return Effect(operation, str(parameters["commit"])[:DISPLAYED_COMMIT_LENGTH], positions)
        case Operation.REVERT_PULL_REQUEST:
            return Effect(operation, name_pull_request(steps[0]), positions)
        case Operation.SHIP_BUILD:
            return Effect(operation, _name_build(steps), positions)
        case Operation.TURN_OFF_FLAGS | Operation.TURN_ON_FLAGS | Operation.CHANGE_FLAGS:
            return _build_flag_change(operation, steps)
        case Operation.START_SERVICE | Operation.RESTART_SERVICE:
            services = dict.fromkeys(str(step["parameters"]["service"]) for step in steps)
            return Effect(operation, join_names(list(services), "and"), positions)
        case Operation.RESUME_GITOPS | Operation.CLEAR_CACHE | Operation.MAINTENANCE:
            return Effect(operation, "", positions)
    names = [f"“{step['name']}”" for step in steps]
    value = f"{len(steps)} steps"
    if len(steps) <= MAX_NAMED_ITEMS:
        value = f"the {pluralise(len(steps), 'step')} {join_names(names, 'and')}"
    return Effect(operation, value, positions, _list_step_items(steps))


def _list_step_items(steps: Steps) -> tuple[EffectItem, ...]:
    return tuple(EffectItem(f"Step {step['position']}", step["name"]) for step in steps)


def _list_positions(steps: Steps) -> tuple[int, ...]:
    return tuple(step["position"] for step in steps)


def _name_items(items: Sequence[EffectItem], plural_noun: str) -> str:
    names = list(dict.fromkeys(item.name for item in items))
    return join_names(names, "and") if 0 < len(names) <= MAX_NAMED_ITEMS else f"{len(names)} {plural_noun}"


def _get_switch_operation(steps: Steps, plan: PlanDocument) -> Operation:
    if get_purpose(plan) is not RunPurpose.ROLL_BACK or plan.get("goes_forward"):
        return Operation.ROLL_FORWARD
    if all(step.get("role") == "backend" for step in steps):  # the host keeps serving its own release
        return Operation.ROLL_BACK_BACKEND
    return Operation.ROLL_BACK_CONFIGURATION if plan.get("configuration_only") else Operation.ROLL_BACK


def _build_data_change(operation: Operation, steps: Steps, zone: tzinfo) -> Effect:
    """A restore loses the data after its restore point, so the provider's preview of the loss has that time."""
    previews = [preview for step in steps for preview in step.get("airlock", {}).values()]
    restore_points = [datetime.fromisoformat(preview["lost_from"]) for preview in previews if preview["lost_from"]]
    if operation == Operation.CHANGE_DATA and not restore_points:
        return Effect(operation, steps[0]["name"], _list_positions(steps))
    restore_point = format_moment(min(restore_points), zone) if restore_points else ""
    value = f"to {restore_point}" if restore_point else "from a backup"
    items = (EffectItem("Restore point", restore_point or "Unknown"),)
    return Effect(Operation.RESTORE_DATA, value, _list_positions(steps), items)


def format_moment(moment: datetime, zone: tzinfo) -> str:
    """Format a time with its zone: "1 Mar 2026, 09:00 AEDT"."""
    local_time = moment.astimezone(zone)
    return f"{local_time.day} {local_time:%b %Y, %H:%M} {format_zone_name(local_time)}"


def _list_variables(steps: Steps, target: DeploymentRef | None) -> tuple[EffectItem, ...]:
    """Name each variable and where its value comes from. Values can be secrets, so a plan never has them."""
    items = []
    for step in steps:
        parameters = step["parameters"]
        if name := parameters.get("variable") or parameters.get("configuration"):
            source = f"Its value in {target['version']}" if target and _mentions_target(step, target) else ""
            is_selected = parameters.get("deployment") or parameters.get("version") or parameters.get("copy")
            items.append(EffectItem(str(name), source or ("An earlier value" if is_selected else "Its previous value")))
    return tuple(items)


def name_pull_request(step: StepSpec) -> str:
    """The parameter may be a URL, in which the last number identifies the pull request."""
    reference = str(step["parameters"].get("reverts") or step["parameters"].get("pull_request"))
    numbers = re.findall(r"\d+", reference)
    return f"#{numbers[-1] if numbers else reference}"


def _name_build(steps: Steps) -> str:
    for step in steps:
        if branch := step["parameters"].get("branch"):
            return str(branch)
        if step["parameters"].get("pull_request"):
            return name_pull_request(step)
    return "a new build"


def _build_flag_change(operation: Operation, steps: Steps) -> Effect:
    changes_by_step = [list_flag_changes(step) for step in steps]
    changes = [change for step_changes in changes_by_step for change in step_changes]
    if operation == Operation.CHANGE_FLAGS:
        if not all(changes_by_step):
            return Effect(operation, "feature flags", _list_positions(steps), _list_step_items(steps))
        if len({change.is_on for change in changes}) == 1:
            operation = Operation.TURN_ON_FLAGS if changes[0].is_on else Operation.TURN_OFF_FLAGS
    items = tuple(EffectItem(change.name, change.label) for change in changes)
    return Effect(operation, _name_items(items, "flags"), _list_positions(steps), items)


def _mentions_target(step: StepSpec, target: DeploymentRef) -> bool:
    """Return True if the step refers to the target by reference, version or commit."""
    step_text = json.dumps([step.get("parameters"), step.get("instructions")], ensure_ascii=False)
    for identifier in (target["reference"], target["version"], target["commit"]):
        # Match only the whole identifier, so that "v1.2" is not found in "v1.2.3" or "v1.2-rc".
        if identifier and re.search(rf"(?<![\w.-]){re.escape(identifier)}(?![\w-]|\.\d)", step_text):
            return True

    # The step may abbreviate the commit hash differently, so also match any hash with the same first characters.
    short_commit = target["commit"][:SHORT_COMMIT_LENGTH].lower()
    if len(short_commit) != SHORT_COMMIT_LENGTH:  # the target's commit is missing or too short
        return False
    return re.search(rf"\b{re.escape(short_commit)}[0-9a-f]*\b", step_text.lower()) is not None
