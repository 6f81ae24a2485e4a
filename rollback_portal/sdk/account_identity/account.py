"""Identity of the account, project or database that a connection acts on. No I/O.

Protection rules depend on this, so identifiers that cannot be compared are treated as the same account.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import SplitResult, urlsplit

WILDCARD_KIND = "anything"  # a connection that can call any URL under its base URL
DEFAULT_PORTS = {"http": 80, "https": 443, "postgresql": 5432, "mysql": 3306, "mongodb": 27017, "redis": 6379}
LOOPBACK_HOSTS = frozenset({"localhost", "127.0.0.1", "::1"})


@dataclass(frozen=True)
class Account:
    """One account, project or database.

    `names` holds (identifier type, value) pairs: a project may be known by its id, its name or both. `address` is the
    normalised URL of its API.
    """

    kind: str
    names: frozenset[tuple[str, str]]
    address: str = ""

    @classmethod
    def from_names(cls, kind: str, address: str = "", **names: str) -> Account:
        """Build an account from its known identifiers, ignoring empty ones."""
        identifiers = {(name_type, name.strip().lower()) for name_type, name in names.items() if name.strip()}
        return cls(kind, frozenset(identifiers), normalise_url(address))

    def is_same(self, other: Account) -> bool:
        """Return True if both may be the same account. Accounts of one kind that cannot be compared match."""
        if WILDCARD_KIND in (self.kind, other.kind):
            return _is_under_url(self.address, other.address) or _is_under_url(other.address, self.address)
        return self.kind == other.kind and (bool(self.names & other.names) or not self.is_comparable(other))

    def is_comparable(self, other: Account) -> bool:
        """Return True if both have an identifier of the same type.

        An id cannot be compared with a name, so they may be the same account until the provider reports both.
        """
        return bool({name_type for name_type, _ in self.names} & {name_type for name_type, _ in other.names})

    def with_names(self, names: Mapping[str, str]) -> Account:
        """Return a copy with the additional identifiers that the provider reported."""
        identifiers = frozenset((name_type, name.strip().lower()) for name_type, name in names.items() if name.strip())
        return replace(self, names=self.names | identifiers)

    def as_json(self) -> dict[str, Any]:
        """Serialize for storage. The output is deterministic."""
        return {"kind": self.kind, "names": sorted(map(list, self.names)), "address": self.address}

    @classmethod
    def from_json(cls, payload: Mapping[str, Any]) -> Account:
        """Deserialize the output of `as_json`."""
        return cls(
            payload["kind"], frozenset((name_type, name) for name_type, name in payload["names"]), payload["address"]
        )


def any_account_matches(accounts: Iterable[Account], other_accounts: Iterable[Account]) -> bool:
    """Return True if the two collections have an account in common."""
    candidates = tuple(other_accounts)
    return any(account.is_same(candidate) for account in accounts for candidate in candidates)


def normalise_url(url: str) -> str:
    """Normalise a URL for comparison: lower-case the host, and drop the default port and trailing slash."""
    url = url.strip().rstrip("/")
    try:
        parts = urlsplit(url)
        return f"{parts.scheme.lower()}://{normalise_netloc(parts)}{parts.path}" if parts.hostname else url.lower()
    except ValueError:  # malformed URL
        return url.lower()


def normalise_netloc(parts: SplitResult) -> str:
    """Return `host[:port]`, omitting the scheme's default port. Raises ValueError."""
    host = (parts.hostname or "").rstrip(".").lower()
    host = "localhost" if host in LOOPBACK_HOSTS else host
    return host if parts.port in (None, DEFAULT_PORTS.get(parts.scheme.lower())) else f"{host}:{parts.port}"


def _is_under_url(url: str, base_url: str) -> bool:
    return bool(base_url) and (url == base_url or url.startswith(f"{base_url}/"))
