"""Keeps track of the IDs and digests by which this server knows the images of the recorded releases."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

from rollback_portal.runner.compose.engine_api import EngineApiError
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.image_origin import ImageOrigins
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.project import describe_failure, has_succeeded
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError


def locate_images(history: History, state: ProjectState, local_images: Mapping[str, str]) -> None:
    """Give each recorded image the ID under which the server has it now, and that ID's digests.

    Other code can then compare `Image.id` with a container's. `local_images` maps names and IDs to IDs.
    """
    if names_by_id := _find_candidates(history, local_images):
        images_by_id = history.describe_images(names_by_id)
        history.recognise([images_by_id[image_id] for image_id in names_by_id])
    digests_by_id: dict[str, list[str]] = {}
    for name, image_id in local_images.items():
        if "@" in name:
            digests_by_id.setdefault(image_id, []).append(name)
    origins = ImageOrigins(history.project)

    def locate(service: str, image: Image) -> Image:
        service_ids = state.get_image_ids(service) if service in state.containers else ()
        image = replace(image, id=_choose_id(image, service_ids, state.running_image_ids, local_images))
        if not image.digest:
            return image
        repository, _, _ = image.digest.partition("@")
        image = image.with_digests(
            [name for name in digests_by_id.get(image.id, ()) if name.startswith(f"{repository}@")]
        )
        if image.is_local_only is None:
            with suppress(EngineApiError):  # the next job asks again
                image = replace(image, is_local_only=origins.is_local_only(image, state.config, local_images))
        return image

    history.update_images(locate)


def pull_missing_images(history: History, state: ProjectState, release: Release) -> dict[str, str]:
    """Pull and locate the release's missing images, and return all local image IDs by name. Raises JobRejectedError."""
    project = history.project
    local_images = project.list_local_images()
    for service in sorted(release.images.keys() & state.containers.keys()):
        image = history.releases[release.reference].images[service]
        if image.id in local_images:
            continue
        if not image.pullable_digests:
            raise JobRejectedError(f"{describe_lost_image(image)} Select another target.")
        problem = f"The image {image.label} of {service} is no longer on the server"
        platform = state.config.services[service].get("platform")
        options = [f"--platform={platform}"] if platform else []
        for digest in image.pullable_digests:
            result = project.run_docker("pull", *options, digest, capture=False)
            if has_succeeded(result):
                break
        else:
            raise JobRejectedError(f"{problem}. {describe_failure('docker pull', result)}")
        local_images = project.list_local_images()
        locate_images(history, state, local_images)
        if history.releases[release.reference].images[service].id not in local_images:
            raise JobRejectedError(
                f"{problem}, and pulling its digest gave another image. If it is for another platform, set the "
                "service's “platform” as it was. Otherwise, select another target."
            )
    return local_images


def describe_lost_image(image: Image) -> str:
    return f"The image {image.label} is no longer on the server, and it did not come from a registry."


def _find_candidates(history: History, local_images: Mapping[str, str]) -> dict[str, str]:
    """Return the names, by ID, of the local images that have a recorded image's name or digest, but a new ID.

    That includes images that no container runs: Compose keeps the containers after an unchanged rebuild, and
    `docker image prune --all` then deletes the ID that they were created from.
    """
    names_by_id = {}
    for release in history.releases.values():
        for image in release.images.values():
            digests = () if image.id in local_images else image.digests
            for name in (ImageName.parse(image.name).key, *digests):
                if name in local_images and local_images[name] not in image.ids:
                    names_by_id[local_images[name]] = name
    return names_by_id


def _choose_id(
    image: Image, service_ids: Collection[str], running_ids: Collection[str], local_images: Mapping[str, str]
) -> str:
    """Prefer an ID that runs, and then the one that was used last, which a hold may name."""
    local_ids = [image_id for image_id in (image.id, *reversed(image.ids)) if image_id in local_images]
    return max(local_ids, key=lambda image_id: (image_id in service_ids, image_id in running_ids), default=image.id)
