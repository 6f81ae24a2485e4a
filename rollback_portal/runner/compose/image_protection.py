"""Tags recent releases' images, so that neither `docker image prune` nor the next build deletes them."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from rollback_portal.runner.compose.history import History
from rollback_portal.runner.compose.images import shorten_id
from rollback_portal.runner.compose.project import Project, describe_failure, has_succeeded

# `docker image prune --all` leaves an image in use only its alphabetically last tag, which must be the team's.
KEEP_REGISTRY = "0.rollback-portal.invalid"


def protect_images(history: History, running_ids: Collection[str], count: int, local_images: Mapping[str, str]) -> None:
    """Tag the running images, and those of the release that ran last and of the `count` latest ones.

    Our tags on any other images are removed. A `count` of 0 turns the protection off. `local_images` is keyed by name
    and by ID.
    """
    target_name = history.path.parent.name  # each of the runner's targets has its own state directory
    target_slug = re.sub(r"[^a-z0-9]+", "-", target_name.lower()).strip("-")
    repository = f"{KEEP_REGISTRY}/{target_slug}"  # a made-up registry, used only for these tags
    releases = [*history.list_by_last_run()[:1], *history.list_distinct_builds()[:count]]
    image_ids = [*running_ids, *(image.id for release in releases for image in release.images.values())]
    image_ids_by_tag = {f"{repository}:{shorten_id(image_id)}": image_id for image_id in image_ids} if count else {}
    for tag, image_id in image_ids_by_tag.items():
        if image_id in local_images and tag not in local_images:
            _try_docker(history.project, "tag", image_id, tag)
    for name in local_images:
        if name.startswith(f"{repository}:") and name not in image_ids_by_tag:
            _try_docker(history.project, "rmi", name)


def _try_docker(project: Project, subcommand: str, *arguments: str) -> None:
    """Run a Docker command and only log a failure, because the next status job repeats it."""
    result = project.run_docker(subcommand, *arguments)
    if not has_succeeded(result):
        project.context.log(describe_failure(f"docker {subcommand}", result))
