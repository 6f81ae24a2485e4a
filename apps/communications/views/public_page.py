"""The status page that everybody may read, its feed, and where an administrator opens it."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.db.models import Max
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.templatetags.static import static
from django.urls import reverse
from django.utils import timezone
from django.utils.cache import patch_cache_control
from django.utils.feedgenerator import Atom1Feed, Rss201rev2Feed, SyndicationFeed
from django.views.decorators.http import condition, require_GET, require_http_methods

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api import search_among
from apps.accounts.time_zones import zone_of
from apps.communications.maintenance.calendar import as_ical
from apps.communications.status_page import public_page as public
from apps.communications.status_page.feed import entries
from apps.communications.status_page.public_page import as_notice
from apps.communications.views.forms import StatusPageForm
from apps.timeline.models import Event, Visibility

FRESH_SECONDS = 10  # so long a cache may answer for us
MEASURED_SECONDS = 20  # so long what was measured may stand on the page
FEED_ENTRIES = 50
SNIPPET = '<script async src="{}" data-status="{}"></script>'  # for the organisation's own applications


def _etag(request: HttpRequest, slug: str) -> str:
    """Change with every event that outsiders may read, with the page itself, and while what is measured may change."""
    page = public.opened(slug)
    told = Event.objects.filter(organisation_id=page.organisation_id).exclude(visibility=Visibility.INTERNAL)
    newest = told.aggregate(newest=Max("seq"))["newest"] or 0
    return f'"{newest}-{page.changed_at.timestamp():.0f}-{timezone.now().timestamp() // MEASURED_SECONDS:.0f}"'


@login_not_required
@require_GET
@condition(etag_func=_etag)
def public_page(request: HttpRequest, slug: str) -> HttpResponse:
    """The page. The same bytes for everybody, so that any cache can serve a crowd."""
    opened = public.opened(slug)
    timezone.activate(zone_of(opened.organisation))
    context = {"page": public.public_page(opened), "slug": slug, "now": timezone.now()}
    return _cached(render(request, "communications/public.html", context))


@login_not_required
@require_GET
@condition(etag_func=_etag)
def public_feed(request: HttpRequest, slug: str) -> HttpResponse:
    """What the page tells, as an Atom feed."""
    return _feed(slug, Atom1Feed, "feed.atom", "application/atom+xml; charset=utf-8")


@login_not_required
@require_GET
@condition(etag_func=_etag)
def public_rss(request: HttpRequest, slug: str) -> HttpResponse:
    """The same as RSS 2.0."""
    return _feed(slug, Rss201rev2Feed, "feed.rss", "application/rss+xml; charset=utf-8")


@login_not_required
@require_GET
@condition(etag_func=_etag)
def public_calendar(request: HttpRequest, slug: str) -> HttpResponse:
    """Planned maintenance for the readers' own calendars."""
    page = public.public_page(public.opened(slug))
    works = page.maintenance
    text = as_ical(page.organisation.name, [*works.under_way, *works.ahead, *works.past], _address(slug))
    return _cached(HttpResponse(text, content_type="text/calendar; charset=utf-8"))


@login_not_required
@require_GET
@condition(etag_func=_etag)
def public_notice(request: HttpRequest, slug: str) -> HttpResponse:
    """What the organisation's own applications show; any page of any origin may read it."""
    answer = JsonResponse(as_notice(public.public_page(public.opened(slug)), _address(slug)))
    answer["Access-Control-Allow-Origin"] = "*"
    return _cached(answer)


@require_http_methods(["GET", "POST"])
def edit_page(request: Request) -> HttpResponse:
    """Open or close the page, and choose the parts that stand on it."""
    may(request.person, ADMINISTER).or_refuse()
    page, names = public.of_organisation(request.organisation)
    places = public.environments(request.person)
    on_the_page_first = sorted(places, key=lambda place: place.pk not in names)
    parts = search_among(
        request,
        on_the_page_first,
        says=lambda place: f"{place} {names.get(place.pk, '')}",
        one="environment",
        many="environments",
    )
    asked = [place for place in places if f"name_{place.pk}" in request.POST] if request.POST else parts
    form = StatusPageForm(request.POST or None, page=page, places=asked, names=names)
    if form.is_valid():
        made = public.edit(request.organisation, by=request.person, **form.given(places))
        messages.success(request, "Everybody can read the page now." if made.open else "The page is closed.")
        return redirect("communications:edit_public")
    slug = request.organisation.slug
    context: dict[str, Any] = {"form": form, "page": page, "address": _address(slug), "parts": parts}
    context["snippet"] = SNIPPET.format(settings.BASE_URL + static("embed/status-notice.js"), slug)
    return render(request, "communications/edit_public.html", context, status=422 if form.errors else 200)


def _feed(slug: str, kind: type[SyndicationFeed], name: str, content_type: str) -> HttpResponse:
    page, address = public.public_page(public.opened(slug)), _address(slug)
    feed = kind(title=f"{page.organisation.name} status", link=address, feed_url=f"{address}{name}", description="")
    for one in entries(page)[:FEED_ENTRIES]:
        feed.add_item(
            title=one.title, link=f"{address}#{one.anchor}", description=one.text, unique_id=f"urn:uuid:{one.key}",
            pubdate=one.told_at, updateddate=one.changed_at,
        )  # fmt: skip
    return _cached(HttpResponse(feed.writeString("utf-8"), content_type=content_type))


def _address(slug: str) -> str:
    return settings.BASE_URL + reverse("communications:public", args=[slug])


def _cached(answer: HttpResponse) -> HttpResponse:
    patch_cache_control(answer, public=True, max_age=FRESH_SECONDS, stale_while_revalidate=60, stale_if_error=3600)
    return answer
