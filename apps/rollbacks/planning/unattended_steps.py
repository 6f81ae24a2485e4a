"""Selects the steps that an unattended drill runs: those whose changes it can undo, and no notifications."""

from __future__ import annotations

from dataclasses import replace

from apps.deployments.models import NOTIFICATION_ROLES, Environment
from apps.playbooks.definition import ActionStep, Definition, OnFailure, Step
from apps.providers import registry
from apps.rollbacks.planning.applicable_steps import OmittedStep, StepSelection
from apps.rollbacks.planning.production_reach import GENERIC_HTTP_PROVIDER
from rollback_portal.sdk.contract import Action, find_action

CACHE_ROLE = "cache"


class DrillSteps:
    """Classifies a playbook's steps by what the environment's providers declare. One query."""

    def __init__(self, environment: Environment) -> None:
        self.providers_by_role = dict(environment.connections.values_list("role", "connection__provider"))

    def select(self, definition: Definition) -> StepSelection:
        """Return the playbook as a drill runs it, and the omitted steps.

        Follow-up checks (`verification`) are dropped too, because the target is no longer live when they would run.
        So is the fallback playbook (`if_it_fails`).
        """
        steps = []
        omitted = []
        for step in definition.steps:
            if reason := self._get_omission_reason(step):
                omitted.append(OmittedStep(step.name, reason))
            else:
                steps.append(step)
        drill_definition = replace(definition, steps=tuple(steps), verification=(), fallback_playbook="")
        return StepSelection(drill_definition, omitted)

    def has_lasting_effect(self, step: Step) -> bool:
        """Return True if the step makes a change that would remain after a drill, because nothing can revert it."""
        is_toggle = step.enables or step.disables  # such as a maintenance page, which a cleanup step turns off
        if not isinstance(step, ActionStep) or is_toggle:
            return False
        action = self.find_action(step)
        if action is None or not action.mutates:  # None: the environment cannot run the step
            return False
        if action.inverse:  # the action that undoes it
            return False
        if step.role == CACHE_ROLE:
            # Clearing a cache is temporary. A generic HTTP request could do anything, so it counts as lasting.
            return self.providers_by_role[step.role] == GENERIC_HTTP_PROVIDER
        return True

    def find_action(self, step: Step) -> Action | None:
        """Return the provider's declaration of the step's action, or None if the environment cannot run one."""
        if not isinstance(step, ActionStep) or step.role not in self.providers_by_role:
            return None
        provider = registry.get_provider(self.providers_by_role[step.role])
        return find_action(provider, step.action)

    def _get_omission_reason(self, step: Step) -> str:
        """Return why an unattended drill skips the step, or "" if it does not."""
        if isinstance(step, ActionStep) and step.role in NOTIFICATION_ROLES:
            return "an unattended drill sends no notifications"
        # A required step cannot be left out. If it has a lasting effect, the whole drill is refused instead.
        is_optional = step.on_failure == OnFailure.CONTINUE
        if is_optional and self.has_lasting_effect(step):
            return "an unattended drill could not undo it"
        return ""
