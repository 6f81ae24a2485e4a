"""Views for the status page behind a share link, and for creating and revoking links."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.models import get_organisation_time_zone
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.incidents.models import Incident
from apps.incidents.timeline import anonymous_item_stream
from apps.incidents.views import get_internal_incident, render_incident_page
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_page import live, shared_links
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.views.forms import LinkForm
from apps.timeline.live import (
    Topic,
    bind_credential,
    build_fragment_response,
    build_fragment_stream,
    get_latest_seq,
    get_resume_seq,
)
from apps.timeline.models import Event
from apps.web.requests import Request

HTML_STREAM_MODE = "page"  # ?as=page streams HTML fragments; the default is JSON items


@login_not_required
@require_GET
def shared_status(request: HttpRequest, token: str) -> HttpResponse:
    """Render the status page for a share link. Needs no account and is not indexed."""
    link = shared_links.resolve_token(token)
    incident = Incident.objects.with_related().get(pk=link.incident_id)
    timezone.activate(get_organisation_time_zone(link.organisation))
    context = {
        **live.build_context(incident, oldest_first=live.is_oldest_first(request), audience=link.audience),
        "cursor": get_latest_seq(link.organisation_id),  # the event after which live updates start
        "link": link,
        "token": token,
        "can_subscribe": subscriptions.get_email_connection(link.organisation) is not None,
    }
    response = render(request, "status_pages/link.html", context)
    return add_privacy_headers(response)


@login_not_required
@require_GET
def shared_status_stream(request: HttpRequest, token: str) -> StreamingHttpResponse:
    """Stream the part of an incident's timeline that the share link may show, as HTML or JSON."""
    link = shared_links.resolve_token_cached(token)
    wants_html = request.GET.get("as") == HTML_STREAM_MODE
    if wants_html:
        topic = Topic(link.organisation_id, live.get_topic_name(request), str(link.incident_id), link.audience)
        response = build_fragment_stream(topic, allowed=_always_allow)
    else:
        # If the incident was merged into another, stream that one's events, but only those after the merge.
        incident_id = link.incident.merged_into_id or link.incident_id
        cursor = max(get_resume_seq(request), _get_last_seq_before_merge(link.incident))
        response = anonymous_item_stream(
            link.organisation_id, incident_id, link.audience, cursor, allowed=_always_allow
        )
    # The link is the stream's only credential: this closes the stream once the link expires or is revoked.
    bind_credential(response, live.LINK_ADMISSION, str(link.pk))
    return response


@login_not_required
@require_GET
def shared_status_fragment(request: HttpRequest, token: str) -> HttpResponse:
    """Return the page's current fragment without streaming."""
    link = shared_links.resolve_token(token)
    response = build_fragment_response(live.get_topic_name(request), link.incident_id, link.audience)
    return add_privacy_headers(response)


@require_http_methods(["GET", "POST"])
def link_list(request: Request, pk: UUID) -> HttpResponse:
    """List an incident's share links, with a form to create one."""
    incident = get_internal_incident(request, pk)
    may_post_update(request.person, incident).raise_if_denied()
    form = LinkForm(request.POST or None)
    if form.is_valid():
        try:
            audience = form.cleaned_data["audience"]
            shared_links.create_link(incident, by=request.person, audience=audience, expires_at=form.get_expiry())
        except InvalidInputError as error:
            form.add_error(None, error.message)
        else:
            messages.success(
                request, "Share link created. Anyone with the link can view the status page until it expires."
            )
            return redirect("status_pages:links", incident.pk)
    links = shared_links.list_links(incident, request.person).select_related("author")
    rows = [{"link": link, "url": shared_links.get_url(link)} for link in links[::-1]]
    context = {"form": form, "rows": rows}
    return render_incident_page(request, "status_pages/links.html", incident, context)


@require_POST
def revoke_link(request: Request, pk: UUID, link_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    link = shared_links.list_links(incident, request.person).filter(pk=link_id).first()
    if link is None:
        raise NotFoundError("Share link not found.")
    shared_links.revoke(link, by=request.person)
    messages.success(request, "Share link revoked.")
    return redirect("status_pages:links", incident.pk)


def _get_last_seq_before_merge(incident: Incident) -> int:
    """Return the sequence number of the merge target's last event before `incident` was merged into it, or 0.

    A share link to the merged incident must show only the target's later events.
    """
    if incident.merged_into_id is None:
        return 0
    earlier_events = Event.objects.for_incident(incident.merged_into_id).filter(recorded_at__lt=incident.merged_at)
    return earlier_events.values_list("seq", flat=True).last() or 0


def _always_allow() -> bool:
    """Defer to the stream's admission check, which revalidates all links in one query every two seconds."""
    return True


def add_privacy_headers(response: HttpResponse) -> HttpResponse:
    """Keep a secret URL out of Referer headers, shared caches and search engines."""
    response["Referrer-Policy"] = "no-referrer"
    response["Cache-Control"] = "private, no-cache"
    response["X-Robots-Tag"] = "noindex, nofollow"
    return response
