"""The contract checks of one hosting project. Each yields findings, or raises CheckFailedError or ProviderError."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from apps.rollbacks.engine.verifier import POLL_SECONDS
from apps.rollbacks.planning.next_actions import describe_consequences, serialize_consequences
from apps.rollbacks.planning.time_limits import get_timeout_seconds
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    ObservedState,
    OutcomeKind,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.sdk.shared.hosting import HostingProvider
from rollback_portal.sdk.shared.hosting.actions import ROLLBACK

UNKNOWN_REFERENCE = "rollback-portal-unknown-release"


class CheckFailedError(Exception):
    """The adapter or the project does not behave as the contract requires."""


@dataclass(frozen=True)
class Releases:
    """The live release and the rollback target."""

    live: HostedDeployment
    target: HostedDeployment
    is_auto_promotion_off: bool


def get_label(release: HostedDeployment) -> str:
    return release.version or release.reference


@dataclass(frozen=True)
class ProjectChecks:
    """The checks that run against the project of one connection."""

    provider: HostingProvider[Any]
    access: ConnectionConfig

    def check_discovery(self) -> Finding:
        """List the projects. A failure is only a warning, because credentials can be limited to one project."""
        # Drop the settings that select one project, as when a user first connects the provider.
        settings = {
            name: value for name, value in self.access.settings.items() if name in self.provider.discovery_settings
        }
        try:
            projects = self.provider.discover_resources(replace(self.access, settings=settings))
        except ProviderError as error:
            return Finding("warning", f"The projects could not be listed. {error}", "discovery")
        return Finding("ok" if projects else "warning", f"Projects found: {len(projects)}.", "discovery")

    def select_releases(self, target_name: str) -> Releases:
        """Return the live release, and the named target or else the latest usable release before the live one."""
        status, pin = self.provider.live_and_pinned(self.access)  # a pin keeps production on one release
        releases = list(status.deployments)
        releases_by_reference = {release.reference: release for release in releases}
        if len(releases_by_reference) < len(releases):
            raise CheckFailedError("The adapter lists two releases with the same reference.")
        live = releases_by_reference.get(status.reference)
        if live is None or status.moving_to:  # `moving_to` is set during a rollout
            raise CheckFailedError("No single listed release serves all traffic. Finish any rollout or traffic split.")

        if target_name:
            candidates = [release for release in releases if target_name in (*release.references, release.version)]
        else:
            older = releases[releases.index(live) + 1 :]  # the provider lists the newest first
            # `is_candidate` is None if the provider does not say whether it can roll back to the release.
            candidates = [release for release in older if release.ready and release.is_candidate is not False]
        target = next((release for release in candidates if release != live), None)
        if target is None:
            raise CheckFailedError("No rollback target was found. Deploy twice, or name another release as the target.")
        is_promoted_manually = status.by_hand
        return Releases(live, target, is_auto_promotion_off=bool(pin or is_promoted_manually))

    def check_observation(self, target: HostedDeployment) -> Finding:
        """Check that two observations of the inactive target agree. Otherwise every rollback would report drift."""
        call = ActionCall(ROLLBACK.name, {"deployment": target.reference})
        first = self.provider.observe(self.access, call)
        second = self.provider.observe(self.access, call)
        for observation in (first, second):
            if observation.state is not ObservedState.OTHER:  # OTHER means that another release is live
                raise CheckFailedError(f"{get_label(target)} was not observed as inactive. {observation.summary}")
        if first.identity != second.identity:
            raise CheckFailedError("Two consecutive observations differ. Is something else changing the project?")
        return Finding("ok", "Two consecutive observations agree.", "observation")

    def check_plan(self, target: HostedDeployment) -> Iterator[Finding]:
        """Yield what approvers would see, and check that an unknown release is rejected."""
        call = ActionCall(ROLLBACK.name, {"deployment": target.reference})
        resolved = self.provider.resolve_parameters(self.access, call)
        if resolved.refusals:
            raise CheckFailedError(" ".join(resolved.refusals))
        for level, message in resolved.notes:
            yield Finding(level, message, "plan")
        for note in describe_consequences(serialize_consequences(resolved.next_actions)):
            yield Finding("warning" if note.is_warning else "ok", note.text, "plan")
        for message in (*resolved.losses, *resolved.risks):
            yield Finding("warning", message, "plan")

        unknown_call = ActionCall(ROLLBACK.name, {"deployment": UNKNOWN_REFERENCE})
        unknown_resolved = self.provider.resolve_parameters(self.access, unknown_call)
        if not unknown_resolved.refusals:
            raise CheckFailedError("A rollback to an unknown release was not rejected.")
        yield Finding("ok", "A rollback to an unknown release is rejected.", "plan")

    def check_switch(self, action: str, release: HostedDeployment, attempt: AttemptContext) -> Iterator[Finding]:
        """Apply the action once and follow its rollout. A lost response is resolved by reading, never by resending."""
        call = ActionCall(action, {"deployment": release.reference})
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
        # AMBIGUOUS means that the request may have taken effect, which the verification below settles.
        if outcome.kind not in (OutcomeKind.SUCCEEDED, OutcomeKind.AMBIGUOUS):
            raise CheckFailedError(outcome.message)
        yield Finding("ok" if outcome.kind is OutcomeKind.SUCCEEDED else "warning", outcome.message, action)
        verification_message = self._wait_until_verified(call, attempt, resolved.extra_timeout_seconds)
        yield Finding("ok", verification_message, action)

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
