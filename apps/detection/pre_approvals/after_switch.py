"""Binds pre-approvals to the commands that an environment's runners run after a Compose switch."""

from __future__ import annotations

from apps.approvals.requests import Fact
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.detection.models import PreApproval
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import load_plan
from rollback_portal.sdk.runners import AfterSwitchSummary, JobKind
from rollback_portal.sdk.shared.runner_hosting import AFTER_SWITCH

AFTER_SWITCH_CHANGED_REASON = (
    "The runner's after_switch command or its script changed after the pre-approval was requested."
)
SETTINGS_HASH_LENGTH = 32  # the part of `environment_configuration_hash` that does not depend on the commands


def has_only_command_changed(pre_approval: PreApproval, live_hash: str) -> bool:
    """Return whether a command was added, changed or removed, while the environment's settings are the same."""
    approved_hash = pre_approval.configuration_hash
    return approved_hash != live_hash and approved_hash[:SETTINGS_HASH_LENGTH] == live_hash[:SETTINGS_HASH_LENGTH]


def list_command_facts(pre_approval: PreApproval, live_hash: str) -> list[Fact]:
    """Show approvers the commands, unless they are no longer the ones that the request covers."""
    environment = pre_approval.approval_request.environment
    if environment is None or pre_approval.configuration_hash != live_hash:
        return []
    return [Fact("After the switch", _describe(command)) for command in _list_commands(environment)]


def require_reported_commands(rollback: Rollback) -> None:
    """Raise `ApplicationError` if the plan has a command that its runner has not reported in a poll.

    Postgres compares the pre-approval with the last poll, but planning reads a script as it is at that moment.
    """
    specs = [spec for spec in load_plan(rollback)["steps"] if spec.get("provider") == JobKind.COMPOSE]
    planned = {spec.get("parameters", {}).get(AFTER_SWITCH.name) for spec in specs} - {None, ""}
    if planned and not planned <= {command.fingerprint for command in _list_commands(rollback.environment)}:
        raise ApplicationError(f"{AFTER_SWITCH_CHANGED_REASON} Renew the pre-approval.")


def _list_commands(environment: Environment) -> list[AfterSwitchSummary]:
    links = environment.connections.filter(connection__provider=JobKind.COMPOSE, connection__runner__isnull=False)
    descriptions = [
        inventory.get(JobKind.COMPOSE, {}).get(settings.get("target", "").strip(), {})
        for settings, inventory in links.values_list("connection__settings", "connection__runner__inventory")
    ]
    return [command for command in map(AfterSwitchSummary.parse, descriptions) if command]


def _describe(command: AfterSwitchSummary) -> str:
    if command.changes_data:
        return f"{command.command} (may change data, so a person must accept that risk before each rollback)"
    return f"{command.command} (declared to change no data; a change to it or its script needs a new pre-approval)"
