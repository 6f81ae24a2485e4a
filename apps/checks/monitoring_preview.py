"""Test now: requests an environment's paths, with settings that need not be saved, and explains each result."""

from __future__ import annotations

from collections import Counter
from copy import copy
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum
from http import HTTPStatus

from django.utils import timezone

from apps.accounts.authentication import count_attempt
from apps.accounts.permissions import Principal
from apps.checks.certificates import RENEWAL_ADVICE, find_certificate, format_time
from apps.core.api.problems import RateLimitError
from apps.core.exceptions import InvalidInputError
from apps.deployments import permissions, validation
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import (
    SecretHeaders,
    apply_change,
    clean_headers,
    find_probe_route,
    load_headers,
)
from apps.health.assets import ACCEPT_ASSETS_ADVICE, AssetCheck, compare_with_baseline, describe_broken
from apps.health.definition import list_paths, list_requested_paths
from apps.health.periods import is_rolling_out
from apps.health.probes import (
    Page,
    PathResult,
    Responder,
    check_assets,
    contains_text,
    describe_shell,
    list_shell_paths,
    list_text_suggestions,
    probe_paths,
    read_pages,
)
from apps.providers.runners import ProbeRoute

MAX_TESTS_PER_MINUTE = 12  # for each user
MAX_TEXT_CANDIDATES = 10  # for each path
RESPONDER_LABELS = {
    Responder.APPLICATION: "Application",
    Responder.CACHE: "Cache",
    Responder.CHALLENGE: "Bot challenge or firewall",
    Responder.RATE_LIMIT: "Rate limit",
    Responder.SIGN_IN: "Sign-in check",
    Responder.OTHER_SITE: "Another site",
}


class PathOutcome(StrEnum):
    """How the result would count for a release."""

    PASSED = "passed"
    FAILED = "failed"
    NOT_COUNTED = "not_counted"


@dataclass(frozen=True)
class PathPreview:
    """The result for one path. `problem` says why it failed or does not count, unless the status says so."""

    path: str
    outcome: PathOutcome
    status: int | None
    redirected_to: str
    duration_ms: int | None
    responder: Responder | None
    problem: str
    advice: str
    required_text: str
    suggested_text: str
    suggested_header: str

    @property
    def responder_label(self) -> str:
        return RESPONDER_LABELS[self.responder] if self.responder else "No response"


@dataclass(frozen=True)
class MonitoringPreview:
    """The results for all paths. `daily_requests` is None unless checks run continuously."""

    paths: list[PathPreview]
    warnings: list[str]
    daily_requests: int | None
    asset_summary: str
    certificate_summary: str


def preview_monitoring(
    environment: Environment,
    *,
    by: Principal,
    change: MonitoringChange,
    public_url: str | None = None,
    version_path: str | None = None,
) -> MonitoringPreview:
    """Request each path as if the changes had been saved. Saves nothing. Call it outside a transaction.

    The environment itself may be unsaved. Only its saved hosting connection is used, because using a runner can need
    approval. Raises ForbiddenError, InvalidInputError or RateLimitError.
    """
    permissions.may_manage_services(by).raise_if_denied()
    route = None if environment._state.adding else find_probe_route(environment)
    candidate = copy(environment)
    if public_url is not None and public_url != environment.public_url:
        candidate.public_url = validation.clean_public_url(public_url, route.connection if route else None)
    if not candidate.public_url:
        raise InvalidInputError("Enter a public URL to test.", field="public_url")
    if version_path is not None:
        endpoint = {**environment.version_endpoint, "path": "/" + version_path.lstrip("/")}
        candidate.version_endpoint = endpoint if version_path else {}
    monitoring = apply_change(environment.monitoring, change, candidate.public_url)
    candidate.probe_settings = replace(monitoring, unconfirmed_paths=()).to_stored()  # so that a typo fails the test
    # Stored headers are bound to the saved origin, so another URL never receives them.
    headers = load_headers(candidate)
    if change.headers is not None:
        headers = clean_headers(change.headers, candidate.public_url, route)

    _check_rate_limit(by)
    results = probe_paths(candidate, route, list_paths(candidate), headers, keep_bodies=True)
    pages = read_pages(results)
    assets, asset_summary = _check_assets(candidate, route, headers, pages)
    shells = {page.path for page in pages if page.document.is_shell}  # their text is there even if the page stays blank
    is_signed_in = any(result.is_counted and result.is_signed_in for result in results if result.path not in shells)
    shell_warning = describe_shell(list_shell_paths(pages), len(results), is_signed_in=is_signed_in)
    suggestions = _suggest_text(candidate, route, headers, [result for result in results if result.path not in shells])
    daily_requests = candidate.monitoring.rounds_per_day * len(list_requested_paths(candidate))
    certificate_summary, certificate_warnings = _describe_certificate(results)
    return MonitoringPreview(
        paths=[_add_broken_assets(_explain(result, suggestions.get(result.path, "")), assets) for result in results],
        asset_summary=asset_summary,
        certificate_summary=certificate_summary,
        warnings=([shell_warning] if shell_warning else [])
        + certificate_warnings
        + _list_header_warnings(results, headers),
        daily_requests=daily_requests if candidate.monitoring.is_continuous else None,
    )


def _check_assets(
    environment: Environment, route: ProbeRoute | None, headers: SecretHeaders, pages: list[Page]
) -> tuple[AssetCheck, str]:
    """Return the check and its summary."""
    if is_rolling_out(environment):
        return AssetCheck(), "Scripts and stylesheets are not checked during a rollout."
    check = check_assets(pages, route, headers)
    if not environment._state.adding:
        check = compare_with_baseline(environment, check, environment.live)
    return check, check.summary


def _add_broken_assets(preview: PathPreview, check: AssetCheck) -> PathPreview:
    broken = [asset for asset in check.broken if preview.path in asset.paths]
    if not broken or preview.outcome is PathOutcome.FAILED:
        return preview
    if all(asset.url in check.accepted_urls for asset in broken):
        remark = f"{describe_broken(broken)}, which is a known problem."
        return replace(preview, problem=f"{remark} {preview.problem}".strip())
    advice = f"Check that the build includes every script and stylesheet. {ACCEPT_ASSETS_ADVICE}"
    return replace(preview, outcome=PathOutcome.FAILED, problem=f"{describe_broken(broken)}.", advice=advice)


def _describe_certificate(results: list[PathResult]) -> tuple[str, list[str]]:
    """Return a summary or, if the certificate is overdue for renewal, a warning."""
    certificate = find_certificate(results)
    if certificate is None:
        return "", []
    if certificate.renew_by <= timezone.now():
        return "", [f"{certificate.summary} {RENEWAL_ADVICE}"]
    return f"{certificate.summary} The portal warns if it is not renewed by {format_time(certificate.renew_by)}.", []


def _check_rate_limit(by: Principal) -> None:
    now = timezone.now()
    if count_attempt(f"monitoring-test:{by.pk}:{now:%H%M}", timedelta(minutes=1)) > MAX_TESTS_PER_MINUTE:
        raise RateLimitError(
            f"You can run {MAX_TESTS_PER_MINUTE} tests a minute. Try again shortly.", retry_after=60 - now.second
        )


def _suggest_text(
    environment: Environment, route: ProbeRoute | None, headers: SecretHeaders, results: list[PathResult]
) -> dict[str, str]:
    """Return text for each page that has none, if a second request has it too. Prefer text that no other page has."""
    candidates = {
        result.path: list_text_suggestions(response)[:MAX_TEXT_CANDIDATES]
        for result in results
        if result.has_page and not result.sign_in_doubt and (response := result.chain.final.masked_response)
    }
    page_counts = Counter(text for texts in candidates.values() for text in set(texts))
    paths = [result.path for result in results if candidates.get(result.path) and not result.has_text]
    suggestions = {}
    for repeat in probe_paths(environment, route, paths, headers, keep_bodies=True):
        texts = sorted(candidates[repeat.path], key=lambda text: page_counts[text]) if repeat.has_page else []
        suggestions[repeat.path] = next((text for text in texts if contains_text(repeat.chain.final, text)), "")
    return suggestions


def _explain(result: PathResult, suggested_text: str) -> PathPreview:
    chain = result.chain
    has_problem = (
        (chain.stop_reason and result.failed) or result.lacks_text or result.doubt or chain.final.stream.error_status
    )
    outcome = PathOutcome.FAILED if result.failed else PathOutcome.PASSED
    # A redirect that was not followed ends the chain, so its target is not among the hops.
    final_url = chain.location if chain.stop_reason or len(chain.hops) > 1 else ""
    return PathPreview(
        path=result.path,
        outcome=outcome if result.is_counted and not result.doubt else PathOutcome.NOT_COUNTED,
        status=chain.status,
        redirected_to=chain.format_url(final_url) if final_url else "",
        duration_ms=round(1000 * chain.seconds) if chain.final.response else None,
        responder=chain.responder,
        problem=f"{result.summary}." if has_problem else chain.final.error,
        advice=_get_advice(result),
        required_text=result.required_text,
        suggested_text=suggested_text,
        suggested_header=_suggest_header(result),
    )


def _suggest_header(result: PathResult) -> str:
    """Return the key of a secret header for a path that asks for credentials and has none, or ""."""
    chain = result.chain
    is_refused = chain.final.effective_status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
    if not is_refused or chain.responder is Responder.CHALLENGE:
        return ""
    if chain.first.sent_credentials or chain.first.headers.withheld:
        return ""
    return f"{result.path.partition('?')[0]} Authorization"


def _get_advice(result: PathResult) -> str:
    chain = result.chain
    if result.is_rejected_by_release:
        return "The secret headers worked until this release. Check its sign-in, or enter new ones if it needs them."
    if key := _suggest_header(result):
        return f"If this path needs a sign-in, add a secret header for it, such as “{key}: Bearer TOKEN”."
    if result.lacks_text:
        return "Check its spelling and capitals. Text that a script adds in the browser cannot be required."
    if not result.is_counted or result.doubt:
        return result.advice
    status = chain.final.effective_status
    if status is None:
        return "Check that the application is running and reachable at the public URL."
    if chain.stop_reason:
        return "Fix the redirect, or use another path."
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return "The application or its proxy returned an error. Check their logs."
    if result.failed:
        return "Check the path. It must answer a GET request without an error."
    if result.page.rstrip("/") != result.path.partition("?")[0].rstrip("/") and len(chain.hops) > 1:
        return f"This measures {result.page}. If that is a sign-in page, add a secret header for this path."
    return ""


def _list_header_warnings(results: list[PathResult], headers: SecretHeaders) -> list[str]:
    """Say where the secret headers were not sent."""
    if not headers.values:
        return []
    hops = [hop for result in results for hop in result.chain.hops]
    warnings = []
    if any(hop.via_runner and headers.list_keys(hop.url) and not hop.headers.values for hop in hops):
        warnings.append("The secret headers were not entered for this runner, so it sent none. Enter them again.")
    used_keys = {key for hop in hops for key in headers.list_keys(hop.url)}
    if any(headers.applies_to(hop.url) for hop in hops):
        warnings += [f"The header “{key}” covers no monitored path." for key in headers.values if key not in used_keys]
    if any(not headers.applies_to(hop.url) for hop in hops):
        warnings.append("The secret headers were not sent to every URL. They go only to their own origin.")
    return warnings
