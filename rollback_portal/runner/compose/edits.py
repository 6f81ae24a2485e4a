"""Makes a Compose project name a release's images, so that a later `docker compose up` keeps them.

Each service gets the least intrusive of three edits: the name of a locally built image is moved back, its variable
is set in the env file where the team sets it, or a hold overrides its image. Only a hold overrides the team's source,
and so blocks their next deployment.
"""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import product
from pathlib import Path

from rollback_portal.runner.compose import files
from rollback_portal.runner.compose.env_files import edit_assignments
from rollback_portal.runner.compose.images import Image, ImageName, shorten_id
from rollback_portal.runner.compose.project import Project, ProjectConfig, describe_failure, has_succeeded
from rollback_portal.runner.compose.variables import ImageVariable, VariableFinder
from rollback_portal.runner.targets.base import JobRejectedError


@dataclass(frozen=True)
class Hold:
    """The file that takes precedence in the project, and the services that a hold in it overrides."""

    path: Path
    services: list[str]
    text: str
    text_without_hold: str
    written_at: str
    replaced_images: list[str]  # fingerprints of the names and IDs that those services had when the hold was written
    restored_keys: list[str]  # such as "ports"
    jobs: list[str]

    @classmethod
    def read(cls, project: Project) -> Hold:
        """Read the block that pins images from the project's override file. Without one, `services` is empty."""
        path = project.list_files().override
        text = files.read_file(path) or ""
        written_at = datetime.fromtimestamp(path.stat().st_mtime, UTC).isoformat() if text else ""
        return cls(
            path,
            services=files.list_held_services(text),
            text=text,
            text_without_hold=files.remove_hold(text),
            written_at=written_at,
            replaced_images=files.list_replaced_images(text),
            restored_keys=files.list_held_keys(text),
            jobs=files.list_held_jobs(text),
        )

    def list_blocked_images(
        self,
        config: ProjectConfig,
        local_images: Mapping[str, str],
        running_ids: Collection[str],
        past_images: Collection[Image],
    ) -> list[str]:
        """Return the names of the images that the team has deployed since the hold, and that it keeps from running.

        `config` is the configuration without the hold. An image counts whether or not it has been pulled.
        """
        replaced = set(self.replaced_images)
        if not replaced:  # an older runner wrote the hold
            replaced = {value for image in past_images for value in _fingerprint(image.name, image.id)}
        blocked = set()
        for service in config.services.keys() & self.services:
            name = config.get_image(service)
            image_id = local_images.get(ImageName.parse(name).key, "")
            if not _fingerprint(name, image_id) <= replaced and image_id not in running_ids:
                blocked.add(name)
        return sorted(blocked)

    @property
    def lift_command(self) -> str:
        path = shlex.quote(str(self.path))
        if self.text_without_hold:
            return f"sed -i '/^{files.HOLD_START}/,/^{files.HOLD_END}/d' {path}"
        return f"rm {path}"

    def describe_lifting(self) -> str:
        """Explain how to remove the hold."""
        return f"To lift the hold once the fix is ready, run “{self.lift_command}” on the server, and deploy the fix."


@dataclass
class Edits:
    """The edits that make the project name `images`. Nothing is changed before `apply`."""

    project: Project
    hold: Hold
    images: Mapping[str, Image]
    local_images: Mapping[str, str]
    variables: dict[str, str] = field(default_factory=dict)
    variable_files: dict[str, list[Path]] = field(default_factory=dict)
    tags: dict[str, str] = field(default_factory=dict)  # image ID by name
    held_images: dict[str, str] = field(default_factory=dict)  # digest or ID by service
    replaced_images: set[str] = field(default_factory=set)  # see `Hold`
    movable_tags: set[str] = field(default_factory=set)  # registry tags that a variable selects without a digest
    held_settings: files.HeldSettings = field(default_factory=dict)
    held_jobs: dict[str, files.HeldJob] = field(default_factory=dict)

    @property
    def skipped_jobs(self) -> list[str]:
        return [name for name, job in self.held_jobs.items() if job.is_skipped]

    def with_held_settings(
        self, settings: files.HeldSettings, images: Mapping[str, Image], config: ProjectConfig
    ) -> Edits:
        """Return these edits with a hold that also overrides `settings`. `config` is the result without it.

        The hold pins every changed image, because the next release must not get the earlier one's settings, nor start
        only in part.
        """
        if not settings:
            return self
        edits = replace(
            self,
            images={**self.images, **{service: images[service] for service in settings}},
            held_images=dict(self.held_images),
            replaced_images=set(self.replaced_images),
            held_settings=settings,
        )
        for service in edits.images.keys() - self.held_images.keys():
            edits.pin(service, images[service], config)
        return edits

    def pin(self, service: str, image: Image, config: ProjectConfig) -> None:
        """Add a service to the hold. `config` is the configuration without the hold."""
        # Prefer the digest, which can be pulled again, to the ID, which is valid only on this server.
        self.held_images[service] = image.find_local_digest(self.local_images) or image.id
        name = config.get_image(service)
        self.replaced_images |= _fingerprint(
            name, {**self.local_images, **self.tags}.get(ImageName.parse(name).key, "")
        )

    def list_notes(self) -> list[tuple[str, str]]:
        """Return plan notes, each a level and a text, on the edits."""
        notes = []
        for name, value in self.variables.items():
            paths = " and ".join(map(str, self.variable_files[name]))
            advice = f"It applies until a deployment sets {name}, there or in the shell."
            notes.append(("ok", f"Sets {name}={value} in {paths}. {advice}"))
        for name in sorted(self.movable_tags):
            text = f"{name} cannot be pinned by digest here. If the registry moves that tag, a pull replaces the image."
            notes.append(("warning", text))
        for name, image_id in self.tags.items():
            notes.append(("ok", f"Tags image {shorten_id(image_id)} as {name}."))

        # A hold is a block in the override file that pins images.
        if self.held_images:
            action = "Appends a hold to" if self.hold.text_without_hold else "Writes a hold to"
            held_services = ", ".join(sorted(self.held_images))
            restored = "the restored settings, and " if self.held_settings else ""
            text = f"{action} {self.hold.path}, which pins {restored}the images of {held_services}."
            if self.held_jobs:
                text += f" “docker compose run” starts {', '.join(self.held_jobs)} with the target's image."
            if self.skipped_jobs:
                text += f" “docker compose up” skips {', '.join(self.skipped_jobs)}."
            notes.append(("warning", f"{text} {self.hold.describe_lifting()}"))
        elif self.hold.services:
            notes.append(("ok", f"Removes the hold from {self.hold.path}, so deployments take effect again."))
            if jobs := ", ".join(self.hold.jobs):
                text = f"The hold kept newer images from running in {jobs}, and the runner starts no job."
                notes.append(("warning", f"{text} If the target needs a new migration, lift the hold and deploy it."))
        return notes

    def build_files(self, earlier_edits: Mapping[Path, str] | None = None) -> dict[Path, str | None]:
        """Return the new text of each file that changes, or None for a file that is deleted."""
        texts: dict[Path, str | None] = {**(earlier_edits or {})}
        for name, value in self.variables.items():
            for path in self.variable_files[name]:
                text = texts.get(path) or files.read_file(path) or ""
                texts[path] = edit_assignments(text, {name: value})
        adds_or_removes_image_pins = self.held_images or self.hold.services
        if adds_or_removes_image_pins:
            override_path = self.hold.path
            texts[override_path] = self.build_override_text() or None  # delete the file if nothing is left in it
        return {path: text for path, text in texts.items() if text != files.read_file(path)}

    def list_unresolved(self, config: ProjectConfig) -> list[str]:
        """Return the services for which a configuration would not start the release's image."""
        image_ids_by_name = {**self.local_images, **self.tags}
        unresolved = []
        for service, release_image in self.images.items():
            configured_name = ImageName.parse(config.get_image(service))
            if image_ids_by_name.get(configured_name.key) not in release_image.ids:
                unresolved.append(service)
        return unresolved

    def apply(self) -> None:
        """Write the files and verify them with Compose. Raises JobRejectedError after restoring the files."""
        originals: dict[Path, str | None] = {}
        try:
            for path, text in self.build_files().items():
                original = files.read_file(path)
                is_quoting = path == self.hold.path and self.held_settings
                files.write_file(path, text, quotes=self.project.list_files().loaded[0] if is_quoting else None)
                originals[path] = original
            edited_config = self.project.read_config()
            if unresolved := self.list_unresolved(edited_config):
                raise JobRejectedError(f"Compose ignored the edited files for {', '.join(unresolved)}.")
        except (OSError, JobRejectedError) as error:
            for path, original in originals.items():
                files.write_file(path, original)
            raise JobRejectedError(f"Could not update the project's files. {error}") from None

    def apply_tags(self) -> str:
        """Tag the images. Return why that failed, or an empty string."""
        for name, image_id in self.tags.items():
            result = self.project.run_docker("tag", image_id, name)
            if not has_succeeded(result):
                return describe_failure("docker tag", result)
        return ""

    def build_override_text(self) -> str:
        """Return the text of the override file after the edits."""
        text = self.hold.text_without_hold
        if not self.held_images:
            return text
        return files.add_hold(text, self.held_images, self.replaced_images, self.held_settings, self.held_jobs)


def plan_edits(
    project: Project,
    images: Mapping[str, Image],
    unchanged_services: Collection[str],
    local_images: Mapping[str, str],
    moving_names: Collection[str],
    running_names: Mapping[str, str],
) -> Edits:
    """Plan the least intrusive edit that makes Docker Compose start each service with its image in `images`.

    `local_images` maps names to image IDs. `moving_names`, such as `app:latest`, have been seen on several images.
    `running_names` has the image name with which each service's container was created.
    """
    hold = Hold.read(project)
    config = project.preview_config(hold.text_without_hold, variables={})
    # The "hold" is the block of image pins in the override file. It is rewritten, so its services always need an edit.
    images_to_set = {
        service: image
        for service, image in images.items()
        if service not in unchanged_services or service in hold.services
    }
    edits = Edits(project, hold, images_to_set, local_images)

    # Each step handles the "unresolved" services: those for which Compose would still start the wrong image.
    # 1. Retag locally built images.
    _plan_tags(edits, config, images)

    # 2. Set the variable with which the team selects each release.
    deployed_names = {service: name for service, name in running_names.items() if service not in hold.services}
    config = _plan_variables(edits, config, images, deployed_names, moving_names)

    # 3. Pin the remaining images in the override file.
    for service in edits.list_unresolved(config):
        edits.pin(service, images[service], config)
    return edits


def _fingerprint(name: str, image_id: str) -> set[str]:
    """Hash an image's name and, if known, its ID, so that a script that replaces the version leaves them alone."""
    return {hashlib.sha256(text.encode()).hexdigest()[:12] for text in (ImageName.parse(name).key, image_id) if text}


def _plan_variables(
    edits: Edits,
    config: ProjectConfig,
    images: Mapping[str, Image],
    deployed_names: Mapping[str, str],
    moving_names: Collection[str],
) -> ProjectConfig:
    """Plan to select images through variables, as in `app:${TAG}`, and return the new configuration.

    Stores the variables, and the Docker tags to recreate, in `edits`. Returns `config` if variables cannot be used.
    """
    finder = VariableFinder(edits.project, edits.hold.text_without_hold, config)
    variables: dict[str, str] = {}
    variable_files: dict[str, list[Path]] = {}
    movable_tags: set[str] = set()
    tags = dict(edits.tags)
    for service in edits.list_unresolved(config):
        image = images[service]
        can_retag = _can_retag(config, service, images)
        deployed_name = ImageName.parse(deployed_names.get(service) or config.get_image(service))
        if not can_retag and _may_deploy_under_same_name(deployed_name, image, moving_names):
            continue  # the team would not overwrite the variable
        names = _list_image_names(image, edits.local_images, moving_names, can_retag=can_retag)
        for variable, name in product(_list_editable_variables(finder, service, deployed_name), names):
            value = variable.extract_value(name)
            has_added_digest = "@" in name and "@" not in image.name
            if not value or (has_added_digest and (config.is_built(service) or not variable.accepts_digest)):
                continue
            variables[variable.name] = value
            variable_files[variable.name] = variable.files or finder.env_files[-1:]
            if "@" not in name:
                if edits.local_images.get(ImageName.parse(name).key) not in image.ids:  # it was removed or rebuilt
                    tags[ImageName.parse(name).key] = image.id
                if image.pullable_digests and not can_retag:
                    movable_tags.add(name)
            break

    # If the hold's file is not writable either, the env file is still tried, so that the error names it.
    is_writable = all(files.is_writable(path) for paths in variable_files.values() for path in paths)
    if not variables or (not is_writable and files.is_writable(edits.hold.path)):
        return config
    # A variable may be shared, so check that setting it does not also change other services.
    edited_config = edits.project.preview_config(edits.hold.text_without_hold, variables)
    if _has_unintended_image_change(config, edited_config, images, {**edits.local_images, **tags}):
        return config
    edits.variables, edits.variable_files = variables, variable_files
    edits.tags, edits.movable_tags = tags, movable_tags
    return edited_config


def _may_deploy_under_same_name(deployed_name: ImageName, target: Image, moving_names: Collection[str]) -> bool:
    """Return whether the team's next deployment may pull the name that is deployed now, as with `app:latest`."""
    if deployed_name.digest:
        return False
    has_moved = deployed_name.key in moving_names or deployed_name.key == ImageName.parse(target.name).key
    return has_moved or not deployed_name.has_version_tag


def _list_editable_variables(finder: VariableFinder, service: str, deployed_name: ImageName) -> list[ImageVariable]:
    """Return the variables that can be set in an env file without overriding where the team sets the image."""
    variables = finder.list_variables(service)
    editable = [variable for variable in variables if variable.files]
    # If the files name no release and the container has another name, that came from the shell, which overrides the
    # env file. The innermost variable comes first, because every other one overrides it.
    configured_name = ImageName.parse(finder.config.get_image(service))
    if configured_name != deployed_name and not configured_name.has_version_tag and not configured_name.digest:
        editable += [variable for variable in reversed(variables) if not variable.files]
    return editable


def _list_image_names(
    image: Image, local_images: Mapping[str, str], moving_names: Collection[str], *, can_retag: bool
) -> list[str]:
    """Return the names that can select the image, best first. Any tag may move, so a digest is preferred."""
    name = ImageName.parse(image.name)
    if name.digest:
        return [image.name] if name.repository else []  # a bare image ID cannot be pulled
    tagged_name = f"{image.name.removesuffix(f':{name.tag}')}:{name.tag}"
    digest = image.find_local_digest(local_images)
    names = [f"{tagged_name}@{ImageName.parse(digest).digest}"] if digest else []
    has_moved = name.key in moving_names or local_images.get(name.key, image.id) not in image.ids
    if can_retag or (name.has_version_tag and not has_moved):
        names.append(tagged_name)
    return names


def _has_unintended_image_change(
    config: ProjectConfig,
    edited_config: ProjectConfig,
    release_images: Mapping[str, Image],
    ids_by_name: Mapping[str, str],
) -> bool:
    """Return whether the edit changes a long-running service's image to anything but the release's image for it."""
    for service in set(config.services) - config.one_off_services:
        edited_name = edited_config.get_image(service)
        if edited_name == config.get_image(service):
            continue
        edited_id = ids_by_name.get(ImageName.parse(edited_name).key)
        if service not in release_images or edited_id not in release_images[service].ids:
            return True
    return False


def _plan_tags(edits: Edits, config: ProjectConfig, images: Mapping[str, Image]) -> None:
    """Plan `docker tag` commands that point the configured names of locally built images at the release's images."""
    for service in edits.list_unresolved(config):
        image = images[service]
        configured_name = ImageName.parse(config.get_image(service))
        release_has_same_name = configured_name == ImageName.parse(image.name)
        is_floating_tag = configured_name.key in edits.local_images and not configured_name.has_version_tag
        # Moving a floating tag such as `app:latest` is fine, but `app:1.3` must never point to release 1.2.
        may_move_tag = release_has_same_name or is_floating_tag
        if may_move_tag and _can_retag(config, service, images):
            edits.tags[configured_name.key] = image.id


def _can_retag(config: ProjectConfig, service: str, images: Mapping[str, Image]) -> bool:
    """Return whether the image is a local build that all long-running services with its name need."""
    if not _is_local_build(config, service, images[service]):
        return False
    sharing_services = set(config.list_services_sharing_image(service)) - config.one_off_services
    return all(other in images and images[service].id in images[other].ids for other in sharing_services)


def _is_local_build(config: ProjectConfig, service: str, image: Image) -> bool:
    """Return whether the service's image is built on the server, and `docker compose pull` will not replace it."""
    definitions = [config.services[other] for other in config.list_services_sharing_image(service)]
    # Compose pulls only for a service that has an `image` key.
    pull_policies = [definition.get("pull_policy") for definition in definitions if "image" in definition]
    is_pull_disabled = all(policy in ("never", "build") for policy in pull_policies)
    may_be_replaced_by_pull = not is_pull_disabled and image.may_be_pushed
    if may_be_replaced_by_pull:
        return False
    return config.is_built(service)
