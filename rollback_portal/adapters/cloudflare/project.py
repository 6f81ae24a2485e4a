"""What a read of a Worker or a Pages project keeps for planning."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from rollback_portal.adapters.cloudflare.bindings import Bindings
from rollback_portal.sdk.shared.hosting import HostState


@dataclass(frozen=True)
class Project:
    """Details by release reference. `secret_changes` applies to Workers, and the other fields to Pages."""

    secret_changes: frozenset[str] = frozenset()  # the versions that were created by changing a secret
    variables: Mapping[str, Bindings] = field(default_factory=dict, repr=False)
    is_building: bool = False


ProjectState = HostState[Project]
