"""Tells the record who came in, who went, and how often somebody failed to come in.

Who failed is told by a worker. The page itself only keeps what was typed, the same for a known and an unknown address,
so how long it takes tells nobody who has an account here. For each account the record gets one event in 15 minutes,
however many tries there are.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from typing import Any

from allauth.account.authentication import get_authentication_records
from django.conf import settings
from django.db import connection, transaction
from django.http import HttpRequest
from django.utils import timezone

from apps.accounts import rate_limits, sessions
from apps.accounts.events import SIGN_IN_FAILED, SIGNED_IN, SIGNED_OUT
from apps.accounts.models import FailedSignIn, Person
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.models import Event

QUIET = timedelta(minutes=15)
AT_ONCE = 500  # addresses that one round looks at
WRONG_PASSWORD, WRONG_FACTOR = "wrong password", "wrong second factor"
WRONG_PROOF, GONE = "wrong proof when asked again", "deactivated"
NOT_BELIEVED = "not accepted from the sign-in service"
WAYS = {"totp": "a code", "recovery_codes": "a recovery code", "webauthn": "a passkey"}


def tell_sign_in(request: HttpRequest, user: Any) -> None:
    """Record that somebody is in, in each organisation that the account opens; needs a transaction."""
    browser = sessions.browser_of(request.headers.get("User-Agent", ""))
    place = rate_limits.address_of(request) or "this machine"
    told = sessions.tell(SIGNED_IN, user, ways=_ways(request, user), browser=browser, place=place)
    if not told:
        keep_failure(request, user.email, GONE)


def tell_sign_out(user: Any) -> None:
    """Record that somebody left."""
    with transaction.atomic():
        sessions.tell(SIGNED_OUT, user)


def keep_failure(request: HttpRequest, email: str, because: str) -> None:
    """Keep a try that failed until a worker tells it. The same is done whether there is such an account or not."""
    came_from = rate_limits.address_of(request)[:60]
    FailedSignIn.objects.create(email=email.strip().lower()[:254], came_from=came_from, because=because)


def tell_failures() -> int:
    """Record the failures of accounts of which nothing was told for a while, and forget those of unknown addresses.

    Every worker calls it every few seconds. Returns how many events there are now.
    """
    addresses = FailedSignIn.objects.order_by().values_list("email", flat=True).distinct()[:AT_ONCE]
    return sum(_tell_failures_of(email) for email in list(addresses))


@transaction.atomic
def _tell_failures_of(email: str) -> int:
    if not _alone_with(email):
        return 0
    people = list(Person.objects.filter(user__email=email).order_by("organisation_id"))
    if people and _told_lately(people):
        return 0
    tries = list(FailedSignIn.objects.filter(email=email).order_by("at"))
    FailedSignIn.objects.filter(pk__in=[one.pk for one in tries]).delete()
    if not tries:
        return 0
    many = len(tries) > 1
    for person in people:
        record(
            SIGN_IN_FAILED,
            person,
            by=SYSTEM,
            name=person.name,
            tries=f"{len(tries)} tries" if many else "A try",
            reasons=_listed(one.because for one in tries),
            places=_listed(one.came_from or "this machine" for one in tries),
            count=len(tries),
            since=tries[0].at,
            until=tries[-1].at,
        )
    return len(people)


def _told_lately(people: list[Person]) -> bool:
    rows = Event.objects.filter(
        organisation_id__in={person.organisation_id for person in people},
        subject_kind="person",
        subject_id__in=[str(person.pk) for person in people],
        kind=SIGN_IN_FAILED.name,
    )
    return rows.filter(occurred_at__gt=timezone.now() - QUIET).exists()


def _alone_with(email: str) -> bool:
    """Return whether no other worker tells of this address at the same moment."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_try_advisory_xact_lock(hashtextextended(%s, 0))", [f"failed sign-in:{email}"])
        return bool(cursor.fetchone()[0])


def _ways(request: HttpRequest, user: Any) -> str:
    """Return what the person showed, such as "password and a code"."""
    shown = []
    for proof in get_authentication_records(request, user):
        if proof.get("method") == "socialaccount":
            shown.append(settings.SINGLE_SIGN_ON.name if settings.SINGLE_SIGN_ON else "a sign-in service")
        else:
            shown.append(WAYS.get(str(proof.get("type")), str(proof.get("method"))))
    return " and ".join(dict.fromkeys(shown)) or "a link"


def _listed(words: Iterable[str], most: int = 5) -> str:
    """Return each word once, and how many are left out."""
    found = list(dict.fromkeys(words))
    more = f" and {len(found) - most} more" if len(found) > most else ""
    return ", ".join(found[:most]) + more
