"""Typical durations and timeouts of steps, shared by the playbook pages, the linter and the planner."""

from __future__ import annotations

from collections.abc import Collection
from statistics import median_high

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Step

DEFAULT_CHECK_SECONDS = 10
DEFAULT_MANUAL_SECONDS = 300  # also for approval gates


def estimate_step_seconds(step: Step, catalogue: Catalogue, hosts: Collection[str] = ()) -> float:
    """Return the typical duration that a plan gives the step, or 0 for an unknown action.

    `hosts` are the slugs of the hosting providers that the playbook can run on; see `Catalogue.get_hosts`.
    """
    if step.expected_seconds:
        return step.expected_seconds
    if isinstance(step, CheckStep):
        first_pass_seconds = min(DEFAULT_CHECK_SECONDS, step.check.within_seconds)
        return first_pass_seconds + step.check.stable_minutes * 60
    if not isinstance(step, ActionStep):
        return DEFAULT_MANUAL_SECONDS
    durations = [candidate.action.usual_seconds for candidate in catalogue.get_actions_on(step.use, hosts)]
    if not durations:
        return 0.0
    # Assume the slowest provider. If the hosting provider is unknown, use the median, as their speeds differ tenfold.
    return median_high(durations) if _is_host_unknown(step, catalogue, hosts) else max(durations)


def get_step_timeout_seconds(step: Step, catalogue: Catalogue, hosts: Collection[str] = ()) -> float:
    """Return the step's own timeout or else its default, or 0 if it has neither.

    `hosts` are the hosting providers that the playbook can run on.
    """
    if step.timeout_seconds:
        return step.timeout_seconds
    if isinstance(step, CheckStep):
        return step.check.within_seconds  # how long it may take to start passing
    if not isinstance(step, ActionStep):
        return 0.0
    timeouts = [candidate.action.timeout_seconds for candidate in catalogue.get_actions_on(step.use, hosts)]
    if not timeouts:
        return 0.0
    if _is_host_unknown(step, catalogue, hosts):
        # The list then covers every hosting provider, and its longest timeout would be too long for most teams.
        return min(timeouts)
    return max(timeouts)  # allow for the slowest provider that may run the step


def _is_host_unknown(step: ActionStep, catalogue: Catalogue, hosts: Collection[str]) -> bool:
    """Return True for a hosting step that none of `hosts` implements."""
    candidates = catalogue.get_actions_on(step.use, hosts)
    return step.role == "hosting" and not any(candidate.provider in hosts for candidate in candidates)
