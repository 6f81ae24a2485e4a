"""Environment variables capability: their names and change times, never their values.

Values are exposed only as keyed fingerprints, so snapshots can be compared but a short secret cannot be brute-forced
from what is stored.
"""

from __future__ import annotations

import hashlib
import hmac
import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ConnectionConfig

FINGERPRINT_DIGITS = 16
ADDED, REMOVED, CHANGED = "added", "removed", "changed"


@dataclass(frozen=True)
class Variable:
    """An environment variable, either current or as a deployment was built with it.

    `fingerprint` is empty if the provider does not reveal the value. `changed_at` is None if the time is unknown or the
    variable changed after the deployment was built.
    """

    name: str
    fingerprint: str = ""
    changed_at: datetime | None = None

    @property
    def readable(self) -> bool:
        """Whether the provider reveals the value, so that it can be restored."""
        return bool(self.fingerprint)


@dataclass(frozen=True)
class VariableChange:
    """How one variable differs between two snapshots. `kind` is added, removed or changed."""

    name: str
    kind: str
    before: str = ""  # fingerprints; empty if unavailable
    after: str = ""
    changed_at: datetime | None = None


@runtime_checkable
class SupportsVariables(Protocol):
    """Optional capability, detected with `isinstance`. Read-only; raises ProviderError."""

    def variables(self, access: ConnectionConfig, key: bytes, deployment: str = "") -> Sequence[Variable]:
        """Return the current production variables, or those `deployment` was built with, sorted by name.

        `key` is the HMAC key for fingerprints; only snapshots with the same key are comparable.
        """


def compute_fingerprint(key: bytes, name: str, value: str) -> str:
    """Return an HMAC of the name and value as 16 lowercase hex digits."""
    message = f"{len(name)}:{name}:{value}".encode("utf-8", "surrogatepass")
    return hmac.new(key, message, hashlib.sha256).hexdigest()[:FINGERPRINT_DIGITS]


def fingerprint_variables(
    access: ConnectionConfig, values: Iterable[tuple[str, object]]
) -> tuple[Variable, ...] | None:
    """Return `HostedDeployment.variables` for these names and values, or None if the connection has no key.

    A value can be any JSON data, such as a reference to a secret. A name can repeat, as in several containers.
    """
    if not access.fingerprint_key:
        return None
    values_by_name = defaultdict(list)
    for name, value in values:
        values_by_name[name].append(json.dumps(value, sort_keys=True))
    return tuple(
        Variable(name, compute_fingerprint(access.fingerprint_key, name, "\n".join(texts)))
        for name, texts in sorted(values_by_name.items())
    )


def diff_variables(before: Sequence[Variable], after: Sequence[Variable]) -> list[VariableChange]:
    """Return the differences between two snapshots by name. Unreadable values are compared by change time."""
    old_by_name = {variable.name: variable for variable in before}
    new_by_name = {variable.name: variable for variable in after}
    differences = []
    for name, new in new_by_name.items():
        old = old_by_name.get(name)
        if old is None:
            differences.append(VariableChange(name, ADDED, after=new.fingerprint, changed_at=new.changed_at))
        elif _has_changed(old, new):
            differences.append(VariableChange(name, CHANGED, old.fingerprint, new.fingerprint, new.changed_at))
    for name, old in old_by_name.items():
        if name not in new_by_name:
            differences.append(VariableChange(name, REMOVED, before=old.fingerprint))
    return sorted(differences, key=lambda change: change.name)


def _has_changed(old: Variable, new: Variable) -> bool:
    """Compare fingerprints if both values are readable, otherwise change times. An unknown time counts as changed."""
    if old.readable and new.readable:
        return old.fingerprint != new.fingerprint
    return old.changed_at is None or old.changed_at != new.changed_at
