"""The recent check of each connection that the playbook uses, for the credentials and runner checks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from apps.deployments.models import EnvironmentConnection
from apps.playbooks.definition import ActionStep, CheckStep
from apps.providers import registry
from apps.providers.connections import (
    CredentialsWithheldError,
    DecryptionError,
    EncryptionKeysError,
    ensure_checked,
    load_config,
    parse_findings,
)
from apps.providers.models import Connection
from apps.providers.runner_environments import is_allowed
from apps.providers.runners import ACCESS_CODES
from apps.readiness.context import CheckContext, is_required
from apps.readiness.results import ReadinessState, classify_failure
from apps.rollbacks.planning import StepRejectedError
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import ErrorCategory, Finding, Provider
from rollback_portal.sdk.results import FIXABLE_CATEGORIES, INCONCLUSIVE_CATEGORIES
from rollback_portal.sdk.runners import JobKind

MAX_PASSED_AGE = timedelta(hours=1)
MAX_FAILED_AGE = timedelta(minutes=1)  # less than the delay after which a new problem is confirmed
UNDECRYPTABLE_CODE, WITHHELD_CODE = "credentials-undecryptable", "credentials-withheld"
NO_ACCESS_CODES = ACCESS_CODES | {UNDECRYPTABLE_CODE, WITHHELD_CODE}
# A check that ended with one of these is disproved by any successful read.
DISPROVABLE_CATEGORIES = INCONCLUSIVE_CATEGORIES | {ErrorCategory.CREDENTIALS}


@dataclass(frozen=True)
class ConnectionState:
    """A connection and what is known about it.

    `is_changed` means that a step makes changes or sends messages through it. `findings` is empty unless it was tested.
    `is_required` means that a required step uses it, and `requires_write` that such a step is an action.
    """

    connection: Connection
    provider: Provider
    is_changed: bool
    findings: Sequence[Finding] = ()
    is_required: bool = False
    requires_write: bool = False

    def classify(self, error: Finding) -> ReadinessState:
        """Return what an error means for a rollback. Only a loss of access is known to affect every step."""
        if error.may_write is False:
            stops_run = self.requires_write
        else:
            has_no_access = error.category in FIXABLE_CATEGORIES or error.code in NO_ACCESS_CODES
            stops_run = self.is_required and has_no_access
        return classify_failure(is_conclusive=error.category not in INCONCLUSIVE_CATEGORIES, stops_run=stops_run)

    @property
    def has_runner_target(self) -> bool:
        """Whether the runner does the work with its own access, instead of relaying the portal's requests."""
        return self.connection.runner_id is not None and self.provider.runner_kind != JobKind.HTTP

    @property
    def runner_error(self) -> Finding | None:
        """The error that the runner check reports."""
        return self._select_worst([error for error in self._list_errors() if self._concerns_runner(error)])

    @property
    def credentials_error(self) -> Finding | None:
        """The error that the credentials check reports."""
        return self._select_worst([error for error in self._list_errors() if not self._concerns_runner(error)])

    def _select_worst(self, errors: Sequence[Finding]) -> Finding | None:
        return min(errors, key=lambda error: ReadinessState.values.index(self.classify(error)), default=None)

    def _list_errors(self) -> list[Finding]:
        """Return the errors, ignoring a missing write permission if the playbook only reads the connection."""
        errors = [finding for finding in self.findings if finding.level == "error"]
        playbook_writes = self.is_changed
        if playbook_writes:
            return errors
        # `may_write` is False for a missing write permission, and None for an error that is not about permissions.
        return [error for error in errors if error.may_write is not False]

    def _concerns_runner(self, error: Finding) -> bool:
        if error.code in (UNDECRYPTABLE_CODE, WITHHELD_CODE):
            return False
        return self.has_runner_target or error.code in ACCESS_CODES


def list_connection_states(context: CheckContext, *, only_with_runner: bool = False) -> list[ConnectionState]:
    """Return the state of each connection that the playbook uses, checking those without a recent result."""
    written_roles = _list_written_roles(context)
    read_roles = _list_read_roles(context)
    links = EnvironmentConnection.objects.filter(environment=context.environment, role__in=written_roles | read_roles)
    if only_with_runner:
        links = links.filter(connection__runner__isnull=False)
    ordered_links = list(links.select_related("connection__runner").order_by("connection__name"))
    written_ids = {link.connection_id for link in ordered_links if link.role in written_roles}
    hosting_ids = {link.connection_id for link in ordered_links if link.role == "hosting"}
    unique_connections = dict.fromkeys(link.connection for link in ordered_links)  # one can have several roles
    required_steps = [step for step in context.steps if is_required(step)]
    action_roles = {step.role for step in required_steps if isinstance(step, ActionStep)}
    check_roles = {step.check.role for step in required_steps if isinstance(step, CheckStep)}

    states = []
    for connection in unique_connections:
        state = _build_state(
            context, connection, playbook_writes=connection.pk in written_ids, is_host=connection.pk in hosting_ids
        )
        roles = {link.role for link in ordered_links if link.connection_id == connection.pk}
        requires_write = bool(roles & action_roles)
        is_used = requires_write or bool(roles & check_roles)
        states.append(replace(state, is_required=is_used, requires_write=requires_write))
    return states


def get_database_state(context: CheckContext, connection: Connection) -> ConnectionState:
    """Return the state of a database connection that the default playbook need not use."""
    return _build_state(context, connection, playbook_writes=False, is_host=False)


def _list_written_roles(context: CheckContext) -> set[str]:
    """Return the roles, such as "hosting" or "database", of the connections that the playbook writes through."""
    if context.definition is None:  # there is no playbook
        return {"hosting"}
    planned_steps = context.plan.steps if context.plan else ()
    planned_roles = {step["role"] for step in planned_steps if step["kind"] == StepKind.ACTION}
    # The plan omits conditional steps that do not apply now. The next release may need them, so add them back.
    return planned_roles | {step.role for step in context.definition.steps if isinstance(step, ActionStep)}


def _list_read_roles(context: CheckContext) -> set[str]:
    """Return the connection roles that the playbook's checks read. Hosting is always read, for the live release."""
    if context.definition is None:
        return set()
    follow_up_checks = [check for stage in context.definition.verification for check in stage.checks]
    steps = [*context.definition.steps, *follow_up_checks]
    return {"hosting"} | {step.check.role for step in steps if isinstance(step, CheckStep)}


def _build_state(
    context: CheckContext, connection: Connection, *, playbook_writes: bool, is_host: bool
) -> ConnectionState:
    """Test the connection, or reuse a recent test, and return the findings. There are none if it cannot be tested.

    `is_host` means that it connects to the hosting provider.
    """
    provider = registry.get_provider(connection.provider)
    try:
        config = load_config(connection)
    except CredentialsWithheldError as error:
        return ConnectionState(connection, provider, playbook_writes, [Finding("error", str(error), WITHHELD_CODE)])
    except (DecryptionError, EncryptionKeysError) as error:
        return ConnectionState(
            connection, provider, playbook_writes, [Finding("error", str(error), UNDECRYPTABLE_CODE)]
        )
    if not _is_runner_usable(context, connection) or not provider.may_check_unattended(config):
        return ConnectionState(connection, provider, playbook_writes)

    oldest_usable_time = _get_oldest_usable_time(context, connection, is_host)
    connection = ensure_checked(connection, since=oldest_usable_time)
    findings = parse_findings(connection.findings)
    host_report = context.host_report if is_host else None
    if connection.checked_at is None:  # an edit has discarded the result
        message = "The connection was changed during its check."
        findings = [Finding("error", message, "changed", category=ErrorCategory.NO_RESPONSE)]
    elif host_report and host_report.problem:  # also report that the latest poll of the hosting provider failed
        category = host_report.error_category or ErrorCategory.NO_RESPONSE
        findings.append(Finding("error", host_report.problem, "polling", category=category))
    return ConnectionState(connection, provider, playbook_writes, findings)


def _is_runner_usable(context: CheckContext, connection: Connection) -> bool:
    runner = connection.runner
    if runner is None:
        return True
    return runner.is_available and is_allowed(runner, context.environment.to_ref())


def _get_oldest_usable_time(context: CheckContext, connection: Connection, is_host: bool) -> datetime:
    """Return the time before which a stored connection test is too old to reuse. `context.now` forces a new test."""
    findings = parse_findings(connection.findings)
    if context.is_requested:
        return context.now

    host_report = context.host_report if is_host else None  # the latest poll of the hosting provider
    if connection.check_ok:
        # The stored check passed, but repeat it if polling or planning has failed through this connection.
        has_poll_failed = bool(host_report and host_report.problem)
        if has_poll_failed or str(connection.pk) in _list_failed_ids(context):
            return context.now
        return context.now - MAX_PASSED_AGE

    # The stored check failed. If a poll has succeeded, an error such as rejected credentials may be out of date.
    may_be_outdated = any(
        finding.level == "error" and finding.category in DISPROVABLE_CATEGORIES for finding in findings
    )
    has_poll_succeeded = host_report is not None and not host_report.problem
    if may_be_outdated and has_poll_succeeded:
        return context.now
    return context.now - MAX_FAILED_AGE


def _list_failed_ids(context: CheckContext) -> set[str]:
    """Return the connections through which planning has just failed."""
    if context.plan is None:
        return set()
    connection_ids = {failed_read.step["connection"]["id"] for failed_read in context.plan.failed_reads}
    if isinstance(context.plan.refusal, StepRejectedError):
        connection_ids.add(context.plan.refusal.connection_id)
    return connection_ids
