"""Keeps replaced containers on the networks and volumes that they use now, whatever has been edited since.

`up` would apply such an edit to them alone. It stops them to recreate a network, which fails while a database is still
attached, or it moves them to a network without that database, or to an empty volume.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from rollback_portal.runner.compose.containers import LABEL_PREFIX, STATIC_ADDRESS_KEYS, Container
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.text import join_names

Attachments = dict[str, Mapping[str, Any]]  # a service's `networks`
Labels = Mapping[str, str]


@dataclass
class KeptResources:
    """`networks` and `volumes` map keys of the Compose file to what exists, which `up` must treat as external."""

    networks: dict[str, str] = field(default_factory=dict)
    volumes: dict[str, str] = field(default_factory=dict)
    attachments: dict[str, Attachments] = field(default_factory=dict)  # by service, if they differ from the files'

    @classmethod
    def plan(
        cls, project: Project, state: ProjectState, config: ProjectConfig, replaced: Collection[str]
    ) -> KeptResources:
        """Compare `config`, the configuration after the switch, with what exists. Raises JobRejectedError."""
        resources = cls()
        if not replaced:
            return resources
        containers = {
            service: state.all_containers[service][0] for service in replaced if state.all_containers[service]
        }
        resources._find_edited_networks(project, state, config)
        for service in replaced:
            resources._keep_attachments(config, service, containers.get(service))
        resources._find_renamed_volumes(project, config, containers)
        return resources

    def list_notes(self) -> Iterator[tuple[str, str]]:
        """Yield a level and a text on what is kept."""
        names = [
            *(f"the network {name}" for name in sorted(set(self.networks.values()))),
            *(f"the volume {name}" for name in sorted(set(self.volumes.values()))),
        ]
        if names:
            text = f"The containers keep using {join_names(names)} as they do now, although the Compose file differs."
            yield "warning", f"{text} The next “docker compose up” applies the file."

    def _find_edited_networks(self, project: Project, state: ProjectState, config: ProjectConfig) -> None:
        """Check every network, because `up --no-deps` also recreates those that only a dependency uses."""
        definitions = config.resources.get("networks", {})
        containers = [container for containers in state.all_containers.values() for container in containers]
        used_names = {name for container in containers for name in container.aliases}
        names = sorted(used_names | {definition["name"] for definition in definitions.values()})
        labels = project.read_labels("network", names)
        for key, definition in definitions.items():
            name = definition["name"]
            earlier_names = [other for other in sorted(used_names) if _is_created_for(labels.get(other), config, key)]
            if earlier_names and name not in used_names:
                self.networks[key] = earlier_names[0]
            elif not definition.get("external") and _has_diverged(labels.get(name, {}), definition):
                self.networks[key] = name

    def _keep_attachments(self, config: ProjectConfig, service: str, container: Container | None) -> None:
        """Attach the service to all networks of its container, with the static addresses that it has there."""
        planned = {key: values or {} for key, values in (config.services[service].get("networks") or {}).items()}
        if not planned:  # it has a `network_mode`
            return
        addresses = container.static_addresses if container else {}
        aliases = container.aliases if container else {}
        names = {key: self.networks.get(key) or config.resources["networks"][key]["name"] for key in planned}
        attachments: Attachments = dict(planned)
        for key in planned.keys() & self.networks.keys():  # a new address may be outside the existing subnet
            settings = {name: value for name, value in planned[key].items() if name not in STATIC_ADDRESS_KEYS}
            attachments[key] = {**settings, **addresses.get(names[key], {})}
        for name in sorted(aliases.keys() - names.values()):
            key = f"rollback-portal-kept-{len(self.networks)}"
            self.networks[key] = name
            attachments[key] = {"aliases": sorted(set(aliases[name])), **addresses[name]}
        if attachments != planned:
            self.attachments[service] = attachments

    def _find_renamed_volumes(
        self, project: Project, config: ProjectConfig, containers: Mapping[str, Container]
    ) -> None:
        """Find the volumes that `up` would create in place of one that is mounted now.

        Other edits need nothing, because Compose recreates an existing volume only if a person confirms that.
        """
        definitions = config.resources.get("volumes", {})
        mounted = {
            mount["source"]: name
            for service, container in containers.items()
            for mount in config.services[service].get("volumes") or ()
            if mount["type"] == "volume" and mount.get("source") in definitions
            if (name := container.volume_names.get(mount["target"])) and name != definitions[mount["source"]]["name"]
        }
        existing = project.read_labels("volume", [definitions[key]["name"] for key in mounted])
        self.volumes = {key: name for key, name in mounted.items() if definitions[key]["name"] not in existing}


def _is_created_for(labels: Labels | None, config: ProjectConfig, key: str) -> bool:
    labels = labels or {}
    return (labels.get(f"{LABEL_PREFIX}project"), labels.get(f"{LABEL_PREFIX}network")) == (config.name, key)


def _has_diverged(labels: Labels, definition: Mapping[str, Any]) -> bool:
    """Return whether a network has the hash of another definition. Compose labels networks with it since 2.31.

    Compose hashes the JSON that `config` prints. If that ever changes, every network is kept, which does no harm.
    """
    text = json.dumps(definition, separators=(",", ":"), ensure_ascii=False)
    return labels.get(f"{LABEL_PREFIX}config-hash", "") not in ("", hashlib.sha256(text.encode()).hexdigest())
