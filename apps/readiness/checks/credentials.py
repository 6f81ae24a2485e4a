"""Checks the credentials of every connection that the playbook uses, and when they expire."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, time

from django.urls import reverse

from apps.providers.connections import get_expiry
from apps.providers.models import Connection
from apps.readiness.checks.connection_problems import get_credentials_cause
from apps.readiness.checks.connection_states import (
    UNDECRYPTABLE_CODE,
    WITHHELD_CODE,
    ConnectionState,
    list_connection_states,
)
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from rollback_portal.sdk.check_support import EXPIRY_WARNING_PERIOD
from rollback_portal.sdk.contract import ErrorCategory, Finding
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES
from rollback_portal.text import format_count, join_names


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield the problems of each connection, or one ready result for all of them."""
    states = list_connection_states(context)
    problems = [problem for state in states for problem in _list_problems(state, context.now)]
    if problems:
        yield from problems
        return
    # Where a runner does the work with its own access, there are no credentials here; the runner check covers it.
    states_with_credentials = [state for state in states if not state.has_runner_target]
    if message := _describe_passed(states_with_credentials):
        tested_count = sum(bool(state.findings) for state in states_with_credentials)
        value = format_count(tested_count, "connection")
        yield CheckResult(CheckName.CREDENTIALS, ReadinessState.READY, message, value=value)


def _list_problems(state: ConnectionState, now: datetime) -> list[CheckResult]:
    error = state.credentials_error
    problems = [_build_error_result(state, error, now)] if error else []
    if error and error.category == ErrorCategory.CREDENTIALS:
        return problems  # rejected credentials must be replaced anyway, so their expiry is not reported
    if expiry_result := _check_expiry(state, now):
        problems.append(expiry_result)
    if state.requires_write and "hosting" in state.provider.roles:  # the backup check reports a database's limits
        for finding in state.findings:
            if finding.level == "warning" and finding.category == ErrorCategory.QUOTA:
                cause = f"{finding.code}:{state.connection.pk}"
                fix = _build_fix(
                    state, "After you change the plan, check the connection again.", needs_credentials=False
                )
                problems.append(CheckResult(CheckName.CREDENTIALS, ReadinessState.AT_RISK, finding.message, cause, fix))
    return problems


def _build_error_result(state: ConnectionState, error: Finding, now: datetime) -> CheckResult:
    """Describe a connection's error and how to fix it.

    The provider's own error text is left out, because this message is also sent to chat channels.
    """
    connection = state.connection
    provider_name = state.provider.name
    subject = f"the credentials of “{connection.name}”"
    if error.code == WITHHELD_CODE:
        message = f"The credentials of “{connection.name}” are withheld because its destination changed."
        instruction = "Enter the credentials again, or request their release."
    elif error.code == UNDECRYPTABLE_CODE:
        message = f"The portal cannot decrypt {subject}."
        instruction = "Restore the key in ENCRYPTION_KEYS, or enter the credentials again."
    elif error.category in INCONCLUSIVE_CATEGORIES:
        message = f"{provider_name} gave no usable response, so {subject} could not be tested."
        instruction = "Check the provider's status and the connection's URL, then check again."
    elif error.category == ErrorCategory.CREDENTIALS:
        expires_at = _get_expiry(connection)
        message = f"{provider_name} rejected {subject}."
        if expires_at and expires_at <= now:
            message += f" They expired on {_format_date(expires_at)}."
        instruction = "Replace the credentials."
    elif error.category == ErrorCategory.PERMISSION:  # some providers also return 403 for an invalid token
        message = f"{provider_name} denied access to {subject}."
        instruction = "Replace the credentials, or restore their permissions."
    elif error.may_write is False:
        message = f"{provider_name} does not allow changes with {subject}."
        instruction = "Grant the permission that the connection's page names."
    else:
        message = f"The connection “{connection.name}” failed its check."
        instruction = "Fix the error that the connection's page shows."
    is_rejected = error.category in (ErrorCategory.CREDENTIALS, ErrorCategory.PERMISSION)
    fix = _build_fix(state, instruction, needs_credentials=is_rejected or error.code == UNDECRYPTABLE_CODE)
    if error.code == WITHHELD_CODE:  # the user must see the new destination before entering credentials for it
        url = reverse("providers:connection", args=[connection.pk], fragment="withheld-credentials")
        fix = Fix(instruction, url, FixAction.REPLACE_CREDENTIALS)
    return CheckResult(CheckName.CREDENTIALS, state.classify(error), message, get_credentials_cause(connection), fix)


def _build_fix(state: ConnectionState, instruction: str, *, needs_credentials: bool) -> Fix:
    url = reverse("providers:connection", args=[state.connection.pk])
    if needs_credentials and state.provider.credentials:
        return Fix(instruction, f"{url}#credentials", FixAction.REPLACE_CREDENTIALS)
    return Fix(instruction, f"{url}#check-results", FixAction.VIEW_CONNECTION)


def _check_expiry(state: ConnectionState, now: datetime) -> CheckResult | None:
    """Return a problem if the credentials have expired, expire soon, or expire at an unknown time."""
    connection = state.connection
    expires_at = _get_expiry(connection)
    if expires_at is None:
        # Providers flag temporary credentials with a warning.
        warnings = [finding for finding in state.findings if finding.level == "warning"]
        is_temporary = any(warning.category == ErrorCategory.CREDENTIALS for warning in warnings)
        if not is_temporary:
            return None
        message = f"The credentials of “{connection.name}” are temporary, and their expiry date is unknown."
        instruction = "Replace them with credentials that do not expire, or enter their expiry date."
    elif expires_at - now > EXPIRY_WARNING_PERIOD:
        return None
    else:
        verb = "expired" if expires_at <= now else "expire"
        message = f"The credentials of “{connection.name}” {verb} on {_format_date(expires_at)}."
        is_reported_by_provider = expires_at == get_expiry(connection.findings)
        if is_reported_by_provider:
            instruction = "Replace the credentials."
        else:
            instruction = "Replace the credentials, or edit the connection to correct their expiry date."
    fix = _build_fix(state, instruction, needs_credentials=True)
    return CheckResult(
        CheckName.CREDENTIALS, ReadinessState.AT_RISK, message, f"credentials_expiry:{connection.pk}", fix
    )


def _get_expiry(connection: Connection) -> datetime | None:
    """Return when the credentials expire: the earlier of the provider's time and the date that a user entered."""
    entered_date = connection.credentials_expire_on
    entered_time = datetime.combine(entered_date, time.min, UTC) if entered_date else None
    reported_time = get_expiry(connection.findings)
    if reported_time and entered_time:
        return min(reported_time, entered_time)
    return reported_time or entered_time


def _describe_passed(states: Sequence[ConnectionState]) -> str:
    """Summarise connections without problems: what passed, what is untested and the next expiry. "" if none was run."""
    tested = [state for state in states if state.findings]
    untested = [state for state in states if not state.findings]
    if not tested:
        return ""
    sentences = [f"{_join_names(tested)} passed the connection check."]
    written_by_playbook = [state for state in tested if state.is_changed]
    without_write_test = [state for state in written_by_playbook if not _has_write_permission(state)]
    if without_write_test:
        sentences.append(f"Permission to write could not be tested for {_join_names(without_write_test)}.")
    if untested:
        sentences.append(f"Not tested: {_join_names(untested)}.")
    expiry_times = [_get_expiry(state.connection) for state in states]
    known_expiry_times = [expires_at for expires_at in expiry_times if expires_at]
    if known_expiry_times:
        sentences.append(f"The next known expiry is on {_format_date(min(known_expiry_times))}.")
    return " ".join(sentences)


def _has_write_permission(state: ConnectionState) -> bool:
    """Return True if write access was tested at least once, and every such test passed."""
    permissions = [finding.may_write for finding in state.findings if finding.may_write is not None]
    return bool(permissions) and all(permissions)


def _join_names(states: Sequence[ConnectionState]) -> str:
    return join_names(f"“{state.connection.name}”" for state in states)


def _format_date(timestamp: datetime) -> str:
    return f"{timestamp.astimezone(UTC):%-d %B %Y}"
