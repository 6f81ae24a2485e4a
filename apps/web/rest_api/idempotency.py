"""`Idempotency-Key` support for POST requests that create something: a repeat gets the stored response.

The response is stored in the same transaction as the action, so after a crash either both exist or neither does.
"""

from __future__ import annotations

import functools
import hashlib
import inspect
import json
from collections.abc import Callable
from datetime import timedelta

from django.db import transaction
from django.http import HttpRequest, HttpResponse, RawPostDataException
from django.utils import timezone
from ninja.responses import NinjaJSONEncoder, Status

from apps.accounts.models import IdempotentResponse, Token
from apps.core.api.responses import ResponseSchema
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.web.requests import Request

HEADER_NAME = "Idempotency-Key"
MAX_KEY_LENGTH = 200
ABANDONED_AFTER = timedelta(seconds=60)  # longer than any request may hold a transaction


def idempotent(view: Callable[..., object]) -> Callable[..., object]:
    """Make a ninja view idempotent. The view returns `Status(201, schema)`, or a schema instance for 200.

    The view always runs in one transaction. With an Idempotency-Key header, repeating a request replays the first
    response, reusing the key for a different request returns 422, and a repeat while the first is in flight returns
    409. Errors are not stored, so a corrected request can be retried.
    """

    def bind_arguments(*args: object, **kwargs: object) -> Callable[[], object]:
        """Return the view as a function without arguments, for `_wrap_view` to call inside the transaction."""
        return functools.partial(view, *args, **kwargs)

    return _wrap_view(view, prepare_action=bind_arguments)


def idempotent_after_reading(view: Callable[..., Callable[[], object]]) -> Callable[..., object]:
    """Like `idempotent`, for a view that must first read from providers and returns its action as a function.

    The view runs outside any transaction and must not write. Only the returned function runs in a transaction.
    """
    return _wrap_view(view, prepare_action=view)


def created_with_secret(body: ResponseSchema, *, one_time_field: str) -> HttpResponse:
    """Return a 201 response for an idempotent view. `one_time_field` is not stored, so a replay has null in it."""
    assert one_time_field in type(body).model_fields
    response = _to_response(Status(201, body))
    replay_body = body.model_copy(update={one_time_field: None})
    response.replay_body = json.dumps(replay_body, cls=NinjaJSONEncoder)  # type: ignore[attr-defined]
    return response


def _wrap_view(
    view: Callable[..., object], prepare_action: Callable[..., Callable[[], object]]
) -> Callable[..., object]:
    """Wrap `view` so that a repeated Idempotency-Key gets the stored response.

    `prepare_action` takes the view's arguments, runs outside the transaction and returns the function to run in it.
    """

    @functools.wraps(view)
    def wrapper(request: Request, *args: object, **kwargs: object) -> HttpResponse:
        key = _get_key(request)
        if key is None:
            action = prepare_action(request, *args, **kwargs)
            with transaction.atomic():
                return _to_response(action())
        claim = _claim_key(request.token, key, _hash_request(request))
        if claim.status is not None:  # it has an earlier request's HTTP status, so replay that response
            return _json_response(claim.status, claim.body)
        try:
            action = prepare_action(request, *args, **kwargs)
            return _run_and_store(claim, action)
        except BaseException:
            # Release the key so that the request can be retried.
            IdempotentResponse.objects.filter(pk=claim.pk, status=None).delete()
            raise

    # Django Ninja builds the operation from this signature, and the OpenAPI document is annotated from the flag.
    wrapper.__signature__ = inspect.signature(view, eval_str=True)  # type: ignore[attr-defined]
    wrapper.is_idempotent = True  # type: ignore[attr-defined]
    return wrapper


def _run_and_store(claim: IdempotentResponse, action: Callable[[], object]) -> HttpResponse:
    """Run the action and store its response in one transaction. Roll back if another request took over the key."""
    with transaction.atomic():
        response = _to_response(action())
        pending_claim = IdempotentResponse.objects.filter(pk=claim.pk, status=None)
        # A response with a one-time secret provides a `replay_body` without it.
        body = getattr(response, "replay_body", response.content.decode())
        updated_count = pending_claim.update(status=response.status_code, body=body)
        if not updated_count:
            raise ApplicationError(
                "A newer request with the same idempotency key superseded this one. This request made no changes.",
                code="in_flight",
            )
    return response


def _claim_key(token: Token, key: str, digest: str) -> IdempotentResponse:
    """Reserve the idempotency key for this request and return its row, or the row of an earlier, completed request.

    Raises a 422 error if the key was used for a different request, and a 409 error if that request is still running.
    """
    new_claim = IdempotentResponse(organisation_id=token.organisation_id, token=token, key=key, request_digest=digest)
    IdempotentResponse.objects.bulk_create([new_claim], ignore_conflicts=True)
    stored_claim = IdempotentResponse.objects.filter(token=token, key=key).first()
    if stored_claim is None:  # the conflicting claim was released in the meantime
        return _claim_key(token, key, digest)
    if stored_claim.request_digest != digest:
        raise InvalidInputError(
            f"This {HEADER_NAME} was already used for a different request. Use a new key.",
            code="idempotency_key_reused",
            field=HEADER_NAME,
        )
    is_own_claim = stored_claim.pk == new_claim.pk
    is_completed = stored_claim.status is not None
    if is_own_claim or is_completed:
        return stored_claim

    if stored_claim.created_at > timezone.now() - ABANDONED_AFTER:
        raise ApplicationError(
            "A request with this idempotency key is still in progress. Retry shortly.", code="in_flight"
        )
    stored_claim.delete()  # its request was abandoned
    return _claim_key(token, key, digest)


def _get_key(request: HttpRequest) -> str | None:
    key = request.headers.get(HEADER_NAME)
    if key is None:
        return None
    has_valid_length = 1 <= len(key) <= MAX_KEY_LENGTH
    is_printable_ascii = key.isascii() and key.isprintable()
    if not has_valid_length or not is_printable_ascii:
        raise InvalidInputError(
            f"{HEADER_NAME}: must be 1 to {MAX_KEY_LENGTH} printable ASCII characters.", field=HEADER_NAME
        )
    return key


def _hash_request(request: HttpRequest) -> str:
    """Return a digest of the request's method, URL and body, to detect a key that is reused for another request."""
    digest = hashlib.sha256(f"{request.method} {request.get_full_path()}\n".encode())
    try:
        digest.update(request.body)
    except RawPostDataException:
        # A multipart body has already been parsed, and its boundary varies, so hash the files instead.
        for field, files in sorted(request.FILES.lists()):
            for file in files:
                digest.update(f"{field} {file.name} {file.size}\n".encode())
                digest.update(file.read())
                file.seek(0)
    return digest.hexdigest()


def _to_response(view_result: object) -> HttpResponse:
    if isinstance(view_result, HttpResponse):
        return view_result
    if isinstance(view_result, Status):
        return _json_response(view_result.status_code, json.dumps(view_result.value, cls=NinjaJSONEncoder))
    return _json_response(200, json.dumps(view_result, cls=NinjaJSONEncoder))


def _json_response(status: int, body: str) -> HttpResponse:
    return HttpResponse(body, status=status, content_type="application/json")
