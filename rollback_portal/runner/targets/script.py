"""Script hosting: the operator's commands list the releases, print the current one and switch between them."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from rollback_portal.runner.config.tables import ENVIRONMENT_KEYS, ProcessEnvironment, Table
from rollback_portal.runner.protocol import Job, JobResult, JobStatus
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.targets.access import (
    AccessKind,
    AccessProblem,
    get_directory_problem,
    get_executable_problem,
)
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

KEYS = ("title", "url", "directory", "list", "current", "rollback", "release_pattern", "timeout_seconds")
PLACEHOLDER = "{release}"
DEFAULT_RELEASE_PATTERN = r"[A-Za-z0-9][A-Za-z0-9._:@/+-]*"
DEFAULT_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS = 300.0, 20.0
MAX_RELEASES, MAX_FIELD_LENGTH = 100, 200
COLUMNS = ("reference", "version", "created_at", "commit")
UNFINISHED_FILE = "unfinished-rollback"  # holds the release of a rollback that is running or did not succeed


@dataclass(frozen=True)
class ScriptTarget:
    """A `[script.NAME]` table."""

    title: str
    url: str
    directory: str
    commands: Mapping[str, tuple[str, ...]]
    release_pattern: re.Pattern[str]
    timeout_seconds: float
    environment: ProcessEnvironment
    secrets: tuple[str, ...]

    def describe(self) -> dict[str, object]:
        """Return the title, the public URL, and the command, directory and time limit of a rollback."""
        masker = Masker(self.secrets)
        argv = [masker.mask(argument) for argument in self._build_rollback_argv("RELEASE")]
        return {
            "title": self.title,
            "url": self.url,
            "timeout_seconds": self.timeout_seconds,
            "directory": self.directory,
            "rollback_command": shlex.join(argv),
        }

    def prepare(self, job: Job) -> PreparedJob:
        """Accept `status` without arguments, and `preflight` and `rollback` with a release."""
        if job.operation == "status" and not job.arguments:
            return PreparedJob(self._report_status, read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS)
        if job.operation not in ("preflight", "rollback") or set(job.arguments) != {"release"}:
            raise JobRejectedError(f"“{self.title}” does not support this operation or its arguments.")
        release = job.arguments["release"]
        if not self._is_valid(release):
            raise JobRejectedError(f"The release must match {self.release_pattern.pattern} and not start with “-”.")
        if job.operation == "preflight":
            return PreparedJob(
                partial(self._run_preflight, release), read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS
            )
        return PreparedJob(partial(self._roll_back, release), read_only=False, timeout_seconds=self.timeout_seconds)

    def list_access_problems(self, context: JobContext) -> list[AccessProblem]:
        """Check access to the working directory and to each command's executable, without running anything."""
        if message := get_directory_problem(self.directory):
            return [AccessProblem(AccessKind.PROJECT, message)]
        executables = dict.fromkeys(argv[0] for argv in self.commands.values())  # without duplicates
        messages = [get_executable_problem(executable) for executable in executables]
        return [AccessProblem(AccessKind.EXECUTABLE, message) for message in messages if message]

    def _is_valid(self, release: object) -> bool:
        """Return True for a printable release name that matches the pattern and cannot be mistaken for an option."""
        if not isinstance(release, str):
            return False
        if len(release) > MAX_FIELD_LENGTH or not release.isprintable():
            return False
        return not release.startswith("-") and bool(self.release_pattern.fullmatch(release))

    def _report_status(self, context: JobContext) -> JobResult:
        """Report the running release and the available ones, as the `current` and `list` commands print them."""
        running = sorted(set(self._read_lines(context, "current")))
        if len(running) > MAX_RELEASES or not all(self._is_valid(release) for release in running):
            raise JobRejectedError(f"The “current” command of “{self.title}” must print only the running release.")
        current = running[0] if len(running) == 1 else ""  # unknown if none or several are running
        running_text = " and ".join(running) or "no release"
        is_unfinished = self._is_switch_unfinished(current, context)
        data = {
            "current": current,
            "detail": f"The “current” command reports {running_text}.",
            "problem": "The rollback command for this release has not exited successfully." if is_unfinished else "",
            "releases": self._list_releases(context)[:MAX_RELEASES],
        }
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def _is_switch_unfinished(self, current: str, context: JobContext) -> bool:
        """Return whether a rollback to the `current` release started but has not succeeded. Deletes a stale marker."""
        marker = context.state_directory / UNFINISHED_FILE  # names the rollback's release until its command succeeds
        try:
            attempted_release = marker.read_text()
            age_seconds = time.time() - marker.stat().st_mtime
        except FileNotFoundError:
            return False
        if not current:  # the running release is unknown
            return False
        if current == attempted_release:
            return True
        if age_seconds > self.timeout_seconds:  # that command can no longer be running
            marker.unlink(missing_ok=True)
        return False

    def _run_preflight(self, release: str, context: JobContext) -> JobResult:
        command_line = " ".join(self._build_rollback_argv(release))
        note = f"The runner will execute: {context.mask(command_line)}"
        data = {"notes": [["ok", note]], "refusals": self._list_refusals(release, context)}
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def _roll_back(self, release: str, context: JobContext) -> JobResult:
        if refusals := self._list_refusals(release, context):
            raise JobRejectedError(" ".join(refusals))
        # Keep a marker until the script succeeds. Most scripts switch the release before they restart and check it,
        # so the `current` command reports the new release even after a failure.
        unfinished_path = context.state_directory / UNFINISHED_FILE
        unfinished_path.write_text(release)
        result = context.run(self._build_rollback_argv(release), self.directory, self.environment.variables)
        if result.status is JobStatus.FINISHED and result.exit_code == 0:
            unfinished_path.unlink()
        return result

    def _list_refusals(self, release: str, context: JobContext) -> list[str]:
        """Return the reasons why a rollback to this release cannot run."""
        refusals = []
        executable = self.commands["rollback"][0]
        if problem := get_executable_problem(executable):
            refusals.append(problem)
        listed_references = {entry["reference"] for entry in self._list_releases(context)}
        if release not in listed_references:
            refusals.append(f"“{self.title}” does not list the release {release}. Select another target.")
        return refusals

    def _build_rollback_argv(self, release: str) -> list[str]:
        return [argument.replace(PLACEHOLDER, release) for argument in self.commands["rollback"]]

    def _list_releases(self, context: JobContext) -> list[dict[str, object]]:
        """Run the `list` command and parse its lines. The first line for each reference wins."""
        releases: dict[str, dict[str, object]] = {}
        for number, line in enumerate(self._read_lines(context, "list"), 1):
            try:
                release = self._parse_release(line.split("\t"))
            except ValueError as error:
                raise JobRejectedError(f"Line {number} of the release list of “{self.title}” {error}.") from None
            releases.setdefault(str(release["reference"]), release)
        return list(releases.values())

    def _parse_release(self, columns: Sequence[str]) -> dict[str, object]:
        """Parse one line of the release list. A ValueError's message completes the sentence "Line N …"."""
        if len(columns) > len(COLUMNS):
            raise ValueError(f"has more than {len(COLUMNS)} tab-separated columns")
        values = dict.fromkeys(COLUMNS, "")  # trailing columns are optional
        for name, value in zip(COLUMNS, columns, strict=False):
            values[name] = value.strip()
        if not self._is_valid(values["reference"]):
            raise ValueError(f"does not start with a release that matches {self.release_pattern.pattern}")
        if not all(value.isprintable() and len(value) <= MAX_FIELD_LENGTH for value in values.values()):
            raise ValueError(f"has a control character, or a column longer than {MAX_FIELD_LENGTH} characters")
        return {**values, "created_at": _parse_time(values["created_at"]), "available": True}

    def _read_lines(self, context: JobContext, name: str) -> list[str]:
        """Run a read-only command and return its non-blank lines, masked."""
        result = context.run(self.commands[name], self.directory, self.environment.variables, capture=True)
        has_finished = result.status is JobStatus.FINISHED
        if not has_finished or result.exit_code != 0:
            reason = f"It exited with code {result.exit_code}." if has_finished else result.message
            if output_lines := result.output.strip().splitlines():
                reason += f" Last output: “{output_lines[-1]}”."
            raise JobRejectedError(f"The “{name}” command of “{self.title}” failed. {reason}")
        stdout = context.mask(result.data["stdout"])
        return [line.strip(" \r") for line in stdout.split("\n") if line.strip()]  # tabs stay: they separate columns


def _parse_time(text: str) -> str | None:
    """Return RFC 3339 for a time that is given that way or in seconds since the epoch. Raises ValueError."""
    if not text:
        return None
    try:
        is_epoch = re.fullmatch(r"[0-9]{9,10}(\.[0-9]+)?", text)
        timestamp = datetime.fromtimestamp(float(text), UTC) if is_epoch else datetime.fromisoformat(text)
    except ValueError:
        raise ValueError("has a time that is neither RFC 3339 nor seconds since the epoch") from None
    if timestamp.tzinfo is None:
        raise ValueError("has a time without a time zone")
    return timestamp.isoformat()


def parse_target(name: str, table: Mapping[str, object]) -> ScriptTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"script.{name}", table, (*KEYS, *ENVIRONMENT_KEYS))
    commands = {key: values.get_argv(key) for key in ("list", "current", "rollback")}
    executable, *arguments = commands["rollback"]
    # The placeholder is replaced with the release name, which must never decide which program runs.
    if PLACEHOLDER in executable or not any(PLACEHOLDER in argument for argument in arguments):
        raise values.build_error(
            "rollback", f"a command with {PLACEHOLDER} in its arguments, but not in its executable"
        )
    environment = values.get_environment()
    return ScriptTarget(
        title=values.get_text("title", name),
        url=values.get_text("url", ""),
        directory=values.get_path("directory", "/"),
        commands=commands,
        release_pattern=values.get_pattern("release_pattern", DEFAULT_RELEASE_PATTERN),
        timeout_seconds=values.get_seconds("timeout_seconds", DEFAULT_TIMEOUT_SECONDS),
        environment=environment,
        secrets=environment.secrets,
    )
