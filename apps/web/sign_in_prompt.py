"""Keeps the browser on its page when a request needs a new sign-in, so that no input is lost or has to be stored.

Code that demands a sign-in marks its response with `mark`. For a request from one of our scripts, `keep_page` replaces
a marked response with a 204, on which a browser does not navigate. static/js/sign-in-prompt.js then offers to sign in
in another tab. It never repeats the request.
"""

from __future__ import annotations

from typing import Literal, TypeVar

from django.conf import settings
from django.http import HttpRequest, HttpResponse, HttpResponseBase

ResponseT = TypeVar("ResponseT", bound=HttpResponseBase)
Requirement = Literal["session", "recent"]  # a valid session and CSRF token, or also a recent sign-in

HEADER_NAME = "Sign-In-Required"
# A script can neither add headers to a plain form submission nor read those of its response, so cookies carry both.
# A hidden field would not do: the body of a large upload is not read without a session.
SUBMISSION_COOKIE = "submission"  # a random number, set as the form is submitted
RESULT_COOKIE = "sign_in_required"  # that number and the requirement
RESULT_COOKIE_SECONDS = 300


def mark(response: ResponseT, requirement: Requirement = "session") -> ResponseT:
    response[HEADER_NAME] = requirement
    return response


def can_keep_page(request: HttpRequest) -> bool:
    return _is_fetch(request) or bool(_get_submission_id(request))


def keep_page(request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
    """Return the 204 that replaces a marked response, or else the response itself."""
    if HEADER_NAME not in response or not can_keep_page(request):
        return response
    requirement = response[HEADER_NAME]
    if _is_fetch(request):
        # Only a redirect hides its headers from the script.
        return HttpResponse(status=204, headers={HEADER_NAME: requirement}) if "Location" in response else response
    no_content = HttpResponse(status=204)
    result = f"{_get_submission_id(request)}.{requirement}"
    no_content.set_cookie(RESULT_COOKIE, result, max_age=RESULT_COOKIE_SECONDS, secure=settings.SECURE, samesite="Lax")
    return no_content


def _is_fetch(request: HttpRequest) -> bool:
    return request.headers.get("HX-Request") == "true" or request.headers.get("X-Requested-With") == "fetch"


def _get_submission_id(request: HttpRequest) -> str:
    submission_id = request.COOKIES.get(SUBMISSION_COOKIE, "")
    return submission_id if request.method == "POST" and submission_id.isascii() and submission_id.isdigit() else ""
