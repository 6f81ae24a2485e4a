"""The emergency rule: what one responder may do without approval. Pages, readiness and operations all use `may_use`.

Postgres enforces the same rule in `is_covered_by_break_glass`.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from django.db.models import Q

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import get_visibility, may
from apps.approvals.baseline.entries import load_entries
from apps.approvals.rules.matching import ReachLike
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from rollback_portal.text import join_names

DISABLED_MESSAGE = "Break-glass is disabled for this organisation, so another user must approve."
# It names no environment, because the reader may not be allowed to see it.
SHARED_RESOURCES_MESSAGE = (
    "You cannot act alone, because this plan changes resources shared with a production environment in which you "
    "may not propose rollbacks. Ask a responder who may propose both here and there, or ask an administrator for that "
    "permission."
)


@dataclass(frozen=True)
class BreakGlassRule:
    """Whether one responder may roll back alone, and the two options that extend that."""

    enabled: bool = False
    covers_fix: bool = False
    covers_data_loss: bool = False

    @classmethod
    def from_parts(cls, parts: frozenset[str]) -> BreakGlassRule:
        return cls(True, "fix" in parts, "data_loss" in parts) if "" in parts else cls()

    @property
    def parts(self) -> frozenset[str]:
        """The names of the rule's baseline entries."""
        settings = {"": True, "fix": self.covers_fix, "data_loss": self.covers_data_loss}
        return frozenset(part for part, is_on in settings.items() if self.enabled and is_on)

    @property
    def scope(self) -> str:
        """Completes "One responder can …" for an enabled rule."""
        actions = {
            "roll back": True,
            "deploy the fix": self.covers_fix,
            "run steps that lose data": self.covers_data_loss,
        }
        return join_names([action for action, is_covered in actions.items() if is_covered], "and")


RECOMMENDED_RULE = BreakGlassRule(enabled=True, covers_fix=True)


@dataclass(frozen=True)
class EmergencyAction:
    """Something that a responder wants to do without approval. `refusal` says why no rule could cover it now."""

    environment: Any
    incident_id: UUID | None = None
    deploys_fix: bool = False
    loses_data: bool = False
    refusal: str = ""
    reach: ReachLike | None = None  # None if no plan is involved
    incident_to_reopen: Any = None  # set if reopening it ends the refusal
    # Matches the requests for the same action whose subject differs, as that of a run that was proposed again does.
    earlier_requests: Q = field(default_factory=Q, compare=False)


def load_rule(organisation_id: UUID) -> BreakGlassRule:
    """Return the rule in force: what both the organisation's settings and its baseline allow. One query."""
    entries = load_entries(organisation_id, [Selector(EntryKind.BREAK_GLASS)])
    return BreakGlassRule.from_parts(frozenset(entry.part for entry in entries if entry.live and entry.approved))


def may_use(person: Person, action: EmergencyAction, rule: BreakGlassRule | None = None) -> PermissionResult:
    """Check whether the person may take the action with break-glass now. Pass `rule` if it is already loaded."""
    rule = rule or load_rule(person.organisation_id)
    if not rule.enabled:
        return deny(DISABLED_MESSAGE)
    permission = may(person, PROPOSE, action.environment)
    if not permission:
        return permission
    if action.loses_data and not rule.covers_data_loss:
        return deny("Your break-glass rule does not cover steps that lose data, so another user must approve.")
    if action.deploys_fix and not rule.covers_fix:
        return deny(
            "Your break-glass rule does not cover deploying the fix, which includes a new build and turning a flag "
            "back on, so another user must approve."
        )
    if not (permission := may_reach(person, action.reach)):
        return permission
    return deny(action.refusal) if action.refusal else ALLOWED


def may_reach(person: Person, reach: ReachLike | None) -> PermissionResult:
    """Check that the person may propose wherever a plan reaches, as break-glass and self-approval both require."""
    permitted = get_visibility(person, PROPOSE)
    if reach and not permitted.unrestricted and not all(map(permitted.includes, reach.scopes)):
        return deny(SHARED_RESOURCES_MESSAGE)
    return ALLOWED
