"""Finds the jobs that run the application's image, such as migrations."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.runner.compose.history import Release
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.project import Project, ProjectConfig, Role
from rollback_portal.runner.compose.roles import DATA_STORE_PORTS
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError

ALL_PROFILES = {"COMPOSE_PROFILES": "*"}


@dataclass(frozen=True)
class SharedJobs:
    """`services` has the application's service for each job, and `config` is the project without a hold."""

    config: ProjectConfig
    services: Mapping[str, str]
    profile_error: str = ""

    @classmethod
    def find(
        cls,
        project: Project,
        state: ProjectState,
        text_without_hold: str,
        images: Mapping[str, Image],
        releases: Sequence[Release],
    ) -> SharedJobs:
        """Find the jobs of the services in `images`, also in inactive profiles. Raises JobRejectedError."""
        project = Project(project.settings, project.context)  # not limited to the running profiles
        try:
            config, profile_error = project.preview_config(text_without_hold, ALL_PROFILES), ""
        except JobRejectedError as error:  # an unused profile may be invalid, which must not prevent a rollback
            config, profile_error = project.preview_config(text_without_hold, {}), str(error)
        candidates = [service for service in images if service in config.services]
        services = {
            job: service
            for job in sorted(config.services.keys() - images.keys())
            if _may_be_job(project, state, job) and (service := _find_service(config, job, candidates, releases))
        }
        return cls(config, services, profile_error)

    def is_started_by_up(self, state: ProjectState, job: str) -> bool:
        """Return whether `docker compose up` runs the job. One that is running may be a misclassified worker."""
        if job in self.config.one_off_services:
            return True
        classification = state.classifications.get(job)  # None in an inactive profile
        is_running = any(container.is_running for container in state.all_containers.get(job, ()))
        return classification is not None and (classification.has_evidence or not is_running)


def _may_be_job(project: Project, state: ProjectState, service: str) -> bool:
    classification = state.classifications.get(service)
    if classification is None:  # in an inactive profile
        return project.settings.roles.get(service, Role.JOB) is Role.JOB
    if classification.role is Role.OTHER and not classification.has_evidence:  # as a job that has never succeeded
        containers = state.all_containers.get(service, ())
        return not any(container.is_running or container.ports & DATA_STORE_PORTS for container in containers)
    return classification.role is Role.JOB


def _find_service(config: ProjectConfig, job: str, services: Sequence[str], releases: Sequence[Release]) -> str:
    """Return the service whose image name or build the job shares, or shared in a release, or ""."""
    name, build = ImageName.parse(config.get_image(job)), config.services[job].get("build")
    matches = [service for service in services if ImageName.parse(config.get_image(service)) == name]
    matches += [service for service in services if build and config.services[service].get("build") == build]
    matches += [
        service
        for release in releases
        for service in services
        if service in release.images and ImageName.parse(release.images[service].name).key == name.key
    ]
    return matches[0] if matches else ""
