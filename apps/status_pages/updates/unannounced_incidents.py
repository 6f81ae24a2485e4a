"""Incidents missing from the public status page, which need a public update or a decision not to publish."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery
from django.db.models.lookups import IsNull

from apps.accounts.permissions import Principal
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.scheduling import find_maintenance
from apps.incidents.impact import filter_unrecovered, get_environment_ids, list_affected_environments
from apps.incidents.models import Incident, Severity
from apps.status_pages import events
from apps.status_pages.models import Component, PublicUpdateWaiver, StatusPage, Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates.posting import lock_incident
from apps.timeline.audit_log import ASSISTANT_KEY, record_event
from apps.timeline.models import Event, Visibility

SERIOUS_SEVERITIES = (Severity.P0, Severity.P1, Severity.P2)  # lower severities do not contradict an all-clear page
MAX_REASON_LENGTH = 300
# An incident that a user declared is real even if an alert that joined it was a false positive.
IS_FALSE_POSITIVE = Q(detected=True, detection__confirmed=False, merged_into=None)


def match_published() -> Q:
    """Match incidents that are visible to customers or have a public update."""
    public_updates = Update.objects.filter(incident=OuterRef("pk"), audience=Visibility.PUBLIC)
    return Q(Exists(public_updates)) | Q(externally_visible=True)


def match_assistant_only() -> Q:
    """Match incidents that an AI assistant declared, and on which neither a person nor monitoring has acted."""
    user_events = Event.objects.filter(incident=OuterRef("pk"), actor__isnull=False)
    direct_actions = user_events.exclude(details__has_key=ASSISTANT_KEY)
    # Not `Exists`: inside an OR, Postgres answers that by hashing the whole audit log.
    first_action = Subquery(direct_actions.order_by("seq").values("pk")[:1])
    return Q(via_assistant=True, externally_visible=False, detection=None) & Q(IsNull(first_action, True))


def get_unannounced_incidents(environment_ids: list[UUID]) -> QuerySet[Incident]:
    """Return serious open incidents that are neither on the status page nor deliberately unpublished."""
    return get_unpublished_incidents(environment_ids).filter(public_update_waiver=None)


def get_unpublished_incidents(environment_ids: list[UUID]) -> QuerySet[Incident]:
    """Return serious open incidents that are not on the status page, deliberately or not."""
    incidents = _get_without_public_update(environment_ids).exclude(match_assistant_only())
    return incidents.filter(externally_visible=False).prefetch_related("affected_environments")


def needs_public_decision(incident: Incident) -> bool:
    """Return True if a serious incident affects a public status page but has no public update yet. Two queries."""
    public_status_page = StatusPage.objects.filter(organisation_id=incident.organisation_id, open=True)
    affected_components = Component.objects.filter(environment__in=get_environment_ids(incident))
    public_components = affected_components.filter(Exists(public_status_page))
    # A decision not to publish (a waiver) no longer counts once customers can see the incident.
    has_no_waiver = Q(public_update_waiver=None)
    is_undecided = has_no_waiver | Q(externally_visible=True)
    undecided = _get_without_public_update([incident.environment_id]).filter(is_undecided, pk=incident.pk)
    return undecided.exists() and public_components.exists()


def causes_unknown_status(incident: Incident) -> bool:
    """Return True if an incident that `needs_public_decision` makes a component show “Unknown”."""
    if incident.externally_visible:
        return False
    # An assistant's declaration has no effect on the page until someone has acted on it.
    if incident.via_assistant and not get_unannounced_incidents([incident.environment_id]).filter(pk=incident.pk):
        return False
    rows = filter_unrecovered([row for row in list_affected_environments(incident) if row.recovered_at is None])
    components = Component.objects.active().filter(environment__in=[row.environment_id for row in rows])
    environment_ids = set(components.values_list("environment", flat=True))
    if not environment_ids:
        return False
    # Published incidents and maintenance take precedence on the page.
    published = Incident.objects.active().filter(match_published())
    covered_ids = {
        row.environment_id
        for other in published.affecting_any(environment_ids).prefetch_related("affected_environments")
        for row in list_affected_environments(other)
        if row.recovered_at is None
    }
    return bool(environment_ids - covered_ids - set(find_maintenance(environment_ids, database_now())))


@transaction.atomic
def mark_not_public(incident: Incident, *, by: Principal, reason: str) -> PublicUpdateWaiver:
    """Record the decision not to publish an incident. A public update can still be posted later.

    Idempotent. Raises ForbiddenError, InvalidInputError, or ApplicationError if the incident is already public.
    """
    incident = lock_incident(incident.pk, incident.organisation_id)
    may_post_update(by, incident).raise_if_denied()
    reason = clean_multiline_text(reason, "reason", limit=MAX_REASON_LENGTH)
    if decision := PublicUpdateWaiver.objects.filter(incident=incident).first():
        return decision
    if incident.externally_visible or incident.updates.filter(audience=Visibility.PUBLIC).exists():
        raise ApplicationError(
            f"{incident.reference} is already on the public status page. Nothing was changed. Post a public "
            "update instead."
        )
    decision = PublicUpdateWaiver.objects.create(
        organisation_id=incident.organisation_id, incident=incident, person_id=by.pk, reason=reason
    )
    record_event(events.INCIDENT_MARKED_PRIVATE, decision, by=by, incident=incident, reason=reason)
    return decision


def _get_without_public_update(environment_ids: list[UUID]) -> QuerySet[Incident]:
    public_updates = Update.objects.filter(incident=OuterRef("pk"), audience=Visibility.PUBLIC)
    incidents = Incident.objects.active().affecting_ids(environment_ids).filter(severity__in=SERIOUS_SEVERITIES)
    return incidents.exclude(Exists(public_updates))
