"""The page of the first day: each deed leads back to it, and it shows what comes next."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Any

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle as people
from apps.accounts.form_posts import refuse_into
from apps.accounts.people.invitations import invite_and_tell
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.accounts.rest_api import refer
from apps.approvals.single_operator import may_work_alone
from apps.deployments.models import Environment, EnvironmentConnection
from apps.deployments.targets import hosted_releases
from apps.getting_started import connecting, rehearsal
from apps.getting_started.forms import ApproverForm, PlaceForm
from apps.getting_started.stages import LACKING, Progress
from apps.providers.views.forms import attempt
from apps.timeline.exceptions import Unacceptable

BESIDE = {"flags": "Feature flags", "chat": "Chat"}  # what helps beside the host, by connection role


@require_GET
def start(request: Request) -> HttpResponse:
    """Show how far the team is, and the form of the next stage."""
    may(request.person, ADMINISTER).or_refuse()
    return _page(request)


@require_POST
@sensitive_post_parameters("token")
def find_places(request: Request) -> HttpResponse:
    """Show what a token reaches. Nothing is stored."""
    may(request.person, ADMINISTER).or_refuse()
    role = _role_of(request)
    form = PlaceForm(role, request.POST)
    if form.is_valid():
        form.find()
    if request.headers.get("HX-Request") == "true":
        return render(request, "getting_started/_places.html", {"form": form, "role": role})
    if form.found:
        messages.info(request, "Enter the token once more when you have chosen: it is kept nowhere until then.")
    return _page(request, **{_form_of(role): form})


@require_POST
@sensitive_post_parameters("token")
def create_connection(request: Request) -> HttpResponse:
    """Connect what was chosen: the project that is production, or what helps beside its host."""
    may(request.person, ADMINISTER).or_refuse()
    require_fresh(request, back=reverse("getting_started:start"), keep=False)
    role = _role_of(request)
    form = PlaceForm(role, request.POST)
    if form.is_valid() and (chosen := form.choose()):
        connect = connecting.connect_production if role == "hosting" else partial(connecting.connect_beside, role=role)
        if attempt(form, lambda: connect(request.organisation, chosen, by=request.person)):
            return redirect("getting_started:start")
    return _page(request, **{_form_of(role): form})


@require_POST
def create_targets(request: Request) -> HttpResponse:
    """Mark releases of the host as good, so that one can go back to them."""
    rows = Environment.objects.select_related("service", "live")
    environment = refer(rows, request, "environment", pk=request.POST.get("environment", ""))
    chosen = request.POST.getlist("releases")
    if not chosen:
        raise Unacceptable("Choose at least one release that worked. Nothing was changed.", field="releases")
    hosted_releases.take_over(environment, chosen, by=request.person)
    return redirect("getting_started:start")


@require_POST
def create_approver(request: Request) -> HttpResponse:
    """Invite somebody who may approve."""
    require_fresh(request, back=reverse("getting_started:start"))
    form = ApproverForm(request.organisation, request.POST)
    if form.is_valid():
        given = form.cleaned_data
        with refuse_into(form):
            person = people.add_person(
                request.organisation, by=request.person, email=given["email"], name=given["name"], roles=[given["role"]]
            )
            invite_and_tell(request, person)
            return redirect("getting_started:start")
    return _page(request, approver_form=form)


@require_GET
def dry_run(request: Request) -> HttpResponse:
    """Show what a rollback would do now. Providers are read, nothing is sent."""
    may(request.person, ADMINISTER).or_refuse()
    trial = rehearsal.rehearse(request.person)
    if trial is None:
        messages.info(request, "Nothing can be rolled back yet, so there is nothing to try.")
        return redirect("getting_started:start")
    return render(request, "getting_started/dry_run.html", {"trial": trial})


def _page(request: Request, **forms: Any) -> HttpResponse:
    failed = any(form.errors for form in forms.values())
    there = Progress(request.person)
    place = there.everywhere.first()
    context = {
        "progress": there,
        "production": _with_what_they_lack(there.production),
        "place": place,
        "offer": hosted_releases.offered(place) if place and there.stage == "releases" else None,
        "host_form": PlaceForm("hosting"),
        "approver_form": ApproverForm(request.organisation),
        "may_work_alone": may_work_alone(request.person),
        "beside": [
            (role, title, forms.pop(_form_of(role), None) or PlaceForm(role), _filled(place, role))
            for role, title in BESIDE.items()
        ],
        **forms,
    }
    return render(request, "getting_started/start.html", context, status=422 if failed else 200)


def _with_what_they_lack(production: Sequence[Environment]) -> list[tuple[Environment, list[dict[str, Any]]]]:
    """Pair each with what the last check of its host's connection found wrong, in the provider's words."""
    lacking: dict[Any, list[dict[str, Any]]] = defaultdict(list)
    uses = EnvironmentConnection.objects.filter(environment__in=production, role="hosting")
    for use in uses.prefetch_related("connection"):
        lacking[use.environment_id] += [one for one in use.connection.findings if one["level"] in LACKING]
    return [(one, lacking[one.pk]) for one in production]


def _filled(place: Environment | None, role: str) -> str:
    """Return what fills the role in production already."""
    use = place.connections.filter(role=role).select_related("connection").first() if place else None
    return use.connection.name if use else ""


def _role_of(request: Request) -> str:
    role = request.POST.get("role", "hosting")
    if role != "hosting" and role not in BESIDE:
        raise Unacceptable("Only a host, feature flags and chat are connected here. Nothing was saved.", field="role")
    return role


def _form_of(role: str) -> str:
    return "host_form" if role == "hosting" else f"{role}_form"
