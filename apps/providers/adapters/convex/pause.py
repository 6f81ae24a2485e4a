"""Pause a deployment, and let it go on: the hard stop while data is repaired. Nothing is deleted.

Source: Convex' deployment API. Whether it is paused is told by the system function that its dashboard asks.
"""

from __future__ import annotations

from apps.providers.adapters.convex import client
from apps.providers.adapters.convex.client import API
from rollback_portal.sdk.contract import Access, Observation, Outcome, OutcomeKind, ProviderError, Seen, Sending
from rollback_portal.sdk.outcomes import dig, outcome_of, quoted

RUNNING, PAUSED = "running", "paused"


def state(access: Access) -> str:
    """Return whether functions can run: running, paused, disabled or suspended. Raises ProviderError."""
    told = client.system(access, "_system/frontend/deploymentState:deploymentState")
    found = dig(told, "state") if isinstance(told, dict) else told  # older ones tell the word alone
    if not isinstance(found, str):
        raise ProviderError("Convex does not tell whether the deployment is paused.")
    return found


def observed(access: Access, wanted: str) -> Observation:
    """Say whether the deployment is running or paused, as wanted. Raises ProviderError."""
    now = state(access)
    seen = Seen.DESIRED if now == wanted else Seen.OTHER
    return Observation(seen, f"The deployment is {quoted(now)}.", {"state": now}, {"state": now})


def switch(access: Access, sending: Sending, wanted: str) -> Outcome:
    """Pause the deployment or let it go on. Raises NotSent or Lost."""
    path, doing = ("pause_deployment", "pause") if wanted == PAUSED else ("unpause_deployment", "unpause")
    answer = API.change(access, sending, "POST", f"/api/v1/{path}", base_url=client.home(access))
    if not answer.ok:
        return outcome_of(answer, f"{doing} the deployment", API.said(access, answer))
    text = "Convex took it: no function runs." if wanted == PAUSED else "Convex took it: functions run again."
    return Outcome(OutcomeKind.SUCCEEDED, text, status=answer.status)
