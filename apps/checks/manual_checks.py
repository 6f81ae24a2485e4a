"""Runs a provider check on demand through a connection. Read-only and audit-logged."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import transaction

from apps.accounts.permissions import Principal
from apps.checks.allowed_queries import get_query_denial_reason
from apps.checks.events import URL_CHECK_REQUESTED
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Environment
from apps.providers import events, permissions
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config, require_provider
from apps.providers.models import Connection
from apps.timeline.audit_log import record_event
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult

MAX_DESCRIPTION_LENGTH = 500


def run_check(connection: Connection, *, by: Principal, check: str, parameters: Mapping[str, object]) -> CheckResult:
    """Run a provider's check on a user's request and record it in the audit log. Call it outside a transaction.

    A database accepts only queries from published playbooks, because an arbitrary query could read every row. Raises
    ForbiddenError, ApplicationError, or InvalidInputError for an unknown check or invalid parameters.
    """
    permissions.may_query(by, connection).raise_if_denied()
    provider = require_provider(connection.provider)
    call = ActionCall(check, dict(parameters))
    if problems := provider.validate_check(call):
        # If the provider supports the check, under its standard name or an alias, the parameters must be at fault.
        supported_names = {get_standard_name(supported.name) for supported in provider.checks}
        invalid_field = "parameters" if get_standard_name(check) in supported_names else "check"
        raise InvalidInputError(" ".join(problems), field=invalid_field)
    if reason := get_query_denial_reason(connection, provider, call, by=by):
        raise ApplicationError(reason, code="not_published")
    record_check_request(connection, by=by, title=provider.get_check(check).title, call=call)
    try:
        return provider.run_check(load_config(connection), call)
    except (DecryptionError, EncryptionKeysError) as error:
        return unknown_result(str(error))


def record_check_request(connection: Connection, *, by: Principal, title: str, call: ActionCall) -> None:
    """Write the audit log entry. Called before the check runs, so that no result goes unlogged."""
    parameter_text = "; ".join(f"{name} = {value}" for name, value in call.parameters.items())
    description = f"{title} ({parameter_text})" if parameter_text else title
    with transaction.atomic():
        record_event(
            events.QUERIED, connection, by=by, name=connection.name, question=description[:MAX_DESCRIPTION_LENGTH]
        )


@transaction.atomic
def record_url_check_request(environment: Environment, *, by: Principal, check: Mapping[str, object]) -> None:
    description = "; ".join(f"{name} = {value}" for name, value in check.items() if value)
    record_event(
        URL_CHECK_REQUESTED,
        environment,
        by=by,
        environment=str(environment),
        check=description[:MAX_DESCRIPTION_LENGTH],
    )
