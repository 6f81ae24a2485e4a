"""Required text, from the settings to a release's verdict."""

from dataclasses import asdict
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.checks import probe
from apps.checks.monitoring_preview import preview_monitoring
from apps.checks.url_checks import run_check
from apps.deployments.models import MonitoredPath, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.fingerprints import MAX_BODY_BYTES
from apps.health.models import VerificationSample
from apps.health.probes import probe_paths, total_by_path
from apps.health.probes.http import MAX_RESPONSE_BYTES
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind
from apps.health.window import Window
from apps.releases.verification.decision import Evidence, decide
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.checks.support.probing import probe_environment
from tests.health.states import get_state_or_warning

PAGE = b"<h1>Your cart</h1>"


def require(environment, text, **settings):
    change = MonitoringChange(paths=["/", MonitoredPath("/cart", text)], **settings)
    return change_environment(environment, by=SYSTEM, monitoring=change)


def verify(environment):
    """Return the verdict on a window in which every response is like the current one."""
    end = timezone.now()
    samples = [
        VerificationSample(measured_at=end - timedelta(seconds=seconds), **asdict(totals))
        for totals in total_by_path(probe_paths(environment, None))
        for seconds in range(1635, -1, -15)
    ]
    return decide(Evidence(Window(end - timedelta(minutes=30), end), samples, 1.0), end).state


@pytest.fixture
def confirmed(shop, site):
    site.body = PAGE
    probe_environment(require(shop, "Your cart"))
    shop.refresh_from_db()
    return shop


def test_text_that_disappears_fails_the_release(confirmed, site):
    assert (verify(confirmed), get_health(confirmed).warnings) == ("verified", ())
    site.body = b"<h1>Sorry</h1>"
    assert verify(confirmed) == "failed"
    assert probe_environment(confirmed).detail == "/cart returned 200 without “Your cart”"
    assert run_check(confirmed, {"failing_percent": 1}).passed is False


def test_typo_neither_fails_nor_passes_a_release(confirmed, site):
    environment = require(confirmed, "Your crat")
    assert probe_environment(environment).failures == 0
    environment.refresh_from_db()
    assert verify(environment) == "inconclusive"
    assert [warning.kind for warning in get_health(environment).warnings] == [WarningKind.TEXT_NOT_FOUND]
    assert run_check(environment, {"failing_percent": 1}).passed
    site.responses = {"/cart": (500, {})}
    assert verify(environment) == "failed"


def test_round_in_flight_does_not_confirm_newer_text(shop, site):
    site.body = PAGE
    outdated = require(shop, "Your cart")
    require(shop, "Your crat")
    probe_environment(outdated)
    shop.refresh_from_db()
    assert (shop.monitoring.required_text, shop.monitoring.unconfirmed_paths) == ({"/cart": "Your crat"}, ("/cart",))


def test_other_change_keeps_text_confirmed(confirmed):
    assert require(confirmed, "Your cart", interval_seconds=60).monitoring.unconfirmed_paths == ()


def test_paused_checks_run_one_round_for_new_text(shop):
    probe.claim_due_environments(timezone.now(), limit=10)
    require(shop, "Your cart", is_continuous=False)
    claims = [probe.claim_due_environments(timezone.now() + timedelta(hours=hours), limit=10) for hours in (1, 2)]
    assert claims == [[shop], []]


@pytest.mark.parametrize(
    ("offset", "state", "passed"), [(500_000, "verified", True), (MAX_RESPONSE_BYTES, "inconclusive", None)]
)
def test_text_past_the_read_limit_is_unknown(confirmed, site, offset, state, passed):
    site.body = b"x" * offset + PAGE
    assert verify(confirmed) == state
    assert run_check(confirmed, {"path": "/cart", "contains": "Your cart"}).passed is passed


def test_streamed_error_fails_a_page_that_has_its_text(confirmed, site):
    site.body = PAGE + b'<script>$RX("B:0","123")</script>'
    assert verify(confirmed) == "failed"
    assert run_check(confirmed, {"path": "/cart", "contains": "Your cart"}).passed is False


def test_preview_fails_a_typo_and_suggests_text_that_does_not_change(shop, site):
    headlines = iter([b"<h1>Sale on hats</h1>", b"<h1>Sale on shoes</h1>"])
    site.render = lambda headers: next(headlines) + PAGE
    admin = PersonFactory(organisation=shop.organisation, roles=["admin"])
    change = MonitoringChange(paths=[MonitoredPath("/cart", "Your crat")])
    (result,) = preview_monitoring(shop, by=admin, change=change).paths
    assert (result.outcome, result.suggested_text) == ("failed", "Your cart")


def test_unclear_stream_is_not_healthy_and_hides_no_failure(shop, site):
    environment = require(shop, "")
    site.body = PAGE + b'<script>self.__next_f=[]</script><script>$RX("B:0","123")</script>'
    probe_environment(environment)
    assert (verify(environment), get_state_or_warning(environment)) == ("inconclusive", "page_unclear")
    site.responses = {"/cart": (500, {})}
    assert probe_environment(environment).detail == "/cart returned 500"


@pytest.mark.parametrize(("cache_status", "passes"), [("HIT", True), ("STALE", False)])
def test_run_check_does_not_pass_if_the_cache_reports_a_failed_origin(confirmed, site, cache_status, passes):
    site.responses = {"/": (200, {"CF-Cache-Status": cache_status})}

    assert bool(run_check(confirmed, {"path": "/"}).passed) == passes


def test_cached_page_without_its_text_is_not_healthy(confirmed, site):
    site.responses = {"/cart": (200, {"Age": "60"})}
    for body, state in ((b"<h1>Sorry</h1>", "page_unclear"), (PAGE, "in_order")):
        site.body = body
        probe_environment(confirmed)
        assert get_state_or_warning(confirmed) == state


@pytest.mark.parametrize(
    ("ending", "failed"), [(PAGE, False), (b"", True), (PAGE + b'<script>$RX("B:0","123")</script>', True)]
)
def test_large_page_is_judged_whole_but_not_kept(confirmed, site, ending, failed):
    site.body = b"<p>" + b"x" * 200_000 + ending
    (result,) = probe_paths(confirmed, None, ["/cart"])
    assert (result.failed, result.doubt, len(result.chain.final.response.body)) == (failed, None, MAX_BODY_BYTES)
