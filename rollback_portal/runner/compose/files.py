"""Reads and edits a Compose project's files, preserving every byte that an edit does not concern."""

from __future__ import annotations

import json
import os
import re
import shutil
import tempfile
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import NamedTuple

from rollback_portal.runner.system.service_user import has_only_file_capabilities
from rollback_portal.runner.targets.access import get_user_name
from rollback_portal.runner.targets.base import JobRejectedError

HOLD_START, HOLD_END = "# BEGIN Rollback Portal hold", "# END Rollback Portal hold"
HOLD_PATTERN = re.compile(rf"\n?^{HOLD_START}\r?\n.*?^{HOLD_END}(\r?\n|\Z)", re.MULTILINE | re.DOTALL)
# Never set by the team, so Compose prints this name in a warning on every command that loads the hold.
HOLD_WARNING_VARIABLE = "ROLLBACK_PORTAL_HOLD_BLOCKS_NEW_IMAGES_UNTIL_YOU_REMOVE_IT"
REPLACED_IMAGES_PREFIX = "# Replaces: "
JOB_MARKER = "  # job"
HELD_SETTING_PATTERN = re.compile(r"^    (ports|command|entrypoint|healthcheck): ", re.MULTILINE)

HeldSettings = Mapping[str, Mapping[str, object]]  # by service, and then by key. None removes the key.


class HeldJob(NamedTuple):
    """The image that `docker compose run` gives a job under a hold, and whether `up` leaves the job out."""

    image: str
    is_skipped: bool


def read_file(path: Path) -> str | None:
    """Return a file's text without altering any byte, or None if it does not exist. Raises JobRejectedError."""
    try:
        return path.read_bytes().decode(errors="surrogateescape")
    except FileNotFoundError:
        return None
    except OSError as error:
        raise JobRejectedError(f"The runner cannot read {path} ({error.strerror}).") from None


def add_hold(
    compose_text: str,
    images: Mapping[str, str],
    replaced_images: Collection[str] = (),
    settings: HeldSettings | None = None,
    jobs: Mapping[str, HeldJob] | None = None,
) -> str:
    """Return the Compose file with a "hold" appended: a marked YAML document that pins each service to an image.

    `replaced_images` identifies the images that the services would have without the hold. `settings` override
    other keys of those services.
    """
    lines = [compose_text] if compose_text else []
    lines += [
        HOLD_START,
        "# These services were rolled back, and ignore new images while this block exists.",
        "# To deploy again, roll forward in the portal, or delete this block (or the file, if it has nothing else).",
        REPLACED_IMAGES_PREFIX + " ".join(sorted(replaced_images)),
    ]
    if _has_content(compose_text):
        lines.append("---")  # separates the two YAML documents
    lines += [f"x-rollback-portal-warning: ${HOLD_WARNING_VARIABLE}", "services:"]
    for service, image in sorted(images.items()):
        lines += [f'  "{service}":', *_format_pin(image)]
        lines += [
            f"    {key}: {_format_setting(key, value)}" for key, value in (settings or {}).get(service, {}).items()
        ]
    for name, job in sorted((jobs or {}).items()):
        lines += [f'  "{name}":{JOB_MARKER}', *_format_pin(job.image)]
        if job.is_skipped:  # Compose does not wait for a job without replicas, and rejects a different `replicas`
            lines += ["    scale: 0", "    deploy: !reset null"]
    lines.append(HOLD_END)
    return "\n".join(lines) + "\n"


def _format_pin(image: str) -> list[str]:
    pull_policy = "missing" if "@" in image else "never"  # a local image ID cannot be pulled
    # Resetting `build` stops Compose from building over the pinned image.
    return [f"    image: {image}", f"    pull_policy: {pull_policy}", "    build: !reset null"]


def append_document(compose_text: str, document: str) -> str:
    """Return a Compose file with a second YAML document, which overrides it."""
    return f"{compose_text}\n---\n{document}" if _has_content(compose_text) else document


def _has_content(compose_text: str) -> bool:
    stripped_lines = [line.strip() for line in compose_text.splitlines()]
    return any(line and not line.startswith("#") for line in stripped_lines)


def _format_setting(key: str, value: object) -> str:
    """Return the value as YAML on one line. Variables are merged with the service's, and anything else replaces it."""
    text = json.dumps(value, ensure_ascii=False)
    if key == "environment":
        return text
    return "!reset null" if value is None else f"!override {text}"


def remove_hold(compose_text: str) -> str:
    """Return a Compose file without its hold, the block of image pins that `add_hold` appended."""

    def get_replacement(hold: re.Match[str]) -> str:
        # The match includes the newlines on both sides, so restore one between the surrounding lines.
        is_between_lines = hold.start() > 0 and hold.end() < len(compose_text)
        return "\n" if is_between_lines else ""

    return HOLD_PATTERN.sub(get_replacement, compose_text)


def list_held_services(compose_text: str) -> list[str]:
    """Return the application's services in a Compose file's hold, the block in which a rollback pins their images."""
    hold = HOLD_PATTERN.search(compose_text)
    if not hold:
        return []
    # Service names are the block's only quoted keys.
    return re.findall(rf"""^ +["']([^"']+)["']:(?!{JOB_MARKER})""", hold.group(), re.MULTILINE)


def list_held_jobs(compose_text: str) -> list[str]:
    """Return the jobs in a Compose file's hold. Runners up to 0.11.0 did not include any."""
    hold = HOLD_PATTERN.search(compose_text)
    return re.findall(rf"""^ +["']([^"']+)["']:{JOB_MARKER}""", hold.group(), re.MULTILINE) if hold else []


def list_held_keys(compose_text: str) -> list[str]:
    """Return which parts of the services' definitions a Compose file's hold restores, besides their images."""
    hold = HOLD_PATTERN.search(compose_text)
    return list(dict.fromkeys(HELD_SETTING_PATTERN.findall(hold.group()))) if hold else []


def list_replaced_images(compose_text: str) -> list[str]:
    """Return the `replaced_images` of a Compose file's hold. Runners up to 0.6.0 did not record them."""
    line = re.search(rf"^{HOLD_START}.*?^{REPLACED_IMAGES_PREFIX}([^\n]*)", compose_text, re.MULTILINE | re.DOTALL)
    return line[1].split() if line else []


def is_writable(path: Path) -> bool:
    """Return whether `write_file` can be expected to write the file. Only a new one needs a writable directory."""
    path = path.resolve()
    return os.access(path if path.exists() else path.parent, os.W_OK)


def require_writable(files: Mapping[Path, str | None]) -> None:
    """Raise JobRejectedError unless the runner may write each file, or delete it if its new text is None."""
    blocked_paths = []
    for path, text in files.items():
        if text is None:
            if not os.access(path.parent, os.W_OK):
                blocked_paths.append(f"{path.parent}, to delete {path.name}")
        elif not is_writable(_resolve_trusted_links(path)):
            description = str(path) if path.exists() else f"{path.parent}, to create {path.name}"
            blocked_paths.append(description)
    if blocked_paths:
        path_list = " and ".join(blocked_paths)
        raise JobRejectedError(
            f"The runner needs write access to {path_list}. Grant it to the user {get_user_name()}. "
            "Under systemd, also run “runner.pyz install --writable DIR” for its directory."
        )


def write_file(path: Path, text: str | None, *, quotes: Path | None = None) -> None:
    """Replace a file atomically, keeping its owner, its mode and links to it. None deletes it.

    The file is overwritten instead if the runner may not replace it or could not keep its owner. Raises OSError, or
    JobRejectedError for an untrusted link. A new file that `quotes` another is no more readable than that one.
    """
    if text is None:
        path.unlink(missing_ok=True)
        return
    path = _resolve_trusted_links(path)
    content = text.encode(errors="surrogateescape")
    exists = path.exists()
    if exists and not os.access(path.parent, os.W_OK):
        _write_in_place(path, content)
        return

    model = path if exists else quotes
    owner = model.stat() if model else path.parent.stat()  # a new file gets its directory's owner
    with tempfile.TemporaryDirectory(dir=path.parent, prefix=".rollback-portal-") as directory:
        staged = Path(directory) / path.name
        _write_in_place(staged, content)
        staged.chmod(0o644)  # the team's deployment user must be able to read a new file
        if model:
            shutil.copymode(model, staged)
        try:
            os.chown(staged, owner.st_uid, owner.st_gid)
        except PermissionError:
            if exists:  # a rename would take the file away from its owner
                _write_in_place(path, content)
                return
        staged.replace(path)


def _resolve_trusted_links(path: Path) -> Path:
    """Resolve symlinks. Raises JobRejectedError for one that belongs to neither root nor the owner of its target.

    If the runner can bypass file permissions, such a link would let a user make it overwrite someone else's file.
    """
    target = path.resolve()
    if not has_only_file_capabilities():
        return target
    nearest_existing_path = next(candidate for candidate in (target, *target.parents) if candidate.exists())
    target_owner_id = nearest_existing_path.stat().st_uid
    trusted_user_ids = (0, target_owner_id)
    link = path
    while link.is_symlink():
        if link.lstat().st_uid not in trusted_user_ids:
            raise JobRejectedError(
                f"{link} is a link to {target}, which belongs to another user. If the runner should edit that file, "
                f"run “sudo chown --no-dereference root {link}”."
            )
        link = link.parent / link.readlink()
    return target


def _write_in_place(path: Path, content: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    with open(descriptor, "wb") as file:
        file.write(content)
        file.truncate()
        file.flush()
        os.fsync(file.fileno())
