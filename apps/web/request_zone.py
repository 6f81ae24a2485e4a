"""Selects the time zone in which a request's pages are rendered and its forms are parsed.

Stored text, messages and schedules must not use this zone, because it can depend on the browser.
"""

from __future__ import annotations

from urllib.parse import unquote
from zoneinfo import ZoneInfo

from django.http import HttpRequest
from django.utils import timezone
from django.utils.html import format_html

from apps.accounts.models import Person, get_organisation_time_zone
from apps.core.time_zones import find_zone

# static/js/time-zone.js sends both.
COOKIE_NAME = "time_zone"  # the browser's zone
HEADER_NAME = "X-Time-Zone"  # the zone of the page that requests a fragment
FIELD_NAME = "form_tz"


def get_display_zone(request: HttpRequest, person: Person) -> ZoneInfo:
    """Return the first known zone out of the open page's, the user's choice, the browser's and the organisation's."""
    return (
        find_zone(request.headers.get(HEADER_NAME, ""))
        or find_zone(person.user.time_zone if person.user else "")
        or find_zone(unquote(request.COOKIES.get(COOKIE_NAME, "")))
        or get_organisation_time_zone(person.organisation)
    )


def render_hidden_field() -> str:
    return format_html('<input type="hidden" name="{}" value="{}">', FIELD_NAME, timezone.get_current_timezone_name())


def activate_form_zone(request: HttpRequest) -> None:
    """Activate the zone in which the submitted form was rendered. An unknown name is ignored."""
    if zone := find_zone(request.POST.get(FIELD_NAME, "")):
        timezone.activate(zone)
