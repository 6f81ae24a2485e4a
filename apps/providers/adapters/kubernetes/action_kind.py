"""How one kind of action is carried out in a cluster: the verbs of the promise, for that kind alone."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, Sending, Settled, Verification


def nothing_to_put_back(call: Call, baseline: Observation) -> Call | None:
    """Return None: the portal does not take it back."""
    return None


def nothing_to_settle(access: Access, call: Call) -> Settled:
    """Return nothing: the call says everything by itself."""
    return Settled()


@dataclass(frozen=True)
class Way:
    """The verbs of one kind of action.

    `observe` says what is asked of the cluster, `verify` whether its controllers have made it true.
    """

    observe: Callable[[Access, Call, Sending | None], Observation]
    apply: Callable[[Access, Call, Sending], Outcome]
    verify: Callable[[Access, Call, Sending], Verification]
    stays: Sequence[str] = ()
    inverse: Callable[[Call, Observation], Call | None] = nothing_to_put_back
    settle: Callable[[Access, Call], Settled] = nothing_to_settle
