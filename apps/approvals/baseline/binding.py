"""Binds a pending change to the configuration that gives it its meaning."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from apps.accounts.baseline_entries import HOLDER_KINDS, EntryKind, Selector
from apps.approvals.baseline.entries import Entry, load_entries
from apps.approvals.requests.lifecycle import hash_content
from apps.approvals.requests.votes import StaleRequestError

# These take effect at once, also for permissions that the baseline does not govern, so they must not change at all.
ACCESS_KINDS = frozenset({EntryKind.ROLE, *HOLDER_KINDS})


@dataclass(frozen=True)
class Binding:
    """What an approval covers besides the change itself.

    `changes` are unreviewed changes that it also approves. `access_hash` covers the roles in `access_selectors`.
    """

    changes: Sequence[Entry] = ()
    access_selectors: Sequence[Selector] = ()
    access_hash: str = ""

    @classmethod
    def capture(cls, organisation_id: UUID, selectors: Sequence[Selector]) -> Binding:
        """Bind to the selected entries as they are now."""
        if not selectors:
            return cls()
        entries = load_entries(organisation_id, selectors)
        access_selectors = [selector for selector in selectors if selector.kind in ACCESS_KINDS]
        return cls([entry for entry in entries if entry.is_changed], access_selectors, _hash_access(entries))

    def require_unchanged(self, organisation_id: UUID) -> None:
        """Raise StaleRequestError if a role or its holders have changed. The caller holds the organisation's lock."""
        if _hash_access(load_entries(organisation_id, self.access_selectors)) != self.access_hash:
            raise StaleRequestError(
                "A role in this request, or who has it, has changed since the request was made. Nothing was changed. "
                "Reject it, and ask the requester to submit the change again."
            )

    def as_json(self) -> dict[str, object]:
        selectors = [[kind, subject_id and str(subject_id), part] for kind, subject_id, part in self.access_selectors]
        changes = [change.as_json() for change in self.changes]
        return {"changes": changes, "access_selectors": selectors, "access_hash": self.access_hash}

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> Binding:
        """Rebuild a binding. A request from an earlier version has an empty one."""
        selectors = [
            Selector(EntryKind(kind), subject_id and UUID(subject_id), part)
            for kind, subject_id, part in payload.get("access_selectors", ())
        ]
        return cls(list(map(Entry.from_json, payload.get("changes", ()))), selectors, payload.get("access_hash", ""))


def _hash_access(entries: Sequence[Entry]) -> str:
    present = [entry for entry in entries if entry.kind in ACCESS_KINDS and entry.live is not None]
    return hash_content({f"{entry.kind} {entry.subject_id} {entry.part}": entry.live for entry in present})
