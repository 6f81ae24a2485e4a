"""Runs the read-only connection check and stores its findings, on request or in the background."""

from __future__ import annotations

import logging
import threading
from collections.abc import Sequence
from contextlib import nullcontext
from datetime import datetime
from uuid import UUID
from weakref import WeakValueDictionary

from django.db import transaction
from django.utils import timezone

from apps.accounts.permissions import Actor
from apps.providers import events
from apps.providers.connections import validate
from apps.providers.connections.changes import track_change
from apps.providers.connections.credentials import CredentialsWithheldError, load_config
from apps.providers.connections.findings import StoredFindings, list_names, serialize_findings
from apps.providers.encryption import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.providers.runners import access_check
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk.contract import ErrorCategory, Finding, ProviderError
from rollback_portal.text import format_count

logger = logging.getLogger(__name__)

_locks: WeakValueDictionary[UUID, threading.Lock] = WeakValueDictionary()
_locks_guard = threading.Lock()


def run_provider_check(connection: Connection) -> list[Finding]:
    """Check the connection's runner, if it has one, and then the provider."""
    try:
        config = load_config(connection)
        provider = validate.require_provider(connection.provider)
        if config.runner is None:
            return provider.check_connection(config)
        status = config.runner.get_status()
        if status.unavailable_reason:
            return [Finding("error", status.unavailable_reason, code="runner", category=ErrorCategory.UNREACHABLE)]
        return [
            Finding("ok", f"The runner “{status.name}” is online.", code="runner"),
            *access_check.check_access(provider, config, status),
            *provider.check_connection(config),
        ]
    except CredentialsWithheldError as error:
        return [Finding("error", str(error), code="credentials-withheld")]
    except ProviderError as error:
        return [Finding.from_error(error, "connection")]
    except (DecryptionError, EncryptionKeysError) as error:
        return [Finding("error", str(error), code="connection")]


def ensure_checked(connection: Connection, *, since: datetime) -> Connection:
    """Return the connection with the findings of a check made after `since`, running one if there is none.

    Concurrent threads share one check, which is audit-logged only if its errors have changed. If the connection is
    edited during the check, the result is discarded and `checked_at` is None. Call this outside a transaction.
    """
    if _is_checked_since(connection, since):
        return connection
    with _locks_guard:
        lock = _locks.setdefault(connection.pk, threading.Lock())
    with lock:
        connection = _reload(connection)
        if _is_checked_since(connection, since):
            return connection
        release_connection()  # do not hold a database connection while waiting for the provider
        try:
            findings = run_provider_check(connection)
        except Exception as error:  # a bug in one adapter must not hide the state of the other connections
            logger.exception("%s: internal error in the connection check", connection.provider)
            message = f"Could not process the provider's response ({type(error).__name__})."
            findings = [Finding("error", message, "connection", category=ErrorCategory.UNEXPECTED_RESPONSE)]
        save_findings(connection, findings, by=SYSTEM, is_routine=True)
        return _reload(connection)


@transaction.atomic
def save_findings(
    connection: Connection, findings: Sequence[Finding], *, by: Actor, is_routine: bool = False
) -> Connection | None:
    """Store a check's findings. Return None, and store nothing, if the connection changed while it was being checked.

    `is_routine` marks an automatic check, which is audit-logged only if its errors differ from the previous check's.
    """
    new_findings = serialize_findings(findings, previous=connection.findings)
    # A check also identifies the provider account. If the account may have changed, `track_change` works out again
    # whether this connection shares it with a production environment.
    is_account_unchanged = is_routine and list_names(new_findings) == list_names(connection.findings)
    change_tracking = nullcontext() if is_account_unchanged else track_change(connection)
    with change_tracking:
        locked_connection = Connection.objects.select_for_update(no_key=True).get(pk=connection.pk)
        if locked_connection.version != connection.version:
            return None
        if is_routine and locked_connection.checked_at != connection.checked_at:
            return None  # another check finished in the meantime

        has_same_errors = _get_error_kinds(new_findings) == _get_error_kinds(locked_connection.findings)
        locked_connection.findings = new_findings
        locked_connection.check_ok = not any(finding.level == "error" for finding in findings)
        locked_connection.checked_at = timezone.now()
        locked_connection.save(update_fields=["findings", "check_ok", "checked_at"])

        should_log = not is_routine or not has_same_errors
        if should_log:
            result = _summarize_findings(findings)
            record_event(events.CHECKED, locked_connection, by=by, name=locked_connection.name, result=result)
        return locked_connection


def _is_checked_since(connection: Connection, since: datetime) -> bool:
    return connection.checked_at is not None and connection.checked_at >= since


def _reload(connection: Connection) -> Connection:
    return Connection.objects.select_related("runner").get(pk=connection.pk)


def _get_error_kinds(stored: StoredFindings) -> set[str]:
    return {f"{finding.get('code')} {finding.get('category')}" for finding in stored if finding["level"] == "error"}


def _summarize_findings(findings: Sequence[Finding]) -> str:
    errors = [finding.message for finding in findings if finding.level == "error"]
    if errors:
        return f"failed ({errors[0].rstrip('.')})"
    warnings = [finding for finding in findings if finding.level == "warning"]
    return f"passed with {format_count(len(warnings), 'warning')}" if warnings else "passed"
