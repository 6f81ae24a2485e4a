"""Absolute URLs for visitors of the public status page, who may be unable to reach the portal's own host."""

from django.conf import settings
from django.urls import reverse


def get_public_origin() -> str:
    return str(settings.STATUS_PAGE_URL or settings.BASE_URL)


def get_page_url(slug: str) -> str:
    return get_public_origin() + reverse("status_pages:public", args=[slug])
