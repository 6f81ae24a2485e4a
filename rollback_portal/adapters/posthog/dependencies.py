"""Flag dependencies. PostHog rejects any change that would leave an active flag depending on an inactive one.

Source: PostHog/posthog, posthog/api/test/test_feature_flag_dependency_disabling.py.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.sdk.outcomes import dig

Predecessors = Mapping[str, Sequence[str]]  # by flag key, the flags that must be toggled before it


def get_predecessors(flags_by_key: Mapping[str, object], *, turns_on: bool) -> Predecessors:
    """Return each flag's dependencies if flags are being turned on, and otherwise its dependants."""
    keys_by_id = {str(dig(flag, "id")): key for key, flag in flags_by_key.items()}
    predecessors: dict[str, list[str]] = {key: [] for key in flags_by_key}
    for key, flag in flags_by_key.items():
        for group in dig(flag, "filters", "groups") or ():
            for condition in dig(group, "properties") or ():
                dependency = keys_by_id.get(str(dig(condition, "key")))
                if dig(condition, "type") != "flag" or dependency is None:
                    continue
                if turns_on:
                    predecessors[key].append(dependency)
                else:
                    predecessors[dependency].append(key)
    return predecessors


def list_in_order(keys: Sequence[str], predecessors: Predecessors) -> list[str]:
    """Return the flags, each after its direct and indirect predecessors. Unrelated flags keep their order."""
    ordered: list[str] = []
    visited: set[str] = set()

    def visit(key: str) -> None:
        if key in visited:
            return
        visited.add(key)
        for predecessor in predecessors.get(key, ()):
            visit(predecessor)
        ordered.append(key)

    for key in keys:
        visit(key)
    return ordered
