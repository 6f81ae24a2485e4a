"""The checker's input: frozen dataclasses, with all times in Unix seconds from a single host's clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from tests.faults.rows import (
    ApprovalRequest,
    Attempt,
    Cursor,
    Event,
    FailedEvent,
    Freeze,
    Group,
    Notice,
    Rollback,
    Step,
)


@dataclass(frozen=True)
class Violation:
    """An invariant violation: the check that found it, its subject and a description."""

    check: str
    subject: str
    what: str


@dataclass(frozen=True)
class Operation:
    """One line of a client history, in Jepsen's format: `f` is the operation's name and `op` its ID.

    `info` means indeterminate: the operation may or may not have happened.
    """

    proc: str
    op: str
    type: str  # invoke, ok, fail, info
    f: str
    value: Mapping[str, Any]
    mono: float
    wall: float


@dataclass(frozen=True)
class JournalEntry:
    """A mutating request recorded by a simulator. `effects` were persisted before it responded."""

    id: int
    slug: str
    method: str
    path: str
    digest: str
    body: str
    attempt_id: str
    fault: str
    received_at: float
    effect_at: float | None
    effects: tuple[Mapping[str, Any], ...]
    answered_at: float | None
    status: int | None
    ending: str
    query: Mapping[str, Any] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_definite(self) -> bool:
        """Whether the client received a complete response with a definite outcome."""
        return self.ending == "answered" and self.status is not None and self.status < 500

    @property
    def is_false_failure(self) -> bool:
        """Whether the simulator applied the request but reported a definite failure."""
        refused = self.fault == "status_after" and self.status is not None and self.status < 500
        return bool(self.effects) and (self.fault == "error_body" or refused)


@dataclass(frozen=True)
class Email:
    """An email that the campaign's SMTP server accepted."""

    message_id: str
    to: str
    body: str


@dataclass(frozen=True)
class Mailbox:
    """An address in the seed data. One without a `person` follows status updates, by a rule or as a subscriber."""

    organisation: str
    address: str
    person: str = ""
    name: str = ""
    role: str = ""


@dataclass(frozen=True)
class Anchor:
    """An audit log hash stored outside the database, and the file that holds it."""

    organisation: str
    seq: int
    hash: str
    file: str = ""


@dataclass(frozen=True)
class Frame:
    """A frame shown to a viewer: its ID and the run state it reported. `page` is a page fetched at that time."""

    viewer: str
    connection: int
    id: int
    rollback: str = ""
    state: str = ""
    full: str = ""
    page: str = ""


@dataclass(frozen=True)
class ReceivedEvent:
    """An event received by a viewer; `connection` numbers the viewer's successive connections."""

    connection: int
    seq: int
    kind: str
    subject: str


@dataclass(frozen=True)
class ViewerSession:
    """The events that a client following an incident received before it left, in order."""

    viewer: str
    incident: str
    left_at: float
    received_events: tuple[ReceivedEvent, ...]


@dataclass(frozen=True)
class RunSnapshot:
    """A sampled run state; `code` is the lease holder's schema epoch and `database_epoch` the database's."""

    rollback: str
    state: str
    fence: int
    code: int
    database_epoch: int | None
    at: float


@dataclass(frozen=True)
class Limits:
    """Time limits in seconds. `slack` allows for clock resolution and recording delay.

    Production timings apply from `production_from` (Unix time). Anchoring is not checked without `anchor_seconds`.
    """

    send_seconds: float = 20.0
    heal_seconds: float = 60.0
    slack: float = 0.01
    shown_seconds: float = 15.0
    anchor_seconds: float | None = None
    production_from: float = float("inf")
    production_send_seconds: float = 21.0

    def get_send_limit(self, intended_at: float) -> float:
        """Return the maximum delay between an intent and the receipt of its request."""
        return self.send_seconds if intended_at < self.production_from else self.production_send_seconds


@dataclass(frozen=True)
class Evidence:
    """Everything recorded during a campaign."""

    collected_at: float
    healed_at: float | None = None
    limits: Limits = Limits()
    operations: Sequence[Operation] = ()
    journal: Sequence[JournalEntry] = ()
    states: Mapping[str, Any] = field(default_factory=dict)
    rollbacks: Mapping[str, Rollback] = field(default_factory=dict)
    groups: Mapping[str, Group] = field(default_factory=dict)
    steps: Sequence[Step] = ()
    attempts: Mapping[str, Attempt] = field(default_factory=dict)
    questions: Mapping[str, ApprovalRequest] = field(default_factory=dict)
    freezes: Sequence[Freeze] = ()
    events: Sequence[Event] = ()
    heads: Mapping[str, tuple[int, str]] = field(default_factory=dict)
    notices: Mapping[str, Notice] = field(default_factory=dict)
    cursors: Sequence[Cursor] = ()
    failed_events: Sequence[FailedEvent] = ()
    mailboxes: Sequence[Mailbox] = ()
    emails: Sequence[Email] = ()
    deliveries: frozenset[str] = frozenset()
    connections: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    anchors: Sequence[Anchor] = ()
    frames: Sequence[Frame] = ()
    viewings: Sequence[ViewerSession] = ()
    sightings: Sequence[RunSnapshot] = ()
    moved: frozenset[str] = frozenset()  # runs whose production was changed externally
    log_lines: Mapping[str, Sequence[int]] = field(default_factory=dict)
    texts: Mapping[str, str] = field(default_factory=dict)
    leaks: Sequence[tuple[str, str]] = ()
    canaries: Mapping[str, str] = field(default_factory=dict)

    def may_be_undone(self, rollback: Rollback, position: int) -> bool:
        """Return whether an external change may have reverted the step, making it appear unapplied once."""
        return rollback.id in self.moved and bool(rollback.planned.get(position, {}).get("serves_traffic"))

    def blocks(self, freeze: Freeze, rollback: Rollback) -> bool:
        """Return whether the freeze applies to the run or to another member of its group."""
        return any(map(freeze.covers, self.members_of.get(rollback.group, [rollback])))

    @cached_property
    def members_of(self) -> Mapping[str, list[Rollback]]:
        """The runs of each group."""
        return {key: [run for run in self.rollbacks.values() if run.group == key] for key in self.groups}

    @cached_property
    def events_of(self) -> Mapping[str, list[Event]]:
        """The events about each subject, oldest first."""
        grouped: dict[str, list[Event]] = {}
        for event in sorted(self.events, key=lambda event: (event.committed_at, event.seq or 0)):
            grouped.setdefault(event.subject, []).append(event)
        return grouped

    @cached_property
    def sightings_of(self) -> Mapping[str, list[RunSnapshot]]:
        """The snapshots of each run, in order."""
        grouped: dict[str, list[RunSnapshot]] = {}
        for sighting in self.sightings:
            grouped.setdefault(sighting.rollback, []).append(sighting)
        return grouped

    @cached_property
    def steps_of(self) -> Mapping[str, list[Step]]:
        """The steps of each run, in order."""
        grouped: dict[str, list[Step]] = {}
        for step in sorted(self.steps, key=lambda step: step.position):
            grouped.setdefault(step.rollback, []).append(step)
        return grouped

    @cached_property
    def attempts_of(self) -> Mapping[str, list[Attempt]]:
        """The attempts of each run, in the order in which they were intended."""
        grouped: dict[str, list[Attempt]] = {}
        for attempt in sorted(self.attempts.values(), key=lambda attempt: attempt.intended_at):
            grouped.setdefault(attempt.rollback, []).append(attempt)
        return grouped

    @cached_property
    def entries_of(self) -> Mapping[str, list[JournalEntry]]:
        """The requests received by the simulators, by attempt ID."""
        grouped: dict[str, list[JournalEntry]] = {}
        for entry in self.journal:
            grouped.setdefault(entry.attempt_id, []).append(entry)
        return grouped

    @cached_property
    def intents(self) -> Mapping[str, float]:
        """The commit time of each attempt's intent: that of the run's first audit event after `intended_at`."""
        committed_at = {}
        for rollback, attempts in self.attempts_of.items():
            commit_times = [event.committed_at for event in self.events_of.get(rollback, [])]
            for attempt in attempts:
                committed_at[attempt.id] = min(
                    (commit_time for commit_time in commit_times if commit_time >= attempt.intended_at),
                    default=float("inf"),
                )
        return committed_at

    @cached_property
    def sent(self) -> list[tuple[JournalEntry, Attempt, Rollback]]:
        """Each request of a known attempt, with its attempt and run, in order of receipt."""
        pairs = [
            (entry, self.attempts[entry.attempt_id]) for entry in self.journal if entry.attempt_id in self.attempts
        ]
        return [(entry, attempt, self.rollbacks[attempt.rollback]) for entry, attempt in pairs]

    def get_planned_step(self, attempt: Attempt) -> Mapping[str, Any]:
        """Return the attempt's step in the approved plan, or an empty mapping."""
        return self.rollbacks[attempt.rollback].planned.get(attempt.position, {})
