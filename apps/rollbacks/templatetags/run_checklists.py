"""Renders the part of an incident's follow-ups that belongs to a run or a coordinated rollback."""

from __future__ import annotations

from django import template
from django.utils import timezone

from apps.accounts.permission_codes import CHECK_OFF_ITEMS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.checklists.commitments import iter_item_follow_ups
from apps.checklists.layout import build_layout
from apps.checklists.models import Item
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
    items = Item.objects.filter(checklist__rollback_id__in=run_ids)
    follow_ups = list(iter_item_follow_ups(items, lambda item: incident))
    if not follow_ups:
        return {}
    request, now = context["request"], timezone.now()
    run_labels = {run.pk: str(run.environment) for run in runs}
    can_see_incident = may(request.person, SEE_INTERNAL, incident)
    return {
        "request": request,
        "now": now,
        "is_approved": bool(subject.approved_at),
        "layout": build_layout(follow_ups, run_labels, now, collapse=bool(subject.approved_at)),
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
