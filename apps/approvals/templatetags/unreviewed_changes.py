"""Shows on other apps' pages what an unreviewed change affects."""

from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.approvals.views.unreviewed_changes import describe_effect_on

register = template.Library()


@register.simple_tag
def get_unreviewed_effect(viewer: Person, subject_id: UUID) -> str:
    return describe_effect_on(viewer, subject_id)
