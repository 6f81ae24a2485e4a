"""Tries a rollback target at the URL where its host keeps it, and compares it with the live release.

The URL comes from the host's current report and is never stored, so no registration or user can supply one.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from datetime import datetime, timedelta
from functools import partial
from urllib.parse import urlsplit

from django.db import transaction
from django.db.models import Q

from apps.core.clock import database_now
from apps.core.task_isolation import start_thread
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import find_probe_route, load_headers, load_trial_headers
from apps.health.assets import AssetCheck
from apps.health.definition import list_paths
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.periods import PeriodKind, get_current_period, is_rolling_out
from apps.releases.targets.trial_requests import (
    RETRY_REMEDY,
    Responses,
    Round,
    apply_control,
    judge_assets,
    judge_deployment,
    judge_responses,
    request_site,
)
from apps.releases.targets.trial_results import PathComparison, PathOutcome, Trial, get_stored_trial
from apps.releases.tracking.host import HostReport, fetch_host_report, get_hosting_connection
from apps.timeline.isolation.row_security import release_connection

TIMEOUT_SECONDS = 25.0  # enough for every request to time out
LIVE_WINDOW = timedelta(minutes=5)
UNKNOWN = PathOutcome()
UNFINISHED = PathOutcome(detail="The deployment URL did not respond in time.", remedy=RETRY_REMEDY)


def try_target(target: Deployment, *, within_seconds: float = TIMEOUT_SECONDS) -> Trial | None:
    """Run a trial and store it on the deployment. Call it outside a transaction.

    Returns None without a request if trials are off, the environment is archived or the target is live.
    """
    deadline = time.monotonic() + within_seconds
    started_at = database_now()
    consenting = Environment.objects.active().filter(pk=target.environment_id, tries_target=True)
    environment = consenting.select_related("live").prefetch_related("connections__connection").first()
    if environment is None or environment.live_id == target.pk:
        return None
    report = fetch_host_report(environment, within_seconds=within_seconds)
    if report is None:
        return None

    target_call = _start_deployment_requests(environment, report, target)
    route, headers = find_probe_route(environment), load_headers(environment)
    is_settled = _stayed_live(environment, report, started_at) and not is_rolling_out(environment)
    live_call = _start_requests(partial(request_site, environment, route, headers, include_assets=is_settled))
    control_call = _start_deployment_requests(environment, report, environment.live) if target_call else None
    target_rounds, target_assets = _wait_for_responses(target_call, deadline)
    live_rounds, live_assets = _wait_for_responses(live_call, deadline)
    control_rounds, control_assets = _wait_for_responses(control_call, deadline)

    outcomes = judge_deployment(environment, target_rounds, target) if target_rounds else {}
    outcomes = judge_assets(environment, outcomes, target_assets, target)
    if target_call and not target_rounds and (earlier := get_stored_trial(target)):
        # A target that hangs outlasts a short deadline, which must not clear its known failure.
        outcomes = {row.path: row.target for row in earlier.paths if row.target.is_unresponsive}
    controls = judge_deployment(environment, control_rounds) if control_rounds else {}
    controls = judge_assets(environment, controls, control_assets, environment.live)
    live_outcomes = judge_assets(environment, _judge_live(environment, live_rounds), live_assets, environment.live)
    stayed_live = _stayed_live(environment, report, started_at)
    untried = UNFINISHED if target_call else _explain_missing_url(report)
    comparisons = []
    for path in list_paths(environment):
        live = live_outcomes.get(path, UNKNOWN)
        outcome = apply_control(outcomes.get(path, untried), live, controls.get(path, UNKNOWN))
        comparisons.append(PathComparison(path=path, live=live if stayed_live else UNKNOWN, target=outcome))

    trial = Trial(
        checked_at=started_at,
        live_version=environment.live.version if environment.live else "",
        target_version=target.version,
        paths=comparisons,
        live_name=environment.live.get_name_beside(target) if environment.live else "",
        target_name=target.get_name_beside(environment.live),
    )
    _store(target, trial)
    return trial


def _start_deployment_requests(
    environment: Environment, report: HostReport, deployment: Deployment | None
) -> Future[Responses] | None:
    """Start the requests to a deployment's own URL. Return None if it has none, or has never served production."""
    hosted = report.find(deployment) if deployment else None
    host = get_hosting_connection(environment)
    if not (host and hosted and hosted.ready and hosted.immutable_url) or hosted.served_production is False:
        return None
    url = hosted.immutable_url.rstrip("/")
    if not urlsplit(url).path:
        url += urlsplit(environment.public_url).path  # monitored paths are relative to it
    headers = load_trial_headers(environment, host, url)
    return _start_requests(partial(request_site, environment, None, headers, url))


def _start_requests(request: Callable[[], Responses]) -> Future[Responses]:
    return start_thread(request, name="target trial")


def _wait_for_responses(call: Future[Responses] | None, deadline: float) -> tuple[Sequence[Round], AssetCheck]:
    """Return the call's rounds and asset check. Each is empty if it has not finished by the deadline."""
    if call is None:
        return (), AssetCheck()
    release_connection()
    wait([call], timeout=max(deadline - time.monotonic(), 0))
    rounds, assets = call.result() if call.done() else Responses()
    if assets:
        wait([assets], timeout=max(deadline - time.monotonic(), 0))
    return rounds, assets.result() if assets and assets.done() else AssetCheck()


def _stayed_live(environment: Environment, report: HostReport, since: datetime) -> bool:
    """Return True unless the public URL may have served another release than the live one during the trial."""
    if environment.live is None or get_current_period(environment, since).kind is not PeriodKind.SERVING:
        return False
    if report.live and (report.live.moving_to or report.live.reference != environment.live.reference):
        return False
    runs = environment.rollbacks.filter(Q(finished_at=None) | Q(finished_at__gte=since))
    return not runs.exclude(first_call_at=None).exists()


def _judge_live(environment: Environment, rounds: Sequence[Round]) -> dict[str, PathOutcome]:
    """Judge the public URL. Recent synthetic checks count too, since a few requests can miss an intermittent fault."""
    outcomes = judge_responses(environment, rounds) if rounds else {}
    now = database_now()
    since = max(now - LIVE_WINDOW, get_current_period(environment, now).start)
    for path, verdict in judge_paths(environment, since, now).items():
        if verdict.state is PathState.FAILING and outcomes.get(path, UNKNOWN).state is not PathState.FAILING:
            outcomes[path] = PathOutcome(state=verdict.state, status=verdict.status, detail=verdict.detail)
    return outcomes


def _explain_missing_url(report: HostReport) -> PathOutcome:
    if report.problem:
        return PathOutcome(detail=report.problem, remedy="Check the hosting connection.")
    return PathOutcome(
        detail=f"{report.host} lists no URL for it as an earlier production deployment.",
        remedy="Use a target that the host still serves.",
    )


@transaction.atomic
def _store(target: Deployment, trial: Trial) -> None:
    """Store the trial, unless one that began later has finished first."""
    locked = Deployment.objects.select_for_update(no_key=True).filter(pk=target.pk).first()
    if locked is None:  # merged into another row
        return
    stored = get_stored_trial(locked)
    if stored is None or not trial.checked_at < stored.checked_at <= database_now():
        locked.stored_trial = trial.model_dump(mode="json")
        locked.save(update_fields=["stored_trial"])
