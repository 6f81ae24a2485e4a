"""What a Compose project runs now."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from rollback_portal.runner.compose_images import ImageName, is_data_store, shorten_id
from rollback_portal.runner.compose_project import Container, Project, ProjectConfig


@dataclass(frozen=True)
class ProjectState:
    """The configuration, and the containers of the services that make up a release.

    With `config_without_hold`, services that share an image name there must also run the same image.
    """

    config: ProjectConfig
    containers: Mapping[str, list[Container]]
    data_stores: Mapping[str, list[Container]]
    config_without_hold: ProjectConfig | None = None

    @classmethod
    def read(cls, project: Project) -> ProjectState:
        """Read the state. Raises JobRejectedError."""
        config = project.read_config()
        containers = project.list_containers(config)
        data_stores = {
            name: containers[name] for name in config.services if is_data_store(name, config.get_image(name))
        }
        return cls(config, {service: containers[service] for service in project.select_services(config)}, data_stores)

    @property
    def image_ids(self) -> dict[str, str]:
        """Each service's image ID. Empty if a service has no container, or its containers run different images."""
        all_have_containers = all(self.containers.values())
        if self._list_mixed_services() or not all_have_containers:
            return {}
        return {service: containers[0].image_id for service, containers in self.containers.items()}

    @property
    def problem(self) -> str:
        """Why the project is not healthy, or an empty string."""
        problems = []
        for service, containers in self.containers.items():
            if not containers:
                problems.append(f"Service {service} has no container.")
            for container in containers:
                if container.problem:
                    problems.append(f"Service {service} {container.problem}.")
        if mixed := self._list_mixed_services():
            problems.append(f"The containers of {', '.join(mixed)} run different images.")
        unique_problems = dict.fromkeys(problems)
        return " ".join(unique_problems)

    def serialise_processes(self) -> list[dict[str, object]]:
        """Describe the containers that have restarted or are crashing, for the portal."""
        return [
            {
                "name": f"{service}-{container.number}",
                "restarts": container.restarts,
                "is_crashing": container.is_crashing,
            }
            for service, containers in self.containers.items()
            for container in containers
            if container.restarts or container.is_crashing
        ]

    def serialise_dependencies(self) -> list[dict[str, str]]:
        """Describe the data stores for the portal. `problem` is empty for one that is running and not unhealthy."""
        dependencies = []
        for service, containers in self.data_stores.items():
            problems = [container.problem for container in containers] or ["has no container"]
            dependencies.append({"name": service, "problem": next(filter(None, problems), "")})
        return dependencies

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
        return " ".join(f"Service {name} uses {self.describe_service(name, labels)}." for name in self.containers)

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
            running_ids.update(self.get_image_ids(service))
        return [service for service, name in name_by_service.items() if len(running_ids_by_name[name]) > 1]
