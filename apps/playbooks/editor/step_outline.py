"""The shape of a playbook: each step's group, provider and marks, from what the step and its adapters declare."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from uuid import UUID

from apps.deployments.models import NOTIFICATION_ROLES, EnvironmentConnection
from apps.playbooks.definition.catalogue import ProviderAction, get_installed_catalogue
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, GateStep, HumanStep, Step
from apps.playbooks.definition.step_comparison import GENERIC_HTTP_PROVIDER
from apps.playbooks.editor.new_steps import Connections
from apps.providers.registry import get_provider
from apps.providers.views import ProviderTile, get_role_category
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.declarations import Reversibility


class StepGroup(StrEnum):
    """What a step is for."""

    CHANGE = "Change"
    VERIFY = "Verify"
    NOTIFY = "Notify"


@dataclass(frozen=True)
class StepType:
    """What a step runs. `logo_url` replaces `icon`, and is set only if a single provider would run it."""

    title: str
    icon: str
    logo_url: str = ""


@dataclass(frozen=True)
class OutlineRow:
    """A step in the editor's list. `starts_group` is True if the step before it belongs to another group."""

    position: int
    name: str
    type: StepType
    group: StepGroup
    starts_group: bool
    is_conditional: bool
    is_manual: bool
    is_irreversible: bool


def build_outline(definition: Definition, organisation_id: UUID) -> list[OutlineRow]:
    """Return a row for each step, in the playbook's order. Runs one query."""
    connections = _list_applicable_connections(definition, organisation_id)
    rows: list[OutlineRow] = []
    for position, step in enumerate(definition.steps, start=1):
        actions = _list_actions(step, connections)
        group = _get_group(step, actions)
        rows.append(
            OutlineRow(
                position=position,
                name=step.name,
                type=_get_type(step, connections),
                group=group,
                starts_group=not rows or rows[-1].group is not group,
                is_conditional=bool(step.only_if),
                is_manual=isinstance(step, HumanStep | GateStep),
                is_irreversible=is_irreversible(step, actions),
            )
        )
    return rows


def _get_group(step: Step, actions: Sequence[ProviderAction]) -> StepGroup:
    if isinstance(step, HumanStep):
        # A manual step can do anything, so it is a change unless it declares an expected result and no change.
        declares_change = step.effect or step.risk is not Risk.SAFE or step.restores_database or step.data_loss
        return StepGroup.VERIFY if step.expect and not declares_change else StepGroup.CHANGE
    if isinstance(step, ActionStep):
        # The generic HTTP provider can send any request, whatever its role.
        is_generic = {entry.provider for entry in actions} == {GENERIC_HTTP_PROVIDER}
        return StepGroup.NOTIFY if step.role in NOTIFICATION_ROLES and not is_generic else StepGroup.CHANGE
    return StepGroup.VERIFY


def is_irreversible(step: Step, actions: Sequence[ProviderAction]) -> bool:
    """Return whether the step loses data or cannot be undone. `actions` are the implementations that may run it."""
    if step.data_loss:
        return True
    if isinstance(step, HumanStep):
        return step.risk is Risk.DESTRUCTIVE
    # No notification can be unsent, so marking those would only hide the changes that matter.
    return _get_group(step, actions) is StepGroup.CHANGE and any(
        entry.action.risk is Risk.DESTRUCTIVE or entry.action.lost or entry.action.reversibility is Reversibility.NEVER
        for entry in actions
    )


def _list_applicable_connections(definition: Definition, organisation_id: UUID) -> Connections:
    links = EnvironmentConnection.objects.filter(organisation_id=organisation_id, environment__archived_at=None)
    if services := definition.applies_to.services:
        links = links.filter(environment__service__slug__in=services)
    return set(links.order_by().values_list("role", "connection__provider").distinct())


def _list_actions(step: Step, connections: Connections) -> Sequence[ProviderAction]:
    """Return the connected providers' implementations of an action step, or all of them if none is connected."""
    if not isinstance(step, ActionStep):
        return ()
    actions = get_installed_catalogue().get_actions(step.use)
    return [entry for entry in actions if (step.role, entry.provider) in connections] or actions


def _get_type(step: Step, connections: Connections) -> StepType:
    if isinstance(step, ActionStep):
        role, use = step.role, step.use
        titles = {entry.provider: entry.action.title for entry in _list_actions(step, connections)}
    elif isinstance(step, CheckStep) and step.check.use:
        role, use = step.check.role, step.check.use
        checks = get_installed_catalogue().get_checks(use)
        connected = [entry for entry in checks if (role, entry.provider.slug) in connections]
        titles = {entry.provider.slug: entry.check.title for entry in connected or checks}
    elif isinstance(step, CheckStep):
        return StepType("HTTP check", "globe")
    elif isinstance(step, HumanStep):
        return StepType("Manual step", "user")
    else:
        return StepType("Approval step", "shield-check")

    icon = get_role_category(role).icon
    if len(titles) != 1:
        return StepType(next(iter(titles.values()), use), icon)
    [(slug, title)] = titles.items()
    provider = get_provider(slug)
    label = f"{provider.name} check" if isinstance(step, CheckStep) else provider.name
    return StepType(f"{label}: {title}", icon, ProviderTile(provider).logo_url)
