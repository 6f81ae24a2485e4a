"""Runs the contract checks on a connection for a user, with permissions, guards and audit events."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any
from uuid import uuid4

from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.providers import events, permissions
from apps.providers.connections import load_config, require_provider, run_connection_check
from apps.providers.models import Connection
from apps.rollbacks.contract_checks import guards
from apps.rollbacks.contract_checks.checks import ProjectChecks
from apps.rollbacks.contract_checks.round_trips import (
    CheckFailedError,
    RoundTrip,
    Switch,
    has_contract_checks,
    select_round_trip,
)
from apps.timeline.audit_log import record_event
from apps.timeline.event_kinds import EventKind
from rollback_portal.sdk.contract import AttemptContext, Finding, ProviderError

Confirm = Callable[[RoundTrip], bool]


class ContractSession:
    """One run of the checks. With `confirm`, it also rolls back and forward if that callback returns True.

    Raises ForbiddenError or ApplicationError, before any request, if the checks are not allowed.
    """

    def __init__(self, connection: Connection, *, by: Person, confirm: Confirm | None = None) -> None:
        """Prepare to test that a provider's real API behaves as its adapter expects (contract checks)."""
        includes_real_rollback = confirm is not None  # `confirm` prompts the user before that rollback
        if includes_real_rollback:
            permissions.may_connect(by).raise_if_denied()
        else:
            permissions.may_check(by, connection).raise_if_denied()
        provider = require_provider(connection.provider)
        if not has_contract_checks(provider):
            raise ApplicationError(f"There are no contract checks for {provider.name}. Run a drill instead.")
        self.connection = connection
        self.by = by
        self.confirm = confirm
        self.provider = provider
        self.mode = "rollback" if confirm else "read-only"
        self.result = "interrupted"  # until `run` finishes
        if denial_reason := self._get_denial_reason():
            raise ApplicationError(f"{denial_reason} Nothing was changed.")

    def run(self, target_name: str, report: Callable[[Finding], None]) -> bool:
        """Report each finding as it is made, stop at the first failure, and return True if all checks passed."""
        try:
            for finding in self._run_checks(target_name):
                report(finding)
            self.result = "passed"
        except (CheckFailedError, ProviderError) as error:
            self.result = "failed"
            report(Finding("error", str(error)))
        finally:
            self._record(events.CONTRACT_CHECKED, mode=self.mode, result=self.result)
        return self.result == "passed"

    def _run_checks(self, target_name: str) -> Iterator[Finding]:
        """Run the read-only checks and then, if there is a `confirm` callback, a real rollback."""
        self.connection = run_connection_check(self.connection, by=self.by)
        self._require_allowed()  # the check may have revealed that this project is also used in production
        yield from (Finding(finding["level"], finding["message"], "connection") for finding in self.connection.findings)
        if not self.connection.check_ok:
            raise CheckFailedError("The connection check failed.")

        checks = ProjectChecks(self.provider, load_config(self.connection))
        yield from checks.check_discovery()
        trip = select_round_trip(self.provider, checks.access, target_name)
        yield Finding("ok", f"{trip.back.label} is live, and {trip.away.label} is the target.", "target")
        yield checks.check_observation(trip.away)
        yield from checks.check_plan(trip.away)
        if self.confirm is None:
            return

        if trip.is_auto_promotion_off:
            raise CheckFailedError("Auto-promotion is off, and rolling forward would turn it on. Nothing was changed.")
        checks.require_available(trip.away.call)
        checks.require_available(trip.back.call)
        is_confirmed = self.confirm(trip)
        if not is_confirmed:
            raise CheckFailedError("The rollback was not confirmed. Nothing was changed.")
        if select_round_trip(self.provider, checks.access, target_name) != trip:
            raise CheckFailedError("The project changed during the checks. Nothing was sent. Run them again.")
        try:
            yield from self._switch(checks, trip.away)
            yield from self._switch(checks, trip.back)
        except (CheckFailedError, ProviderError) as error:
            advice = f"Check the project at {self.provider.name}: {trip.back.label} was live before."
            raise CheckFailedError(f"{error} {advice}") from error

    def _switch(self, checks: ProjectChecks, switch: Switch) -> Iterator[Finding]:
        """Record the request in the audit log, and then send and verify it."""
        self._require_allowed()
        attempt_id = uuid4()
        self._record(
            events.TEST_SWITCH_REQUESTED, version=switch.label, action=switch.call.action, attempt=str(attempt_id)
        )
        attempt = AttemptContext(
            idempotency_key=str(attempt_id),
            attempt_id=str(attempt_id),
            marker=f"rp-{attempt_id.hex[:12]}",
            reason="Rollback Portal contract check",
            permit=lambda: not self._get_denial_reason(),
        )
        yield from checks.check_switch(switch.call, attempt)

    def _get_denial_reason(self) -> str:
        return guards.get_change_refusal(self.connection) if self.confirm else guards.get_read_refusal(self.connection)

    def _require_allowed(self) -> None:
        if denial_reason := self._get_denial_reason():
            raise CheckFailedError(denial_reason)

    @transaction.atomic
    def _record(self, event_kind: EventKind, **details: Any) -> None:
        record_event(event_kind, self.connection, by=self.by, name=self.connection.name, **details)
