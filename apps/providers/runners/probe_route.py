"""Decides whether an environment's URL is requested through its hosting runner, and sends those requests."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.providers.runner_environments import EnvironmentRef, get_denial
from apps.providers.runners.channel import DatabaseChannel
from apps.providers.runners.versions import describe_outdated
from rollback_portal.runner.network.http_messages import Endpoint, InvalidMessageError
from rollback_portal.runner.targets import probes
from rollback_portal.runner.targets.probes import ProbeOutcome, ProbeRequest
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.runners import Job, JobKind, JobStatus

PUBLIC_PORTS = frozenset({443})  # the portal checks any other port only if it is in OUTBOUND_ALLOW
JOB_SECONDS = probes.TIMEOUT_SECONDS + 2.0  # includes the job's delivery


@dataclass(frozen=True)
class ProbeRoute:
    """A Compose or script target as its runner last reported it. `label` is its table, such as `compose.shop`."""

    connection: Connection
    label: str
    declared_url: str
    is_reported: bool
    denial: str = ""

    @property
    def enrolment(self) -> str:
        """Identifies the runner's machine. It changes when the runner enrols again."""
        runner = self.connection.runner
        return f"{runner.pk}:{runner.enrolled_at.timestamp()}" if runner and runner.enrolled_at else ""

    @property
    def problem(self) -> str:
        """What in the runner's setup prevents it from checking the URL, or "". Being offline is not covered."""
        runner = self.connection.runner
        if runner and runner.is_outdated:
            return describe_outdated(runner)
        if not self.is_reported:
            return f"The runner “{runner}” has not reported a [{self.label}] table."
        return self.denial  # why the environment may not use the runner, or ""

    def declares(self, url: str) -> bool:
        """Return whether the runner's configuration covers the URL."""
        base = probes.parse_url_or_none(self.declared_url)
        parsed = probes.parse_url_or_none(url)
        return base is not None and parsed is not None and probes.is_within(parsed, base)

    def handles(self, urls: Sequence[str]) -> bool:
        """Return whether the runner should request these URLs instead of the portal. May resolve a host name.

        The portal is preferred, because only it can report that the runner's whole server is down.
        """
        endpoints = {endpoint for endpoint in map(_parse_endpoint, urls) if endpoint}
        if not self.is_reported:  # the runner's configured URL is unknown, for example while it enrols again
            return any(is_loopback(endpoint.host) for endpoint in endpoints)
        runner_endpoint = _parse_endpoint(self.declared_url)
        if runner_endpoint is None or runner_endpoint not in endpoints:
            return False
        try:
            addresses = egress_policy.resolve(runner_endpoint.host, runner_endpoint.port, public_ports=PUBLIC_PORTS)
        except egress_policy.AddressNotAllowedError, egress_policy.UnknownHostError:
            return True  # the portal cannot reach it
        return any(address.is_loopback for address in addresses)  # loopback means the runner's own machine

    def send(self, requests: Sequence[ProbeRequest], method: str) -> list[ProbeOutcome]:
        """Request the URLs in one job and return an outcome for each. Call it outside a transaction."""
        urls = [request.url for request in requests]
        if self.problem:
            return _build_unknown_outcomes(urls, self.problem)
        arguments = {"method": method, "urls": urls, "options": [request.options for request in requests]}
        job = Job(JobKind.HTTP, self.label, probes.OPERATION, arguments, read_only=True, timeout_seconds=JOB_SECONDS)
        has_secrets = any(request.secret_headers for request in requests)
        result = DatabaseChannel(self.connection, has_secrets=has_secrets).run(job)
        if result.status is not JobStatus.FINISHED:
            return _build_unknown_outcomes(urls, result.message)
        entries = result.data.get("outcomes")
        if not isinstance(entries, list) or len(entries) != len(urls):
            return _build_unknown_outcomes(urls, "The runner returned an incomplete result.")
        try:
            return [ProbeOutcome.from_json(entry) for entry in entries]
        except InvalidMessageError as error:
            return _build_unknown_outcomes(urls, str(error))


def build_probe_route(hosting: Connection | None, environment: EnvironmentRef | None = None) -> ProbeRoute | None:
    """Return the route of a hosting connection, or None unless it is a runner's Compose or script target."""
    if hosting is None or hosting.runner is None:
        return None
    kind = get_provider(hosting.provider).runner_kind
    if kind is None or not kind.has_releases:
        return None
    name = str(hosting.settings.get("target", "")).strip()
    description = hosting.runner.inventory.get(kind, {}).get(name, {})
    return ProbeRoute(
        connection=hosting,
        label=f"{kind}.{name}",
        declared_url=str(description.get("url") or "").strip(),
        is_reported=bool(description),
        denial=get_denial(hosting.runner, environment) if environment else "",
    )


def _parse_endpoint(url: str) -> Endpoint | None:
    """Return the URL's host and port, or None if it is invalid.

    Uses the parser of the portal's own requests, so that the routing decision and the request agree on the host.
    """
    without_fragment, _, _ = url.partition("#")
    try:
        host, port = egress_policy.parse_host_and_port(without_fragment)
    except egress_policy.AddressNotAllowedError:
        return None
    return Endpoint(host, port)


def is_loopback(host: str) -> bool:
    """Return whether the host names the local machine, without resolving it."""
    return host in ("localhost", "::1") or host.startswith("127.")


def _build_unknown_outcomes(urls: Sequence[str], cause: str) -> list[ProbeOutcome]:
    return [ProbeOutcome(error=cause, is_unknown=True) for _ in urls]
