"""The values that the portal and a runner exchange, and how jobs are signed."""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

PROTOCOL_VERSION = 1
MAX_JOB_SECONDS = 3600.0
AFTER_SWITCH_OUTPUT_KEY = "after_switch_output"  # in a result's data; only users who may propose can read it
AFTER_SWITCH_MASKED_KEY = "after_switch_output_masked"  # runners up to 0.11.0 do not mask the project's variables
AFTER_SWITCH_WITHHELD_KEY = "after_switch_output_withheld"  # why the runner could not mask the output
READ_LOGS_KEY = "read_logs"  # the consent, in a Compose table and its description
LOGS_OPERATION = "logs"
LOGS_TIMEOUT_SECONDS = 15.0  # a browser waits 20 seconds for the page
MAX_LOG_CONTAINERS, MAX_LOG_LINES, MAX_LOG_LINE_LENGTH = 10, 200, 2000


class JobKind(StrEnum):
    """What a job acts on. Each kind is a section of the runner's configuration file."""

    COMMAND = "command"
    COMPOSE = "compose"
    SCRIPT = "script"
    HTTP = "http"
    POSTGRES = "postgres"

    @property
    def has_releases(self) -> bool:
        """Whether a target of this kind hosts an application, and can switch between its releases."""
        return self in (JobKind.COMPOSE, JobKind.SCRIPT)

    @property
    def has_large_results(self) -> bool:
        """Whether a result can hold an HTTP response or a catalogue, and so has a higher size limit."""
        return self in (JobKind.COMPOSE, JobKind.HTTP, JobKind.POSTGRES)


class ComposeDeployMode(StrEnum):
    """What replaces the restored images after a Compose rollback. A preflight reports it as `deploy_mode`."""

    NEW_IMAGE = "new_image"
    BUILD = "build"  # `up --build`
    ALWAYS_BUILD = "always_build"  # any `up`, because of `pull_policy: build`
    HELD = "held"  # nothing, until the hold is lifted


@dataclass(frozen=True)
class AfterSwitchSummary:
    """A Compose target's command, as its description and its preflight report it under `after_switch`."""

    command: str
    changes_data: bool
    fingerprint: str

    @classmethod
    def parse(cls, report: Mapping[str, Any]) -> AfterSwitchSummary | None:
        """Return the command in a target's description or a preflight's data, if there is one."""
        values = report.get("after_switch")
        if not isinstance(values, Mapping) or not values.get("fingerprint"):
            return None
        return cls(str(values.get("command")), values.get("changes_data") is not False, str(values["fingerprint"]))

    @property
    def note(self) -> str:
        text = f"Once the containers are replaced, the runner runs the after_switch command: {self.command}"
        return text if self.changes_data else f"{text} (declared to change no data)"

    @property
    def risks(self) -> list[str]:
        remedy = "If it does not, set after_switch_changes_data = false in the runner's configuration."
        return [f"The after_switch command “{self.command}” may change data. {remedy}"] if self.changes_data else []


@dataclass(frozen=True)
class LogLine:
    at: str  # RFC 3339
    text: str = field(repr=False)


@dataclass(frozen=True)
class ContainerLog:
    """A container's last lines. `problem` completes "<name> …", and `error` says why the log could not be read."""

    name: str
    image: str
    is_in_release: bool  # false for a job or a proxy, which a rollback does not replace
    created_at: str
    problem: str
    lines: list[LogLine]
    error: str


@dataclass(frozen=True)
class ProjectLogs:
    """The data of a `logs` job. `reference` and `version` are empty unless the containers make up a known release."""

    reference: str
    version: str
    containers: list[ContainerLog]
    omitted_count: int  # of containers beyond the limit
    excluded_services: list[str]


class DatabaseEngine(StrEnum):
    """A kind of database whose catalogue can be read."""

    POSTGRES = "postgres"
    MYSQL = "mysql"
    SQLITE = "sqlite"

    @property
    def label(self) -> str:
        return {
            DatabaseEngine.POSTGRES: "Postgres",
            DatabaseEngine.MYSQL: "MySQL or MariaDB",
            DatabaseEngine.SQLITE: "SQLite",
        }[self]


class JobStatus(StrEnum):
    """How a job ended."""

    FINISHED = "finished"  # ran to its end, successfully or not
    REJECTED = "rejected"  # the runner's configuration or a precondition ruled it out
    NOT_STARTED = "not_started"  # never permitted, or never picked up
    TIMED_OUT = "timed_out"
    STOPPED = "stopped"  # terminated at the portal's request
    INTERRUPTED = "interrupted"  # the runner died or failed while the job ran
    SILENT = "silent"  # set by the portal: the job started, and no result has arrived

    @property
    def changed_nothing(self) -> bool:
        """Whether the job is known to have had no effect."""
        return self in (JobStatus.REJECTED, JobStatus.NOT_STARTED)


class LocalOutcome(StrEnum):
    """How a rollback that was started on the server ended."""

    SUCCEEDED = "succeeded"
    FAILED = "failed"
    INTERRUPTED = "interrupted"
    REJECTED = "rejected"

    @property
    def description(self) -> str:
        """The predicate of a sentence about the rollback."""
        return {
            LocalOutcome.SUCCEEDED: "succeeded",
            LocalOutcome.FAILED: "failed, and may have made partial changes",
            LocalOutcome.INTERRUPTED: "was interrupted, and may have made partial changes",
            LocalOutcome.REJECTED: "was rejected, and changed nothing",
        }[self]


@dataclass(frozen=True)
class Installation:
    """The paths that a local command needs. `program` is empty unless the runner is a zipapp."""

    program: str
    config: str
    state_dir: str


STANDARD_INSTALLATION = Installation(
    program="/usr/local/bin/runner.pyz",
    config="/etc/rollback-portal/runner.toml",
    state_dir="/var/lib/rollback-portal-runner",
)
INSTALL_COMMAND = f"sudo python3 {STANDARD_INSTALLATION.program} install"
READ_SCHEMA_COMMAND = f"{INSTALL_COMMAND} --read-schema"


@dataclass(frozen=True)
class Job:
    """One operation on a target in the runner's configuration. Never a command line.

    A `read_only` job starts without asking for permission, so the runner rejects it unless its own configuration says
    that the operation changes nothing. `timeout_seconds` can only shorten the runner's own limit.
    """

    kind: JobKind
    target: str
    operation: str
    arguments: Mapping[str, Any] = field(default_factory=dict)
    read_only: bool = False
    timeout_seconds: float = MAX_JOB_SECONDS


@dataclass(frozen=True)
class JobResult:
    """The end of a job. `message` is a sentence for users, and `output` the masked start and end of the output."""

    status: JobStatus
    message: str = ""
    exit_code: int | None = None
    output: str = ""
    data: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class JobEnvelope:
    """A job bound to one runner, one attempt and an expiry time, in seconds since the epoch."""

    id: str
    runner_id: str
    attempt_id: str
    expires_at: float
    job: Job


class InvalidSignatureError(ValueError):
    """A job was not signed with this runner's key."""


def sign(envelope: JobEnvelope, key: bytes) -> dict[str, str]:
    """Return the message that delivers a job: its JSON `payload` and that text's `signature`."""
    payload = json.dumps(asdict(envelope), separators=(",", ":"))
    return {"payload": payload, "signature": _compute_signature(payload, key)}


def verify(message: Mapping[str, Any], key: bytes) -> JobEnvelope:
    """Return the envelope in a message from `sign`. Raises InvalidSignatureError before anything is parsed."""
    payload = str(message.get("payload"))
    signature = str(message.get("signature"))
    expected_signature = _compute_signature(payload, key)
    if not hmac.compare_digest(expected_signature.encode(), signature.encode(errors="replace")):
        raise InvalidSignatureError("The job's signature is invalid.")
    envelope_fields = json.loads(payload)
    job_fields = envelope_fields["job"]
    job_fields["kind"] = JobKind(job_fields["kind"])
    envelope_fields["job"] = Job(**job_fields)
    return JobEnvelope(**envelope_fields)


def _compute_signature(payload: str, key: bytes) -> str:
    return hmac.new(key, payload.encode(errors="surrogatepass"), hashlib.sha256).hexdigest()
