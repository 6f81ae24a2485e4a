"""The inbound webhook endpoint for providers. Requests are authenticated by their signature."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import Resolver404, resolve
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from apps.detection.alerts import ingestion
from apps.providers.connections import rejections, webhooks
from apps.providers.models import RejectionReason
from apps.web import rest_api
from apps.web.middleware import translate_write_conflict
from apps.web.rest_api import problem_response
from apps.webhooks.sending import USER_AGENT
from rollback_portal.sdk.webhook_signatures import PayloadError, WebhookScheme

RETRY_AFTER_SECONDS = 5


@dataclass(frozen=True)
class Rejection:
    """The response to a rejected delivery. `private_detail` is stored instead of `messages`, and is never sent."""

    reason: RejectionReason
    status: int
    code: str
    messages: Sequence[str]
    private_detail: str = ""
    retry_after: int = 0


def get_request_limit(request: HttpRequest) -> int | None:
    """Return how many bytes to buffer for a request to a connection's webhook URL, or None for any other request.

    The limit applies to unauthenticated requests too, because a signature can only be verified with the whole body.
    """
    try:
        match = resolve(request.path_info)
    except Resolver404:
        return None
    if match.func is not receive_webhook:
        return None
    provider = match.kwargs["provider"]
    connection_id = match.kwargs["source"]
    if not webhooks.connection_exists(provider, connection_id):
        return None
    return webhooks.get_body_limit(provider)


@login_not_required
@csrf_exempt
@require_POST
def receive_webhook(request: HttpRequest, provider: str, source: str) -> HttpResponse:
    """Accept a webhook delivery for the connection identified by `source`.

    Idempotent: a repeated delivery only signals that its alerts are still firing.
    """
    if request.headers.get("User-Agent") == USER_AGENT:  # an event that raises an alert could cause another event
        return problem_response(403, "webhook_loop", "The portal does not accept its own event webhooks.")
    scheme = webhooks.get_scheme_or_fallback(provider)
    result = _receive(request, provider, source)
    if isinstance(result, Rejection):
        return _reject_delivery(request, scheme, provider, source, result)

    reply = result.reply
    if reply is None:  # the sender expects no particular body
        reply = json.dumps({"taken": result.is_new})  # false for a repeated delivery
    content_type = "application/json" if reply else "text/plain"  # an empty body is not valid JSON
    return HttpResponse(reply, status=scheme.success_status, content_type=content_type)


def _reject_delivery(
    request: HttpRequest, scheme: WebhookScheme, provider: str, connection_id: str, rejection: Rejection
) -> HttpResponse:
    """Return the error response, and record the rejection unless the sender is only asked to authenticate."""
    response = _build_error_response(scheme, rejection)
    if rejection.reason == RejectionReason.UNAUTHENTICATED:
        challenge = scheme.get_challenge(request.headers, request.GET.dict())
        if challenge:  # the sender will retry with its credentials
            response["WWW-Authenticate"] = challenge
            return response
    detail = rejection.private_detail or " ".join(rejection.messages)
    rejections.record(provider, connection_id, rejection.reason, detail)
    return response


def _receive(request: HttpRequest, provider: str, source: str) -> webhooks.DeliveryResult | Rejection:
    """Verify and process a delivery. Return its result, or the reason for rejecting it."""
    limit = webhooks.get_body_limit(provider)
    body = request.read(limit + 1)
    # For an unknown connection, the server has already truncated the body to a lower limit. Checking Content-Length
    # too gives the same response either way, so that it does not reveal whether the connection exists.
    if len(body) > limit or _get_content_length(request) > limit:
        message = f"The request body must not exceed {limit} bytes."
        return Rejection(RejectionReason.TOO_LARGE, 413, "too_large", [message])
    if request.headers.get("Content-Encoding", "identity").lower() != "identity":
        message = "Content-Encoding is not supported. Send an uncompressed body."
        return Rejection(RejectionReason.MALFORMED, 415, "encoded", [message])
    try:
        result = webhooks.receive(provider, source, request.headers, body, request.GET.dict())
        if result.duplicate:  # process its alerts again, because rules and incidents may have changed since
            ingestion.handle_duplicate(result.duplicate.connection, result.duplicate.payload)
        return result
    except webhooks.InvalidSignatureError as error:
        message = "Missing or invalid webhook signature or token."
        return Rejection(RejectionReason.UNAUTHENTICATED, 401, "unauthenticated", [message], private_detail=str(error))
    except webhooks.InvalidPayloadError as error:
        return Rejection(RejectionReason.MALFORMED, 422, "invalid", error.messages)
    except PayloadError as error:
        return Rejection(RejectionReason.INVALID_FIELDS, 422, "invalid", error.messages)
    # The next two are 503s, because Alertmanager does not retry after a 4xx.
    except rest_api.RateLimitError as error:
        retry_after = error.extra["retry_after"]
        return Rejection(RejectionReason.RATE_LIMITED, 503, error.code, [error.message], retry_after=retry_after)
    except DatabaseError as error:
        if translate_write_conflict(error) is None:
            raise
        message = "The delivery conflicted with a concurrent change. Retry the request."
        return Rejection(RejectionReason.BUSY, 503, "busy", [message], retry_after=RETRY_AFTER_SECONDS)


def _get_content_length(request: HttpRequest) -> int:
    header = request.headers.get("Content-Length", "")
    return int(header) if header.isdecimal() else 0


def _build_error_response(scheme: WebhookScheme, rejection: Rejection) -> HttpResponse:
    """Return the error in the sender's own format if its scheme has one, and otherwise as problem+json."""
    response: HttpResponse
    if native_error := scheme.format_error(rejection.status, rejection.code, rejection.messages):
        status, body = native_error
        response = JsonResponse(body, status=status)
    else:
        extra = {"retry_after": rejection.retry_after} if rejection.retry_after else {}
        response = problem_response(rejection.status, rejection.code, " ".join(rejection.messages), **extra)
    if rejection.retry_after:
        response["Retry-After"] = str(rejection.retry_after)
    return response
