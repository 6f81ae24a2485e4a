"""Optional capability: the connection's settings map arbitrary JSON to alerts, and the mapping can be previewed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.alerts import Alert


@dataclass(frozen=True)
class MappingResult:
    """The alerts in a payload. Each error explains a rejected alert, and each warning a field that was not read."""

    alerts: Sequence[Alert] = ()
    errors: Sequence[str] = ()
    warnings: Sequence[str] = ()


@runtime_checkable
class SupportsFieldMapping(Protocol):
    """Optional capability, detected with `isinstance`. `payload` is what the webhook scheme's `read` returns."""

    def map_payload(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> MappingResult:
        """Return the alerts that a delivery would produce with these settings. Has no side effects."""

    def list_fields(self, payload: Mapping[str, object]) -> Sequence[tuple[str, str]]:
        """Return the path and value of the payload's fields, to help with writing a mapping."""
