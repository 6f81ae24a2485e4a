"""Views for the public status page, its feeds and its settings."""

from __future__ import annotations

import base64
from uuid import UUID

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.db import transaction
from django.db.models import Max
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.templatetags.static import static
from django.utils import timezone
from django.utils.cache import patch_cache_control
from django.utils.feedgenerator import Atom1Feed, Rss201rev2Feed, SyndicationFeed
from django.views.decorators.http import condition, require_GET, require_http_methods

from apps.accounts.models import get_organisation_time_zone
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import NotFoundError
from apps.core.list_pages import search_list
from apps.status_pages import status_labels
from apps.status_pages.maintenance.calendar import render_ical
from apps.status_pages.models import StatusPage, StatusPageLogo
from apps.status_pages.public_urls import get_page_url, get_public_origin
from apps.status_pages.status_page import logo
from apps.status_pages.status_page import public_page as public
from apps.status_pages.status_page.banner import Banner
from apps.status_pages.status_page.feed import list_entries
from apps.status_pages.status_page.uptime import list_histories
from apps.status_pages.views.forms import StatusPageForm
from apps.timeline.models import Event, Visibility
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

CACHE_MAX_AGE_SECONDS = 10
MAX_MEASUREMENT_AGE_SECONDS = 20  # the ETag changes at least this often
LOGO_MAX_AGE_SECONDS = 3600
XML_NONCHARACTERS = dict.fromkeys((0xFFFE, 0xFFFF))  # either would make the whole feed unparseable
EMBED_SNIPPET = '<script async src="{}" data-status="{}"></script>'  # for the organisation's applications


def _compute_etag(request: HttpRequest, slug: str) -> str:
    """Return an ETag that changes with each external event and settings change, and periodically to refresh metrics."""
    page = public.get_open_page(slug)
    external_events = Event.objects.filter(organisation_id=page.organisation_id).exclude(visibility=Visibility.INTERNAL)
    latest_seq = external_events.aggregate(newest=Max("seq"))["newest"] or 0
    time_bucket = timezone.now().timestamp() // MAX_MEASUREMENT_AGE_SECONDS
    return f'"{latest_seq}-{page.changed_at.timestamp():.6f}-{time_bucket:.0f}"'


@login_not_required
@require_GET
@condition(etag_func=_compute_etag)
def public_page(request: HttpRequest, slug: str) -> HttpResponse:
    """Render the public status page. The response is identical for all visitors, so shared caches can serve it."""
    status_page = public.get_open_page(slug)
    timezone.activate(get_organisation_time_zone(status_page.organisation))
    page = public.build_page(status_page)
    context = {
        "page": page,
        "histories": list_histories(page),
        "logo_url": logo.get_logo_path(page.organisation),
        "slug": slug,
        "now": page.now,
    }
    return _add_cache_headers(render(request, "status_pages/public.html", context))


@login_not_required
@require_GET
@condition(etag_func=_compute_etag)
def public_feed(request: HttpRequest, slug: str) -> HttpResponse:
    return _render_feed(slug, Atom1Feed, "feed.atom", "application/atom+xml; charset=utf-8")


@login_not_required
@require_GET
@condition(etag_func=_compute_etag)
def public_rss(request: HttpRequest, slug: str) -> HttpResponse:
    return _render_feed(slug, Rss201rev2Feed, "feed.rss", "application/rss+xml; charset=utf-8")


@login_not_required
@require_GET
@condition(etag_func=_compute_etag)
def public_calendar(request: HttpRequest, slug: str) -> HttpResponse:
    """Serve planned maintenance as an iCalendar feed."""
    page = public.build_page(public.get_open_page(slug))
    maintenance = page.maintenance
    ical = render_ical(
        page.organisation.name,
        [*maintenance.in_progress, *maintenance.upcoming, *maintenance.past],
        get_page_url(slug),
    )
    return _add_cache_headers(HttpResponse(ical, content_type="text/calendar; charset=utf-8"))


@login_not_required
@require_GET
@condition(etag_func=_compute_etag)
def public_banner(request: HttpRequest, slug: str) -> HttpResponse:
    """Serve the status as JSON for the banner in the organisation's applications. CORS allows any origin."""
    banner = Banner.from_page(public.build_page(public.get_open_page(slug)), get_page_url(slug))
    response = JsonResponse(banner.model_dump())
    response["Access-Control-Allow-Origin"] = "*"
    return _add_cache_headers(response)


@login_not_required
@require_GET
def public_logo(request: HttpRequest, slug: str) -> HttpResponse:
    """Serve the logo with headers that stop browsers from treating it as anything but an image."""
    stored_logo = StatusPageLogo.objects.filter(organisation=public.get_open_page(slug).organisation).first()
    if stored_logo is None:
        raise NotFoundError("This status page has no logo.")
    response = HttpResponse(bytes(stored_logo.content), content_type=stored_logo.media_type)
    response["Content-Security-Policy"] = "sandbox; default-src 'none'"
    response["X-Content-Type-Options"] = "nosniff"
    patch_cache_control(response, public=True, max_age=LOGO_MAX_AGE_SECONDS)
    return response


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_page(request: Request) -> HttpResponse:
    """Open or close the status page and choose its components."""
    may(request.person, ADMINISTER).raise_if_denied()
    page, component_names = public.get_configuration(request.organisation, request.person)
    environments = public.list_eligible_environments(request.person)
    # Environments that are already on the status page come first.
    listed_first = sorted(environments, key=lambda environment: environment.pk not in component_names)
    search_results = search_list(
        request,
        listed_first,
        get_text=lambda environment: f"{environment} {component_names.get(environment.pk, '')}",
        singular="environment",
        plural="environments",
    )

    stored_logo = StatusPageLogo.objects.filter(organisation=request.organisation).first()
    form = StatusPageForm(
        request.POST or None,
        request.FILES or None,
        page=page,
        # A GET shows only the search results. A POST may have fields for any environment.
        environments=environments if request.POST else search_results,
        names=component_names,
        has_logo=stored_logo is not None,
    )
    if form.is_valid():
        saved_page = _save_settings(request, form, form.get_component_names(environments))
        visibility = "public" if saved_page.open else "not public"
        if saved_page.open and saved_page.shows_outages:
            visibility += ", and shows measured outages automatically"
        messages.success(request, f"Settings saved. The status page is {visibility}.")
        return redirect("status_pages:edit_status_page")
    slug = request.organisation.slug
    context = {
        "form": form,
        "page": page,
        "page_url": get_page_url(slug),
        "environments": search_results,
        "logo_preview": _build_data_url(stored_logo) if stored_logo else "",
        "snippet": EMBED_SNIPPET.format(get_public_origin() + static("embed/status-notice.js"), slug),
    }
    return render(request, "status_pages/edit_public.html", context, status=422 if form.errors else 200)


@transaction.atomic
def _save_settings(request: Request, form: StatusPageForm, names: dict[UUID, str]) -> StatusPage:
    data = form.cleaned_data
    page = public.configure(
        request.organisation,
        by=request.person,
        open=data["open"],
        intro=data["intro"],
        names=names,
        email_connection=data["email_connection"],
        shows_outages=data["shows_outages"],
    )
    if content := data["logo"]:
        logo.set_logo(request.organisation, content, by=request.person)
    elif data.get("remove_logo"):
        logo.remove_logo(request.organisation, by=request.person)
    return page


def _build_data_url(stored_logo: StatusPageLogo) -> str:
    """Inline the logo for the preview, because its URL works only while the page is public."""
    return f"data:{stored_logo.media_type};base64,{base64.b64encode(stored_logo.content).decode()}"


def _render_feed(slug: str, feed_class: type[SyndicationFeed], filename: str, content_type: str) -> HttpResponse:
    page = public.build_page(public.get_open_page(slug))
    page_url = get_page_url(slug)
    feed = feed_class(
        title=f"{page.organisation.name} status",
        link=page_url,
        feed_url=f"{page_url}{filename}",
        description=status_labels.FEED_DESCRIPTION.format(name=page.organisation.name),
        author_name=page.organisation.name,
    )
    for entry in list_entries(page):
        feed.add_item(
            title=entry.title,
            link=f"{page_url}#{entry.anchor}",
            description=entry.html,
            unique_id=f"urn:uuid:{entry.key}",
            unique_id_is_permalink=False,
            pubdate=entry.published_at,
            updateddate=entry.changed_at,
        )
    xml = feed.writeString("utf-8").translate(XML_NONCHARACTERS)
    return _add_cache_headers(HttpResponse(xml, content_type=content_type))


def _add_cache_headers(response: HttpResponse) -> HttpResponse:
    patch_cache_control(
        response, public=True, max_age=CACHE_MAX_AGE_SECONDS, stale_while_revalidate=60, stale_if_error=3600
    )
    return response
