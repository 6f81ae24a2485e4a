"""Every form says in which organisation it was opened, and is taken there, whatever another tab has chosen since.

The tag `{% csrf_token %}`, which every form has, writes the field; the middleware asks `opened_in` before any view.
"""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest
from django.utils.html import format_html

from apps.accounts.models import Person
from apps.timeline.exceptions import Refused

FIELD = "form_organisation"
HEADER = "X-Organisation"  # what a live page says when it asks for news
SIGNING_IN = "/accounts/"
OF_THE_ACCOUNT = {  # they mean the same in every organisation
    "accounts:switch",
    "accounts:new_passkey_options",
    "accounts:create_acceptance",
    "accounts:create_refusal",
}


def field(request: HttpRequest | None) -> str:
    """Return the hidden field that names the organisation of the page; nothing where nobody is in one."""
    organisation = getattr(request, "organisation", None)
    if organisation is None:
        return ""
    return format_html('<input type="hidden" name="{}" value="{}">', FIELD, organisation.pk)


def opened_in(request: Any, view: Any, people: list[Person]) -> Person:
    """Return as whom the form was opened: one of `people`, who are the same human in their organisations.

    Raises Refused where that cannot be told, or where they are not there any more. A form without the field, as
    programs send it, is taken from whoever has one organisation only.
    """
    if request.path.startswith(SIGNING_IN) or request.resolver_match.view_name in OF_THE_ACCOUNT:
        return request.person
    if getattr(view, "csrf_exempt", False):  # no page of ours has sent it
        return request.person
    named = request.POST.get(FIELD, "")
    if not named and len(people) == 1:
        return request.person
    for person in people:
        if str(person.organisation_id) == named:
            return person
    here = request.organisation.name
    if named:
        told = (
            f"This form was opened in an organisation that you are not in. Nothing was changed. You are in {here} now."
        )
    else:
        told = "This form does not say which of your organisations it is for. Nothing was changed. Load its page again."
    raise Refused(told, code="other_organisation")
