"""The status page for everybody, as programs of administrators keep it."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import reverse
from ninja import Field, Router

from apps.accounts import rest_api
from apps.accounts.models import Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.communications.status_page import public_page
from apps.deployments.models import Environment
from apps.providers.models import Connection

router = Router(tags=["communications"])


class Page(rest_api.Body):
    """The whole page: whatever is left out is taken off."""

    open: bool = Field(description="Whether everybody may read it")
    words: str = Field("", description="A sentence at its top")
    parts: dict[str, str] = Field({}, description="What everybody calls an environment, by its id, in their order")
    mail: str | None = Field(None, description="The id of the connection that mails subscribers; none: nobody can")


@router.get("/status-page", response=dict, summary="The status page for everybody")
def get_status_page(request: Request) -> dict[str, Any]:
    """`url` is where everybody reads it, once it is open."""
    may(request.actor, ADMINISTER).or_refuse()
    return as_json(request.organisation)


@router.put("/status-page", response=dict, summary="Open, close or change the status page")
def put_status_page(request: Request, body: Page) -> dict[str, Any]:
    """Sending the same again changes nothing."""
    rest_api.require_scope(request, rest_api.ADMIN)
    names = {rest_api.refer(Environment, request, "parts", pk=one).pk: name for one, name in body.parts.items()}
    mail = rest_api.refer(Connection, request, "mail", pk=body.mail) if body.mail else None
    public_page.edit(request.organisation, by=request.actor, open=body.open, words=body.words, names=names, mail=mail)
    return as_json(request.organisation)


def as_json(organisation: Organisation) -> dict[str, Any]:
    """Return the page as it is kept."""
    page, names = public_page.of_organisation(organisation)
    return {
        "open": page.open,
        "words": page.words,
        "parts": {str(environment): name for environment, name in names.items()},
        "mail": str(page.mail_id) if page.mail_id else None,
        "url": settings.BASE_URL + reverse("communications:public", args=[organisation.slug]),
    }
