"""Private URLs are checked through the hosting runner, within the limits of its own file."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.utils import timezone

from apps.checks.url_checks import run_check
from apps.deployments.models import MonitoringChange
from apps.deployments.services import lifecycle, load_headers
from apps.deployments.services.runner_assignments import find_probe_route
from apps.detection.monitors.measurement import BUILTIN_METRICS
from apps.health.models import SampleProblem
from apps.health.probes import PathResult, http, served_version
from apps.health.probes.probing import Doubt, probe_paths
from apps.health.probes.redirects import RedirectChain
from apps.health.status import get_health
from apps.providers.connections import lifecycle as connections
from apps.providers.connections import rechecks
from apps.providers.models import Connection, Runner, RunnerJob
from apps.providers.runners import lifecycle as runners
from apps.providers.runners.channel import DatabaseChannel
from apps.readiness.evaluation import evaluate
from apps.releases.verification import sampling
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.runner.protocol import Job, JobKind, JobStatus
from rollback_portal.runner.targets import probes
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.network.runner_transport import Mutation
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.support.relay import write_certificate
from tests.checks.support.probing import probe_environment
from tests.deployments.factories import ServiceFactory
from tests.errors import raises_code
from tests.health.states import get_health_state
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner, create_script_connection, set_last_seen
from tests.runners.support.private_site import serve_site
from tests.support.clients import sign_in
from tests.support.waiting import wait_until


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    with serve_site(tmp_path) as server:
        yield server


def build_job(*urls, method="GET", target="script.shop"):
    return Job(JobKind.HTTP, target, probes.OPERATION, {"method": method, "urls": list(urls)}, read_only=True)


def run_probe(base_url, url):
    result = probes.Prober({"script.shop": base_url}).run(build_job(url))
    return probes.ProbeOutcome.from_json(result.data["outcomes"][0])


def create_environment(runner, url):
    return lifecycle.create_environment(
        ServiceFactory(organisation=runner.organisation),
        by=SYSTEM,
        name="production",
        public_url=url,
        connections={"hosting": create_script_connection(runner)},
    )


def report_url(url):
    Runner.objects.update(inventory={"script": {"shop": {"url": url}}})


def take_sample(environment):
    window = SimpleNamespace(get_requests_per_path=lambda path_count: 1)
    return sampling.sample_public_url(environment, None, window, timezone.now(), find_probe_route(environment))[0]


@pytest.fixture
def environment(db, site):
    """An environment whose runner has reported the site, but has no process."""
    runner = create_enrolled_runner(OrganisationFactory())
    report_url(site.url)
    return create_environment(runner, site.url)


@pytest.mark.parametrize(
    "path", ["/", "/shopping", "/shop/../admin", "/shop/%2e%2e/admin", "/shop/%252e%252e/", "/shop/a b"]
)
def test_runner_refuses_paths_outside_its_url(site, path):
    assert run_probe(f"{site.url}/shop", site.url + path).is_unknown
    assert site.paths == []


def test_runner_refuses_other_origins_methods_and_targets(site, tmp_path):
    with serve_site(tmp_path) as other:
        assert run_probe(other.url, site.url).is_unknown
    assert run_probe(site.url.replace("http", "https"), site.url).is_unknown
    prober = probes.Prober({"script.shop": site.url, "script.blog": ""})
    for job in (
        build_job(site.url, method="POST"),
        build_job(site.url, target="script.blog"),
        build_job(*[site.url] * 33),
    ):
        with pytest.raises(JobRejectedError):
            prober.run(job)
    assert site.paths == []


def test_runner_refuses_invalid_options(site):
    prober, job = probes.Prober({"script.shop": site.url}), build_job(site.url)
    with pytest.raises(JobRejectedError):
        prober.run(replace(job, arguments={**job.arguments, "options": []}))
    result = prober.run(replace(job, arguments={**job.arguments, "options": [{"cookie": "a=1\r\nb: 2"}]}))
    assert (result.data["outcomes"][0]["is_unknown"], site.paths) == (True, [])


def test_runner_follows_no_redirect_and_truncates_the_body(site):
    base_url = f"{site.url}/shop/"
    assert run_probe(base_url, f"{base_url}redirect").response.status == 302
    assert len(run_probe(base_url, f"{base_url}large").response.body) == probes.MAX_RESPONSE_BYTES + 1
    assert site.paths == ["/shop/redirect", "/shop/large"]


def test_slow_service_uses_only_its_own_slots(site, tmp_path, monkeypatch):
    monkeypatch.setattr(probes, "MAX_JOBS_PER_TARGET", 1)
    site.is_responsive.clear()
    with serve_site(tmp_path) as other, ThreadPoolExecutor() as executor:
        prober = probes.Prober({"script.shop": site.url, "script.blog": other.url})
        executor.submit(prober.run, build_job(site.url))
        wait_until(lambda: site.paths, timeout=30)
        assert prober.run(build_job(site.url)).status is JobStatus.NOT_STARTED
        assert prober.run(build_job(other.url, target="script.blog")).status is JobStatus.FINISHED
        site.is_responsive.set()


def test_every_check_goes_through_a_real_runner(site, start_runner):
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    environment = create_environment(runner, site.url)
    event_count = Event.objects.count()
    probe_environment(environment)
    assert get_health_state(get_health(environment)) == "in_order"
    assert run_check(environment, {"path": "/health", "contains": "ok", "failing_percent": 0}).passed
    assert run_check(environment, {"path": "/health", "method": "POST"}).passed is None
    assert take_sample(environment).requests == 1
    environment.version_endpoint = {"path": "/version", "header": "x-version"}
    assert served_version.fetch_version(environment).version == "v1"
    assert not RunnerJob.objects.exists()
    assert Event.objects.count() == event_count

    site.shutdown()
    site.server_close()
    assert probe_environment(environment).failures == 1
    assert run_check(environment, {"path": "/"}).passed is False


def test_redirects_are_followed_through_a_real_runner(site, start_runner, monkeypatch, tmp_path):
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    environment = create_environment(runner, site.url)
    check = {"path": "/", "status": 200}
    site.redirects = {"/": "/app", "/app": f"{site.url}/login"}
    assert run_check(environment, check).passed
    assert site.paths == ["/", "/app", "/login"]
    site.status = 500
    assert run_check(environment, check).passed is False
    assert probe_environment(environment).detail == "/ redirected to /login, which returned 500"

    site.redirects = {"/": "/entrée".encode().decode("latin-1")}  # sent as raw UTF-8
    assert run_check(environment, check).message.startswith("/ redirected to /entr%C3%A9e, which")

    site.redirects = {"/": "/"}
    assert run_check(environment, check).passed is False
    site.cookie, site.status = "session=1", 200
    site.body = b"x" * 100_000 + b"footer"
    text_check = {"path": "/page", "contains": "footer"}
    assert run_check(environment, check).passed
    assert site.request_headers[-1]["Accept"].startswith("text/html")
    assert run_check(environment, text_check).passed

    # The portal may request its own loopback interface here, but that is not the runner's.
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    with serve_site(tmp_path) as other:
        for location in (other.url.replace("http:", "https:"), other.url.replace("127.0.0.1", "localhost")):
            site.redirects = {"/": location}
            result = run_check(environment, check)
            assert (result.passed, result.status, result.readings[0][0]) == (True, 302, "unknown")


def test_probe_runs_during_a_rollback_job(site, start_runner, tmp_path):
    lock = tmp_path / "switching"
    site.switch_path.write_text(f"#!/bin/sh\ntouch {lock}\nwhile [ -e {lock} ]; do sleep 0.05; done\n")
    site.deploy("v2")
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    environment = create_environment(runner, site.url)
    channel = DatabaseChannel(Connection.objects.get())
    with ThreadPoolExecutor() as executor:
        job = Job(JobKind.SCRIPT, "shop", "rollback", {"release": "v1"})
        rollback = executor.submit(channel.run, job, Mutation("attempt-1", 30, lambda: True))
        wait_until(lock.exists, timeout=30)
        assert run_check(environment, {"path": "/"}).passed
        assert not rollback.done()
        lock.unlink()


BREAKAGES = {
    "is offline": lambda runner: set_last_seen(runner, seconds_ago=600),
    "is revoked": lambda runner: runners.revoke_runner(runner, by=SYSTEM),
    "is not allowed": lambda runner: Runner.objects.update(environment_ids=[]),
    "has not reported": lambda runner: Runner.objects.update(inventory={}),
}


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("cause", BREAKAGES)
def test_unavailable_runner_is_unknown_and_never_replaced_by_the_portal(environment, site, monkeypatch, cause):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    earlier = timezone.now() - timedelta(seconds=10)
    environment.probe_rounds.create(organisation=environment.organisation, at=earlier, requests=5, failures=0)
    BREAKAGES[cause](Runner.objects.get())

    assert cause in probe_environment(environment).detail
    assert get_health_state(get_health(environment)) == "unmeasured"
    assert run_check(environment, {"path": "/"}).passed is None
    assert run_check(environment, {"failing_percent": 100}).passed is None
    assert take_sample(environment).problem == SampleProblem.SOURCE_ERROR
    trigger = SimpleNamespace(within_minutes=5, for_minutes=0, above=0)
    for signal in ("health_check_failures", "error_rate_percent"):
        assert BUILTIN_METRICS[signal](environment, trigger).value is None
    assert site.paths == []


def test_outdated_runner_gives_unknown_whether_or_not_the_site_is_healthy(site, start_runner, monkeypatch):
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    environment = create_environment(runner, site.url)
    monkeypatch.setattr("apps.providers.models.MIN_SUPPORTED_VERSION", "99.0.0")
    assert probe_environment(environment).requests == 0
    browser = sign_in(PersonFactory(organisation=environment.organisation, roles=["admin"]))
    for path in ("/start/", f"/services/{environment.service.slug}/"):
        assert "until it is upgraded" in browser.get(path).text
    assert f"runner_outdated:{runner.pk}" in [result.cause for result in evaluate(environment)]

    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")  # the portal's loopback interface is not the runner's
    for status in (200, 500):
        site.status = status
        assert run_check(environment, {"path": "/"}).passed is None
    assert site.paths == []


@pytest.mark.parametrize(
    ("url", "allowlist", "uses_runner"),
    [
        ("https://93.184.216.34", "", False),
        ("http://93.184.216.34:3000", "", True),
        ("http://10.0.0.5", "", True),
        ("http://10.0.0.5", "10.0.0.0/8", False),
        ("http://[::1]:3000", "::1/128", True),
    ],
)
def test_route_is_chosen_by_the_address(environment, monkeypatch, url, allowlist, uses_runner):
    """No request is sent."""
    monkeypatch.setenv("OUTBOUND_ALLOW", allowlist)
    route = replace(find_probe_route(environment), declared_url=url)
    assert route.handles([f"{url}/health"]) is uses_runner


def test_only_the_hosting_runners_url_can_be_saved(environment, site):
    environment = lifecycle.change_environment(environment, by=SYSTEM, public_url=f"{site.url}/shop")
    with raises_code("address_not_allowed"):
        lifecycle.change_environment(environment, by=SYSTEM, public_url=site.url, connections={"hosting": None})
    report_url("")
    with raises_code("address_not_allowed"):
        lifecycle.change_environment(environment, by=SYSTEM, public_url=site.url)
    lifecycle.change_environment(environment, by=SYSTEM, public_url=environment.public_url, verification_minutes=5)
    assert probe_environment(environment).requests == 0


def test_portal_sends_post_checks_only_to_allowed_addresses(environment, site, monkeypatch):
    check = {"path": "/health", "method": "POST"}
    assert run_check(environment, check).passed is None
    assert site.paths == []
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    assert run_check(environment, check).passed


def test_other_environments_cannot_use_the_runner(environment, site):
    for service in (environment.service, ServiceFactory(organisation=OrganisationFactory())):
        other = lifecycle.create_environment(service, by=SYSTEM, name="staging")
        assert find_probe_route(other) is None
        assert run_check(other, {"url": site.url}).passed is None

    staging = environment.service.environments.get(name="staging")
    staging.connections.create(organisation=staging.organisation, role="hosting", connection=Connection.objects.get())
    assert "is not allowed in" in run_check(staging, {"url": site.url}).message
    assert site.paths == []


@pytest.mark.django_db(transaction=True)
def test_url_added_after_connecting_is_shown(environment, site):
    lifecycle.change_environment(environment, by=SYSTEM, public_url="")
    set_last_seen(Runner.objects.get(), seconds_ago=600)  # so that no page waits for it
    browser = sign_in(PersonFactory(organisation=environment.organisation, roles=["admin"]))
    for path in ("/start/", f"/services/{environment.service.slug}/"):
        assert f"The runner reports <code>{site.url}</code>" in browser.get(path).text


def test_https_probe_verifies_the_certificate(tmp_path, monkeypatch):
    certificate = write_certificate(tmp_path, "127.0.0.1")
    with serve_site(tmp_path, certificate) as site:
        assert "certificate" in run_probe(site.url, site.url).error
        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        assert run_probe(site.url, site.url).response.status == 200


def test_connection_error_clears_once_its_cause_is_gone(site, start_runner):
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    site.switch_path.chmod(0o600)
    assert not connections.run_connection_check(create_script_connection(runner), by=SYSTEM).check_ok
    site.switch_path.chmod(0o700)
    assert rechecks.recheck_due_connections() == 0
    Connection.objects.update(checked_at=timezone.now() - timedelta(minutes=1))
    assert rechecks.recheck_due_connections() == 1
    assert Connection.objects.get().check_ok


@pytest.mark.parametrize(("category", "is_cleared"), [("permission", True), ("credentials", False)])
def test_provider_error_is_rechecked_unless_credentials_were_rejected(db, provider_simulators, category, is_cleared):
    ConnectionFactory(simulators=provider_simulators)
    finding = {"level": "error", "message": "Denied.", "category": category}
    Connection.objects.update(check_ok=False, findings=[finding], checked_at=timezone.now() - timedelta(hours=1))
    rechecks.recheck_due_connections()
    assert Connection.objects.get().check_ok is is_cleared


def test_portal_and_runner_treat_a_private_ca_alike(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    certificate = write_certificate(tmp_path, "127.0.0.1")
    with serve_site(tmp_path, certificate) as site:
        direct_result = http.probe_url(site.url, route=None)
        assert direct_result.failed
        assert not direct_result.is_measured
        outcome = run_probe(site.url, site.url)
        assert outcome.response is None
        assert outcome.edge_failure == direct_result.edge_failure == "certificate_untrusted"
        assert "SSL_CERT_FILE" in PathResult("/", RedirectChain([direct_result])).advice

        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        assert run_probe(site.url, site.url).response.status == 200
        assert run_probe(site.url, site.url).certificate.expires_at > timezone.now()


def test_secret_headers_go_only_to_the_runner_that_they_were_entered_for(site, start_runner):
    runner, _ = start_runner(site.build_config(), OrganisationFactory())
    change = MonitoringChange(paths=["/", "/api"], headers={"/api Authorization": "Bearer 4f53cd", "X-Tenant": "a"})
    environment = lifecycle.change_environment(create_environment(runner, site.url), by=SYSTEM, monitoring=change)
    route, headers = find_probe_route(environment), load_headers(environment)

    assert all(probe_paths(environment, route, [path])[0].is_counted for path in change.paths)
    assert [request["Authorization"] for request in site.request_headers] == [None, "Bearer 4f53cd"]

    site.request_headers.clear()
    other = replace(headers, enrolment="other")
    assert [result.doubt for result in probe_paths(environment, route, change.paths, other)] == [
        None,
        Doubt.OTHER_RUNNER,
    ]
    site.status = 500
    assert not any(result.is_counted for result in probe_paths(environment, route, change.paths, other))
    assert probe_paths(environment, route, ["/"], other)[0].doubt is Doubt.OTHER_RUNNER
    assert probe_paths(environment, route, ["/"], replace(headers, enrolment=None))[0].failed
    site.status = 502
    assert all(result.failed for result in probe_paths(environment, route, change.paths, other))
    assert not any(request["Authorization"] or request["X-Tenant"] for request in site.request_headers)


def test_runner_refuses_headers_that_change_the_request(site):
    headers = [{"host": "other.test"}, {"X-Key": "a\r\nb"}, {"X-HTTP-Method-Override": "DELETE"}]
    job = build_job(*[site.url] * len(headers))
    job.arguments["options"] = [{"secret_headers": entry} for entry in headers]

    outcomes = probes.Prober({"script.shop": site.url}).run(job).data["outcomes"]

    assert ([outcome["is_unknown"] for outcome in outcomes], site.paths) == ([True] * 3, [])
