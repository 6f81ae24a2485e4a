"""Middleware that resolves the person, organisation and time zone of a request, and renders application errors."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import urlencode, urlsplit
from uuid import UUID

import psycopg
from django.conf import settings
from django.contrib import messages
from django.contrib.auth import logout
from django.contrib.auth.middleware import LoginRequiredMiddleware
from django.contrib.auth.views import redirect_to_login
from django.db import DatabaseError, transaction
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse, HttpResponseBase, HttpResponseRedirect
from django.shortcuts import redirect, render
from django.urls import is_valid_path, reverse
from django.utils import timezone
from django.utils.cache import patch_cache_control
from django.utils.deprecation import MiddlewareMixin
from psycopg.errors import DeadlockDetected, LockNotAvailable, UniqueViolation

from apps.accounts.authentication import (
    SESSION_CREDENTIAL,
    TOKEN_CREDENTIAL,
    ReauthenticationRequiredError,
    get_safe_referer_path,
    redirect_to_reauthentication,
)
from apps.accounts.events import ACTION_DENIED
from apps.accounts.models import Membership, Person, User
from apps.core.api.problems import scim_error_response
from apps.core.base_path import is_api_path, is_scim_path, with_base_path
from apps.core.compiled_queries import compiled_query
from apps.core.dated_times import organisation_zone_loader
from apps.core.exceptions import ApplicationError, ForbiddenError, MovedError, NotFoundError
from apps.timeline.audit_log import record_event
from apps.timeline.isolation import row_security
from apps.timeline.live import bind_credential
from apps.web import form_origin, request_zone, sign_in_prompt
from apps.web.requests import Request, get_user
from apps.web.rest_api import error_to_problem, problem_response

ORGANISATION_SESSION_KEY = "organisation"


class PersonMiddleware(MiddlewareMixin):
    """Set `request.person`, `.organisation` and `.organisations`, and sign out deactivated users."""

    def process_request(self, request: Request) -> HttpResponseBase | None:
        """Set the request's organisation and `Person`, which is the user's membership of that organisation.

        API requests are skipped, because the API authenticates tokens itself.
        """
        untyped_request: Any = request  # the Request type does not allow None
        untyped_request.person = None
        untyped_request.organisation = None
        untyped_request.organisations = []
        untyped_request.people = []
        untyped_request.invitations = []
        untyped_request.left_behind = False  # True if the user lost access to the session's organisation
        timezone.activate(timezone.get_default_timezone())
        organisation_zone_loader.set(None)
        if "\x00" in request.path:  # Postgres rejects NUL in strings
            return not_found(request)
        if is_api_path(request.path) or not request.user.is_authenticated:
            return None
        memberships = _list_memberships(request.user)
        active_memberships = [person for person in memberships if person.active]
        request.invitations = [person for person in memberships if person.is_invited]
        if not active_memberships:
            return _redirect_to_invitations_or_sign_out(request)
        request.people = active_memberships
        request.organisations = [person.organisation for person in active_memberships]
        selected_person = _select_person(request, active_memberships)
        _activate_person(request, selected_person)
        return None

    def process_view(self, request: Request, view: object, args: object, kwargs: object) -> HttpResponseBase | None:
        """Switch to the organisation and time zone that a submitted form was opened in, or reject the form."""
        if request.person is None:
            return None
        if request.left_behind:  # the user lost access to the session's organisation
            messages.warning(
                request,
                f"You no longer have access to your previous organisation. Switched to {request.organisation.name}.",
            )
        if request.method in SAFE_METHODS:
            return _activate_header_organisation(request)
        try:
            person = form_origin.resolve_person(request, view, request.people)
        except ApplicationError as error:
            return render_error(request, error)
        if person.pk != request.person.pk:
            _activate_person(request, person)
            remember_organisation(request, person.organisation_id)
            messages.info(request, f"Switched to {person.organisation.name}, the organisation this form belongs to.")
        if not getattr(view, "csrf_exempt", False):  # an exempt view may need the raw body, which request.POST consumes
            request_zone.activate_form_zone(request)
        return None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Clear the tenant, disable caching for signed-in users and bind live streams to their session or token."""
        row_security.clear_tenant()
        _bind_stream_to_credential(request, response)
        if getattr(request, "person", None) is not None:
            patch_cache_control(response, no_store=True)
        if response.status_code == 302 and request.headers.get("HX-Request") == "true":
            response = _to_full_page_redirect(request, response)
        return sign_in_prompt.keep_page(request, response)


class SignInRequiredMiddleware(LoginRequiredMiddleware):
    """After sign-in, return to the page of a submitted form, because the form's own URL may accept only POST."""

    def handle_no_permission(
        self, request: HttpRequest, view_func: Callable[..., HttpResponseBase]
    ) -> HttpResponseRedirect:
        if request.method in SAFE_METHODS or "Referer" not in request.headers or sign_in_prompt.can_keep_page(request):
            return sign_in_prompt.mark(super().handle_no_permission(request, view_func))
        messages.warning(request, "Your session has ended, so the form was not submitted. Sign in and submit it again.")
        return redirect_to_login(get_safe_referer_path(request))


class ApplicationErrorMiddleware(MiddlewareMixin):
    """Render an application error as a page, an htmx fragment or an API problem response."""

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        """Handle ApplicationError and database write conflicts; leave other exceptions to Django."""
        if isinstance(exception, ReauthenticationRequiredError):
            return sign_in_prompt.mark(redirect_to_reauthentication(request, exception), "recent")
        if isinstance(exception, ApplicationError):
            return _return_to_form(request, exception) or render_error(request, exception)
        if isinstance(exception, DatabaseError):
            conflict = translate_write_conflict(exception)
            if conflict:
                return _return_to_form(request, conflict) or render_error(request, conflict)
        return None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Render 405 responses in the same format as other errors."""
        if is_scim_path(request.path):  # SCIM defines its own error format
            return response
        if response.status_code == 405 and is_api_path(request.path):
            error_response = problem_response(
                405, "method_not_allowed", f"Method {request.method} is not allowed for this endpoint."
            )
        elif response.status_code == 405 and request.method == "GET":
            # Signing in again returns to a POST-only URL if the form was shown there, as it is after an error.
            if getattr(request, "person", None) and "text/html" in request.headers.get("Accept", ""):
                return redirect(_find_parent_url(request))
            error_response = render_method_not_allowed(request)
        else:
            return response
        error_response["Allow"] = response["Allow"]
        return error_response


def _return_to_form(request: HttpRequest, error: ApplicationError) -> HttpResponse | None:
    """Redirect a refused submission to its form's page, with the reason. Return None if it needs an error response."""
    form_url = _get_form_page_url(request)
    # A script would follow the redirect and mistake the page for a success.
    is_navigation = "text/html" in request.headers.get("Accept", "") and "HX-Request" not in request.headers
    if not (form_url and is_navigation and getattr(request, "person", None)) or is_api_path(request.path):
        return None
    # These error pages show what has changed or where to continue, which a message cannot.
    has_own_page = error.code in OUTDATED_PAGE_CODES or "difference" in error.extra or "merged_into_url" in error.extra
    if error.status not in (404, 409, 422, 429) or has_own_page:
        return None
    is_gone = error.status == 404  # as when a Delete button is pressed on an outdated page
    messages.error(request, "That item is no longer available. Nothing was changed." if is_gone else error.message)
    return HttpResponseRedirect(form_url, status=303)


def _find_parent_url(request: HttpRequest) -> str:
    paths = (f"{parent}/" for parent in PurePosixPath(request.path_info).parents)
    return next(filter(is_valid_path, paths), reverse("incidents:home"))


def _bind_stream_to_credential(request: HttpRequest, response: HttpResponseBase) -> None:
    """Attach the request's token or session to a live stream, which revalidates it while it is open."""
    token = getattr(request, "token", None)
    if token is not None:
        bind_credential(response, TOKEN_CREDENTIAL, str(token.pk))
    elif getattr(request, "person", None) is not None:
        bind_credential(response, SESSION_CREDENTIAL, str(request.session.session_key))


def _list_memberships(user: User) -> list[Person]:
    people = _fetch_memberships(user.pk)
    for person in people:
        person.user = user  # avoids a query per person
    return people


@compiled_query
def _fetch_memberships(user_id: UUID) -> QuerySet[Person]:
    people = Person.objects.filter(Q(active=True) | Q(membership=Membership.INVITED), user=user_id)
    return people.select_related("organisation").order_by("organisation__name")


def _activate_header_organisation(request: Request) -> HttpResponseBase | None:
    """Switch this request, but not the session, to the organisation in its header. Return a 404 for a non-member.

    A self-updating page sends the header so that it stays in the organisation in which it was opened.
    """
    organisation_id = request.headers.get(form_origin.HEADER_NAME, str(request.organisation.pk))
    if organisation_id == str(request.organisation.pk):
        return None
    for person in request.people:
        if str(person.organisation_id) == organisation_id:
            _activate_person(request, person)
            return None
    return not_found(request)


def remember_organisation(request: Request, organisation_id: UUID) -> None:
    """Select this organisation for the current session and for the user's next sign-in."""
    request.session[ORGANISATION_SESSION_KEY] = str(organisation_id)
    User.objects.filter(pk=get_user(request).pk).update(last_organisation=organisation_id)


def _activate_person(request: Request, person: Person) -> None:
    """Run the request as this person, in their time zone and under their organisation's row-level security."""
    request.person = person
    request.organisation = person.organisation
    timezone.activate(request_zone.get_display_zone(request, person))
    organisation_zone_loader.set(lambda: person.organisation.time_zone)
    row_security.set_tenant(person.organisation_id)


def _select_person(request: Request, people: list[Person]) -> Person:
    """Choose among `people`, the user's memberships: the session's, else the last one used, else the oldest.

    Saves the choice in the session, so that switching organisation in another session does not affect this one.
    Sets `request.left_behind` if the user has lost access to the session's organisation.
    """
    session_organisation_id = request.session.get(ORGANISATION_SESSION_KEY)
    last_organisation_id = get_user(request).last_organisation_id
    people_by_organisation = {str(membership.organisation_id): membership for membership in people}
    oldest_membership = min(people, key=lambda membership: membership.created_at)
    request.left_behind = session_organisation_id is not None and session_organisation_id not in people_by_organisation
    person = (
        people_by_organisation.get(str(session_organisation_id))
        or people_by_organisation.get(str(last_organisation_id))
        or oldest_membership
    )

    selection_changed = str(person.organisation_id) != session_organisation_id
    # With only one membership there is nothing to remember, unless an outdated selection must be overwritten.
    needs_session_entry = len(people) > 1 or bool(session_organisation_id)
    if selection_changed and needs_session_entry:
        request.session[ORGANISATION_SESSION_KEY] = str(person.organisation_id)
    return person


def _to_full_page_redirect(request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
    """Turn a redirect to the sign-in page into an HX-Redirect, so that htmx does not swap it into the page."""
    if not response["Location"].startswith(str(settings.LOGIN_URL)):
        return response
    current_url = request.headers.get("HX-Current-URL", "")
    next_path = urlsplit(current_url).path or reverse("incidents:home")
    query = urlencode({"next": next_path})
    return sign_in_prompt.mark(HttpResponse(status=204, headers={"HX-Redirect": f"{settings.LOGIN_URL}?{query}"}))


def _redirect_to_invitations_or_sign_out(request: Request) -> HttpResponseBase | None:
    """Restrict a user without an active membership to their invitations, or sign them out if there are none."""
    invitations_url = reverse("people:invitations")
    if not request.invitations:
        return _sign_out(request)
    allowed_prefixes = (invitations_url, with_base_path(form_origin.AUTH_PATH_PREFIX))
    return None if request.path.startswith(allowed_prefixes) else redirect(invitations_url)


def _sign_out(request: HttpRequest) -> HttpResponseBase:
    logout(request)
    return redirect("account_inactive")


ERROR_PAGE_STATUSES = {403, 404, 409, 429}  # other statuses use the 400 template
OUTDATED_PAGE_CODES = {"changed_meanwhile", "stale", "stale_plan"}


SAFE_METHODS = {"GET", "HEAD", "OPTIONS"}


def render_error(request: HttpRequest, error: ApplicationError) -> HttpResponse:
    """Return the error response and audit denials. htmx gets a banner, so the form stays intact."""
    record_denial(request, error)
    if is_scim_path(request.path):
        return scim_error_response(error.status, error.message)
    if is_api_path(request.path):
        return error_to_problem(error)
    if isinstance(error, MovedError):
        if "text/html" in request.headers.get("Accept", ""):  # a page, not a fragment or a stream
            messages.info(request, error.message)
        return redirect(error.extra["location"])
    if request.headers.get("HX-Request") == "true":
        response = render(request, "errors/_banner.html", {"error": error}, status=error.status)
        response["HX-Retarget"] = ".messages"
        response["HX-Reswap"] = "beforeend"
        return response
    template_status = error.status if error.status in ERROR_PAGE_STATUSES else 400
    context = {**error.extra, "reason": error.message, "next_url": _get_form_page_url(request)}
    context["error_code"] = error.code
    context["is_outdated"] = error.code in OUTDATED_PAGE_CODES
    return render(request, f"errors/{template_status}.html", context, status=error.status)


def translate_write_conflict(error: Exception) -> ApplicationError | None:
    """Return the ApplicationError for a database error caused by a concurrent write, or None for other errors."""
    cause = error.__cause__
    if isinstance(cause, UniqueViolation):
        return ApplicationError(
            "Your change was not saved because it conflicts with another change. Reload and try again."
        )
    if isinstance(cause, psycopg.Error):
        sqlstate = cause.sqlstate or ""
        if sqlstate.startswith("RG"):  # the custom SQLSTATE class that our own database rules raise
            return ApplicationError(f"{cause.diag.message_primary} Nothing was changed. Reload and try again.")
    if isinstance(cause, LockNotAvailable | DeadlockDetected):
        return ApplicationError(
            "Another change to this resource is in progress. Nothing was changed. Try again.", code="busy"
        )
    return None


def not_found(request: HttpRequest) -> HttpResponse:
    """Return the same 404 for objects that are unknown, deleted or in another organisation."""
    return render_error(request, NotFoundError("Not found."))


def render_method_not_allowed(request: HttpRequest) -> HttpResponse:
    """Return the 405 page for a GET of an action URL."""
    return render(request, "errors/405.html", status=405)


def record_denial(request: HttpRequest, error: ApplicationError) -> None:
    """Record in the audit log that an authenticated person was denied a write action."""
    person = getattr(request, "person", None)
    is_denied_write = isinstance(error, ForbiddenError) and request.method not in SAFE_METHODS
    if person is None or not is_denied_write:
        return
    with transaction.atomic():
        record_event(ACTION_DENIED, person, by=person, reason=error.message, path=request.path)


def _get_form_page_url(request: HttpRequest) -> str:
    """Return the URL of our page that submitted the form, or "" for a read-only request or a foreign referer."""
    if request.method in SAFE_METHODS:
        return ""
    referer = request.headers.get("Referer", "")
    site_url = settings.BASE_URL + reverse("incidents:home")
    return referer if referer.startswith(site_url) else ""
