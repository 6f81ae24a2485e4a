"""Intentional incompatibilities with released versions, each with its reason."""

import re
from collections.abc import Iterable

from tests.conventions.sources import ROOT

REPLACEMENT_ROW_RE = re.compile(r"^\| [^|`]+ \| `([^`]+)` \|", re.MULTILINE)

ACCEPTED_CHANGES: dict[str, str] = {  # the change as a test reports it: the reason
    "/deployments/<>/rollbacks/ detection:create_failure_rollback was removed": "no page posted to it",
    "event_handlers: announce failed verifications was removed": "the response loop finds them from stored state",
    "event_handlers: announce stuck rollouts was removed": "the response loop finds them from stored state",
    "event_handlers: apply update deadlines was removed": "chat steps no longer set the update deadline",
}


def list_replaced_names() -> list[str]:
    """Return the removed names for which the upgrade notes give a replacement."""
    return REPLACEMENT_ROW_RE.findall((ROOT / "CHANGELOG.md").read_text())


def list_unaccepted(changes: Iterable[str]) -> list[str]:
    """Return the breaking changes that have no documented reason."""
    return [change for change in changes if not ACCEPTED_CHANGES.get(change)]
