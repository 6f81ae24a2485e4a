"""The functions that implement one action, and error handling for reads that precede a write."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    Outcome,
    ProviderError,
    ResolvedParameters,
    Verification,
)
from rollback_portal.sdk.http_client import NotSentError

ObserveFunction = Callable[[ConnectionConfig, ActionCall, AttemptContext | None], Observation]
ApplyFunction = Callable[[ConnectionConfig, ActionCall, AttemptContext], Outcome]
VerifyFunction = Callable[[ConnectionConfig, ActionCall, AttemptContext, Observation], Verification]
T = TypeVar("T")


class PrerequisiteReadError(Exception):
    """A read that must precede the write failed temporarily. The write was not sent."""


@dataclass(frozen=True)
class ActionHandler:
    """The functions that observe, apply and optionally verify one action.

    `verify` is needed only if the observation alone cannot confirm the effect. `BaseHostingProvider` also calls the
    other functions, from the `Provider` methods of the same names.
    """

    observe: ObserveFunction
    apply: ApplyFunction
    verify: VerifyFunction | None = None
    resolve_parameters: Callable[[ConnectionConfig, ActionCall], ResolvedParameters] | None = None
    inverse_of: Callable[[ActionCall, Observation], ActionCall | None] | None = None
    list_lasting_effects: Callable[[ActionCall], Sequence[str]] | None = None


def read_prerequisite(read: Callable[[], T]) -> T:
    """Call `read` before a write, converting transient errors to PrerequisiteReadError.

    AccessDeniedError and NotSentError propagate unchanged.
    """
    try:
        return read()
    except NotSentError, AccessDeniedError:
        raise
    except ProviderError as error:
        raise PrerequisiteReadError(f"{error} Nothing was sent.") from error
