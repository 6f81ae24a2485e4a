"""Declarative description of a provider: its settings, credentials, actions and checks."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from rollback_portal.sdk.command_lines import CommandLine
from rollback_portal.sdk.timestamps import parse_timestamp


@dataclass(frozen=True)
class RateLimit:
    """An account may send `requests` in `seconds`. Reading the live release takes `requests_per_poll` of them."""

    requests: int
    seconds: int
    requests_per_poll: int


class Risk(StrEnum):
    """How much harm an action can do when it works as designed."""

    SAFE = "safe"
    DISRUPTIVE = "disruptive"
    DESTRUCTIVE = "destructive"


class IdempotencyClass(StrEnum):
    """The effect of repeating a call, which determines how an ambiguous attempt may be retried.

    A: sets an absolute state. B: the provider honours an idempotency key. C: the effect can be found by its marker. D:
    none of these, so it is never retried automatically.
    """

    ABSOLUTE = "A"
    KEYED = "B"
    FINDABLE = "C"
    UNREPEATABLE = "D"


class Reversibility(StrEnum):
    """How an action's effect can be undone.

    `AUTOMATIC`: by the portal, with the action's `inverse`. `BY_HAND`: manually, as `undo` describes. `NEVER`: not at
    all.
    """

    AUTOMATIC = "automatic"
    BY_HAND = "by_hand"
    NEVER = "never"


class ResourceKind(StrEnum):
    """What a parameter's value identifies. A playbook input that fills the parameter gets a picker for it."""

    BACKUP = "backup"
    RESTORE_TIME = "restore_time"
    FLAG = "flag"
    MERGED_PULL_REQUEST = "merged_pull_request"
    OPEN_PULL_REQUEST = "open_pull_request"
    BRANCH = "branch"
    COMMIT = "commit"
    DEPLOYMENT = "deployment"
    MIGRATION = "migration"
    VARIABLE = "variable"
    INCIDENT = "incident"
    SERVICE = "service"  # of a Compose project


class ValueFormat(StrEnum):
    """Where a playbook placeholder's value goes, which decides how it is written. Machines get times in UTC."""

    TEXT = "text"  # for people: times are local, with a date
    MESSAGE = "message"  # text in a chat, SMS or page, which is shortened until `validate_action` accepts it
    URL = "url"  # percent-encoded, unless the value is the whole path or the start of the URL
    JSON = "json"  # keys are filled too
    ARGUMENT = "argument"  # for a command that runs without a shell, so it is not quoted
    VALUE = "value"  # unchanged; the adapter encodes it for its API


@dataclass(frozen=True)
class Field:
    """One setting or credential of a connection, from which its form field is generated.

    `kind` is text, url, email, number, json, lines (multi-line text) or choice (one of `choices`).
    For a credential, `source` says where to create or find it, and `scope` which permissions it needs.
    `validator` receives a non-empty value, and raises ValueError with a message for the user if it is invalid.
    A json value is an object of strings, or of any JSON values if `allow_nested` is set.
    A `local_only` field is not used, and so not required, when the connection has a runner.
    `is_destination` marks a value that decides which server receives the secrets, such as a host, a TLS mode or a CA
    certificate. Changing it withholds them. The base URL, the runner and settings of kind url always count.
    `is_inbound_only` marks a credential that only verifies incoming requests. The adapter must never send it.
    `alias` replaces a setting's `name` in the API and the manual. The adapter and stored connections use `name`.
    """

    name: str
    label: str
    required: bool = True
    help: str = ""
    placeholder: str = ""
    kind: str = "text"
    choices: tuple[str, ...] = ()
    source: str = ""
    scope: str = ""
    validator: Callable[[str], object] | None = None
    allow_nested: bool = False
    local_only: bool = False
    is_destination: bool = False
    is_inbound_only: bool = False
    alias: str = ""


@dataclass(frozen=True)
class Parameter:
    """One parameter of an action or check.

    `kind` is text, list (of strings), number, yes_no, time (RFC 3339 with a time zone), json or choice (one of
    `choices`).

    `value_format` defaults to `JSON` for that kind, and otherwise to `VALUE`. `member_formats` overrides it for members
    of an object.
    """

    name: str
    title: str
    kind: str = "text"
    required: bool = True
    help: str = ""
    choices: tuple[str, ...] = ()
    is_backup: bool = False  # the value is a backup that the provider lists
    resource: ResourceKind | None = None  # what the value identifies; `is_backup` implies BACKUP
    value_format: ValueFormat | None = None
    member_formats: Mapping[str, ValueFormat] = field(default_factory=dict, hash=False)

    def get_error(self, value: Any) -> str:
        """Return an error message if `value` is invalid for this parameter, otherwise ""."""
        if value is None:
            return f"“{self.name}” is required." if self.required else ""
        if self.kind in ("text", "choice", "time"):
            if not isinstance(value, str):
                return f"“{self.name}” must be a string."
            if self.required and not value.strip():
                return f"“{self.name}” must not be empty."
        return self._get_type_error(value)

    def _get_type_error(self, value: object) -> str:
        """Return an error message if a value does not match the parameter's kind, otherwise ""."""
        is_string_list = isinstance(value, list | tuple) and all(isinstance(element, str) for element in value)
        if self.kind == "list" and not is_string_list:
            return f"“{self.name}” must be a list of strings."
        is_number = isinstance(value, int | float) and not isinstance(value, bool)
        if self.kind == "number" and not is_number:
            return f"“{self.name}” must be a number."
        if self.kind == "yes_no" and not isinstance(value, bool):
            return f"“{self.name}” must be true or false."
        if not value:  # an optional choice or time may be empty
            return ""
        if self.kind == "choice" and value not in self.choices:
            return f"“{self.name}” must be one of: {', '.join(self.choices)}."
        if self.kind == "time" and parse_timestamp(value) is None:
            return f"“{self.name}” must be a timestamp with a time zone, such as 2026-03-01T02:15:00Z."
        return ""


@dataclass(frozen=True)
class Action:
    """An operation that a provider offers, with the metadata needed to plan, approve and recover it.

    Times are in seconds. A destructive action needs an impact preview; see `Provider.preview_data_loss`. An action
    whose single call can take minutes sets `call_seconds`, and its adapter polls the attempt's `CallProgress` to learn
    when to stop.
    """

    name: str
    title: str
    parameters: tuple[Parameter, ...]
    risk: Risk
    idempotency_class: IdempotencyClass
    undo: str  # shown under "To undo it"
    usual_seconds: float
    timeout_seconds: float
    settle_seconds: float = 2.0
    max_attempts: int = 5
    mutates: bool = True
    parts_of: str = ""  # name of the list parameter whose items are applied one at a time
    inverse: str = ""  # action that restores the observed baseline
    serves_traffic: bool = False  # verified only when the public URL serves the target
    changes_release: bool = False  # may change the live release, but cannot verify which one
    lost: str = ""  # a loss that approvers must explicitly accept
    reversibility: Reversibility = Reversibility.BY_HAND  # AUTOMATIC if and only if `inverse` is set
    interruptible: bool = True  # False: runs to completion once sent, and cancellation waits for it
    call_seconds: float = 0.0  # time limit for one call, if longer than the default
    keeps_copy: bool = False  # takes a backup, identified by comparison with the attempt's `baseline_readings`
    when_cancelled: str = ""  # describes the effect of cancelling a call in progress
    roles: tuple[str, ...] = ()  # roles that offer it; empty means all of the provider's roles
    commands: tuple[CommandLine, ...] = field(default=(), compare=False, repr=False)  # the commands that it replaces
    manual_instructions: str = field(default="", compare=False, repr=False)  # printed if none of `commands` applies
    safe_to_retry_manually: bool = False  # class D only: an operator's retry needs no second approver
    creates: str = ""  # name of the parameter by which later steps refer to what it creates


@dataclass(frozen=True)
class Check:
    """A read-only verification that a provider offers. Times are in seconds.

    With a `unit`, it is a metric check and also accepts `METRIC_PARAMETERS`. `resolution_seconds` is the source's
    finest window; shorter windows are rejected instead of approximated. `delay_seconds` is how long the source
    may take to report that window after a change; a step's timeout starts after it.

    With `counts`, it returns row counts, which a run compares with a baseline taken before its first change.
    """

    name: str
    title: str
    parameters: tuple[Parameter, ...] = ()
    unit: str = ""  # %, ms, events …
    resolution_seconds: float = 0.0
    counts: bool = False
    roles: tuple[str, ...] = ()  # see `Action.roles`
    delay_seconds: float = 60.0

    @property
    def is_metric(self) -> bool:
        """Whether the check returns a number over a time window."""
        return bool(self.unit)

    def get_min_window_minutes(self, requested_minutes: float) -> float:
        """Return the shortest part of the window that gives a meaningful value.

        A rate or latency can be read from a shorter period. A count needs the whole window, or it would be too low.
        """
        if self.unit not in WINDOW_INDEPENDENT_UNITS:
            return requested_minutes
        resolution_minutes = max(1.0, self.resolution_seconds / 60)
        return min(requested_minutes, resolution_minutes)

    def list_parameters(self) -> tuple[Parameter, ...]:
        """Return the declared parameters and the implicit ones for metric or row count checks."""
        if self.is_metric:
            return (*self.parameters, *METRIC_PARAMETERS)
        if self.counts:
            return (*self.parameters, *ROW_COUNT_PARAMETERS)
        return tuple(self.parameters)


WINDOW_INDEPENDENT_UNITS = frozenset({"%", "ms", "points"})  # values do not grow with the window

METRIC_PARAMETERS = (
    Parameter("window_minutes", "Window (minutes)", kind="number", help="Time range to evaluate."),
    Parameter(
        "below",
        "Upper threshold",
        kind="number",
        required=False,
        help="The check passes if the value is below this threshold.",
    ),
    Parameter(
        "above",
        "Lower threshold",
        kind="number",
        required=False,
        help="The check passes if the value is above this threshold.",
    ),
)

ROW_COUNT_PARAMETERS = (
    Parameter(
        "may_lose",
        "Maximum missing rows",
        kind="number",
        required=False,
        help="Per count, compared with the baseline taken before the run's first change. Defaults to 0.",
    ),
    Parameter("may_gain", "Maximum new rows", kind="number", required=False, help="Leave empty for no limit."),
)


def validate_parameters(title: str, parameters: Sequence[Parameter], values: Mapping[str, object]) -> list[str]:
    """Return an error message for each value that is unknown, missing or of the wrong type."""
    declared = {parameter.name: parameter for parameter in parameters}
    errors = [f"{title}: unknown parameter “{name}”." for name in values if name not in declared]
    for name, parameter in declared.items():
        if message := parameter.get_error(values.get(name)):
            errors.append(message)
    return errors


def validate_measurement(provider_name: str, check: Check, values: Mapping[str, Any]) -> list[str]:
    """Return errors for a metric check with no threshold, or with a window finer than the source's resolution."""
    if not check.is_metric:
        return []
    seconds = float(values["window_minutes"]) * 60
    if seconds <= 0:
        return ["“window_minutes” must be greater than 0."]
    if seconds < check.resolution_seconds:
        resolution_minutes = f"{check.resolution_seconds / 60:g}"
        return [
            f"{provider_name} requires a window of at least {resolution_minutes} minutes for “{check.title}” "
            f"(got {seconds / 60:g}). Choose a longer window or another source."
        ]
    if values.get("below") is None and values.get("above") is None:
        return ["A threshold is required. Set “below”, “above” or both."]
    return []
