"""The inbound webhook endpoint for providers. Requests are authenticated by their signature."""

from __future__ import annotations

import json

from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError
from django.http import HttpRequest, HttpResponse
from django.urls import Resolver404, resolve
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from apps.accounts import rest_api
from apps.accounts.middleware import translate_write_conflict
from apps.accounts.rest_api import problem_response
from apps.providers.connections import webhooks

RETRY_AFTER_SECONDS = 5


def get_request_limit(request: HttpRequest) -> int | None:
    """Return how many bytes to buffer for a request to a connection's webhook URL, or None for any other request.

    A signature covers the body, so it cannot be verified any earlier.
    """
    try:
        match = resolve(request.path_info)
    except Resolver404:
        return None
    if match.func is not receive_webhook:
        return None
    provider, source = match.kwargs["provider"], match.kwargs["source"]
    return webhooks.get_body_limit(provider) if webhooks.connection_exists(provider, source) else None


@login_not_required
@csrf_exempt
@require_POST
def receive_webhook(request: HttpRequest, provider: str, source: str) -> HttpResponse:
    """Accept a webhook delivery. Idempotent: a duplicate is acknowledged and has no effect."""
    limit = webhooks.get_body_limit(provider)
    body = request.read(limit + 1)
    # The body for an unknown source is truncated earlier. Content-Length gives it the same response as a known one.
    content_length = request.headers.get("Content-Length", "")
    if len(body) > limit or (content_length.isdecimal() and int(content_length) > limit):
        return problem_response(413, "too_large", f"The request body must not exceed {limit} bytes.")
    if request.headers.get("Content-Encoding", "identity").lower() != "identity":
        return problem_response(415, "encoded", "Content-Encoding is not supported. Send an uncompressed body.")
    try:
        receipt = webhooks.receive(provider, source, request.headers, body)
    except webhooks.InvalidSignatureError:
        return problem_response(401, "unauthenticated", "Missing or invalid webhook signature.")
    except rest_api.RateLimitError as flood:
        return _retry_later(flood.code, flood.message, flood.extra["retry_after"])
    except DatabaseError as error:
        if translate_write_conflict(error) is None:
            raise
        return _retry_later(
            "busy", "The delivery conflicted with a concurrent change. Retry the request.", RETRY_AFTER_SECONDS
        )
    except webhooks.InvalidPayloadError:
        return problem_response(
            422, "invalid", "The payload is not an object or has too many values. It was stored but not processed."
        )
    reply = json.dumps({"taken": receipt.is_new}) if receipt.reply is None else receipt.reply
    return HttpResponse(reply, content_type="application/json" if reply else "text/plain")


def _retry_later(code: str, detail: str, seconds: int) -> HttpResponse:
    """Return a 503, because Alertmanager does not retry after a 4xx."""
    response = problem_response(503, code, detail, retry_after=seconds)
    response["Retry-After"] = str(seconds)
    return response
