"""A page keeps its input while the user signs in again in another tab, and submits nothing by itself."""

import pytest
from django.contrib.sessions.models import Session
from playwright.sync_api import expect

from apps.accounts.models import Token
from tests.accounts.browser import sign_in_with_password
from tests.accounts.factories import PASSWORD
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.rollbacks.conftest import scenario
from tests.stories.cast import list_accessibility_issues

__all__ = ["base_url", "browser", "scenario"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def page(browser, base_url, ada):
    """The profile, with a filled-in token dialog. The session is valid, but the sign-in is not recent."""
    page = open_signed_in_page(browser, base_url, ada)
    page.goto("/profile/")
    page.get_by_role("button", name="Create token").click()
    page.get_by_label("Token name").fill("ci pipeline")
    return page


def submit(page):
    page.locator("#new-token").get_by_role("button", name="Create token").click()


def open_sign_in_tab(page):
    with page.expect_popup() as popup:
        page.get_by_role("dialog", name="Sign in again").get_by_role("link").click()
    popup.value.wait_for_url("**/accounts/**")
    return popup.value


def sign_in_elsewhere(page, person):
    tab = page.context.new_page()
    sign_in_with_password(tab, person.email, "/accounts/login/?next=/profile/")
    tab.wait_for_url("**/profile/")
    tab.close()


def assert_only_a_second_submission_applies(page):
    page.get_by_role("dialog", name="Signed in").get_by_role("button", name="Close").click()
    assert not Token.objects.exists()
    submit(page)
    expect(page.locator("[data-token]")).to_be_visible()
    assert Token.objects.get().name == "ci pipeline"


def test_reauthentication_keeps_a_dialog_and_stores_nothing(page):
    submit(page)
    expect(page.get_by_text("This action needs a recent sign-in.")).to_be_visible()
    assert list_accessibility_issues(page) == []
    assert "pipeline" not in str([session.get_decoded() for session in Session.objects.all()])
    assert "pipeline" not in str(page.context.storage_state())

    tab = open_sign_in_tab(page)
    tab.get_by_label("Password").fill(PASSWORD)
    with tab.expect_event("close"):
        tab.get_by_role("button", name="Sign in", exact=True).click(no_wait_after=True)
    assert_only_a_second_submission_applies(page)


def test_expired_session_keeps_the_form(page, ada):
    Session.objects.all().delete()
    submit(page)
    tab = open_sign_in_tab(page)
    sign_in_with_password(tab, ada.email, tab.url)
    assert_only_a_second_submission_applies(page)


def test_sign_in_in_another_tab_renews_the_csrf_token(page, ada):
    Session.objects.all().delete()
    sign_in_elsewhere(page, ada)
    submit(page)
    assert_only_a_second_submission_applies(page)


def test_form_is_never_submitted_as_another_user(page, rae):
    Session.objects.all().delete()
    sign_in_elsewhere(page, rae)
    for _ in range(2):
        submit(page)
        page.get_by_role("dialog", name="Another user is signed in").get_by_role("button", name="Close").click()
    expect(page.get_by_label("Token name")).to_have_value("ci pipeline")
    assert not Token.objects.exists()


def test_live_page_keeps_its_input_and_reconnects(browser, base_url, scenario):
    page = open_signed_in_page(browser, base_url, scenario.rae)
    page.goto(scenario.incident.get_absolute_url())
    expect(page.locator("html")).to_have_attribute("data-page-live", "live")
    message = page.get_by_role("textbox", name="Message")
    message.fill("Links fail for agencies.")
    Session.objects.all().delete()

    # A background request opens the prompt, and closing it leaves the page in place.
    prompt = page.get_by_role("dialog", name="Sign in again")
    prompt.get_by_role("button", name="Close").click()
    message.evaluate("field => field.form.requestSubmit()")  # its button is disabled once the page is stale
    tab = open_sign_in_tab(page)
    sign_in_with_password(tab, scenario.rae.email, tab.url)
    page.get_by_role("dialog", name="Signed in").get_by_role("button", name="Close").click()

    page.wait_for_function("() => portal.stream.connected && portal.stream.connection.reader && !portal.stream.stale")
    expect(message).to_have_value("Links fail for agencies.")
    page.get_by_role("button", name="Add note").click()
    expect(page.locator(".feed").get_by_text("Links fail for agencies.")).to_have_count(1)
