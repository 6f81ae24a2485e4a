"""Reads which version the public URL serves."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from apps.deployments.models import Environment
from apps.deployments.services import find_probe_route, load_headers
from apps.health.definition import build_url, get_version_path, is_version_api
from apps.health.probes.probing import PathResult
from apps.health.probes.redirects import RedirectChain, follow_url
from rollback_portal.sdk.http_client import Response

MAX_VERSION_LENGTH = 100


@dataclass(frozen=True)
class VersionReading:
    """The served version, or None if it could not be read. `text` describes the result."""

    version: str | None
    text: str
    status: int | None = None


def fetch_version(environment: Environment) -> VersionReading:
    """Fetch the version that the environment is serving. On failure, the result has a reason and no version.

    `environment.version_endpoint` gives the URL `path`, and the `header` or `json` path that has the version.
    """
    endpoint = environment.version_endpoint or {}
    url = build_url(environment, endpoint)
    has_version_source = endpoint.get("header") or endpoint.get("json")
    if not url or not has_version_source:
        return VersionReading(None, f"No version endpoint is configured for {environment}.")
    as_browser = not is_version_api(environment)
    chain = follow_url(url, find_probe_route(environment), headers=load_headers(environment), as_browser=as_browser)
    return find_version(chain, endpoint)


def find_version(chain: RedirectChain, endpoint: Mapping[str, object]) -> VersionReading:
    """Return the first version that a response in the chain reports. A redirect can have the version header too."""
    readings = [
        parse_version(response, endpoint) if (response := hop.masked_response) else VersionReading(None, hop.error)
        for hop in chain.hops
    ]
    return next((reading for reading in readings if reading.version), readings[-1])


def find_version_among(results: Iterable[PathResult], environment: Environment) -> str:
    """Return the version in the result for the version endpoint, or "" if there is none."""
    path = get_version_path(environment)
    chain = next((result.chain for result in results if path and result.path == path), None)
    return (find_version(chain, environment.version_endpoint).version or "") if chain else ""


def parse_version(response: Response, endpoint: Mapping[str, object]) -> VersionReading:
    """Extract the version from the response header or dotted JSON path configured in `endpoint`."""
    if endpoint.get("header"):
        version = _read_header(response, endpoint)
        source_label = f"the {endpoint['header']} header"
    else:
        json_path = endpoint.get("json")
        version = _read_json_path(response, str(json_path or ""))
        source_label = f"“{json_path}”"

    if version:
        version = version[:MAX_VERSION_LENGTH]
        return VersionReading(version, f"The public URL is serving {version}.", response.status)
    text = f"The public URL returned {response.status} without {source_label}, so the version is unknown."
    return VersionReading(None, text, response.status)


def _read_header(response: Response, endpoint: Mapping[str, object]) -> str:
    return response.headers.get(str(endpoint["header"]).lower(), "").strip()


def _read_json_path(response: Response, path: str) -> str:
    """Return the string or integer at a dotted path in the JSON body as text, or "" if there is none."""
    try:
        node: object = json.loads(response.body)
    except ValueError, RecursionError:
        return ""
    for key in path.split("."):
        if not isinstance(node, dict):
            return ""
        node = node.get(key)
    if isinstance(node, bool) or not isinstance(node, str | int):
        return ""
    return str(node).strip()
