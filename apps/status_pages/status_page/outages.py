"""Reads measured outages, and records what responders decide about them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.permissions import Principal
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.rules import Situation, evaluate_situations, get_environment_scopes
from apps.core.compiled_queries import compiled_query
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Environment
from apps.health.samples import is_stale
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident, Severity
from apps.status_pages import events
from apps.status_pages.models import Outage, OutageDecision, OutageDisclosure
from apps.status_pages.permissions import may_review_outage
from apps.status_pages.updates.approval import UPDATE_REQUEST_KIND, get_required_approval
from apps.status_pages.updates.unannounced_incidents import IS_FALSE_POSITIVE, match_published
from apps.timeline.audit_log import record_event
from apps.timeline.models import Visibility

MAX_INCIDENT_OFFSET = timedelta(minutes=5)  # between an incident's times and those of its outage


@dataclass(frozen=True)
class ReviewedOutage:
    """An outage with the decision that applies to it: its own, or else that of its incident."""

    outage: Outage
    decision: str

    @property
    def is_shown(self) -> bool:
        if self.decision:
            return self.decision == OutageDecision.CONFIRMED
        return self.outage.disclosure != OutageDisclosure.NONE

    @property
    def is_dismissed(self) -> bool:
        return self.decision in (OutageDecision.FALSE_POSITIVE, OutageDecision.NOT_PUBLIC)

    @property
    def sets_state(self) -> bool:
        """Whether it is shown even without a published incident."""
        return self.is_shown and bool(self.decision or self.outage.disclosure == OutageDisclosure.AUTOMATIC)


def load_outages(outages: QuerySet[Outage]) -> list[ReviewedOutage]:
    """Return the outages with their decisions, oldest first. One query if none is undecided."""
    rows = list(outages.select_related("environment").order_by("since"))
    undecided = [row for row in rows if not row.decision and not row.dates]
    environment_ids = list({row.environment_id for row in undecided})
    incidents = _fetch_dismissed_incidents(environment_ids, undecided[0].since) if undecided else []
    return [ReviewedOutage(row, row.decision or _find_incident_decision(row, incidents)) for row in rows]


def is_current(outage: Outage, now: datetime) -> bool:
    """Return whether it is ongoing and was checked lately. A stopped worker leaves it ongoing."""
    return outage.is_ongoing and not is_stale(outage.environment, outage.checked_at, now)


def list_current_outages(environments: Sequence[Environment], now: datetime) -> list[ReviewedOutage]:
    ongoing = load_outages(Outage.objects.filter(environment__in=environments, is_ongoing=True))
    return [row for row in ongoing if is_current(row.outage, now)]


def match_not_public() -> Q:
    """Match incidents that someone marked as not public, unless they were published afterwards."""
    return Q(public_update_waiver__isnull=False) & ~match_published()


@compiled_query
def _fetch_dismissed_incidents(environment_ids: list[UUID], since: datetime) -> QuerySet[Incident]:
    return (
        Incident.objects.affecting_ids(environment_ids)
        .filter(Q(resolved_at=None) | Q(resolved_at__gte=since))
        .exclude(merged_into__in=Incident.objects.filter(match_published()))
        .annotate(is_not_public=match_not_public())
        .filter(Q(is_not_public=True) | IS_FALSE_POSITIVE)
        .select_related("public_update_waiver")
        .prefetch_related("affected_environments")
    )


def _find_incident_decision(outage: Outage, incidents: Sequence[Incident]) -> str:
    """An incident can stay open for days, so a decision about it does not cover an outage that began later."""
    if outage.dates:
        return ""
    for incident in incidents:
        if incident.is_not_public:  # type: ignore[attr-defined]  # an annotation
            decision, latest_start = OutageDecision.NOT_PUBLIC, incident.public_update_waiver.created_at
        else:
            decision, latest_start = OutageDecision.FALSE_POSITIVE, incident.declared_at
        latest_start = min(filter(None, [latest_start + MAX_INCIDENT_OFFSET, incident.resolved_at]))
        overlaps = outage.since <= latest_start and (outage.is_ongoing or outage.until >= incident.started_at)
        if overlaps and outage.environment_id in get_environment_ids(incident):
            return decision.value
    return ""


def needs_message_approval(environment: Environment, open_incidents: Sequence[Incident]) -> bool:
    """Return whether messages to customers about the environment need approval, at any severity or in an incident."""
    scopes = get_environment_scopes(environment)
    cases = [(Situation(UPDATE_REQUEST_KIND, severity, scopes=scopes), None) for severity in Severity.values]
    if not all(decision.needs_no_approval for decision in evaluate_situations(environment.organisation_id, cases)):
        return True
    return any(get_required_approval(incident, Visibility.PUBLIC) for incident in open_incidents)


@compiled_query
def list_open_incidents(environment_ids: list[UUID]) -> QuerySet[Any]:
    """Return the open incidents in the environments, annotated with `is_published` and `is_not_public`."""
    incidents = Incident.objects.active().affecting_ids(environment_ids)
    incidents = incidents.annotate(is_published=match_published(), is_not_public=match_not_public())
    return incidents.select_related("environment").prefetch_related("affected_environments")


@transaction.atomic
def review_outage(outage: Outage, *, by: Principal, decision: OutageDecision) -> Outage:
    """Record what an outage was, replacing any earlier decision. Idempotent.

    Raises ForbiddenError, or ApplicationError if confirming it would publish it without a required approval.
    """
    may_review_outage(by, outage).raise_if_denied()
    lock_rules_shared(outage.organisation_id)
    outage = Outage.objects.select_for_update().get(pk=outage.pk)
    if outage.decision == decision:
        return outage
    was_hidden = outage.disclosure == OutageDisclosure.NONE
    is_publishing = decision == OutageDecision.CONFIRMED and was_hidden
    if is_publishing and needs_message_approval(outage.environment, list_open_incidents([outage.environment_id])):
        raise ApplicationError(
            "The outage was not published, because messages to customers need approval. Declare an incident that "
            "covers its time, and post a public update.",
            code="approval_required",
        )
    outage.decision = decision
    outage.save(update_fields=["decision"])
    record_event(
        events.OUTAGE_REVIEWED,
        outage,
        by=by,
        environment=str(outage.environment),
        decision=decision.value,
        label=decision.label,
    )
    return outage
