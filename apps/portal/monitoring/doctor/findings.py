"""The result of a `doctor` check."""

from __future__ import annotations

from dataclasses import dataclass

OK, WARNING, ERROR = "ok", "warning", "error"


@dataclass(frozen=True)
class Finding:
    """The result of one check."""

    level: str
    text: str

    @classmethod
    def for_organisation(cls, slug: str, message: str) -> Finding:
        """Return a warning about one organisation. Names come from its users, so terminal controls are removed."""
        text = "".join(character if character.isprintable() else " " for character in message)
        return cls(WARNING, f"In {slug}: {text}")
