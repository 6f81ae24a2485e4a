"""The result of a readiness check, and the state that several results add up to."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from dataclasses import dataclass

from django.db import models

from apps.readiness.fixes import Fix

NO_TARGET_CODE = "no_target"
REFUSED_TARGET_CODE = "target_made_worse"
AUTOMATIC_WAIT_CODE = "automatic_rollback_waits"
TARGET_MISMATCH_CODE = "target_mismatch"


class ReadinessState(models.TextChoices):
    """The state of a check or an environment, worst first. `NOT_READY`: the rollback is known to fail."""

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
    PLAYBOOK_CHECKS = "playbook_checks", "Playbook checks"
    APPROVERS = "approvers", "Approvers"
    PAGING = "paging", "Paging"
    SCHEMA = "schema", "Database schema"
    BACKUP = "backup", "Backup"
    DRILL = "drill", "Last proven"


TARGET_CHECKS = (CheckName.TARGET, CheckName.IMAGES, CheckName.SCHEMA)


class NoteCode(models.TextChoices):
    """Who could act in an emergency, or what would stop them. The values are part of the API."""

    STARTS_ALONE = "starts_alone"
    NEEDS_SECOND_USER = "needs_second_user"
    DEPENDS_ON_ONE_USER = "depends_on_one_user"
    NO_APPROVER = "no_approver"
    NO_APPROVER_FOR_IMPACT = "no_approver_for_impact"
    OTHER_INCIDENT = "other_incident"
    WAITING_PERIOD = "waiting_period"
    BREAK_GLASS_OFF = "break_glass_off"
    DATA_LOSS_COVERED = "data_loss_covered"
    DATA_LOSS_NOT_COVERED = "data_loss_not_covered"
    FIX_COVERED = "fix_covered"
    FIX_NOT_COVERED = "fix_not_covered"
    NO_RESTORE_APPROVER = "no_restore_approver"
    NO_FIX_APPROVER = "no_fix_approver"
    DEPLOYMENT_FREEZE = "deployment_freeze"
    ADDED_APPROVERS = "added_approvers"
    REDUCED_APPROVERS = "reduced_approvers"
    EXTERNAL_CHAT = "external_chat"
    INELIGIBLE_BACKUP = "ineligible_backup"
    INELIGIBLE_ON_CALL = "ineligible_on_call"
    SEPARATED_CREDENTIAL = "separated_credential"


@dataclass(frozen=True)
class Note:
    """A fact to know before an incident. It is shown with its result, and changes no state and notifies no one."""

    code: str
    message: str


@dataclass(frozen=True)
class CheckResult:
    """One finding of a check. Unless it is ready, it has a `cause` and a `fix`.

    `cause` identifies the problem across evaluations and environments, such as `credentials:<connection ID>`, so that
    it is notified once. `message` may be shown to everyone who can see the environment's internal details.
    `fingerprint` identifies the request that failed, so that an inconclusive repeat of it keeps this result.
    `is_expected` marks the normal consequence of a rollback. It keeps its state, but is not urgent and notifies no one.
    `value` is the fact that a ready result rests on, in a few words, such as the runner's name.
    `lacks_evidence` marks a result that is ready only because nothing has failed, so that it is not shown as a pass.
    """

    name: CheckName
    state: ReadinessState
    message: str
    cause: str = ""
    fix: Fix | None = None
    fingerprint: str = ""
    notes: tuple[Note, ...] = ()
    is_expected: bool = False
    value: str = ""
    lacks_evidence: bool = False

    @property
    def code(self) -> str:
        """The kind of problem, which is its cause without the subject. Empty if the result is ready."""
        return self.cause.partition(":")[0]

    @property
    def has_ineligible_on_call(self) -> bool:
        return any(note.code == NoteCode.INELIGIBLE_ON_CALL for note in self.notes)

    @property
    def has_separated_credential(self) -> bool:
        return any(note.code == NoteCode.SEPARATED_CREDENTIAL for note in self.notes)

    @property
    def predicts_refusal(self) -> bool:
        """Whether a note names something that would be refused, so that it must be seen even if the result is ready."""
        codes = (
            NoteCode.NO_APPROVER_FOR_IMPACT,
            NoteCode.NO_RESTORE_APPROVER,
            NoteCode.NO_FIX_APPROVER,
            NoteCode.EXTERNAL_CHAT,
            NoteCode.INELIGIBLE_BACKUP,
            NoteCode.INELIGIBLE_ON_CALL,
        )
        return any(note.code in codes for note in self.notes)


def classify_failure(*, is_conclusive: bool, stops_run: bool) -> ReadinessState:
    """Return the state for a failed test of something that a rollback uses.

    A timeout, a rate limit or a server error is not conclusive. `stops_run` means that a required step is known to fail
    for this reason, which is not so for an optional step, a follow-up check or an error that may not affect any step.
    """
    if not is_conclusive:
        return ReadinessState.UNKNOWN
    return ReadinessState.NOT_READY if stops_run else ReadinessState.AT_RISK


def build_fingerprint(*request: object) -> str:
    """Return a short hash of the JSON values that define a request."""
    return hashlib.sha256(json.dumps(request, sort_keys=True, default=str).encode()).hexdigest()[:16]


def get_worst_state(results: Iterable[CheckResult]) -> ReadinessState:
    """Return the worst state among the results, or unknown if there are none."""
    states = {result.state for result in results}
    return next((state for state in ReadinessState if state in states), ReadinessState.UNKNOWN)
