"""Works out which profiles the team deploys with, because Docker keeps no trace of `--profile`."""

from __future__ import annotations

from collections.abc import Collection

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.targets.base import JobRejectedError

ALL_PROFILES = ("*",)


def read_deployed_services(project: Project) -> tuple[ProjectConfig, dict[str, list[Container]]]:
    """Return the configuration and the containers, and set the project's profiles. Raises JobRejectedError.

    It includes the services that the team started with `--profile` or by name, and that nobody has stopped.
    """
    project.profiles, project.selected_services = (), ()
    try:
        config = project.read_config()
        active = set(config.services)
    except JobRejectedError:  # as when a service depends on one in an inactive profile
        if (complete_config := _try_profiles(project, ALL_PROFILES)) is None:
            raise
        config = complete_config
        active = {name for name, service in config.services.items() if not service.get("profiles")}
        active |= {name for service in active for name in config.services[service].get("depends_on") or ()}
    containers = project.list_containers(config)
    started = {
        service
        for service in containers.keys() - active
        if any(container.is_running or container.is_crashing for container in containers[service])
    }
    if not started and not project.profiles:
        return config, containers

    project.selected_services = started | active
    # Another profile may need a file that this server lacks.
    deployed_config = _try_profiles(project, ALL_PROFILES) or _try_profiles(project, _list_used_profiles(project))
    if deployed_config is None:
        project.selected_services = ()
        return config, containers
    return deployed_config, {name: items for name, items in containers.items() if items or name in active}


def _try_profiles(project: Project, profiles: Collection[str]) -> ProjectConfig | None:
    """Set the project's profiles and return its configuration, unless Compose rejects them."""
    project.profiles = sorted(profiles)
    try:
        return project.read_config()
    except JobRejectedError:
        project.profiles = ()
        return None


def _list_used_profiles(project: Project) -> set[str]:
    """Return a profile of each selected service and of its dependencies, or none if Compose cannot print them."""
    try:
        services = project.preview_config(Hold.read(project).text, {}, "--no-interpolate").services
    except JobRejectedError:
        return set()
    names = services.keys() & project.selected_services
    for _ in services:  # enough passes for the longest chain
        names |= {other for name in names for other in services[name].get("depends_on") or () if other in services}
    return {profile for name in names for profile in (services[name].get("profiles") or ())[:1]}
