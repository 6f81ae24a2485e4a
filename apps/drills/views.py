"""Pages of drills: the calendar, one drill with its times, and the feed for calendar programs."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import find, search_among
from apps.accounts.time_zones import zone_of
from apps.accounts.visibility import seen_by
from apps.drills import calendar_feed, lifecycle
from apps.drills.forms import OutcomeForm, PlanForm, StartForm
from apps.drills.models import Calendar, Drill
from apps.drills.states import OPEN
from apps.drills.step_times import runs_of
from apps.drills.upcoming import coming
from apps.incidents.permissions import may_declare
from apps.playbooks.models import Playbook
from apps.playbooks.permissions import may_read
from apps.timeline.exceptions import Unacceptable

SHOWN = 20


@require_GET
def drills(request: Request) -> HttpResponse:
    """What is practised next, and what came of the last ones."""
    may_read(request.person).or_refuse()
    today = timezone.localdate(timezone=zone_of(request.organisation))
    next_ones = search_among(
        request, coming(request.organisation), says=lambda one: f"{one.playbook.name} {one.leader or ''}",
        one="drill", many="drills",
    )  # fmt: skip
    held = seen_by(Drill.objects.exclude(state__in=sorted(OPEN)), request.person)
    own = Calendar.objects.filter(author=request.person, revoked_at=None)
    context = {
        "coming": next_ones.showing([(one, one.late(today)) for one in next_ones]),
        "held": held.select_related("playbook", "leader")[:SHOWN],
        "calendars": [(one, calendar_feed.address_of(one)) for one in own],
        "may_plan": may_declare(request.person),
    }
    return render(request, "drills/drills.html", context)


@require_http_methods(["GET", "POST"])
def plan(request: Request, slug: str) -> HttpResponse:
    """When a playbook is practised next, who leads; and beginning right away."""
    may_declare(request.person).or_refuse()
    playbook = find(Playbook.objects.select_related("published"), request, slug=slug)
    form = _plan_form(request, playbook, request.POST or None)
    if form.is_valid():
        try:
            lifecycle.plan(playbook, by=request.person, **form.cleaned_data)
        except Unacceptable as refusal:
            form.add_error(str(refusal.extra.get("field", "")) or None, refusal.message)
        else:
            messages.success(request, "The drill is planned. The person who leads it gets a reminder a week before.")
            return redirect("drills:drills")
    return _plan(request, playbook, form, StartForm(person=request.person, playbook=playbook))


@require_POST
def create_start(request: Request, slug: str) -> HttpResponse:
    """Begin, and go on as in earnest: with the proposal of the playbook."""
    may_declare(request.person).or_refuse()
    playbook = find(Playbook.objects.select_related("published"), request, slug=slug)
    form = StartForm(request.POST, person=request.person, playbook=playbook)
    if not form.is_valid():
        return _plan(request, playbook, _plan_form(request, playbook), form)
    drill = lifecycle.start(playbook, by=request.person, **form.cleaned_data)
    messages.success(request, "The drill has begun. From here on everything is as in earnest, and every step is timed.")
    return redirect(f"{reverse('rollbacks:new')}?incident={drill.incident_id}&playbook={slug}&kind={playbook.kind}")


def _plan_form(request: Request, playbook: Playbook, given: Any = None) -> PlanForm:
    now = next((one for one in coming(request.organisation) if one.pk == playbook.pk), None)
    initial = {"day": now.day, "leader": now.leader} if now else None
    return PlanForm(given, initial=initial, person=request.person)


def _plan(request: Request, playbook: Playbook, form: PlanForm, start_form: StartForm) -> HttpResponse:
    """Show both ways to begin, with what is not clear in either."""
    context = {"playbook": playbook, "form": form, "start_form": start_form}
    return render(request, "drills/plan.html", context, status=422 if form.errors or start_form.errors else 200)


@require_GET
def drill(request: Request, pk: UUID) -> HttpResponse:
    """One drill: expected beside taken, step by step, and what was learned."""
    return render(request, "drills/drill.html", _shown(request, _drill(request, pk), OutcomeForm()))


@require_POST
def create_outcome(request: Request, pk: UUID) -> HttpResponse:
    """Close it with what was learned."""
    found = _drill(request, pk)
    form = OutcomeForm(request.POST)
    if not form.is_valid():
        return render(request, "drills/drill.html", _shown(request, found, form), status=422)
    lifecycle.close(found, by=request.person, **form.cleaned_data)
    messages.success(request, "The drill is closed. It counts as practice of its playbook.")
    return redirect("drills:drill", pk)


@require_POST
def create_cancellation(request: Request, pk: UUID) -> HttpResponse:
    """Call it off."""
    lifecycle.call_off(_drill(request, pk), by=request.person, reason=request.POST.get("reason", ""))
    messages.success(request, "The drill is called off.")
    return redirect("drills:drills")


@require_POST
def create_calendar(request: Request) -> HttpResponse:
    """Make an address for one's calendar program."""
    calendar_feed.share(by=request.person, name=request.POST.get("name", ""))
    messages.success(request, "Give the address to your calendar program. Everybody with it can read the calendar.")
    return redirect(f"{reverse('drills:drills')}#calendar")


@require_POST
def create_revocation(request: Request, pk: UUID) -> HttpResponse:
    """Make an address lead nowhere."""
    calendar_feed.revoke(find(Calendar, request, pk=pk), by=request.person)
    messages.success(request, "That address leads nowhere any more.")
    return redirect(f"{reverse('drills:drills')}#calendar")


@login_not_required
@require_GET
def feed(request: HttpRequest, word: str) -> HttpResponse:
    """The calendar for a program that holds the address. No account, no cookie, no search engine."""
    found = calendar_feed.followed(word)
    text = calendar_feed.as_ics(f"Drills of {found.organisation.name}", coming(found.organisation), timezone.now())
    headers = {"Cache-Control": "private, max-age=900", "X-Robots-Tag": "noindex, nofollow"}
    return HttpResponse(text, content_type="text/calendar; charset=utf-8", headers=headers)


def _drill(request: Request, pk: UUID) -> Drill:
    may_read(request.person).or_refuse()
    rows = Drill.objects.select_related("playbook", "leader", "incident", "environment__service")
    return find(rows, request, pk=pk)


def _shown(request: Request, found: Drill, form: OutcomeForm) -> dict[str, Any]:
    return {
        "drill": found,
        "runs": runs_of(found.incident),
        "form": form,
        "may_close": may_declare(request.person, found.environment),
        "open": found.state in OPEN,
    }
