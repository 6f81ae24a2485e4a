"""API token lookup and rate limiting."""

from __future__ import annotations

import hmac
from datetime import timedelta

from django.db.models import F, Q, QuerySet
from django.http import HttpRequest
from django.utils import timezone

from apps.accounts.authentication import count_attempt, get_attempt_count, get_client_ip, hash_secret
from apps.accounts.models import Token
from apps.core.api.problems import RateLimitError
from apps.core.compiled_queries import compiled_query
from rollback_portal.text import format_count

SCIM_SCOPE = "scim"
RATE_LIMIT_WINDOW = timedelta(seconds=60)
MAX_CALLS_PER_WINDOW = 3000
MAX_FAILURES_PER_WINDOW = 100
MAX_GUESSES = 10  # per token and IP address
GUESS_WINDOW = timedelta(minutes=15)


def authenticate(raw_token: str, request: HttpRequest, *, for_scim: bool = False) -> Token | None:
    """Return the valid token matching `raw_token`, which has the form `rb_<prefix>_<secret>`, or None.

    SCIM tokens are valid only with `for_scim`, and other tokens only without it.
    Raises RateLimitError after repeated failures from an IP.
    """
    marker, _, remainder = raw_token.partition("_")
    prefix, _, secret = remainder.partition("_")
    is_well_formed = marker == "rb" and prefix.isalnum() and prefix.isascii()
    token = _find_by_prefix(prefix) if is_well_formed else None
    if token is None:
        _count_failure(request)
        return None

    guess_counter_key = f"wrong-secrets:{prefix}:{get_client_ip(request)}"
    if get_attempt_count(guess_counter_key) >= MAX_GUESSES:
        raise _build_rate_limit_error(
            GUESS_WINDOW, "Too many failed authentication attempts for this token from your IP address."
        )
    if hmac.compare_digest(token.secret_hash, hash_secret(secret)):
        is_scim_token = SCIM_SCOPE in token.scopes
        is_expected_type = is_scim_token == for_scim
        return token if is_valid(token) and is_expected_type else None

    # The token exists but the secret is wrong. Count that against the token's and the IP address's limits.
    count_attempt(guess_counter_key, GUESS_WINDOW)
    _count_failure(request)
    return None


def is_valid(token: Token) -> bool:
    """Return whether the token is neither revoked nor expired, and its owner is still active."""
    is_expired = token.expires_at is not None and token.expires_at <= timezone.now()
    if is_expired or token.revoked_at is not None:
        return False
    person = token.person
    if person is None:  # a service token
        return True
    is_account_disabled = person.user is not None and not person.user.is_active
    return person.active and not is_account_disabled


def count_call(token: Token) -> None:
    """Count a call against the token's per-minute limit. Raises RateLimitError if the limit is reached."""
    now = timezone.now()
    window_start = token.window_started_at
    # A window that starts in the future comes from a wrong clock, so it is treated as expired.
    if window_start is not None and now - RATE_LIMIT_WINDOW < window_start <= now:
        if token.calls_in_window >= MAX_CALLS_PER_WINDOW:
            time_left = window_start + RATE_LIMIT_WINDOW - now
            retry_after = int(time_left.total_seconds()) + 1  # rounded up
            raise RateLimitError(
                f"Rate limit of {MAX_CALLS_PER_WINDOW} requests per minute exceeded. Try again in {retry_after}s.",
                retry_after=retry_after,
            )
        Token.objects.filter(pk=token.pk).update(calls_in_window=F("calls_in_window") + 1, last_used_at=now)
    else:
        # Start a new window, unless a concurrent request has already done so.
        unchanged_token = Token.objects.filter(Q(window_started_at=window_start), pk=token.pk)
        unchanged_token.update(calls_in_window=1, window_started_at=now, last_used_at=now)


def _find_by_prefix(prefix: str) -> Token | None:
    token = next(iter(_fetch_tokens(prefix)), None)
    if token is not None and token.person is not None:
        # The database guarantees that both have the same organisation, so share it to save a query.
        token.person.organisation = token.organisation
    return token


@compiled_query
def _fetch_tokens(prefix: str) -> QuerySet[Token]:
    return Token.objects.filter(prefix=prefix).select_related("organisation", "person__user")


def _count_failure(request: HttpRequest) -> None:
    client_ip = get_client_ip(request)
    failure_count = count_attempt(f"failed-tokens:{client_ip}", RATE_LIMIT_WINDOW)
    if failure_count > MAX_FAILURES_PER_WINDOW:
        raise _build_rate_limit_error(RATE_LIMIT_WINDOW, "Too many requests with invalid tokens.")


def _build_rate_limit_error(window: timedelta, reason: str) -> RateLimitError:
    minutes = max(1, int(window.total_seconds()) // 60)
    wait_text = format_count(minutes, "minute")
    return RateLimitError(f"{reason} Try again in {wait_text}.", retry_after=int(window.total_seconds()))
