"""Names the header or setting at fault when a misconfigured reverse proxy makes a request fail.

The headers are not trusted. They select only the explanation for a request that is not served either way.
"""

from __future__ import annotations

from django.conf import settings
from django.http import HttpRequest, HttpResponseBadRequest
from django.http.request import split_domain_port, validate_host
from django.http.response import HttpResponseBase
from django.utils.deprecation import MiddlewareMixin

from apps.core.base_path import is_api_path
from apps.web.rest_api import problem_response

LOOPBACK_HOSTS = (".localhost", "127.0.0.1", "[::1]")
MAX_QUOTED_HEADER_LENGTH = 100
EXPIRED_FORM_MESSAGE = "This form has expired or was submitted from another site. Reload the page and try again."


class RedirectLoopMiddleware(MiddlewareMixin):
    """Replace SecurityMiddleware's redirect to HTTPS with an error if the client already uses HTTPS."""

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        if response.status_code != 301 or not settings.SECURE_SSL_REDIRECT or request.is_secure():
            return response
        message = _describe_redirect_loop(request)
        if not message:
            return response
        if is_api_path(request.path):
            return problem_response(400, "misconfigured", message)
        # An error page's stylesheet would fail in the same way.
        return HttpResponseBadRequest(message, content_type="text/plain; charset=utf-8")


def _describe_redirect_loop(request: HttpRequest) -> str:
    """Return why redirecting this request to HTTPS cannot work, or "" if it can."""
    forwarded_scheme = request.headers.get("X-Forwarded-Proto", "").partition(",")[0].strip()
    if forwarded_scheme == "https":
        return "The portal does not trust the proxy's X-Forwarded-Proto header. Its operator must set BEHIND_PROXY=1."
    # Browsers send Sec-Fetch-Mode only over HTTPS and to loopback hosts.
    host, _ = split_domain_port(request.get_host())
    is_local_http = forwarded_scheme == "http" and validate_host(host, LOOPBACK_HOSTS)
    if "Sec-Fetch-Mode" not in request.headers or is_local_http:
        return ""
    return (
        f"This request did not arrive as HTTPS. Open {settings.BASE_URL}{settings.BASE_PATH}/ (BASE_URL). If you did, "
        "the portal operator must make the proxy send “X-Forwarded-Proto: https”, and set BEHIND_PROXY=1."
    )


def describe_disallowed_host(request: HttpRequest) -> str:
    host = request.headers.get("Host", "")[:MAX_QUOTED_HEADER_LENGTH]
    return (
        f"The Host header “{host}” does not match ALLOWED_HOSTS. The portal operator must list the portal's host name "
        "there, without a scheme or port, and make any proxy pass on the original Host header."
    )


def describe_csrf_failure(request: HttpRequest) -> str:
    """Return the likely cause and its remedy, testing the request in the same order as CsrfViewMiddleware."""
    if request.headers.get("Sec-Fetch-Site") in {"cross-site", "same-site"}:
        return EXPIRED_FORM_MESSAGE  # never suggest trusting the other site
    origin = request.headers.get("Origin", "")
    if origin == "null":
        return (
            "Your browser sent this form with “Origin: null”. Reload the page and try again. If it fails again, the "
            "portal operator must remove “Referrer-Policy: no-referrer” or a Content-Security-Policy sandbox from the "
            "proxy. A privacy extension can have the same effect."
        )
    is_known_origin = origin in {"", settings.BASE_URL, f"{request.scheme}://{request.get_host()}"}
    has_cookie = settings.CSRF_COOKIE_NAME in request.COOKIES
    lacks_secure_cookie = settings.CSRF_COOKIE_SECURE and origin.startswith("http://") and not has_cookie
    if not is_known_origin or lacks_secure_cookie:
        return (
            f"This form's Origin header is {origin[:MAX_QUOTED_HEADER_LENGTH]}, but BASE_URL is "
            f"{settings.BASE_URL}{settings.BASE_PATH}. Open the portal there, or ask its operator to correct BASE_URL."
        )
    if not origin and request.is_secure() and "Referer" not in request.headers:
        return "This form has no Origin or Referer header. The portal operator must make the proxy pass them on."
    if not has_cookie:
        return (
            "This form has expired, or its cookie was blocked. Allow cookies and reload the page. If it fails again, "
            "the portal operator must make the proxy pass on the Cookie and Set-Cookie headers unchanged."
        )
    return EXPIRED_FORM_MESSAGE
