"""The `/runner/v1/` endpoints. Runners authenticate with their own tokens, which are valid nowhere else."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, JsonResponse
from django.http.response import HttpResponseBase
from django.urls import Resolver404, resolve
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from apps.accounts.authentication import count_attempt, get_attempt_count, get_client_ip
from apps.core.exceptions import ApplicationError
from apps.providers.models import Runner
from apps.providers.runners import exchange, lifecycle, long_polls, messages
from apps.timeline.isolation import row_security
from apps.web.rest_api import RateLimitError
from rollback_portal.sdk.runners import JobKind

MAX_LARGE_RESULT_BYTES = 16 * 1_048_576
MAX_FAILED_ENROLMENTS = 10  # per IP address and window
ENROLMENT_WINDOW = timedelta(minutes=1)
View = Callable[..., HttpResponseBase]


class BodyTooLargeError(ApplicationError):
    """The request body exceeds its limit (HTTP 413)."""

    status = 413
    code = "too_large"


def runner_endpoint(view: View) -> View:
    """Accept POST requests without a session."""
    return login_not_required(csrf_exempt(require_POST(view)))


def get_request_limit(request: HttpRequest) -> int | None:
    """Return how many bytes to buffer for an authenticated runner's result, or None for any other request."""
    try:
        is_result = resolve(request.path_info).func is receive_result
    except Resolver404:
        return None
    return MAX_LARGE_RESULT_BYTES if is_result and _find_runner(request) else None


@runner_endpoint
def enrol(request: HttpRequest) -> HttpResponseBase:
    """Exchange a single-use enrolment token for the runner's token and signing key."""
    counter_key = f"runner-enrolment:{get_client_ip(request)}"
    if get_attempt_count(counter_key) >= MAX_FAILED_ENROLMENTS:
        raise RateLimitError("Too many failed enrolments. Retry in a minute.", retry_after=ENROLMENT_WINDOW.seconds)
    enrolment = parse_message(request, messages.Enrolment)
    try:
        runner, token, key = lifecycle.enrol(enrolment.token, hostname=enrolment.hostname, version=enrolment.version)
    except lifecycle.InvalidTokenError:
        count_attempt(counter_key, ENROLMENT_WINDOW)
        raise
    identity = {"id": str(runner.pk), "name": runner.name, "token": token, "signing_key": key.hex()}
    return JsonResponse(identity, status=201, headers={"Cache-Control": "no-store"})


@runner_endpoint
def poll(request: HttpRequest) -> HttpResponseBase:
    """Record a heartbeat, and wait for jobs."""
    runner = authenticate_runner(request)
    message = parse_message(request, messages.Poll)
    exchange.record_heartbeat(runner, message)
    deliver = partial(exchange.deliver_jobs, runner, frozenset(message.known))
    return long_polls.respond_when_ready(runner.pk, deliver, wait_seconds=message.wait_seconds)


@runner_endpoint
def start_job(request: HttpRequest, job_id: UUID) -> HttpResponseBase:
    """Claim a job, and wait for its worker to grant or withdraw it."""
    job = exchange.get_job(authenticate_runner(request), job_id)
    claim_id = parse_message(request, messages.Start).claim
    exchange.claim(job, claim_id)
    get_grant = partial(exchange.get_grant, job, claim_id)
    return long_polls.respond_when_ready(job.pk, get_grant, wait_seconds=exchange.GRANT_WAIT_SECONDS)


@runner_endpoint
def receive_output(request: HttpRequest, job_id: UUID) -> HttpResponseBase:
    """Append to a running job's output, and tell the runner whether to stop it."""
    job = exchange.get_job(authenticate_runner(request), job_id)
    chunk = parse_message(request, messages.Output)
    acknowledgement = exchange.append_output(job, chunk)
    return JsonResponse(acknowledgement)


@runner_endpoint
def receive_result(request: HttpRequest, job_id: UUID) -> HttpResponseBase:
    """Store a job's result. Idempotent."""
    job = exchange.get_job(authenticate_runner(request), job_id)
    max_bytes = MAX_LARGE_RESULT_BYTES if JobKind(job.kind).has_large_results else None
    exchange.store_result(job, parse_message(request, messages.Result, max_bytes))
    return JsonResponse({})


def _find_runner(request: HttpRequest) -> Runner | None:
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    if scheme.lower() != "bearer":
        return None
    return Runner.objects.filter(token_hash=lifecycle.hash_token(token.strip())).first()


def authenticate_runner(request: HttpRequest) -> Runner:
    """Return the request's runner, and restrict queries to its organisation. Raises InvalidTokenError."""
    runner = _find_runner(request)
    if runner is None:
        raise lifecycle.InvalidTokenError("The runner's token is unknown or revoked. Enrol the runner again.")
    row_security.set_tenant(runner.organisation_id)
    return runner


def parse_message(
    request: HttpRequest, message_class: type[messages.Message], max_bytes: int | None = None
) -> messages.Message:
    """Return the validated body. Raises BodyTooLargeError or InvalidInputError."""
    limit = max_bytes or settings.DATA_UPLOAD_MAX_MEMORY_SIZE
    body = request.read(limit + 1)
    if len(body) > limit:
        raise BodyTooLargeError(f"The request body must not exceed {limit} bytes.")
    return messages.parse(message_class, body)
