"""The result of a target trial, as stored in `Deployment.stored_trial`. No I/O."""

from __future__ import annotations

from collections import defaultdict
from datetime import datetime

from pydantic import BaseModel

from apps.deployments.models import Deployment
from apps.health.path_types import PathState
from rollback_portal.text import join_names, pluralise

WORST_FIRST = (PathState.FAILING, PathState.CHANGED, PathState.UNKNOWN, PathState.PASSING)
MAX_NAMED_PATHS = 3
VERBS = {
    PathState.PASSING: ("works", "work"),
    PathState.FAILING: ("fails", "fail"),
    PathState.CHANGED: ("is a different page", "are different pages"),
    PathState.UNKNOWN: ("is unknown", "are unknown"),
}


class PathOutcome(BaseModel, frozen=True):
    """How one path responded at one URL. Unless it passed, `detail` says why, and an unknown one has a `remedy`."""

    state: PathState = PathState.UNKNOWN
    status: int | None = None
    detail: str = ""
    remedy: str = ""

    @property
    def is_faulty(self) -> bool:
        return self.state in (PathState.FAILING, PathState.CHANGED)

    @property
    def is_unresponsive(self) -> bool:
        return self.state is PathState.FAILING and self.status is None


class PathComparison(BaseModel, frozen=True):
    """One path at the public URL and at the target's deployment URL."""

    path: str
    live: PathOutcome
    target: PathOutcome

    @property
    def is_inconclusive(self) -> bool:
        """Whether both URLs were requested and neither showed whether the path works, as when it is always cached."""
        return self.target.state is PathState.UNKNOWN and bool(self.live.remedy)


class Trial(BaseModel, frozen=True):
    """A comparison of a rollback target with the live release. `checked_at` is when it began."""

    checked_at: datetime
    live_version: str
    target_version: str
    paths: list[PathComparison]
    # The names that tell two deployments of one version apart. Earlier versions of the portal stored none.
    live_name: str = ""
    target_name: str = ""

    @property
    def outcome(self) -> PathOutcome:
        """The target's worst outcome. An inconclusive path counts only if all are."""
        measured = [row for row in self.paths if not row.is_inconclusive]
        return min((row.target for row in measured or self.paths), key=lambda row: WORST_FIRST.index(row.state))

    @property
    def summary(self) -> str:
        """Such as "`/checkout` fails on v2.4 and works on v2.3". Paths that work on both are named only if all do."""
        notable = [row for row in self.paths if {row.live.state, row.target.state} != {PathState.PASSING}]
        paths_by_states = defaultdict(list)
        for row in sorted(notable or self.paths, key=lambda row: WORST_FIRST.index(row.target.state)):
            paths_by_states[row.live.state, row.target.state].append(f"`{row.path}`")
        return "; ".join(self._describe(paths, *states) for states, paths in paths_by_states.items())

    @property
    def description(self) -> str:
        """The summary and the target's problem, as plain sentences."""
        return f"{self.summary.replace('`', '')}. {self.outcome.detail}".strip()

    def _describe(self, paths: list[str], live: PathState, target: PathState) -> str:
        subject = join_names(paths, limit=MAX_NAMED_PATHS)
        live_verb, target_verb = pluralise(len(paths), *VERBS[live]), pluralise(len(paths), *VERBS[target])
        live_name, target_name = self.live_name or self.live_version, self.target_name or self.target_version
        if live is PathState.UNKNOWN:
            return f"{subject} {target_verb} on {target_name}"
        if live is target:
            return f"{subject} {target_verb} on both {live_name} and {target_name}"
        return f"{subject} {live_verb} on {live_name} and {target_verb} on {target_name}"


def get_stored_trial(target: Deployment) -> Trial | None:
    return Trial.model_validate(target.stored_trial) if target.stored_trial else None
