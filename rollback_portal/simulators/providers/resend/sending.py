"""Email routes: send, batch send, status and cancel, with idempotency keys that last 24 hours."""

import re
import uuid
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any, NamedTuple

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_page_after

from .account import api_error, get_team_slug

ROUTES = Routes()
IDEMPOTENCY_TTL_SECONDS = 24 * 3600
MAX_BATCH_SIZE, MAX_RECIPIENTS = 100, 50
EMAIL_RE = re.compile(r"[^<>\r\n]*<[^@<>\s]+@[^@<>\s]+\.[^@<>\s]+>|[^@<>\s]+@[^@<>\s]+\.[^@<>\s]+")
TAG_RE = re.compile(r"[A-Za-z0-9_-]{1,256}")
EMAIL_FORMAT_MESSAGE = "The email address needs to follow the `email@example.com` or `Name <email@example.com>` format."


class EmailProblem(NamedTuple):
    """Why an email is invalid. `name` is Resend's error name."""

    name: str
    message: str


@ROUTES.add("POST", "/emails")
def send_email(world: World, request: Request) -> Response:
    return _run_idempotently(world, request, lambda: {"id": _accept_emails(world, request, [request.json_object()])[0]})


@ROUTES.add("POST", "/emails/batch")
def send_batch(world: World, request: Request) -> Response:
    """Send up to 100 emails. Strict validation is all-or-nothing; permissive accepts the valid ones."""
    emails = request.json()
    if not isinstance(emails, list) or not 1 <= len(emails) <= MAX_BATCH_SIZE:
        raise api_error(422, "validation_error", f"The batch must be an array of 1 to {MAX_BATCH_SIZE} emails.")
    is_permissive = request.headers.get("x-batch-validation") == "permissive"
    if not is_permissive:
        return _run_idempotently(world, request, lambda: _accept_batch(world, request, emails))

    valid_emails = []
    errors = []
    for index, email in enumerate(emails):
        if problem := _find_problem(email):
            errors.append({"index": index, "message": problem.message})
        else:
            valid_emails.append(email)
    return _run_idempotently(world, request, lambda: {**_accept_batch(world, request, valid_emails), "errors": errors})


def _accept_batch(world: World, request: Request, emails: list[object]) -> dict[str, object]:
    email_ids = _accept_emails(world, request, emails)
    return {"data": [{"id": email_id} for email_id in email_ids]}


@ROUTES.add("GET", "/emails/{key}")
def get_email(world: World, request: Request, key: str) -> Response:
    """Return an email with its latest delivery event."""
    return json_response(200, _serialize_email(world, _get_email_or_404(world, request, key)))


@ROUTES.add("GET", "/emails")
def list_emails(world: World, request: Request) -> Response:
    """List the team's emails, newest first. `after` is an email id used as the cursor."""
    slug = get_team_slug(world, request)
    newest_first = reversed(world.state("resend")["mails"].values())
    team_emails = [email for email in newest_first if email["team"] == slug]

    page = get_page_after(team_emails, request.query_param("after"), request.int_query_param("limit", 20))
    emails = [_serialize_email(world, email) for email in page.items]
    return json_response(200, {"object": "list", "has_more": page.has_next, "data": emails})


@ROUTES.add("POST", "/emails/{key}/cancel")
def cancel_email(world: World, request: Request, key: str) -> Response:
    """Cancel a scheduled email."""
    email = _get_email_or_404(world, request, key)
    payload = email["sent"]  # as the client submitted it
    if not payload.get("scheduled_at"):
        raise api_error(422, "validation_error", "Only scheduled emails can be canceled.")
    email["canceled"] = True
    request.record_effect("cancel", mail=key)
    return json_response(200, {"object": "email", "id": key})


def _run_idempotently(world: World, request: Request, handler: Callable[[], dict[str, object]]) -> Response:
    """Run `handler` once per idempotency key. A repeat replays the response, or gets 409 if its body differs."""
    idempotency_key = request.headers.get("idempotency-key")
    if idempotency_key is None:
        return json_response(200, handler())
    if not 1 <= len(idempotency_key) <= 256:
        raise api_error(400, "invalid_idempotency_key", "The key must be between 1-256 chars.")

    stored_responses = world.state("resend")["idempotency"]
    cache_key = f"{get_team_slug(world, request)} {request.path} {idempotency_key}"
    previous_request = stored_responses.get(cache_key)
    if previous_request and world.now() - previous_request["at"] < IDEMPOTENCY_TTL_SECONDS:
        # The "busy" setting simulates a slow first request: that many repeats get a 409 before the replay.
        if world.settings("resend")["busy"] > 0:
            world.settings("resend")["busy"] -= 1
            message = "Same idempotency key used while original request is still in progress"
            raise api_error(409, "concurrent_idempotent_requests", message)
        if previous_request["digest"] != request.digest:
            message = "Same idempotency key used with a different request payload"
            raise api_error(409, "invalid_idempotent_request", message)
        return json_response(200, previous_request["answer"])

    payload = handler()
    stored_responses[cache_key] = {"at": world.now(), "digest": request.digest, "answer": payload}
    return json_response(200, payload)


def _accept_emails(world: World, request: Request, emails: list[Any]) -> list[str]:
    """Validate all emails, then store them and return their IDs. One invalid email rejects them all."""
    state = world.state("resend")
    slug = get_team_slug(world, request)
    for email in emails:
        if problem := _find_problem(email):
            raise api_error(422, problem.name, problem.message)
        _require_verified_sender(world, slug, email["from"])
    _require_daily_quota(world, slug, emails)

    email_ids = []
    recipients: list[str] = []
    for email in emails:
        email_id = str(uuid.uuid4())
        state["mails"][email_id] = {"id": email_id, "team": slug, "at": world.now(), "sent": email, "canceled": False}
        email_ids.append(email_id)
        recipients += _as_list(email["to"])
    request.record_effect("send", mails=email_ids, to=recipients)
    return email_ids


def _find_problem(email: object) -> EmailProblem | None:
    """Return the first validation error of an email payload, or None."""
    if not isinstance(email, dict):
        return EmailProblem("validation_error", "Every email must be an object.")
    for field in ("from", "to", "subject"):
        if not email.get(field):
            return EmailProblem("missing_required_field", f"Missing `{field}` field.")
    if not email.get("text") and not email.get("html"):
        return EmailProblem("missing_required_field", "Missing `html` or `text` field.")
    for field in ("from", "to", "cc", "bcc", "reply_to"):
        mailboxes = _as_list(email.get(field) or [])
        if not all(_matches(EMAIL_RE, mailbox) for mailbox in mailboxes):
            return EmailProblem("validation_error", f"Invalid `{field}` field. {EMAIL_FORMAT_MESSAGE}")
    if len(_as_list(email["to"])) > MAX_RECIPIENTS:
        return EmailProblem("validation_error", f"The `to` field must have at most {MAX_RECIPIENTS} items.")
    for tag in email.get("tags") or []:
        if not _matches(TAG_RE, tag.get("name")) or not _matches(TAG_RE, tag.get("value")):
            return EmailProblem(
                "validation_error", "Tags should only contain ASCII letters, numbers, underscores, or dashes."
            )
    return None


def _matches(pattern: re.Pattern[str], value: object) -> bool:
    return isinstance(value, str) and bool(pattern.fullmatch(value))


def _require_verified_sender(world: World, slug: str, sender: str) -> None:
    team_domain = world.state("resend")["domains"][slug]["name"]
    _, _, domain = sender.rstrip("> ").lower().rpartition("@")  # the sender may be "Name <address>"
    if domain != team_domain or world.settings("resend")["domain_status"] not in ("verified", "partially_verified"):
        message = (
            f"The {domain} domain is not verified. Please, add and verify your domain on https://resend.com/domains"
        )
        raise api_error(403, "validation_error", message)


def _require_daily_quota(world: World, slug: str, emails: Sequence[Any]) -> None:
    """Raise a 429 if these emails would exceed the team's quota, which counts recipients over the last 24 hours."""
    quota = world.settings("resend")["daily_quota"]
    if not quota:  # unlimited
        return
    window_start = world.now() - 24 * 3600
    recent_emails = [
        record["sent"]  # the payload as the client submitted it
        for record in world.state("resend")["mails"].values()
        if record["team"] == slug and record["at"] > window_start
    ]
    recipient_count = sum(len(_as_list(email["to"])) for email in [*recent_emails, *emails])
    if recipient_count > quota:
        raise api_error(429, "daily_quota_exceeded", "You have reached your daily email sending quota.")


def _get_email_or_404(world: World, request: Request, email_id: str) -> dict[str, Any]:
    email: dict[str, Any] | None = world.state("resend")["mails"].get(email_id)
    if email is None or email["team"] != get_team_slug(world, request):
        raise api_error(404, "not_found", "Email not found")
    return email


def _serialize_email(world: World, email: dict[str, Any]) -> dict[str, object]:
    payload = email["sent"]  # as the client submitted it
    return {
        "object": "email",
        "id": email["id"],
        "message_id": f"<{email['id']}@email.example>",
        "to": _as_list(payload["to"]),
        "from": payload["from"],
        "created_at": format_timestamp(email["at"]),
        "subject": payload["subject"],
        "html": payload.get("html"),
        "text": payload.get("text"),
        "bcc": _as_list(payload.get("bcc") or []),
        "cc": _as_list(payload.get("cc") or []),
        "reply_to": _as_list(payload.get("reply_to") or []),
        "last_event": _get_last_event(world, email),
    }


def _get_last_event(world: World, email: dict[str, Any]) -> str:
    """Return an email's simulated delivery status, which advances with its age."""
    if email["canceled"]:
        return "canceled"
    payload = email["sent"]  # as the client submitted it
    if payload.get("scheduled_at"):
        return "scheduled"
    age_seconds = world.now() - email["at"]
    if age_seconds < 1:
        return "queued"
    if age_seconds < 3:
        return "sent"
    recipients = _as_list(payload["to"])
    has_bounced = any("bounced@resend.dev" in recipient for recipient in recipients)  # Resend's test address
    return "bounced" if has_bounced else "delivered"


def _as_list(value: object) -> list[Any]:
    return value if isinstance(value, list) else [value]


def format_timestamp(epoch_seconds: float) -> str:
    """Format epoch seconds in Resend's timestamp format."""
    return datetime.fromtimestamp(epoch_seconds, UTC).strftime("%Y-%m-%d %H:%M:%S.%f+00")
