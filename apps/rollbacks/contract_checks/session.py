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
from apps.rollbacks.contract_checks.checks import CheckFailedError, ProjectChecks, Releases, get_label
from apps.timeline.audit_log import record_event
from apps.timeline.event_kinds import EventKind
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import AttemptContext, Finding, ProviderError
from rollback_portal.sdk.shared.hosting import HostingProvider
from rollback_portal.sdk.shared.hosting.actions import PROMOTE, ROLLBACK

Confirm = Callable[[Releases], bool]


class ContractSession:
    """One run of the checks. With `confirm`, it also rolls back and forward if that callback returns True.

    Raises ForbiddenError or ApplicationError, before any request, if the checks are not allowed.
    """

    def __init__(self, connection: Connection, *, by: Person, confirm: Confirm | None = None) -> None:
        """Prepare to test that a hosting provider's real API behaves as its adapter expects (contract checks)."""
        includes_real_rollback = confirm is not None  # `confirm` prompts the user before that rollback
        if includes_real_rollback:
            permissions.may_connect(by).raise_if_denied()
        else:
            permissions.may_check(by, connection).raise_if_denied()
        provider = require_provider(connection.provider)
        if not isinstance(provider, HostingProvider):
            raise ApplicationError(f"There are no contract checks for {provider.name}. Run a drill instead.")
        self.connection = connection
        self.by = by
        self.confirm = confirm
        self.provider = provider
        if denial_reason := self._get_denial_reason():
            raise ApplicationError(f"{denial_reason} Nothing was changed.")

    def run(self, target_name: str, report: Callable[[Finding], None]) -> bool:
        """Report each finding as it is made, stop at the first failure, and return True if all checks passed."""
        result = "interrupted"
        try:
            for finding in self._run_checks(target_name):
                report(finding)
            result = "passed"
        except (CheckFailedError, ProviderError) as error:
            result = "failed"
            report(Finding("error", str(error)))
        finally:
            self._record(events.CONTRACT_CHECKED, mode="rollback" if self.confirm else "read-only", result=result)
        return result == "passed"

    def _run_checks(self, target_name: str) -> Iterator[Finding]:
        """Run the read-only checks and then, if there is a `confirm` callback, a real rollback."""
        self.connection = run_connection_check(self.connection, by=self.by)
        self._require_allowed()  # the check may have revealed that this project is also used in production
        yield from (Finding(finding["level"], finding["message"]) for finding in self.connection.findings)
        if not self.connection.check_ok:
            raise CheckFailedError("The connection check failed.")

        checks = ProjectChecks(self.provider, load_config(self.connection))
        yield checks.check_discovery()
        releases = checks.select_releases(target_name)
        yield Finding("ok", f"{get_label(releases.live)} is live, and {get_label(releases.target)} is the target.")
        yield checks.check_observation(releases.target)
        yield from checks.check_plan(releases.target)
        if self.confirm is not None:
            yield from self._roll_back_and_forward(checks, releases, self.confirm)

    def _roll_back_and_forward(self, checks: ProjectChecks, releases: Releases, confirm: Confirm) -> Iterator[Finding]:
        """Once the user confirms, switch to the target and then back to the release that was live."""
        if releases.is_auto_promotion_off:
            raise CheckFailedError("Auto-promotion is off, and rolling forward would turn it on. Nothing was changed.")
        is_confirmed = confirm(releases)
        if not is_confirmed:
            raise CheckFailedError("The rollback was not confirmed. Nothing was changed.")
        current_releases = checks.select_releases(releases.target.reference)
        if current_releases.live.reference != releases.live.reference:
            raise CheckFailedError("The live release changed during the checks. Nothing was changed.")

        try:
            yield from self._switch(checks, ROLLBACK.name, releases.target)
            yield from self._switch(checks, PROMOTE.name, releases.live)
        except (CheckFailedError, ProviderError) as error:
            advice = f"Check the project at {self.provider.name}: {get_label(releases.live)} was live before."
            raise CheckFailedError(f"{error} {advice}") from error

    def _switch(self, checks: ProjectChecks, action: str, release: HostedDeployment) -> Iterator[Finding]:
        """Make `release` live with a rollback or promote action, after recording the request in the audit log."""
        self._require_allowed()
        attempt_id = uuid4()
        self._record(events.TEST_SWITCH_REQUESTED, version=get_label(release), action=action, attempt=str(attempt_id))
        attempt = AttemptContext(
            idempotency_key=str(attempt_id),
            attempt_id=str(attempt_id),
            marker=f"rp-{attempt_id.hex[:12]}",
            reason="Rollback Portal contract check",
            permit=lambda: not self._get_denial_reason(),
        )
        yield from checks.check_switch(action, release, attempt)

    def _get_denial_reason(self) -> str:
        return guards.get_change_refusal(self.connection) if self.confirm else guards.get_read_refusal(self.connection)

    def _require_allowed(self) -> None:
        if denial_reason := self._get_denial_reason():
            raise CheckFailedError(denial_reason)

    @transaction.atomic
    def _record(self, event_kind: EventKind, **details: Any) -> None:
        record_event(event_kind, self.connection, by=self.by, name=self.connection.name, **details)
