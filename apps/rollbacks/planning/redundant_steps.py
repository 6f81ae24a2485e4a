"""Omits the playbook steps that would do nothing on an environment's host. Makes no provider calls."""

from __future__ import annotations

from dataclasses import replace

from apps.playbooks.definition import ActionStep, OnFailure, Step
from apps.providers import registry
from apps.rollbacks.planning.applicable_steps import OmittedStep, StepSelection
from apps.rollbacks.planning.cache import PlanningCache
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.contract import Risk
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider
from rollback_portal.sdk.shared.hosting.provider import SWITCHES


def omit_redundant_steps(selection: StepSelection, cache: PlanningCache) -> StepSelection:
    """Omit each optional drain step that would only repeat the verification of an earlier switch."""
    steps: list[Step] = []
    omitted = list(selection.omitted)
    for step in selection.definition.steps:
        if reason := _get_omission_reason(step, steps, cache):
            omitted.append(OmittedStep(step.name, reason))
        else:
            steps.append(step)
    return StepSelection(replace(selection.definition, steps=tuple(steps)), omitted)


def _get_omission_reason(step: Step, earlier_steps: list[Step], cache: PlanningCache) -> str:
    """Return why the step can be left out, or "" if it must stay. Only steps that drain old traffic can be left out."""
    if not isinstance(step, ActionStep) or get_standard_name(step.action) != DRAIN_RELEASE.name:
        return ""
    if step.on_failure != OnFailure.CONTINUE:
        return ""  # a failure would stop the run, so later steps may rely on the old release getting no traffic
    has_other_purpose = step.approvals or step.data_loss or step.enables or step.disables
    follows_release_switch = any(_is_required_switch(earlier, step.role) for earlier in earlier_steps)
    if has_other_purpose or not follows_release_switch:
        return ""
    connection = cache.connections.get(step.role)
    provider = registry.get_provider(connection.provider) if connection else None
    # On some hosts, the drain action changes nothing and only verifies that the switch has moved the traffic.
    if isinstance(provider, BaseHostingProvider) and _only_confirms_drain(provider):
        return "switching the release already moves all traffic on this host"
    return ""


def _only_confirms_drain(provider: BaseHostingProvider) -> bool:
    """Return True if switching releases already drains traffic on this host, so its drain action changes nothing."""
    drains = [action for action in provider.actions if get_standard_name(action.name) == DRAIN_RELEASE.name]
    # Check the risk too, because a plugin with its own drain action may inherit `drains_on_switch`.
    return provider.drains_on_switch and all(action.risk is Risk.SAFE for action in drains)


def _is_required_switch(step: Step, role: str) -> bool:
    if not isinstance(step, ActionStep) or step.on_failure == OnFailure.CONTINUE:
        return False
    return step.role == role and step.action in SWITCHES
