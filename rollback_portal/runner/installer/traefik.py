"""Finds a container's public URLs in its Traefik labels. Docker reports a list of labels and a mapping alike."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from rollback_portal.runner.compose.containers import LABEL_PREFIX

RULE_LABEL_PATTERN = re.compile(r"(traefik\.http\.routers\.[^.]+)\.rule")
HOST_PATTERN = re.compile(r"""(?<![!\w])Host\(\s*[`"]([A-Za-z0-9.-]+)[`"]""")
PATH_PATTERN = re.compile(r"""(?<![!\w])Path(?:Prefix)?\(\s*[`"](/[\w./~-]*)[`"]""")
NEGATED_GROUP_PATTERN = re.compile(r"!\s*\((?:[^()]|\([^()]*\))*\)")
SECURE_ENTRY_POINTS = {"websecure", "web-secure", "https"}


class Route(NamedTuple):
    """The best route sorts first: the shortest path, and then HTTPS."""

    path: str
    is_plain_http: bool
    host: str
    service: str

    @property
    def url(self) -> str:
        return f"{'http' if self.is_plain_http else 'https'}://{self.host}{self.path}"


def list_routes(container_labels: Mapping[str, str]) -> Iterator[Route]:
    """Yield a route for the first host of each router."""
    labels = {key.lower(): value.strip() for key, value in container_labels.items()}
    if labels.get("traefik.enable", "").lower() == "false":
        return
    for key, rule in labels.items():
        if not (match := RULE_LABEL_PATTERN.fullmatch(key)):
            continue
        router, rule = match[1], NEGATED_GROUP_PATTERN.sub("", rule)
        host = HOST_PATTERN.search(rule)
        if host is None or labels.get(f"{router}.service", "").endswith("@internal"):  # Traefik's own dashboard
            continue
        # In `Host(a) || (Host(b) && Path(c))`, the path belongs to another host.
        is_whole_host = re.match(r"[^()]*\)\s*\|\|", rule[host.end() :]) and not rule[: host.start()].strip()
        path = None if is_whole_host else PATH_PATTERN.search(rule)
        entry_points = labels.get(f"{router}.entrypoints", "").lower().replace(" ", "").split(",")
        has_tls = labels.get(f"{router}.tls", "").lower() == "true" or any(
            name.startswith(f"{router}.tls.") for name in labels
        )
        is_plain_http = not has_tls and SECURE_ENTRY_POINTS.isdisjoint(entry_points)
        yield Route(
            path[1] if path and path[1] != "/" else "", is_plain_http, host[1], labels[f"{LABEL_PREFIX}service"]
        )
