"""Arms and clears a fault in the simulated Vercel account of one demo organisation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode, urlsplit

from django.conf import settings

from apps.core.exceptions import ApplicationError
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.server.process import SimulatorProcessError

PROVIDER = "vercel"
MAX_HITS = 1_000_000  # in effect, until the fault is cleared


@dataclass(frozen=True)
class FaultOption:
    """A fault that can be armed. `rule` has the fields of a simulator fault rule."""

    label: str
    rule: Mapping[str, Any]


FAULT_OPTIONS = {
    "server_error": FaultOption("Vercel returns 500", {"kind": "status", "status": 500}),
    "unauthorised": FaultOption("Vercel rejects the token with 401", {"kind": "status", "status": 401}),
    "rate_limit": FaultOption("Vercel returns 429", {"kind": "status", "status": 429, "retry_after": "5"}),
    "timeout": FaultOption("Vercel times out", {"kind": "hang_before", "seconds": 300}),
}


@dataclass(frozen=True)
class ArmedFault:
    """The armed fault and the number of requests that it has failed."""

    key: str
    label: str
    hits: int


def get_simulators() -> Simulators:
    """Return a client for the simulators that run at PORTAL_SIMULATORS_URL."""
    return Simulators(urlsplit(settings.SIMULATORS_URL).port or 80)


@contextmanager
def translate_simulator_errors() -> Iterator[None]:
    try:
        yield
    except SimulatorProcessError as error:
        raise ApplicationError("The provider simulators are not responding. Restart the demo.") from error


class FaultControls:
    """The fault of one organisation. Every method raises SimulatorProcessError if the simulators are unreachable."""

    def __init__(self, organisation_slug: str) -> None:
        self.simulators = get_simulators()
        token = self.simulators.account(PROVIDER)["organisations"][organisation_slug]["credentials"]["token"]
        self.mark = rf"\b{token}\b"  # matches only this organisation's requests
        self.path = f"faults?{urlencode({'mark': self.mark})}"

    def get_armed(self) -> ArmedFault | None:
        """Return the demo fault that is currently injected into the simulator, with its hit count, or None."""
        injected_rules = self.simulators.control(self.path)
        for rule in injected_rules:
            for key, option in FAULT_OPTIONS.items():
                if all(rule.get(name) == value for name, value in option.rule.items()):
                    return ArmedFault(key, option.label, rule["hits"])
        return None

    def arm(self, key: str) -> None:
        """Replace the armed fault. It fails only writes, so that a rollback can still be planned."""
        self.clear()
        self.simulators.inject_fault(slug=PROVIDER, mark=self.mark, times=MAX_HITS, **FAULT_OPTIONS[key].rule)

    def clear(self) -> None:
        """Remove the armed fault, if any."""
        self.simulators.control(self.path, method="DELETE")
