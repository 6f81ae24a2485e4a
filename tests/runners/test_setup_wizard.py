"""From an empty installation to the first approved rollback, in a browser and with a real runner."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Page, expect

from apps.deployments.models import Environment
from apps.providers.models import Connection
from apps.releases.targets.probe import probe_targets
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site, open_page
from tests.accounts.factories import PersonFactory
from tests.accounts.support.set_up import create_setup_path
from tests.runners.conftest import StartRunner
from tests.runners.processes import RunnerProcess
from tests.runners.support.private_site import serve_site
from tests.support.clients import sign_in
from tests.support.waiting import wait_until

CONFIG = """
[script.shop]
list = ["/usr/bin/printf", "v3\\\\nv2\\\\nv1\\\\nv0\\\\n"]
current = ["/bin/echo", "v2"]
rollback = ["/bin/echo", "{release}"]
"""


def create_organisation(page: Page) -> None:
    page.goto(create_setup_path())
    page.get_by_label("Organisation").fill("Northwind")
    page.get_by_label("Your name").fill("Ida Berg")
    page.get_by_label("Email").fill("ida@northwind.example")
    page.get_by_label("Password").first.fill("a long enough pass phrase")
    page.get_by_role("button", name="Create organisation").click()


def advance_rollback() -> bool:
    """Run the engine once, and return whether the run has stopped."""
    loop.advance(Rollback.objects.get().pk)
    return Rollback.objects.get().state not in ("queued", "running")


@pytest.mark.story
def test_sole_administrator_reaches_a_first_rollback(
    transactional_db: None, settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with serve_site(tmp_path) as site, localhost_site(settings) as url, open_page(url) as page:
        create_organisation(page)
        page.get_by_role("button", name="Own server").click()
        variables = {"PORTAL_URL": url, "RUNNER_ENROLMENT_TOKEN": page.locator("#enrolment-token").inner_text()}
        process = RunnerProcess(tmp_path, site.build_config(), variables)
        try:
            process.start()
            page.get_by_role("radio", name="No. Check it continuously").check()
            page.get_by_role("button", name="Connect as production").click()
            page.get_by_role("link", name="Choose emergency rule").click()
            page.get_by_role("button", name="Continue").click()
            expect(page.locator("main")).to_contain_text(f"Monitoring {site.url}")

            site.deploy("v2")
            probe_targets(Environment.objects.get())
            page.get_by_role("link", name="Roll back shop production").click()
            worker.write_heartbeat()
            page.get_by_role("button", name="Review plan").click()
            page.locator("[data-approve]").click()
            wait_until(Rollback.objects.filter(state="queued").exists, timeout=30)
            wait_until(advance_rollback, timeout=30)
        finally:
            process.kill()
    assert Rollback.objects.get().state == "succeeded"
    assert site.current_path.read_text() == "v1\n"
    assert site.paths
    assert not Environment.objects.get().deployments.filter(good=True).exists()


def test_wizard_preselects_the_only_runner_and_offers_earlier_releases(start_runner: StartRunner) -> None:
    admin = PersonFactory(roles=["admin"])
    start_runner(CONFIG, admin.organisation)
    browser = sign_in(admin)
    form = browser.get("/start/").context["host_form"]
    values = {**form.data, "resource": form.resources[0].key, "is_continuous": "True"}
    page = browser.post("/start/connections/", values, follow=True)

    releases = page.context["import_candidates"].releases
    assert [release.reference for release in releases] == ["v1", "v0"]  # v3 is newer than the live release
    assert Environment.objects.get().live.good is None


def test_wizard_discovers_a_private_endpoint_through_a_runner(
    start_runner: StartRunner, provider_simulators: Any
) -> None:
    admin, base_url = PersonFactory(roles=["admin"]), provider_simulators.get_url("vercel")
    hosts = f'[http.api]\nhosts = ["{urlsplit(base_url).netloc}"]'
    allowed, _ = start_runner(hosts, admin.organisation)
    other, _ = start_runner(CONFIG, admin.organisation)
    token, browser = provider_simulators.account("vercel")["credentials"]["token"], sign_in(admin)
    values = {"provider": "vercel", "token": token, "base_url": base_url, "runner": other.pk, "is_continuous": "True"}

    assert browser.post("/start/resources/", {**values, "network_runner": other.pk}).status_code == 422
    form = browser.post("/start/resources/", {**values, "network_runner": allowed.pk}).context["host_form"]
    browser.post("/start/connections/", {**values, "network_runner": allowed.pk, "resource": form.resources[0].key})
    assert Connection.objects.get().runner == allowed
