"""What the adapters of status pages share: what a call may not say, what undoes it, and reading before a change."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, TypeVar

from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Call, Observation, Provider, ProviderError
from rollback_portal.sdk.http_client import NotSent
from rollback_portal.sdk.outcomes import quoted

LONGEST = {"name": 255, "body": 25_000}  # characters
Found = TypeVar("Found")


class StatusPageProvider(Provider):
    """A provider with the actions `create`, `update`, `resolve` and `component_status`."""

    component_states: Collection[str] = ()

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse what a status page would not take, besides what every provider checks."""
        return super().problems(call) or _misworded(call.parameters, self.component_states)

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that gives the component its former status again."""
        before = baseline.identity.get("status")
        known = before in self.component_states
        if call.action != "component_status" or not known or before == call.parameters["status"]:
            return None
        return Call("component_status", {**call.parameters, "status": before})

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return ("What the status page told its subscribers has been told.",)


def beforehand(read: Callable[[], Found]) -> Found:
    """Return what a change has to know before it is made. Raises NotSent where that cannot be read just now.

    What the page definitively denies stays Denied: the change is then refused and not tried again.
    """
    try:
        return read()
    except (Denied, NotSent):
        raise
    except ProviderError as error:
        raise NotSent(f"{error} Nothing was changed.") from None


def _misworded(parameters: Mapping[str, Any], states: Collection[str]) -> Sequence[str]:
    """Return which texts are too long, and which components are no map of states."""
    found = []
    for name, longest in LONGEST.items():
        if len(parameters.get(name) or "") > longest:
            found.append(f"“{name}” is longer than {longest} characters.")
    components = parameters.get("components")
    if components is not None and not isinstance(components, dict):
        return [*found, "“components” must map names to states."]
    for name, state in (components or {}).items():
        if state not in states:
            found.append(f"“{quoted(name)}” cannot be “{quoted(state)}”, only one of: {', '.join(states)}.")
    return found
