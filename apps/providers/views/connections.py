"""Pages about connections: what is connected, connect something, check it, replace its credentials."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from django.contrib import messages
from django.db.models import QuerySet
from django.http import Http404, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.accounts.rest_api import search
from apps.accounts.visibility import seen_by
from apps.providers import permissions, registry
from apps.providers.connections import lifecycle, webhooks
from apps.providers.connections.changes import remarks_in
from apps.providers.models import Connection
from apps.providers.views.forms import ChangedConnectionForm, ConnectionForm, ExaminationForm, ReplacementForm, forms_of
from rollback_portal.sdk.contract import Provider

USE = ("environment__service__name", "environment__name", "role")


@require_GET
def list_connections(request: Request) -> HttpResponse:
    """Show every connection of the organisation and what its last check found."""
    permissions.may_see(request.person).or_refuse()
    remarks = remarks_in(request.organisation.pk)
    context = {
        "connections": [(one, provider_of(one), remarks.get(one.pk)) for one in visible(request).order_by("name")],
        "may_connect": permissions.may_connect(request.person),
    }
    return render(request, "providers/list.html", context)


@require_GET
def choose_provider(request: Request) -> HttpResponse:
    """Let an administrator choose what to connect; `?q=` leaves what has these words."""
    permissions.may_connect(request.person).or_refuse()
    wanted = request.GET.get("q", "").strip()[:100]
    return render(request, "providers/choose.html", {"shelves": shelves(wanted), "wanted": wanted})


@require_http_methods(["GET", "POST"])
def create_connection(request: Request, slug: str) -> HttpResponse:
    """Take what the provider needs, keep it, check it at once, and show what the check found."""
    permissions.may_connect(request.person).or_refuse()
    provider = _provider_called(slug)
    require_fresh(request, back=request.path, keep=False)
    form = ConnectionForm(provider, request.POST or None)
    if form.is_valid() and (made := form.connect(request.organisation, request.person)):
        lifecycle.check(made, by=request.person)
        return redirect("providers:connection", made.pk)
    status = 422 if form.is_bound else 200
    return render(request, "providers/new.html", {"form": form, "provider": provider}, status=status)


@require_GET
def show_connection(request: Request, connection_id: str) -> HttpResponse:
    """Show one connection, what its last check found, and where it is used."""
    permissions.may_see(request.person).or_refuse()
    connection = get_object_or_404(visible(request), pk=connection_id)
    return render(request, "providers/connection.html", about(request, connection, ReplacementForm(connection)))


@require_POST
def create_check(request: Request, connection_id: str) -> HttpResponse:
    """Ask the provider now."""
    connection = get_object_or_404(visible(request), pk=connection_id)
    lifecycle.check(connection, by=request.person)
    return redirect("providers:connection", connection.pk)


@require_POST
def replace_credentials(request: Request, connection_id: str) -> HttpResponse:
    """Take new credentials, keep those that were not entered anew, and check them at once."""
    permissions.may_connect(request.person).or_refuse()
    connection = get_object_or_404(visible(request), pk=connection_id)
    require_fresh(request, back=reverse("providers:connection", args=[connection.pk]), keep=False)
    form = ReplacementForm(connection, request.POST)
    if form.is_valid() and form.replace(request.person):
        lifecycle.check(connection, by=request.person)
        messages.success(request, "The new credentials are in use.")
        return redirect("providers:connection", connection.pk)
    return render(request, "providers/connection.html", about(request, connection, form), status=422)


@require_http_methods(["GET", "POST"])
def change_connection(request: Request, connection_id: str) -> HttpResponse:
    """Change its name, address and settings, and check it again."""
    permissions.may_connect(request.person).or_refuse()
    connection = get_object_or_404(visible(request), pk=connection_id)
    if request.method == "POST":
        require_fresh(request, back=request.path)
    form = ChangedConnectionForm(connection, request.POST or None)
    if form.is_valid() and (changed := form.change(connection, request.person)):
        if changed.checked_at is None:
            lifecycle.check(changed, by=request.person)
        return redirect("providers:connection", connection.pk)
    status = 422 if form.is_bound else 200
    return render(request, "providers/change.html", {"form": form, "connection": connection}, status=status)


@require_POST
def create_removal(request: Request, connection_id: str) -> HttpResponse:
    """Erase its credentials and take it off every list."""
    permissions.may_connect(request.person).or_refuse()
    connection = get_object_or_404(visible(request), pk=connection_id)
    require_fresh(request, back=reverse("providers:connection", args=[connection.pk]))
    lifecycle.remove(connection, by=request.person)
    messages.success(request, f"“{connection.name}” is removed. Revoke its token at the provider as well.")
    return redirect("providers:connections")


def about(
    request: Request, connection: Connection, form: ReplacementForm, asked: ExaminationForm | None = None
) -> dict[str, Any]:
    """Return what the page of a connection shows; `asked` is the check that was asked just now."""
    uses = seen_by(connection.uses.select_related("environment__service"), request.person)
    uses = uses.order_by("role", "environment__service__name", "environment__name", "pk")
    return {
        "connection": connection,
        "provider": provider_of(connection),
        "entered": _entered(connection),
        "uses": search(request, uses, by=USE, one="environment", many="environments"),
        "remarks": remarks_in(connection.organisation_id).get(connection.pk, []),
        "hook_url": webhooks.address_of(connection),
        "form": form,
        "questions": forms_of(provider_of(connection), asked),
        "may_connect": permissions.may_connect(request.person),
        "may_check": permissions.may_check(request.person, connection),
        "may_ask": permissions.may_ask(request.person, connection),
    }


def _entered(connection: Connection) -> list[tuple[str, Any]]:
    """Return each setting that was entered, under the label of its form."""
    labels = {field.name: field.label for field in provider_of(connection).settings}
    return [(labels.get(name, name), value) for name, value in connection.settings.items()]


def visible(request: Request) -> QuerySet[Connection]:
    """Return the connections of the organisation that the person works in."""
    return Connection.objects.kept(request.organisation)


def provider_of(connection: Connection) -> Provider:
    """Return the provider of a connection."""
    return registry.provider(connection.provider)


def _provider_called(slug: str) -> Provider:
    try:
        return registry.provider(slug)
    except registry.UnknownProvider:
        raise Http404 from None


ANYTHING = "Anything else"


MANY = 3  # whoever fills more roles than this is for no one thing


TITLES = {"flags": "Feature flags", "status": "Status page", "identity": "Users and sign-in"}


@dataclass(frozen=True)
class Shelf:
    """Providers of one kind, under a heading."""

    title: str
    providers: tuple[Provider, ...]


def shelves(wanted: str = "") -> list[Shelf]:
    """Return what can be connected, by what it is for; with `wanted` only what has each of its words somewhere."""
    words = wanted.casefold().split()
    found: dict[str, list[Provider]] = {}
    for provider in registry.providers():
        if all(word in _said(provider) for word in words):
            found.setdefault(_title(provider), []).append(provider)
    anything = found.pop(ANYTHING, [])
    ordered = [Shelf(title, tuple(sorted(them, key=lambda one: one.name))) for title, them in found.items()]
    return [*ordered, Shelf(ANYTHING, tuple(anything))] if anything else ordered


def _title(provider: Provider) -> str:
    if len(provider.roles) > MANY:
        return ANYTHING
    role = provider.roles[0] if provider.roles else ANYTHING
    return TITLES.get(role, role.capitalize())


def _said(provider: Provider) -> str:
    titles = [action.title for action in provider.actions] + [check.title for check in provider.checks]
    return " ".join([provider.slug, provider.name, *provider.roles, *titles]).casefold()
