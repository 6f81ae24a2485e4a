"""Finds needed roles that nobody holds, that only one person holds, or whose holder cannot be called.

The apps above say which roles they need; they register it in their `apps.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from apps.accounts.models import Person, Role
from apps.accounts.roles.holders import Holder
from apps.accounts.scopes import ANYWHERE, Place
from apps.accounts.visibility import sight_of


@dataclass(frozen=True)
class Need:
    """Something needs a holder of one of these roles (slugs). `why` names it: "the rule Payments".

    Whoever does not see its `place` does not read of it.
    """

    roles: tuple[str, ...]
    why: str
    place: Place = ANYWHERE


@dataclass
class Held:
    """One role with who holds it, who stands in, what needs it, and what is missing."""

    role: Role
    holders: Sequence[Holder]
    substitutes: Sequence[Person]
    needed_by: Sequence[str]
    gaps: list[str] = field(default_factory=list)

    @property
    def needed(self) -> bool:
        """Whether a rule or a playbook counts on this role."""
        return bool(self.needed_by)


Asked = Callable[[Any], Iterable[Need]]
_known: list[Asked] = []


def offer_needs(ask: Asked) -> None:
    """Register who knows which roles are needed, given an organisation's id; called from an app's ready()."""
    _known.append(ask)


def needs_of(viewer: Person) -> list[Need]:
    """Return everything that needs somebody in a role, as far as `viewer` sees it."""
    sight = sight_of(viewer)
    return [need for ask in _known for need in ask(viewer.organisation_id) if sight.holds(need.place)]


def held_roles(roles: Iterable[Role], people: Iterable[Holder], needs: Sequence[Need]) -> list[Held]:
    """Return each role with its holders and its gaps. Roles come with `standing_in` prefetched."""
    by_slug = {role.slug: role for role in roles}
    holding: dict[Any, list[Holder]] = defaultdict(list)
    for person in people:
        for role_id in person.role_ids:
            holding[role_id].append(person)
    filled = {slug for slug, role in by_slug.items() if holding[role.pk]}
    asking: dict[str, list[Need]] = {slug: [] for slug in by_slug}
    for need in needs:
        for slug in by_slug.keys() & need.roles:
            asking[slug].append(need)
    return [_held(role, holding[role.pk], asking[slug], filled) for slug, role in by_slug.items()]


def _held(role: Any, holders: Sequence[Holder], needs: Sequence[Need], filled: set[str]) -> Held:
    """Judge a role by the needs that name it; `filled` are the roles that anybody holds."""
    why = sorted({need.why for need in needs})
    substitutes = [one.person for one in role.standing_in if one.person.active]
    found = Held(role, holders, substitutes, why)
    alone = [need.why for need in needs if need.roles == (role.slug,)]
    empty = [need.why for need in needs if filled.isdisjoint(need.roles)]
    if empty:
        found.gaps.append(f"Nobody holds it, and {_some(empty)} {'needs' if len(set(empty)) == 1 else 'need'} it.")
    if len(holders) == 1 and not substitutes and alone:
        found.gaps.append(f"{holders[0].name} holds it alone, with nobody named to stand in.")
    if why:
        found.gaps += [
            f"{person.name} cannot be reached: no phone number, and never signed in."
            for person in holders
            if not person.is_reachable
        ]
    return found


def _some(names: Sequence[str]) -> str:
    first, *rest = sorted(set(names))
    return first if not rest else f"{first} and {len(rest)} more"
