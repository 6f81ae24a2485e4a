"""What a connection acts on: an account, a project or a database, by the names that tell it apart. Pure.

Protection hangs on it, so where two names cannot be compared they are taken for one thing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import SplitResult, urlsplit

ANYTHING = "anything"  # the kind of what can call whatever lies under its address
PORTS = {"http": 80, "https": 443, "postgresql": 5432, "mysql": 3306, "mongodb": 27017, "redis": 6379}
HERE = frozenset({"localhost", "127.0.0.1", "::1"})


@dataclass(frozen=True)
class Account:
    """One account, project or database.

    `names` are pairs of a sort of name and the name: a project may be known by its id, by its own name, or by both.
    `address` is where it is asked.
    """

    kind: str
    names: frozenset[tuple[str, str]]
    address: str = ""

    @classmethod
    def of(cls, kind: str, address: str = "", **names: str) -> Account:
        """Return an account of which these names are known; empty ones are left out."""
        told = {(sort, name.strip().lower()) for sort, name in names.items() if name.strip()}
        return cls(kind, frozenset(told), plain_address(address))

    def is_same(self, other: Account) -> bool:
        """Say whether both are one thing, as far as anybody can tell here."""
        if ANYTHING in (self.kind, other.kind):
            return _lies_under(self.address, other.address) or _lies_under(other.address, self.address)
        return self.kind == other.kind and (bool(self.names & other.names) or not self.is_comparable(other))

    def is_comparable(self, other: Account) -> bool:
        """Say whether both have a name of one sort.

        An id and a name cannot be compared, so they may mean the same until the service has told both.
        """
        return bool({sort for sort, _ in self.names} & {sort for sort, _ in other.names})

    def also_called(self, names: Mapping[str, str]) -> Account:
        """Return the account with the names that the service itself has told."""
        told = frozenset((sort, name.strip().lower()) for sort, name in names.items() if name.strip())
        return replace(self, names=self.names | told)

    def as_json(self) -> dict[str, Any]:
        """Return it for keeping; the same account is always written the same way."""
        return {"kind": self.kind, "names": sorted(map(list, self.names)), "address": self.address}

    @classmethod
    def from_json(cls, kept: Mapping[str, Any]) -> Account:
        """Return what `as_json` kept."""
        return cls(kept["kind"], frozenset((sort, name) for sort, name in kept["names"]), kept["address"])


def any_same(some: Iterable[Account], others: Iterable[Account]) -> bool:
    """Say whether one of these accounts is one of those."""
    known = tuple(others)
    return any(one.is_same(other) for one in some for other in known)


def plain_address(text: str) -> str:
    """Return an address in the one way in which it is compared: no case of the host, no usual port, no last slash."""
    text = text.strip().rstrip("/")
    try:
        parts = urlsplit(text)
        return f"{parts.scheme.lower()}://{server_of(parts)}{parts.path}" if parts.hostname else text.lower()
    except ValueError:  # nobody can call it
        return text.lower()


def server_of(parts: SplitResult) -> str:
    """Return host and port, the port only where it is not the scheme's own. Raises ValueError."""
    host = (parts.hostname or "").rstrip(".").lower()
    host = "localhost" if host in HERE else host
    return host if parts.port in (None, PORTS.get(parts.scheme.lower())) else f"{host}:{parts.port}"


def _lies_under(address: str, other: str) -> bool:
    return bool(other) and (address == other or address.startswith(f"{other}/"))
