"""What a Compose project runs now."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.files import read_file, write_file
from rollback_portal.runner.compose.images import ImageName, shorten_id
from rollback_portal.runner.compose.profiles import read_deployed_services
from rollback_portal.runner.compose.project import Project, ProjectConfig, Role
from rollback_portal.runner.compose.roles import (
    CORRECTION_ADVICE,
    DATA_STORE_PORTS,
    Behaviour,
    Classification,
    Classifier,
)
from rollback_portal.runner.compose.variables import VariableFinder
from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.targets.base import JobRejectedError

BEHAVIOUR_FILE = "behaviour.json"
ROLE_HEADINGS = {
    Role.APPLICATION: "Application services, which a rollback changes",
    Role.DATA_STORE: "Data stores, which a rollback does not change or restart",
    Role.JOB: "Jobs, which a rollback does not run",
    Role.OTHER: "Other services, which keep their image",
}
UNSELECTED_HEADING = (
    "Left alone, because they are no longer in the Compose files, are stopped in an inactive profile, or were started "
    "with “docker compose run”"
)
CONFIRMATION_ADVICE = f"To confirm them, run the runner's “install” command again. {CORRECTION_ADVICE}"


@dataclass(frozen=True)
class ProjectState:
    """The configuration, each service's role, and the project's containers.

    With `config_without_hold`, services that share an image name there must also run the same image.
    """

    config: ProjectConfig
    all_containers: Mapping[str, list[Container]]
    classifications: Mapping[str, Classification]
    config_without_hold: ProjectConfig | None = None
    idle_services: frozenset[str] = frozenset()  # the application's services that are scaled to zero

    @classmethod
    def read(cls, project: Project) -> ProjectState:
        """Read the state, and give the project its services' roles. Raises JobRejectedError."""
        project.roles = {}
        config, containers = read_deployed_services(project)
        unknown = [name for name in project.settings.services if name not in config.services]
        if unknown:
            raise JobRejectedError(f"“services” lists {', '.join(unknown)}, which the Compose file does not define.")

        team_config = config
        hold = Hold.read(project)
        if hold.services:  # a hold hides the image names and builds that the classification relies on
            unpinned_services = project.preview_config(hold.text_without_hold, variables={}).services
            team_config = replace(config, services={**config.services, **unpinned_services})
        classifier = _build_classifier(VariableFinder(project, hold.text_without_hold, team_config), containers)
        classifications = classifier.classify()
        project.roles = {service: classification.role for service, classification in classifications.items()}
        project.proxies = classifier.proxies
        jobs = frozenset(service for service, role in project.roles.items() if role is Role.JOB)
        state = cls(replace(config, jobs=jobs), containers, classifications)
        project.idle_services = idle_services = state._find_idle_services()
        return replace(state, idle_services=idle_services)

    def _find_idle_services(self) -> frozenset[str]:
        return self.select_idle_services({name for name, containers in self.containers.items() if not containers})

    def select_idle_services(self, missing: Collection[str]) -> frozenset[str]:
        """Return those of the application's services that count as scaled to zero if they have no container.

        Docker keeps no trace of `--scale worker=0`. A service that receives requests is taken to be missing instead,
        as are all unless the rest of the application has started.
        """
        others = {
            name: containers for name, containers in self.containers.items() if name not in missing and containers
        }
        if not any(container.has_started for containers in others.values() for container in containers):
            return frozenset()
        definitions = self.config.services
        # A proxy such as Traefik finds its upstream by these keys, if the rest of the application lacks them.
        routing_keys = [key for key in ("expose", "labels") if not any(definitions[name].get(key) for name in others)]
        candidates = set(missing) - self.entry_services
        return frozenset(name for name in candidates if not any(definitions[name].get(key) for key in routing_keys))

    def refresh(self, project: Project) -> ProjectState:
        """Read the state again, keeping the roles. Raises JobRejectedError."""
        config = project.read_config()
        return replace(self, config=config, all_containers=project.list_containers(config), config_without_hold=None)

    @property
    def containers(self) -> dict[str, list[Container]]:
        """The containers of the application's services, which make up a release. Idle services are left out."""
        services = [service for service in self.list_services(Role.APPLICATION) if service not in self.idle_services]
        return {service: self.all_containers.get(service, []) for service in services}

    @property
    def entry_services(self) -> set[str]:
        """The services that publish a port, or that a proxy with a published port depends on."""
        published = {name for name, service in self.config.services.items() if service.get("ports")}
        proxies = published.intersection(self.list_services(Role.OTHER))
        return published | {name for proxy in proxies for name in self.config.services[proxy].get("depends_on") or ()}

    def count_replicas(self, service: str) -> int:
        """Return how many containers a service has. A failed `up` can leave two with one number."""
        return len({container.number for container in self.all_containers.get(service, ())})

    def count_future_replicas(self, service: str) -> int:
        """Return how many containers a service has after a rollback. If they are missing, the files decide."""
        if service in self.containers and not self.containers[service]:
            definition = self.config.services[service]
            return int(definition.get("scale", (definition.get("deploy") or {}).get("replicas", 1)))
        return self.count_replicas(service)

    @property
    def data_stores(self) -> set[str]:
        """The data stores, including one that the configuration counts as the application."""
        return set(self.list_services(Role.DATA_STORE)) | {
            service
            for service, containers in self.containers.items()
            if any(container.ports & DATA_STORE_PORTS for container in containers)
        }

    def list_services(self, role: Role) -> list[str]:
        return [service for service, classification in self.classifications.items() if classification.role is role]

    @property
    def image_ids(self) -> dict[str, str]:
        """Each service's image ID. Empty if a service has no container, or its containers run different images."""
        all_have_containers = all(self.containers.values())
        if self._list_mixed_services() or not all_have_containers:
            return {}
        return {service: containers[0].image_id for service, containers in self.containers.items()}

    @property
    def running_image_ids(self) -> set[str]:
        """The images of all of the application's containers, including stopped ones."""
        return {container.image_id for containers in self.containers.values() for container in containers}

    @property
    def problem(self) -> str:
        """Why the project is not healthy, or an empty string."""
        if not self.containers:
            return f"No service is classified as the application. {CORRECTION_ADVICE}"
        problems = []
        for service, containers in self.containers.items():
            if not containers:
                problems.append(f"Service {service} has no container.")
            for container in containers:
                if container.problem:
                    problems.append(f"Service {service} {container.problem}.")
                if container.has_completed and not self.classifications[service].is_confirmed:
                    problems.append(f'If it is a job, set roles.{service} = "job" in the runner\'s configuration.')
        if mixed := self._list_mixed_services():
            problems.append(f"The containers of {', '.join(mixed)} run different images.")
        unique_problems = dict.fromkeys(problems)
        return " ".join(unique_problems)

    @property
    def is_starting(self) -> bool:
        """Whether `problem` is only that some containers' first health checks are not due yet."""
        unready = [item for containers in self.containers.values() for item in containers if item.problem]
        return bool(self.image_ids and unready) and all(container.is_awaiting_health_check for container in unready)

    def serialise_processes(self) -> list[dict[str, object]]:
        """Describe the containers that have restarted or are crashing, for the portal.

        That includes a service with one of the release's images, as long as it is unclear whether it is a job.
        """
        return [
            {
                "name": f"{service}-{container.number}",
                "restarts": container.restarts,
                "is_crashing": container.is_crashing,
            }
            for service, classification in self.classifications.items()
            for container in self.all_containers[service]
            if container.restarts or container.is_crashing
            if classification.role is Role.APPLICATION
            or (not classification.has_evidence and container.image_id in self.image_ids.values())
        ]

    def serialise_dependencies(self) -> list[dict[str, str]]:
        """Describe the data stores for the portal. `problem` is empty for one that is running and not unhealthy."""
        dependencies = []
        for service in self.list_services(Role.DATA_STORE):
            problems = [container.problem for container in self.all_containers[service]] or ["has no container"]
            dependencies.append({"name": service, "problem": next(filter(None, problems), "")})
        return dependencies

    def list_role_notes(self, *, omitted_roles: Collection[Role] = ()) -> list[tuple[str, str]]:
        """Return a level and a text on the roles of the services, on other containers, and on unconfirmed roles."""
        notes = []
        for role in Role:
            if (services := self.list_services(role)) and role not in omitted_roles:
                notes.append(("ok", f"{ROLE_HEADINGS[role]}: {', '.join(services)}."))
        if unselected := sorted(name.lstrip("/") for name in self.all_containers if name not in self.classifications):
            notes.append(("warning", f"{UNSELECTED_HEADING}: {', '.join(unselected)}."))
        unconfirmed = [
            classification.describe(service)
            for service, classification in self.classifications.items()
            if not classification.is_confirmed
        ]
        if unconfirmed:
            notes.append(("warning", f"Unconfirmed roles: {', '.join(unconfirmed)}. {CONFIRMATION_ADVICE}"))
        return notes

    def get_image_ids(self, service: str) -> set[str]:
        """Return the images of a service's containers."""
        return {container.image_id for container in self.containers[service]}

    def describe_service(self, service: str, labels: Mapping[str, str]) -> str:
        """Return the images of a service's containers, with the given label for each known image ID."""
        names = {
            labels.get(container.image_id) or f"{container.image_name} ({shorten_id(container.image_id)})"
            for container in self.containers[service]
        }
        return " and ".join(sorted(names)) or "no image"

    def describe(self, labels: Mapping[str, str]) -> str:
        """Return a sentence about each service's image."""
        sentences = [f"Service {name} uses {self.describe_service(name, labels)}." for name in self.containers]
        return " ".join([*sentences, *(f"Service {name} is scaled to zero." for name in sorted(self.idle_services))])

    def _list_mixed_services(self) -> list[str]:
        """Return the services that are only partly updated.

        All containers configured with the same image name should run the same image, even across services.
        """
        # A rollback's image pins (its "hold") can hide that services share a name, so prefer the unpinned names.
        config = self.config_without_hold or self.config
        name_by_service = {service: ImageName.parse(config.get_image(service)) for service in self.containers}
        running_ids_by_name: dict[ImageName, set[str]] = {}
        for service, name in name_by_service.items():
            running_ids = running_ids_by_name.setdefault(name, set())
            # After an unchanged rebuild, only the containers that Compose had to replace have the new ID.
            running_ids.update(
                container.manifest_digest or container.image_id for container in self.containers[service]
            )
        return [service for service, name in name_by_service.items() if len(running_ids_by_name[name]) > 1]


@suspend_file_access()
def _build_classifier(finder: VariableFinder, containers: Mapping[str, list[Container]]) -> Classifier:
    """Return a classifier that knows the containers' earlier behaviour, and store the current one."""
    path = finder.project.context.state_directory / BEHAVIOUR_FILE
    try:
        stored = {service: Behaviour(value) for service, value in json.loads(read_file(path) or "{}").items()}
    except (ValueError, AttributeError):
        stored = {}
    classifier = Classifier(finder.config, containers, stored, finder.project.settings, finder.list_tag_variables)
    behaviours = {service.name: service.behaviour for service in classifier.services if service.behaviour}
    if behaviours != stored:
        with suppress(OSError):  # the access check reports a state directory that is not writable
            write_file(path, json.dumps(behaviours))
    return classifier
