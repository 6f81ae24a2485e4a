"""The metrics in which each AWS service reports its requests, failures and latency. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

MAX_DIMENSIONS = 30


@dataclass(frozen=True)
class Source:
    """The metrics of one kind of resource. `uncounted_failures` are not included in `requests`."""

    namespace: str
    requests: str
    failures: tuple[str, ...]
    latency: str
    uncounted_failures: tuple[str, ...] = ()
    milliseconds_per_unit: float = 1.0


LOAD_BALANCER = Source(
    "AWS/ApplicationELB",
    "RequestCount",
    ("HTTPCode_Target_5XX_Count", "HTTPCode_ELB_5XX_Count"),
    "TargetResponseTime",
    milliseconds_per_unit=1000.0,
)
TARGET_GROUP = replace(LOAD_BALANCER, failures=("HTTPCode_Target_5XX_Count", "TargetConnectionErrorCount"))
SOURCE_BY_DIMENSION = {  # the first match applies
    "FunctionName": Source("AWS/Lambda", "Invocations", ("Errors",), "Duration", uncounted_failures=("Throttles",)),
    "TargetGroup": TARGET_GROUP,
    "LoadBalancer": LOAD_BALANCER,
    "ApiName": Source("AWS/ApiGateway", "Count", ("5XXError",), "Latency"),
    "ApiId": Source("AWS/ApiGateway", "Count", ("5xx",), "Latency"),
}


def parse_dimensions(text: str) -> dict[str, str]:
    """Parse comma-separated `Name=Value` pairs. Raises ValueError."""
    pairs = [pair.partition("=") for pair in text.split(",")] if text.strip() else []
    dimensions = {name.strip(): value.strip() for name, _, value in pairs}
    has_blank = any(not name or not value for name, value in dimensions.items())
    has_duplicate = len(dimensions) != len(pairs)
    if has_blank or has_duplicate or len(pairs) > MAX_DIMENSIONS:
        raise ValueError(
            f"Enter up to {MAX_DIMENSIONS} different dimensions, such as FunctionName=shop,Resource=shop:live."
        )
    return dimensions


class Resource(NamedTuple):
    """The monitored resource: its kind of metrics, and the dimensions that identify it."""

    source: Source
    dimensions: Mapping[str, str]


def parse_resource(text: str) -> Resource:
    """Return the resource that the dimensions identify. Raises ValueError."""
    dimensions = parse_dimensions(text)
    for name, source in SOURCE_BY_DIMENSION.items():
        if name in dimensions:
            return Resource(source, dimensions)
    raise ValueError(f"Include one of these dimensions: {', '.join(SOURCE_BY_DIMENSION)}.")


def get_resource(access: ConnectionConfig) -> Resource:
    """Return the connection's resource. Raises ProviderError."""
    try:
        return parse_resource(access.settings.get("dimensions") or "")
    except ValueError as error:
        raise ProviderError(f"The connection's dimensions do not identify a resource. {error}") from None
