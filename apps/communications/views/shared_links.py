"""The status timeline behind a link, for whoever holds it; and the page where links are made and revoked."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.requests import Request
from apps.accounts.time_zones import zone_of
from apps.communications.models import Link
from apps.communications.permissions import may_tell
from apps.communications.status_page import live, shared_links
from apps.communications.subscribers import subscriptions
from apps.communications.views.forms import LinkForm
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.incidents.streams import public_items
from apps.incidents.views.lookup import inside_incident
from apps.timeline.exceptions import Missing, Unacceptable
from apps.timeline.live import stream

PAGE = "page"  # ?as=page: the stream of the page itself; programs get the timeline as items


@login_not_required
@require_GET
def link(request: HttpRequest, word: str) -> HttpResponse:
    """What the audience of a link reads. No account, no cookie, no search engine."""
    found = shared_links.followed(word)
    incident = Incident.objects.told().get(pk=found.incident_id)
    timezone.activate(zone_of(found.organisation))
    oldest_first = request.GET.get("order") == "oldest"
    context = {
        **live.context(incident, oldest_first=oldest_first, audience=found.audience),
        "cursor": stream.newest_seq(found.organisation_id),
        "link": found,
        "word": word,
        "mails": subscriptions.mail_of(found.organisation) is not None,
    }
    answer = render(request, "communications/link.html", context)
    return told_to_nobody_else(answer)


@login_not_required
@require_GET
def link_stream(request: HttpRequest, word: str) -> StreamingHttpResponse:
    """Its stream: the timeline as JSON items as in the API, or with `?as=page` the fragments of the page."""
    found = shared_links.followed_lately(word)
    if request.GET.get("as") == PAGE:
        topic = stream.Topic(found.organisation_id, _topic(request), str(found.incident_id), found.audience)
        answer = stream.fragment_stream(topic, allowed=_admitted)
    else:
        after = stream.cursor(request)
        answer = public_items(found.organisation_id, found.incident_id, found.audience, after, allowed=_admitted)
    stream.admit(answer, live.LINK, str(found.pk))
    return answer


@login_not_required
@require_GET
def link_now(request: HttpRequest, word: str) -> HttpResponse:
    """The page's fragment by a plain GET."""
    found = shared_links.followed(word)
    render_now = stream.RENDERERS[_topic(request)].render
    assert render_now is not None
    return told_to_nobody_else(HttpResponse(render_now(str(found.incident_id), found.audience)))


@require_http_methods(["GET", "POST"])
def links(request: Request, pk: UUID) -> HttpResponse:
    """The links of an incident, and a form for another one."""
    found = inside_incident(request, pk)
    may_tell(request.person, found).or_refuse()
    form = LinkForm(request.POST or None)
    if form.is_valid():
        try:
            shared_links.share(found, by=request.person, **form.given())
        except Unacceptable as refusal:
            form.add_error(None, refusal.message)
        else:
            messages.success(request, "The link is ready. Everybody with it can read the status page until it expires.")
            return redirect("communications:links", found.pk)
    rows = [{"link": one, "url": shared_links.address_of(one)} for one in found.links.select_related("author")[::-1]]
    context: dict[str, Any] = {"incident": found, "form": form, "rows": rows, "strip": strip(found)}
    return render(request, "communications/links.html", context, status=422 if form.errors else 200)


@require_POST
def create_revocation(request: Request, pk: UUID, one: UUID) -> HttpResponse:
    """Make a link lead nowhere."""
    found = inside_incident(request, pk)
    held = Link.objects.filter(incident=found, pk=one).first()
    if held is None:
        raise Missing("There is no such thing here.")
    shared_links.revoke(held, by=request.person)
    messages.success(request, "The link leads nowhere any more.")
    return redirect("communications:links", found.pk)


def _admitted() -> bool:
    """Leave it to the stream's admission, which asks for all holders of links in one query every two seconds."""
    return True


def _topic(request: HttpRequest) -> str:
    return live.OLDEST_FIRST if request.GET.get("order") == "oldest" else live.NEWEST_FIRST


def told_to_nobody_else(answer: HttpResponse) -> HttpResponse:
    """The address is the key: it must not travel on as a referrer, into a shared cache or a search engine."""
    answer["Referrer-Policy"] = "no-referrer"
    answer["Cache-Control"] = "private, no-cache"
    answer["X-Robots-Tag"] = "noindex, nofollow"
    return answer
