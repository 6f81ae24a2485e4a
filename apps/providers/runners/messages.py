"""Parses the bodies that runners send. They are untrusted; unknown fields are ignored."""

from __future__ import annotations

import json
import math
import re
from datetime import datetime, timedelta
from typing import Annotated, Any, Literal, TypeVar
from uuid import UUID

from django.utils import timezone
from pydantic import AfterValidator, AwareDatetime, BaseModel, Field, StrictInt, ValidationError, field_validator

from apps.core.exceptions import InvalidInputError
from rollback_portal.runner.protocol import LocalOutcome
from rollback_portal.sdk.runners import PROTOCOL_VERSION, JobKind, JobStatus

MAX_JSON_DEPTH = 20
MAX_WAIT_SECONDS = 20.0
MAX_MESSAGE_LENGTH = 2_000
MAX_FIELD_PATH_LENGTH = 200
MAX_NAME_LENGTH = 200
MIN_RELEASE_YEAR, MAX_RELEASE_YEAR = 1970, 2200
UNSTORABLE_CHARACTERS = re.compile("[\x00\ud800-\udfff]")


def _to_single_line(text: str) -> str:
    return "".join(character if character.isprintable() else " " for character in text).strip()


Hostname = Annotated[str, Field(max_length=255), AfterValidator(_to_single_line)]
Version = Annotated[str, Field(max_length=40), AfterValidator(_to_single_line)]
# These two are truncated, because rejecting a report would keep it out of the audit log.
Name = Annotated[str, AfterValidator(lambda text: _to_single_line(text[:MAX_NAME_LENGTH]))]
Sentence = Annotated[str, AfterValidator(lambda text: _to_single_line(text[:MAX_MESSAGE_LENGTH]))]
EpochSeconds = Annotated[float, Field(ge=0, lt=2**32)]


class Greeting(BaseModel):
    """What a runner says about itself."""

    protocol: StrictInt
    hostname: Hostname = ""
    version: Version = ""

    @field_validator("protocol")
    @classmethod
    def require_supported_protocol(cls, protocol: int) -> int:
        """Reject any protocol but this portal's."""
        if protocol != PROTOCOL_VERSION:
            raise ValueError(f"this portal speaks protocol {PROTOCOL_VERSION}; download the runner from it again")
        return protocol


class Enrolment(Greeting):
    """Exchanges an enrolment token for an identity."""

    token: str


class Poll(Greeting):
    """Asks for the jobs that are not in `known`."""

    inventory: dict[str, dict[str, dict[str, Any]]] = Field(default_factory=dict)
    known: list[str] = Field(default_factory=list)
    wait_seconds: Annotated[float, Field(ge=0), AfterValidator(lambda seconds: min(seconds, MAX_WAIT_SECONDS))] = 0

    @field_validator("inventory")
    @classmethod
    def drop_unknown_kinds(cls, inventory: dict[str, object]) -> dict[str, object]:
        """Keep only the kinds of job that this portal can send."""
        return {kind: targets for kind, targets in inventory.items() if kind in tuple(JobKind)}


class Start(BaseModel):
    """Asks for permission to start a job."""

    claim: str = Field(min_length=1, max_length=200)


class Output(BaseModel):
    """A chunk of output. `offset` counts the characters before it."""

    offset: StrictInt = Field(ge=0, lt=2**53)
    text: str = ""


class Result(BaseModel):
    """The fields of a `JobResult`, and the claim with which the runner asked to start the job, if it did."""

    claim: str = Field("", max_length=200)
    status: JobStatus
    message: Sentence = ""
    exit_code: StrictInt | None = Field(None, gt=-(2**32), lt=2**32)
    output: str = ""
    data: dict[str, Any] = Field(default_factory=dict)


class ReportedRelease(BaseModel):
    """A release as the runner lists it."""

    reference: Name
    version: Name = ""
    aliases: list[Name] = Field(default_factory=list, max_length=20)
    created_at: AwareDatetime | None = None
    commit: Name = ""
    image_digest: str = Field("", pattern=r"^(sha256:[0-9a-f]{64})?$")

    @field_validator("reference")
    @classmethod
    def require_reference(cls, reference: str) -> str:
        """Reject a reference that is blank once cleaned."""
        if not reference:
            raise ValueError("it must not be blank")
        return reference

    @field_validator("created_at")
    @classmethod
    def drop_implausible_time(cls, created_at: datetime | None) -> datetime | None:
        """Treat a placeholder, such as the year 1, as unknown."""
        return created_at if created_at and MIN_RELEASE_YEAR <= created_at.year < MAX_RELEASE_YEAR else None


class LocalRollbackReport(BaseModel):
    """A switch that someone ran on the runner's server. Its times are by the runner's clock."""

    id: UUID
    kind: Literal["compose", "script"]
    target: Name
    user: Name
    reason: Sentence = ""
    previous: ReportedRelease | None = None
    release: ReportedRelease
    is_rollback: bool
    outcome: LocalOutcome
    message: Sentence = ""
    started_at: EpochSeconds
    finished_at: EpochSeconds | None = None
    sent_at: EpochSeconds

    def to_portal_time(self, runner_time: float) -> datetime:
        """Convert one of the report's times, correcting for clock skew. The result is never in the future."""
        age_seconds = max(self.sent_at - runner_time, 0)
        return timezone.now() - timedelta(seconds=age_seconds)


Message = TypeVar("Message", bound=BaseModel)


def parse(message_class: type[Message], body: bytes) -> Message:
    """Return the validated message. Raises InvalidInputError."""
    try:
        values = _make_storable(json.loads(body), depth=0)
    except ValueError, RecursionError:
        raise InvalidInputError(f"The body must be valid JSON, at most {MAX_JSON_DEPTH} levels deep.") from None
    try:
        return message_class.model_validate(values)
    except ValidationError as error:
        first_error = error.errors(include_input=False)[0]
        field_path = ".".join(map(str, first_error["loc"]))
        field = field_path[:MAX_FIELD_PATH_LENGTH] or "body"
        raise InvalidInputError(f"Invalid “{field}”: {first_error['msg']}.", field=field) from None


def _make_storable(node: object, depth: int) -> Any:
    """Return the parsed JSON with the characters that Postgres cannot store replaced. Raises ValueError.

    Strings keep their length, so that offsets into a job's output stay valid.
    """
    is_non_finite = isinstance(node, float) and not math.isfinite(node)
    if depth > MAX_JSON_DEPTH or is_non_finite:
        raise ValueError("The value cannot be stored.")
    if isinstance(node, dict):
        return {_make_storable(name, depth): _make_storable(child, depth + 1) for name, child in node.items()}
    if isinstance(node, list):
        return [_make_storable(child, depth + 1) for child in node]
    return UNSTORABLE_CHARACTERS.sub("\N{REPLACEMENT CHARACTER}", node) if isinstance(node, str) else node
