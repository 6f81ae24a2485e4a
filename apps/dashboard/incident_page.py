"""Context for an incident's page: summary, rollbacks, follow-ups and timeline. Shared by page and stream."""

from __future__ import annotations

from collections import defaultdict

from django.utils import timezone

from apps.accounts.models import Person
from apps.checklists.models import Checklist
from apps.communications.paging.status import list_unacknowledged
from apps.dashboard.situation import build_situation
from apps.incidents import scope
from apps.incidents.commitments import list_open_follow_ups
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.page.situation import build_header
from apps.incidents.page.timeline import get_latest_entries
from apps.incidents.streams import INTERNAL
from apps.rollbacks.groups.models import RollbackGroup
from apps.rollbacks.models import Rollback


def build_context(incident: Incident, person: Person | None = None, *, oldest_first: bool = False) -> dict[str, object]:
    """Return the template context for the fragments of an incident's page."""
    runs = _list_runs(incident)
    audience = INTERNAL + incident.visibility_key  # internal viewers who may see the same parts of the incident
    entries, has_earlier = get_latest_entries(
        incident.pk,
        audience,
        oldest_first=oldest_first,
        group_members=[run for run in runs if run.group_id],
    )
    situation = build_situation(incident, person)
    incident_filter = build_incident_filter(incident.pk, visibility=incident.viewer_visibility)
    visible_checklists = Checklist.objects.filter(incident_filter, scope.build_run_filter(incident, "rollback_id"))
    checklists = list(visible_checklists.prefetch_related("items__completions__person"))
    # Follow-ups that are checklist items are shown and counted with their checklist.
    follow_ups = [follow_up for follow_up in list_open_follow_ups(incident) if not follow_up.is_checklist_item]
    open_item_count = sum(item.state == "open" for checklist in checklists for item in checklist.items.all())
    return {
        "situation": situation,
        "strip": build_header(incident, "incident", recovered_at=situation.recovered_at),
        "incident": incident,
        "paging_statuses": list_unacknowledged(incident),
        "rollbacks": list(_group_runs(runs).items()),
        "checklists": checklists,
        "follow_ups": follow_ups,
        "open_follow_up_count": len(follow_ups) + open_item_count,
        "entries": entries,
        "has_earlier": has_earlier,
        "oldest_first": oldest_first,
        "now": timezone.now(),
    }


def _group_runs(newest_first: list[Rollback]) -> dict[RollbackGroup | Rollback, list[Rollback]]:
    """Group the runs of each coordinated rollback, oldest run first. A standalone run forms its own group."""
    runs_by_rollback: dict[RollbackGroup | Rollback, list[Rollback]] = defaultdict(list)
    for run in newest_first:
        runs_by_rollback[run.group_or_self].insert(0, run)
    return runs_by_rollback


def _list_runs(incident: Incident) -> list[Rollback]:
    """Return the visible runs of the incident and of its duplicates, newest first."""
    runs = scope.get_runs_with_duplicates(incident)
    runs = runs.select_related("approval_request", "requester", "environment__service", "group__joint_approval")
    return list(runs.prefetch_related("stages").order_by("-proposed_at"))
