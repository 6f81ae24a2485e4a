"""Ask a provider one of its checks now, through a connection. Changes nothing there, and is recorded."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db import transaction

from apps.providers import events, permissions
from apps.providers.connections import credentials, validate
from apps.providers.connections.allowed_queries import why_not_asked
from apps.providers.connections.credentials import access
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable
from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.contract import Call, CheckResult, Provider

LONGEST_QUESTION = 500


def examine(connection: Connection, *, by: Any, check: str, parameters: Mapping[str, Any]) -> CheckResult:
    """Return what the check finds; what cannot be read is an answer as well. Call it outside any transaction.

    A database is asked only what a published playbook asks: by its words, every row of it could be read. Raises
    Forbidden, Refused, or Unacceptable for a check or parameters that the provider does not take.
    """
    permissions.may_ask(by, connection).or_refuse()
    provider, call = validate.known_provider(connection.provider), Call(check, dict(parameters))
    if problems := provider.check_problems(call):
        known = any(check == declared.name for declared in provider.checks)
        raise Unacceptable(" ".join(problems), field="parameters" if known else "check")
    if reason := why_not_asked(connection, provider, call, by=by):
        raise Refused(reason, code="not_published")
    record_question(connection, by=by, provider=provider, call=call)
    try:
        return provider.examine(access(connection), call)
    except (credentials.SealBroken, credentials.KeysMissing) as error:
        return unreadable(str(error))


def record_question(connection: Connection, *, by: Any, provider: Provider, call: Call) -> None:
    """Keep who asked what of which connection; before it is asked, so that no answer goes without a record."""
    given = "; ".join(f"{name} = {value}" for name, value in call.parameters.items())
    question = provider.declared_check(call.action).title + (f" ({given})" if given else "")
    with transaction.atomic():
        record(events.ASKED, connection, by=by, name=connection.name, question=question[:LONGEST_QUESTION])
