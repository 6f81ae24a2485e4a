"""The ports, commands and health check in which one service differs from the target release."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Any

from rollback_portal.runner.compose.definition_notes import describe_keys, list_different_names
from rollback_portal.runner.compose.definitions import COMMAND_KEYS, TEMPLATE_KEYS, Definition, Values, get_ports
from rollback_portal.runner.compose.literal_names import LiteralNames
from rollback_portal.runner.compose.ports import is_likely_port

# A variable such as PORT=3000 or BIND=0.0.0.0:3000, which cannot be a secret.
ADDRESS_PATTERN = re.compile(r"(?P<host>(?:https?://)?(?:[\d.]*|\[[\da-f:]*\]|localhost|[+*]):|)(?P<port>\d{2,5})")
NUMBER_PATTERN = re.compile(r"(?<![\w.])\d{2,5}(?![\w.])")
KEEP_ADVICE = "To keep today's, set keep_definition in the step, or pass --keep-definition on the server."


@dataclass(frozen=True)
class ServiceChange:
    """The keys of a service that differ from the target's. An `obstacle` says why they are not restored."""

    service: str
    keys: list[str]
    target: Definition
    planned: Values = field(repr=False)
    obstacle: str = ""

    @property
    def withdrawn_ports(self) -> set[int]:
        """The container ports that only today's definition publishes."""
        return list_container_ports(self.planned) - list_container_ports(self.target.values)

    @property
    def withdrawn_numbers(self) -> set[int]:
        """Those ports, and the numbers that only today's command or health check has and that may be ports."""
        before, after = (
            list_numbers([values.get(key) for key in TEMPLATE_KEYS]) for values in (self.target.values, self.planned)
        )
        return self.withdrawn_ports | set(filter(is_likely_port, after - before))

    @property
    def changes_command(self) -> bool:
        return any(key in COMMAND_KEYS for key in self.keys)

    @property
    def address_variables(self) -> dict[str, re.Match[str]]:
        """The changed variables that tell the application to listen on a port that the restore withdraws."""
        return self.match_addresses(self.planned, self.withdrawn_ports)

    def match_addresses(self, values: Values, ports: Collection[int]) -> dict[str, re.Match[str]]:
        """Return the variables in `values` that differ from the target's, and are an address with one of the ports."""
        environment = values.get("environment", {})
        names = list_different_names("environment", self.target.values, values)
        matches = {name: ADDRESS_PATTERN.fullmatch(environment.get(name) or "") for name in names}
        return {name: match for name, match in matches.items() if match and int(match["port"]) in ports}

    def build_settings(self) -> dict[str, Any]:
        """Return what the hold sets. Commands keep their variables, so that it has no value from an env file."""
        settings: dict[str, Any] = {key: (self.target.templates or {}).get(key) for key in self.keys}
        if "ports" in self.keys:
            settings["ports"] = [str(port) for port in get_ports(self.target.values)]
        if addresses := dict(self._iter_earlier_addresses()):
            settings["environment"] = addresses
        return settings

    def _iter_earlier_addresses(self) -> Iterator[tuple[str, str]]:
        returning_ports = list_container_ports(self.target.values) - list_container_ports(self.planned)
        for name, match in self.address_variables.items():
            earlier = self.target.values.get("environment", {}).get(name) or ""
            if ADDRESS_PATTERN.fullmatch(earlier):
                yield name, earlier
            elif len(returning_ports) == 1:  # the target relied on a default, but a hold cannot unset a variable
                yield name, f"{match['host']}{min(returning_ports)}"

    def describe(self, version: str, literal_names: LiteralNames, *, is_held: bool) -> str:
        """Return the risk that an approver accepts. `is_held` means that an earlier rollback restored the same."""
        keys = describe_keys(self.keys, self.target.values, self.planned, literal_names)
        if self.obstacle:
            return (
                f"{self.service} differs from {version} in {keys}. That is not restored, because {self.obstacle}. "
                f"{version} may fail to start, or be unreachable."
            )
        if is_held:
            return f"{self.service} keeps the settings of {version} instead of those in the Compose file: {keys}."
        sentences = [f"{self.service} gets back the settings of {version}: {keys}."]
        if variables := self.build_settings().get("environment"):
            sentences.append(f"So that it listens there, this also sets {literal_names.format(variables)}.")
        earlier_addresses = {port._replace(target=0) for port in get_ports(self.target.values)}
        loses_address = any(port._replace(target=0) not in earlier_addresses for port in get_ports(self.planned))
        if loses_address or self.withdrawn_numbers - self.withdrawn_ports:
            sentences.append("A proxy that uses today's port will not reach it.")
            if self.keys != ["healthcheck"]:  # keeping only that would not keep the port, and the check would fail
                sentences.append(KEEP_ADVICE)
        if any(key in self.target.values for key in self.keys if key in COMMAND_KEYS):
            sentences.append(
                "Variables in the command keep today's values, but a password written in it is used again."
            )
        return " ".join(sentences)


def list_container_ports(values: Values) -> set[int]:
    return {port.target for port in get_ports(values)}


def list_numbers(value: object) -> set[int]:
    """Return the numbers in any part of a definition."""
    return set(map(int, NUMBER_PATTERN.findall(json.dumps(value))))
