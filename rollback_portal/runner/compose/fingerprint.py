"""Fingerprints every file that can affect `docker compose config`, including those that do not exist yet."""

from __future__ import annotations

import hashlib
import os
import shutil
import stat
from collections.abc import Mapping
from glob import glob
from pathlib import Path
from typing import NamedTuple

from rollback_portal.runner.compose.env_files import parse_assignments
from rollback_portal.runner.compose.file_references import UnknownInputsError, list_referenced_paths
from rollback_portal.runner.compose.files import read_file
from rollback_portal.runner.compose.project import DEFAULT_FILES, DOCKER_CONFIG_DIRECTORY, OVERRIDE_FILES, Project
from rollback_portal.runner.targets.base import JobRejectedError

MAX_PATHS = 2000
MAX_FILE_BYTES = 1024 * 1024


class FileVersion(NamedTuple):
    """The digest shows an edit within one clock tick, and `changed_at_ns` an edit that has been reverted."""

    inode: int
    changed_at_ns: int
    digest: bytes


Fingerprint = Mapping[str, FileVersion | None]  # by path; None if there is no readable file


def compute_fingerprint(project: Project) -> Fingerprint | None:
    """Return a value that changes with the project's files, or None if Compose may have other inputs."""
    try:
        if _has_custom_command(project):
            return None
        versions = scan_project(project)
        if _may_load_other_files(project):
            return None
        return versions | {path: _read_version(path)[0] for path in _list_docker_settings(project)}
    except (UnknownInputsError, JobRejectedError, OSError):  # Compose then runs, and reports any error itself
        return None


def _has_custom_command(project: Project) -> bool:
    """Return whether Compose runs with extra options or through a wrapper, which can add files and variables."""
    program, *arguments = project.settings.compose_command
    executable = shutil.which(program, path=project.settings.variables["PATH"])
    if executable is None or arguments not in ([], ["compose"]):
        return True
    with open(executable, "rb") as file:
        return file.read(2) == b"#!"


def _may_load_other_files(project: Project) -> bool:
    """Return whether COMPOSE_FILE is set in a way that `list_files` does not follow, as with a variable in it."""
    return not all(path.is_file() for path in project.list_files().loaded) or any(
        "COMPOSE_FILE" in parse_assignments(read_file(path) or "")
        and (path != project.env_path or not project.list_configured_files())
        for path in project.list_env_files()
    )


def scan_project(project: Project) -> dict[str, FileVersion | None]:
    """Follow the references between files. A relative path's base varies, so try it in every directory involved."""
    root = project.settings.directory
    directories = {str(root), os.path.realpath(root)}
    names = {".env"}
    for path in (*project.list_files().loaded, *project.list_env_files()):
        names |= {os.path.normpath(path), os.path.join(os.path.realpath(path.parent), path.name)}
    versions = {str(root / name): _read_version(root / name)[0] for name in (*DEFAULT_FILES, *OVERRIDE_FILES)}
    visited: set[str] = set()
    while pending := {os.path.normpath(os.path.join(base, name)) for base in directories for name in names} - visited:
        visited |= pending
        if len(visited) > MAX_PATHS:
            raise UnknownInputsError
        for candidate in pending:
            versions[candidate], content = _read_version(candidate)
            names |= list_referenced_paths(content.decode(errors="replace"))
            if versions[candidate] or os.path.isdir(candidate):
                directory = os.path.dirname(candidate) if versions[candidate] else candidate
                directories |= {directory, os.path.realpath(directory)}
    return versions


def _list_docker_settings(project: Project) -> list[str]:
    """Return the files from which the Docker CLI may select its Engine."""
    variables = project.settings.variables
    home = variables.get("HOME") or os.path.expanduser("~")
    return [
        os.path.join(directory, name)
        for directory in (variables.get("DOCKER_CONFIG") or f"{home}/.docker", DOCKER_CONFIG_DIRECTORY)
        for name in ("config.json", *glob("contexts/meta/*/meta.json", root_dir=directory))
    ]


def _read_version(path: str | Path) -> tuple[FileVersion | None, bytes]:
    """Return a file's version and content, following symlinks."""
    try:
        status = os.stat(path)
        if stat.S_ISDIR(status.st_mode):
            return None, b""
        if not stat.S_ISREG(status.st_mode) or status.st_size > MAX_FILE_BYTES:  # such as a secret manager's pipe
            raise UnknownInputsError
        content = Path(path).read_bytes()
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return None, b""
    return FileVersion(status.st_ino, status.st_ctime_ns, hashlib.sha256(content).digest()), content
