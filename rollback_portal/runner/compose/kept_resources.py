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


@dataclass(frozen=True)
class Network:
    """A network that exists on the engine."""

    labels: Mapping[str, str]
    subnets: frozenset[str]

    @classmethod
    def parse(cls, details: Mapping[str, Any]) -> Network:
        """Parse an entry of `docker network inspect`."""
        pools = (details.get("IPAM") or {}).get("Config") or ()
        return cls(details.get("Labels") or {}, frozenset(pool.get("Subnet", "") for pool in pools))

    def differs_from(self, definition: Mapping[str, Any]) -> bool:
        """Return whether the network was created from another definition.

        Since 2.31, Compose labels a network with a hash of the JSON that `config` prints. If that ever changes, every
        network is kept, which does no harm. Compose never recreates a network without the label, so only a new subnet
        matters there: a container cannot start with a static address in it.
        """
        if config_hash := self.labels.get(f"{LABEL_PREFIX}config-hash"):
            text = json.dumps(definition, separators=(",", ":"), ensure_ascii=False)
            return config_hash != hashlib.sha256(text.encode()).hexdigest()
        pools = (definition.get("ipam") or {}).get("config") or ()
        return any(pool["subnet"] not in self.subnets for pool in pools if pool.get("subnet"))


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
        existing = {name: Network.parse(values) for name, values in project.inspect_resources("network", names).items()}
        used = {name: existing[name] for name in sorted(used_names & existing.keys())}
        for key, definition in definitions.items():
            name = definition["name"]
            earlier_names = [other for other, network in used.items() if _is_created_for(network, config, key)]
            if earlier_names and name not in used_names:
                self.networks[key] = earlier_names[0]
            elif not definition.get("external") and name in existing and existing[name].differs_from(definition):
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
        existing = project.inspect_resources("volume", [definitions[key]["name"] for key in mounted])
        self.volumes = {key: name for key, name in mounted.items() if definitions[key]["name"] not in existing}


def _is_created_for(network: Network, config: ProjectConfig, key: str) -> bool:
    labels = network.labels
    return (labels.get(f"{LABEL_PREFIX}project"), labels.get(f"{LABEL_PREFIX}network")) == (config.name, key)
