"""Makes a Compose project name a release's images, so that a later `docker compose up` keeps them.

Each service gets the least intrusive of three edits: its tag variable is set in the env file, the name of a locally
built image is moved back, or a hold overrides its image. Only a hold blocks the team's next deployment.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from rollback_portal.runner import compose_files
from rollback_portal.runner.compose_images import Image, ImageName, shorten_id
from rollback_portal.runner.compose_project import Project, ProjectConfig, describe_failure, has_succeeded
from rollback_portal.runner.targets import JobRejectedError

TRAILING_VARIABLE_PATTERN = re.compile(r"(?P<prefix>.*:)??\$\{?(?P<name>\w+)(:?[-?][^{}]*)?\}?")


@dataclass(frozen=True)
class Hold:
    """The file that takes precedence in the project, and the services that a hold in it overrides."""

    path: Path
    services: list[str]
    team_text: str  # the file without the hold
    written_at: str

    @classmethod
    def read(cls, project: Project) -> Hold:
        """Read the hold, which has no services if there is none."""
        path = project.list_files().override
        text = compose_files.read_file(path) or ""
        written_at = datetime.fromtimestamp(path.stat().st_mtime, UTC).isoformat() if text else ""
        return cls(path, compose_files.list_held_services(text), compose_files.remove_hold(text), written_at)

    def describe_lifting(self) -> str:
        """Return how the team deploys again, for a message that has named the file."""
        removal = "its “Rollback Portal hold” block" if self.team_text else "that file"
        return (
            f"To lift the hold, delete {removal} and deploy; or pull the fixed image on the server, register its "
            "version as a deployment and roll forward."
        )


@dataclass
class Edits:
    """The edits that make the project name `images`. Nothing is changed before `apply`."""

    project: Project
    hold: Hold
    images: Mapping[str, Image]
    local_images: Mapping[str, str]
    variables: dict[str, str] = field(default_factory=dict)
    tags: dict[str, str] = field(default_factory=dict)  # image ID by name
    held_images: dict[str, str] = field(default_factory=dict)  # digest or ID by service

    def list_notes(self) -> list[tuple[str, str]]:
        """Return what the edits do and what they mean for the next deployment, as plan notes."""
        notes = [
            (
                "ok",
                f"Sets {name}={value} in {self.project.env_path}, so “docker compose up” keeps this release. "
                f"The next deployment that sets {name} replaces it.",
            )
            for name, value in self.variables.items()
        ]
        notes += [
            ("ok", f"Tags image {shorten_id(image_id)} as {name}. Building or pulling that name replaces it.")
            for name, image_id in self.tags.items()
        ]
        if self.held_images:
            edit = "Appends a hold to" if self.hold.team_text else "Writes a hold to"
            effect = f"“docker compose up” keeps this release and ignores new images for {', '.join(self.held_images)}"
            notes.append(("warning", f"{edit} {self.hold.path}: {effect}. {self.hold.describe_lifting()}"))
        elif self.hold.services:
            notes.append(("ok", f"Removes the hold from {self.hold.path}, so deployments take effect again."))
        return notes

    def build_files(self) -> dict[Path, str | None]:
        """Return the new text of each file that changes, or None for a file that is deleted."""
        files: dict[Path, str | None] = {}
        if self.variables:
            text = compose_files.read_file(self.project.env_path) or ""
            for name, value in self.variables.items():
                text = compose_files.set_variable(text, name, value)
            files[self.project.env_path] = text
        if self.held_images or self.hold.services:
            files[self.hold.path] = self._build_last_file() or None
        return {path: text for path, text in files.items() if text != compose_files.read_file(path)}

    def preview(self) -> ProjectConfig:
        """Return the configuration after the edits."""
        return self.project.preview_config(self._build_last_file(), self.variables)

    def list_unresolved(self, config: ProjectConfig) -> list[str]:
        """Return the services for which a configuration would not start the release's image."""
        images = {**self.local_images, **self.tags}
        return [
            service
            for service, image in self.images.items()
            if images.get(ImageName.parse(config.get_image(service)).key) != image.id
        ]

    def apply(self) -> None:
        """Write the files and verify them with Compose. Raises JobRejectedError after restoring the files."""
        originals: dict[Path, str | None] = {}
        try:
            for path, text in self.build_files().items():
                original = compose_files.read_file(path)
                compose_files.write_file(path, text)
                originals[path] = original
            if unresolved := self.list_unresolved(self.project.read_config()):
                raise JobRejectedError(f"Compose ignored the edited files for {', '.join(unresolved)}.")
        except (OSError, JobRejectedError) as error:
            for path, original in originals.items():
                compose_files.write_file(path, original)
            raise JobRejectedError(f"Could not update the project's files. {error}") from None

    def apply_tags(self) -> str:
        """Tag the images. Return why that failed, or an empty string."""
        for name, image_id in self.tags.items():
            if not has_succeeded(result := self.project.run_docker("tag", image_id, name)):
                return describe_failure("docker tag", result)
        return ""

    def _build_last_file(self) -> str:
        text = self.hold.team_text
        return compose_files.add_hold(text, self.held_images) if self.held_images else text


def plan_edits(
    project: Project,
    images: Mapping[str, Image],
    unchanged_services: Collection[str],
    local_images: Mapping[str, str],
    moving_names: Collection[str],
) -> Edits:
    """Choose the edit for each service. `moving_names` are known to have named several images."""
    hold = Hold.read(project)
    config = project.preview_config(hold.team_text, {})
    edited = {name: image for name, image in images.items() if name not in unchanged_services or name in hold.services}
    edits = Edits(project, hold, edited, local_images)
    if services := edits.list_unresolved(config):
        stable = [name for name in services if _has_stable_name(images[name], config.get_image(name), moving_names)]
        config = _plan_variables(edits, config, stable, images) if stable else config
    for service in edits.list_unresolved(config):
        image = images[service]
        if _is_local_build(config, service, images):
            edits.tags[ImageName.parse(image.name).key] = image.id
        else:
            edits.held_images[service] = image.digest if image.digest in local_images else image.id
    return edits


def _has_stable_name(image: Image, configured_name: str, moving_names: Collection[str]) -> bool:
    """Return whether `docker compose pull` can be expected to keep the image under the name it was deployed with."""
    name, configured = ImageName.parse(image.name), ImageName.parse(configured_name)
    if name.digest:
        return bool(name.repository)
    is_version_range = configured.tag.startswith(f"{name.tag}.")
    return name.has_version_tag and name.key not in (configured.key, *moving_names) and not is_version_range


def _plan_variables(
    edits: Edits, config: ProjectConfig, services: Collection[str], images: Mapping[str, Image]
) -> ProjectConfig:
    """Use the variables that the services' image names end with, unless that changes another service's image."""
    try:
        templates = edits.project.preview_config(edits.hold.team_text, {}, "--no-interpolate")
    except JobRejectedError:  # Compose cannot print every valid file this way, and a hold needs no variable
        return config
    variables, tags = {}, {}
    for service in services:
        match = TRAILING_VARIABLE_PATTERN.fullmatch(templates.get_image(service))
        if match and match["name"] not in edits.project.settings.variables:
            image, name = images[service], ImageName.parse(images[service].name)
            tag = f"{name.tag}@{name.digest}" if name.digest else name.tag
            variables[match["name"]] = tag if match["prefix"] else image.name
            if name.key not in edits.local_images and not name.digest:
                tags[name.key] = image.id
    # If neither file is writable, plan the variables, so that the refusal names the file that should be edited.
    needs_hold = not compose_files.is_writable(edits.project.env_path) and compose_files.is_writable(edits.hold.path)
    if not variables or needs_hold:
        return config
    edited = edits.project.preview_config(edits.hold.team_text, variables)
    image_ids = {**edits.local_images, **tags}
    for service in set(config.services) - config.one_off_services:
        edited_name = edited.get_image(service)
        is_release_image = service in images and image_ids.get(ImageName.parse(edited_name).key) == images[service].id
        if edited_name != config.get_image(service) and not is_release_image:
            return config
    edits.variables, edits.tags = variables, tags
    return edited


def _is_local_build(config: ProjectConfig, service: str, images: Mapping[str, Image]) -> bool:
    """Return whether only an explicit build changes the service's image, and its name can be moved back.

    The name is shared, so it is enough that one of the services that use it has `build`.
    """
    image = images[service]
    name = ImageName.parse(config.get_image(service))
    users = [other for other in config.services if ImageName.parse(config.get_image(other)) == name]
    definitions = [config.services[other] for other in users]
    is_built = any("build" in definition for definition in definitions)
    is_always_built = any(definition.get("pull_policy") == "build" for definition in definitions)
    is_pulled = any("image" in definition and definition.get("pull_policy") != "never" for definition in definitions)
    all_get_image = all(
        other in config.one_off_services or (other in images and images[other].id == image.id) for other in users
    )
    return (
        is_built
        and not is_always_built
        and not (is_pulled and image.digest)
        and name == ImageName.parse(image.name)
        and all_get_image
    )
