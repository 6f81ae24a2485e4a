"""Compares the bindings of two releases by name. Variables and secrets are bindings too; values are never shown."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.text import join_names

Bindings = Mapping[str, Mapping[str, object]]  # by name
SECRET_TYPES = ("secret_text", "secret_key")


def list_secrets(bindings: Bindings) -> set[str]:
    """Return the names of the secrets. Cloudflare does not reveal their values, so these cannot be compared."""
    return {name for name, binding in bindings.items() if binding.get("type") in SECRET_TYPES}


def describe_changes(label: str, target: Bindings, serving: Iterable[Bindings]) -> list[str]:
    """Return a one-item list that names the bindings that differ from any serving release, or [] if none do."""
    changed: set[str] = set()
    added: set[str] = set()
    removed: set[str] = set()
    for current in serving:
        changed |= {name for name in target.keys() & current.keys() if target[name] != current[name]}
        added |= target.keys() - current.keys()
        removed |= current.keys() - target.keys()
    groups = {"Changed": changed, "Added": added, "Removed": removed}
    changes = " ".join(
        f"{title}: {join_names(sorted(map(sanitise_text, names)))}." for title, names in groups.items() if names
    )
    return [f"{label} brings its own variables and bindings. {changes}"] if changes else []
