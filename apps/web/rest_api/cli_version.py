"""Refuses a CLI below the minimum version, and tells any other the portal's version."""

from __future__ import annotations

import re
from collections.abc import Callable

from django.conf import settings
from django.http import HttpRequest
from django.http.response import HttpResponseBase
from django.urls import reverse

from apps.core.exceptions import ApplicationError
from rollback_portal.distribution import MIN_SUPPORTED_VERSION, VERSION, VERSION_HEADER, is_older

USER_AGENT_RE = re.compile(r"rollback-portal/([0-9]+\.[0-9]+\.[0-9]+)")


def require_supported_cli(request: HttpRequest) -> None:
    """Raise ApplicationError if the request names a version of the CLI that is below the minimum."""
    match = USER_AGENT_RE.fullmatch(request.headers.get("User-Agent", ""))
    if match and is_older(match[1], MIN_SUPPORTED_VERSION):
        raise ApplicationError(
            f"This CLI has version {match[1]}, and the portal needs {MIN_SUPPORTED_VERSION} or later. Nothing was "
            f"changed. Download it again from {settings.BASE_URL}{reverse('client_file')}, or upgrade the package.",
            code="cli_outdated",
        )


class PortalVersionMiddleware:
    """Add the portal's version to responses for API tokens, so that a newer CLI can warn that it is unsupported."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self.get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        response = self.get_response(request)
        if getattr(request, "token", None):
            response[VERSION_HEADER] = VERSION
        return response
