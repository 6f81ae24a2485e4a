"""Gives the target's images to the jobs that an `after_switch` command may start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.project import Project, ProjectConfig, Role
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.targets.base import JobRejectedError

REPLACING_PULL_POLICIES = ("always", "build")


@dataclass(frozen=True)
class JobImages:
    """`pins` overrides the jobs that the rollback's edits leave on another image, as a hold does."""

    pins: Mapping[str, Mapping[str, str]]
    profile_error: str = ""

    @classmethod
    def plan(cls, rollback: Rollback) -> JobImages:
        """Find the jobs that run the application's image, also in inactive profiles. Raises JobRejectedError."""
        try:
            return cls(_plan_pins(rollback, {"COMPOSE_PROFILES": "*"}))
        except JobRejectedError as error:  # an unused profile may be invalid, which must not prevent a rollback
            return cls(_plan_pins(rollback, {}), profile_error=str(error))

    def list_notes(self) -> Iterator[tuple[str, str]]:
        """Yield the plan's notes, each a level and a text."""
        if self.pins:
            text = (
                f"If the after_switch command starts {', '.join(self.pins)}, COMPOSE_FILE selects the target's image. "
                "Passing “-f” to Compose would override that."
            )
            yield "ok", text
        if self.profile_error:
            yield "warning", f"A job in an inactive profile may keep its current image. {self.profile_error}"


def _plan_pins(rollback: Rollback, variables: Mapping[str, str]) -> dict[str, dict[str, str]]:
    project = Project(rollback.project.settings, rollback.project.context)  # not limited to the running profiles
    edits = rollback.edits
    source = project.preview_config(edits.hold.text_without_hold, variables)
    targets = {
        service: image
        for service in sorted(source.services.keys() - rollback.images.keys())
        if rollback.project.roles.get(service, Role.JOB) is Role.JOB  # an inactive profile's services have no role
        and (image := _find_target_image(rollback, source, service))
    }
    if not targets:
        return {}
    planned = project.preview_config(edits.build_override_text(), {**variables, **edits.variables})
    image_ids = {**edits.local_images, **edits.tags}
    return {
        service: {"image": image.id, "pull_policy": "never"}
        for service, image in targets.items()
        if service in planned.services
        and (
            image_ids.get(ImageName.parse(planned.get_image(service)).key) not in image.ids
            or planned.services[service].get("pull_policy") in REPLACING_PULL_POLICIES
        )
    }


def _find_target_image(rollback: Rollback, source: ProjectConfig, job: str) -> Image | None:
    """Return the target's image of the service whose image name or build the job shares, or shared in a release."""
    name, build = ImageName.parse(source.get_image(job)), source.services[job].get("build")
    services = [service for service in rollback.images if service in source.services]
    matches = [service for service in services if ImageName.parse(source.get_image(service)) == name]
    matches += [service for service in services if build and source.services[service].get("build") == build]
    matches += [
        service
        for release in rollback.recent_releases
        for service in services
        if service in release.images and ImageName.parse(release.images[service].name).key == name.key
    ]
    return rollback.images[matches[0]] if matches else None
