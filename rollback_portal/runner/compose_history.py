"""The releases of a Compose project. Compose keeps no history, so the runner stores what it sees."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from rollback_portal.runner.compose_files import read_file, write_file
from rollback_portal.runner.compose_images import Image, ImageName, shorten_id
from rollback_portal.runner.compose_project import Project, describe_failure, has_succeeded
from rollback_portal.runner.targets import JobRejectedError

MAX_RELEASES, MAX_LOCAL_RELEASES = 50, 10
MAX_DEPLOYMENT_DURATION = timedelta(minutes=2)
# `docker image prune --all` leaves an image in use only its alphabetically last tag, which must be the team's.
KEEP_REGISTRY = "0.rollback-portal.invalid"


@dataclass(frozen=True)
class Release:
    """An image for each service. `has_served` is True once it was seen healthy, and False if a hold blocked it."""

    reference: str
    version: str
    created_at: str
    images: Mapping[str, Image]
    has_served: bool | None
    never_healthy: bool = False  # it was seen running, but only with problems

    @property
    def image_ids(self) -> dict[str, str]:
        """The image ID of each service."""
        return {service: image.id for service, image in self.images.items()}


def compute_reference(image_ids: Mapping[str, str]) -> str:
    """Return a reference that depends only on which service runs which image."""
    return f"release-{hashlib.sha256(json.dumps(sorted(image_ids.items())).encode()).hexdigest()[:12]}"


def get_main_image(images: Mapping[str, Image]) -> Image:
    """Return the image that names a release: the newest one that is not a reverse proxy."""
    return max(images.values(), key=lambda image: (not ImageName.parse(image.name).is_proxy, image.created_at))


class History:
    """The history file of one target. The caller holds the target's history lock from loading to saving.

    `aliases` maps the reference of the images that a rollback left running to that of its target. The two differ if
    services were added or removed in between.
    """

    def __init__(self, project: Project) -> None:
        self.project, self.path = project, project.context.state_directory / "history.json"
        self._saved_text = read_file(self.path)
        try:
            values = json.loads(self._saved_text or '{"releases": [], "aliases": {}}')
            self.aliases: dict[str, str] = values["aliases"]
            self.releases = {entry["reference"]: _parse_release(entry) for entry in values["releases"]}
        except (ValueError, KeyError, TypeError):
            raise JobRejectedError(f"{self.path} is damaged. Restore it, or delete it to start again.") from None

    def list_releases(self) -> list[Release]:
        """Return the releases, newest first."""
        return sorted(self.releases.values(), key=lambda release: release.created_at, reverse=True)

    def find(self, image_ids: Mapping[str, str]) -> Release | None:
        """Return the release that consists of these images."""
        reference = compute_reference(image_ids)
        return self.releases.get(self.aliases.get(reference, reference))

    def get(self, name: str) -> Release | None:
        """Return the release with this reference or version."""
        return next(
            (release for release in self.releases.values() if name in (release.reference, release.version)), None
        )

    def describe_images(self, names_by_id: Mapping[str, str]) -> dict[str, Image]:
        """Return images by ID. Known ones keep their first name, because a hold deploys them by digest."""
        known = {image.id: image for release in self.releases.values() for image in release.images.values()}
        unknown = {image_id: name for image_id, name in names_by_id.items() if image_id not in known}
        return known | self.project.describe_images(unknown)

    def add(self, images: Mapping[str, Image], created_at: str, has_served: bool | None) -> Release:
        """Add a release, with a version that no other release has.

        It replaces the latest release if that was only an intermediate state of the same deployment.
        """
        reference = compute_reference({service: image.id for service, image in images.items()})
        main_image = get_main_image(images)
        for latest in self.list_releases()[:1]:
            age = datetime.fromisoformat(created_at) - datetime.fromisoformat(latest.created_at)
            is_recent = has_served is not False and timedelta() < age < MAX_DEPLOYMENT_DURATION
            is_intermediate = latest.images.keys() == images.keys() and get_main_image(latest.images) == main_image
            if is_recent and is_intermediate:
                del self.releases[latest.reference]
        version = main_image.version or reference
        if any(release.version == version for release in self.releases.values()):
            version = f"{version}+{reference[-6:]}"
        return self.releases.setdefault(reference, Release(reference, version, created_at, images, has_served))

    def add_alias(self, image_ids: Mapping[str, str], reference: str) -> None:
        """Count these images as the given release from now on."""
        aliases = {**self.aliases, compute_reference(image_ids): reference}
        self.aliases = {alias: target for alias, target in aliases.items() if alias != target}

    def mark_served(self, release: Release) -> None:
        """Note that the release was seen healthy."""
        self.releases[release.reference] = replace(release, has_served=True, never_healthy=False)

    def mark_unhealthy(self, release: Release) -> None:
        """Note that the release was seen with a problem."""
        self.releases[release.reference] = replace(release, never_healthy=not release.has_served)

    def add_older_local_images(self, current: Release, local_images: Mapping[str, str]) -> None:
        """Add releases for older tags of the application's repositories, if it is clear which ones belong together."""
        names = {service: ImageName.parse(image.name) for service, image in current.images.items()}
        main_image = get_main_image(current.images)
        main_name = ImageName.parse(main_image.name)
        # Services that share the main image's version tag are released together.
        services = [
            service
            for service, name in names.items()
            if name == main_name or (name.tag == main_name.tag and name.has_version_tag)
        ]
        other_repositories = {name.repository for service, name in names.items() if service not in services}
        local_names = [name for name in map(ImageName.parse, local_images) if name.tag]
        if any(
            name.repository in other_repositories
            and not name.is_proxy
            and local_images[name.key] not in current.image_ids.values()
            for name in local_names
        ):
            return
        tags = [name.tag for name in local_names if name.repository == main_name.repository]
        candidates = [{service: f"{names[service].repository}:{tag}" for service in services} for tag in tags]
        candidates = [keys for keys in candidates if all(key in local_images for key in keys.values())]
        candidates = candidates[: MAX_LOCAL_RELEASES + 1]  # Docker lists the newest first
        images = self.describe_images({local_images[key]: key for keys in candidates for key in keys.values()})
        for keys in candidates:
            older = {service: images[local_images[key]] for service, key in keys.items()}
            created_at = get_main_image(older).created_at
            if created_at and created_at < main_image.created_at:
                self.add({**current.images, **older}, created_at, None)

    def protect_images(self, current: Release, count: int, local_images: Mapping[str, str]) -> None:
        """Tag the images of the latest releases, so that `docker image prune` keeps them, and untag the others."""
        target_name = re.sub(r"[^a-z0-9]+", "-", self.path.parent.name.lower()).strip("-")
        repository = f"{KEEP_REGISTRY}/{target_name}"
        releases = [current, *self.list_releases()[:count]] if count else []
        tags = {
            f"{repository}:{shorten_id(image_id)}": image_id
            for release in releases
            for image_id in release.image_ids.values()
        }
        commands: list[tuple[str, ...]] = [
            ("tag", image_id, tag)
            for tag, image_id in tags.items()
            if tag not in local_images and image_id in local_images
        ]
        commands += [("rmi", key) for key in local_images if key.startswith(f"{repository}:") and key not in tags]
        for command in commands:
            if not has_succeeded(result := self.project.run_docker(*command)):  # retried with the next status
                self.project.context.log(describe_failure(f"docker {command[0]}", result))

    def save(self, current_reference: str = "") -> None:
        """Write the latest releases and the current one, if anything has changed."""
        releases = [
            asdict(release)
            for position, release in enumerate(self.list_releases())
            if position < MAX_RELEASES or release.reference in (current_reference, *self.aliases.values())
        ]
        text = json.dumps({"releases": releases, "aliases": self.aliases}, indent=1)
        if text != self._saved_text:
            write_file(self.path, text)
            self._saved_text = text


def _parse_release(values: dict[str, Any]) -> Release:
    return Release(**{**values, "images": {service: Image(**image) for service, image in values["images"].items()}})
