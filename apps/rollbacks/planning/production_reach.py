"""Determines whether a run changes production from the accounts it acts on, not from its environment's name."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from apps.accounts.permissions import NO_VISIBILITY
from apps.approvals.rules import ChangeTarget, EnvironmentScope, is_production
from apps.core.exceptions import ApplicationError
from apps.deployments.models import NOTIFICATION_ROLES, ROLES, Environment
from apps.deployments.production import AccountUse, get_roles_reaching_production
from apps.playbooks.definition import GENERIC_HTTP_PROVIDER, ActionStep, Catalogue, Definition
from apps.rollbacks.planning.plan_types import StepSpec
from rollback_portal.sdk.contract import Risk
from rollback_portal.text import join_names, pluralise

FLAG_ACTIONS = frozenset({"flags_off", "flags_on"})  # low risk, but visible to customers


def get_production_roles(environment: Environment) -> frozenset[str]:
    """Return the connection roles, such as "hosting", through which a run in this environment acts on production.

    Outside production, a role counts if it shares an account, project or ambient credential with production.
    Accounts and projects that production used in the past count too.
    """
    return frozenset(ROLES if is_production(environment.kind) else get_roles_reaching_production(environment))


def has_changing_step(steps: Iterable[StepSpec], roles: frozenset[str]) -> bool:
    """Return True if a planned step makes a change through one of these connection roles, such as "hosting"."""
    return any(
        step["role"] in roles and _is_changing_action(step["role"], step["provider"], step["action"], step["risk"])
        for step in steps
        if "action" in step  # even if a person performs it
    )


def get_changing_connection_ids(steps: Iterable[StepSpec]) -> dict[str, str]:
    """Map each role through which the planned steps make changes to the ID of its connection."""
    return {step["role"]: step["connection"]["id"] for step in steps if has_changing_step([step], frozenset(ROLES))}


def predict_targets(
    definition: Definition, catalogue: Catalogue, reached: Mapping[str, Sequence[EnvironmentScope]]
) -> tuple[ChangeTarget, ...]:
    """Return the roles through which any step could make changes. `reached` is from `list_reached_environments`."""
    roles = sorted({step.role for step in list_changing_steps(definition, catalogue)})
    return tuple(ChangeTarget(role, reached=tuple(reached.get(role, ()))) for role in roles)


def reject_drill_playbook(definition: Definition, environment: Environment) -> None:
    """Raise `ApplicationError` for a drill-only playbook. Called when the plan would change production."""
    if definition.drill_only:
        raise ApplicationError(
            f"“{definition.name}” is for drills only, but running it in {environment} would change resources "
            "shared with production. Nothing was changed. Connect a separate account or project first."
        )


def explain_production_impact(environment: Environment, steps: Iterable[StepSpec]) -> list[str]:
    """Explain which planned steps change production although their environment is not a production one."""
    if is_production(environment.kind):
        return []

    positions_by_resource: dict[str, list[int]] = {}
    for role, production_use in get_roles_reaching_production(environment).items():
        changing_positions = [step["position"] for step in steps if has_changing_step([step], frozenset({role}))]
        resource = _describe_shared_resources(production_use)
        positions_by_resource.setdefault(resource, []).extend(changing_positions)

    warnings = []
    for resource, positions in positions_by_resource.items():
        if positions:
            noun = pluralise(len(positions), "Step")
            verb = pluralise(len(positions), "changes", "change")
            numbers = join_names([str(position) for position in sorted(positions)], "and")
            warnings.append(
                f"{noun} {numbers} in {environment} {verb} {resource}, so this counts as a production change."
            )
    return warnings


def _describe_shared_resources(production_use: AccountUse) -> str:
    usage = "previously used" if production_use.is_past else "used"
    credential = f" with the {production_use.shared_credential}" if production_use.shared_credential else ""
    # A plan is hashed, so it cannot be redacted later for a reader who sees only the run's environment.
    return f"resources{credential} {usage} by {production_use.production_name.render(NO_VISIBILITY)}"


def would_change(definition: Definition, catalogue: Catalogue, roles: frozenset[str]) -> bool:
    """Like `has_changing_step`, but for an unplanned playbook, assuming the worst case for each step."""
    return any(step.role in roles for step in list_changing_steps(definition, catalogue))


def list_changing_steps(definition: Definition, catalogue: Catalogue) -> list[ActionStep]:
    """Return the playbook's steps that can change a live system in any environment."""
    changing_steps = []
    for step in definition.steps:
        if not isinstance(step, ActionStep):
            continue
        offers = catalogue.get_actions(step.use)  # one for each provider that implements the action
        if any(
            _is_changing_action(step.role, offer.provider, offer.action.name, offer.action.risk) for offer in offers
        ):
            changing_steps.append(step)
    return changing_steps


def _is_changing_action(role: str, provider: str, action: str, risk: str) -> bool:
    """Return True if the action changes a live system."""
    # Notifications change nothing, but the generic HTTP provider can send any request, whatever its role.
    if role in NOTIFICATION_ROLES and provider != GENERIC_HTTP_PROVIDER:
        return False
    if role == "flags" or action in FLAG_ACTIONS:
        return True  # even a feature flag switch that is rated safe changes what customers see
    return risk != Risk.SAFE  # other safe actions only copy or prepare
