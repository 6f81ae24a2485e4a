"""Why a run exists. It is defined below the rollbacks app, because releases and incidents also depend on it."""

from __future__ import annotations

from enum import StrEnum
from uuid import UUID

from django.db.models import Q

PURPOSE_FIELDS = ("kind", "undoes_id", "restores_flags_of")  # for `only()`


class RunPurpose(StrEnum):
    """Derived from a run's `kind`, `undoes_id` and `restores_flags_of`, and never stored.

    Each `match` lists every purpose and has no default, so that mypy reports the ones that miss a new purpose.
    Whether a run ships new code or loses data depends on its plan, whatever its purpose.
    """

    ROLL_BACK = "roll_back"
    UNDO = "undo"  # of a restore, or of a rollback that made things worse
    DEPLOY_FIX = "deploy_fix"
    RESTORE_FLAGS = "restore_flags"  # turns on the flags that another run turned off

    @classmethod
    def derive(cls, kind: str, undoes_id: UUID | str | None, restores_flags_of: UUID | str | None) -> RunPurpose:
        if kind == "rollback":
            return cls.UNDO if undoes_id else cls.ROLL_BACK
        return cls.RESTORE_FLAGS if restores_flags_of else cls.DEPLOY_FIX

    def get_lookups(self) -> dict[str, object]:
        """Return the field lookups that match runs with this purpose."""
        match self:
            case RunPurpose.ROLL_BACK | RunPurpose.UNDO:
                return {"kind": "rollback", "undoes_id__isnull": self is RunPurpose.ROLL_BACK}
            case RunPurpose.DEPLOY_FIX | RunPurpose.RESTORE_FLAGS:
                return {"kind": "forward", "restores_flags_of__isnull": self is RunPurpose.DEPLOY_FIX}

    @property
    def noun(self) -> str:
        match self:
            case RunPurpose.ROLL_BACK:
                return "rollback"
            case RunPurpose.UNDO:
                return "undo"
            case RunPurpose.DEPLOY_FIX:
                return "roll-forward"
            case RunPurpose.RESTORE_FLAGS:
                return "flag change"

    @property
    def is_backward(self) -> bool:
        """Whether the run returns to an earlier state during an open incident. A release that it restores is pinned."""
        match self:
            case RunPurpose.ROLL_BACK | RunPurpose.UNDO:
                return True
            case RunPurpose.DEPLOY_FIX | RunPurpose.RESTORE_FLAGS:
                return False

    @property
    def is_remedy(self) -> bool:
        """Whether the run follows a playbook to end the fault. The others reverse what such a run did."""
        match self:
            case RunPurpose.ROLL_BACK | RunPurpose.DEPLOY_FIX:
                return True
            case RunPurpose.UNDO | RunPurpose.RESTORE_FLAGS:
                return False

    @property
    def affects_recovery(self) -> bool:
        """Whether the run is part of the incident response: it has checklists, and can change the incident's state."""
        match self:
            case RunPurpose.ROLL_BACK | RunPurpose.UNDO | RunPurpose.DEPLOY_FIX:
                return True
            case RunPurpose.RESTORE_FLAGS:
                return False

    @property
    def deploys_fix(self) -> bool:
        """Whether the run's success lifts an earlier rollback's pin."""
        match self:
            case RunPurpose.DEPLOY_FIX:
                return True
            case RunPurpose.ROLL_BACK | RunPurpose.UNDO | RunPurpose.RESTORE_FLAGS:
                return False

    @property
    def restores_known_fault(self) -> bool:
        """Whether the run's target is known to be faulty, even if no check shows the fault."""
        match self:
            case RunPurpose.UNDO:
                return True
            case RunPurpose.ROLL_BACK | RunPurpose.DEPLOY_FIX | RunPurpose.RESTORE_FLAGS:
                return False


BACKWARD_PURPOSES = tuple(purpose for purpose in RunPurpose if purpose.is_backward)
REMEDY_PURPOSES = tuple(purpose for purpose in RunPurpose if purpose.is_remedy)
RECOVERY_PURPOSES = tuple(purpose for purpose in RunPurpose if purpose.affects_recovery)


def build_purpose_filter(*purposes: RunPurpose, prefix: str = "") -> Q:
    """Match runs with any of the purposes. `prefix` is the path from another model, such as "rollbacks__"."""
    assert purposes, "An empty filter would match every run."
    condition = Q()
    for purpose in purposes:
        condition |= Q(**{f"{prefix}{lookup}": value for lookup, value in purpose.get_lookups().items()})
    return condition
