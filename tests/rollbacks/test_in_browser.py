"""Browser tests for the CSS and JavaScript on rollback pages."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.step_approvals import get_step_approval_request, run_to_gate, vote

pytestmark = pytest.mark.slow


@pytest.fixture
def page(scenario: Scenario, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    """A browser page signed in as the requester."""
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, scenario.rae.email)
        yield page


def test_submit_button_shows_label_of_selected_choice(scenario: Scenario, page: Page) -> None:
    rollback = run_to_gate(scenario)
    tess = PersonFactory(organisation=scenario.organisation, name="Tess", roles=["technical-lead"])
    vote(get_step_approval_request(rollback), tess, "reject")
    page.goto(f"/rollbacks/{rollback.pk}/steps/2/")
    choices = page.locator(".choice:not([data-off])")
    expect(choices).to_have_count(4)
    for choice in choices.all():
        choice.click()
        label = choice.locator("b").first.inner_text().strip()
        expect(page.locator("#decide button")).to_have_accessible_name(re.compile(re.escape(label)))
