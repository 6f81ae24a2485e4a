"""Holds the one implementation that a higher app registers for a lower app to call."""

from __future__ import annotations

from typing import Generic, TypeVar

from django.core.exceptions import ImproperlyConfigured

T = TypeVar("T")


class RequiredHook(Generic[T]):
    """A hook with exactly one implementation. It has no default, so a missing registration cannot skip a check."""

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
        if self.implementation is None:
            raise ImproperlyConfigured(f"No {self.name} is registered. Register one in an app's ready().")
        return self.implementation
