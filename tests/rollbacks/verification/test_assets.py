"""The check and the outcome of a rollback from or to a blank page."""

import pytest

from apps.deployments.models import Environment
from apps.health.assets import AssetCheck, AssetHistory, BrokenAsset
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification.error_baseline import run_url_check
from tests.health.support.application import MISSING, SCRIPT, serve_application
from tests.rollbacks.support.outcomes import assess_at, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback

BROKEN = BrokenAsset(url="/v2.js", paths=("/",), problem="returned 404", history=AssetHistory.NEW, is_repeated=True)


@pytest.fixture
def application():
    with serve_application() as server:
        yield server


@pytest.fixture
def run(scenario, application, monkeypatch):
    run = finish_hosting_rollback(scenario, create_approved_run(scenario))
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    Environment.objects.update(public_url=application.url, probe_settings={}, version_endpoint={})
    run.environment.live_periods.update(assets=None)
    return Rollback.objects.get(pk=run.pk)


def store_history(run, status, broken=()):
    check = AssetCheck(public_url=run.environment.public_url, paths=("/",), broken=broken, request_count=2)
    run.environment.live_periods.filter(deployment=run.previous).update(assets=check.model_dump(mode="json"))
    store_rounds(run, -120, 0, {"/": status})
    store_rounds(run, 10, 400, {"/": 200})


@pytest.mark.parametrize(("status", "broken"), [(200, (BROKEN,)), (502, ())])
def test_rollback_is_better_once_its_assets_have_loaded(run, application, status, broken):
    store_history(run, status, broken)
    assert assess_at(run, 100).outcome is None
    application.build("v1", SCRIPT)
    assert run_url_check(run, {"failing_percent": 1}).passed
    assert assess_at(run, 200).outcome.verdict == "better"


@pytest.mark.parametrize(("status", "verdict"), [(200, "worse"), (500, "unknown"), (502, "unknown")])
def test_rollback_to_a_blank_page_is_not_healthy(run, application, status, verdict):
    store_history(run, status)
    application.build("v1", MISSING)
    for _ in range(2):
        assert run_url_check(run, {"path": "/", "failing_percent": 1}).passed is False
    assert get_health(run.environment).has_warning(WarningKind.BROKEN_ASSETS)
    outcome = assess_at(run, 400).outcome
    assert (outcome.verdict, outcome.failing_after) == (verdict, ["/"])


def test_broken_asset_without_a_baseline_neither_fails_nor_confirms_a_rollback(run, application):
    application.build("v1", stylesheet=MISSING)
    assert run_url_check(run, {"failing_percent": 1}).passed
    assert get_health(run.environment).has_warning(WarningKind.BROKEN_ASSETS)
