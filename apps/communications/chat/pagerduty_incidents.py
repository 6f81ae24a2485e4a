"""Which incident at PagerDuty goes with ours: a person named it, our page opened it, or a rollback says it."""

from __future__ import annotations

import re
from typing import Any
from uuid import uuid4

from django.db import transaction
from django.db.models import Q

from apps.communications import events
from apps.communications.models import Counterpart, Notice, Route
from apps.communications.permissions import may_tell
from apps.deployments.models import EnvironmentConnection
from apps.incidents.models import Incident
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.contract import Call, Sending

PAGING = "paging"
INPUT = "pagerduty_incident"  # what playbooks call it
REFERENCE = re.compile(r"[A-Za-z0-9_-]{1,64}")


@transaction.atomic
def name_counterpart(incident: Incident, connection: Connection, reference: str, *, by: Any) -> Counterpart:
    """Say which incident there goes with this one; an address of it will do. What waited for that is sent now.

    Raises Forbidden or Unacceptable.
    """
    may_tell(by, incident).or_refuse()
    if connection not in systems_of(incident):
        raise Unacceptable("That system keeps no incidents of its own about this one.", field="connection")
    name = reference.strip().rstrip("/").rpartition("/")[2].lstrip("#")
    if not REFERENCE.fullmatch(name):
        raise Unacceptable("Give its number or id, such as Q1ABCD2EFGH, or its address.", field="reference")
    told = {"organisation_id": incident.organisation_id, "reference": name, "named_by_id": by.pk}
    kept, _ = Counterpart.objects.update_or_create(incident=incident, connection=connection, defaults=told)
    record(events.COUNTERPART_NAMED, kept, by=by, incident=incident, reference=name, connection=connection.name)
    late = Notice.objects.filter(incident=incident, connection=connection, state="waiting")
    late.update(next_attempt_at=database_now())
    return kept


def reference_of(incident: Incident, connection: Connection) -> str:
    """Return what the incident is called there, or an empty text where nobody has said."""
    named = Counterpart.objects.filter(incident=incident, connection=connection)
    if found := named.values_list("reference", flat=True).first():
        return found
    paged = Notice.objects.filter(incident=incident, connection=connection, update=None).exclude(external_reference="")
    if found := paged.order_by("-created_at").values_list("external_reference", flat=True).first():
        return found
    asked = incident.rollbacks.order_by("-proposed_at").values_list("inputs", flat=True)
    given = (str(inputs.get(INPUT) or "").strip() for inputs in asked[:5])
    return next((one for one in given if REFERENCE.fullmatch(one)), "")


def opened_by_us(incident: Incident, connection: Connection) -> str:
    """Return the incident that our own page opened there, or an empty text. Asks PagerDuty, which tells it only later.

    Raises SealBroken or KeysMissing.
    """
    paged = Notice.objects.filter(incident=incident, connection=connection, update=None, state="delivered")
    page = paged.order_by("-created_at").first()
    if page is None:
        return ""
    sending = Sending(str(page.pk), str(uuid4()), str(page.pk), page.reason)
    trigger = Call("trigger", {"summary": page.text[:200]})
    seen = registry.provider(connection.provider).observe(credentials.access(connection), trigger, sending)
    found = str(seen.readings.get("incident") or "")[:64]
    Notice.objects.filter(pk=page.pk).update(external_reference=found)
    return found


def systems_of(incident: Incident) -> list[Connection]:
    """Return the connections that page people and have to do with this incident."""
    routes = Route.objects.filter(organisation_id=incident.organisation_id, retired_at=None)
    uses = EnvironmentConnection.objects.filter(environment=incident.environment_id, role=PAGING)
    paging = [one.slug for one in registry.providers() if one.roles == (PAGING,)]
    rows = Connection.objects.filter(organisation_id=incident.organisation_id, provider__in=paging)
    used = Q(pk__in=routes.values("connection")) | Q(pk__in=uses.values("connection"))
    return list(rows.filter(used).order_by("name"))


def named(incident: Incident) -> list[dict[str, Any]]:
    """Return each such connection with the name that the incident has there, for its page."""
    return [{"connection": one, "reference": reference_of(incident, one)} for one in systems_of(incident)]
