"""Adds the assets of the monitored pages, and the learned pages, to a run's error rate check."""

from __future__ import annotations

from dataclasses import replace

from apps.checks.url_checks import CheckResult
from apps.core.clock import database_now
from apps.deployments.models import LivePeriod
from apps.deployments.services import find_probe_route, load_headers
from apps.health.assets import ACCEPT_ASSETS_ADVICE, describe_broken, record_check
from apps.health.learned_pages import PageHealth, describe_errors, list_learned_pages, record_page_check
from apps.health.periods import is_rolling_out
from apps.health.probes import PageChecker, check_assets
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.effects import list_switch_steps
from apps.rollbacks.planning.plan_types import load_plan
from rollback_portal.text import join_names


def add_asset_check(run: Rollback, result: CheckResult) -> CheckResult:
    """Request a passed check's assets and the learned pages, and store the results for health and the outcome."""
    if not result.ok or not result.pages:
        return result
    current = LivePeriod.objects.filter(environment=run.environment_id, ended_at=None)
    period = current.select_related("environment", "deployment").first()
    if period is None:
        return result
    environment = period.environment
    is_switching = period.deployment_id == run.previous_id != run.target_id and list_switch_steps(load_plan(run))
    if is_switching or is_rolling_out(environment):
        if not any(page.document.assets for page in result.pages):
            return result
        return _add_reading(result, "unknown", "Scripts and stylesheets are not checked until the rollout ends.")

    result = _add_learned_pages(period, result)
    check = check_assets(result.pages, find_probe_route(environment), load_headers(environment))
    check = record_check(period, check)
    if check.regressions:
        return _add_reading(replace(result, ok=False), "failed", f"{describe_broken(check.regressions)}.")
    if check.faults:  # it may always have been broken, which must not fail every rollback
        note = f"Recovery is not confirmed: {describe_broken(check.faults)}. {ACCEPT_ASSETS_ADVICE}"
        return _add_reading(result, "unknown", note)
    return _add_reading(result, "unknown" if check.unknown_urls else "done", check.summary) if check.summary else result


def _add_learned_pages(period: LivePeriod, result: CheckResult) -> CheckResult:
    """An error does not stop the run, because the page may have broken unseen long before the incident."""
    environment = period.environment
    if not (pages := list_learned_pages(environment)):
        return result
    checker = PageChecker(environment, find_probe_route(environment))
    check = record_page_check(period, checker.build_check([checker.request(page) for page in pages], database_now()))
    if failing := [page for page in check.pages if page.state is PageHealth.ERROR or page.is_unresolved]:
        return _add_reading(result, "unknown", f"Recovery is not confirmed: {describe_errors(failing)}.")
    working = join_names(page.path for page in check.pages if page.state is PageHealth.WORKING)
    return _add_reading(result, "done", f"{working} loaded.") if working else result


def _add_reading(result: CheckResult, state: str, text: str) -> CheckResult:
    return replace(result, message=f"{result.message} {text}", readings=(*result.readings, (state, text)))
