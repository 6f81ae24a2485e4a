"""What is requested to judge an environment. The settings themselves are `Environment.monitoring`."""

from __future__ import annotations

import math
from collections.abc import Mapping
from datetime import datetime
from urllib.parse import urljoin

from django.utils import timezone

from apps.deployments.models import Environment
from apps.health.periods import MAX_START_UP_DURATION, get_serving_start

HOME_PATH = "/"
MAX_REQUESTS_PER_ROUND = 30


def build_url(environment: Environment, check: Mapping[str, object], deployment_url: str = "") -> str:
    """Return the absolute URL of a `url` or `path`, or an empty string if the environment has no public URL."""
    if url := str(check.get("url") or ""):
        return url
    if not environment.public_url:
        return ""
    base_url = (deployment_url or environment.public_url).rstrip("/") + "/"
    path = str(check.get("path") or HOME_PATH)
    # Relative, to keep any path of the base URL. Without "./", a colon in the first segment would start a scheme.
    return urljoin(base_url, "./" + path.lstrip("/") if path.startswith("/") else path)


def get_version_path(environment: Environment) -> str:
    """Return the path of the version endpoint, or "" if there is none."""
    return str(environment.version_endpoint.get("path") or HOME_PATH) if environment.version_endpoint else ""


def is_version_api(environment: Environment) -> bool:
    """Return True if the version endpoint must not be asked for HTML: it returns JSON, or is not also a page."""
    path = get_version_path(environment)
    is_page = path == HOME_PATH or path in environment.monitoring.paths
    return bool(path) and not (is_page and environment.version_endpoint.get("header"))


def list_paths(environment: Environment) -> list[str]:
    """Return the configured paths, or else the version endpoint's, or else the home page's."""
    return list(dict.fromkeys(environment.monitoring.paths)) or [get_version_path(environment) or HOME_PATH]


def describe_paths(paths: list[str]) -> str:
    """Return a label for what a figure covers, such as "home page", "/cart" or "3 monitored paths"."""
    if len(paths) > 1:
        return f"{len(paths)} monitored paths"
    return "home page" if paths[0] == HOME_PATH else paths[0]


def list_round_paths(environment: Environment, min_count: int = 1) -> list[str]:
    """Return a path for each request of one round, repeated as configured or as needed to reach `min_count`."""
    paths = list_paths(environment)
    repeat_count = max(environment.monitoring.requests_per_path, math.ceil(min_count / len(paths)))
    return (paths * min(repeat_count, MAX_REQUESTS_PER_ROUND))[:MAX_REQUESTS_PER_ROUND]


def list_requested_paths(environment: Environment) -> list[str]:
    """Return the paths of one round, followed by the version endpoint's unless they include it."""
    paths = list_round_paths(environment)
    version_path = get_version_path(environment)
    return [*paths, version_path] if version_path and version_path not in paths else paths


def get_warm_up_end(environment: Environment) -> datetime | None:
    """Return until when the live release may still be starting, or None if it served at once or is stuck."""
    if environment.live_since is None:
        return None
    if environment.is_waiting_to_start:
        return None if environment.stuck_reason else timezone.now() + MAX_START_UP_DURATION
    serving_start = get_serving_start(environment, environment.live_since, environment.serving_since)
    return serving_start if serving_start > environment.live_since else None
