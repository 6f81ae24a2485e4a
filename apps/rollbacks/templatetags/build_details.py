"""Renders a run's build. It is a tag because the approvals app cannot import this one."""

from __future__ import annotations

from django import template

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.playbooks.definition import EffectKind
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.commits.builds import get_build_details
from apps.rollbacks.outcomes.effects import get_planned_effects

register = template.Library()


@register.inclusion_tag("rollbacks/_build_details.html", takes_context=True)
def build_details(context: template.Context, subject: Rollback | ApprovalRequest) -> dict[str, object]:
    """Render the build of a run, or of the run whose step awaits approval. Renders nothing if there is no build."""
    run = subject if isinstance(subject, Rollback) else None
    if isinstance(subject, ApprovalRequest) and subject.subject_kind == "step":
        person = context["request"].person
        run = Rollback.objects.visible_to(person).filter(steps__pk=subject.subject_id).first()
        if run and not may(person, SEE_INTERNAL, run):
            return {}
    if run is None or not get_planned_effects(run).find(EffectKind.BUILD):
        return {}
    return {"rollback": run, "details": get_build_details(run)}
