"""Lint rules for mistakes that converting commands to actions invites. An action ignores what its command named."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from apps.playbooks.commands.script import Script
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import format_message, name_operation
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.linter.destructive_steps import is_destructive
from apps.playbooks.linter.findings import Finding, warning
from apps.playbooks.linter.steps import enumerate_actions, enumerate_steps


def check_rollback_not_repeated(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if two steps send the same rollback to one connection, with no other release change between them."""
    previous = None  # the last hosting step that changed the live release
    previous_position = 0
    for position, step in enumerate_actions(definition):
        actions = [candidate.action for candidate in catalogue.get_actions(step.use)]
        switches_to_target = any(action.serves_traffic for action in actions)
        if switches_to_target and previous and _is_same_call(previous, step):
            message = format_message(
                "Steps {} and {} send the same {} to the same connection.",
                previous_position,
                position,
                name_operation(step.use, catalogue),
            )
            advice = (
                "An action rolls back what its connection covers, regardless of the step's name. To roll back several "
                "workloads, add them to the connection and remove this step, or give each its own service."
            )
            yield warning("repeated_rollback", f"steps[{position - 1}]", message, advice)
        # Other actions can change the live release too, after which repeating the rollback is no longer redundant.
        may_change_release = switches_to_target or any(action.changes_release for action in actions)
        if step.role == "hosting" and may_change_release:
            previous = step
            previous_position = position


def _is_same_call(step: ActionStep, other: ActionStep) -> bool:
    """Return True if the steps send the same request, and one of them runs whenever the other does."""
    conditions = set(step.only_if)
    other_conditions = set(other.only_if)
    run_together = conditions.issubset(other_conditions) or other_conditions.issubset(conditions)
    return run_together and step.use == other.use and step.parameters == other.parameters


def check_destructive_alternatives(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn about adjacent destructive actions on one connection that were both converted from manual commands.

    The original runbook may have listed those commands as alternatives, but the playbook would run both.
    """
    for (_, previous), (position, step) in pairwise(enumerate_steps(definition)):
        if not (isinstance(previous, ActionStep) and isinstance(step, ActionStep)):
            continue
        are_converted = previous.original_instructions and step.original_instructions
        are_destructive = is_destructive(previous, catalogue) and is_destructive(step, catalogue)
        has_same_connection = previous.role == step.role
        has_same_conditions = previous.only_if == step.only_if
        if are_converted and are_destructive and has_same_connection and has_same_conditions:
            message = (
                f"Steps {position - 1} and {position} are irreversible, and both run on the {step.role} connection."
            )
            advice = "If they are alternatives, remove one or move it to a playbook of its own."
            yield warning("consecutive_destructive", f"steps[{position - 1}]", message, advice)


def check_command_provider_connected(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step automates one hosting provider's CLI command, but would run on a service hosted by another."""
    hosts = catalogue.get_hosts(definition)  # slugs of the providers that host the playbook's services
    for position, step in enumerate_actions(definition):
        if step.role != "hosting" or not hosts:
            continue
        command_providers = _get_original_command_providers(step)  # {slug: display name}
        other_hosts = sorted(hosts.difference(command_providers))
        if command_providers and other_hosts:
            # Look up the hosting providers' display names through an action that they share.
            catalogue_entries = catalogue.get_actions("hosting.rollback")
            display_names = {entry.provider: entry.name for entry in catalogue_entries}
            host_names = " or ".join(display_names.get(host, host) for host in other_hosts)
            provider_names = " or ".join(command_providers.values())
            message = f"Step {position} replaces a command for {provider_names}, but would act on {host_names}."
            advice = "Limit the playbook to the services that the command is for, or make the step manual again."
            yield warning("other_provider", f"steps[{position - 1}]", message, advice, subject=other_hosts)


def _get_original_command_providers(step: ActionStep) -> dict[str, str]:
    """Return the name, by slug, of each provider whose CLI command was converted to this step's action."""
    original_script = Script(step.original_instructions)
    providers = {}
    for recognised_command in original_script.matches.values():
        declaration = recognised_command.declaration
        if declaration.use == step.use:
            providers[declaration.provider.slug] = declaration.provider.name
    return providers
