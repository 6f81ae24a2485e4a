"""The releases of a Compose project. Compose keeps no history, so the runner stores what it sees."""

from __future__ import annotations

import hashlib
import json
import re
import secrets
from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from rollback_portal.runner.compose.configuration import MAX_DEPLOYMENT_DURATION, ConfigurationStore
from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.definitions import DefinitionStore
from rollback_portal.runner.compose.files import read_file, write_file
from rollback_portal.runner.compose.image_origin import ImageOrigins
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.literal_names import LiteralNames
from rollback_portal.runner.compose.project import Project, Role
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.stored_json import parse_stored

MAX_RELEASES, MAX_LOCAL_RELEASES = 50, 10
IMAGE_REFERENCE_PATTERN = re.compile(r"(?!-)[\w.:/@\[\]-]*", re.ASCII)


@dataclass(frozen=True)
class Release:
    """An image for each service, and a configuration.

    `has_served` is True once it was seen healthy, and False if a hold blocked it.
    """

    reference: str
    version: str
    created_at: str
    images: Mapping[str, Image]
    has_served: bool | None
    never_healthy: bool = False  # it was seen running, but only with problems
    configuration: str = ""  # the ID of its snapshot, if it has one
    live_at: str = ""  # when it last became the running release

    @property
    def image_ids(self) -> dict[str, str]:
        """The image ID of each service."""
        return {service: image.id for service, image in self.images.items()}

    def consists_of(self, image_ids: Mapping[str, str]) -> bool:
        """Return whether these are the release's services and images, under any of their IDs."""
        return image_ids.keys() == self.images.keys() and all(
            image_ids[service] in image.ids for service, image in self.images.items()
        )

    @property
    def main_image(self) -> Image:
        """The image that the release is named after."""
        return max(self.images.values(), key=lambda image: (self.version.startswith(image.version), image.created_at))


class Switch(NamedTuple):
    """A rollback whose result has not been recorded yet."""

    reference: str
    restores_configuration: bool


def compute_reference(image_ids: Mapping[str, str]) -> str:
    """Return a reference that depends only on which service runs which image."""
    canonical_json = json.dumps(sorted(image_ids.items()))
    digest = hashlib.sha256(canonical_json.encode()).hexdigest()
    return f"release-{digest[:12]}"


class History:
    """The history file of one target. The caller holds the target's history lock from loading to saving.

    `aliases` maps the reference of the images that a rollback left running to that of its target. The two differ if
    services were added or removed in between.
    """

    def __init__(self, project: Project) -> None:
        self.project = project
        self.path = project.context.state_directory / "history.json"
        with suspend_file_access():
            self._saved_text = read_file(self.path)
        try:
            values = json.loads(self._saved_text or '{"releases": [], "aliases": {}}')
            # A rollback may leave images running that differ from its target's. This maps them to the target release.
            self.aliases: dict[str, str] = values["aliases"]
            self.releases = {entry["reference"]: _parse_release(entry) for entry in values["releases"]}
            self.switch = Switch(*values["switch"]) if values.get("switch") else None
            known_names = set(values.get("literal_names", ()))
        except (ValueError, KeyError, TypeError):
            raise JobRejectedError(f"{self.path} is damaged. Restore it, or delete it to start again.") from None
        self.configurations = ConfigurationStore(project)
        self.definitions = DefinitionStore(project)
        self.literal_names = LiteralNames(project, known_names | self.configurations.list_assigned_names())
        self._excluded_images: dict[str, dict[str, Image]] = {}
        for release in list(self.releases.values()):
            self._exclude_other_roles(release)

    def _exclude_other_roles(self, release: Release) -> None:
        """Hide the services that are idle, or no longer the application. They are saved, in case that changes."""
        roles = {service: self.project.roles.get(service, Role.APPLICATION) for service in release.images}
        images = {
            service: image
            for service, image in release.images.items()
            if roles[service] is Role.APPLICATION and service not in self.project.idle_services
        }
        if images and images != release.images:
            self._excluded_images[release.reference] = {
                service: image for service, image in release.images.items() if service not in images
            }
            never_healthy = release.never_healthy and Role.JOB not in roles.values()  # its exit counted as a fault
            self.releases[release.reference] = replace(release, images=images, never_healthy=never_healthy)

    def get_idle_images(self, release: Release) -> dict[str, Image]:
        """Return the release's images for the services that are scaled to zero."""
        images = self._excluded_images.get(release.reference, {})
        return {service: image for service, image in images.items() if service in self.project.idle_services}

    def _infer_idle_images(self, release: Release, state: ProjectState) -> None:
        """Give a release the images that idle services would start with, so that scaling up is not a new release."""
        for service in state.idle_services - self._excluded_images.get(release.reference, {}).keys():
            siblings = [name for name in state.config.list_services_sharing_image(service) if name in release.images]
            name = state.config.get_image(service)
            if siblings:
                self._excluded_images.setdefault(release.reference, {})[service] = release.images[siblings[0]]
            elif image_id := self.project.list_local_images().get(ImageName.parse(name).key):
                image = self.describe_images({image_id: name})[image_id]
                self._excluded_images.setdefault(release.reference, {})[service] = image

    def choose_main_image(self, images: Mapping[str, Image], ignoring: Release | None = None) -> Image:
        """Return the image to name a release after: the newest with a new version tag, or else the newest.

        A proxy's image is the last resort. The version of the release `ignoring` counts as new.
        """
        versions = {release.version for release in self.releases.values() if release is not ignoring}

        def rank(service: str) -> tuple[bool, bool, str]:
            image = images[service]
            has_new_version = ImageName.parse(image.name).has_version_tag and image.version not in versions
            return service not in self.project.proxies, has_new_version, image.created_at

        return images[max(images, key=rank)]

    def list_releases(self) -> list[Release]:
        """Return the releases, newest first."""
        return sorted(self.releases.values(), key=lambda release: release.created_at, reverse=True)

    def list_by_last_run(self) -> list[Release]:
        """Return the releases, starting with the one that ran last."""
        return sorted(self.list_releases(), key=lambda release: release.live_at, reverse=True)

    def list_matches(self, image_ids: Mapping[str, str]) -> list[Release]:
        """Return the releases that consist of these images, one per configuration, starting with the last to run."""
        alias_target = self.releases.get(self.aliases.get(compute_reference(image_ids), ""))
        image_sets = [image_ids, alias_target.image_ids] if alias_target else [image_ids]
        return [release for release in self.list_by_last_run() if any(map(release.consists_of, image_sets))]

    def find(self, image_ids: Mapping[str, str]) -> Release | None:
        """Return the release that ran last with these images."""
        return next(iter(self.list_matches(image_ids)), None)

    def get(self, name: str) -> Release | None:
        """Return the release with this reference or version."""
        for release in self.list_by_last_run():
            if name in (release.reference, release.version):
                return release
        return None

    def get_images_by_id(self) -> dict[str, Image]:
        """Return the images of all releases. An image that several releases share comes from the oldest."""
        return {image.id: image for release in self.list_releases() for image in release.images.values()}

    def describe_images(self, names_by_id: Mapping[str, str]) -> dict[str, Image]:
        """Return the history's images and the requested ones by ID, asking Docker only about new ones.

        An image in the history keeps its original name, because a rollback may have deployed it by digest.
        """
        images = [image for release in self.releases.values() for image in release.images.values()]
        recorded_images = {image_id: replace(image, id=image_id) for image in images for image_id in image.ids}
        recorded_images |= {image.id: image for image in images}
        new_names_by_id = {image_id: name for image_id, name in names_by_id.items() if image_id not in recorded_images}
        new_images = self.project.describe_images(new_names_by_id).values()
        origins = ImageOrigins(self.project)
        return recorded_images | {image.id: origins.prefer_pulled_digest(image) for image in new_images}

    def describe_container_images(self, container_by_service: Mapping[str, Container]) -> dict[str, Image]:
        """Return the image of each service's container."""
        names_by_id = {container.image_id: container.image_name for container in container_by_service.values()}
        images_by_id = self.describe_images(names_by_id)
        images = {}
        for service, container in container_by_service.items():
            image = images_by_id[container.image_id]
            # One image can have several tags, as after a cached build, so prefer the one that this container uses.
            if ImageName.parse(container.image_name).tag:
                image = replace(image, name=container.image_name)
            images[service] = image
        return images

    def record(self, state: ProjectState) -> Release | None:
        """Return the running release, adding it if it is new, or None halfway through a change of configuration.

        Each service must have containers, all with the same image.
        """
        configuration = self.configurations.observe(state, is_finished=self.switch is not None)
        if not configuration:
            return None
        container_by_service = {service: containers[0] for service, containers in state.containers.items()}
        images = self.describe_container_images(container_by_service)
        self.recognise(images.values())
        matches = self.list_matches(state.image_ids)
        release = self._select(matches, configuration)
        if release is None:
            created_at = max(container.created_at for replicas in state.containers.values() for container in replicas)
            if matches:
                if matches[0].consists_of(state.image_ids):
                    # Keep their digests, so that the portal sees a change of configuration even after a rebuild.
                    images = {name: replace(matches[0].images[name], name=images[name].name) for name in images}
                release = Release(_generate_reference(), matches[0].version, created_at, images, has_served=None)
            else:
                release = self.add(images, created_at, has_served=None)  # unknown until it is seen healthy
        if not release.live_at or release != self.list_by_last_run()[0]:
            release = replace(release, live_at=datetime.now(UTC).isoformat())
        self.releases[release.reference] = replace(release, configuration=configuration)
        self._infer_idle_images(release, state)
        self.switch = None
        return self.releases[release.reference]

    def _select(self, matches: list[Release], configuration: str) -> Release | None:
        """Return which of the releases with the running images is the running one, if any."""
        snapshots = self.configurations.snapshots
        candidates = [
            release
            for release in matches
            # Without a snapshot, as after an upgrade of the runner, assume that the configuration is unchanged.
            if (release.configuration in snapshots or release is matches[0])
            and not self.configurations.compare(release.configuration, configuration)
        ]
        target = self.releases.get(self.switch.reference) if self.switch else None
        if target in candidates:
            return target
        if not self.switch or self.switch.restores_configuration or target is None or target not in matches:
            return next(iter(candidates), None)
        # Only the images were rolled back, so the target now has today's configuration. Keep its own one restorable.
        is_only_copy = sum(release.configuration == target.configuration for release in matches) == 1
        if target.configuration in snapshots and is_only_copy:
            created_at = datetime.fromisoformat(target.created_at) - timedelta(seconds=1)
            copy = replace(target, reference=_generate_reference(), created_at=created_at.isoformat())
            self.releases[copy.reference] = copy
            if target.reference in self.definitions.releases:
                self.definitions.releases[copy.reference] = self.definitions.releases[target.reference]
        return target

    def add(self, images: Mapping[str, Image], created_at: str, has_served: bool | None) -> Release:
        """Add and return a release with a unique version, or return the existing release with the same images.

        `has_served` is True if it was seen healthy, None if not yet, and False if it was blocked from deploying.
        """
        reference = compute_reference({service: image.id for service, image in images.items()})
        was_blocked = has_served is False
        if not was_blocked:
            # A poll in the middle of this deployment may have recorded a mix of old and new images as a release.
            self._drop_intermediate_release(images, created_at)
        if reference in self.releases:
            return self.releases[reference]

        version = self.choose_main_image(images).version or reference
        if any(release.version == version for release in self.releases.values()):
            unique_suffix = reference[-6:]
            version = f"{version}+{unique_suffix}"
        self.releases[reference] = Release(reference, version, created_at, images, has_served)
        return self.releases[reference]

    def recognise(self, observed_images: Collection[Image]) -> None:
        """Add the IDs of the observed images to the recorded ones that are the same, as after an unchanged rebuild."""

        def add_ids(_service: str, image: Image) -> Image:
            for observed in observed_images:
                if image.is_same_as(observed):
                    image = image.with_id(observed.id)
            return image

        self.update_images(add_ids)

    def update_images(self, update: Callable[[str, Image], Image]) -> None:
        """Replace every recorded image, including the hidden ones, with `update(service, image)`."""
        for reference, release in self.releases.items():
            images = {service: update(service, image) for service, image in release.images.items()}
            self.releases[reference] = replace(release, images=images)
        for reference, images in self._excluded_images.items():
            self._excluded_images[reference] = {service: update(service, image) for service, image in images.items()}

    def _drop_intermediate_release(self, images: Mapping[str, Image], created_at: str) -> None:
        """Delete the latest release if it was recorded halfway through the deployment of `images`.

        Services are replaced one by one, so a recent release with the same main image is taken to be such a snapshot.
        """
        if not self.releases:
            return
        latest = self.list_releases()[0]
        age = datetime.fromisoformat(created_at) - datetime.fromisoformat(latest.created_at)
        is_recent = timedelta(0) < age < MAX_DEPLOYMENT_DURATION
        main_image = self.choose_main_image(images, ignoring=latest)
        has_same_main_image = main_image.id in latest.main_image.ids and main_image.name == latest.main_image.name
        is_same_deployment = has_same_main_image and latest.images.keys() <= images.keys()
        is_configuration_change = len(self.list_matches(latest.image_ids)) > 1
        if is_recent and is_same_deployment and not is_configuration_change:
            del self.releases[latest.reference]

    def add_alias(self, image_ids: Mapping[str, str], reference: str) -> None:
        """Count these images as the given release from now on."""
        alias = compute_reference(image_ids)
        self.aliases[alias] = reference
        if self.releases[reference].consists_of(image_ids):
            del self.aliases[alias]

    def mark_served(self, release: Release) -> None:
        """Note that the release was seen healthy."""
        self.releases[release.reference] = replace(release, has_served=True, never_healthy=False)

    def mark_unhealthy(self, release: Release) -> None:
        """Note that the release was seen with a problem."""
        self.releases[release.reference] = replace(release, never_healthy=not release.has_served)

    def add_older_local_images(self, current: Release, local_images: Mapping[str, str]) -> None:
        """Backfill the history from older images on the server, such as web:1.1 and worker:1.1 while 1.2 is running.

        `local_images` maps the names of the server's images to their IDs.
        """
        main_name = ImageName.parse(current.main_image.name)
        # Services that share the main image or its version tag are released together.
        repository_by_service = {}
        other_repositories = set()  # of services that are versioned independently
        for service, image in current.images.items():
            name = ImageName.parse(image.name)
            shares_version = name.tag == main_name.tag and name.has_version_tag
            if name == main_name or shares_version:
                repository_by_service[service] = name.repository
            elif service not in self.project.proxies:
                other_repositories.add(name.repository)
        if _has_other_versions(other_repositories, current, local_images):
            return  # it is unknown which version of the other services belongs to an older release

        # A running image with a tag such as `app:worker` is another variant, not an older release.
        running_names = [ImageName.parse(image.name) for image in current.images.values()]
        variants = {name.key for name in running_names if not name.has_version_tag}
        candidates = _list_local_candidates(main_name.repository, repository_by_service, local_images)
        candidates = [candidate for candidate in candidates if variants.isdisjoint(candidate.values())]
        # Without tags, nothing shows which service an image belonged to, or which images were released together.
        is_ambiguous = any(
            ImageName.parse(image.name).repository == main_name.repository
            for service, image in current.images.items()
            if service not in repository_by_service
        ) or any(_list_untagged_images(repository, current, local_images) for repository in other_repositories)
        if not is_ambiguous and set(repository_by_service.values()) == {main_name.repository}:
            digests = _list_untagged_images(main_name.repository, current, local_images)
            candidates += [dict.fromkeys(repository_by_service, digest) for digest in digests[:MAX_LOCAL_RELEASES]]
        self._add_older_candidates(current, candidates, local_images)

    def _add_older_candidates(
        self, current: Release, candidates: list[dict[str, str]], local_images: Mapping[str, str]
    ) -> None:
        """Add the `candidates` that were built before `current` to the history, as rollback targets.

        Each candidate maps services to image names, and `local_images` maps those names to IDs.
        """
        names_by_id = {}
        for candidate in candidates:
            for name in candidate.values():
                names_by_id[local_images[name]] = name
        images_by_id = self.describe_images(names_by_id)

        current_created_at = current.main_image.created_at
        for candidate in candidates:
            images = {service: images_by_id[local_images[name]] for service, name in candidate.items()}
            created_at = self.choose_main_image(images).created_at
            if created_at and created_at < current_created_at:
                release_images = {**current.images, **images}  # other services keep their current image
                self.add(release_images, created_at, has_served=None)  # unknown whether it ever ran

    def list_distinct_builds(self) -> list[Release]:
        """Return the newest release of each set of images, newest first."""
        releases: dict[str, Release] = {}
        for release in self.list_releases():
            releases.setdefault(compute_reference(release.image_ids), release)
        return list(releases.values())

    def save(self, current_reference: str = "") -> None:
        """Write the latest releases and the current one, if anything has changed."""
        # The current release and rollback targets that an alias points to are saved however old they are.
        references_in_use = {current_reference, *self.aliases.values()}
        # Changes of configuration do not push out older images.
        references_in_use.update(release.reference for release in self.list_distinct_builds()[:MAX_RELEASES])
        releases = [
            asdict(replace(release, images={**self._excluded_images.get(release.reference, {}), **release.images}))
            for position, release in enumerate(self.list_releases())
            if position < MAX_RELEASES or release.reference in references_in_use
        ]
        self.configurations.save({release["configuration"] for release in releases})
        self.definitions.save({release["reference"] for release in releases})
        # The files may no longer have a name by the time that its release is a rollback target.
        names = self.configurations.list_variable_names() | self.definitions.list_entry_names()
        literal_names = sorted(name for name in names if name in self.literal_names)
        values = {"releases": releases, "aliases": self.aliases, "switch": self.switch, "literal_names": literal_names}
        text = json.dumps(values, indent=1)
        if text != self._saved_text:
            with suspend_file_access():
                write_file(self.path, text)
            self._saved_text = text


def _generate_reference() -> str:
    return f"release-{secrets.token_hex(6)}"


def _parse_release(values: dict[str, Any]) -> Release:
    images = {service: _parse_image(image) for service, image in values["images"].items()}
    return parse_stored(Release, values, images=images)


def _parse_image(values: dict[str, Any]) -> Image:
    image = parse_stored(Image, values)
    image = replace(image, known_ids=tuple(image.known_ids), known_digests=tuple(image.known_digests))
    # Any job can edit the history, and a rollback passes these values to Docker and writes them to the project.
    references = (image.id, image.name, image.digest, *image.known_ids, *image.known_digests)
    if not all(map(IMAGE_REFERENCE_PATTERN.fullmatch, references)):
        raise ValueError("invalid image reference")
    return image


def _has_other_versions(repositories: set[str], current: Release, local_images: Mapping[str, str]) -> bool:
    """Return whether the server has a tagged image from these repositories that the `current` release does not use.

    `local_images` maps image names to IDs.
    """
    for name in map(ImageName.parse, local_images):
        if not name.tag:
            continue
        if name.repository in repositories and local_images[name.key] not in current.image_ids.values():
            return True
    return False


def _list_untagged_images(repository: str, current: Release, local_images: Mapping[str, str]) -> list[str]:
    """Return a digest for each unused image that was pulled from the repository by digest, or whose tag has moved."""
    names = [name for name in map(ImageName.parse, local_images) if repository and name.repository == repository]
    excluded_ids = {*current.image_ids.values(), *(local_images[name.key] for name in names if name.tag)}
    digests_by_id = {local_images[name.key]: name.key for name in names}
    return [digest for image_id, digest in digests_by_id.items() if image_id not in excluded_ids]


def _list_local_candidates(
    main_repository: str, repository_by_service: Mapping[str, str], local_images: Mapping[str, str]
) -> list[dict[str, str]]:
    """Return possible releases, one for each local tag that the main repository and every service's repository have.

    For example, the tag 1.2 gives `{"web": "web:1.2", "worker": "worker:1.2"}`.
    """
    candidates = []
    for name in map(ImageName.parse, local_images):
        if not name.tag or name.repository != main_repository:
            continue
        candidate = {service: f"{repository}:{name.tag}" for service, repository in repository_by_service.items()}
        if all(image_name in local_images for image_name in candidate.values()):
            candidates.append(candidate)
    # Docker lists the newest first. The extra candidate allows for the current release.
    return candidates[: MAX_LOCAL_RELEASES + 1]
