"""What a trial requests, and what the responses count as."""

from dataclasses import asdict, replace

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, Environment, MonitoringChange
from apps.health.models import KnownPage
from apps.health.probes import probe_paths, total_by_path
from apps.releases.targets import try_target
from apps.releases.targets.trial_requests import (
    PROTECTED_REMEDY,
    REDIRECT_REMEDY,
    judge_deployment,
    request_rounds,
)
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from tests.health.support.application import record_live_assets

STREAMED_ERROR = (
    '<!--$!--><template data-dgst="123"></template>'
    r'<script>self.__next_f.push([1,"5:E{\"digest\":\"123\"}\n"])</script>'
)


@pytest.mark.parametrize(
    ("public", "live", "target", "state", "summary"),
    [
        (500, 500, 200, "passing", "fails on v2.4 and works on v2.3"),
        (500, 500, 500, "failing", "fails on both v2.4 and v2.3"),
        (200, 200, 404, "failing", "works on v2.4 and fails on v2.3"),
        (200, 200, 200, "passing", "works on both v2.4 and v2.3"),
        (200, 404, 404, "unknown", "works on v2.4 and is unknown on v2.3"),
        (500, 400, 400, "unknown", "fails on v2.4 and is unknown on v2.3"),
        (500, 500, 429, "unknown", "fails on v2.4 and is unknown on v2.3"),
    ],
)
def test_target_is_compared_with_the_live_release(shop, public, live, target, state, summary):
    shop.public_site.status, shop.live_site.status, shop.target_site.status = public, live, target

    trial = try_target(shop.target)

    assert (trial.outcome.state, trial.summary) == (state, f"`/checkout` {summary}")
    assert bool(trial.outcome.remedy) == (state == "unknown")


@pytest.mark.parametrize(
    ("statuses", "state"),
    [((504, 200, 200), "passing"), ((504, 504, 200), "unknown"), ((200, 200, 500), "unknown")],
)
def test_cold_start_or_blip_is_not_a_failure(shop, statuses, state):
    remaining = iter(statuses)

    def probe():
        shop.target_site.status = next(remaining)
        return probe_paths(shop.environment, None, deployment_url=shop.target_site.url)

    assert judge_deployment(shop.environment, request_rounds(probe))["/checkout"].state == state


@pytest.mark.parametrize(
    ("status", "remedy"), [(401, PROTECTED_REMEDY), (403, PROTECTED_REMEDY), (307, REDIRECT_REMEDY)]
)
def test_protected_or_redirecting_url_is_unknown_and_not_followed(shop, status, remedy):
    shop.target_site.responses["/checkout"] = (status, {"Location": "/login"})

    outcome = try_target(shop.target).outcome

    assert (outcome.state, outcome.remedy) == ("unknown", remedy)
    assert set(shop.target_site.paths) == {"/checkout"}


def serve_page(site, html):
    site.responses["/checkout"] = (200, {"Content-Type": "text/html"})
    site.body = html.encode()


def remember_page(shop, deployment, site):
    (totals,) = total_by_path(probe_paths(shop.environment, None, deployment_url=site.url))
    KnownPage.objects.create(
        organisation=deployment.organisation,
        environment=shop.environment,
        deployment=deployment,
        path="/checkout",
        public_url=shop.environment.public_url,
        fingerprints=[asdict(totals.fingerprint)],
        updated_at=timezone.now(),
    )


@pytest.mark.parametrize(
    ("html", "state"),
    [
        ("<p>ok</p>", "passing"),
        ("<p>Sorry</p>", "failing"),
        (f"<p>ok</p>{STREAMED_ERROR}", "failing"),
    ],
)
def test_required_text_and_streamed_errors_apply(shop, html, state):
    Environment.objects.update(probe_settings={"paths": ["/checkout"], "required_text": {"/checkout": "ok"}})
    serve_page(shop.target_site, html)

    assert try_target(shop.target).outcome.state == state


def test_target_may_have_its_earlier_design_but_no_other_page(shop):
    serve_page(shop.target_site, "<title>Checkout</title>" + "<p>Your order</p>" * 500)
    serve_page(shop.public_site, "<title>Pay</title>" + "<p>Basket</p>" * 4000)
    remember_page(shop, shop.target, shop.target_site)
    remember_page(shop, shop.environment.live, shop.public_site)
    assert try_target(shop.target).outcome.state == "passing"

    serve_page(shop.target_site, "<title>Maintenance</title><h1>Back soon</h1>")
    assert try_target(shop.target).outcome.state == "changed"

    serve_page(shop.public_site, "<title>Maintenance</title><h1>Back soon</h1>")
    assert try_target(shop.target).outcome.state == "unknown"


def test_path_that_is_cached_everywhere_does_not_hide_the_others(shop):
    shop.change(monitoring=MonitoringChange(paths=["/", "/checkout"]))
    shop.target_site.responses["/"] = (200, {"x-vercel-cache": "HIT"})
    assert try_target(shop.target).outcome.state == "unknown"

    shop.public_site.responses = shop.target_site.responses
    assert try_target(shop.target).outcome.state == "passing"


def test_no_response_is_a_failure_only_if_another_deployment_url_responds(shop):
    for site, state in ((shop.target_site, "failing"), (shop.live_site, "unknown")):
        site.shutdown()
        site.server_close()
        assert try_target(shop.target).outcome.state == state


def test_late_response_is_unknown_unless_the_target_was_already_unresponsive(shop):
    shop.target_site.is_responsive.clear()
    assert try_target(shop.target, within_seconds=0).outcome.state == "unknown"

    shop.target.refresh_from_db()
    shop.target.stored_trial["paths"][0]["target"] = {"state": "failing"}
    assert try_target(shop.target, within_seconds=3).outcome.state == "failing"


def test_public_url_is_not_attributed_to_a_release_that_is_being_replaced(shop, monkeypatch):
    report = replace(shop.report, live=LiveRelease(shop.target.reference, "aliases"))
    monkeypatch.setattr("apps.releases.targets.trials.fetch_host_report", lambda *args, **kwargs: report)

    assert try_target(shop.target).summary == "`/checkout` works on v2.3"


def test_paths_keep_the_prefix_of_the_public_url(shop):
    shop.change(public_url=f"{shop.public_site.url}/store")
    try_target(shop.target)
    assert set(shop.target_site.paths) == {"/store/checkout"}


@pytest.mark.parametrize("fields", [{"immutable_url": ""}, {"ready": False}, {"served_production": False}])
def test_only_the_reported_url_of_an_earlier_production_deployment_is_requested(shop, fields):
    hosted = shop.report.find(shop.target)
    shop.report.deployments[hosted.reference] = replace(hosted, url=shop.target_site.url, **fields)
    Deployment.objects.update(provider_url=shop.target_site.url)
    shop.target.refresh_from_db()

    assert try_target(shop.target).outcome.state == "unknown"
    assert shop.target_site.paths == []


@pytest.mark.parametrize("fields", [{"tries_target": False}, {"archived_at": timezone.now()}])
def test_nothing_is_requested_without_consent_or_after_archiving(shop, fields):
    Environment.objects.update(**fields)

    assert try_target(shop.target) is None
    assert shop.target_site.paths == []


@pytest.mark.parametrize(
    ("status", "has_baseline", "state"), [(200, True, "passing"), (404, True, "failing"), (404, False, "unknown")]
)
def test_target_needs_its_assets(shop, status, has_baseline, state):
    if has_baseline:
        record_live_assets(shop.environment)
    shop.target_site.body = b'<script src="/app.js"></script>'
    shop.target_site.responses["/app.js"] = (status, {"Content-Type": "text/javascript"})
    assert try_target(shop.target).outcome.state == state
