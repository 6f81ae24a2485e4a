"""Probes: single requests to public URLs. Redirects are left to `redirects`.

URLs are user input, so SSRF protection applies: only HTTPS on the default port unless the
operator has allowed the URL, and at most 2 MB read within 5 seconds. The runner that hosts an environment requests its
private URL; see `ProbeRoute`.

An environment's secret headers are added only here, for their own origin and paths. A response can repeat them, so
whatever is shown or stored from it must come from `mask` or `masked_response`.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import repeat
from urllib.parse import urlsplit

from apps.deployments.models import Environment
from apps.deployments.services import NO_HEADERS, SecretHeaders, SelectedHeaders
from apps.health.definition import build_url, list_paths
from apps.health.fingerprints import MAX_BODY_BYTES
from apps.health.probes.responses import is_origin_certificate_error
from apps.health.probes.streaming import StreamOutcome, read_stream
from apps.providers.runners import PUBLIC_PORTS, ProbeRoute
from rollback_portal.runner.network.edge_failures import EdgeFailure
from rollback_portal.runner.targets.probes import MAX_RESPONSE_BYTES, ProbeOutcome, ProbeRequest, get_read_limit
from rollback_portal.runner.targets.probes import METHODS as RUNNER_METHODS
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.http_client import LocalFailure
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import redact

NO_SELECTION = SelectedHeaders()
CREDENTIAL_HEADERS = frozenset({"Authorization", "Cookie"})
TIMEOUT_SECONDS = 5.0
MAX_CONCURRENT_REQUESTS = 64  # across all environments
# Only the callers' threads limit concurrency: waiting for a hanging site's connections would look like an outage.
ROUTE = http_client.Route(pool=http_client.Pool("probes", max_connections=2000))
REQUEST_LIMITS = http_client.Limits(
    TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, truncate=True, public_ports=PUBLIC_PORTS, times_server=True
)


@dataclass(frozen=True)
class ProbeResult:
    """The outcome of one request: a response, or an error message."""

    url: str = field(repr=False)
    response: http_client.Response | None = field(repr=False)
    error: str = ""
    local_failure: LocalFailure | None = None
    via_runner: bool = False
    is_unanswered: bool = False  # lost packets can explain the error
    was_sent: bool = True
    is_truncated: bool = False  # the body exceeds the read limit
    untrimmed_stream: StreamOutcome | None = field(default=None, repr=False)
    edge_failure: EdgeFailure | None = None
    headers: SelectedHeaders = NO_SELECTION

    @property
    def sent_credentials(self) -> bool:
        """Whether the request had a user's credentials, as opposed to a header that only bypasses a firewall."""
        return any(self.headers.is_for_path or name in CREDENTIAL_HEADERS for name in self.headers.values)

    def mask(self, text: str) -> str:
        return redact(text, self.headers.secrets)

    @property
    def masked_response(self) -> http_client.Response | None:
        if self.response is None or not self.headers.secrets:
            return self.response
        body = self.mask(self.response.body.decode(errors="surrogateescape")).encode(errors="surrogateescape")
        headers = {name: self.mask(value) for name, value in self.response.headers.items()}
        return replace(self.response, body=body, headers=headers)

    def trim(self) -> ProbeResult:
        """Return a copy with only the start of the body, which is enough for its fingerprint and version."""
        if self.response is None or len(self.response.body) <= MAX_BODY_BYTES:
            return self
        response = replace(self.response, body=self.response.body[:MAX_BODY_BYTES])
        return replace(self, response=response, is_truncated=True, untrimmed_stream=self.stream)

    @cached_property
    def stream(self) -> StreamOutcome:
        if self.untrimmed_stream:
            return self.untrimmed_stream
        return read_stream(self.response) if self.response else StreamOutcome()

    @property
    def effective_status(self) -> int | None:
        """The status, or that of an error which the page streamed after it."""
        return (self.stream.error_status or self.response.status) if self.response else None

    @property
    def status_text(self) -> str:
        """The status, with any error that followed it."""
        status = str(self.response.status) if self.response else "nothing"
        error = self.stream.error_status
        return f"{status} with a streamed error ({error.phrase})" if error else status

    @property
    def is_measured(self) -> bool:
        """Whether the result says anything about the application."""
        return self.local_failure is None and self.edge_failure is None

    @property
    def failed(self) -> bool:
        """Whether a visitor would have seen an error: no response, a status of 400 or above, or a streamed one."""
        return self.effective_status is None or self.effective_status >= 400

    @property
    def summary(self) -> str:
        """A short description, such as "/share returned 500"."""
        if not self.response:
            return self.error
        url_without_scheme = self.url.split("://", 1)[-1]
        _host, _, path = url_without_scheme.partition("/")
        return f"/{self.mask(path)} returned {self.status_text}"


def send_probes(
    requests: Sequence[ProbeRequest], route: ProbeRoute | None, method: str = "GET", headers: SecretHeaders = NO_HEADERS
) -> list[ProbeResult]:
    """Send the requests concurrently, from the portal or the environment's runner. Never raises."""
    urls = [request.url for request in requests]
    if headers.problem and any(map(headers.applies_to, urls)):  # the site's refusal could count against the release
        return [ProbeResult(url, None, headers.problem, LocalFailure.CONFIGURATION) for url in urls]
    runner_route = route if route and method in RUNNER_METHODS and route.handles(urls) else None
    selections = [headers.select(url, runner_route) for url in urls]
    if runner_route:
        results = _probe_on_runner(requests, method, selections, runner_route)
    elif len(urls) == 1:  # stay in this thread, whose requests a run's log captures
        results = [_probe_directly(requests[0], method, selections[0])]
    else:
        with ThreadPoolExecutor(min(MAX_CONCURRENT_REQUESTS, len(urls) or 1), thread_name_prefix="probe") as executor:
            results = list(executor.map(_probe_directly, requests, repeat(method), selections))
    return [replace(result, headers=selection) for result, selection in zip(results, selections, strict=True)]


def probe_url(
    url: str,
    route: ProbeRoute | None,
    method: str = "GET",
    headers: SecretHeaders = NO_HEADERS,
    *,
    as_browser: bool = False,
) -> ProbeResult:
    """Request one URL. Never raises."""
    return send_probes([ProbeRequest(url, as_browser)], route, method, headers)[0]


def _probe_on_runner(
    requests: Sequence[ProbeRequest], method: str, selections: Sequence[SelectedHeaders], route: ProbeRoute
) -> list[ProbeResult]:
    requests = [
        replace(request, secret_headers=selection.values)
        for request, selection in zip(requests, selections, strict=True)
    ]
    max_bytes = get_read_limit(len(requests))
    return [
        _parse_outcome(request.url, method, outcome, max_bytes)
        for request, outcome in zip(requests, route.send(requests, method), strict=True)
    ]


def _parse_outcome(url: str, method: str, outcome: ProbeOutcome, max_bytes: int) -> ProbeResult:
    if outcome.response is None:
        local_failure = LocalFailure.RUNNER if outcome.is_unknown else None
        return ProbeResult(
            url, None, sanitise_text(outcome.error), local_failure, via_runner=True, edge_failure=outcome.edge_failure
        )
    request = _build_request(ProbeRequest(url), method)
    try:
        response = http_client.decode_routed_response(request, outcome.response, REQUEST_LIMITS)
    except ProviderError as error:
        return ProbeResult(url, None, str(error), via_runner=True)
    if is_origin_certificate_error(response):
        return _build_edge_result(url, EdgeFailure.ORIGIN_CERTIFICATE, via_runner=True)
    response = replace(response, certificate=outcome.certificate)
    is_truncated = len(outcome.response.body) > max_bytes or len(response.body) >= MAX_RESPONSE_BYTES
    return ProbeResult(url, response, via_runner=True, is_truncated=is_truncated)


def _probe_directly(request: ProbeRequest, method: str, headers: SelectedHeaders) -> ProbeResult:
    url = request.url
    try:
        response = fetch(url, method, request.cookie, headers, request.as_browser)
    except http_client.TransportError as error:
        if error.edge_failure and not error.local_failure:  # a local failure's own message is more specific
            return _build_edge_result(url, error.edge_failure, error.tls_cause)
        prefix = "The request failed on the portal's side. " if error.local_failure is LocalFailure.NETWORK else ""
        return ProbeResult(
            url,
            None,
            f"{prefix}{error} {error.tls_cause}".strip(),
            error.local_failure,
            is_unanswered=error.is_unanswered and not error.local_failure,
            was_sent=not isinstance(error, http_client.NotSentError),
            edge_failure=error.edge_failure,
        )
    if is_origin_certificate_error(response):
        return _build_edge_result(url, EdgeFailure.ORIGIN_CERTIFICATE)
    return ProbeResult(url, response, is_truncated=len(response.body) >= MAX_RESPONSE_BYTES)


def _build_edge_result(url: str, failure: EdgeFailure, cause: str = "", *, via_runner: bool = False) -> ProbeResult:
    message = f"{failure.describe(urlsplit(url).netloc)}. {cause}".strip()
    return ProbeResult(url, None, message, via_runner=via_runner, edge_failure=failure)


def fetch(
    url: str, method: str = "GET", cookie: str = "", headers: SelectedHeaders = NO_SELECTION, as_browser: bool = False
) -> http_client.Response:
    """Send one request, and return the response unmasked. Raises TransportError with a user-facing message."""
    probe = ProbeRequest(url, as_browser, cookie, headers.values)
    return http_client.send(_build_request(probe, method, headers.secrets), REQUEST_LIMITS)


def _build_request(probe: ProbeRequest, method: str, secrets: tuple[str, ...] = ()) -> http_client.Request:
    display_name = urlsplit(probe.url).netloc or probe.url[:100]
    return http_client.Request(display_name, method, probe.url, probe.headers, secrets=secrets, route=ROUTE)


def list_signed_in_paths(environment: Environment) -> list[str]:
    """Return the monitored paths that are requested with a user's credentials. No secret is read."""
    headers = SecretHeaders.from_names(environment.public_url, environment.monitoring.header_names)
    selections = {path: headers.select(build_url(environment, {"path": path})) for path in list_paths(environment)}
    return [
        path
        for path, selection in selections.items()
        if selection.is_for_path or not CREDENTIAL_HEADERS.isdisjoint(selection.values)
    ]
