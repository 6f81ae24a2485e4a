"""Tests whether the runner's user has the access that a rollback needs, without changing a target."""

from __future__ import annotations

import os
import pwd
import tempfile
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path
from typing import Protocol, runtime_checkable

from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.base import JobContext

CHECK_OPERATION = "check_access"
CHECK_TIMEOUT_SECONDS = 20.0
MAX_SHEBANG_BYTES = 256
PRIVATE_DIRECTORIES = ("/tmp", "/var/tmp")  # noqa: S108  # the unit's PrivateTmp hides the server's


class AccessKind(StrEnum):
    """What the runner cannot use."""

    STATE_DIRECTORY = "state_directory"
    DOCKER = "docker"
    PROJECT = "project"
    EXECUTABLE = "executable"


@dataclass(frozen=True)
class AccessProblem:
    """Something that would stop a rollback, and how to fix it."""

    kind: AccessKind
    message: str


@runtime_checkable
class SupportsAccessCheck(Protocol):
    """A target that needs more than the state directory."""

    def list_access_problems(self, context: JobContext) -> list[AccessProblem]:
        """Return what would stop a change of this target. Changes nothing."""


def list_target_problems(target: object, context: JobContext) -> list[AccessProblem]:
    """Return a target's problems, with secrets masked."""
    problems = target.list_access_problems(context) if isinstance(target, SupportsAccessCheck) else []
    return [AccessProblem(problem.kind, context.mask(problem.message)) for problem in problems]


def build_result(problems: Sequence[AccessProblem]) -> JobResult:
    """Return the result of the `check_access` job."""
    return JobResult(JobStatus.FINISHED, exit_code=0, data={"problems": [asdict(problem) for problem in problems]})


def get_user_name() -> str:
    """Return the name of the runner's user, or its ID if it has none, as in many containers."""
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        return str(os.geteuid())


def _list_directories_to_test(state_directory: Path) -> list[Path]:
    """Return the directories that the runner writes its state to."""
    if not state_directory.exists():  # the runner creates it when it enrols, so test where it would be created
        nearest_ancestor = next(parent for parent in state_directory.parents if parent.exists())
        return [nearest_ancestor]
    # Jobs write to journal/ and to targets/<job kind>/<target name>/.
    candidates = [*state_directory.glob("journal"), *state_directory.glob("targets/*/*")]
    subdirectories = [path for path in candidates if path.is_dir()]
    return [state_directory, *subdirectories]


def list_state_problems(state_directory: Path) -> list[AccessProblem]:
    """Report the first state directory in which a test write fails, as on a full or read-only file system."""
    directory = state_directory  # named in the message if listing the directories fails
    try:
        for directory in _list_directories_to_test(state_directory):
            with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
                file.write(b"\n")
    except OSError as error:
        message = (
            f"The runner cannot write to {directory} ({error.strerror}). The state directory {state_directory} must "
            f"belong to the user {get_user_name()} and have free space."
        )
        return [AccessProblem(AccessKind.STATE_DIRECTORY, message)]
    return []


def explain_unseen_path(path: str | Path, error: OSError) -> str:
    """Return why the runner could not look at a path, and the remedy. The path may exist outside its sandbox."""
    if isinstance(error, PermissionError):
        return f"The user {get_user_name()} may not read {path}. Grant access to it and to its parent directories."
    if not isinstance(error, FileNotFoundError):
        return f"Reading {path} failed ({error.strerror}). Check that path."
    for directory in PRIVATE_DIRECTORIES:
        if Path(path).is_relative_to(directory):
            return f"{path} is missing or hidden, because the service has its own {directory}. Move it to /srv."
    return f"{path} is missing or hidden from the runner. Restore it, or run the runner where that path is visible."


def get_directory_problem(directory: str | Path) -> str:
    """Return why a process could not be started in the directory, or ""."""
    try:
        os.stat(os.path.join(directory, "."))  # needs permission to enter it
    except OSError as error:
        return f"The runner cannot enter a directory. {explain_unseen_path(directory, error)}"
    return ""


def get_executable_problem(path: str) -> str:
    """Return why a program or script could not be started, or ""."""
    try:
        os.stat(path)
    except OSError as error:
        return f"The runner cannot execute {path}. {explain_unseen_path(path, error)}"
    if not _is_executable(path):
        return f"The runner cannot execute {path}."
    try:
        with open(path, "rb") as file:
            first_line = file.readline(MAX_SHEBANG_BYTES)
    except OSError:  # a binary needs no read permission
        return ""
    if not first_line.startswith(b"#!"):
        return ""
    shebang_words = os.fsdecode(first_line.removeprefix(b"#!")).split()
    interpreter = shebang_words[0] if shebang_words else ""
    if interpreter and not _is_executable(interpreter):
        return f"The runner cannot execute {interpreter}, the interpreter of {path}."
    return ""


def _is_executable(path: str) -> bool:
    return os.path.isfile(path) and os.access(path, os.X_OK)
