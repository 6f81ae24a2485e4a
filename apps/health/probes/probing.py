"""Requests an environment's paths and decides what each response counts as. Call it outside a transaction.

Synthetic checks, release verification and the checks of a run all count requests here.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property, partial
from http import HTTPStatus
from statistics import median
from urllib.parse import urlsplit

from apps.deployments.models import MAX_PATH_LENGTH, Environment
from apps.deployments.services import SecretHeaders, load_headers
from apps.health.definition import build_url, is_version_api, list_round_paths
from apps.health.fingerprints import build_fingerprint
from apps.health.models import MAX_DETAIL_LENGTH, SampleProblem
from apps.health.path_types import UNAVAILABLE_STATUSES, Fingerprint
from apps.health.probes.new_redirects import attribute_redirect
from apps.health.probes.new_rejections import began_with_release
from apps.health.probes.page_text import contains_text
from apps.health.probes.reachability import attribute_timeouts
from apps.health.probes.redirects import RedirectChain, follow_urls
from apps.health.probes.responses import CacheState, Responder, is_prerendered
from apps.health.probes.stale_copies import await_refreshes, list_cache_states
from apps.health.probes.streaming import may_stream
from apps.providers.runners import ProbeRoute
from rollback_portal.runner.network.edge_failures import EdgeFailure

RESPONDER_NAMES = {
    Responder.CACHE: "a cache",
    Responder.CHALLENGE: "a bot challenge or firewall",
    Responder.RATE_LIMIT: "a rate limit",
    Responder.SIGN_IN: "a sign-in check",
}
ADVICE = {
    Responder.CACHE: "Add a path that is not cached, or mark the site as static.",
    Responder.CHALLENGE: "Add a secret header that the firewall lets through.",
    Responder.RATE_LIMIT: "Exempt the checks with a secret header, or increase their interval.",
    Responder.SIGN_IN: "Add a secret header that signs in to this path.",
    Responder.OTHER_SITE: "Use the final address as the public URL. If that is a sign-in page, add a secret header.",
}
EDGE_ADVICE = {
    EdgeFailure.CERTIFICATE_EXPIRED: "Renew it.",
    EdgeFailure.CERTIFICATE_MISMATCH: "Install one that covers this name, or correct the URL or its DNS record.",
    EdgeFailure.ORIGIN_CERTIFICATE: "Install a valid certificate on the origin server.",
    EdgeFailure.CERTIFICATE_NOT_YET_VALID: "Check its start date, and the {sender}'s clock.",
    EdgeFailure.CERTIFICATE_UNTRUSTED: (
        "Check that the server sends its intermediate certificates. For a private CA, set SSL_CERT_FILE on the "
        "{sender}."
    ),
    EdgeFailure.TLS_REJECTED: (
        "Check that the server has a certificate for this name, accepts TLS 1.2 or later, and needs no client "
        "certificate."
    ),
    EdgeFailure.DNS: "Check the host name, its DNS record and the {sender}'s resolver.",
    EdgeFailure.NETWORK: "Check the network, firewall and outbound proxy of the portal's server.",
    EdgeFailure.POLICY: "Correct the URL, or have its address allowed in OUTBOUND_ALLOW.",
}
ORIGIN_FAILURE_STATES = (CacheState.STALE, CacheState.ORIGIN_FAILED)  # a routine STALE is gone after `await_refreshes`
PASSWORD_FIELD_RE = re.compile(rb"""\stype=["']?password""", re.IGNORECASE)


class Doubt(Enum):
    """Why a response does not show whether the page works."""

    UNCONFIRMED_TEXT = ("without its required text, which it has never had", "Correct the text, or remove it.")
    UNREAD_TEXT = ("without its required text in the part that was read", "Require text nearer the start of the page.")
    UNREAD_STREAM = ("with a page too large to read to its end", "Require text on this path, or use a smaller page.")
    BROWSER_RETRY = (
        "with a component that failed on the server, and may work in a browser",
        "Fix the error, or require text that shows that the page works.",
    )
    STALE_COPY = (
        "with a stale copy that a cache could not refresh",
        "Check that the origin server can serve this path, or monitor an uncached path instead.",
    )
    REJECTED_HEADERS = (
        "despite the secret headers",
        "They may have expired or lack access: enter new ones. If they are valid, check the release's sign-in.",
    )
    LEFT_HEADER_PATH = (
        "outside the path of its secret header",
        "If that is a sign-in page, enter a new header. Otherwise monitor that page, with a header for it.",
    )
    OTHER_RUNNER = ("without the secret headers, which were not entered for this runner", "Enter them again.")

    def __init__(self, description: str, advice: str) -> None:
        self.description = description
        self.advice = advice


@dataclass(frozen=True)
class PathResult:
    """One request for a path, with its redirects. Required text that is not confirmed may have a typo."""

    path: str
    chain: RedirectChain
    is_static: bool = False
    required_text: str = ""
    is_text_confirmed: bool = True
    is_rejected_by_release: bool = False  # its predecessor accepted the same secret headers

    def trim(self) -> None:
        """Cache everything that reads the whole body, and then keep only its start."""
        _ = self.chain.responder, self.has_text, self.sign_in_doubt, self.doubt, self.is_counted
        self.chain.hops[-1] = self.chain.final.trim()

    @cached_property
    def is_counted(self) -> bool:
        """Whether the result says anything about the release."""
        response = self.chain.final.response
        if response is None:
            return self.chain.final.is_measured
        if self.is_rejected_by_release:
            return True
        if self.sign_in_doubt:
            return False
        if self.chain.responder is Responder.CACHE and self.doubt is Doubt.STALE_COPY:  # it may predate the release
            return False
        if self.chain.responder is Responder.CACHE and not self.is_static:
            # The build cache belongs to the release, so a page from it can fail but not pass.
            return self._has_error and is_prerendered(response)
        if self.doubt is Doubt.UNREAD_TEXT and self.is_text_confirmed:
            return False
        return self.chain.responder in (Responder.APPLICATION, Responder.CACHE)

    @property
    def failed(self) -> bool:
        """Whether the result counts as a failure: no response, an error, a broken redirect or missing text."""
        return self.is_counted and self._has_error

    @property
    def _has_error(self) -> bool:
        return self.chain.final.failed or self.chain.stop_reason is not None or self.lacks_text

    @property
    def is_client_error(self) -> bool:
        """Whether it failed as a wrong path would: with a 4xx status or a broken redirect."""
        status = self.chain.final.effective_status
        return self.failed and not self.lacks_text and status is not None and status < HTTPStatus.INTERNAL_SERVER_ERROR

    @property
    def has_page(self) -> bool:
        """Whether the site's own page arrived without an error."""
        is_own_response = self.chain.responder in (Responder.APPLICATION, Responder.CACHE)
        return is_own_response and not self.chain.final.failed and self.chain.stop_reason is None

    @cached_property
    def has_text(self) -> bool | None:
        """Whether the page has its required text. None if that is unknown, or none is required."""
        return contains_text(self.chain.final, self.required_text) if self.required_text and self.has_page else None

    @property
    def lacks_text(self) -> bool:
        return self.has_text is False and self.is_text_confirmed and not self.sign_in_doubt

    @cached_property
    def sign_in_doubt(self) -> Doubt | None:
        """Why the secret headers may not have signed the request in. An expired one must not fail a release."""
        chain, final = self.chain, self.chain.final
        if final.response is None or self.has_text or self.is_rejected_by_release:
            return None
        is_refused = chain.responder is Responder.SIGN_IN
        is_other_site = chain.responder is Responder.OTHER_SITE
        withheld = any(hop.headers.withheld for hop in chain.hops)
        if withheld and (is_refused or is_other_site or self.has_text is False):
            return Doubt.OTHER_RUNNER
        if chain.first.headers.is_for_path and (is_other_site or (self.has_page and not final.headers.is_for_path)):
            return Doubt.LEFT_HEADER_PATH
        if not any(hop.headers.values for hop in chain.hops):
            return None
        is_redirected = urlsplit(chain.first.url).path.rstrip("/") != urlsplit(final.url).path.rstrip("/")
        if self.has_text is False:
            is_refused = chain.first.sent_credentials and (is_redirected or self._asks_for_password())
        elif is_redirected and self.has_page and chain.first.headers.is_for_path:
            is_refused = self._asks_for_password()
        return Doubt.REJECTED_HEADERS if is_refused else None

    @property
    def fails_if_headers_are_valid(self) -> bool:
        """Whether only a possibly expired credential excuses it. A redirect alone may lead to a page that has moved."""
        if self.sign_in_doubt not in (Doubt.REJECTED_HEADERS, Doubt.LEFT_HEADER_PATH):
            return False
        if self.has_text is False:
            return self.is_text_confirmed and self.chain.responder is Responder.APPLICATION
        return self.chain.final.failed and bool(self.chain.final.headers.values)

    @property
    def is_signed_in(self) -> bool:
        """Whether a request with credentials got a page, and not a sign-in form."""
        return self.has_page and self.chain.final.sent_credentials and not self._asks_for_password()

    def _asks_for_password(self) -> bool:
        return bool(self.chain.final.response and PASSWORD_FIELD_RE.search(self.chain.final.response.body))

    @cached_property
    def doubt(self) -> Doubt | None:
        if self.sign_in_doubt:
            return self.sign_in_doubt
        if self._has_stale_copy():
            return Doubt.STALE_COPY
        final = self.chain.final
        if final.response is None or not self.has_page or self.has_text or self.lacks_text:
            return None
        if self.required_text:
            return Doubt.UNREAD_TEXT if self.has_text is None else Doubt.UNCONFIRMED_TEXT
        if self.chain.responder is Responder.CACHE:
            return None
        if final.stream.is_retried_in_browser:
            return Doubt.BROWSER_RETRY
        return Doubt.UNREAD_STREAM if final.is_truncated and may_stream(final.response) else None

    @property
    def reports_origin_failure(self) -> bool:
        """Whether a cache says outright that it answered because the origin server failed."""
        return self.doubt is Doubt.STALE_COPY and CacheState.ORIGIN_FAILED in list_cache_states(self.chain)

    def _has_stale_copy(self) -> bool:
        """Return True if a cache stood in for the origin server, for the page or for a redirect that led to it."""
        if self.chain.responder is Responder.APPLICATION and self._has_error:
            return False  # the application's own error says more than a stale redirect to it
        return any(state in ORIGIN_FAILURE_STATES for state in list_cache_states(self.chain))

    @property
    def page(self) -> str:
        """The page that answered: the path itself, or where its redirects led."""
        return self.path if len(self.chain.hops) == 1 else self.chain.format_url(self.chain.final.url)

    @property
    def latency_ms(self) -> float | None:
        """The time of the whole redirect chain, or None if it did not end in a response that counts."""
        return 1000 * self.chain.seconds if self.is_counted and self.chain.final.response else None

    @property
    def summary(self) -> str:
        """A short description, such as "/ returned 200 from a cache"."""
        responder = self.chain.responder
        if self.lacks_text:
            return f"{self.chain.summary} without “{self.required_text}”"
        if self.is_rejected_by_release:
            return f"{self.chain.summary} despite secret headers that worked until this release"
        if self.doubt:
            return f"{self.chain.summary} {self.doubt.description}"
        if responder in RESPONDER_NAMES:
            return f"{self.chain.summary} from {RESPONDER_NAMES[responder]}"
        return self.chain.summary

    @property
    def advice(self) -> str:
        """What to change so that the result counts, or "" if it does."""
        responder = self.chain.responder
        if self.doubt:
            return self.doubt.advice
        if failure := self.chain.final.edge_failure:
            return EDGE_ADVICE[failure].format(sender="runner" if self.chain.final.via_runner else "portal")
        if responder is None or self.is_counted:
            return ""
        return ADVICE[responder]

    @property
    def explanation(self) -> str:
        """The summary and the advice, short enough to be stored."""
        summary = self.summary[: MAX_DETAIL_LENGTH - len(f". {self.advice}")]
        return f"{summary.rstrip('.')}. {self.advice}".strip()


@dataclass(frozen=True)
class PathTotals:
    """The results of one path that count. The fields are those of a `VerificationSample`."""

    path: str
    page: str = ""
    requests: int = 0
    failures: int = 0
    client_errors: int = 0
    unavailable: int = 0
    latency_ms: float | None = None
    problem: SampleProblem = SampleProblem.NONE
    detail: str = ""  # the first failure, or why nothing counted
    status: int | None = None  # of the last failure, or else the last response
    fingerprint: Fingerprint | None = None
    edge_failure: str = ""
    is_signed_in: bool = False


def probe_paths(
    environment: Environment,
    route: ProbeRoute | None,
    paths: Sequence[str] | None = None,
    headers: SecretHeaders | None = None,
    *,
    deployment_url: str = "",
    keep_bodies: bool = False,
) -> list[PathResult]:
    """Request the paths concurrently, by default those of one round. Never raises.

    Without `headers`, it loads the secret headers, which takes a query if the environment has any.
    A `deployment_url` replaces the public URL. Its redirects are not followed, as they may lead to another release.
    Callers hold many results at once, so their bodies are trimmed unless `keep_bodies` is set.
    """
    paths = list_round_paths(environment) if paths is None else paths
    urls = [build_url(environment, {"path": path}, deployment_url) for path in paths]
    api_urls = (
        [build_url(environment, environment.version_endpoint, deployment_url)] if is_version_api(environment) else []
    )
    headers = headers or load_headers(environment)
    follow = partial(
        follow_urls,
        route=route,
        headers=headers,
        api_urls=api_urls,
        follow_redirects=not deployment_url,
    )
    chains = attribute_timeouts(follow(urls), environment, route, retry=follow)
    chains = await_refreshes(chains, retry=follow)
    monitoring = environment.monitoring
    results = [
        PathResult(
            path,
            attribute_redirect(chain, environment, path),
            monitoring.is_static,
            required_text=monitoring.required_text.get(path, ""),
            is_text_confirmed=path not in monitoring.unconfirmed_paths,
        )
        for path, chain in zip(paths, chains, strict=True)
    ]
    if not deployment_url:
        results = _attribute_rejections(results, environment, headers)
    if not keep_bodies:
        for result in results:
            result.trim()
    return results


def _attribute_rejections(
    results: list[PathResult], environment: Environment, headers: SecretHeaders
) -> list[PathResult]:
    if headers.saved_at is None:
        return results
    rejected_paths = {result.path for result in results if result.fails_if_headers_are_valid}
    new_paths = {path for path in rejected_paths if began_with_release(environment, path, headers.saved_at)}
    return [
        replace(result, is_rejected_by_release=True)
        if result.path in new_paths and result.fails_if_headers_are_valid
        else result
        for result in results
    ]


def total_by_path(results: Iterable[PathResult]) -> list[PathTotals]:
    """Add up the results of each path, in the order in which the paths were requested."""
    results_by_path = defaultdict(list)
    for result in results:
        results_by_path[result.path[:MAX_PATH_LENGTH]].append(result)
    return [_total(path, path_results) for path, path_results in results_by_path.items()]


def _total(path: str, results: Sequence[PathResult]) -> PathTotals:
    counted = [result for result in results if result.is_counted]
    fingerprint = next(filter(None, map(_take_fingerprint, reversed(results))), None)
    if not counted:
        return PathTotals(
            path,
            problem=_get_problem(results[0]),
            detail=results[0].explanation,
            edge_failure=results[0].chain.final.edge_failure or "",
            status=results[-1].chain.status,
            fingerprint=fingerprint,
        )
    failures = [result for result in counted if result.failed]
    # A refused request or a stale copy is not counted, but the others must not pass the release without it.
    doubtful = [
        result
        for result in results
        if result.sign_in_doubt or result.doubt is Doubt.STALE_COPY or (result.is_counted and result.doubt)
    ]
    doubt = doubtful[0].explanation if doubtful else ""
    statuses = [result.chain.status for result in failures]
    latencies = [result.latency_ms for result in counted if result.latency_ms is not None]
    pages = [result.page for result in counted if not result.failed]
    return PathTotals(
        path,
        page=pages[-1][:MAX_PATH_LENGTH] if pages else "",
        requests=len(counted),
        failures=len(failures),
        client_errors=sum(result.is_client_error for result in failures),
        unavailable=sum(status is None or status in UNAVAILABLE_STATUSES for status in statuses),
        latency_ms=round(median(latencies), 1) if latencies else None,
        problem=SampleProblem.INCOMPLETE if doubt else SampleProblem.NONE,
        detail=failures[0].summary[:MAX_DETAIL_LENGTH] if failures else doubt,
        status=(failures or counted)[-1].chain.status,
        is_signed_in=any(result.is_signed_in for result in counted),
        fingerprint=fingerprint,
    )


def _take_fingerprint(result: PathResult) -> Fingerprint | None:
    """Identify the page that a visitor gets. Return None for an error, or if only the probe was turned away."""
    chain = result.chain
    if result.sign_in_doubt:
        return None
    if chain.responder is Responder.OTHER_SITE:
        return Fingerprint(chain.format_url(chain.location), is_redirected=True, is_other_site=True)
    is_page = result.is_counted or chain.responder is Responder.CACHE
    response = chain.final.masked_response
    if not is_page or result.failed or response is None or not response.ok:
        return None
    return build_fingerprint(response, chain.format_url(chain.final.url), is_redirected=len(chain.hops) > 1)


def _get_problem(result: PathResult) -> SampleProblem:
    if result.doubt or result.lacks_text:  # other paths must not pass the release
        return SampleProblem.INCOMPLETE
    if result.chain.responder is None:  # the request could not be made
        return SampleProblem.SOURCE_ERROR
    return SampleProblem.CACHED if result.chain.responder is Responder.CACHE else SampleProblem.NO_DATA
