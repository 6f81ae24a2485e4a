"""Asks the administrator to confirm the roles of a Compose project's services, and adds them to runner.toml."""

from __future__ import annotations

import json
from typing import TextIO

from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.roles import CORRECTION_ADVICE, Classification
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.terminal import open_terminal

PROMPT = f"Press Enter to confirm, or correct one with SERVICE=ROLE ({', '.join(Role)}): "


def confirm_roles(config: ConfigFile, report: str) -> None:
    """Store the roles in `report`, the output of `check --propose-roles`. Without a terminal, accept the clear ones."""
    for label, proposals in _parse_report(report).items():
        print(f"Services of [{label}]. A rollback changes only the application:")
        for service, proposal in proposals.items():
            print(f"  {proposal.describe(service)}", flush=True)
        if terminal := open_terminal():
            with terminal:
                roles = _ask({service: proposal.role for service, proposal in proposals.items()}, terminal)
        else:
            roles = {service: proposal.role for service, proposal in proposals.items() if proposal.has_evidence}
            if unclear := [service for service in proposals if service not in roles]:
                print(f"Not saved, because there is too little evidence: {', '.join(unclear)}.")
        try:
            for service, role in reversed(roles.items()):
                config.set_value(label, ("roles", service), role)
        except InstallError as error:
            print(f"Warning: {error}")
        print(CORRECTION_ADVICE, flush=True)


def _parse_report(report: str) -> dict[str, dict[str, Classification]]:
    """Return the proposals by table. There are none if the command failed; the access check then reports why."""
    try:
        return {
            label: {
                service: Classification(Role(values["role"]), values["reason"], has_evidence=values["has_evidence"])
                for service, values in proposals.items()
            }
            for label, proposals in json.loads(report.rpartition("\n")[2]).items()
            if proposals
        }
    except (ValueError, KeyError, TypeError, AttributeError):
        return {}


def _ask(roles: dict[str, Role], terminal: TextIO) -> dict[str, Role]:
    while True:
        print(PROMPT, end="", flush=True)
        line = terminal.readline()
        if not line:
            raise InstallError("The roles were not confirmed. No token was used, and the service was not changed.")
        if not line.strip():
            return roles
        service, _, role = (word.strip() for word in line.partition("="))
        if service in roles and role in tuple(Role):
            roles[service] = Role(role)
            print(f"  {service} ({roles[service].label})")
        else:
            print(f"Use one of these services, and one of the roles: {', '.join(roles)}.")
