"""Tells a page whether a pre-approval could be granted, and whether an edit suspends one."""

from django import template
from django.db.models import Model

from apps.accounts.models import Person
from apps.detection import pre_approvals
from apps.detection.models import Watch

register = template.Library()


@register.inclusion_tag("detection/_suspension_warning.html")
def pre_approval_warning(subject: Model, person: Person, change: str, can_carry_over: bool = True) -> dict[str, str]:
    """Warn if the person's `change` to `subject`, such as "Changing the slug", would suspend a pre-approval."""
    watches = pre_approvals.list_at_risk(subject, person, can_carry_over=can_carry_over)
    if not watches:
        return {}
    return {
        "title": f"Automatic rollback in {pre_approvals.format_environments(watches)} depends on this.",
        "text": f"{change} suspends the pre-approval, so the rollback no longer starts automatically.",
    }


@register.inclusion_tag("detection/_suspension_warning.html")
def new_colleague_warning(person: Person) -> dict[str, str]:
    """Warn on a form that assigns roles that a colleague can end self-approval, and which colleagues do."""
    watches = pre_approvals.list_self_approved(person)
    if not watches:
        return {}
    return {
        "title": f"Automatic rollback in {pre_approvals.format_environments(watches)} depends on this.",
        "text": "Adding a second user who can propose or approve there, or in an environment that shares its resources "
        "or credentials, suspends the pre-approval. A role that is limited to a separate staging environment does not.",
    }


@register.simple_tag
def pre_approval_blocker(watch: Watch, person: Person) -> str:
    """Return why the person's request would be refused, or "". This evaluates the rules, so avoid it in long lists."""
    if watch.playbook.published is None:
        return "The playbook is not published."
    return pre_approvals.get_request_blocker(watch, person, pre_approvals.evaluate_policy(watch))
