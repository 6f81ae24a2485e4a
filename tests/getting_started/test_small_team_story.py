"""From an empty installation to the deployed fix, as the manual describes it, with no help from a colleague."""

import re

import httpx
import pytest
from django.urls import reverse
from playwright.sync_api import expect

from apps.approvals.models import BreakGlass
from apps.deployments.models import Environment
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site
from tests.accounts.support.set_up import create_setup_path
from tests.chromium import shared_browser
from tests.getting_started.support.browser_steps import PASSWORD, connect_production, create_organisation
from tests.rollbacks.time_travel import fast_forward
from tests.stories.actions import wait_for_state
from tests.stories.cast import DESKTOP, PHONE, DemoUsers, find_visible, fits_viewport_width
from tests.support.waiting import wait_until

pytestmark = pytest.mark.story
GOOD, BAD, FIX = "v2.30.4", "v2.31.0", "v2.31.1"


@pytest.fixture
def users(transactional_db, settings, monkeypatch):
    reverse("account_login")  # warm the URL resolver: on a busy machine it outlasts the transaction timeout
    settings.EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with localhost_site(settings) as url, shared_browser() as browser:
        users = DemoUsers(browser, url, PASSWORD)
        yield users
        assert users.page_errors == []


def test_only_user_rolls_back_and_deploys_the_fix(users, provider_simulators):
    page = set_up(users, provider_simulators, DESKTOP)

    recover(page, provider_simulators, start_with_self_approval)

    assert not BreakGlass.objects.exists()
    assert_menu_is_small(page, users.url)


def test_one_of_two_users_rolls_back_and_deploys_the_fix_on_a_phone(users, provider_simulators):
    page = set_up(users, provider_simulators, PHONE)
    colleague = add_colleague(users, page)

    recover(page, provider_simulators, start_with_break_glass)

    colleague.goto(f"{users.url}/approvals/break-glass/")
    colleague.get_by_role("button", name="Acknowledge").first.click()
    expect(colleague.locator("main")).to_contain_text("Acknowledged by Ben")
    assert_menu_is_small(page, users.url)


def assert_menu_is_small(page, base_url):
    page.goto(f"{base_url}/people/")
    expect(page.locator("#sidebar nav:not([data-sidebar-part]) > a")).to_have_count(7)
    assert 0 < page.locator("#settings-menu a").count() <= 7


def follow(page, name):
    find_visible(page, "link", f"^\\s*{name}").click()
    page.wait_for_load_state()
    assert fits_viewport_width(page)


def press(page, name):
    worker.write_heartbeat()
    find_visible(page, "button", f"^\\s*{name}").click()
    page.wait_for_load_state()


def set_up(users, simulators, device):
    page = users.open_anonymous(create_setup_path(), **device)
    create_organisation(page)
    connect_production(page, simulators)
    follow(page, "Choose emergency rule")
    press(page, "Continue")
    expect(page.locator("#setup-result").get_by_role("button", name="Check again")).to_be_visible()
    Environment.objects.update(
        public_url=f"{simulators.get_url('site')}/motion-mavericks",
        version_endpoint={"path": "/api/health", "header": "x-version"},
    )
    return page


def add_colleague(users, page):
    page.get_by_label("Email").fill("ben@northwind.example")
    page.get_by_label("Name").fill("Ben")
    press(page, "Invite approver")
    colleague = users.open_anonymous(re.search(r'/accounts/welcome/[^\s"<]+', page.content())[0])
    colleague.get_by_label("Password").fill(PASSWORD)
    press(colleague, "Accept invitation")
    follow(page, "Continue setup")
    press(page, "Mark as different people")
    return colleague


def recover(page, simulators, start):
    follow(page, "Incidents")
    follow(page, "Declare incident")
    page.get_by_label("Title", exact=True).fill("Share links are failing")
    press(page, "Declare incident")
    follow(page, "Roll back$")
    start(page)
    finish_run(page, simulators, GOOD)

    run_url = page.url
    follow(page, "Resolve incident")
    page.get_by_label("Resolution note").fill("Rolled back.")
    press(page, "Resolve incident")
    simulators.run_action("vercel", "push", project="prj_portal", version=FIX, build_seconds=0)
    environment = Environment.objects.get()
    poll_host_now(environment)
    assert not evaluate_gate(environment.service, environment, BAD).passes
    assert evaluate_gate(environment.service, environment, FIX).fix_block  # the roll-forward lifts it
    page.goto(run_url)
    follow(page, "Roll forward")
    page.locator("#target-menu > summary").click()
    page.locator("#targets").get_by_text(FIX).click()
    press(page, "Register release")
    start(page)
    finish_run(page, simulators, FIX)


def start_with_self_approval(page):
    press(page, "Review plan")
    page.locator("[data-approve]:visible").click()


def start_with_break_glass(page):
    press(page, "Request approval")
    follow(page, "Start without approval")
    page.get_by_label("Reason for bypassing approval").fill("Ben does not answer.")
    press(page, "Start without approval")


def finish_run(page, simulators, version):
    """Act as the worker until the run stops, and check what the site serves."""
    wait_for_state(page, "queued")
    run = Rollback.objects.get(state="queued")

    def advance():
        fast_forward(run, simulators)
        loop.advance(run.pk)
        run.refresh_from_db()
        return run.state not in ("queued", "running")

    wait_until(advance, description=f"the run to {version}", timeout=30, interval=0.1)
    assert run.state == "succeeded", list(run.steps.values_list("state", "message"))
    assert httpx.get(f"{run.environment.public_url}/api/health").json()["version"] == version
    poll_host_now(Environment.objects.get())
    page.reload()
    wait_for_state(page, "succeeded")
