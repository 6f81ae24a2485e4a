"""Imports the apps' declarations on first use, so that a process loads only the code that it needs."""

from __future__ import annotations

from collections.abc import Iterator, MutableMapping, ValuesView
from functools import cache
from typing import Generic, Literal, TypeVar

from django.utils.module_loading import autodiscover_modules

K = TypeVar("K")
V = TypeVar("V")
ModuleName = Literal["events", "registrations", "pages", "tasks"]


@cache
def discover(module_name: ModuleName) -> None:
    """Import the module of this name from every app that has one. If an import fails, every call raises."""
    autodiscover_modules(module_name)


class Registry(MutableMapping[K, V], Generic[K, V]):
    """A mapping that the apps' `module_name` modules fill. Reading it imports them first, so it is never partial."""

    def __init__(self, module_name: ModuleName) -> None:
        self.module_name = module_name
        self.entries: dict[K, V] = {}

    def register(self, key: K, value: V) -> None:
        """Add an entry. Raises ValueError if the key is taken."""
        if key in self.entries:
            raise ValueError(f"{key} is already registered.")
        self.entries[key] = value

    def __setitem__(self, key: K, value: V) -> None:
        self._load()[key] = value

    def __getitem__(self, key: K) -> V:
        return self._load()[key]

    def __delitem__(self, key: K) -> None:
        del self._load()[key]

    def __iter__(self) -> Iterator[K]:
        return iter(self._load())

    def __len__(self) -> int:
        return len(self._load())

    def values(self) -> ValuesView[V]:
        """Return the dictionary's own view. The inherited one would call `_load()` for every entry."""
        return self._load().values()

    def _load(self) -> dict[K, V]:
        discover(self.module_name)
        return self.entries
