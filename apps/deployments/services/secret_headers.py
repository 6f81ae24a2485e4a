"""Chooses the secret headers for a request. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from urllib.parse import urlsplit

from apps.providers.runners import ProbeRoute
from rollback_portal.runner.targets.probes import is_within_path
from rollback_portal.sdk.network.egress_policy import DEFAULT_PORTS


@dataclass(frozen=True)
class SelectedHeaders:
    """The secret headers of one request. `secrets` has those of all paths, because any response may repeat them."""

    values: Mapping[str, str] = field(default_factory=dict, repr=False)
    secrets: tuple[str, ...] = field(default=(), repr=False)
    is_for_path: bool = False  # at least one was entered with a path
    withheld: bool = False  # they were entered for another runner


@dataclass(frozen=True)
class SecretHeaders:
    """Request headers that only `origin` may receive. `problem` says why stored ones could not be read.

    A key of `values` is a header's name, or a path and a name, as in "/api Authorization". Paths are relative to
    `base_path`. `enrolment` identifies the only runner that may send them: a private origin such as 127.0.0.1 is
    another server on every machine.
    """

    origin: str = ""
    values: Mapping[str, str] = field(default_factory=dict, repr=False)
    problem: str = ""
    base_path: str = ""
    enrolment: str | None = ""
    saved_at: datetime | None = None  # None for headers that are only being tested

    @classmethod
    def from_names(cls, public_url: str, keys: Iterable[str]) -> SecretHeaders:
        """Return headers with placeholder values, which only tell which URLs the real ones cover."""
        return cls(get_origin(public_url), dict.fromkeys(keys, "placeholder"), base_path=urlsplit(public_url).path)

    def applies_to(self, url: str) -> bool:
        return bool(self.origin) and get_origin(url) == self.origin

    def list_keys(self, url: str) -> list[str]:
        """Return the keys of the headers that cover the URL, with the longest path last."""
        if not self.applies_to(url):
            return []
        paths = {key: split_header_key(key)[0] for key in self.values}
        return [
            key
            for key in sorted(paths, key=lambda key: len(paths[key]))
            if not paths[key] or is_within_path(urlsplit(url).path, self.base_path.rstrip("/") + paths[key])
        ]

    def select(self, url: str, route: ProbeRoute | None = None) -> SelectedHeaders:
        """Return the headers for a request from the portal, or from the runner of `route`."""
        keys = self.list_keys(url)
        # Earlier versions stored no enrolment. Their headers never went through a runner, and checks worked without.
        if not keys or (route and self.enrolment is None):
            return SelectedHeaders(secrets=self.secrets)
        is_for_path = bool(split_header_key(keys[-1])[0])
        if route and route.enrolment != self.enrolment:
            return SelectedHeaders({}, self.secrets, is_for_path, withheld=True)
        values = {split_header_key(key)[1].title(): self.values[key] for key in keys}
        return SelectedHeaders(values, self.secrets, is_for_path)

    @property
    def secrets(self) -> tuple[str, ...]:
        """What to redact: each value, its token without a scheme such as "Bearer", and each cookie's value."""
        secrets = {part for value in self.values.values() for part in (value, value.split()[-1])}
        for key, value in self.values.items():
            if split_header_key(key)[1].lower() == "cookie":
                secrets.update(cookie.partition("=")[2].strip() for cookie in value.split(";"))
        return tuple(sorted(secrets, key=len, reverse=True))


NO_HEADERS = SecretHeaders()


def split_header_key(key: str) -> tuple[str, str]:
    """Return the path, or "" if the header is for the whole origin, and the name."""
    path, _, name = key.rpartition(" ")
    return path, name


def get_origin(url: str) -> str:
    """Return the URL's scheme, host and port in a form that can be compared, or "" if it has none."""
    try:
        parts = urlsplit(url)
        return f"{parts.scheme}://{parts.hostname}:{parts.port or DEFAULT_PORTS[parts.scheme]}"
    except ValueError, KeyError:
        return ""
