"""Finds what can leave a restored service unreachable, and that a rollback cannot repair."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from rollback_portal.runner.compose.definitions import Definition, get_ports
from rollback_portal.runner.compose.ports import is_likely_port
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.text import join_names


class Hazard(NamedTuple):
    """A risk to accept. Its `key` is the same for the undo, so that one approval covers both."""

    key: tuple[object, ...]
    description: str


@dataclass(frozen=True)
class Reachability:
    """Compares how the target release's services were reached with how the running ones are."""

    version: str
    state: ProjectState
    targets: Mapping[str, Definition]
    running: Mapping[str, Definition]

    def list_hazards(self, replaced: Collection[str]) -> list[Hazard]:
        """Return the hazards of replacing these services' containers."""
        return [*self.iter_moved_ports(replaced), *self._iter_detached_stores(replaced), *self._iter_missing_servers()]

    def list_new_client_ports(self, service: str) -> set[int]:
        """Return the ports at which other services reach this one now, but did not in the target release."""
        return self._list_client_ports(service, self.running) - self._list_client_ports(service, self.targets)

    def _list_client_ports(self, service: str, definitions: Mapping[str, Definition]) -> set[int]:
        """Return the ports in others' addresses such as "web:3000", and those of a service whose network it shares."""
        pattern = re.compile(rf"(?<![\w.-]){re.escape(service)}:(\d{{2,5}})(?![\w.])")
        ports = set()
        for other, definition in definitions.items():
            # The application's own commands are restored.
            values = definition.values.get("environment") if other in self.state.containers else definition.values
            if other != service:
                ports |= set(map(int, pattern.findall(json.dumps(values))))
            variables = definition.values.get("environment", {}).values()
            if other not in self.state.containers and service in variables:  # as in HOST=web and PORT=3000
                numbers = [int(text) for text in variables if text and re.fullmatch(r"[0-9]{2,5}", text)]
                ports |= set(filter(is_likely_port, numbers))
            if other not in self.state.containers and self._shares_network(service, other):
                ports |= {port.target for port in get_ports(definition.values)}
        return ports

    def _shares_network(self, service: str, owner: str) -> bool:
        return self.state.config.services[service].get("network_mode") == f"service:{owner}"

    def iter_moved_ports(self, replaced: Collection[str]) -> Iterator[Hazard]:
        """Yield each unpublished port that differs from the target's."""
        services = sorted(self.targets.keys() & self.running.keys() & self.state.containers.keys() & set(replaced))
        # A change of these has its own risk. A worker only inherits them from the image that it shares.
        published = {
            port.target
            for service in services
            for definitions in (self.targets, self.running)
            for port in get_ports(definitions[service].values)
        }
        moves: dict[tuple[tuple[int, ...], ...], list[str]] = {}
        for service in services:
            before, after = (
                self._list_client_ports(service, definitions) for definitions in (self.targets, self.running)
            )
            if not (before - after and after - before):
                before, after = (
                    set(definitions[service].exposed_ports) - published for definitions in (self.targets, self.running)
                )
            if before - after and after - before:  # a port that was only added or removed harms no client
                moves.setdefault((tuple(sorted(before - after)), tuple(sorted(after - before))), []).append(service)
        for (earlier, present), names in moves.items():
            earlier_ports, present_ports = join_names(map(str, earlier)), join_names(map(str, present))
            yield Hazard(
                ("port", names, sorted([earlier, present])),
                f"The port of {join_names(names)} is {present_ports} now, but was {earlier_ports} in {self.version}. "
                f"A proxy or another service that connects to it is not changed. If one uses {present_ports}, its "
                f"requests fail until you point it at {earlier_ports}.",
            )

    def _iter_detached_stores(self, replaced: Collection[str]) -> Iterator[Hazard]:
        for store in sorted(self.state.data_stores.difference(replaced)):
            is_active = any(container.is_active for container in self.state.all_containers.get(store, ()))
            for owner in replaced:
                if is_active and self._shares_network(store, owner):
                    yield Hazard(
                        ("store", store),
                        f"The data store {store} shares the network of {owner} and is not recreated, so it will be "
                        f"unreachable until you run “docker compose up -d --no-deps --force-recreate {store}”.",
                    )

    def _is_reached(self, service: str) -> bool:
        return any(entry == service or self._shares_network(service, entry) for entry in self.state.entry_services)

    def _iter_missing_servers(self) -> Iterator[Hazard]:
        """Yield each idle service that the target ran, unless another one is known to receive the requests."""
        has_server = any(map(self._is_reached, self.state.containers))
        for service in sorted(self.state.idle_services.intersection(self.targets)):
            if not has_server or self._is_reached(service):
                yield Hazard(
                    ("idle", service),
                    f"{service} ran in {self.version}, but has no containers and is not started. If it serves "
                    f"requests, they fail until you run “docker compose up -d --no-deps {service}”.",
                )
