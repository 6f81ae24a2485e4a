"""Reads an app's releases and machines. A release is an image, because a rollback restores nothing else."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from rollback_portal.adapters.fly import client
from rollback_portal.adapters.fly.machines import PREVIOUS_RELEASE_KEY, Machine, format_machines
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.images import ContainerImage, ImageCheck, ImagePresence, Manifest
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.image_names import ImageReference
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.hosting import HostState
from rollback_portal.sdk.timestamps import parse_timestamp

RELEASES_QUERY = """
query Releases($app: String!) {
  app(name: $app) {
    releasesUnprocessed(first: 50) {
      nodes { id version status description imageRef createdAt image { digest } }
      pageInfo { hasNextPage }
    }
  }
}
"""
IMAGE_QUERY = "query Image($app: String!, $image: String!) { app(name: $app) { image(ref: $image) { digest } } }"
UNKNOWN_IMAGE = "unknown image"
FlyRelease = Mapping[str, Any]  # a node of RELEASES_QUERY


@dataclass(frozen=True)
class Image:
    """An image, with the Fly.io releases that deployed it, oldest first. Setting a secret adds such a release."""

    name: str
    digest: str
    releases: list[FlyRelease]
    machine_digests: set[str] = field(default_factory=set)  # these may differ for a multi-platform image

    @property
    def reference(self) -> str:
        """The ID of the first release, or the image itself if a machine got it without one."""
        return str(self.releases[0]["id"]) if self.releases else (self.digest or self.name or UNKNOWN_IMAGE)

    @property
    def pinned_name(self) -> str:
        """The name with the digest if it is known, so that a tag that has moved has no effect."""
        return f"{self.name}@{self.digest}" if self.digest else self.name

    def matches(self, name: str, digest: str) -> bool:
        """Compare by digest if both are known, and otherwise by name."""
        if digest and self.digest:
            return digest == self.digest or digest in self.machine_digests
        return name.partition("@")[0] == self.name


@dataclass(frozen=True)
class App:
    """The machines that `fly deploy` manages. `images` is by release reference, and `references` by machine ID."""

    machines: Sequence[Machine]
    images: Mapping[str, Image]
    references: Mapping[str, str]
    unmanaged: Sequence[Machine]

    def has_image(self, machine: Machine, image: Image) -> bool:
        """Return whether a machine, which may have been read again since, has the image."""
        return _find_machine_image(list(self.images.values()), machine) is image

    def list_origins(self, target: str) -> list[str]:
        """Return the releases that the machines ran before the portal began to move them to `target`."""
        origins = set()
        for machine in self.machines:
            reference = self.references[machine.id]
            if reference == target:  # already moved; its metadata records the release that it ran before
                reference = machine.metadata.get(PREVIOUS_RELEASE_KEY, target)
            origins.add(reference)
        return sorted(origins)


def read_state(access: ConnectionConfig) -> HostState[App]:
    """Read the app's releases, one per image, and which of them its machines run. Makes two requests."""
    payloads = client.API.read_json(access, client.build_machines_path(access), "The machines")
    all_machines = [Machine(payload) for payload in payloads]
    machines = [machine for machine in all_machines if machine.is_deployed]  # those that `fly deploy` manages
    unmanaged = [machine for machine in all_machines if machine.is_started and not machine.is_deployed]
    app = client.run_query(access, RELEASES_QUERY, {"app": client.get_app_name(access)}, "app", "The releases").data
    history = app["releasesUnprocessed"]

    images = _group_releases_by_image(history["nodes"])
    release_by_machine_id = _match_machines(images, machines)
    images_by_reference = {image.reference: image for image in images}
    releases = []
    for image in reversed(images):
        image_machines = [machine for machine in machines if release_by_machine_id[machine.id] == image.reference]
        releases.append(_build_release(image, image_machines))

    resource = App(machines, images_by_reference, release_by_machine_id, unmanaged)
    return _build_state(resource, releases, has_all_releases=not history["pageInfo"]["hasNextPage"])


def _match_machines(images: list[Image], machines: Sequence[Machine]) -> dict[str, str]:
    """Return the release reference by machine ID. Adds the machines' digests, and any unknown image, to `images`."""
    # A machine may report a platform-specific digest. Collect those first, as they can identify other machines' images.
    for machine in machines:
        image = _find_machine_image(images, machine)
        if image:
            image.machine_digests.add(machine.digest)
    references = {}
    for machine in machines:
        image = _find_machine_image(images, machine) or _find_or_add_image(images, machine.image, machine.digest)
        references[machine.id] = image.reference
    return references


def _find_machine_image(images: Sequence[Image], machine: Machine) -> Image | None:
    """Identify a machine's image by the digest that it runs, the digest in its config, or else its release ID."""
    configured_digest = machine.pinned_digest or machine.digest
    for digest in (machine.digest, configured_digest):
        for image in reversed(images):
            if image.matches(machine.image, digest):
                return image

    # A manual update leaves a stale release ID, so trust the ID only if a version tag identifies a single image.
    same_name = [image for image in images if image.name == machine.image_name and image.releases]
    if len(same_name) != 1 or not _is_versioned(_get_tag(machine.image_name)):
        return None
    candidate = same_name[0]
    was_updated_by_portal = PREVIOUS_RELEASE_KEY in machine.metadata
    is_manually_pinned = bool(machine.pinned_digest) and not was_updated_by_portal
    release_ids = [release["id"] for release in candidate.releases]
    if is_manually_pinned or machine.metadata.get("fly_release_id") not in release_ids:
        return None
    return candidate


def _build_state(app: App, releases: Sequence[HostedDeployment], *, has_all_releases: bool) -> HostState[App]:
    """Derive the traffic split and the rollout's progress from the app's machines."""
    machines = app.machines
    release_by_machine_id = app.references
    # A release's traffic share is its share of the machines. Stopped ones count, because a request can start them.
    machine_counts = Counter(release_by_machine_id.values())
    shares = {reference: 100 * count / len(machines) for reference, count in machine_counts.items()}
    has_single_release = len(shares) == 1
    is_launching = any(machine.is_launching for machine in machines)
    # When every machine has the new release but none is up yet, that release must not be reported as serving.
    is_awaiting_first_start = (
        has_single_release and is_launching and not any(machine.is_started for machine in machines)
    )

    # Only problems on recently changed machines are attributed to a rollout.
    changed_machines = [machine for machine in machines if machine.is_recently_changed]
    is_rolling_out = is_launching or any(machine.is_started and not machine.is_healthy for machine in changed_machines)
    failed_machines = [machine for machine in changed_machines if machine.has_failed]
    return HostState(
        releases=tuple(releases),
        serving={} if is_awaiting_first_start else shares,
        desired=next(iter(shares)) if has_single_release else "",  # the release that should get all traffic
        resource=app,
        is_rolling_out=is_rolling_out,
        failures={release_by_machine_id[machine.id]: f"Machine {machine} is down." for machine in failed_machines},
        problem=_describe_problems(machines),
        is_complete=has_all_releases,
        processes=tuple(machine.process for machine in machines if not machine.config.get("schedule")),
        has_workers=_has_workers(machines),
        health_path=_find_health_path(machines),
    )


def _find_health_path(machines: Sequence[Machine]) -> str:
    """Return the path of an HTTP check of a machine that receives requests."""
    for config in (machine.config for machine in machines if machine.config.get("services")):
        checks = [check for service in config["services"] for check in service.get("checks") or ()]
        for check in (*checks, *(config.get("checks") or {}).values()):
            if check.get("type") == "http" and check.get("path"):
                return str(check["path"])
    return ""


def _has_workers(machines: Sequence[Machine]) -> bool | None:
    """Return whether some machines have no service. If none has one, requests may arrive over the private network."""
    configs = [machine.config for machine in machines if machine.is_reachable and not machine.config.get("schedule")]
    has_services = [bool(config.get("services")) for config in configs]
    return not all(has_services) if any(has_services) else None


def _group_releases_by_image(releases: Sequence[FlyRelease]) -> list[Image]:
    """Return the images of these Fly.io releases, oldest first, each with the releases that deployed it."""
    images: list[Image] = []
    for release in sorted(releases, key=lambda node: node["version"]):
        if name := release["imageRef"]:
            _, _, pinned_digest = name.partition("@")
            digest = dig(release, "image", "digest") or pinned_digest
            image = _find_or_add_image(images, name, digest)
            image.releases.append(release)
    return images


@dataclass(frozen=True)
class FlyRegistryClient:
    """A `RegistryClient` that asks Fly.io whether it can pull an image for the app."""

    access: ConnectionConfig

    def check_image(self, image: ImageReference, known_manifest: Manifest | None = None) -> ImageCheck:
        """Look up the image. Raises ProviderError."""
        return ImageCheck(ImagePresence.PRESENT if is_in_registry(self.access, image.name) else ImagePresence.MISSING)


def is_in_registry(access: ConnectionConfig, image_name: str) -> bool:
    """Return whether Fly.io can still pull the image. Raises ProviderError if that is unknown."""
    name, _, digest = image_name.partition("@")
    # Fly.io does not document whether the lookup accepts a tag with a digest, so try the tag alone first.
    tag_digest = _fetch_digest(access, name)
    if not digest or tag_digest == digest:
        return bool(tag_digest)
    if _fetch_digest(access, image_name):
        return True
    # That miss proves nothing if the same lookup also misses an image that exists.
    if tag_digest and not _fetch_digest(access, f"{name}@{tag_digest}"):
        raise ProviderError("The image's tag has moved, and Fly.io does not look images up by digest.")
    return False


def _fetch_digest(access: ConnectionConfig, image_name: str) -> str:
    """Return the image's digest, or "" if Fly.io does not find it. Raises ProviderError."""
    variables = {"app": client.get_app_name(access), "image": image_name}
    app, errors = client.run_query(access, IMAGE_QUERY, variables, "app", "The image")
    if any(dig(error, "extensions", "code") != "NOT_FOUND" for error in errors):
        raise ProviderError("Fly.io returned an error when it looked up the image.")
    return str(app["image"]["digest"]) if app["image"] else ""


def _find_or_add_image(images: list[Image], name: str, digest: str) -> Image:
    for image in reversed(images):
        if image.matches(name, digest):
            return image
    name_without_digest, _, _ = name.partition("@")
    new_image = Image(name_without_digest, digest, releases=[])
    images.append(new_image)
    return new_image


def _build_release(image: Image, machines: Sequence[Machine]) -> HostedDeployment:
    """Describe an image as a portal release. Later Fly.io releases of the same image become its aliases."""
    first_release = image.releases[0] if image.releases else {}
    has_served = any(release["status"] == "complete" for release in image.releases) or bool(machines)
    labels = dig(machines[0].payload, "image_ref", "labels") if machines else None
    return HostedDeployment(
        reference=image.reference,
        created_at=parse_timestamp(first_release.get("createdAt", "")),
        ready=bool(image.name),
        served_production=has_served,
        commit=sanitise_text(dig(labels, "GH_SHA") or dig(labels, "org.opencontainers.image.revision")),
        message=sanitise_text(first_release.get("description")),
        is_candidate=None if has_served else False,  # not a rollback target if it never served; otherwise unknown
        version=sanitise_text(_get_version_name(image)),
        aliases=tuple(release["id"] for release in image.releases[1:]),
        image_digest=image.digest,
        images=(ContainerImage(image.pinned_name),) if image.name else (),
    )


def _get_tag(image_name: str) -> str:
    _, _, last_segment = image_name.rpartition("/")
    return last_segment.partition(":")[2]


def _is_versioned(tag: str) -> bool:
    return any(character.isdigit() for character in tag)


def _get_version_name(image: Image) -> str:
    """Return the image's tag if it looks like a version, or else the number of its first Fly.io release, as in "v7"."""
    tag = _get_tag(image.name)
    is_generated_tag = tag.startswith("deployment-")  # by flyctl
    is_version_tag = _is_versioned(tag) and not is_generated_tag
    if is_version_tag or not image.releases:
        return tag
    return f"v{image.releases[0]['version']}"


def _describe_problems(machines: Sequence[Machine]) -> str:
    if not machines:
        return "The app has no machines that fly deploy manages."
    machines_by_problem = {
        "Unreachable machines": [machine for machine in machines if not machine.is_reachable],
        "Failed machines": [machine for machine in machines if machine.has_failed],
        "Checks are not passing on": [machine for machine in machines if machine.is_started and not machine.is_healthy],
    }
    problems = [f"{label}: {format_machines(affected)}." for label, affected in machines_by_problem.items() if affected]
    if not any(machine.should_run or machine.starts_on_demand for machine in machines):
        problems.append("All machines are stopped, and none starts on demand.")
    return " ".join(problems)
