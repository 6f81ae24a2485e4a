"""Classifies a Compose project's services from their definitions and containers, never from their names.

Where the evidence is ambiguous, a service gets a role that a rollback leaves alone. The configuration overrides it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from functools import cached_property
from typing import Any

from rollback_portal.runner.compose.containers import ALWAYS_RESTART_POLICIES, Container
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import ProjectConfig, ProjectSettings, Role

# Default ports of database, cache, queue and search protocols. An image that serves one exposes it.
DATA_STORE_PORTS = frozenset(
    (1433, 1521, 2181, 2379, 3306, 4222, 5432, 5672, 5984, 6333, 6379, 6432, 7687, 7700, 8108, 8983, 9042, 9092, 9200)
) | {11211, 26257, 27017}
HTTP_PORT, HTTPS_PORT = 80, 443
MAX_JOB_DURATION = timedelta(minutes=30)  # a container that has run for longer is taken to keep running
MIN_SHARED_VARIABLES = 3
HOST_PATTERN = re.compile(r"(?:^|//|@)([\w.-]+)(?=$|[:/])")
CORRECTION_ADVICE = (
    'To correct a role, set roles.SERVICE = "application", "data_store", "job" or "other" in the project\'s table in '
    "the runner's configuration, and restart the runner."
)


class Behaviour(StrEnum):
    """What a service's containers were seen to do. It is stored, because a stopped container no longer shows it."""

    STARTED = "started"
    FINISHED = "finished"
    KEEPS_RUNNING = "keeps_running"
    SERVES_DATA = "serves_data"


@dataclass(frozen=True)
class Classification:
    """A service's role. `reason` completes "<service> …". Without `has_evidence`, the role is only the safe default."""

    role: Role
    reason: str
    is_confirmed: bool = False
    has_evidence: bool = True

    def describe(self, service: str) -> str:
        return f"{service} ({self.role.label}: {self.reason})"


@dataclass(frozen=True)
class Service:
    """A service's definition, its containers, and what they were seen to do."""

    name: str
    definition: Mapping[str, Any]
    image: ImageName
    is_built: bool
    containers: Sequence[Container]
    behaviour: Behaviour | None

    @cached_property
    def ports(self) -> set[int]:
        """The container ports, including those that the image exposes."""
        targets = {port.get("target") for port in self._list_entries("ports")}
        exposed = {port for container in self.containers for port in container.ports}
        return exposed | {port for port in targets if isinstance(port, int)}

    @property
    def has_data_port(self) -> bool:
        was_serving_data = not self.containers and self.behaviour is Behaviour.SERVES_DATA
        return was_serving_data or bool(self.ports & DATA_STORE_PORTS)

    @property
    def is_running(self) -> bool:
        return any(container.is_running for container in self.containers)

    @property
    def has_health_check(self) -> bool:
        """Whether its definition has one. The image's does not count, because jobs inherit it."""
        health_check = self.definition.get("healthcheck") or {}
        return bool(health_check) and not health_check.get("disable") and health_check.get("test") != ["NONE"]

    @property
    def is_declared_daemon(self) -> bool:
        """Whether it is always restarted or publishes a port, which no job does."""
        condition = ((self.definition.get("deploy") or {}).get("restart_policy") or {}).get("condition")
        restarts_always = self.definition.get("restart") in ALWAYS_RESTART_POLICIES or condition == "any"
        return restarts_always or bool(self.definition.get("ports"))

    @cached_property
    def storage(self) -> set[str]:
        """The volumes and host paths that it can write to. An anonymous volume stands for itself."""
        mounts = [mount for mount in self._list_entries("volumes") if mount.get("type") in ("volume", "bind")]
        sources = {mount.get("source") or self.name for mount in mounts if not mount.get("read_only")}
        return sources | {self.name for container in self.containers if container.declares_volume}

    @property
    def may_declare_volume(self) -> bool:
        """Whether its image declares a volume, as that of a data store usually does, or has not been seen."""
        return not self.containers or any(container.declares_volume for container in self.containers)

    @property
    def is_plain_server(self) -> bool:
        """Whether it exposes a port, and its image declares no volume."""
        return bool(self.ports) and not any(container.declares_volume for container in self.containers)

    @property
    def controls_docker(self) -> bool:
        return any(str(mount.get("source")).endswith("/docker.sock") for mount in self._list_entries("volumes"))

    @property
    def has_configuration_file(self) -> bool:
        """Whether a program's directory in /etc is supplied from outside the image, as a stock proxy needs."""
        mounts = [*self._list_entries("volumes"), *self._list_entries("configs")]
        return any(re.match(r"/etc/[^/]+/", str(mount.get("target"))) for mount in mounts)

    def depends_on(self, other: Service) -> bool:
        return other.name in (self.definition.get("depends_on") or ())

    def uses(self, other: Service) -> bool:
        return self.depends_on(other) or other.name in self.hosts

    @cached_property
    def hosts(self) -> set[str]:
        """The words in its variables that may be another service's host name."""
        return {host for value in self.environment.values() for host in HOST_PATTERN.findall(str(value))} - {self.name}

    @property
    def environment(self) -> Mapping[str, Any]:
        return self.definition.get("environment") or {}

    @property
    def build_reason(self) -> str:
        """How a built service gets its image. Another service may be the one that builds it."""
        return "is built from the project" if "build" in self.definition else "uses an image that the project builds"

    def describe_relation(self, other: Service) -> str:
        """Return why both services seem to be released together, or ""."""
        namespace = self.image.repository.rpartition("/")[0]
        if self.image.repository == other.image.repository:
            return f"shares its image with {other.name}"
        if self.is_built and other.is_built:
            return self.build_reason
        if self.image.has_version_tag and self.image.tag == other.image.tag:
            return f"has the same version tag as {other.name}"
        if namespace and namespace == other.image.repository.rpartition("/")[0]:
            return f"has an image from the same namespace as {other.name}"
        if len(self.environment) >= MIN_SHARED_VARIABLES and self.environment == other.environment:
            return f"has the same variables as {other.name}"
        return ""

    def _list_entries(self, key: str) -> list[Mapping[str, Any]]:
        return [entry for entry in self.definition.get(key) or () if isinstance(entry, Mapping)]


class Classifier:
    """Finds the jobs, then the data stores, then the application's main services and those released with them."""

    def __init__(
        self,
        config: ProjectConfig,
        containers: Mapping[str, Sequence[Container]],
        behaviours: Mapping[str, Behaviour],
        settings: ProjectSettings,
        list_tag_variables: Callable[[str], set[str]],
    ) -> None:
        services = [
            Service(
                name=name,
                definition=definition,
                image=ImageName.parse(config.get_image(name)),
                is_built=config.is_built(name),
                containers=containers.get(name, ()),
                behaviour=behaviours.get(name),
            )
            for name, definition in sorted(config.services.items())
        ]
        self.services = [replace(service, behaviour=_observe(service, services)) for service in services]
        self.settings = settings
        self.list_tag_variables = list_tag_variables  # runs Compose, so it is the last resort
        self.confirmed_roles = {**dict.fromkeys(settings.services, Role.APPLICATION), **settings.roles}
        self.one_off_services = config.one_off_services
        self.jobs = {service.name: job for service in self.services if (job := self._classify_job(service))}
        self.daemons = [service for service in self.services if service.name not in self.jobs]
        self.proxies = {service.name for service in self.daemons if self._is_proxy(service)}

    def classify(self) -> dict[str, Classification]:
        """Return each service's classification."""
        known = {}
        for service in self.services:
            if role := self.confirmed_roles.get(service.name):
                known[service.name] = Classification(role, "is confirmed", is_confirmed=True)
            elif classification := self.jobs.get(service.name) or self._classify_data_store(service):
                known[service.name] = classification
        remaining = [service for service in self.services if service.name not in known]
        confirmed = [service for service in self.services if self.confirmed_roles.get(service.name) is Role.APPLICATION]
        main_services = confirmed + self._select_main_services(remaining, has_application=bool(confirmed))
        for service in remaining:
            known[service.name] = self._classify_daemon(service, main_services)
        return dict(sorted(known.items()))

    def _classify_job(self, service: Service) -> Classification | None:
        """Return the classification of a service that is a job or may be one."""
        if role := self.confirmed_roles.get(service.name):
            return Classification(role, "is confirmed") if role is Role.JOB else None
        if service.name in self.one_off_services:
            return Classification(Role.JOB, "is awaited until it completes, or has no replicas")
        if self._is_meant_to_keep_running(service):
            return None
        if service.behaviour is Behaviour.FINISHED:
            is_short = all(container.run_time <= MAX_JOB_DURATION for container in service.containers)
            return Classification(Role.JOB, "exits with code 0 and is not restarted", has_evidence=is_short)
        if service.behaviour is None:
            return Classification(Role.OTHER, "was never seen running, so it may be a job", has_evidence=False)
        policy = service.definition.get("restart")
        siblings = [other for other in self.services if other.image == service.image and other.is_declared_daemon]
        if policy and any(other.definition.get("restart") != policy for other in siblings):
            return Classification(Role.JOB, f"has “restart: {policy}”, unlike {siblings[0].name}", has_evidence=False)
        return None

    def _is_meant_to_keep_running(self, service: Service) -> bool:
        if service.is_declared_daemon or len(self.services) == 1:
            return True
        if service.behaviour in (Behaviour.KEEPS_RUNNING, Behaviour.SERVES_DATA):
            return True
        if service.has_data_port and any(other.uses(service) for other in self.services):
            return True
        # A job can inherit a health check through a YAML anchor, so it counts only until a container has ended.
        has_ended = bool(service.containers) and not service.is_running
        return service.has_health_check and not has_ended and service.behaviour is not Behaviour.FINISHED

    def _classify_data_store(self, service: Service) -> Classification | None:
        users = [other for other in self.daemons if other.uses(service)]
        if not service.containers and not service.behaviour and self._may_store_data(service) and users:
            return Classification(Role.OTHER, "was never started, and may be a data store", has_evidence=False)
        # A backup tool that is built on a database's image exposes its port too.
        # Compose implies a dependency on the service whose network it shares, which reaches it at localhost.
        owner = str(service.definition.get("network_mode")).removeprefix("service:")
        is_client = not users and any(name != owner for name in service.definition.get("depends_on") or ())
        if service.has_data_port and not is_client:
            return Classification(Role.DATA_STORE, "exposes the port of a database, cache or queue")
        if not self._may_store_data(service):
            return None
        # An API with a SQLite file is used by its frontend in the same way, but its image declares no volume.
        for user in users:
            is_own_backend = service.is_plain_server and service.describe_relation(user)
            if user.name not in self.proxies and not user.has_data_port and not is_own_backend:
                return Classification(Role.DATA_STORE, f"keeps data for {user.name}")
        return None

    def _may_store_data(self, service: Service) -> bool:
        """Return whether it has an image and storage of its own, and depends on no other long-running service."""
        others = [other for other in self.daemons if other is not service]
        if any(service.depends_on(other) or other.image == service.image for other in others):
            return False
        shared_storage = [other.storage for other in others if other.describe_relation(service)]
        return bool(service.storage.difference(*shared_storage))

    def _count_data_stores(self, service: Service) -> int:
        """Return how many data stores it uses."""
        # A proxy depends on an application with a volume too, but has no variable with its address.
        used = [other for other in self.daemons if service.uses(other)]
        return sum(
            other.has_data_port or (other.name in service.hosts and self._may_store_data(other)) for other in used
        )

    def _is_proxy(self, service: Service) -> bool:
        """Return whether it routes requests to other services, or manages their containers."""
        if service.controls_docker:
            return not service.is_built
        if not service.ports & {HTTP_PORT, HTTPS_PORT}:
            return False
        dependencies = [other for other in self.daemons if service.depends_on(other)]
        upstreams = [other for other in dependencies if not other.has_data_port and not self._may_store_data(other)]
        if self._count_data_stores(service):
            return any(map(self._count_data_stores, upstreams))
        return bool(upstreams) or HTTPS_PORT in service.ports or service.has_configuration_file

    def _select_main_services(self, services: Sequence[Service], *, has_application: bool) -> list[Service]:
        """Return the services that are built here, and the pulled ones with the most signs of being the application."""
        services = [service for service in services if not (service.has_data_port and service.storage)]
        ranks = {service.name: self._rank(service) for service in services}
        built = [service for service in services if service.is_built and service.name not in self.proxies]
        if has_application:
            return built
        return built + [service for service in services if ranks[service.name] == max(ranks.values())]

    def _rank(self, service: Service) -> tuple[int, ...]:
        return (
            service.name not in self.proxies,
            service.is_built or not self._may_store_data(service) or any(map(service.uses, self.daemons)),
            self._count_data_stores(service),
            sum(other.image == service.image for other in self.services),
            len(service.environment),
            service.is_built or "/" in service.image.repository,  # unlike Docker's official images
        )

    def _classify_daemon(self, service: Service, main_services: Sequence[Service]) -> Classification:
        if self.settings.services:
            return Classification(Role.OTHER, "is not listed in “services”")
        if service in main_services:
            reason = service.build_reason if service.is_built else "looks like a main service"
            return Classification(Role.APPLICATION, reason)
        relation = next(filter(None, map(service.describe_relation, main_services)), "")
        is_replica = service.has_data_port and service.storage
        is_isolated = not any(service.uses(other) or other.uses(service) for other in self.daemons)
        is_unnamed_store = is_isolated and self._may_store_data(service) and not service.is_plain_server
        if relation and not is_replica and not is_unnamed_store:
            return Classification(Role.APPLICATION, relation)
        variable_relation = self._describe_tag_variable(service, main_services)
        if variable_relation and not is_replica and not (is_unnamed_store and service.may_declare_volume):
            return Classification(Role.APPLICATION, variable_relation)
        if relation := relation or variable_relation:
            return Classification(Role.OTHER, f"{relation}, but may be a data store", has_evidence=False)
        if service.name in self.proxies:
            return Classification(Role.OTHER, "routes requests or manages containers")
        return Classification(Role.OTHER, "has an image that is released separately")

    def _describe_tag_variable(self, service: Service, main_services: Sequence[Service]) -> str:
        """Return which variable selects the version of both this service and a main service, or ""."""
        for other in main_services:
            if names := self.list_tag_variables(service.name) & self.list_tag_variables(other.name):
                return f"takes its tag from {min(names)}, as {other.name} does"
        return ""


def _observe(service: Service, services: Sequence[Service]) -> Behaviour | None:
    """Return the service's stored behaviour, updated from its containers."""
    running = [container for container in service.containers if container.is_running]
    is_in_use = service.is_declared_daemon or any(other.uses(service) for other in services)
    if running and is_in_use and service.ports & DATA_STORE_PORTS:
        return Behaviour.SERVES_DATA
    for container in running:
        if container.run_time > MAX_JOB_DURATION or (service.has_health_check and not container.problem):
            return Behaviour.KEEPS_RUNNING
    if service.behaviour in (Behaviour.KEEPS_RUNNING, Behaviour.SERVES_DATA):
        return service.behaviour
    if service.containers and all(container.has_completed for container in service.containers):
        # `docker compose stop` ends in code 0 too, but a job finishes while the application keeps running.
        is_application_running = any(
            other.describe_relation(service) or not other.ports & {HTTP_PORT, HTTPS_PORT, *DATA_STORE_PORTS}
            for other in services
            if other.is_running
        )
        if is_application_running or service.behaviour is None:
            return Behaviour.FINISHED
    return service.behaviour or (Behaviour.STARTED if running else None)
