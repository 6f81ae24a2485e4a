"""Common user actions in the end-to-end tests: declare, propose, approve and wait for a run."""

from __future__ import annotations

import re
from dataclasses import dataclass

import httpx
from playwright.sync_api import Page, expect

RUN_TIMEOUT_MS = 180_000  # for a whole run on a busy machine


@dataclass(frozen=True)
class TeamSetup:
    """A demo team with its environment, requester role and approver roles."""

    team: str
    environment_label: str
    requester: str
    approvers: tuple[str, ...]


TEAM_SETUPS = {
    "partpulse": TeamSetup("partpulse", "PartPulse production", "incident-commander", ("on-call-engineer",)),
    "pulse": TeamSetup("pulse", "Pulse Messages production", "incident-commander", ("on-call-engineer",)),
}


def declare(page: Page, title: str) -> str:
    """Declare an incident and return its path."""
    if not page.url.endswith("/incidents/new/"):
        page.goto(str(httpx.URL(page.url).join("/incidents/new/")))
    page.get_by_label("Title").fill(title)
    page.get_by_role("button", name="Declare incident").click()
    expect(page.get_by_role("heading", level=1)).to_have_text(title)
    return httpx.URL(page.url).path


def propose(page: Page, **inputs: str) -> str:
    """Propose a rollback from the incident page with these playbook inputs; return the plan's path."""
    page.locator("#state-panel").get_by_role("link", name="Roll back", exact=True).click()
    for name, value in inputs.items():
        with page.expect_response("**/rollbacks/new/"):  # an input can change the previewed plan
            page.locator(f"#input-{name}").fill(value)
            page.locator(f"#input-{name}").blur()
        expect(page.locator(".htmx-request")).to_have_count(0)
    page.get_by_role("button", name="Request approval").click()
    expect(page.locator("[data-rollback-state]").first).to_have_attribute("data-rollback-state", "awaiting_approval")
    return httpx.URL(page.url).path


def accept_losses(page: Page, service_name: str = "portal") -> None:
    """Check the data loss boxes and type the service name, if the plan requires them."""
    for control in page.get_by_role("checkbox", name=re.compile("^I accept")).all():
        control.check()
    if (control := page.get_by_label(re.compile("^Type the service name"))).count():
        control.fill(service_name)


def approve(page: Page, service_name: str = "portal") -> None:
    """Accept any data loss and click Approve."""
    accept_losses(page, service_name)
    page.locator("[data-approve]:visible").click()


def get_rollback_state(page: Page) -> str:
    """Return the rollback state from the page's data attribute."""
    return page.locator("[data-rollback-state]").first.get_attribute("data-rollback-state") or ""


def wait_for_state(page: Page, *states: str) -> None:
    """Wait, without reloading, until the page shows one of the states."""
    state_pattern = re.compile("|".join(states))
    expect(page.locator("[data-rollback-state]").first).to_have_attribute(
        "data-rollback-state", state_pattern, timeout=RUN_TIMEOUT_MS
    )


def declare_and_propose(page: Page, title: str) -> str:
    """Declare an incident, propose a rollback and return the plan's path."""
    declare(page, title)
    return propose(page)
