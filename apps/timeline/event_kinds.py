"""The registry of event kinds. Each is declared once, with its message template."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Self

from apps.core.discovery import Registry

_PLACEHOLDER_RE = re.compile(r"\{(\w+)\}")


@dataclass(frozen=True)
class EventKind:
    """`name` is "<noun>.<past participle>"; `template` has {placeholders} filled from the event's details.

    A `verbose` kind is a low-level automated step. It appears in the audit log, the API and the full timeline, but not
    in summaries. `sends_signal=False` is for a kind without an eager handler, and spares a command that records it
    from importing the handlers.
    """

    name: str
    template: str
    visibility: str = "internal"
    verbose: bool = False
    sends_signal: bool = True

    @property
    def placeholders(self) -> list[str]:
        return _PLACEHOLDER_RE.findall(self.template)

    def render(self, values: Mapping[str, object]) -> str:
        """Fill in the template. A placeholder without a value is left unchanged."""
        return _PLACEHOLDER_RE.sub(lambda match: str(values.get(match[1], match[0])), self.template)


@dataclass(frozen=True)
class EventDetails:
    """Base class for the typed details of an event. Declare a subclass next to its event kinds.

    A field is read from the key of the same name, or from `metadata["key"]`. It needs a default if some events lack the
    key, including events written by an earlier version.
    """

    @classmethod
    def parse(cls, details: Mapping[str, object]) -> Self:
        """Read the declared fields from an event's `details`, and ignore other keys."""
        key_by_field = {field.name: field.metadata.get("key", field.name) for field in fields(cls)}
        return cls(**{name: details[key] for name, key in key_by_field.items() if key in details})


@dataclass(frozen=True)
class ReasonDetails(EventDetails):
    """The details of any event for which the actor gave a reason."""

    reason: str


EVENT_KINDS: Registry[str, EventKind] = Registry("events")


def register_event_kind(
    name: str, template: str, visibility: str = "internal", *, verbose: bool = False, sends_signal: bool = True
) -> EventKind:
    """Register an event kind. Raises ValueError if the name is already taken."""
    kind = EventKind(name, template, visibility, verbose, sends_signal)
    EVENT_KINDS.register(name, kind)
    return kind


def list_verbose_kinds() -> list[str]:
    """Return the names of the kinds that summary timelines omit."""
    return [event_kind.name for event_kind in EVENT_KINDS.values() if event_kind.verbose]
