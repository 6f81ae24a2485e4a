"""The contract checks of one project. Each yields findings, or raises CheckFailedError or ProviderError."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, replace

from apps.rollbacks.contract_checks.round_trips import CheckFailedError, Switch
from apps.rollbacks.engine.verifier import POLL_SECONDS
from apps.rollbacks.planning.next_actions import describe_consequences, serialize_consequences
from apps.rollbacks.planning.time_limits import get_timeout_seconds
from rollback_portal.sdk.capabilities.discovery import SupportsDiscovery
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    Availability,
    ConnectionConfig,
    Finding,
    ObservedState,
    OutcomeKind,
    Provider,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.sdk.shared.hosting import HostingProvider
from rollback_portal.sdk.shared.hosting.actions import ROLLBACK

UNKNOWN_REFERENCE = "rollback-portal-unknown-release"


@dataclass(frozen=True)
class ProjectChecks:
    """The checks that run against the project of one connection."""

    provider: Provider
    access: ConnectionConfig

    def check_discovery(self) -> Iterator[Finding]:
        """List the projects. A failure is only a warning, because credentials can be limited to one project."""
        if not isinstance(self.provider, SupportsDiscovery):
            return
        # Drop the settings that select one project, as when a user first connects the provider.
        settings = {
            name: value for name, value in self.access.settings.items() if name in self.provider.discovery_settings
        }
        try:
            projects = self.provider.discover_resources(replace(self.access, settings=settings))
        except ProviderError as error:
            yield Finding("warning", f"The projects could not be listed. {error}", "discovery")
        else:
            yield Finding("ok" if projects else "warning", f"Projects found: {len(projects)}.", "discovery")

    def check_observation(self, target: Switch) -> Finding:
        """Check that two observations of the inactive target agree. Otherwise every rollback would report drift."""
        first = self.provider.observe(self.access, target.call)
        second = self.provider.observe(self.access, target.call)
        for observation in (first, second):
            if observation.state is not ObservedState.OTHER:
                raise CheckFailedError(f"{target.label} was not observed as inactive. {observation.summary}")
        if first.identity != second.identity:
            raise CheckFailedError("Two consecutive observations differ. Is something else changing the project?")
        return Finding("ok", "Two consecutive observations agree.", "observation")

    def check_plan(self, target: Switch) -> Iterator[Finding]:
        """Yield what approvers would see, and check that an unknown release is rejected."""
        resolved = self.provider.resolve_parameters(self.access, target.call)
        if resolved.refusals:
            raise CheckFailedError(" ".join(resolved.refusals))
        for level, message in resolved.notes:
            yield Finding(level, message, "plan")
        for note in describe_consequences(serialize_consequences(resolved.next_actions)):
            yield Finding("warning" if note.is_warning else "ok", note.text, "plan")
        for message in (*resolved.losses, *resolved.risks, *resolved.mismatches):
            yield Finding("warning", message, "plan")

        if not isinstance(self.provider, HostingProvider):  # other adapters leave an unknown target to the provider
            return
        unknown_call = ActionCall(ROLLBACK.name, {"deployment": UNKNOWN_REFERENCE})
        unknown_resolved = self.provider.resolve_parameters(self.access, unknown_call)
        if not unknown_resolved.refusals:
            raise CheckFailedError("A rollback to an unknown release was not rejected.")
        yield Finding("ok", "A rollback to an unknown release is rejected.", "plan")

    def require_available(self, call: ActionCall) -> None:
        """Fail if the provider reports that the account's plan or permissions rule out the call."""
        availability = self.provider.check_availability(self.access, call)
        if availability.status is Availability.UNAVAILABLE:
            raise CheckFailedError(f"{availability.reason} Nothing was changed.")

    def check_switch(self, call: ActionCall, attempt: AttemptContext) -> Iterator[Finding]:
        """Apply the action and follow its rollout. A lost response is resolved by reading, never by resending."""
        resolved = self.provider.resolve_parameters(self.access, call)
        if resolved.refusals:
            raise CheckFailedError(" ".join(resolved.refusals))
        call = replace(call, parameters={**call.parameters, **resolved.parameters})
        attempt = replace(
            attempt,
            deadline_seconds=self.provider.call_seconds(self.access, call) or attempt.deadline_seconds,
            baseline_readings=self.provider.observe(self.access, call).readings,
        )

        outcome = self.provider.apply(self.access, call, attempt)
        if outcome.kind is OutcomeKind.RETRY_LATER and outcome.partial and outcome.status in range(200, 300):
            # The provider accepted the first of two requests, as when a promotion starts a Vercel rolling release.
            time.sleep(outcome.retry_after_seconds or 0)
            outcome = self.provider.apply(self.access, call, attempt)
        # AMBIGUOUS means that the request may have taken effect, which the verification below settles.
        if outcome.kind not in (OutcomeKind.SUCCEEDED, OutcomeKind.AMBIGUOUS):
            raise CheckFailedError(outcome.message)
        yield Finding("ok" if outcome.kind is OutcomeKind.SUCCEEDED else "warning", outcome.message, call.action)
        attempt = replace(attempt, accepted_evidence=outcome.evidence)
        verification_message = self._wait_until_verified(call, attempt, resolved.extra_timeout_seconds)
        yield Finding("ok", verification_message, "verification")

    def _wait_until_verified(self, call: ActionCall, attempt: AttemptContext, rollout_seconds: float) -> str:
        deadline = time.monotonic() + get_timeout_seconds(self.provider.action(call.action), rollout_seconds)
        while True:
            verification = self.provider.verify(self.access, call, attempt)
            if verification.status is VerificationStatus.SATISFIED:
                return verification.message
            if verification.status is VerificationStatus.VIOLATED:
                raise CheckFailedError(verification.message)
            if time.monotonic() >= deadline:
                raise CheckFailedError(f"Verification timed out. {verification.message}")
            time.sleep(max(POLL_SECONDS, self.provider.get_rollout_poll_seconds()))
