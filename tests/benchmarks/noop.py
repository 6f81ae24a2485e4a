"""A no-op provider for benchmarks, so that only the engine's overhead is measured."""

from __future__ import annotations

import time

from apps.providers import registry
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    Risk,
    Verification,
    VerificationStatus,
)


def _build_action(name: str, title: str) -> Action:
    return Action(
        name,
        title,
        (Parameter("what", "What"),),
        Risk.SAFE,
        IdempotencyClass.ABSOLUTE,
        undo="Nothing needs to be undone.",
        usual_seconds=1,
        gives_up_seconds=60,
    )


class Noop(Provider):
    """Succeeds immediately; the `second` action simulates one second of network latency."""

    slug = "noop"
    name = "Nothing"
    roles = ("hosting",)
    default_base_url = "https://nothing.example"
    actions = (_build_action("nothing", "Do nothing"), _build_action("second", "Do nothing for a second"))

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Everything is allowed."""
        return [Finding("ok", "Nothing can be done here, and it may be.")]

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Always report the change as not applied."""
        return Observation(ObservedState.OTHER, "It has not been done.", {"done": False})

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Ask for the permission, as every provider does, and succeed."""
        if not attempt.permit():
            return Outcome(OutcomeKind.NOT_SENT, "It was not permitted any more.", retryable=True)
        if call.action == "second":
            time.sleep(1)  # simulated provider latency
        return Outcome(OutcomeKind.SUCCEEDED, "Done.", status=200)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Always report success."""
        return Verification(VerificationStatus.SATISFIED, "It is done.")


def register() -> None:
    """Register the provider in this process."""
    registry.BUILT_IN_PROVIDERS[Noop.slug] = __name__
