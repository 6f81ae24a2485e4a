"""Who hears what: the routes of an organisation, and what became of every message about an incident."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api import find, search, search_among
from apps.accounts.visibility import seen_by
from apps.communications.chat import accounts, pagerduty_incidents, role_mentions
from apps.communications.models import Route, Update
from apps.communications.notifications import routes as notification_routes
from apps.communications.notifications.channels import channels
from apps.communications.outbox import outbox
from apps.communications.permissions import may_tell
from apps.communications.subscribers import mailing
from apps.communications.views.forms import LoudnessForm, RouteForm
from apps.incidents.page.situation import strip
from apps.incidents.views.lookup import inside_incident
from apps.providers.models import Connection
from apps.timeline.exceptions import Refused, Unacceptable

SHOWN = 100
ROUTE = ("name", "connection__name", "service__name", "client__name")


@require_http_methods(["GET", "POST"])
def routes(request: Request) -> HttpResponse:
    """Every route, and a form for another one."""
    may(request.person, ADMINISTER).or_refuse()
    form = RouteForm(request.POST or None, person=request.person)
    if form.is_valid():
        try:
            notification_routes.make_route(request.organisation, by=request.person, **form.cleaned_data)
        except Refused as refusal:
            form.add_error(form.field_of(refusal), refusal.message)
        else:
            messages.success(request, "From the next update on, they hear it.")
            return redirect("communications:routes")
    rows = seen_by(Route.objects.filter(retired_at=None), request.person)
    said = outbox.loudness_of(request.organisation.pk)
    loud = LoudnessForm(initial={"everybody": said.everybody, "present": said.present})
    context = {
        "form": form,
        "loudness": loud,
        "channels": search_among(
            request, channels(request.person), says=lambda one: " ".join((one.name, one.by, *one.carries)),
            one="channel", many="channels", page="channels_page",
        ),
        "chats": [(one, role_mentions.groups_of(one)) for one in _chats(request)],
        "routes": search(
            request, rows.select_related("connection", "service", "client"), by=ROUTE, one="route", many="routes"
        ),
    }  # fmt: skip
    return render(request, "communications/routes.html", context, status=422 if form.errors else 200)


def _chats(request: Request) -> list[Connection]:
    rows = Connection.objects.kept(request.organisation)
    return [one for one in rows if role_mentions.has_groups(one)]


@require_POST
def create_loudness(request: Request) -> HttpResponse:
    """Say at which severities whole channels are called."""
    form = LoudnessForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Tick severities of the list only. Nothing was changed.")
    outbox.change_loudness(request.organisation, by=request.person, **form.cleaned_data)
    messages.success(request, "From the next incident on.")
    return redirect("communications:routes")


@require_POST
def create_groups(request: Request, pk: UUID) -> HttpResponse:
    """Name the groups of a chat that are called for roles: a line each, as `role group`."""
    chat = find(Connection, request, pk=pk)
    lines = [line.split(maxsplit=1) for line in request.POST.get("groups", "").splitlines() if line.strip()]
    if any(len(line) != 2 for line in lines):
        raise Unacceptable("Write a role and the id of its group on each line. Nothing was changed.", field="groups")
    role_mentions.name_groups(chat, by=request.person, groups={role.lstrip("@"): group for role, group in lines})
    messages.success(request, "Saved. It counts from the next update to the team on.")
    return redirect("communications:routes")


@require_POST
def create_retirement(request: Request, pk: UUID) -> HttpResponse:
    """Tell a group nothing more by itself."""
    notification_routes.retire_route(find(Route, request, pk=pk), by=request.person)
    messages.success(request, "Notifications stopped.")
    return redirect("communications:routes")


@require_GET
def sent(request: Request, pk: UUID) -> HttpResponse:
    """What was sent about an incident, to whom, and whether it arrived; and who has not heard the newest words."""
    found = inside_incident(request, pk)
    notices = found.notices.exclude(reason__startswith=mailing.REASON)  # a crowd's are counted, not listed
    notices = notices.select_related("connection", "route", "update", "person", "device").order_by("-created_at")
    shown = [{"notice": one, "by": accounts.way_in_words(one), "to": accounts.told_to(one)} for one in notices[:SHOWN]]
    newest = found.updates.order_by("-created_at").first()
    told = {one.route_id for one in notices if newest and one.update_id == newest.pk}
    silent = (
        [one for one in notification_routes.routes_for(found, newest.audience) if one.pk not in told] if newest else []
    )
    context: dict[str, Any] = {
        "incident": found, "shown": shown, "newest": newest, "silent": silent, "strip": strip(found),
        "may_tell": may_tell(request.person, found), "counterparts": pagerduty_incidents.named(found),
        "mailed": mailing.how_many(found.pk),
    }  # fmt: skip
    return render(request, "communications/sent.html", context)


@require_POST
def create_counterpart(request: Request, pk: UUID) -> HttpResponse:
    """Say which incident at PagerDuty goes with this one."""
    found = inside_incident(request, pk)
    there = find(Connection, request, pk=request.POST.get("connection", ""))
    try:
        named = pagerduty_incidents.name_counterpart(found, there, request.POST.get("reference", ""), by=request.person)
    except Unacceptable as wrong:
        messages.error(request, wrong.message)
    else:
        messages.success(request, f"What is told from now on goes to {named.reference} in {there.name} too.")
    return redirect("communications:sent", pk)


@require_POST
def create_sending(request: Request, pk: UUID, one: UUID, route: UUID) -> HttpResponse:
    """Tell those behind one route an update that they would not have heard."""
    found = inside_incident(request, pk)
    update = find(Update.objects.filter(incident=found).select_related("incident"), request, pk=one)
    notification_routes.send_by_hand(update, find(Route, request, pk=route), by=request.person)
    messages.success(request, "It is on its way.")
    return redirect("communications:sent", pk)
