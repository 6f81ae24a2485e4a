"""The incident page in a browser: its first screen, live updates and extreme data."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from django.db import connections
from playwright.sync_api import expect

from apps.approvals.requests.ballot import Ballot
from apps.checklists.lifecycle import create_checklist
from apps.deployments.models import Environment, Service
from apps.incidents.impact.scope import add_environments
from apps.incidents.lifecycle import change_severity, identify
from apps.incidents.timeline import notes
from apps.rollbacks.engine import worker
from apps.rollbacks.lifecycle import vote_on_run
from apps.timeline.audit_log import SYSTEM
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.incidents.factories import (
    IncidentFactory,
    create_live_deployment,
    create_production_environment,
    record_probe_round,
)
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.busy_incident import propose_full_rollback
from tests.screens import DESKTOP_SCREEN, PHONE_SCREEN, assert_first_screen, assert_usable_on_every_screen
from tests.stories.cast import list_accessibility_issues

__all__ = ["scenario"]

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]

LIVE_TIMEOUT_MS = 15_000


@pytest.fixture
def live_worker(scenario, monkeypatch):
    """Approval needs a worker. This one's heartbeat never expires."""
    worker.write_heartbeat()
    monkeypatch.setattr(worker, "get_live_workers", worker.Worker.objects.all)


@contextmanager
def open_incident(settings, person, incident):
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        page.set_viewport_size(DESKTOP_SCREEN)
        sign_in_with_password(page, person.email, f"/accounts/login/?next={incident.get_absolute_url()}")
        expect(page.locator("#communication")).to_contain_text("Stakeholders", timeout=LIVE_TIMEOUT_MS)
        yield page


def call_in_thread(function, *args):
    """Use the ORM while Playwright's event loop occupies this thread."""
    with ThreadPoolExecutor(max_workers=1) as executor:
        future = executor.submit(function, *args)
        executor.submit(connections.close_all)
        return future.result()


def assert_accessible(page):
    for color_scheme in ("dark", "light"):
        page.emulate_media(color_scheme=color_scheme)
        assert list_accessibility_issues(page) == []


def test_approval_fits_the_first_screen(settings, scenario, live_worker):
    record_probe_round(scenario.environment, failures=7)
    propose_full_rollback(scenario)
    with open_incident(settings, scenario.ava, scenario.incident) as page:
        heading = page.locator("#incident-heading")
        approve = page.locator("#decision .button-primary:visible")
        error_rate = page.locator("[data-error-rate]")
        assert_first_screen(page, heading, approve, error_rate)
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        assert_first_screen(page, heading, approve, page.get_by_text("35% errors"))


def test_rollback_is_approved_and_followed_in_place(settings, scenario, live_worker):
    scenario.waits = True  # fast-forwarding uses a connection that belongs to the main thread

    def propose_with_one_approval():
        run = scenario.propose(ONLY_HOSTING)
        vote_on_run(run, Ballot("approve", run.plan_hash), by=scenario.cleo)
        return run

    with open_incident(settings, scenario.ava, scenario.incident) as page:
        draft = page.get_by_role("textbox", name="Message")
        draft.fill("Checking the logs")
        run = call_in_thread(propose_with_one_approval)
        with page.expect_navigation():
            page.get_by_role("button", name=re.compile("^Approve")).click()
        fold = page.locator(f"#fold-rollback-{run.pk}")
        fold.locator("summary").click()
        expect(fold.locator("li").first).to_be_visible()
        call_in_thread(scenario.run, run)
        expect(fold.get_by_text("Step 1 completed")).to_be_visible(timeout=LIVE_TIMEOUT_MS)
        expect(page.locator("#decision [data-result]")).to_be_visible(timeout=LIVE_TIMEOUT_MS)
        expect(draft).to_have_value("Checking the logs")
        page.get_by_role("button", name="Mark as recovered").click()
        expect(page.locator("#recovery-time")).to_contain_text("Met (")
        page.get_by_role("link", name="Resolve incident").click()
        page.get_by_role("button", name="Resolve incident").click()
        expect(page.locator("[data-incident-state=resolved]")).to_be_visible(timeout=LIVE_TIMEOUT_MS)


def test_heading_and_tasks_are_edited_in_place(settings, environment, ian):
    incident = IncidentFactory(environment=environment, severity="P1")
    with open_incident(settings, ian, incident) as page:
        page.locator("[data-tab=follow-ups]").click()
        page.get_by_label("Assignee").select_option(str(ian.pk))
        task = page.get_by_role("textbox", name="Task")
        task.fill("Check the CDN logs")
        page.get_by_role("heading", level=1).click()
        title = page.get_by_role("textbox", name="Title")
        expect(title).to_be_focused()
        title.press("Escape")
        page.keyboard.press("Enter")  # the focus is back on "Edit title"
        title.fill("Uploads fail")
        call_in_thread(lambda: change_severity(incident, by=ian, severity="P2"))
        expect(page.locator("#incident-severity")).to_contain_text("P2", timeout=LIVE_TIMEOUT_MS)
        title.press("Enter")
        expect(page.get_by_role("heading", level=1)).to_have_text("Uploads fail")
        expect(page.get_by_label("Edit title")).to_be_focused()

        task.press("Enter")
        expect(page.get_by_role("checkbox", name="Check the CDN logs")).to_be_visible(timeout=LIVE_TIMEOUT_MS)
        expect(task).to_be_empty()
        expect(task).to_be_focused()

        page.get_by_title("Change severity").click()
        page.get_by_role("button", name="P0").click()
        expect(page.locator("#incident-severity")).to_contain_text("P0")


def test_long_names_and_many_incidents_leave_the_page_usable(settings, environment, ian):
    long_name = "W" * 200
    create_live_deployment(environment, "1" * 80, 600, good=True)
    create_live_deployment(environment, "2" * 80, 14)
    for _ in range(20):
        incident = IncidentFactory(environment=environment, title=long_name, summary=long_name, detected=True)
    add_environments(incident, [create_production_environment(ian.organisation, "api")], by=ian)
    Service.objects.filter(pk=environment.service_id).update(name=long_name[:80])
    notes.add_note(incident, by=ian, text=long_name)
    create_checklist(incident, None, long_name, [{"text": long_name}], by=SYSTEM)
    with open_incident(settings, ian, incident) as page:
        expect(page.locator(".banner:visible")).to_have_count(1)
        assert_usable_on_every_screen(
            page, page.locator("#state-panel").get_by_role("link", name="Roll back", exact=True)
        )
        page.locator("[data-tab=follow-ups]").click()
        checkbox = page.get_by_role("checkbox", name=long_name)
        checkbox.click()
        expect(checkbox).to_be_checked(timeout=LIVE_TIMEOUT_MS)
        expect(page.locator("#follow-up-count")).to_be_empty()
        assert_usable_on_every_screen(page, checkbox)
        assert_accessible(page)


def test_state_panel_keeps_its_logs_when_it_gains_a_next_step(settings, environment, ian):
    create_live_deployment(environment, "v2.31.0", 9000, good=True)
    live = create_live_deployment(environment, "v2.31.1", 4000)
    record_probe_round(environment, failures=7)
    Environment.objects.update(host_report={"host": "Docker Compose"})
    incident = IncidentFactory(environment=environment, severity="P2")
    with open_incident(settings, ian, incident) as page:
        panel, logs = page.locator("#state-panel"), page.locator("#state-log-lines [role=status]")
        roll_back = panel.get_by_role("link", name="Roll back", exact=True)
        expect(page.locator(".button-primary:visible")).to_have_count(0)
        assert_first_screen(page, panel)
        assert_accessible(page)
        page.set_viewport_size(PHONE_SCREEN)
        assert_first_screen(page, panel.locator("[data-part=observed]"), roll_back)
        panel.get_by_role("link", name="Read logs").click()
        expect(logs).to_be_visible()

        call_in_thread(lambda: identify(incident, by=ian, suspect=live))

        expect(panel.get_by_role("heading")).to_have_text("Roll back to v2.31.0", timeout=LIVE_TIMEOUT_MS)
        expect(roll_back).to_have_class("button button-primary")
        expect(logs).to_be_visible()
