"""Exports and imports what happened to a deployment: whether it went live, and the evidence against it.

A verification pass is left out, because a user cannot grant one. Every verdict here restricts a deployment, and a user
who may register deployments could restrict it further by marking it as known bad.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import TypeVar

from django.utils import timezone

from apps.core.parsing import ParseError
from apps.core.parsing.name_lists import parse_identifiers
from apps.core.parsing.whitespace import excerpt
from apps.deployments.models import Deployment, VerificationState
from apps.deployments.services import lock_environment
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.conditions import record_live_release
from apps.web.bulk_import import Column, Row, normalise_heading, read_flag

ChoiceT = TypeVar("ChoiceT", bound=StrEnum)

HISTORY_COLUMNS = (Column("live_state"), Column("verdicts"), Column("rolled_back_to"), Column("proven_build"))
IMPORTED_ROLLBACK_LABEL = "a rollback before the import"
IMPORTED_FAILURE_REASON = "The imported file says that it failed verification."


class LiveState(StrEnum):
    LIVE = "live"
    REPLACED = "replaced"
    NEVER_LIVE = "never_live"


class ImportedVerdict(StrEnum):
    """Each `TargetStatus` that is not eligible, and the kind of rollback that can also apply in other environments."""

    NO_EVIDENCE = "no_evidence"
    POSSIBLY_FAULTY = "possibly_faulty"
    VERIFICATION_FAILED = "verification_failed"
    INCIDENT_CAUSE = "incident_cause"
    ROLLED_BACK = "rolled_back"
    ROLLED_BACK_FOR_INCIDENT = "rolled_back_for_incident"
    KNOWN_BAD = "known_bad"
    UNCONFIRMED = "unconfirmed"


@dataclass(frozen=True)
class ImportedHistory:
    """The history columns of a row. `live_state` is None if the file does not say."""

    live_state: LiveState | None
    verdicts: frozenset[ImportedVerdict]
    rolled_back_to: str  # the target's reference
    has_proven_build: bool

    @property
    def is_known_bad(self) -> bool:
        # Incidents are not imported, so the mark stands in for the incident that named the cause.
        return bool(self.verdicts & {ImportedVerdict.KNOWN_BAD, ImportedVerdict.INCIDENT_CAUSE})

    @property
    def may_go_live(self) -> bool:
        """Whether to give it a live period, which would count as evidence that it ran without an incident."""
        return self.live_state is LiveState.LIVE or (self.live_state is not LiveState.NEVER_LIVE and not self.verdicts)

    @property
    def depends_on_order(self) -> bool:
        """Whether `apply_history` reads which deployments exist or which one is live."""
        is_rolled_back = bool(self.verdicts & {ImportedVerdict.ROLLED_BACK, ImportedVerdict.ROLLED_BACK_FOR_INCIDENT})
        return is_rolled_back or ImportedVerdict.VERIFICATION_FAILED in self.verdicts


def format_history(deployment: Deployment) -> dict[str, str]:
    """Return the history cells of a deployment that was loaded with `annotate_eligibility`."""
    eligibility = get_eligibility(deployment)
    verdicts = set() if eligibility.is_eligible else {ImportedVerdict(eligibility.status.value)}
    # The status names only the first rule that matches, but each mark is cleared separately.
    if eligibility.is_excluded and deployment.has_failed_verification:
        verdicts.add(ImportedVerdict.VERIFICATION_FAILED)
    target = None
    if deployment.rolled_back_by:
        verdicts.add(ImportedVerdict.ROLLED_BACK)
        target = deployment.rolled_back_to
        if deployment.rolled_back_for_incident:
            verdicts.add(ImportedVerdict.ROLLED_BACK_FOR_INCIDENT)

    live_state = LiveState.REPLACED if deployment.served_at else LiveState.NEVER_LIVE
    if deployment.environment.live_id == deployment.pk:
        live_state = LiveState.LIVE
    return {
        "live_state": live_state,
        "verdicts": "; ".join(sorted(verdicts)),
        "rolled_back_to": target.reference if target else "",
        "proven_build": "yes" if deployment.has_proven_build else "",
    }


def read_history(row: Row) -> ImportedHistory:
    """Raises ParseError for an unknown value, because ignoring it could drop a restriction."""
    live_state = row.cells.get("live_state", "")
    verdicts = parse_identifiers(row.cells.get("verdicts", ""))
    return ImportedHistory(
        live_state=_parse_choice(live_state, LiveState, "live state") if live_state else None,
        verdicts=frozenset(_parse_choice(verdict, ImportedVerdict, "verdict") for verdict in verdicts),
        rolled_back_to=row.cells.get("rolled_back_to", ""),
        has_proven_build=bool(read_flag(row, "proven_build")),
    )


def _parse_choice(text: str, choices: type[ChoiceT], label: str) -> ChoiceT:
    for choice in choices:
        if normalise_heading(choice) == normalise_heading(text):
            return choice
    raise ParseError(f"Unknown {label} “{excerpt(text)}”. Use one of: {', '.join(choices)}.")


def apply_history(deployment: Deployment, history: ImportedHistory, *, is_new: bool) -> None:
    """Store the history of a deployment that was just registered. The caller holds the environment's lock.

    `is_new` is False if polling had already found the deployment. What the portal observed itself is then not relaxed.
    """
    verdicts = history.verdicts
    now = timezone.now()
    values: dict[str, object] = {}
    if is_new and history.live_state is LiveState.REPLACED and not deployment.served_at:
        # Its migrations may still be applied, even if an earlier release is live.
        values.update(served_at=deployment.deployed_at, went_live_at=deployment.deployed_at)
    if is_new and history.has_proven_build:
        values.update(is_configuration_change=True, has_proven_build=True)
    if ImportedVerdict.UNCONFIRMED in verdicts and not deployment.confirmed:
        values["confirmed"] = False
    if ImportedVerdict.VERIFICATION_FAILED in verdicts:
        values.update(verification_state=VerificationState.FAILED, verification_reason=IMPORTED_FAILURE_REASON)
    if verdicts & {ImportedVerdict.VERIFICATION_FAILED, ImportedVerdict.POSSIBLY_FAULTY}:
        # An imported failure has no observation, so only this outlasts a later attempt that is inconclusive.
        values.update(adverse_evidence_at=now, passed_verification=False)
    is_for_incident = ImportedVerdict.ROLLED_BACK_FOR_INCIDENT in verdicts
    if (is_for_incident or ImportedVerdict.ROLLED_BACK in verdicts) and not deployment.rolled_back_by:
        others = deployment.environment.deployments.exclude(pk=deployment.pk)
        values.update(
            rolled_back_by=IMPORTED_ROLLBACK_LABEL,
            rolled_back_at=None,
            rolled_back_to=others.filter(reference=history.rolled_back_to).first(),
            rolled_back_for_incident=is_for_incident,
        )
    if values:
        Deployment.objects.filter(pk=deployment.pk).update(**values)
    if ImportedVerdict.VERIFICATION_FAILED in verdicts:
        record_live_release(lock_environment(deployment.environment), now)
    if is_new and ImportedVerdict.NO_EVIDENCE in verdicts:
        # The time before the import did not make the original eligible, so it must not count here.
        deployment.live_periods.update(serving_since=now)
