"""Error handlers for pages and the API: bad requests, unknown URLs, CSRF failures and server errors."""

from __future__ import annotations

import logging
import sys
from uuid import uuid4

from django.conf import settings
from django.core.exceptions import DisallowedHost, RequestDataTooBig
from django.db import InterfaceError, OperationalError
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.template.loader import render_to_string
from django.utils.deprecation import MiddlewareMixin

from apps.core.api.problems import scim_error_response
from apps.core.base_path import is_api_path, is_scim_path
from apps.core.database_errors import is_connection_error
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.portal.backup.restore_lock import is_restore_running
from apps.portal.http.request_body import get_limit_megabytes
from apps.portal.http.reverse_proxy import describe_csrf_failure, describe_disallowed_host
from apps.portal.http.server_errors import count_write_error
from apps.web import middleware, sign_in_prompt
from apps.web.rest_api import RateLimitError, problem_response

logger = logging.getLogger("apps.errors")
# The COMMIT's result may have been lost, or a later COMMIT of the request may have failed: the outcome is unknown.
UNKNOWN_OUTCOME_MESSAGE = "Check whether your last change was saved before retrying."
DATABASE_ERROR_MESSAGES = {
    "away": f"The database is currently unavailable. {UNKNOWN_OUTCOME_MESSAGE}",
    "full": (f"The database disk is full. Ask the portal operator to free up space. {UNKNOWN_OUTCOME_MESSAGE}"),
    "read_only": f"The database is read-only. Contact the portal operator. {UNKNOWN_OUTCOME_MESSAGE}",
    "restoring": f"The database is being restored from a backup. {UNKNOWN_OUTCOME_MESSAGE}",
}


class RestoreInProgressMiddleware(MiddlewareMixin):
    """Replace a 409 or 500 with 503 while a restore is running. Other responses cost no query.

    A restore locks, drops and recreates every table, so requests fail with lock timeouts, deadlocks, and missing
    tables, columns, privileges or rows. All of these are temporary.
    """

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        if response.status_code in {409, 500} and is_restore_running():
            return _database_unavailable(request, "restoring")
        return response


WRITE_ERROR_STATES = {"disk_full": "full", "read_only": "read_only"}


def bad_request(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return 400 for a request that Django could not parse, or 413 if it was too large."""
    if isinstance(exception, RequestDataTooBig):
        error = InvalidInputError(f"The request exceeds the {get_limit_megabytes(exception)} MB limit.")
        error.status = 413
        user = getattr(request, "user", None)
        if request.content_type == "multipart/form-data" and user and not user.is_authenticated:
            return sign_in_prompt.mark(middleware.render_error(request, error))  # a session raises the upload limit
    elif isinstance(exception, DisallowedHost):
        error = InvalidInputError(describe_disallowed_host(request), code="misconfigured")
        error.status = 400
    else:
        error = InvalidInputError("The request is malformed.")
        error.status = 400
    return middleware.render_error(request, error)


def forbidden(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return 403 for an action without the required permission."""
    reason = str(exception) if exception else ""
    error = ForbiddenError(reason or "You do not have permission to do this.")
    return middleware.render_error(request, error)


def csrf_failure(request: HttpRequest, reason: str = "") -> HttpResponse:
    """Return 403 for a form that failed the CSRF check."""
    response = middleware.render_error(request, ForbiddenError(describe_csrf_failure(request), code="csrf"))
    # From our own origin, the cause is a token that a later sign-in replaced. Signing in cures no other cause.
    is_own_origin = request.headers.get("Origin") in {settings.BASE_URL, f"{request.scheme}://{request.get_host()}"}
    return sign_in_prompt.mark(response) if is_own_origin else response


def not_found(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return the same 404 response for everything that is missing."""
    return middleware.not_found(request)


def too_many_requests(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return 429 with a Retry-After header."""
    response = middleware.render_error(request, RateLimitError("Too many attempts. Try again later.", retry_after=60))
    response["Retry-After"] = "60"
    return response


def server_error(request: HttpRequest) -> HttpResponse:
    """Return 500 with only an error id, which is also logged, or 503 if the database is unavailable.

    Uses neither the database nor the session.
    """
    error = sys.exception()
    write_error_kind = count_write_error(error)  # updates a metric; a reason such as "disk_full", or ""
    is_unreachable = error is not None and is_connection_error(error)
    if write_error_kind or is_unreachable or isinstance(error, OperationalError | InterfaceError):
        summary = "database unavailable" if is_unreachable else "database error"
        traceback = None if is_unreachable else error
        logger.error(
            "%s: %s %s", summary, request.method, ascii(request.path), exc_info=traceback, extra={"request": request}
        )
        database_state = WRITE_ERROR_STATES.get(write_error_kind, "away")  # "away" means unavailable
        return _database_unavailable(request, database_state)

    error_id = uuid4().hex[:12]
    logger.error("error %s: %s %s", error_id, request.method, ascii(request.path), extra={"request": request})
    if is_scim_path(request.path):
        return scim_error_response(500, f"Internal server error. Send the error ID {error_id} to the portal operator.")
    if is_api_path(request.path):
        message = "Internal server error. Send the error ID to the portal operator."
        return problem_response(500, "broken", message, error=error_id)
    return HttpResponse(_render_error_page(500, f"Error ID: {error_id}."), status=500)


def _database_unavailable(request: HttpRequest, state: str) -> HttpResponse:
    message = DATABASE_ERROR_MESSAGES[state]
    if is_scim_path(request.path):
        response = scim_error_response(503, message)
    elif is_api_path(request.path):
        response = problem_response(503, f"database_{state}", message)
    else:
        response = HttpResponse(_render_error_page(503, message), status=503)
    response["Retry-After"] = "2"
    return response


def _render_error_page(status: int, reason: str) -> str:
    """Render an error page, falling back to minimal HTML if template rendering fails too."""
    try:
        return render_to_string(f"errors/{status}.html", {"reason": reason})
    except Exception:
        logger.exception("Failed to render the error page")
        return f"<!doctype html><title>Rollback Portal</title><p>Internal server error. {reason}</p>"
