"""Offers break-glass for a request, to a viewer for whom it would work."""

from __future__ import annotations

from django import template
from django.template import Context
from django.utils import timezone

from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.approvals.break_glass.bypass import plan_bypass
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import may_vote

register = template.Library()


@register.inclusion_tag("approvals/_break_glass_link.html", takes_context=True)
def break_glass_link(context: Context, approval_request: ApprovalRequest) -> dict[str, object]:
    """Render the link, or tell a responder why the rule does not cover the request. An approver votes instead."""
    person = context["request"].person
    now = timezone.now()
    if not person.organisation.break_glass_allowed or may_vote(person, approval_request, now=now):
        return {}
    bypass = plan_bypass(person, approval_request, now=now)
    if bypass.permission:
        return {"approval_request": approval_request, "rejections": bypass.rejections}
    is_responder = bypass.actions and may(person, PROPOSE, approval_request)
    return {
        "denial_reason": bypass.permission.reason if is_responder else "",
        "incident": bypass.incident_to_reopen,
        "request": context["request"],
    }
