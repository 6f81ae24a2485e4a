"""The records in the Vercel simulator's state, which the simulated sites and code hosts also read.

Times are epoch milliseconds.
"""

from typing import Any, NotRequired, TypedDict


class Team(TypedDict):
    id: str
    slug: str
    name: str
    user: str


class Deployment(TypedDict):
    id: str
    name: str
    project: str
    team: str
    url: str
    version: str
    commit: str
    author: str
    message: str
    broken: bool
    target: str | None  # None for a preview
    created: int
    ready: int
    state: str
    substate: str | None
    promoted_at: int | None
    removed: bool
    meta: dict[str, str]
    env: dict[str, str]
    ready_at: NotRequired[int | None]  # when a running build finishes
    stays_staged: NotRequired[bool]
    untold: NotRequired[list[str]]  # the keys of deleted sensitive variables, whose values stay hidden


class Alias(TypedDict):
    uid: str
    deployment: str | None
    before: str | None  # the previous deployment, which the edge serves for a while
    moved_at: int


class AliasMove(TypedDict):
    alias: str
    at: int | None  # None if it never happens
    fails: bool
    status: str


class AliasJob(TypedDict):
    type: str
    fromDeploymentId: str | None
    toDeploymentId: str
    requestedAt: int
    pending_until: int
    moves: list[AliasMove]
    skipped: bool


class Project(TypedDict):
    id: str
    name: str
    accountId: str
    createdAt: int
    aliases: dict[str, Alias]  # the production domains
    others: dict[str, Alias]  # aliases that were assigned by hand
    job: AliasJob | None
    pinned: bool
    rollbackDescription: dict[str, object] | None
    autoAssignCustomDomains: bool
    paused: bool
    env: list[dict[str, Any]]  # variables and routing rule versions are stored as clients send them
    routes: list[dict[str, Any]]
    skewProtectionBoundaryAt: NotRequired[int]
    skewProtectionMaxAge: NotRequired[int]
