"""Who asks, in which organisation and time zone; and what a refusal looks like."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode, urlsplit
from uuid import UUID
from zoneinfo import ZoneInfo

import psycopg
from django.conf import settings
from django.contrib import messages
from django.contrib.auth import logout
from django.db import DatabaseError, transaction
from django.db.models import Q
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.utils.cache import patch_cache_control
from django.utils.deprecation import MiddlewareMixin
from psycopg.errors import DeadlockDetected, LockNotAvailable, UniqueViolation

from apps.accounts import form_origin, reauthentication, sessions
from apps.accounts.events import DEED_REFUSED
from apps.accounts.models import Membership, Person, User
from apps.accounts.requests import Request, account_of
from apps.accounts.rest_api import problem, problem_of
from apps.accounts.time_zones import known_zones
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Forbidden, Missing, Refused
from apps.timeline.isolation import row_security
from apps.timeline.live import stream

CHOSEN_ORGANISATION = "organisation"  # the session's key


API = "/api/"


class PersonMiddleware(MiddlewareMixin):
    """Set `request.person`, `.organisation` and `.organisations`; sign out whoever was deactivated."""

    def process_request(self, request: Request) -> HttpResponseBase | None:
        """Find the person behind the session. Programs bring a token instead, which the API reads itself."""
        asked: Any = request
        asked.person, asked.organisation, asked.organisations = None, None, []
        asked.people, asked.invitations, asked.left_behind = [], [], False
        timezone.activate(timezone.get_default_timezone())
        if "\x00" in request.path:
            return not_found(request)
        if request.path.startswith(API) or not request.user.is_authenticated:
            return None
        everywhere = _people_of(request.user)
        people = [person for person in everywhere if person.active]
        request.invitations = [person for person in everywhere if person.invited]
        if not people:
            return _ask_or_sign_out(request)
        request.people, request.organisations = people, [each.organisation for each in people]
        _be(request, _chosen(request, people))
        return None

    def process_view(self, request: Request, view: Any, args: Any, kwargs: Any) -> HttpResponseBase | None:
        """Take a form in the organisation in which it was opened, and go on there; refuse it where that cannot be."""
        if request.person is None:
            return None
        if request.left_behind:
            messages.warning(request, f"You are no longer where you were. This is {request.organisation.name}.")
        if request.method in SAFE_METHODS:
            return _read_where_the_page_is(request)
        try:
            person = form_origin.opened_in(request, view, request.people)
        except Refused as refusal:
            return show(request, refusal)
        if person.pk != request.person.pk:
            _be(request, person)
            go_on_in(request, person.organisation_id)
            messages.info(request, f"You are in {person.organisation.name} again, where this form was opened.")
        return None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Nothing that a signed-in person sees may stay in a cache, and no stream outlives what opened it."""
        row_security.lower()
        _admit(request, response)
        if getattr(request, "person", None) is not None:
            patch_cache_control(response, no_store=True)
        if response.status_code == 302 and request.headers.get("HX-Request") == "true":
            return _as_whole_page(request, response)
        return response


class RefusalMiddleware(MiddlewareMixin):
    """Turn a refusal into a page, a fragment or a problem, with its status and its reason."""

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        """Answer `Refused` and its kinds; leave every other exception to Django."""
        if isinstance(exception, reauthentication.ReauthenticationRequired):
            return reauthentication.ask(request, exception)
        if isinstance(exception, Refused):
            return show(request, exception)
        if isinstance(exception, DatabaseError) and (refusal := lost_race(exception)):
            return show(request, refusal)
        return None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Give a "wrong method" the shape of every other refusal."""
        if response.status_code == 405 and request.path.startswith(API):
            told = problem(405, "method_not_allowed", f"{request.method} is not possible here.")
        elif response.status_code == 405 and request.method == "GET":
            told = not_pressed(request)
        else:
            return response
        told["Allow"] = response["Allow"]
        return told


def _admit(request: HttpRequest, response: HttpResponseBase) -> None:
    token = getattr(request, "token", None)
    if token is not None:
        stream.admit(response, sessions.TOKEN, str(token.pk))
    elif getattr(request, "person", None) is not None:
        stream.admit(response, sessions.SESSION, str(request.session.session_key))


def zone_of(person: Person) -> ZoneInfo:
    """Return the zone a person reads times in: their own, else the organisation's, else UTC."""
    for name in (person.user.time_zone if person.user else "", person.organisation.time_zone):
        if name in known_zones():
            return ZoneInfo(name)
    return ZoneInfo("UTC")


def _people_of(user: User) -> list[Person]:
    counts = Q(active=True) | Q(membership=Membership.INVITED)
    people = list(
        Person.objects.filter(counts, user=user).select_related("organisation").order_by("organisation__name")
    )
    for person in people:
        person.user = user
    return people


def _read_where_the_page_is(request: Request) -> HttpResponseBase | None:
    """Answer a live page as the organisation in which it was opened, and move nobody there."""
    named = request.headers.get(form_origin.HEADER, str(request.organisation.pk))
    if named == str(request.organisation.pk):
        return None
    for person in request.people:
        if str(person.organisation_id) == named:
            _be(request, person)
            return None
    return not_found(request)


def go_on_in(request: Request, organisation_id: UUID) -> None:
    """Work in this organisation from now on, here and after the next sign-in."""
    request.session[CHOSEN_ORGANISATION] = str(organisation_id)
    User.objects.filter(pk=account_of(request).pk).update(last_organisation=organisation_id)


def _be(request: Request, person: Person) -> None:
    """Let the request see and change what this person does, and nothing of another organisation."""
    request.person, request.organisation = person, person.organisation
    timezone.activate(zone_of(person))
    row_security.raise_for(person.organisation_id)


def _chosen(request: Request, people: list[Person]) -> Person:
    """Return who the session has chosen to be; else who was last chosen, else who has been here the longest.

    The session keeps it: nothing that is chosen or joined elsewhere moves it.
    """
    kept = request.session.get(CHOSEN_ORGANISATION)
    last = account_of(request).last_organisation_id
    by_organisation = {str(each.organisation_id): each for each in people}
    oldest = min(people, key=lambda each: each.created_at)
    request.left_behind = kept is not None and kept not in by_organisation
    person = by_organisation.get(str(kept)) or by_organisation.get(str(last)) or oldest
    if str(person.organisation_id) != kept and (kept or len(people) > 1):
        request.session[CHOSEN_ORGANISATION] = str(person.organisation_id)
    return person


def _as_whole_page(request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
    """Lead htmx to the sign-in page as a whole: it would put that page into the middle of this one."""
    if not response["Location"].startswith(str(settings.LOGIN_URL)):
        return response
    here = urlsplit(request.headers.get("HX-Current-URL", "/")).path or "/"
    return HttpResponse(status=204, headers={"HX-Redirect": f"{settings.LOGIN_URL}?{urlencode({'next': here})}"})


def _ask_or_sign_out(request: Request) -> HttpResponseBase | None:
    """Lead whoever is nowhere yet to their invitations, and show them nothing else."""
    page = reverse("accounts:invitations")
    if not request.invitations:
        return _sign_out(request)
    return None if request.path.startswith((page, form_origin.SIGNING_IN)) else redirect(page)


def _sign_out(request: HttpRequest) -> HttpResponseBase:
    logout(request)
    return redirect("account_inactive")


PAGES = {403, 404, 409, 429}  # every other refusal is shown on the page of 400


SAFE_METHODS = {"GET", "HEAD", "OPTIONS"}


def show(request: HttpRequest, refusal: Refused) -> HttpResponse:
    """Return the refusal with its status; htmx gets a banner that leaves the form as it is."""
    keep(request, refusal)
    if request.path.startswith("/api/"):
        return problem_of(refusal)
    if request.headers.get("HX-Request") == "true":
        answer = render(request, "accounts/_refusal.html", {"refusal": refusal}, status=refusal.status)
        answer["HX-Retarget"], answer["HX-Reswap"] = ".messages", "beforeend"
        return answer
    page = refusal.status if refusal.status in PAGES else 400
    context = {**refusal.extra, "reason": refusal.message, "next_url": _page_of_form(request)}
    return render(request, f"errors/{page}.html", context, status=refusal.status)


def lost_race(error: Exception) -> Refused | None:
    """Return the refusal for a write that somebody else was quicker with, or None for any other error."""
    if isinstance(error.__cause__, UniqueViolation):
        return Refused("Another change came first. Yours was not saved. Reload and try again.")
    cause = error.__cause__
    if isinstance(cause, psycopg.Error) and (cause.sqlstate or "").startswith("RG"):  # our own rules, kept by Postgres
        return Refused(f"{cause.diag.message_primary} Nothing was changed here; read it again.")
    if isinstance(error.__cause__, LockNotAvailable | DeadlockDetected):
        return Refused("Somebody else is changing this right now. Nothing was changed here; try again.", code="busy")
    return None


def not_found(request: HttpRequest) -> HttpResponse:
    """Return the one answer for whatever is foreign, unknown or gone."""
    return show(request, Missing("There is no such thing here."))


def not_pressed(request: HttpRequest) -> HttpResponse:
    """Return the page for whoever only opens the address of a deed, as one does who had to sign in in between."""
    return render(request, "errors/405.html", status=405)


def keep(request: HttpRequest, refusal: Refused) -> None:
    """Record that a known person was refused a deed: attempts are part of the record too."""
    person = getattr(request, "person", None)
    if person is None or request.method in SAFE_METHODS or not isinstance(refusal, Forbidden):
        return
    with transaction.atomic():
        record(DEED_REFUSED, person, by=person, reason=refusal.message, path=request.path)


def _page_of_form(request: HttpRequest) -> str:
    """Return the page of ours whose form was refused; empty when something was only read."""
    came_from = request.headers.get("Referer", "")
    sent = request.method not in SAFE_METHODS and came_from.startswith(f"{settings.BASE_URL}/")
    return came_from if sent else ""
