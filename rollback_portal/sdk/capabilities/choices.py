"""Optional capability to list the values of a parameter, so that users select one instead of typing its ID."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.declarations import ResourceKind

MAX_CHOICES = 100


@dataclass(frozen=True)
class Choice:
    """A value for a parameter. `label` defaults to the value, and `is_on` is a flag's state, if known."""

    value: str
    label: str = ""
    detail: str = ""
    timestamp: datetime | None = None
    is_on: bool | None = None


@runtime_checkable
class SupportsChoices(Protocol):
    """Optional read-only capability to list resources. Test for it with `isinstance`."""

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List resources of this kind, most relevant first, or none for an unsupported kind. Raises ProviderError."""
