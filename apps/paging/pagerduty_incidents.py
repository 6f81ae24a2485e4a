"""Resolves the PagerDuty incident for a portal incident: linked manually, opened by our page, or a rollback input."""

from __future__ import annotations

import re
from uuid import uuid4

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.permissions import Principal
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.paging import events
from apps.paging.models import LinkedIncident
from apps.providers import registry
from apps.providers.connections import load_config
from apps.providers.models import Connection
from apps.status_pages.models import Route
from apps.status_pages.permissions import may_post_update
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.contract import ActionCall, AttemptContext, Observation

PAGING_ROLE = "paging"
PLAYBOOK_INPUT_NAME = "pagerduty_incident"
REFERENCE_RE = re.compile(r"[A-Za-z0-9_-]{1,64}")
MAX_REFERENCE_LENGTH = 64
MAX_SUMMARY_LENGTH = 200
MAX_RECENT_ROLLBACKS = 5


@transaction.atomic
def link_external_incident(
    incident: Incident, connection: Connection, reference: str, *, by: Principal
) -> LinkedIncident:
    """Link an external incident by its id or URL, and release the notifications that were waiting for the link.

    Raises ForbiddenError or InvalidInputError.
    """
    may_post_update(by, incident).raise_if_denied()
    if connection not in list_paging_connections(incident):
        raise InvalidInputError("This connection is not a paging connection for this incident.", field="connection")
    last_path_segment = reference.strip().rstrip("/").split("/")[-1]
    external_id = last_path_segment.lstrip("#")
    if not REFERENCE_RE.fullmatch(external_id):
        raise InvalidInputError("Enter the incident number, ID (such as Q1ABCD2EFGH) or URL.", field="reference")
    defaults = {"organisation_id": incident.organisation_id, "reference": external_id, "linked_by_id": by.pk}
    external_incident, _ = LinkedIncident.objects.update_or_create(
        incident=incident, connection=connection, defaults=defaults
    )
    record_event(
        events.EXTERNAL_INCIDENT_LINKED,
        external_incident,
        by=by,
        incident=incident,
        reference=external_id,
        connection=connection.name,
    )
    waiting_notifications = Notification.objects.filter(incident=incident, connection=connection, state="waiting")
    waiting_notifications.update(next_attempt_at=database_now())
    return external_incident


def get_reference(incident: Incident, connection: Connection) -> str:
    """Return the incident's reference in the external system, or an empty string if it is unknown."""
    linked = LinkedIncident.objects.filter(incident=incident, connection=connection)
    if reference := linked.values_list("reference", flat=True).first():
        return reference
    paging_notifications = _get_delivered_pages(incident, connection)
    if reference := paging_notifications.values_list("external_reference", flat=True).first():
        return reference

    # Fall back to a reference that someone entered as a playbook input.
    rollback_inputs = incident.rollbacks.order_by("-proposed_at").values_list("inputs", flat=True)
    for inputs in rollback_inputs[:MAX_RECENT_ROLLBACKS]:
        candidate = str(inputs.get(PLAYBOOK_INPUT_NAME) or "").strip()
        if REFERENCE_RE.fullmatch(candidate):
            return candidate
    return ""


def _get_delivered_pages(incident: Incident, connection: Connection) -> QuerySet[Notification]:
    """Return the notifications that paged responders, latest first, without status updates and corrections."""
    pages = Notification.objects.filter(incident=incident, connection=connection, update=None, state="delivered")
    return pages.exclude(kind=NotificationKind.PAGER_UPDATE).order_by("-created_at")


def fetch_triggered_incident(incident: Incident, connection: Connection) -> str:
    """Return the id of the PagerDuty incident that our page triggered, or an empty string.

    PagerDuty assigns the id asynchronously, so this queries it and stores it on the notification. Raises the errors of
    credential decryption (corrupt ciphertext or missing keys).
    """
    page = _get_delivered_pages(incident, connection).first()
    if page is None:
        return ""
    observation = observe_trigger(page)
    reference = str(observation.readings.get("incident") or "")[:MAX_REFERENCE_LENGTH]
    Notification.objects.filter(pk=page.pk).update(external_reference=reference)
    return reference


def observe_trigger(trigger: Notification) -> Observation:
    """Look up the pager incident that the `trigger` notification opened. Nobody is paged again.

    The provider's read-only `observe` takes the original call and idempotency key, so both are rebuilt here.
    """
    connection = trigger.required_connection
    attempt = AttemptContext(
        idempotency_key=str(trigger.pk),
        attempt_id=str(uuid4()),
        marker=str(trigger.pk),
        reason=trigger.deduplication_key,
    )
    # The lookup uses only the key, but a valid call needs a summary even after retention has cleared the text.
    call = ActionCall("trigger", {"summary": trigger.text[:MAX_SUMMARY_LENGTH] or trigger.deduplication_key})
    return registry.get_provider(connection.provider).observe(load_config(connection), call, attempt)


def list_pager_slugs() -> list[str]:
    """Return the providers that keep an incident for each page, unlike a generic HTTP endpoint."""
    return [provider.slug for provider in registry.list_providers() if provider.roles == (PAGING_ROLE,)]


def list_paging_connections(incident: Incident) -> list[Connection]:
    """Return the paging connections used by an active route or by an affected environment."""
    routes = Route.objects.filter(organisation_id=incident.organisation_id, retired_at=None)
    environment_links = EnvironmentConnection.objects.filter(
        environment__in=get_environment_ids(incident), role=PAGING_ROLE
    )
    connections = Connection.objects.filter(organisation_id=incident.organisation_id, provider__in=list_pager_slugs())
    is_in_use = Q(pk__in=routes.values("connection")) | Q(pk__in=environment_links.values("connection"))
    return list(connections.filter(is_in_use).order_by("name"))


def list_references(incident: Incident) -> list[dict[str, object]]:
    """Return each paging connection with the incident's reference there, for the incident page."""
    return [
        {"connection": connection, "reference": get_reference(incident, connection)}
        for connection in list_paging_connections(incident)
    ]
