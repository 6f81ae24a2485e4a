"""Views for listing, creating, checking, editing and removing connections."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from django.contrib import messages
from django.db.models import QuerySet
from django.http import Http404, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permissions import filter_visible_to
from apps.core.list_pages import search_queryset
from apps.providers import permissions, registry
from apps.providers.connections import (
    app_manifests,
    config_files,
    credential_release,
    credentials,
    destinations,
    field_mapping,
    lifecycle,
    rejections,
    webhooks,
)
from apps.providers.connections.availability import list_availability
from apps.providers.connections.changes import collect_remarks
from apps.providers.connections.cloud_identity import get_external_id
from apps.providers.models import Connection
from apps.providers.views import tiles
from apps.providers.views.forms import (
    CheckForm,
    ConnectionForm,
    EditConnectionForm,
    ReplaceCredentialsForm,
    build_check_forms,
)
from apps.providers.views.runner_forms import list_selectable_runners
from apps.web.edits import INFRASTRUCTURE_LOCK, edit_lock
from apps.web.requests import Request
from rollback_portal.sdk.contract import Provider

USAGE_SEARCH_FIELDS = ("environment__service__name", "environment__name", "role")
PREFILLED_FIELDS = ("runner", "name", "settings_user")  # not the URL, or a link could choose who gets the credentials


@dataclass(frozen=True)
class ConnectionRow:
    connection: Connection
    tile: tiles.ProviderTile
    warnings: Sequence[str]
    is_withheld: bool


@require_GET
def list_connections(request: Request) -> HttpResponse:
    """List the organisation's connections with the findings of their latest check."""
    permissions.may_see(request.person).raise_if_denied()
    warnings_by_connection = collect_remarks(request.organisation.pk)
    rows = []
    for connection in visible_connections(request).order_by("name"):
        tile = tiles.ProviderTile(get_connection_provider(connection))
        # Credentials are withheld from use if the connection's destination has changed since they were entered.
        withheld_reason = credentials.get_withheld_reason(connection)
        warnings = warnings_by_connection.get(connection.pk, [])
        rows.append(ConnectionRow(connection, tile, warnings, is_withheld=bool(withheld_reason)))
    context = {"connections": rows, "may_connect": permissions.may_connect(request.person)}
    return render(request, "providers/list.html", context)


@require_GET
def choose_provider(request: Request) -> HttpResponse:
    """Let an administrator choose a provider to connect. `?q=` filters by keywords."""
    permissions.may_connect(request.person).raise_if_denied()
    query = tiles.get_tile_query(request)
    return render(request, "providers/choose.html", {"tiles": tiles.search_tiles(query), "query": query})


@require_http_methods(["GET", "POST"])
def create_connection(request: Request, slug: str) -> HttpResponse:
    """Create a connection, check it immediately and redirect to the findings."""
    permissions.may_connect(request.person).raise_if_denied()
    provider = _get_provider_or_404(slug)
    require_recent_sign_in(request, next_url=request.get_full_path())
    initial = {name: request.GET[name] for name in PREFILLED_FIELDS if name in request.GET}
    runners = list_selectable_runners(request.organisation.pk)
    form = ConnectionForm(provider, request.POST or None, runners=runners, initial=initial)
    if form.is_valid():
        connection = form.connect(request.organisation, request.person)
        if connection:
            lifecycle.run_connection_check(connection, by=request.person)
            return redirect("providers:connection", connection.pk)

    status = 422 if form.is_bound else 200
    context = {
        "form": form,
        "provider": provider,
        "app_manifest": app_manifests.build_initial_manifest(provider),
        "setup_guide": config_files.get_setup_guide(provider),
        "external_id": get_external_id(request.organisation.pk) if provider.uses_external_id else "",
    }
    return render(request, "providers/new.html", context, status=status)


@require_GET
def show_connection(request: Request, connection_id: str) -> HttpResponse:
    """Show a connection, the findings of its latest check and where it is used."""
    permissions.may_see(request.person).raise_if_denied()
    connection = get_object_or_404(visible_connections(request), pk=connection_id)
    context = build_detail_context(request, connection, ReplaceCredentialsForm(connection))
    return render(request, "providers/connection.html", context)


@require_POST
def check_connection(request: Request, connection_id: str) -> HttpResponse:
    """Run the connection check now."""
    connection = get_object_or_404(visible_connections(request), pk=connection_id)
    lifecycle.run_connection_check(connection, by=request.person)
    return redirect("providers:connection", connection.pk)


@require_POST
def replace_credentials(request: Request, connection_id: str) -> HttpResponse:
    """Replace the entered credentials, keep the others, and check the connection immediately."""
    permissions.may_connect(request.person).raise_if_denied()
    connection = get_object_or_404(visible_connections(request), pk=connection_id)
    require_recent_sign_in(request, next_url=reverse("providers:connection", args=[connection.pk]))
    form = ReplaceCredentialsForm(connection, request.POST)
    if form.is_valid():
        is_replaced = form.replace(request.person)
        if is_replaced:
            lifecycle.run_connection_check(connection, by=request.person)
            messages.success(request, "Credentials updated.")
            return redirect("providers:connection", connection.pk)
    return render(request, "providers/connection.html", build_detail_context(request, connection, form), status=422)


@require_POST
def request_credential_release(request: Request, connection_id: str) -> HttpResponse:
    """Request approval to use credentials that were withheld because the connection's destination changed.

    They are released immediately if there is no other user who could approve.
    """
    permissions.may_connect(request.person).raise_if_denied()
    connection = get_object_or_404(visible_connections(request), pk=connection_id)
    require_recent_sign_in(request, next_url=reverse("providers:connection", args=[connection.pk]))
    pending_change = credential_release.request_release(connection, by=request.person)
    messages.success(request, pending_change.message if pending_change else "Credentials released.")
    return redirect("providers:connection", connection.pk)


@require_http_methods(["GET", "POST"])
def edit_connection(request: Request, connection_id: str) -> HttpResponse:
    """Update a connection's name, URL and settings, and recheck it if needed."""
    permissions.may_connect(request.person).raise_if_denied()
    with edit_lock(request, INFRASTRUCTURE_LOCK):
        connection = get_object_or_404(visible_connections(request), pk=connection_id)
        if request.method == "POST":
            require_recent_sign_in(request, next_url=request.path)
        form = EditConnectionForm(connection, request.POST or None)
        updated_connection = form.change(connection, request.person) if form.is_valid() else None
    if updated_connection:
        if updated_connection.checked_at is None:  # pointing the connection elsewhere clears its last check
            lifecycle.run_connection_check(updated_connection, by=request.person)
        return redirect("providers:connection", connection.pk)
    status = 422 if form.is_bound else 200
    return render(request, "providers/change.html", {"form": form, "connection": connection}, status=status)


@require_POST
def remove_connection(request: Request, connection_id: str) -> HttpResponse:
    """Erase a connection's credentials and hide it from all lists."""
    permissions.may_connect(request.person).raise_if_denied()
    connection = get_object_or_404(visible_connections(request), pk=connection_id)
    require_recent_sign_in(request, next_url=reverse("providers:connection", args=[connection.pk]))
    lifecycle.remove(connection, by=request.person)
    messages.success(request, f"“{connection.name}” removed. Also revoke its token with the provider.")
    return redirect("providers:connections")


def build_detail_context(
    request: Request, connection: Connection, form: ReplaceCredentialsForm, submitted_form: CheckForm | None = None
) -> dict[str, object]:
    """Build the connection page's context. `submitted_form` is the form of the check that was just run."""
    uses = filter_visible_to(connection.uses.select_related("environment__service"), request.person)
    uses = uses.order_by("role", "environment__service__name", "environment__name", "pk")
    recent_rejections = rejections.get_visible_rejections(request.person).filter(connection=connection)
    # Credentials that were entered for a different destination are withheld until someone approves their use here.
    differences = destinations.list_differences(connection, credentials.read_credentials_or_empty(connection))
    pending_credential_approvals = list_pending_changes(connection) if differences else []
    return {
        "connection": connection,
        "destination_differences": differences,
        "pending_releases": pending_credential_approvals,
        "provider": get_connection_provider(connection),
        "availability": list_availability(connection),
        "labelled_settings": _list_labelled_settings(connection),
        "uses": search_queryset(
            request, uses, search_fields=USAGE_SEARCH_FIELDS, singular="environment", plural="environments"
        ),
        "remarks": collect_remarks(connection.organisation_id).get(connection.pk, []),  # warnings about shared accounts
        "hook_url": webhooks.get_webhook_url(connection),
        "has_field_mapping": field_mapping.has_field_mapping(connection),
        "rejections": recent_rejections[: rejections.MAX_RECENT_REJECTIONS],
        "app_manifest": app_manifests.build_manifest(connection),
        "form": form,
        "check_forms": build_check_forms(get_connection_provider(connection), submitted_form),
        "may_connect": permissions.may_connect(request.person),
        "may_check": permissions.may_check(request.person, connection),  # test the connection itself
        "may_run_checks": permissions.may_query(request.person, connection),
    }


def _list_labelled_settings(connection: Connection) -> list[tuple[str, object]]:
    """Return the connection's settings as (form label, value) pairs."""
    labels = {field.name: field.label for field in get_connection_provider(connection).settings}
    labelled_settings: list[tuple[str, object]] = []
    for name, value in connection.settings.items():
        display_value = json.dumps(value, ensure_ascii=False) if isinstance(value, dict) else value
        labelled_settings.append((labels.get(name, name), display_value))
    return labelled_settings


def visible_connections(request: Request) -> QuerySet[Connection]:
    """Return the connections of the request's organisation."""
    return Connection.objects.active_in(request.organisation).select_related("runner")


def get_connection_provider(connection: Connection) -> Provider:
    return registry.get_provider(connection.provider)


def _get_provider_or_404(slug: str) -> Provider:
    try:
        return registry.get_provider(slug)
    except registry.UnknownProviderError:
        raise Http404 from None
