"""What a plan records about the present failure: the changes around it, and any caution. Calls no provider."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from operator import attrgetter

from apps.core.clock import database_now
from apps.deployments.models import Deployment, Environment
from apps.incidents.causes import MAX_DETECTION_DELAY, PresentFailure, Suspect
from apps.releases.dependencies import list_failures
from apps.rollbacks.models import Finding, StoredRecentChanges
from apps.rollbacks.planning.cautions import Caution, Concern, find_caution, list_rollouts
from apps.rollbacks.planning.changes import Change, ChangeHistory, ChangeKind, load_histories

SUGGESTION_FINDING_CODE = "suggested_action"
NO_CONCERN = "roll_back_code"  # what a plan stores in place of a `Concern`


@dataclass(frozen=True)
class RecentChanges:
    """`changes` are oldest first. `suspect` is no default target, but is a cause only if it has a `reason`."""

    changes: Sequence[Change]
    caution: Caution | None
    suspect: Suspect | None

    def describe_caution(self, target: Deployment, replaced: Deployment | None) -> str:
        """Return the fact that speaks against a rollback from `replaced` to `target`, or ""."""
        if self.caution:
            return self.caution.text if self.caution.applies_to(target, replaced) else ""
        return "The target has the same code as the live release." if target.has_same_release(replaced) else ""

    def with_replacement(self, environment: Environment) -> RecentChanges:
        """Add a caution if the suspect has been replaced, so that no one rolls back twice unawares."""
        suspect, live = self.suspect, environment.live
        if self.caution or suspect is None or live is None or live.has_failed_verification or live.good is False:
            return self
        if suspect.deployment.pk in (live.pk, environment.desired_id):
            return self
        text = f"{suspect.deployment.get_name_beside(live)} is no longer live."
        return replace(self, caution=Caution(Concern.EARLIER_REMEDY, text))

    def as_finding(self, target: Deployment, replaced: Deployment | None) -> Finding:
        """Return the finding that a plan stores. A warning keeps the plan from starting automatically."""
        warning = self.describe_caution(target, replaced)
        return Finding(
            level="warning" if warning else "ok",
            code=SUGGESTION_FINDING_CODE,
            text=warning or "The recent changes are recorded with this plan.",
            recent_changes=StoredRecentChanges(
                suggested_action=self.caution.concern if self.caution else NO_CONCERN,
                changes=[row.serialize() for row in self.changes],
                unknowns=[],
            ),
        )


def find_suggestion_finding(findings: Sequence[Finding]) -> Finding | None:
    """Return what `RecentChanges.as_finding` added to a plan. Roll-forwards and older plans have none."""
    return next((finding for finding in findings if finding.get("code") == SUGGESTION_FINDING_CODE), None)


def list_recent_changes(
    environment: Environment, failure: PresentFailure, history: ChangeHistory | None = None
) -> RecentChanges:
    """Return what changed around the failure, and which dependencies failed since. `history` is up to `closed_at`."""
    now = database_now()
    outages = list_failures(environment, failure.started_at - MAX_DETECTION_DELAY, now)
    outages = [outage for outage in outages if outage.started_at <= (failure.resolved_at or now)]
    history = history or load_histories([environment], until=failure.closed_at)[environment.pk]
    changes = history.list_changes(failure.started_at)
    changes += [Change(ChangeKind.DEPENDENCY, row.started_at, row.description) for row in outages]
    rollouts = list_rollouts(environment, failure)
    caution = find_caution(history, failure, rollouts, outages, now)
    return RecentChanges(sorted(changes, key=attrgetter("at")), caution, rollouts[0].suspect if rollouts else None)
