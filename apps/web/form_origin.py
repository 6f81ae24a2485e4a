"""Binds each form to the organisation it was opened in, even if another tab has since switched organisation.

The `{% csrf_token %}` tag, which every form has, renders the hidden field. The middleware calls `resolve_person` before
any view.
"""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils.html import format_html

from apps.accounts.models import Person
from apps.core.base_path import without_base_path
from apps.core.exceptions import ApplicationError

FIELD_NAME = "form_organisation"
HEADER_NAME = "X-Organisation"  # sent by live pages when they fetch updates
AUTH_PATH_PREFIX = "/accounts/"
ACCOUNT_LEVEL_VIEWS = {  # independent of the organisation
    "people:switch_organisation",
    "people:new_passkey_options",
    "people:accept_invitation",
    "people:decline_invitation",
}


def render_hidden_field(request: HttpRequest | None) -> str:
    """Return the hidden input with the page's organisation ID, or "" if the request has no organisation."""
    organisation = getattr(request, "organisation", None)
    if organisation is None:
        return ""
    return format_html('<input type="hidden" name="{}" value="{}">', FIELD_NAME, organisation.pk)


def resolve_person(request: Any, view: object, people: list[Person]) -> Person:
    """Return the user's membership, out of `people`, of the organisation in which the submitted form was opened.

    A hidden field names that organisation. Raises ApplicationError if it is unknown or the user is not a member.
    """
    is_auth_path = without_base_path(request.path).startswith(AUTH_PATH_PREFIX)
    if is_auth_path or request.resolver_match.view_name in ACCOUNT_LEVEL_VIEWS:
        return request.person  # the current membership will do, because these views do not depend on the organisation
    if getattr(view, "csrf_exempt", False):  # not submitted from one of our pages
        return request.person
    form_organisation_id = request.POST.get(FIELD_NAME, "")
    if not form_organisation_id and len(people) == 1:  # scripts omit the field, but there is only one choice
        return request.person
    for person in people:
        if str(person.organisation_id) == form_organisation_id:
            return person
    current_name = request.organisation.name
    if form_organisation_id:
        message = (
            "This form belongs to an organisation that you are not a member of. Nothing was changed. Your "
            f"current organisation is {current_name}."
        )
    else:
        message = (
            "Could not determine which organisation this form belongs to. Nothing was changed. Reload the "
            "page and try again."
        )
    raise ApplicationError(message, code="other_organisation")
