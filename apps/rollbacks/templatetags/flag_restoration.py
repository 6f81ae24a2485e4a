"""Renders the offer to turn a finished run's flags back on."""

from __future__ import annotations

from django import template

from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.flags import find_open_restoration, list_restorable_flags
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.proposals.undo import is_duplicate_undo
from rollback_portal.text import join_names

register = template.Library()


@register.inclusion_tag("rollbacks/_flag_restoration.html", takes_context=True)
def flag_restoration(context: template.Context, run: Rollback) -> dict[str, object]:
    flags = list_restorable_flags(run)
    if not flags or run.environment.archived_at:
        return {}
    person = context["request"].person
    restoration = find_open_restoration(run)
    return {
        "rollback": run,
        "names": join_names([flag.name for flag in flags], "and"),
        "restoration": restoration,
        "can_propose": may_propose(person, run) and not (restoration and is_duplicate_undo(restoration, person)),
    }
