"""Requests the monitored paths for a target trial, and judges the responses."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import asdict
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from django.utils import timezone

from apps.core.task_isolation import start_thread
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import SecretHeaders
from apps.health.assets import AssetCheck, AssetHistory, compare_with_baseline, describe_broken
from apps.health.models import VerificationSample
from apps.health.page_changes import find_changes
from apps.health.path_types import PathState
from apps.health.paths import MIN_FAILED_ROUNDS, judge_path
from apps.health.probes import (
    REDIRECT_STATUSES,
    Page,
    PathResult,
    Responder,
    check_assets,
    probe_paths,
    read_pages,
    total_by_path,
)
from apps.providers.runners import ProbeRoute
from apps.releases.targets.trial_results import PathOutcome

ROUND_COUNT = MIN_FAILED_ROUNDS + 1  # the first may be a cold start
RETRY_SECONDS = 1.0
PROTECTED_REMEDY = (
    "If deployment URLs are protected, enter the bypass header under Secret headers, and allow sending it to them."
)
REDIRECT_REMEDY = f"Monitor the page that it leads to, or exempt deployment URLs from the redirect. {PROTECTED_REMEDY}"
HOST_NAME_REMEDY = "Allow the portal to reach deployment URLs, and the application to answer at their host names."
CHANGED_REMEDY = "The live page has changed too. If that is intended, accept it on the service's page."
ASSET_REMEDY = "Open the deployment in a browser, and check that the page works."
RETRY_REMEDY = "Check again later."

Round = list[PathResult]


class Responses(NamedTuple):
    """What one URL returned during a trial. Slow assets must not hold back the rounds, which may show a failure."""

    rounds: Sequence[Round] = ()
    assets: Future[AssetCheck] | None = None


def request_site(
    environment: Environment,
    route: ProbeRoute | None,
    headers: SecretHeaders,
    deployment_url: str = "",
    *,
    include_assets: bool = True,
) -> Responses:
    """Request the paths in rounds, and then start to request their assets."""
    probe = partial(probe_paths, environment, route, headers=headers, deployment_url=deployment_url, keep_bodies=True)
    rounds = request_rounds(probe)
    request_assets = partial(_request_assets, read_pages(rounds[-1]), route, headers)
    return Responses(rounds, start_thread(request_assets, name="target trial") if include_assets else None)


def _request_assets(pages: Sequence[Page], route: ProbeRoute | None, headers: SecretHeaders) -> AssetCheck:
    check = check_assets(pages, route, headers)
    if not check.broken:
        return check
    time.sleep(RETRY_SECONDS)  # as with a path, one failure is not enough
    return check_assets(pages, route, headers)


def judge_assets(
    environment: Environment, outcomes: dict[str, PathOutcome], check: AssetCheck, deployment: Deployment | None
) -> dict[str, PathOutcome]:
    """Return the outcomes with broken assets applied. One that may always have been broken makes its page unknown."""
    outcomes = dict(outcomes)
    for asset in compare_with_baseline(environment, check, deployment).faults:
        detail = f"{describe_broken([asset])}."
        if asset.history is AssetHistory.NEW:
            outcome = PathOutcome(state=PathState.FAILING, status=HTTPStatus.OK.value, detail=detail)
        else:
            outcome = PathOutcome(detail=detail, remedy=ASSET_REMEDY)
        outcomes |= {path: outcome for path in asset.paths if not outcomes[path].is_faulty}
    return outcomes


def request_rounds(probe: Callable[[], Round]) -> list[Round]:
    """Call `probe` for each round, pausing after a failure so that one blip cannot span two rounds."""
    rounds = [probe()]
    while len(rounds) < ROUND_COUNT:
        if any(result.failed for result in rounds[-1]):
            time.sleep(RETRY_SECONDS)
        rounds.append(probe())
    return rounds


def judge_responses(
    environment: Environment, rounds: Sequence[Round], deployment: Deployment | None = None
) -> dict[str, PathOutcome]:
    """Judge each path by the rules of synthetic checks, ignoring a failure in the first round.

    `deployment` served the responses, by default the live one.
    """
    samples = [
        VerificationSample(measured_at=timezone.now(), **asdict(totals))
        for index, results in enumerate(rounds)
        for totals in total_by_path(results)
        if index or not totals.failures
    ]
    changes = find_changes(environment, samples, deployment)
    outcomes = {}
    for path, last_result in {result.path: result for result in rounds[-1]}.items():
        verdict = judge_path([sample for sample in samples if sample.path == path], environment.error_threshold_percent)
        if verdict.state is PathState.FAILING:
            outcome = PathOutcome(state=verdict.state, status=verdict.status, detail=_end_sentence(verdict.detail))
        elif verdict.state is PathState.UNKNOWN:
            detail = f"{path} failed only once." if verdict.failures else _end_sentence(last_result.summary)
            outcome = PathOutcome(detail=detail, remedy=last_result.advice or RETRY_REMEDY)
        elif path in changes:
            detail = _end_sentence(changes[path].description)
            outcome = PathOutcome(state=PathState.CHANGED, status=verdict.status, detail=detail)
        elif last_result.doubt:
            outcome = PathOutcome(detail=_end_sentence(last_result.summary), remedy=last_result.advice)
        else:
            outcome = PathOutcome(state=verdict.state, status=verdict.status)
        outcomes[path] = outcome
    return outcomes


def judge_deployment(
    environment: Environment, rounds: Sequence[Round], deployment: Deployment | None = None
) -> dict[str, PathOutcome]:
    """Judge the responses of a deployment URL. A path that is protected or redirects is unknown."""
    outcomes = judge_responses(environment, rounds, deployment)
    for result in (result for results in rounds for result in results):
        status = result.chain.final.effective_status
        is_denied = status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
        if is_denied or result.chain.responder in (Responder.SIGN_IN, Responder.CHALLENGE):
            detail = f"{result.path} is protected at the deployment URL."
            outcomes[result.path] = PathOutcome(status=status, detail=detail, remedy=PROTECTED_REMEDY)
        elif status in REDIRECT_STATUSES or result.chain.final.stream.location:
            detail = f"{result.path} redirects at the deployment URL."
            outcomes[result.path] = PathOutcome(status=status, detail=detail, remedy=REDIRECT_REMEDY)
    return outcomes


def apply_control(target: PathOutcome, live: PathOutcome, control: PathOutcome) -> PathOutcome:
    """Return the target's outcome, or unknown if the URL rather than the release may explain its failure.

    `control` is the live release at its own deployment URL. If that fails like the target and unlike the public URL,
    the application depends on its host name. If neither deployment URL responds, the portal may not reach them.
    """
    if not target.is_faulty:
        return target
    if target.state is PathState.CHANGED and live.state is PathState.CHANGED:  # as after an edit to shared content
        return PathOutcome(status=target.status, detail=target.detail, remedy=CHANGED_REMEDY)
    if target.is_unresponsive and control.status is None:
        return PathOutcome(detail=target.detail, remedy=HOST_NAME_REMEDY)
    failure = (target.state, target.status)
    differs_in_public = live.state is not PathState.UNKNOWN and (live.state, live.status) != failure
    if differs_in_public and (control.state, control.status) == failure:
        detail = f"{target.detail} The live release does the same, but only at its deployment URL."
        return PathOutcome(status=target.status, detail=detail, remedy=HOST_NAME_REMEDY)
    return target


def _end_sentence(text: str) -> str:
    return f"{text.rstrip('.')}."
