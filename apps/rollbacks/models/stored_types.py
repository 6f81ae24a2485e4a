"""Types of the JSON that a run stores next to its plan. The plan itself is described in `planning/plan_types.py`.

Existing rows keep their keys, so a key is never renamed and a new key is optional. Timestamps are ISO 8601.
"""

from __future__ import annotations

from typing import NotRequired, TypedDict


class StoredChange(TypedDict):
    """A serialized `Change`."""

    kind: str
    at: str
    text: str
    run_url: NotRequired[str]
    run_reference: NotRequired[str]


class StoredRecentChanges(TypedDict):
    """What had changed before the incident when the plan was built."""

    suggested_action: str
    changes: list[StoredChange]
    unknowns: list[dict[str, str]]  # with a "kind" and a "text"


class Finding(TypedDict):
    """A note for approvers that is not part of the approved content."""

    level: str  # "ok", "warning", "error" or "unknown"
    text: str
    code: NotRequired[str]
    read_at: NotRequired[str]  # when the database's schema was read
    recent_changes: NotRequired[StoredRecentChanges]


class Indicator(TypedDict):
    """The status of one phase of an action: "requested", "accepted" or "serving"."""

    state: str  # "waiting", "running", "done", "failed" or "unknown"
    text: str
    at: str


class StoredReading(TypedDict):
    """One line of a step's latest verification, or of the output of a long-running call."""

    mark: str
    text: str


class StoredHold(TypedDict):
    """A serialized `HoldProgress`."""

    needed_seconds: float
    looked_at: str
    since: str | None
    lost_seconds: float


class StoredCheckStatus(TypedDict):
    """A serialized `CheckStatus`."""

    mark: str
    text: str
    at: str
    not_since: str | None


class StoredComparison(TypedDict):
    """A serialized `CountComparison`."""

    name: str
    before: int
    after: int | None
    difference: int | None
    lost: int
    within_limits: bool
    before_release: NotRequired[int | None]
    lost_since_release: NotRequired[int | None]


class ReleaseBaseline(TypedDict):
    """The row counts at a point in time before a release."""

    counts: dict[str, int]
    at: str
    release: str  # version


class StoredBuild(TypedDict):
    """A build that a step created, promoted or found to be live."""

    reference: str
    commit: str
    url: str
    is_live: bool


class StepBaseline(TypedDict, total=False):
    """What a step found before it changed or compared anything, and the results that are read later."""

    already: list[str]  # the parts that were already in the desired state
    merge_commit: str  # set once a merge is verified
    build: StoredBuild
    workflow_url: str  # of a CI run that succeeded
    workflow_commit: str

    # Row count checks
    before: dict[str, int]  # the counts just before the run
    uncounted: str  # why there are none
    released: ReleaseBaseline
    compared: list[StoredComparison]


class StoredEffect(TypedDict):
    """A serialized `Effect`."""

    operation: str
    value: str
    positions: list[int]
    items: list[list[str]]  # each a name and a value
    outcome: str
