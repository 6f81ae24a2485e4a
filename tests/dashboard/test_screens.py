"""The first screens of the overview and the service page, and their layout with extreme data."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from django.db import connections
from django.db.models import F
from playwright.sync_api import expect

from apps.deployments.models import Deployment, Environment, Release, Service
from apps.incidents.models import Incident
from apps.readiness.results import CheckName, ReadinessState
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.dashboard.support import create_page
from tests.deployments.factories import DeploymentFactory, ServiceFactory
from tests.detection.support.failed_verification import fail
from tests.detection.support.response import respond
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.readiness.reporting.conftest import build_failure
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]

MAX_ROW_HEIGHT_PX = 45

LONG_REASON = "The hosting provider rejected the token of “Uploads hosting”, so a rollback would be refused."
REGRESSION_REASON = (
    "Regression found after 7m 30s. Public URL: 13 of 84 requests failed (15.5%; threshold 1%; 0 of 180 with v3.8.0). "
    "Median latency was 388 ms in 7 samples (182 ms with v3.8.0)."
)


@contextmanager
def open_overview(settings, person):
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, person.email)
        page.wait_for_url(f"{base_url}/")
        yield page


def assert_accessible(page):
    for color_scheme in ("light", "dark"):
        page.emulate_media(color_scheme=color_scheme)
        assert list_accessibility_issues(page) == []


def test_overview_shows_a_new_approval_on_the_first_screen(settings, scenario, add_regions, store_check):
    service = ServiceFactory(organisation=scenario.organisation, name="Uploads API")
    regions = add_regions(service, ["eu", "us", "ap", "au", "uk"])
    for environment in (scenario.environment, *regions):
        store_check(environment)
    IncidentFactory(environment=regions[0], title="Captions load slowly", severity="P3")
    Incident.objects.update(commander=scenario.rae)

    with open_overview(settings, scenario.ava) as page:
        playbook = ONLY_HOSTING.replace("steps:", "losses: [Carts are emptied.]\nsteps:")
        with ThreadPoolExecutor(max_workers=1) as thread:  # the ORM refuses to run in Playwright's event loop
            thread.submit(scenario.propose, playbook).result()
            thread.submit(connections.close_all).result()
        review = page.get_by_role("link", name="Review rollback")
        expect(review).to_be_visible(timeout=20_000)
        required = [review, page.get_by_text("1 data loss"), page.locator("#now-incidents")]
        rows = page.locator("#now-production tbody tr")

        assert_first_screen(page, *required, rows.nth(5))
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        assert_first_screen(page, *required, rows.first)


def test_overview_with_a_problem_in_every_row_stays_compact(settings, scenario, add_regions, store_check):
    service = ServiceFactory(organisation=scenario.organisation, name="Uploads API")
    eu, us, ap, au, uk = add_regions(service, ["eu", "us", "ap", "au", "uk"])
    long_message = "Could not check whether v3.7.1 works with the database, because its schema was never read."
    store_check(scenario.environment)
    store_check(eu, build_failure())
    store_check(us, build_failure(CheckName.SCHEMA, ReadinessState.UNKNOWN, "schema_unknown:1", long_message))
    store_check(ap, build_failure(CheckName.SCHEMA, ReadinessState.AT_RISK, "schema_incompatible:1", long_message))
    store_check(au)
    record_probe_round(scenario.environment, failures=7)
    fail(scenario.bad)
    respond(scenario.environment)
    IncidentFactory(environment=uk, title="Captions load slowly", severity="P3")
    Incident.objects.update(commander=scenario.rae)

    with open_overview(settings, scenario.rae) as page:
        rows = page.locator("#now-production tbody tr")
        required = [page.locator(".inbox"), page.locator("#now-incidents")]

        assert_first_screen(page, *required, rows.nth(5))
        rows_without_observations = rows.filter(has_not=page.locator("[data-part=observed]"))  # those are never cut
        assert max(row.bounding_box()["height"] for row in rows_without_observations.all()) <= MAX_ROW_HEIGHT_PX
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        assert_first_screen(page, page.locator(".inbox"))  # it states the failing environment's observations


def test_page_is_acknowledged_from_the_first_screen(settings, scenario):
    scenario.propose(ONLY_HOSTING)
    incident = IncidentFactory(environment=scenario.environment, title="New uploads fail")
    create_page(incident)

    with open_overview(settings, scenario.ava) as page:
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        acknowledge = page.get_by_role("button", name="Acknowledge")
        assert_first_screen(page, acknowledge, page.get_by_role("link", name="Review rollback"))

        acknowledge.click()

        page.wait_for_url(f"**{incident.get_absolute_url()}")
        expect(page.get_by_text(f"Acknowledged by {scenario.ava.name}").first).to_be_visible()


def test_service_page_opens_on_the_failing_check(settings, regions, commander, store_check):
    eu, us, ap = regions
    store_check(eu)
    store_check(us)
    store_check(ap, build_failure())

    with open_overview(settings, commander) as page:
        page.goto("/services/uploads/")
        fix = page.get_by_role("link", name="View details")
        roll_back = page.get_by_role("link", name="Roll back Uploads API ap")
        verification = page.locator(f"#verification-{eu.pk}")
        assert_first_screen(page, page.locator("#release-matrix"), roll_back, verification, fix)
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        expect(page.locator(f"#matrix-{us.pk} strong")).to_be_in_viewport()  # shows that the matrix scrolls

        page.get_by_role("navigation", name="Environment").get_by_role("link", name="us").click()
        expect(page.locator(f"#readiness-{us.pk}")).to_be_visible()
        expect(fix).to_be_hidden()
        page.get_by_role("link", name="Rollback target").first.click()
        expect(page.get_by_role("button", name="Mark v3.7.1 as known bad")).to_be_visible()


def test_service_page_shows_each_failure_when_every_environment_fails(settings, regions, commander, store_check):
    for number, environment in enumerate(regions):
        for patch in range(4):
            DeploymentFactory(
                environment=environment, version=f"v3.6.{patch}", commit=str(patch) * 40, hours_ago=900 - patch
            )
        DeploymentFactory(environment=environment, version="v3.9.0", commit="c" * 40, hours_ago=0)
        record_probe_round(environment, failures=10 + number)
    Deployment.objects.update(
        summary="Generate thumbnails in the background after each upload",
        verification_state="verified",
        verification_coverage="1 path; no API and no sign-in",
        served_at=F("deployed_at"),
    )
    for environment in Environment.objects.all():
        fail(environment.live)
        respond(environment)
        store_check(environment, build_failure(message=LONG_REASON))
    Deployment.objects.filter(version="v3.9.0").update(verification_reason=REGRESSION_REASON)

    with open_overview(settings, commander) as page:
        page.goto("/services/uploads/")
        required = [
            page.locator("#state-panel"),
            page.locator(f"#matrix-{regions[2].pk}"),
        ]
        assert_first_screen(page, *required)
        expect(page.locator("#release-matrix [data-next-step]")).to_have_count(3)
        expect(page.locator(f"#readiness-{regions[0].pk}").get_by_text(LONG_REASON)).to_be_visible()
        assert_accessible(page)


def test_long_names_and_many_rows_keep_roll_back_reachable(settings, regions, commander):
    organisation = commander.organisation
    for _ in range(20):
        IncidentFactory(environment=regions[0], title="x" * 200)
    fleet = ServiceFactory(organisation=organisation)
    Environment.objects.bulk_create(
        Environment(organisation=organisation, service=fleet, name=f"region-{number}") for number in range(600)
    )
    Service.objects.filter(slug="uploads").update(name="s" * 120)
    Environment.objects.filter(pk=regions[0].pk).update(name="e" * 60)
    for model in (Deployment, Release):
        model.objects.update(version="v" * 100)

    with open_overview(settings, commander) as page:
        expect(page.locator("#now-production tbody tr")).to_have_count(20)
        assert_usable_on_every_screen(page, page.locator("[data-roll-back]"))
        page.goto("/services/uploads/")
        assert_usable_on_every_screen(page, page.locator("[data-roll-back]"))


def test_empty_installation_leads_to_setup(settings):
    with open_overview(settings, PersonFactory(roles=["admin"])) as page:
        assert_usable_on_every_screen(page, page.get_by_role("link", name="Connect hosting provider"))
        assert_accessible(page)
