"""Rate limit for failed sign-ins: ten in 15 minutes per account and IP address.

The counters are allauth's and live in the Postgres-backed cache, so losing Valkey does not reset them.
"""

from __future__ import annotations

from itertools import chain

from allauth.account.adapter import get_adapter
from django.core.exceptions import PermissionDenied
from django.forms import BaseForm
from django.http import HttpRequest, HttpResponse

RATE_LIMIT_ERROR_CODE = "too_many_login_attempts"
RETRY_AFTER_SECONDS = 900  # the window of ACCOUNT_RATE_LIMITS["login_failed"]


def get_client_ip(request: HttpRequest) -> str:
    """Return the client IP address, taking trusted proxies into account, or "" if the request has none."""
    try:
        return str(get_adapter().get_client_ip(request))
    except PermissionDenied:  # raised by allauth if there is no address, as over a Unix socket
        return ""


def apply_rate_limit_status(response: HttpResponse, form: BaseForm | None) -> HttpResponse:
    """Set status 429 and Retry-After on the response if `form` has a rate limit error."""
    if form is None:
        return response
    errors = chain.from_iterable(form.errors.as_data().values())
    if any(error.code == RATE_LIMIT_ERROR_CODE for error in errors):
        response.status_code = 429
        response["Retry-After"] = str(RETRY_AFTER_SECONDS)
    return response
