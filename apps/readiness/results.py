"""The result of a readiness check, and the state that several results add up to."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from django.db import models


class ReadinessState(models.TextChoices):
    """The state of a check or an environment, worst first. `NOT_READY` means that a proposal would be refused."""

    NOT_READY = "not_ready", "Not ready"
    AT_RISK = "at_risk", "At risk"
    UNKNOWN = "unknown", "Unknown"
    READY = "ready", "Ready"


class CheckName(models.TextChoices):
    """What a result is about. The values are part of the API."""

    TARGET = "target", "Rollback target"
    IMAGES = "images", "Images"
    CREDENTIALS = "credentials", "Credentials"
    RUNNER = "runner", "Runner"
    PLAYBOOK = "playbook", "Playbook"
    APPROVERS = "approvers", "Approvers"
    PAGING = "paging", "Paging"
    SCHEMA = "schema", "Database schema"
    BACKUP = "backup", "Backup"
    DRILL = "drill", "Last proven"


@dataclass(frozen=True)
class Fix:
    """How to fix a failing check: an imperative sentence, and the path of the page on which to do it."""

    instruction: str
    url: str


@dataclass(frozen=True)
class CheckResult:
    """One finding of a check. Unless it is ready, it has a `cause` and a `fix`.

    `cause` identifies the problem across evaluations and environments, such as `credentials:<connection ID>`, so that
    it is notified once. `message` may be shown to everyone who can see the environment's internal details.
    """

    name: CheckName
    state: ReadinessState
    message: str
    cause: str = ""
    fix: Fix | None = None


def get_worst_state(results: Iterable[CheckResult]) -> ReadinessState:
    """Return the worst state among the results, or unknown if there are none."""
    states = {result.state for result in results}
    return next((state for state in ReadinessState if state in states), ReadinessState.UNKNOWN)
