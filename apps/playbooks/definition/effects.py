"""Classifies what a step does. Playbooks and plans share these rules, so that they cannot disagree.

A step is classified by what its action and its playbook declare, never by its name.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from django.db.models import TextChoices

from apps.deployments.models import NOTIFICATION_ROLES
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.placeholders import iter_nested_names
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep, PromotionStep, Step
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.capabilities.hosting import RESUME_GITOPS_ACTION
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.restore_points import RESTORE_RELEASE

DATA_ROLES = frozenset({"database", "backend"})  # roles that store data
RELEASING_ROLES = frozenset({"hosting", "code", "backend"})  # only these can change the release
BRANCH_ACTIONS = frozenset({"merge_pull_request", "reset_branch"})  # these move the production branch


class EffectKind(TextChoices):
    """What a plan changes, most serious first."""

    DATA = "data", "Data"
    RELEASE = "release", "Release"
    CONFIGURATION = "configuration", "Configuration"
    BUILD = "build", "Build"
    FLAGS = "flags", "Feature flags"
    OTHER = "other", "Other"


class Operation(StrEnum):
    """What a step does. Finished runs store these values."""

    RESTORE_DATA = "restore_data"
    CHANGE_DATA = "change_data"
    ROLL_BACK = "roll_back"
    ROLL_BACK_CONFIGURATION = "roll_back_configuration"  # to another deployment of the same code
    ROLL_BACK_BACKEND = "roll_back_backend"
    ROLL_FORWARD = "roll_forward"
    REVERT_CONFIGURATION = "revert_configuration"
    RESUME_GITOPS = "resume_gitops"
    RESET_BRANCH = "reset_branch"
    REVERT_PULL_REQUEST = "revert_pull_request"
    SHIP_BUILD = "ship_build"
    TURN_OFF_FLAGS = "turn_off_flags"
    TURN_ON_FLAGS = "turn_on_flags"
    CHANGE_FLAGS = "change_flags"
    START_SERVICE = "start_service"
    RESTART_SERVICE = "restart_service"
    RUN_STEPS = "run_steps"
    CLEAR_CACHE = "clear_cache"
    MAINTENANCE = "maintenance"

    @property
    def kind(self) -> EffectKind:
        return _KINDS.get(self, EffectKind.OTHER)


_KINDS = {
    Operation.RESTORE_DATA: EffectKind.DATA,
    Operation.CHANGE_DATA: EffectKind.DATA,
    Operation.ROLL_BACK: EffectKind.RELEASE,
    Operation.ROLL_BACK_CONFIGURATION: EffectKind.RELEASE,
    Operation.ROLL_BACK_BACKEND: EffectKind.RELEASE,
    Operation.ROLL_FORWARD: EffectKind.RELEASE,
    Operation.REVERT_CONFIGURATION: EffectKind.CONFIGURATION,
    Operation.RESUME_GITOPS: EffectKind.BUILD,
    Operation.RESET_BRANCH: EffectKind.BUILD,
    Operation.REVERT_PULL_REQUEST: EffectKind.BUILD,
    Operation.SHIP_BUILD: EffectKind.BUILD,
    Operation.TURN_OFF_FLAGS: EffectKind.FLAGS,
    Operation.TURN_ON_FLAGS: EffectKind.FLAGS,
    Operation.CHANGE_FLAGS: EffectKind.FLAGS,
}
# By the actions' standard names. None marks an action that only supports a release switch or a build.
_ACTION_OPERATIONS: dict[str, Operation | None] = {
    "roll_back_variable": Operation.REVERT_CONFIGURATION,
    "roll_back_configuration": Operation.REVERT_CONFIGURATION,
    RESUME_GITOPS_ACTION: Operation.RESUME_GITOPS,
    "reset_branch": Operation.RESET_BRANCH,
    "revert_pull_request": Operation.REVERT_PULL_REQUEST,
    "merge_pull_request": Operation.SHIP_BUILD,
    "build": Operation.SHIP_BUILD,
    "redeploy": Operation.SHIP_BUILD,
    "promote_build": Operation.SHIP_BUILD,
    "flags_off": Operation.TURN_OFF_FLAGS,
    "flags_on": Operation.TURN_ON_FLAGS,
    "start_service": Operation.START_SERVICE,
    "restart_service": Operation.RESTART_SERVICE,
    "delete_prefix": Operation.CLEAR_CACHE,
    "flush": Operation.CLEAR_CACHE,
    "maintenance_on": Operation.MAINTENANCE,
    "pause": Operation.MAINTENANCE,
    "drain_release": None,
    "hold_releases": None,
}
RESTORE_ACTIONS = frozenset(
    {"restore", "restore_backup", "restore_preserved", "restore_snapshot", "restore_to_point", "restore_to_time"}
    | {"import_snapshot"}
)
SERVICE_OPERATIONS = frozenset({Operation.START_SERVICE, Operation.RESTART_SERVICE})
_REBUILD_ACTIONS = frozenset({"redeploy", "promote_build"})
# These conditions cover every release since the target, so they cannot be evaluated without one.
_RANGE_FACTS = frozenset(
    {"release.env_changes", "release.migrations", "release.destructive_migrations", "release.reversible_migrations"}
)


@dataclass(frozen=True, kw_only=True)
class StepTraits:
    """What a playbook's or a plan's step declares. A manual step has no role and no action."""

    is_manual: bool = False
    role: str = ""
    action: str = ""
    risk: str = Risk.SAFE
    serves_traffic: bool = False
    changes_release: bool = False
    names_target: bool = False
    merges_revert: bool = False
    promotes_build: bool = False  # see `PromotionStep`
    restores: bool = False
    repairs_schema: bool = False
    is_temporary: bool = False  # a later step always turns it off again
    is_cleanup: bool = False  # it is that later step

    @property
    def overwrites_data(self) -> bool:
        return self.role in DATA_ROLES and self.risk == Risk.DESTRUCTIVE and not self.repairs_schema

    @property
    def may_deploy(self) -> bool:
        """Whether another release may be live after the step. The portal cannot know what a manual step does."""
        return self.is_manual or self.changes_release


def classify_steps(steps: Sequence[StepTraits], *, assume_switch: bool = False) -> list[Operation | None]:
    """Return each step's operation, or None if it has no effect of its own. Every release switch is `ROLL_BACK`.

    With `assume_switch`, steps that might deploy count as the release switch if nothing else explains the plan.
    """
    operations = [_classify(step) for step in steps]
    kinds = {operation.kind for operation in operations if operation}
    for index, step in enumerate(steps):
        operation = operations[index]
        if step.promotes_build:  # it completes the effect of the step that changed the branch
            sources = [
                earlier for earlier in range(index) if get_standard_name(steps[earlier].action) in BRANCH_ACTIONS
            ]
            operations[index] = operations[sources[-1]] if sources else None
        elif operation == Operation.SHIP_BUILD and step.action in _REBUILD_ACTIONS and _rebuilds_only(steps, kinds):
            operations[index] = Operation.REVERT_CONFIGURATION  # the rebuild makes the reverted value take effect
        elif operation == Operation.RUN_STEPS and step.may_deploy and not step.is_temporary:
            explaining_kinds = kinds - {EffectKind.OTHER} - (set() if step.is_manual else {EffectKind.FLAGS})
            if assume_switch and not explaining_kinds:
                operations[index] = Operation.ROLL_BACK
            elif step.is_manual and step.risk == Risk.SAFE and explaining_kinds:
                operations[index] = None  # it prepares or verifies another effect
    return operations


def reverts_configuration(action: str) -> bool:
    """Return whether the action restores an earlier value of a variable, whatever else its step or plan does."""
    return _ACTION_OPERATIONS.get(get_standard_name(action)) == Operation.REVERT_CONFIGURATION


def _rebuilds_only(steps: Sequence[StepTraits], kinds: set[EffectKind]) -> bool:
    return EffectKind.CONFIGURATION in kinds and not any(step.action == "build" for step in steps)


def _classify(step: StepTraits) -> Operation | None:
    action = get_standard_name(step.action)
    if step.is_cleanup or step.role in NOTIFICATION_ROLES or not (step.is_manual or action):
        return None
    if step.restores or step.overwrites_data:
        return Operation.RESTORE_DATA if step.restores or action in RESTORE_ACTIONS else Operation.CHANGE_DATA
    if step.serves_traffic or (step.may_deploy and step.names_target and action != RESUME_GITOPS_ACTION):
        return Operation.ROLL_BACK
    if step.is_temporary:
        return Operation.MAINTENANCE if _ACTION_OPERATIONS.get(action) == Operation.MAINTENANCE else Operation.RUN_STEPS
    if step.merges_revert:
        return Operation.REVERT_PULL_REQUEST
    if action in _ACTION_OPERATIONS:
        return _ACTION_OPERATIONS[action]
    if not step.is_manual and step.risk == Risk.SAFE:  # such as a backup or a new branch
        return None
    return Operation.CHANGE_FLAGS if step.role == "flags" else Operation.RUN_STEPS


def predict_step_operations(definition: Definition, *, assume_switch: bool = False) -> list[Operation | None]:
    """Return what each of the playbook's steps can do with any installed provider, whatever its conditions."""
    return classify_steps(_list_traits(definition), assume_switch=assume_switch and not definition.keeps_release)


def predict_operations(definition: Definition, *, assume_switch: bool = False) -> set[Operation]:
    operations = set(filter(None, predict_step_operations(definition, assume_switch=assume_switch)))
    return operations | {Operation.RESTORE_DATA} if restores_release(definition) else operations


def restores_release(definition: Definition) -> bool:
    """Return whether a switch also restores the database. That step has two effects, and is classified as a switch."""
    return any(isinstance(step, ActionStep) and step.action == RESTORE_RELEASE.name for step in definition.steps)


def starts_service(definition: Definition) -> bool:
    """Return whether a step starts or restarts containers. Those actions have the names of their operations."""
    return any(isinstance(step, ActionStep) and step.action in SERVICE_OPERATIONS for step in definition.steps)


def only_starts_service(definition: Definition) -> bool:
    """Return whether that is the playbook's only effect. Such a playbook never counts as a way to roll back."""
    return starts_service(definition) and predict_operations(definition) <= SERVICE_OPERATIONS


def predict_kinds(definition: Definition) -> list[EffectKind]:
    """Return the kinds of effect that a plan of this playbook can have, most serious first."""
    kinds = {operation.kind for operation in predict_operations(definition)}
    return [kind for kind in EffectKind if kind in kinds]


def may_revert_code(definition: Definition) -> bool:
    """Return whether a step might bring back older code, to which the risks of reverting a release then apply."""
    steps = _list_traits(definition)
    operations = classify_steps(steps)
    kinds = {operation.kind for operation in operations if operation}
    if Operation.REVERT_PULL_REQUEST in operations or Operation.RESET_BRANCH in operations:
        return True
    if definition.kind != "rollback":  # planning changes the kind if a switch goes back
        return False
    if EffectKind.RELEASE in kinds:
        return True
    if definition.keeps_release:
        return False
    # A safe manual step beside a restore or a reverted variable only prepares or verifies it.
    ignores_safe_steps = not kinds.isdisjoint({EffectKind.DATA, EffectKind.CONFIGURATION})
    return any(
        step.may_deploy and operation != Operation.REVERT_CONFIGURATION and (operation or not ignores_safe_steps)
        for step, operation in zip(steps, operations, strict=True)
        if not step.restores
    )


def refers_to_target(definition: Definition) -> bool:
    """Return whether a condition, or a step other than a message, depends on the selected target."""
    facts = {condition.qualified_fact for step in definition.steps for condition in step.only_if}
    return bool(facts & _RANGE_FACTS) or any(map(_names_target, definition.steps))


def _list_traits(definition: Definition) -> Sequence[StepTraits]:
    """Return the traits of each step. They are cached on the immutable definition, for the installed providers."""
    catalogue = get_installed_catalogue()
    traits: Sequence[StepTraits]
    cached_catalogue, traits = definition.__dict__.get("_traits_cache", (None, ()))
    if cached_catalogue is not catalogue:
        traits = tuple(_get_traits(step, definition) for step in definition.steps)
        definition.__dict__["_traits_cache"] = catalogue, traits
    return traits


def _get_traits(step: Step, definition: Definition) -> StepTraits:
    names_target = not definition.keeps_release and _names_target(step)
    is_temporary = bool(step.enables)
    is_cleanup = bool(step.disables)
    if isinstance(step, HumanStep):
        return StepTraits(
            is_manual=True,
            risk=step.risk,
            restores=step.restores_database,
            names_target=names_target,
            is_temporary=is_temporary,
            is_cleanup=is_cleanup,
        )
    if isinstance(step, PromotionStep):
        return StepTraits(role=step.role, changes_release=True, promotes_build=True)
    if not isinstance(step, ActionStep):
        return StepTraits()
    actions = [offer.action for offer in get_installed_catalogue().get_actions(step.use)]
    return StepTraits(
        role=step.role,
        action=step.action,
        risk=max((action.risk for action in actions), key=list(Risk).index, default=Risk.DISRUPTIVE),
        serves_traffic=any(action.serves_traffic for action in actions),
        changes_release=step.role in RELEASING_ROLES and any(action.changes_release for action in actions),
        names_target=names_target,
        merges_revert="reverts" in step.parameters,
        is_temporary=is_temporary,
        is_cleanup=is_cleanup,
    )


def _names_target(step: Step) -> bool:
    content: object = None
    if isinstance(step, HumanStep):
        content = step.instructions
    elif isinstance(step, CheckStep):
        content = vars(step.check)
    elif isinstance(step, ActionStep) and step.role not in NOTIFICATION_ROLES:
        content = step.parameters
    return any(name.startswith("target.") for name in iter_nested_names(content))
