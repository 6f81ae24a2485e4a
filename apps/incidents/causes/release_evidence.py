"""Subqueries that tell which releases caused an incident, or were live during one."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import DateTimeField, Exists, F, OuterRef, Q, QuerySet, Subquery
from django.db.models.fields.json import KT
from django.db.models.functions import Cast, Coalesce, JSONArray, JSONObject

from apps.incidents import events
from apps.incidents.models import AffectedEnvironment, Incident
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event


def get_causes() -> QuerySet[Any]:
    """Return the incidents that count against the release that they blame: all but drills and false alarms.

    A merged duplicate counts too, unless the incident that it was merged into has since changed or cleared the blame.
    The `cause_*` annotations describe that surviving incident for a duplicate, and otherwise the incident itself.
    """
    is_merged_into_false_alarm = _match_false_alarm("merged_into__")
    incidents = Incident.objects.filter(_match_real(), ~is_merged_into_false_alarm, ~_match_overruled_duplicate())
    return incidents.annotate(
        cause_number=Coalesce("merged_into__number", "number"),
        cause_service=Coalesce("merged_into__service", "service"),
        cause_environment=Coalesce("merged_into__environment", "environment"),
        named_at=select_naming_time(),  # when the release was last blamed
    )


def get_naming_time(incident: Incident) -> datetime:
    """Return when a user named the incident's cause."""
    named_at: datetime = Incident.objects.values_list(select_naming_time(), flat=True).get(pk=incident.pk)
    return named_at


def list_withdrawn_duplicates(incident: Incident) -> list[int]:
    """Return the numbers of the incident's duplicates whose cause no longer counts."""
    return list(incident.duplicates.filter(_match_overruled_duplicate()).values_list("number", flat=True))


def select_naming_time() -> Coalesce:
    """Return an Incident annotation for when a release was last blamed for it, defaulting to its declaration time."""
    suspect_events = Event.objects.filter(incident=OuterRef("pk"), kind=events.SUSPECTED.name)
    suspect_events = suspect_events.alias(at=corrected_time()).order_by("-at")
    # A suspect that was inherited in a merge keeps its original time, which the event stores as `named_at`.
    inherited_time = Cast(KT("details__named_at"), DateTimeField())
    times = suspect_events.values(time=Coalesce(inherited_time, "at", output_field=DateTimeField()))
    latest_time = Subquery(times[:1])
    return Coalesce(latest_time, "declared_at", output_field=DateTimeField())


def _match_overruled_duplicate() -> Q:
    """Match a merged duplicate if the surviving incident has since blamed another release, or cleared the blame."""
    suspect_changes = Event.objects.filter(
        incident=OuterRef("merged_into"),
        kind__in=[events.SUSPECTED.name, events.SUSPECT_CLEARED.name],
        occurred_at__gt=OuterRef("merged_at"),
    )
    is_copied_by_merge = Q(details__has_key="named_at")
    corrections = suspect_changes.exclude(is_copied_by_merge)

    # After A is merged into B and B into C, A points to C, so a correction made on B is not found above.
    # The event for B's merge therefore records which of B's duplicates had already been overruled.
    later_merges = Event.objects.filter(
        incident__merged_into=OuterRef("merged_into"),
        kind=events.MERGED.name,
        details__contains=JSONObject(withdrawn_duplicates=JSONArray(OuterRef("number"))),
    )
    return Q(Exists(corrections)) | Q(Exists(later_merges))


def list_impacts() -> list[QuerySet[Any]]:
    """Return when incidents affected environments, as two querysets annotated with `impact_start` and `impact_end`.

    The first covers each incident's primary environment, the second its additional ones. Drills, false alarms and
    merged duplicates are excluded.
    """
    primary = Incident.objects.filter(_match_real(), merged_into=None)
    additional = AffectedEnvironment.objects.filter(_match_real("incident__"), incident__merged_into=None)
    return [
        primary.annotate(impact_start=F("started_at"), impact_end=select_impact_end(OuterRef("environment"))),
        additional.annotate(
            impact_start=F("incident__started_at"), impact_end=Coalesce("recovered_at", "incident__resolved_at")
        ),
    ]


def select_impact_end(environment: UUID | OuterRef) -> Coalesce:
    """Select when the outer incident's impact on an environment ended: at its recovery, or else at the resolution."""
    rows = AffectedEnvironment.objects.filter(incident=OuterRef("pk"), environment=environment)
    return Coalesce(Subquery(rows.values("recovered_at")), "resolved_at")


def _match_real(prefix: str = "") -> Q:
    # `drill` and `detection` are reverse relations from higher apps.
    return Q((f"{prefix}drill", None)) & ~_match_false_alarm(prefix)


def _match_false_alarm(prefix: str) -> Q:
    """An incident that a user declared is real even if an alert that joined it was a false positive."""
    return Q((f"{prefix}detected", True), (f"{prefix}detection__confirmed", False))
