"""Loads the runner's configuration file, which is its allowlist."""

from __future__ import annotations

import os
import re
import stat
import tomllib
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from rollback_portal.runner.compose import target as compose_target
from rollback_portal.runner.protocol import Installation, Job, JobKind, JobResult
from rollback_portal.runner.system.service_user import limit_file_access
from rollback_portal.runner.targets import access, command, http, postgres, script
from rollback_portal.runner.targets.base import ConfigurationError, JobContext, JobRejectedError, PreparedJob, Target

TARGET_PARSERS: dict[JobKind, Callable[[str, Mapping[str, object]], Target]] = {
    JobKind.COMMAND: command.parse_target,
    JobKind.COMPOSE: compose_target.parse_target,
    JobKind.HTTP: http.parse_target,
    JobKind.POSTGRES: postgres.parse_target,
    JobKind.SCRIPT: script.parse_target,
}
_TARGET_NAME_RE = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}")  # also the name of the target's state directory


@dataclass(frozen=True)
class Configuration:
    """The targets that jobs may act on, by kind and name."""

    targets: Mapping[tuple[JobKind, str], Target]

    def get_target(self, job: Job) -> Target:
        """Return the job's target. Raises JobRejectedError if the file does not declare it."""
        if (job.kind, job.target) not in self.targets:
            raise JobRejectedError(f"The runner's configuration has no [{job.kind}.{job.target}] table.")
        return self.targets[job.kind, job.target]

    def prepare(self, job: Job) -> PreparedJob:
        """Validate a job and return it ready to run, without changing anything. Raises JobRejectedError."""
        prepared = self._prepare_operation(job)

        def execute(context: JobContext) -> JobResult:
            with limit_file_access(job.kind):
                return prepared.execute(context)

        return replace(prepared, execute=execute)

    def _prepare_operation(self, job: Job) -> PreparedJob:
        """Let the job's target prepare it, except for the access check, which is the same for every kind of target."""
        if job.operation != access.CHECK_OPERATION:
            return self.get_target(job).prepare(job)

        # A check may have no target: `JobExecutor` tests the runner's state directory before it runs this job.
        target = self.get_target(job) if job.target else None

        def check_access(context: JobContext) -> JobResult:
            return access.build_result(access.list_target_problems(target, context))

        return PreparedJob(check_access, read_only=True, timeout_seconds=access.CHECK_TIMEOUT_SECONDS)

    def list_secrets(self) -> list[str]:
        """Return the secrets of all targets."""
        return [secret for target in self.targets.values() for secret in target.secrets]

    def get_probe_urls(self) -> dict[str, str]:
        """Return the `url` of each deployment target, by the label of its table."""
        return {
            f"{kind}.{name}": str(target.describe()["url"])
            for (kind, name), target in self.targets.items()
            if kind.has_releases
        }

    def build_inventory(self, installation: Installation | None = None) -> dict[str, dict[str, object]]:
        """Return what the portal may know about the targets, by kind and name."""
        inventory: dict[str, dict[str, object]] = {}
        for (kind, name), target in self.targets.items():
            descriptions = inventory.setdefault(kind.value, {})
            description = dict(target.describe())
            if installation and kind.has_releases:  # for the commands in a printed playbook
                description |= asdict(installation)
            descriptions[name] = description
        return inventory


def load_configuration(path: Path) -> Configuration:
    """Read and validate the file, and read the secrets that it names. Raises ConfigurationError."""
    targets = {}
    for section, tables in _read_document(path).items():
        if section not in TARGET_PARSERS:
            known_tables = ", ".join(f"[{kind}.NAME]" for kind in sorted(TARGET_PARSERS))
            raise ConfigurationError(f"Unknown section “{section}”. Known tables: {known_tables}.")
        if not isinstance(tables, dict) or not all(isinstance(table, dict) for table in tables.values()):
            raise ConfigurationError(f"Each {section} table needs a name, as in [{section}.shop].")
        kind = JobKind(section)
        for name, table in tables.items():
            if not _TARGET_NAME_RE.fullmatch(name):
                raise ConfigurationError(
                    f"The name of [{kind}.{name}] must be up to 63 letters, digits, hyphens and underscores, "
                    "starting with a letter or digit."
                )
            targets[kind, name] = TARGET_PARSERS[kind](name, table)
    return Configuration(targets)


def _read_document(path: Path) -> dict[str, object]:
    try:
        with path.open("rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            if mode & (stat.S_IWGRP | stat.S_IWOTH):
                raise ConfigurationError(f"{path} is writable by its group or by others. Run: chmod go-w {path}")
            return tomllib.loads(file.read().decode("utf-8-sig"))
    except OSError as error:
        raise ConfigurationError(f"Could not read {path} ({error.strerror}).") from None
    except UnicodeDecodeError:
        raise ConfigurationError(f"{path} is not UTF-8 text.") from None
    except tomllib.TOMLDecodeError as error:
        raise ConfigurationError(f"{path} is not valid TOML: {error}.") from None


def declares_kind(path: Path, kind: JobKind) -> bool:
    """Return whether the file has a target of this kind, without reading any secret. Raises ConfigurationError."""
    return bool(_read_document(path).get(kind))
