"""Points other apps' pages to the unreviewed changes, for the users who may see those."""

from uuid import UUID

from django import template
from django.urls import reverse
from django.utils.html import format_html

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_permissions
from apps.approvals.views.unreviewed_changes import describe_effect_on

register = template.Library()


@register.simple_tag
def unreviewed_changes_link(viewer: Person) -> str:
    if SEE_INTERNAL not in get_permissions(viewer):
        return ""
    return format_html('<a class="link" href="{}">View unreviewed changes</a>', reverse("rules:unreviewed_changes"))


@register.simple_tag
def get_unreviewed_effect(viewer: Person, subject_id: UUID) -> str:
    return describe_effect_on(viewer, subject_id)
