"""Holds the callbacks that higher apps register in their `registrations.py` for a lower app to call.

Using a hook imports those modules first. No hook has a default, so a missing registration cannot skip a check.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Generic, TypeVar

from django.core.exceptions import ImproperlyConfigured

from apps.core.discovery import discover

T = TypeVar("T")


class HookList(Generic[T]):
    """A hook with at least one implementation."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.implementations: list[T] = []

    def append(self, implementation: T) -> None:
        self.implementations.append(implementation)

    def __iter__(self) -> Iterator[T]:
        """Iterate in the order of INSTALLED_APPS. Raises ImproperlyConfigured if nothing is registered."""
        discover("registrations")
        if not self.implementations:
            raise ImproperlyConfigured(f"No {self.name} is registered. Register one in an app's registrations.py.")
        return iter(self.implementations)


class RequiredHook(Generic[T]):
    """A hook with exactly one implementation."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.implementation: T | None = None

    def set(self, implementation: T) -> None:
        """Store the implementation. Raises ImproperlyConfigured if that would replace a different one."""
        if self.implementation is not None and self.implementation != implementation:
            raise ImproperlyConfigured(f"Another {self.name} is already registered.")
        self.implementation = implementation

    def get(self) -> T:
        """Return the implementation. Raises ImproperlyConfigured if none is registered."""
        discover("registrations")
        if self.implementation is None:
            raise ImproperlyConfigured(f"No {self.name} is registered. Register one in an app's registrations.py.")
        return self.implementation
