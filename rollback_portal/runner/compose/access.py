"""Tests the access that a Compose rollback needs, by planning one to a hypothetical earlier release.

The plan is the real one, so it needs exactly the files that a rollback would edit, and no earlier release has to exist.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping

from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.files import is_writable, require_writable
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.podman import PodmanCliError
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.access import AccessKind, AccessProblem, get_directory_problem, get_user_name
from rollback_portal.runner.targets.base import JobRejectedError

EARLIER_VERSION = "0.0.0-check"


def list_problems(project: Project) -> list[AccessProblem]:
    """Return the first problem that would stop a rollback. Pulls no image and changes no file."""
    if message := get_directory_problem(project.settings.directory):
        return [AccessProblem(AccessKind.PROJECT, message)]
    try:
        local_images = project.list_local_images()
    except PodmanCliError as error:
        return [AccessProblem(AccessKind.DOCKER, str(error))]
    except JobRejectedError as error:
        return [
            AccessProblem(AccessKind.DOCKER, f"The runner cannot use Docker. {error} {_get_engine_advice(project)}")
        ]
    try:
        _dry_run_rollback(project, local_images)
    except PodmanCliError as error:
        return [AccessProblem(AccessKind.DOCKER, str(error))]
    except JobRejectedError as error:
        return [AccessProblem(AccessKind.PROJECT, str(error))]
    return []


def _get_engine_advice(project: Project) -> str:
    if "DOCKER_HOST" in project.settings.variables:
        return (
            f"Check that the engine at DOCKER_HOST is running, and that the user {get_user_name()} may connect to it."
        )
    return (
        f"Check that Docker is running, add the user {get_user_name()} to the docker group, and restart the runner. "
        "For rootless Docker or Podman, put the engine's socket in “set.DOCKER_HOST” in the project's table instead."
    )


def _dry_run_rollback(project: Project, local_images: Mapping[str, str]) -> None:
    """Test the runner's access by planning a rollback to a made-up release. Raises JobRejectedError if that fails."""
    state = ProjectState.read(project)
    history = History(project)
    container_by_service = {service: containers[0] for service, containers in state.containers.items() if containers}
    if not container_by_service:
        # Without containers, no plan can be made. Require only that the env file or the override file is writable.
        if not is_writable(project.env_path):
            override_path = Hold.read(project).path
            require_writable({override_path: ""})  # checks access without writing
        return

    images = history.describe_container_images(container_by_service)
    services = _select_application(state, images, history.choose_main_image(images))
    earlier_images = {service: _build_earlier_image(images[service]) for service in services}
    release = Release(
        reference=EARLIER_VERSION,
        version="an earlier release",
        created_at="",
        images=images | earlier_images,
        has_served=None,
    )
    # Pretend that the made-up images are on the server, so that nothing is pulled.
    available_images = {**_index_image_ids(earlier_images.values()), **local_images}
    Rollback(project, state, history, release, local_images=available_images)  # the constructor runs all the checks


def _index_image_ids(images: Iterable[Image]) -> dict[str, str]:
    """Map every reference to an image (its ID, repo digest and normalised name) to its ID."""
    ids_by_reference = {}
    for image in images:
        for reference in (image.id, image.digest, ImageName.parse(image.name).key):
            if reference:
                ids_by_reference[reference] = image.id
    return ids_by_reference


def _select_application(state: ProjectState, images: Mapping[str, Image], main_image: Image) -> list[str]:
    """Return the services that change with each release, unlike a proxy or another third-party image."""
    main_name = ImageName.parse(main_image.name)
    services = []
    for service, image in images.items():
        uses_main_image = image.id == main_image.id
        is_built_here = "build" in state.config.services[service]
        shares_version = main_name.has_version_tag and ImageName.parse(image.name).tag == main_name.tag
        if uses_main_image or is_built_here or shares_version:
            services.append(service)
    return services


def _build_earlier_image(image: Image) -> Image:
    """Invent an earlier version of the image, for a dry run of a rollback. Its name has the same form."""
    name = ImageName.parse(image.name)
    fake_digest = "sha256:" + hashlib.sha256(image.id.encode()).hexdigest()
    if name.repository and name.digest:  # app@sha256:…
        tag = f":{name.tag}" if name.tag else ""
        earlier_name = f"{name.repository}{tag}@{fake_digest}"
    elif name.has_version_tag:  # app:1.2
        earlier_name = f"{name.repository}:{EARLIER_VERSION}"
    else:  # app:latest, which every version shares
        earlier_name = image.name

    # `Image.digest` is Docker's repo digest (app@sha256:…), which only images from a registry have.
    is_from_registry = name.repository and image.digest
    repo_digest = f"{name.repository}@{fake_digest}" if is_from_registry else ""
    return Image(id=fake_digest, name=earlier_name, digest=repo_digest)
