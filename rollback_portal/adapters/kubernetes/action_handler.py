"""The handler type that implements the adapter contract for one Kubernetes action."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    Outcome,
    ResolvedParameters,
    Verification,
)


def no_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Default for actions that the portal cannot undo."""
    return None


def no_resolution(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Default for actions whose parameters need no resolving."""
    return ResolvedParameters()


@dataclass(frozen=True)
class KubernetesActionHandler:
    """The functions that implement one action.

    `observe` reads the requested state (spec); `verify` checks that the controllers have reconciled it.
    """

    observe: Callable[[ConnectionConfig, ActionCall, AttemptContext | None], Observation]
    apply: Callable[[ConnectionConfig, ActionCall, AttemptContext], Outcome]
    verify: Callable[[ConnectionConfig, ActionCall, AttemptContext], Verification]
    lasting_effects: Sequence[str] = ()
    inverse: Callable[[ActionCall, Observation], ActionCall | None] = no_inverse
    resolve_parameters: Callable[[ConnectionConfig, ActionCall], ResolvedParameters] = no_resolution
