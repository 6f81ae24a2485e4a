"""Records sign-ins, sign-outs and failed attempts in the audit log.

Failures are recorded by a worker. The request only stores the submitted email, whether known or not, so response time
does not reveal whether an account exists. Each account gets at most one failure event per 15 minutes.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from allauth.account.authentication import get_authentication_records
from django.conf import settings
from django.db import connection, transaction
from django.db.models import Q
from django.http import HttpRequest
from django.utils import timezone

from apps.accounts.authentication import describe_user_agent, get_client_ip, record_account_event
from apps.accounts.events import SIGN_IN_FAILED, SIGNED_IN, SIGNED_OUT
from apps.accounts.models import FailedSignIn, Person, User
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event
from rollback_portal.text import join_names

FAILURE_EVENT_INTERVAL = timedelta(minutes=15)
BATCH_SIZE = 500  # emails per round
WRONG_PASSWORD, WRONG_FACTOR = "incorrect password", "two-factor authentication failed"
REAUTHENTICATION_FAILED, DEACTIVATED = "reauthentication failed", "deactivated"
SSO_REJECTED = "SSO sign-in rejected"
MAX_LISTED_VALUES = 5
METHOD_LABELS = {"totp": "an authentication code", "recovery_codes": "a recovery code", "webauthn": "a passkey"}


def record_sign_in(request: HttpRequest, user: User) -> None:
    """Record a sign-in in each organisation where the user is active. Must run in a transaction."""
    browser = describe_user_agent(request.headers.get("User-Agent", ""))
    client_ip = get_client_ip(request) or "localhost"
    methods = _describe_auth_methods(request, user)
    organisation_count = record_account_event(SIGNED_IN, user, ways=methods, browser=browser, place=client_ip)
    if organisation_count == 0:  # a user who is deactivated everywhere gets no access, so audit this as a failure
        queue_failure(request, user.email, DEACTIVATED)


def record_sign_out(user: Any) -> None:
    with transaction.atomic():
        record_account_event(SIGNED_OUT, user)


def queue_failure(request: HttpRequest, email: str, reason: str) -> None:
    """Store a failed attempt for a worker to record. Behaves the same whether or not the account exists."""
    client_ip = get_client_ip(request)[:60]
    FailedSignIn.objects.create(email=email.strip().lower()[:254], ip_address=client_ip, reason=reason)


@periodic_task("audit failed sign-ins", interval_seconds=2, due=[FailedSignIn.objects.all])
def record_queued_failures() -> int:
    """Move queued failed sign-ins to the audit log, throttled per account. Those for unknown emails are discarded.

    Every worker calls this every few seconds. Returns the number of events recorded.
    """
    emails = FailedSignIn.objects.order_by().values_list("email", flat=True).distinct()
    # `key` names an item in error logs. Hash it, because users sometimes type their password into the email field.
    event_counts = process_each(emails, _record_failures_for, key=hash, limit=BATCH_SIZE)
    return sum(event_counts)


@transaction.atomic
def _record_failures_for(email: str) -> int:
    """Turn an email's queued failed sign-ins into one audit event per organisation. Return the event count."""
    has_lock = _try_lock_email(email)
    if not has_lock:  # another worker is processing this email
        return 0
    signs_in_with_email = Q(user__email=email) | (Q(user__shared_email=email) & ~Q(user__shared_email=""))
    people = list(Person.objects.filter(signs_in_with_email).select_related("user").order_by("organisation_id"))
    if people and _has_recent_failure_event(people):  # throttled: the attempts stay queued for the next event
        return 0
    attempts = list(FailedSignIn.objects.filter(email=email).order_by("at"))
    FailedSignIn.objects.filter(pk__in=[attempt.pk for attempt in attempts]).delete()
    # A password is checked against every account that shares the address. Other failures concern only its owner.
    password_attempts = [attempt for attempt in attempts if attempt.reason == WRONG_PASSWORD]
    event_count = 0
    for person in people:  # empty for an unknown email, whose attempts are simply discarded
        owns_email = person.user is not None and person.user.email == email
        own_attempts = attempts if owns_email else password_attempts
        if own_attempts:
            _record_failure_event(person, own_attempts)
            event_count += 1
    return event_count


def _record_failure_event(person: Person, attempts: list[FailedSignIn]) -> None:
    record_event(
        SIGN_IN_FAILED,
        person,
        by=SYSTEM,
        name=person.name,
        tries=f"{len(attempts)} attempts" if len(attempts) > 1 else "An attempt",
        reasons=join_names(dict.fromkeys(attempt.reason for attempt in attempts), limit=MAX_LISTED_VALUES),
        places=join_names(
            dict.fromkeys(attempt.ip_address or "localhost" for attempt in attempts), limit=MAX_LISTED_VALUES
        ),
        count=len(attempts),
        since=attempts[0].at,
        until=attempts[-1].at,
    )


def _has_recent_failure_event(people: list[Person]) -> bool:
    failure_events = Event.objects.filter(
        organisation_id__in={person.organisation_id for person in people},
        subject_kind="person",
        subject_id__in=[str(person.pk) for person in people],
        kind=SIGN_IN_FAILED.name,
    )
    return failure_events.alias(time=corrected_time()).filter(time__gt=timezone.now() - FAILURE_EVENT_INTERVAL).exists()


def _try_lock_email(email: str) -> bool:
    """Try to take the advisory lock for this email. Return False if another worker holds it."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_try_advisory_xact_lock(hashtextextended(%s, 0))", [f"failed sign-in:{email}"])
        return bool(cursor.fetchone()[0])


def _describe_auth_methods(request: HttpRequest, user: User) -> str:
    """Describe how the user authenticated, such as "password and an authentication code"."""
    labels = []
    for auth_record in get_authentication_records(request, user):
        method = str(auth_record.get("method"))
        if method == "socialaccount":
            label = settings.SINGLE_SIGN_ON.name if settings.SINGLE_SIGN_ON else "single sign-on"
        else:
            factor_type = str(auth_record.get("type"))
            label = METHOD_LABELS.get(factor_type, method)  # only MFA records have a type
        if label not in labels:
            labels.append(label)
    return " and ".join(labels) or "a link"
