"""The typed effects of a plan, and the wording in which every page and message states them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from django.db.models import TextChoices

from apps.deployments.models import RunPurpose
from apps.playbooks.definition import EffectKind, Operation


class EffectOutcome(TextChoices):
    """What a run was observed to have done about one effect."""

    PENDING = "pending", "Waiting"
    IN_PROGRESS = "in_progress", "Running"
    DONE = "done", "Done"
    ALREADY_DONE = "already_done", "Already in place"
    UNVERIFIED = "unverified", "Completed, not verified"
    PARTIAL = "partial", "Partly done"
    UNKNOWN = "unknown", "Outcome unknown"
    UNDONE = "undone", "Undone"
    NOT_DONE = "not_done", "Not done"


class Wording(NamedTuple):
    """An operation as a plan, a result, a title and after "Approve". Without a title, the playbook names the run."""

    summary: str
    result: str
    title: str = ""
    short_title: str = ""


WORDING = {
    Operation.RESTORE_DATA: Wording(
        "Restore data {value}", "Restored data {value}", "Restore {subject} data {value}", "restore of {subject}"
    ),
    Operation.CHANGE_DATA: Wording(
        "Change data ({value})", "Changed data ({value})", "Change {subject} data ({value})", "data change on {subject}"
    ),
    Operation.ROLL_BACK: Wording(
        "Roll back to {value}", "Rolled back to {value}", "Roll back {subject} to {value}", "rollback of {subject}"
    ),
    Operation.ROLL_BACK_CONFIGURATION: Wording(
        "Roll back to {value} (configuration only)",
        "Rolled back to {value} (configuration only)",
        "Roll back {subject} to {value} (configuration only)",
        "configuration rollback of {subject}",
    ),
    Operation.ROLL_BACK_BACKEND: Wording(
        "Roll back the backend to {value}",
        "Rolled back the backend to {value}",
        "Roll back the {subject} backend to {value}",
        "rollback of the {subject} backend",
    ),
    Operation.ROLL_FORWARD: Wording(
        "Roll forward to {value}",
        "Rolled forward to {value}",
        "Roll {subject} forward to {value}",
        "roll-forward of {subject}",
    ),
    Operation.REVERT_CONFIGURATION: Wording(
        "Revert {value}", "Reverted {value}", "Revert {value} on {subject}", "revert of {value} on {subject}"
    ),
    Operation.RESUME_GITOPS: Wording(
        "Hand control back to Git",
        "Handed control back to Git",
        "Hand control of {subject} back to Git",
        "sync of {subject} from Git",
    ),
    Operation.RESET_BRANCH: Wording(
        "Reset the branch to {value}",
        "Reset the branch to {value}",
        "Reset the {subject} branch to {value}",
        "reset of the {subject} branch",
    ),
    Operation.REVERT_PULL_REQUEST: Wording(
        "Revert {value}", "Reverted {value}", "Revert {value} on {subject}", "revert of {value} on {subject}"
    ),
    Operation.SHIP_BUILD: Wording(
        "Ship {value}", "Shipped {value}", "Ship {value} to {subject}", "build for {subject}"
    ),
    Operation.TURN_OFF_FLAGS: Wording(
        "Turn off {value}", "Turned off {value}", "Turn off {value} on {subject}", "flag change on {subject}"
    ),
    Operation.TURN_ON_FLAGS: Wording(
        "Turn on {value}", "Turned on {value}", "Turn on {value} on {subject}", "flag change on {subject}"
    ),
    Operation.CHANGE_FLAGS: Wording(
        "Change {value}", "Changed {value}", "Change {value} on {subject}", "flag change on {subject}"
    ),
    Operation.START_SERVICE: Wording(
        "Start {value}", "Started {value}", "Start {value} on {subject}", "start of {value} on {subject}"
    ),
    Operation.RESTART_SERVICE: Wording(
        "Restart {value}", "Restarted {value}", "Restart {value} on {subject}", "restart of {value} on {subject}"
    ),
    Operation.RUN_STEPS: Wording("Run {value}", "Ran {value}"),
    Operation.CLEAR_CACHE: Wording(
        "Clear the cache", "Cleared the cache", "Clear the {subject} cache", "cache purge on {subject}"
    ),
    Operation.MAINTENANCE: Wording("Take the service offline", "Took the service offline"),
}
UNDO_WORDING = Wording(
    "Undo the rollback and return to {value}",
    "Returned to {value}",
    "Undo rollback: return {subject} to {value}",
    "return of {subject} to {value}",
)
LABELS = {
    Operation.RESTORE_DATA: "Restore point",
    Operation.ROLL_BACK_BACKEND: "Backend release",
    Operation.START_SERVICE: "Containers",
    Operation.RESTART_SERVICE: "Containers",
    Operation.RUN_STEPS: "Steps",
    Operation.CLEAR_CACHE: "Cache",
    Operation.MAINTENANCE: "Downtime",
}


class EffectItem(NamedTuple):
    """One fact that an approver needs, such as a flag and its new value."""

    name: str
    value: str


@dataclass(frozen=True)
class Effect:
    """One thing that a plan does, through the steps at `positions`. `value` completes the operation's wording."""

    operation: Operation
    value: str
    positions: tuple[int, ...]
    items: tuple[EffectItem, ...] = ()
    outcome: EffectOutcome = EffectOutcome.PENDING
    purpose: RunPurpose = RunPurpose.ROLL_BACK  # of the run

    @property
    def wording(self) -> Wording:
        # An undo's switch is stored as a roll-forward, because released versions know no other operation for it.
        is_undo_switch = self.purpose is RunPurpose.UNDO and self.kind == EffectKind.RELEASE
        return UNDO_WORDING if is_undo_switch else WORDING[self.operation]

    @property
    def kind(self) -> EffectKind:
        return self.operation.kind

    @property
    def label(self) -> str:
        """The heading above the effect's details."""
        return LABELS.get(self.operation) or str(self.kind.label)

    @property
    def summary(self) -> str:
        """What the plan intends: "Roll back to v2.30.4"."""
        return self.wording.summary.format(value=self.value)

    @property
    def result(self) -> str:
        """What is known to have happened. Only a verified change is stated in the past tense."""
        if self.outcome == EffectOutcome.DONE:
            return self.wording.result.format(value=self.value)
        return f"{self.summary} ({self.outcome.label.lower()})"

    @property
    def is_complete(self) -> bool:
        """Whether all of its steps have succeeded and were not undone."""
        return self.outcome in {EffectOutcome.DONE, EffectOutcome.ALREADY_DONE, EffectOutcome.UNVERIFIED}

    @property
    def may_have_happened(self) -> bool:
        return self.outcome not in {EffectOutcome.PENDING, EffectOutcome.NOT_DONE, EffectOutcome.ALREADY_DONE}


@dataclass(frozen=True)
class Effects:
    """All effects of a plan, most serious first. A plan that only checks or notifies has none."""

    all: tuple[Effect, ...] = ()

    def __iter__(self) -> Iterator[Effect]:
        return iter(self.all)

    def __bool__(self) -> bool:
        return bool(self.all)

    def find(self, kind: EffectKind) -> Effect | None:
        return next((effect for effect in self.all if effect.kind == kind), None)

    @property
    def primary(self) -> Effect | None:
        """The effect after which the run is named."""
        return self.all[0] if self.all else None

    @property
    def release(self) -> Effect | None:
        """The release switch. Without one, the run's `target` is only a stand-in and must not be shown."""
        return self.find(EffectKind.RELEASE)

    @property
    def main(self) -> tuple[Effect, ...]:
        """The effects without those of kind `OTHER`, unless there are no others."""
        return tuple(effect for effect in self.all if effect.kind != EffectKind.OTHER) or self.all

    @property
    def summary(self) -> str:
        """The main effects in one line, without a final full stop."""
        return ". ".join(effect.summary for effect in self.main) or "Make no changes"

    @property
    def result(self) -> str:
        """The results of the main effects in one line, without a final full stop."""
        return ". ".join(effect.result for effect in self.main) or "Made no changes"
