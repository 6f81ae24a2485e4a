"""The simulators' description of themselves and of the demo teams' accounts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypedDict


class SimulatorAccount(TypedDict):
    """A team's account. `objects` holds its vendor-specific resources."""

    settings: dict[str, str]
    credentials: dict[str, str]
    objects: dict[str, Any]


class SimulatorDescription(TypedDict):
    base_url: str
    organisations: dict[str, SimulatorAccount]


SimulatorInfo = Mapping[str, SimulatorDescription]  # by provider slug


def get_account_url(provider: str, simulator_url: str, account: str) -> str:
    """Return the base URL for an additional account. For some providers, the URL alone identifies what is changed."""
    return f"{simulator_url}.{account}" if provider in ("http", "upstash") else simulator_url
