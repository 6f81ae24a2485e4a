"""Views for the home page of users without internal access."""

from __future__ import annotations

from django.contrib import messages
from django.db.models import F
from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import get_visibility, may_in_any_scope
from apps.core.list_pages import search_queryset
from apps.incidents.timeline import EXTERNAL, build_access_check, get_member_audience
from apps.status_pages.models import StatusPage, Subscription
from apps.status_pages.status_page.live import HOME_TOPIC, build_home_context
from apps.status_pages.status_page.stakeholder_home import build_home, get_incidents
from apps.status_pages.subscribers.email_texts import get_subscription_url
from apps.status_pages.subscribers.subscriptions import follow_incident
from apps.timeline.live import Topic, build_fragment_response, build_fragment_stream, get_latest_seq
from apps.web.requests import Request


def render_stakeholder_home(request: Request) -> HttpResponse:
    cursor = get_latest_seq(request.organisation.pk)  # live updates start after this event
    home = build_home(request.organisation, get_visibility(request.person))
    context = {
        **build_home_context(home),
        "cursor": cursor,
        "stream_url": reverse("status_pages:home_stream"),
        "poll_url": reverse("status_pages:home_poll"),
    }
    return render_status_page(request, context)


def render_status_page(request: Request, context: dict[str, object]) -> HttpResponse:
    """Render the home or an incident's status page. Responders see it as stakeholders do, without the sidebar."""
    page = StatusPage.objects.filter(organisation=request.organisation).first()
    can_subscribe = page is not None and page.email_connection_id is not None
    layout = {
        "navigation": None,
        "is_status_page": True,
        "can_subscribe": can_subscribe,
        "offers_subscriptions": can_subscribe or (page is not None and page.open),  # a public page has feeds
    }
    return render(request, "status_pages/status.html", context | layout)


@require_GET
def current_status(request: Request) -> HttpResponse:
    """Show those who send updates what stakeholders are told about incidents and services."""
    may_in_any_scope(request.person, COMMUNICATE).raise_if_denied()
    home = build_home(request.organisation, get_visibility(request.person))
    leading_incidents = [home.status.incident] if home.status else []
    other_incidents = [other.incident for other in home.other_open_incidents]
    context = {
        "home": home,
        "incidents": [*leading_incidents, *other_incidents, *(past.incident for past in home.past_incidents)],
        "is_page_public": StatusPage.objects.filter(organisation=request.organisation, open=True).exists(),
    }
    return render(request, "status_pages/current_status.html", context)


@require_GET
def home_stream(request: Request) -> StreamingHttpResponse:
    """Stream the page's fragment as server-sent events."""
    person = request.person
    topic = Topic(person.organisation_id, HOME_TOPIC, str(person.organisation_id), get_member_audience(person))
    return build_fragment_stream(topic, allowed=build_access_check(person, EXTERNAL, person))


@require_GET
def home_poll(request: Request) -> HttpResponse:
    """Polling fallback for `home_stream`."""
    return build_fragment_response(HOME_TOPIC, request.organisation.pk, get_member_audience(request.person))


@require_GET
def incident_history(request: Request) -> HttpResponse:
    """List the status pages of all visible incidents, open ones first."""
    incidents = get_incidents(request.organisation, get_visibility(request.person))
    incidents = incidents.order_by(F("resolved_at").desc(nulls_first=True), "-number")
    page = search_queryset(request, incidents, search_fields=("title",), singular="incident", plural="incidents")
    return render(request, "status_pages/history.html", {"incidents": page})


@require_GET
def subscription_options(request: Request) -> HttpResponse:
    """Offer emails about all incidents or one that is open, and the public status page's subscriptions."""
    subscriptions = Subscription.objects.filter(person=request.person, paused_at=None)
    to_all_incidents = subscriptions.filter(incident=None).first()
    context = {
        "status_page": StatusPage.objects.filter(organisation=request.organisation).first(),
        "incidents": get_incidents(request.organisation, get_visibility(request.person)).active(),
        "standing_url": get_subscription_url(to_all_incidents) if to_all_incidents else "",
        "subscribed_ids": set(subscriptions.values_list("incident_id", flat=True)),
    }
    return render(request, "status_pages/subscription_options.html", context)


@require_POST
def follow_all_incidents(request: Request) -> HttpResponse:
    """Subscribe the user to the stakeholder updates of every incident that they can see, now or later."""
    follow_incident(None, by=request.person)
    messages.success(request, f"Subscribed. Updates will be sent to {request.person.email}.")
    return redirect("status_pages:subscription_options")
