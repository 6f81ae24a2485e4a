"""The playbook pages in Chromium: first screens, oversized input, collapsed rows and dialogs."""

import pytest
from django.conf import settings
from playwright.sync_api import expect

from apps.playbooks import lifecycle
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.models import Playbook
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.in_browser import PLAYBOOK_URL, base_url, browser, open_signed_in_page
from tests.screens import (
    DESKTOP_SCREEN,
    SMALL_PHONE_SCREEN,
    ZOOMED_SCREEN,
    assert_first_screen,
    assert_usable_on_every_screen,
)
from tests.stories.cast import list_accessibility_issues

__all__ = ["base_url", "browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def test_actions_stay_in_view_and_enter_saves(browser, base_url, mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_signed_in_page(browser, base_url, rae)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/1/")
    publish_button = page.get_by_role("button", name="Review and publish")
    name_field = page.get_by_label("Step name")
    assert_first_screen(page, publish_button, name_field, page.get_by_role("heading", name="Validation"))
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert list_accessibility_issues(page) == []

    page.get_by_text("Advanced options").click()
    for screen in (SMALL_PHONE_SCREEN, ZOOMED_SCREEN, DESKTOP_SCREEN):
        page.set_viewport_size(screen)
        page.evaluate("scrollTo(0, document.body.scrollHeight)")
        expect(publish_button).to_be_in_viewport(ratio=0.99)

    name_field.fill("Flags off")
    name_field.press("Enter")
    expect(page.get_by_role("link", name="Flags off")).to_be_visible()
    assert Playbook.objects.get().published.number == 1


def test_fifteen_steps_the_form_and_the_result_are_on_the_first_screen(browser, base_url, mavericks, rae):
    EnvironmentFactory(service=ServiceFactory(organisation=mavericks, slug="portal"))
    content = (settings.BASE_DIR / "apps/demo/playbooks/teams/portal-release-rollback.yaml").read_text()
    lifecycle.create_draft(mavericks, by=rae, content=content)
    page = open_signed_in_page(browser, base_url, rae)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/2/")
    page.get_by_role("button", name="Start a dry run").click()
    page.get_by_role("link", name="Back to step 2").click()
    page.get_by_label("P0").check()
    expect(page.locator("#step-marks")).to_have_text("Conditional")
    expect(page.locator("[data-outdated]")).to_be_visible()
    steps = page.locator("[data-order] a").all()
    assert len(steps) == 15
    assert_first_screen(page, *steps, page.locator("#editor"), page.locator("#step-dry-run"))
    assert list_accessibility_issues(page) == []


def test_long_names_and_sixty_steps_fit_every_screen(browser, base_url, mavericks, rae):
    name = "W" * MAX_NAME_LENGTH
    steps = "".join(f"  - {{name: {name[:-2]}{number}, manual: {name}}}\n" for number in range(60))
    lifecycle.create_draft(mavericks, by=rae, content=f"version: 1\nslug: shop\nname: {name}\nsteps:\n{steps}")
    page = open_signed_in_page(browser, base_url, rae)
    for path in ("", "shop/", "shop/revisions/1/", "shop/draft/steps/60/conversion/", "shop/draft/steps/60/"):
        page.goto(f"/playbooks/{path}")
        assert_usable_on_every_screen(page, page.locator("main .button-primary"))


def test_only_rows_with_errors_are_expanded(browser, base_url, mavericks, rae):
    triggers = "triggers:\n  - {text: Errors rise}\n  - {text: Pages are slow}\n"
    lifecycle.create_draft(mavericks, by=rae, content=MINIMAL_PLAYBOOK + triggers)
    page = open_signed_in_page(browser, base_url, rae, java_script_enabled=False)
    page.goto(f"{PLAYBOOK_URL}/draft/sections/use/")
    page.locator("summary", has_text="Pages are slow").click()
    page.locator("[name=triggers-1-for_minutes]").fill("-1")
    page.get_by_role("button", name="Save draft").click()
    expect(page.locator("[name=triggers-1-for_minutes][aria-invalid]")).to_be_visible()
    expect(page.locator("[name=triggers-0-for_minutes]")).to_be_hidden()


def test_dialogs_work_on_a_phone_without_javascript(browser, base_url, mavericks, rae):
    RevisionFactory(organisation=mavericks, published=True)
    page = open_signed_in_page(browser, base_url, rae, "phone", java_script_enabled=False)
    page.goto(f"{PLAYBOOK_URL}/draft/steps/1/")
    page.get_by_role("button", name="Add step").click()
    page.get_by_role("dialog").locator("[name=step_type]").first.click()
    expect(page.get_by_text("Draft revision 2", exact=True)).to_be_visible()

    page.goto(f"{PLAYBOOK_URL}/")
    page.get_by_label("More actions").click()
    page.get_by_role("button", name="Retire playbook").click()
    page.get_by_label("Reason").fill("The portal moved.")
    page.get_by_role("dialog").get_by_role("button", name="Retire playbook").click()
    expect(page.get_by_role("button", name="Reinstate playbook")).to_be_visible()
