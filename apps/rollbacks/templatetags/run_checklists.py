"""Renders the part of an incident's follow-ups that belongs to a run or a coordinated rollback."""

from __future__ import annotations

from urllib.parse import parse_qsl, urlsplit

from django import template
from django.utils import timezone

from apps.accounts.permission_codes import CHECK_OFF_ITEMS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.checklists.models import Item
from apps.checklists.pagination import PAGE_PARAM, FollowUpList
from apps.incidents.duplicates import get_survivor
from apps.playbooks.library import get_definition
from apps.rollbacks.models import Rollback, RollbackGroup

register = template.Library()


@register.inclusion_tag("rollbacks/_checklists.html", takes_context=True)
def run_checklists(context: template.RequestContext, subject: Rollback | RollbackGroup) -> dict[str, object]:
    """Render the items that have opened so far. Needs the context of the subject's panel."""
    runs = [subject] if isinstance(subject, Rollback) else [member.rollback for member in context["progress"].members]
    run_ids = [run.pk for run in runs if _can_have_items(run)]
    if not run_ids:
        return {}
    incident = get_survivor(subject.incident)
    follow_ups = FollowUpList(incident, Item.objects.filter(checklist__rollback_id__in=run_ids))
    if not follow_ups.total:
        return {}
    request, now = context["request"], timezone.now()
    run_labels = {run.pk: str(run.environment) for run in runs}
    page = follow_ups.get_page(
        dict(parse_qsl(urlsplit(context["return_url"]).query)),  # a panel that reloads itself keeps this URL
        lambda number: f"{subject.get_absolute_url()}?{PAGE_PARAM}={number}#checklists",
        run_labels,
        now,
        collapse=bool(subject.approved_at),
    )
    can_see_incident = may(request.person, SEE_INTERNAL, incident)
    return {
        "request": request,
        "now": now,
        "is_approved": bool(subject.approved_at),
        "follow_up_page": page,
        "may_check_off": can_see_incident and may(request.person, CHECK_OFF_ITEMS, incident),
        "hide_notes": not can_see_incident,
        # The incident's page lists the same items on its Follow-ups tab.
        "prefix": f"{subject.reference}-" if context["panel"].is_embedded else "",
        "return_url": context["return_url"],
    }


def _can_have_items(run: Rollback) -> bool:
    """Avoid a query on each reload of a pending or running run whose playbook has no early checklists."""
    checklists = get_definition(run.revision).checklists
    return run.finished_at is not None or any(checklist.when != "after" for checklist in checklists)
