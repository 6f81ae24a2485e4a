"""What people and programs see when an address, a form or the portal itself is wrong."""

from __future__ import annotations

import logging
import sys
from uuid import uuid4

from django.core.exceptions import RequestDataTooBig
from django.db import InterfaceError, OperationalError
from django.http import HttpRequest, HttpResponse
from django.template.loader import render_to_string
from psycopg.errors import DiskFull

from apps.accounts import middleware
from apps.accounts.rest_api import TooOften, problem
from apps.timeline.database_errors import is_connection_error
from apps.timeline.exceptions import Forbidden, Unacceptable
from rollback_portal.request_body import megabytes_of

log = logging.getLogger("apps.errors")
# The answer to a COMMIT may have been lost, or a later one of the same request refused: nothing is claimed about it.
LOOK = "Look whether the last change was kept before you repeat it."
WITHOUT_DATABASE = {
    "away": f"The database does not answer at this moment. {LOOK}",
    "full": f"The disk of the database is full. Whoever runs the portal has to make room there. {LOOK}",
}


def bad_request(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return the answer to a request that Django itself could not read."""
    too_large = isinstance(exception, RequestDataTooBig)
    larger = f"What you sent is larger than {megabytes_of(exception)} MB."
    told = larger if too_large else "The request could not be read."
    refusal = Unacceptable(told)
    refusal.status = 413 if too_large else 400
    return middleware.show(request, refusal)


def forbidden(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return the answer to a deed without the right."""
    return middleware.show(request, Forbidden(str(exception or "") or "You may not do this."))


def csrf_failure(request: HttpRequest, reason: str = "") -> HttpResponse:
    """Return the answer to a form that did not come from our own page."""
    told = "This form has grown old, or it did not come from this portal. Load the page again."
    return middleware.show(request, Forbidden(told, code="csrf"))


def not_found(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return the one answer for whatever is not here."""
    return middleware.not_found(request)


def too_often(request: HttpRequest, exception: Exception | None = None) -> HttpResponse:
    """Return the answer to too many tries."""
    answer = middleware.show(request, TooOften("There were too many tries in a short time.", retry_after=60))
    answer["Retry-After"] = "60"
    return answer


def broken(request: HttpRequest) -> HttpResponse:
    """Return an answer with nothing but a number that the log has too. Asks neither database nor session."""
    error = sys.exc_info()[1]
    if isinstance(error, OperationalError | InterfaceError):
        is_outage = is_connection_error(error)
        summary = "the database is away" if is_outage else "database error"
        traceback = None if is_outage else error
        log.error(
            "%s: %s %s", summary, request.method, ascii(request.path), exc_info=traceback, extra={"request": request}
        )
        return _without_database(request, "full" if isinstance(error.__cause__, DiskFull) else "away")
    number = uuid4().hex[:12]
    log.error("error %s: %s %s", number, request.method, ascii(request.path), extra={"request": request})
    if request.path.startswith("/api/"):
        told = "The portal made a mistake. Ask its operator to look for this number in the log."
        return problem(500, "broken", told, error=number)
    return HttpResponse(_page(500, f"Its number in the log is {number}."), status=500)


def _without_database(request: HttpRequest, state: str) -> HttpResponse:
    told = WITHOUT_DATABASE[state]
    api = request.path.startswith("/api/")
    answer = problem(503, f"database_{state}", told) if api else HttpResponse(_page(503, told), status=503)
    answer["Retry-After"] = "2"
    return answer


def _page(status: int, reason: str) -> str:
    """Return the page of a mistake; where even templates are broken, one plain sentence."""
    try:
        return render_to_string(f"errors/{status}.html", {"reason": reason})
    except Exception:
        log.exception("the page of a mistake could not be made")
        return f"<!doctype html><title>Rollback Portal</title><p>The portal made a mistake. {reason}</p>"
