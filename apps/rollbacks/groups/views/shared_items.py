"""Lists once whatever the plans of several environments have in common."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

from apps.approvals.rules.slots import join_names
from apps.deployments.models import Environment

T = TypeVar("T", covariant=True)
MemberT = TypeVar("MemberT", bound="Member")
MIN_MEMBERS_FOR_ALL = 4  # fewer are easier to read by name


class Member(Protocol):
    """A plan or a run in one environment."""

    @property
    def environment(self) -> Environment: ...


@dataclass(frozen=True)
class SharedItem(Generic[T]):
    """A value and the members that it applies to. `applies_to_all` refers to the members that were compared."""

    value: T
    members: Sequence[Member]
    applies_to_all: bool

    @property
    def label(self) -> str:
        """The names of its environments."""
        if self.applies_to_all and len(self.members) >= MIN_MEMBERS_FOR_ALL:
            return f"All {len(self.members)} environments"
        return join_names([str(member.environment) for member in self.members], "and")

    @property
    def text(self) -> str:
        """The value, followed by its environments unless it applies to all."""
        return str(self.value) if self.applies_to_all else f"{self.value} ({self.label})"


def collect(
    members: Sequence[MemberT],
    list_values: Callable[[MemberT], Iterable[T]],
    key: Callable[[T], Hashable] = repr,
) -> list[SharedItem[T]]:
    """Return each distinct value with the members that have it, in order of first appearance.

    Values with the same `key` count as one. The default, `repr`, also works for unhashable values such as dicts.
    """
    first_values: dict[Hashable, T] = {}
    owners: dict[Hashable, list[MemberT]] = defaultdict(list)
    for member in members:
        distinct_values = {key(value): value for value in list_values(member)}
        for value_key, value in distinct_values.items():
            first_values.setdefault(value_key, value)
            owners[value_key].append(member)
    return [
        SharedItem(value, owners[value_key], applies_to_all=len(owners[value_key]) == len(members))
        for value_key, value in first_values.items()
    ]
