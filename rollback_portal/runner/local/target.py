"""Runs a Compose or script target's operations without the portal."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from rollback_portal.runner.agent.reporting import finalise_result
from rollback_portal.runner.config.loading import Configuration
from rollback_portal.runner.protocol import (
    AFTER_SWITCH_OUTPUT_KEY,
    AFTER_SWITCH_WITHHELD_KEY,
    AfterSwitchSummary,
    Job,
    JobKind,
    JobResult,
)
from rollback_portal.runner.recovery_protocol import (
    RESTORE_POINTS_KEY,
    DatabasePoint,
    RecoveryOperation,
    RestoreProgress,
)
from rollback_portal.runner.restore_points.records import format_restore_command
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.system.state import create_target_directory
from rollback_portal.runner.targets.base import JobRejectedError, Target
from rollback_portal.runner.targets.job_context import RunningJob
from rollback_portal.stored_json import parse_stored

MIN_HASH_LENGTH = 7
PREFLIGHT_TIMEOUT_SECONDS = 600.0  # it may pull images, and no portal request is waiting for it


@dataclass(frozen=True)
class ListedRelease:
    """A release in a target's status."""

    reference: str
    version: str = ""
    aliases: Sequence[str] = ()
    created_at: str | None = None
    commit: str = ""
    image_digest: str = ""
    available: bool = True
    served: bool | None = None
    never_healthy: bool = False
    differing_variables: str = ""  # the names whose values differ from those that run now
    other_digests: Sequence[str] = ()

    @property
    def name(self) -> str:
        return self.version or self.reference

    def matches(self, text: str) -> bool:
        """Return whether the text names this release: as "1.2", "v1.2", "app:1.2", or a commit or digest prefix."""
        _prefix, _, identifier = text.lower().rpartition(":")  # drops "app:" or "sha256:"
        if _normalise_version(identifier) == _normalise_version(self.name):
            return True
        digests = (self.image_digest, *self.other_digests)
        hashes = (self.commit.lower(), *(digest.removeprefix("sha256:") for digest in digests))
        return len(identifier) >= MIN_HASH_LENGTH and any(value.startswith(identifier) for value in hashes)


def _normalise_version(version: str) -> str:
    return re.sub(r"^v(?=[0-9])", "", version.lower())


@dataclass(frozen=True)
class LocalStatus:
    """A target's releases, newest first. `current` is None unless exactly one is running."""

    releases: list[ListedRelease]
    current: ListedRelease | None
    detail: str
    problem: str
    warnings: Sequence[str]
    points: Sequence[DatabasePoint] = ()
    last_swap: RestoreProgress | None = None

    def find_point(self, name: str) -> DatabasePoint | None:
        """Return the restore point or safety copy with this ID or name."""
        return next((point for point in self.points if name and name in (point.id, point.safety_copy_name)), None)

    def get_release_name(self, reference: str) -> str:
        return next((release.name for release in self.releases if release.reference == reference), reference)

    def resolve(self, text: str) -> ListedRelease:
        """Return the one release that a user means. Raises JobRejectedError."""
        text = text.strip()
        matches = [release for release in self.releases if release.reference == text]
        if not matches:
            matches = [release for release in self.releases if release.version and release.version == text]
        if not matches:
            matches = [release for release in self.releases if release.matches(text)]
        if not matches:
            raise JobRejectedError(f"No release matches “{text}”. Use a name from the list.")
        # Of one version's configurations, the name means the one that ran last, unless that is still running.
        named = [release for release in matches if release.name in release.aliases and release != self.current]
        if len(named) == 1 and all(release.name == named[0].name for release in matches):
            return named[0]
        if len(matches) > 1:
            references = ", ".join(release.reference for release in matches)
            raise JobRejectedError(f"“{text}” matches several releases. Use one of: {references}.")
        return matches[0]

    def is_older(self, release: ListedRelease, other: ListedRelease) -> bool:
        """Return whether `release`, which must be in `self.releases`, is older than `other`."""
        if release.created_at and other.created_at and release.created_at != other.created_at:
            return datetime.fromisoformat(release.created_at) < datetime.fromisoformat(other.created_at)
        newest_first = [entry.reference for entry in self.releases]
        if other.reference not in newest_first:
            return True  # assume that an unlisted release is newer than all listed ones
        return newest_first.index(release.reference) > newest_first.index(other.reference)


@dataclass(frozen=True)
class LocalPlan:
    """A checked switch: what the user confirms, and the arguments of the job that does exactly that."""

    release: ListedRelease
    changes: Sequence[str]
    arguments: Mapping[str, object]
    operation: str = "rollback"


@dataclass(frozen=True)
class LocalTarget:
    """One hosting target. Methods raise JobRejectedError only if they have changed nothing."""

    configuration: Configuration
    state_directory: Path
    kind: JobKind
    name: str

    def __str__(self) -> str:
        return f"{self.kind}.{self.name}"

    @property
    def definition(self) -> Target:
        return self.configuration.targets[self.kind, self.name]

    def create_directory(self) -> Path:
        """Return the target's own state directory, creating it if necessary."""
        return create_target_directory(self.state_directory, self.kind, self.name)

    def fetch_status(self) -> LocalStatus:
        """Run the target's status job and parse it. For Compose, that job also records the running release on disk."""
        data = self._read(Job(self.kind, self.name, "status"))
        releases = [parse_stored(ListedRelease, values) for values in data["releases"]]
        current = None
        if reference := data["current"]:
            releases_by_reference = {release.reference: release for release in releases}
            current = releases_by_reference.get(reference, ListedRelease(reference))
        hold = data.get("hold") or {}  # set while an earlier rollback pins the images
        warnings = [warning for warning in (hold.get("reason"), *data.get("warnings", ())) if warning]
        problem = data["problem"]
        if not problem and reference and data.get("unfinished_release") == reference:
            problem = "The after_switch command has not succeeded for this release."
        report = data.get(RESTORE_POINTS_KEY) or {}
        swap = parse_stored(RestoreProgress, report["last_swap"]) if report.get("last_swap") else None
        if swap and swap.awaits_start(reference):
            command = format_restore_command(swap.release, swap.point)
            warnings.append(f"The database was restored, but its release was not verified. To finish, run “{command}”.")
        points = [parse_stored(DatabasePoint, values) for values in report.get("points", ())]
        return LocalStatus(releases, current, data["detail"], problem, warnings, points, swap)

    def plan_switch(
        self,
        release: ListedRelease,
        *,
        restore_configuration: bool = False,
        keep_definition: bool = False,
        skip_hooks: bool = False,
        point_id: str | None = None,
    ) -> LocalPlan:
        """Check that the target can switch to the release, and describe what that would change."""
        arguments: dict[str, object] = {"release": release.reference}
        if restore_configuration:
            arguments["restore_configuration"] = True
        if keep_definition:
            arguments["keep_definition"] = True
        if skip_hooks:
            arguments["skip_hooks"] = True
        if point_id is not None:
            arguments["point"] = point_id
        command = AfterSwitchSummary.parse(self.definition.describe())
        if command:
            arguments["after_switch"] = command.fingerprint
        data = self._read(Job(self.kind, self.name, "preflight", arguments), PREFLIGHT_TIMEOUT_SECONDS)
        if data["refusals"]:
            raise JobRejectedError(" ".join(data["refusals"]))
        if tokens := data.get("configuration_changes"):
            arguments |= {"restore_configuration": True, "configuration_changes": tokens}
        if tokens := data.get("definition_changes"):
            arguments["definition_changes"] = tokens
        risks = [*data.get("risks", ()), *data.get("mismatches", ())]
        changes = [text if level == "ok" else f"Warning: {text}" for level, text in data["notes"]]
        if command:
            changes.append(command.note)
            risks += command.risks
        return LocalPlan(release, [*changes, *(f"Warning: {risk}" for risk in risks)], arguments)

    def switch(self, plan: LocalPlan, output: JobOutput, get_stop_reason: Callable[[], str]) -> JobResult:
        """Switch to the release. The caller holds the target's lock."""
        result = self._run(Job(self.kind, self.name, plan.operation, plan.arguments), output, get_stop_reason)
        if text := result.data.get(AFTER_SWITCH_OUTPUT_KEY):
            output.append(f"Output of the after_switch command:\n{text}\n")
        if reason := result.data.get(AFTER_SWITCH_WITHHELD_KEY):
            output.append(f"The output of the after_switch command is withheld. {reason}\n")
        return result

    def take_point(self) -> JobResult:
        """Take a restore point. The caller holds the target's lock."""
        return self._run(Job(self.kind, self.name, RecoveryOperation.TAKE_POINT), JobOutput(), lambda: "")

    def create_context(
        self, output: JobOutput, get_stop_reason: Callable[[], str], timeout_seconds: float
    ) -> RunningJob:
        masker = Masker(self.configuration.list_secrets())
        return RunningJob(self.create_directory(), masker, output, get_stop_reason, time.monotonic(), timeout_seconds)

    def _read(self, job: Job, timeout_seconds: float | None = None) -> Mapping[str, Any]:
        result = self._run(job, JobOutput(), lambda: "", timeout_seconds)
        if result.exit_code != 0:
            raise JobRejectedError(result.message)
        return result.data

    def _run(
        self, job: Job, output: JobOutput, get_stop_reason: Callable[[], str], timeout_seconds: float | None = None
    ) -> JobResult:
        with closing(self.configuration.prepare(job)) as prepared:
            context = self.create_context(output, get_stop_reason, timeout_seconds or prepared.timeout_seconds)
            try:
                result = prepared.execute(context)
            except JobRejectedError as error:
                raise JobRejectedError(context.masker.sanitise(str(error))) from None
        return finalise_result(result, self.kind, context.masker)


def list_local_targets(configuration: Configuration, state_directory: Path) -> list[LocalTarget]:
    """Return the targets that have releases."""
    return [
        LocalTarget(configuration, state_directory, kind, name)
        for kind, name in configuration.targets
        if kind.has_releases
    ]
