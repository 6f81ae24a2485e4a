"""Views for an organisation's notification routes and an incident's delivery log."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import filter_by_visibility, filter_visible_to, may
from apps.chat import accounts, role_mentions, threads
from apps.communications.channels import Channel, get_channel_inventory
from apps.communications.incidents import routes as notification_routes
from apps.communications.views.forms import ChannelMentionForm, ChatGroupsForm, ExternalIncidentForm, RouteForm
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.forms import clean_or_raise
from apps.core.list_pages import search_list, search_queryset
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.views import get_internal_incident, render_incident_page
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.paging import pagerduty_incidents
from apps.providers.models import Connection
from apps.status_pages.models import Route, Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.route_matching import list_eligible_routes
from apps.status_pages.subscribers import count_emails_by_state
from apps.web.edits import render_conflict, with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

MAX_LISTED_NOTIFICATIONS = 100
ROUTE_SEARCH_FIELDS = ("name", "connection__name", "service__name", "client__name")


@require_http_methods(["GET", "POST"])
def route_list(request: Request) -> HttpResponse:
    """Show the notification rules (routes), channels and mention settings. `?new` opens the form to add a rule."""
    may(request.person, ADMINISTER).raise_if_denied()
    form = RouteForm(request.POST or None, person=request.person)
    if form.is_valid():
        try:
            notification_routes.create_route(request.organisation, by=request.person, **form.cleaned_data)
        except ApplicationError as error:
            form.add_error(form.get_error_field(error), error.message)
        else:
            messages.success(request, "Notification rule created. It takes effect with the next update.")
            return redirect("communications:routes")
    if form.is_bound or "new" in request.GET:
        return render(request, "communications/new_route.html", {"form": form}, status=422 if form.errors else 200)

    active_routes = filter_visible_to(Route.objects.filter(retired_at=None), request.person)
    context = {
        "mention_form": ChannelMentionForm(request.organisation),
        "channels": search_list(
            request,
            get_channel_inventory(request.person),
            get_text=_get_channel_search_text,
            singular="channel",
            plural="channels",
            page_param="channels_page",
        ),
        "chats": [(chat, ChatGroupsForm(chat)) for chat in _list_chats_with_groups(request)],
        "routes": search_queryset(
            request,
            active_routes.select_related("connection", "service", "client"),
            search_fields=ROUTE_SEARCH_FIELDS,
            singular="notification rule",
            plural="notification rules",
        ),
    }
    return render(request, "communications/routes.html", context)


def _get_channel_search_text(channel: Channel) -> str:
    return " ".join((channel.name, channel.connection_name, *channel.contents))


def _list_chats_with_groups(request: Request) -> list[Connection]:
    connections = Connection.objects.active_in(request.organisation)
    return [connection for connection in connections if role_mentions.supports_groups(connection)]


@require_POST
@with_edit_lock
def save_mention_policy(request: Request) -> HttpResponse:
    """Set the severities at which whole channels are mentioned."""
    may(request.person, ADMINISTER).raise_if_denied()
    form = ChannelMentionForm(request.organisation, request.POST)
    if form.conflicts:
        return render_conflict(request, form, title="@channel mentions", cancel_url=reverse("communications:routes"))
    if not form.is_valid():
        raise InvalidInputError("Select severities from the list. Nothing was changed.")
    threads.set_mention_policy(request.organisation, by=request.person, **form.cleaned_data)
    messages.success(request, "Mention settings saved. They apply to new incidents.")
    return redirect("communications:routes")


@require_POST
@with_edit_lock
def save_chat_groups(request: Request, pk: UUID) -> HttpResponse:
    chat = get_or_404(Connection, request, pk=pk)
    may(request.person, ADMINISTER).raise_if_denied()
    form = ChatGroupsForm(chat, request.POST)
    if form.conflicts:
        return render_conflict(
            request, form, title=f"User groups in {chat.name}", cancel_url=reverse("communications:routes")
        )
    groups = clean_or_raise(form)["groups"]
    role_mentions.set_groups(chat, by=request.person, groups=groups)
    messages.success(request, "Chat groups saved. They take effect with the next team update.")
    return redirect("communications:routes")


@require_POST
def retire_route(request: Request, pk: UUID) -> HttpResponse:
    """Stop automatic notifications on a route."""
    notification_routes.retire_route(get_or_404(Route, request, pk=pk), by=request.person)
    messages.success(request, "Notification rule deleted.")
    return redirect("communications:routes")


@require_GET
def delivery_log(request: Request, pk: UUID) -> HttpResponse:
    """Show an incident's notifications, and the notification rules (routes) that were not sent its latest update."""
    incident = get_internal_incident(request, pk)
    incident_filter = build_incident_filter(incident.pk, visibility=incident.viewer_visibility)
    # Subscriber emails are shown as totals rather than listed individually.
    notifications = Notification.objects.filter(incident_filter).exclude(kind=NotificationKind.SUBSCRIBER_EMAIL)
    notifications = filter_by_visibility(notifications, incident.viewer_visibility)
    newest_first = notifications.select_related("connection", "route", "update", "person", "device").order_by(
        "-created_at"
    )
    notification_rows = [
        {
            "notification": notification,
            "by": notification.transport_label,
            "to": accounts.get_recipient_label(notification),
        }
        for notification in newest_first[:MAX_LISTED_NOTIFICATIONS]
    ]
    latest_update = incident.updates.order_by("-created_at").first()
    unnotified_routes = []
    if latest_update:
        notified_ids = set(notifications.filter(update=latest_update).values_list("route_id", flat=True))
        eligible_routes = list_eligible_routes(incident, latest_update.audience)
        unnotified_routes = [route for route in eligible_routes if route.pk not in notified_ids]
    context = {
        "notice_rows": notification_rows,
        "latest_update": latest_update,
        "unnotified_routes": unnotified_routes,
        "may_post_update": may_post_update(request.person, incident),
        "linked_incidents": [
            (link, ExternalIncidentForm(initial={"reference": link["reference"]}))
            for link in pagerduty_incidents.list_references(incident)
        ],
        "email_counts": count_emails_by_state(incident.pk),
    }
    return render_incident_page(request, "communications/notification_log.html", incident, context)


@require_POST
@with_edit_lock
def link_external_incident(request: Request, pk: UUID) -> HttpResponse:
    """Link the incident to a PagerDuty incident."""
    incident = get_internal_incident(request, pk)
    connection = get_or_404(Connection, request, pk=request.POST.get("connection", ""))
    may_post_update(request.person, incident).raise_if_denied()
    form = ExternalIncidentForm(
        request.POST, initial={"reference": pagerduty_incidents.get_reference(incident, connection)}
    )
    if form.conflicts:
        cancel_url = reverse("communications:delivery_log", args=[pk])
        return render_conflict(request, form, title=f"Incident in {connection.name}", cancel_url=cancel_url)
    data = clean_or_raise(form)
    try:
        external_incident = pagerduty_incidents.link_external_incident(
            incident, connection, data["reference"], by=request.person
        )
    except InvalidInputError as error:
        messages.error(request, error.message)
    else:
        messages.success(
            request,
            f"Linked {connection.name} incident {external_incident.reference}. Future updates will also be sent there.",
        )
    return redirect("communications:delivery_log", pk)


@require_POST
def send_to_route(request: Request, pk: UUID, update_id: UUID, route: UUID) -> HttpResponse:
    """Manually send an update on a route that would not receive it automatically."""
    incident = get_internal_incident(request, pk)
    update = get_or_404(Update.objects.filter(incident=incident).select_related("incident"), request, pk=update_id)
    notification_routes.send_manually(update, get_or_404(Route, request, pk=route), by=request.person)
    messages.success(request, "Update queued for delivery.")
    return redirect("communications:delivery_log", pk)
