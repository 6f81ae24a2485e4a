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
