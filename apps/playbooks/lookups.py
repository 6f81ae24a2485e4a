"""Looks up a revision from a request's path, for pages and API operations."""

from __future__ import annotations

from apps.core.exceptions import NotFoundError
from apps.playbooks.models import Revision
from apps.web import rest_api
from apps.web.requests import Request


def get_revision_or_404(request: Request, slug: str, number: str) -> Revision:
    """Return the revision identified by the path parameters. Raises `NotFoundError`."""
    is_valid_number = number.isascii() and number.isdigit() and len(number) < 10  # nine digits fit the column
    if not is_valid_number:
        raise NotFoundError("Not found.")
    revisions = Revision.objects.select_related("playbook", "created_by", "published_by")
    return rest_api.get_or_404(revisions, request, playbook__slug=slug, number=int(number))
