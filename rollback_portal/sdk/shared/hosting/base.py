"""The provider contract and the hosting capability, for hosts that implement each action with a handler."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.sdk.capabilities.hosting import LiveRelease, ProductionPin
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    Provider,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.hosting.state import RESTORE_POINT_KEY


class BaseHostingProvider(Provider):
    """Dispatches each call to its action's handler.

    Most hosts extend `HostingProvider`, which reads the whole state before every change and supplies the handlers.
    Extend this class only if the host validates a switch itself, so that no read has to precede it.
    """

    roles: tuple[str, ...] = ("hosting",)
    drains_on_switch = False  # a verified switch leaves nothing for `drain_release` to do, so plans omit that step
    builds_while_pinned = False  # new releases are still built and listed after a rollback, so a run can promote one

    @abstractmethod
    def get_handler(self, action: str) -> ActionHandler:
        """Return the handler of a declared action."""

    @abstractmethod
    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the results of `live` and `pinned`. Raises ProviderError."""

    def live(self, access: ConnectionConfig) -> LiveRelease:
        """Return what serves, and what is being rolled out."""
        live, _ = self.live_and_pinned(access)
        return live

    def pinned(self, access: ConnectionConfig) -> ProductionPin | None:
        """Return the pin, if one keeps a newer release from going live."""
        _, pin = self.live_and_pinned(access)
        return pin

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Also accept an undo's restore point. It is not declared, because playbooks may not set it."""
        parameters = {name: value for name, value in call.parameters.items() if name != RESTORE_POINT_KEY}
        return super().validate_action(replace(call, parameters=parameters))

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        resolve = self.get_handler(call.action).resolve_parameters
        return resolve(access, call) if resolve else ResolvedParameters()

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        return self.get_handler(call.action).observe(access, call, attempt)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return self.get_handler(call.action).apply(access, call, attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Run the action's own verification if it has one and the host is readable. Otherwise use the observation."""
        observation = self.observe(access, call, attempt)
        verify = self.get_handler(call.action).verify
        has_read_error = observation.cause is not None
        if verify is None or has_read_error:
            return verify_from_observation(observation)
        return verify(access, call, attempt, observation)

    def inverse_of(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        inverse_of = self.get_handler(call.action).inverse_of
        return inverse_of(call, baseline) if inverse_of else None

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        list_effects = self.get_handler(call.action).list_lasting_effects
        return list_effects(call) if list_effects else ()


def verify_from_observation(observation: Observation) -> Verification:
    """Return a verification that is satisfied once the desired state is observed."""
    summary = observation.summary
    if observation.state is ObservedState.DESIRED:
        return Verification(VerificationStatus.SATISFIED, summary, readings=(("done", summary),))
    return Verification(VerificationStatus.NOT_YET, summary, readings=(("running", summary),), cause=observation.cause)
