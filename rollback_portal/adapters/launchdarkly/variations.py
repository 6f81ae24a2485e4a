"""Translate an earlier version's targeting to a flag's current variations.

Targeting refers to a variation by its position in the flag's list, so deleting one renumbers those after it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from rollback_portal.sdk.outcomes import dig, sanitise_text

# A prerequisite's position refers to the variations of another flag.
FIELDS_WITH_VARIATIONS = ("fallthrough", "rules", "targets", "contextTargets")


@dataclass
class VariationMap:
    """Renumbers targeting, and collects the names of the variations in it that were `deleted` or `edited` since."""

    earlier: Sequence[object]
    current: Sequence[object]
    deleted: set[str] = field(default_factory=set)
    edited: set[str] = field(default_factory=set)

    def translate(self, settings: Mapping[str, object]) -> dict[str, object]:
        translated = {**settings, **{name: self._renumber(settings.get(name)) for name in FIELDS_WITH_VARIATIONS}}
        if isinstance(position := settings.get("offVariation"), int):
            translated["offVariation"] = self._translate_position(position)
        return translated

    def _renumber(self, node: object) -> object:
        if isinstance(node, list):
            return [self._renumber(child) for child in node if not self._is_obsolete(child)]
        if not isinstance(node, dict):
            return node
        renumbered = dict(node)
        if isinstance(node.get("variation"), int):
            renumbered["variation"] = self._translate_position(node["variation"])
        for name in node.keys() & {"rollout", "variations"}:
            renumbered[name] = self._renumber(node[name])
        return renumbered

    def _is_obsolete(self, node: object) -> bool:
        """Return True for a rollout's share or a list of targets that served a deleted variation to no one."""
        position = dig(node, "variation")
        serves_no_one = dig(node, "weight") == 0 or dig(node, "values") == []
        return serves_no_one and isinstance(position, int) and self._find(dig(self.earlier, position)) is None

    def _translate_position(self, position: int) -> int | None:
        variation = dig(self.earlier, position)
        name = f"“{sanitise_text(dig(variation, 'name') or str(dig(variation, 'value')))}”"
        current_position = self._find(variation)
        if current_position is None:
            self.deleted.add(name)
        elif dig(self.current, current_position, "value") != dig(variation, "value"):
            self.edited.add(name)
        return current_position

    def _find(self, variation: object) -> int | None:
        """Return the variation's current position, or else that of one that was created with the same value."""
        for key in ("_id", "value"):
            for position, candidate in enumerate(self.current):
                if dig(variation, key) is not None and dig(candidate, key) == dig(variation, key):
                    return position
        return None
