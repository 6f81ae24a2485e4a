"""Incidents that the public page does not know of: somebody tells the public, or says that it is not for them."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from apps.communications import events
from apps.communications.models import Component, PublicSilence, StatusPage, Update
from apps.communications.permissions import may_tell
from apps.communications.updates.posting import hold
from apps.incidents.models import Incident, Severity
from apps.incidents.plain_text import plain
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused
from apps.timeline.models import Visibility

SERIOUS = (Severity.P0, Severity.P1, Severity.P2)  # a smaller flaw takes nothing away from a page that says all is well
REASON_LIMIT = 300


def unknown_to_the_public(environments: Collection[Any]) -> QuerySet[Incident]:
    """Return the serious open incidents in these environments of which the page says nothing, and nobody said why."""
    return _without_words(environments).filter(externally_visible=False, public_silence=None)


def asks_about(incident: Incident) -> bool:
    """Say whether whoever leads this has to decide what the public reads: nothing yet, or only that there is a problem.

    Two queries.
    """
    page = StatusPage.objects.filter(organisation_id=incident.organisation_id, open=True)
    shown = Component.objects.filter(environment=incident.environment_id).filter(Exists(page))
    open_question = Q(public_silence=None) | Q(externally_visible=True)
    asked = _without_words([incident.environment_id]).filter(open_question, pk=incident.pk)
    return asked.exists() and shown.exists()


@transaction.atomic
def keep_from_the_public(incident: Incident, *, by: Any, reason: str) -> PublicSilence:
    """Decide that an incident is not for the public. Words to everybody later are still possible.

    Twice changes nothing. Raises Forbidden, Unacceptable, or Refused where the public reads of it already.
    """
    incident = hold(incident.pk, incident.organisation_id)
    may_tell(by, incident).or_refuse()
    reason = plain(reason, "reason", limit=REASON_LIMIT)
    if kept := PublicSilence.objects.filter(incident=incident).first():
        return kept
    if incident.externally_visible or incident.updates.filter(audience=Visibility.PUBLIC).exists():
        raise Refused(
            f"The public status page shows {incident.reference} already. Nothing was changed. Post a public update "
            "instead."
        )
    kept = PublicSilence.objects.create(
        organisation_id=incident.organisation_id, incident=incident, person_id=by.pk, reason=reason
    )
    record(events.KEPT_FROM_PUBLIC, kept, by=by, incident=incident, reason=reason)
    return kept


def _without_words(environments: Collection[Any]) -> QuerySet[Incident]:
    words = Update.objects.filter(incident=OuterRef("pk"), audience=Visibility.PUBLIC)
    rows = Incident.objects.active().filter(environment__in=environments, severity__in=SERIOUS)
    return rows.exclude(Exists(words))
