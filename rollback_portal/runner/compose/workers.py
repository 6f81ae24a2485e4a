"""Finds the application's services that run in the background, which no request to the public URL reaches."""

from __future__ import annotations

import json
import re
from collections.abc import Collection

from rollback_portal.runner.compose.state import ProjectState

ROUTING_LABEL_PREFIXES = ("traefik.http.", "traefik.tcp.", "caddy")
ROUTING_VARIABLE = "VIRTUAL_HOST"  # of nginx-proxy


def list_workers(state: ProjectState, proxies: Collection[str]) -> list[str]:
    """Return the application's long-running services that receive no requests. Their names play no part."""
    containers = {
        service: containers[0]
        for service, containers in state.containers.items()
        if containers and service not in state.data_stores and service not in proxies
    }
    workers = set(state.idle_services)
    for service, container in containers.items():
        others = [other for name, other in containers.items() if name != service]
        # A worker inherits the port that its image exposes for the web server.
        inherits_ports = any(
            other.image_id == container.image_id and other.deployed_settings != container.deployed_settings
            for other in others
        )
        # An application's only service is its web server, even if the proxy is outside the project.
        if others and (inherits_ports or not container.ports) and not _receives_requests(state, service, proxies):
            workers.add(service)
    return sorted(workers)


def _receives_requests(state: ProjectState, service: str, proxies: Collection[str]) -> bool:
    definitions = state.config.services
    definition = definitions[service]
    if definition.get("ports") or definition.get("expose") or ROUTING_VARIABLE in (definition.get("environment") or ()):
        return True
    if any(label.startswith(ROUTING_LABEL_PREFIXES) for label in definition.get("labels") or ()):
        return True
    address = re.compile(rf"//{re.escape(service)}(?![\w.-])|(?<![\w.-]){re.escape(service)}:\d{{2,5}}\b")
    for name, other in definitions.items():
        if name == service:
            continue
        # A frontend depends on its API, but a web server can also depend on a worker with the same image.
        is_frontend = name in state.containers and other.get("ports") and not _shares_image(state, name, service)
        if (name in proxies or is_frontend) and service in (other.get("depends_on") or ()):
            return True
        if address.search(json.dumps(other.get("environment"))):
            return True
    return False


def _shares_image(state: ProjectState, first: str, second: str) -> bool:
    return bool(state.get_image_ids(first) & state.get_image_ids(second))
