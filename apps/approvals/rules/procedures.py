"""The playbooks that a rule can be about, as values. The playbooks app registers them in its `apps.py`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from apps.approvals.rules.evaluation import Own


@dataclass(frozen=True)
class Procedure:
    """Something that can be proposed: what it says itself at each severity, and what it does at worst."""

    slug: str
    name: str
    own: Callable[[str], Own]
    impacts: Callable[[], frozenset[str]]


Known = Callable[[Any], list[Procedure]]
_known: list[Known] = []


def procedures_come_from(known: Known) -> None:
    """Register who knows the procedures of an organisation, given by its key. Called once, from an app's ready()."""
    _known[:] = [known]


def procedures_of(organisation_id: Any) -> list[Procedure]:
    """Return the procedures that can be proposed in an organisation, by name."""
    return [procedure for known in _known for procedure in known(organisation_id)]
