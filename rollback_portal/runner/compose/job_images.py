"""Gives the target's images to the jobs that an `after_switch` command may start."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.shared_jobs import ALL_PROFILES

REPLACING_PULL_POLICIES = ("always", "build")


@dataclass(frozen=True)
class JobImages:
    """`pins` overrides the jobs that the rollback's edits leave on another image, or that its hold skips."""

    pins: Mapping[str, Mapping[str, object]]
    profile_error: str = ""

    @classmethod
    def plan(cls, rollback: Rollback) -> JobImages:
        """Find the jobs that run the application's image, also in inactive profiles. Raises JobRejectedError."""
        return cls(_plan_pins(rollback), rollback.shared_jobs.profile_error)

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


def _plan_pins(rollback: Rollback) -> dict[str, dict[str, object]]:
    jobs, edits = rollback.shared_jobs, rollback.edits
    if not jobs.services:
        return {}
    project = Project(rollback.project.settings, rollback.project.context)  # not limited to the running profiles
    profiles = {} if jobs.profile_error else ALL_PROFILES
    planned = project.preview_config(edits.build_override_text(), {**profiles, **edits.variables})
    image_ids = {**edits.local_images, **edits.tags}
    pins: dict[str, dict[str, object]] = {}
    for job in sorted(jobs.services.keys() & planned.services.keys()):
        image = rollback.images[jobs.services[job]]
        has_image = image_ids.get(ImageName.parse(planned.get_image(job)).key) in image.ids
        if not has_image or planned.services[job].get("pull_policy") in REPLACING_PULL_POLICIES:
            pins[job] = {"image": image.id, "pull_policy": "never"}
        if job in edits.skipped_jobs:  # the command may start it with `up`
            deploy = jobs.config.services[job].get("deploy") or {}
            scale = jobs.config.services[job].get("scale", deploy.get("replicas", 1))
            pins[job] = {**pins.get(job, {}), "scale": scale, "deploy": deploy}
    return pins
