"""Click counts, first screens and extreme data for the proposal forms and coordinated rollbacks."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from apps.deployments.models import Deployment, Service
from apps.incidents.models import Incident
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback, RollbackGroup
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

pytestmark = pytest.mark.slow

LOSSY_HEADER = f"{BOTH_APPROVERS}\nlosses: [New carts are lost.]"


@pytest.fixture
def page(fleet, settings, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, fleet.rae.email)
        yield page


def click_roll_back(page, environment):
    page.goto("/")
    page.locator(f'main a[href="/rollbacks/new/?environment={environment.pk}"]').first.click()


def request_approval(page):
    page.get_by_role("button", name="Request approval").click()
    page.wait_for_url(re.compile(r"/[0-9a-f-]{36}/"))


def assert_accessible(page):
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert list_accessibility_issues(page) == []


def test_proposing_from_the_overview_takes_two_clicks(fleet, page):
    click_roll_back(page, fleet.eu)
    request_approval(page)
    rollback = Rollback.objects.get()
    assert rollback.incident.environment == fleet.eu
    assert rollback.target.version == "v1.1.0"


def test_proposing_three_regions_from_the_overview_takes_three_clicks(fleet, page):
    fleet.publish("manual", LOSSY_HEADER, "{name: Redeploy, human: 'Redeploy {target.version}.'}")
    third_region = EnvironmentFactory(service=fleet.eu.service, name="ap", kind="production")
    for fields in fleet.eu.deployments.order_by("deployed_at").values("version", "commit", "deployed_at", "good"):
        DeploymentFactory(environment=third_region, **fields)
    click_roll_back(page, fleet.eu)
    page.get_by_role("link", name="Roll back 3 environments").click()
    expect(page.locator("#proposal-risks")).to_contain_text("New carts are lost.")
    assert_accessible(page)
    request_approval(page)
    assert {run.environment.name for run in RollbackGroup.objects.get().members.all()} == {"ap", "eu", "us"}


def test_proposal_fits_the_first_screen(fleet, page):
    fleet.publish("lossy", LOSSY_HEADER)
    Deployment.objects.filter(pk=fleet.web.live_id).update(
        migrations=[{"id": "0042_key", "kind": "additive", "reversible": True}]
    )
    page.goto(f"/rollbacks/new/?environment={fleet.web.pk}&playbook=lossy")
    selectors = ("#proposal-heading", "#proposal-note", "#releases", "[data-losses]")
    required = [*map(page.locator, selectors), page.get_by_role("button", name="Request approval")]
    assert_first_screen(page, *required, page.locator("[data-approvers]"))
    page.set_viewport_size(PHONE_SCREEN)
    assert_first_screen(page, *required, page.locator("[data-approver-names]"))
    assert_accessible(page)


def test_group_form_applies_a_target_on_change(fleet, page):
    older = fleet.us.deployments.get(version="v1.0.0")
    page.goto(f"/rollbacks/new/?release={fleet.us.live.release_id}")
    page.get_by_label("Title").fill("Uploads fail")
    row = page.locator(f"#member-{fleet.us.pk}")
    row.locator("summary").click()
    row.get_by_label("Target").select_option(str(older.pk))
    expect(row.locator(".release-change")).to_contain_text("v1.0.0")
    request_approval(page)
    rollback = Rollback.objects.get(environment=fleet.us)
    assert (rollback.target, rollback.incident.title) == (older, "Uploads fail")


def test_forms_are_usable_with_long_names_and_sixty_steps(fleet, page):
    manual_steps = [f"{{name: Step {number}, human: Do it.}}" for number in range(59)]
    fleet.publish("long", LOSSY_HEADER, ", ".join([ROLLBACK_STEP, *manual_steps]))
    Service.objects.update(name="S" * Service._meta.get_field("name").max_length)
    Incident.objects.update(title="T" * 200)
    Deployment.objects.update(summary="W" * 200, author="A" * 100)
    for query in (f"environment={fleet.web.pk}&playbook=long", f"release={fleet.eu.live.release_id}"):
        page.goto(f"/rollbacks/new/?{query}")
        assert_usable_on_every_screen(page, page.get_by_role("button", name="Request approval"))
    page.goto("/rollbacks/new/")
    assert_usable_on_every_screen(page, page.locator("#found").get_by_role("link"))


def test_coordinated_rollback_is_approved_and_retried_on_the_incident_page(fleet, page):
    fleet.revision = fleet.publish("lossy", LOSSY_HEADER)
    group = fleet.vote(fleet.propose(), fleet.cleo, accepts=["New carts are lost."], confirm="api, web")
    incident_url = fleet.incident.get_absolute_url()
    operator_cookies = page.context.cookies()
    page.goto("about:blank")
    page.context.clear_cookies()
    sign_in_with_password(page, fleet.ava.email)
    worker.write_heartbeat()
    page.goto(incident_url)
    approve_button = page.get_by_role("button", name="Approve rollback of")
    expect(approve_button).to_be_in_viewport()
    page.get_by_role("checkbox", name="I accept").check()
    page.get_by_label("Type the service name").fill("api, web")
    approve_button.click()
    expect(page.get_by_label("Environments verified")).to_be_visible()
    assert page.url.endswith(incident_url)

    page.goto("about:blank")
    page.context.add_cookies(operator_cookies)
    fleet.reject_changes(fleet.web, status=401)
    fleet.run(group)
    worker.write_heartbeat()
    page.goto(group.get_absolute_url())
    retry_button = page.get_by_role("button", name="Retry")
    assert_first_screen(page, retry_button, page.locator("[data-losses]"))
    assert_accessible(page)
    assert_usable_on_every_screen(page, retry_button)
    page.goto(incident_url)
    retry_button.click()
    expect(retry_button).to_have_count(0)
    assert page.url.endswith(incident_url)

    fleet.run(group)
    page.goto(group.get_absolute_url())
    expect(page.locator("[data-result]")).to_contain_text("CR-1 succeeded")
    expect(page.locator("[data-losses]")).to_contain_text("New carts are lost.")
