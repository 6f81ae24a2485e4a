"""What each page, message and command tells the commander to do."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from django.core.mail import EmailMessage

from rollback_portal.client.readiness import format_result
from tests.story_model.commander.browser import Page, find_primary_button
from tests.story_model.portal import PRODUCTION
from tests.story_model.views import VERSION, Json


class Remedy(StrEnum):
    UNDO = "undo"
    TURN_OFF_FLAGS = "turn off the flags"
    REPAIR_SCHEMA = "repair the schema"
    FIX_DEPENDENCY = "fix the dependency"
    ROLL_BACK = "roll back"
    DEPLOY_FIX = "deploy a fix"


# A message has only its words, so these match instructions. The first match counts.
INSTRUCTIONS = {
    Remedy.UNDO: r"\bUndo (RB-\d|(the )?rollback)|Review undo",
    Remedy.TURN_OFF_FLAGS: r"\bTurn off ",
    Remedy.REPAIR_SCHEMA: r"Repair the schema|Revert the migration",
    Remedy.FIX_DEPENDENCY: r"(Fix|Check) the dependency first|Check for recovery first",
    Remedy.ROLL_BACK: r"^Roll back|\bRoll back (to|from|the code)|Review it, and roll back",
    Remedy.DEPLOY_FIX: r"Deploy a fix(?!, or)|^Roll forward",
}


@dataclass(frozen=True)
class Surface:
    name: str
    advice: str  # the part that says what to do
    text: str  # all of it
    target: str | None = None  # of the advised rollback

    @property
    def remedy(self) -> Remedy | None:
        """None if it leaves the choice open, or points to a run."""
        return next((remedy for remedy, pattern in INSTRUCTIONS.items() if re.search(pattern, self.advice)), None)


@dataclass(frozen=True)
class Reading:
    """Every surface at one time. `emails` have just arrived."""

    at: int
    pages: list[Surface]
    command: Surface
    emails: list[Surface]
    readiness: Json
    healthy_seconds: int
    is_stable: bool

    @property
    def surfaces(self) -> list[Surface]:
        return [*self.pages, self.command, *self.emails]


def read_incident_page(page: Page) -> Surface:
    title = page.main.find(having="data-step-state").find("h2").text
    target = re.search(rf"^Roll back .* to ({VERSION})", title)
    return Surface("incident page", _get_primary_label(page) or title, page.document.text, target and target[1])


def read_service_page(page: Page) -> Surface:
    advice = _get_primary_label(page) or page.main.find(having="data-decision").text
    definition = page.main.find_definition("Rollback target")
    # Beside a default target that does not fit the database, the page names the one that it recommends.
    alternative = re.search(VERSION, definition.find(having="data-schema-advice").text)
    target = alternative[0] if alternative else definition.find("b").text
    return Surface("service page", advice, page.document.text, target or None)


def read_overview(page: Page, environment_id: object) -> Surface:
    """The row's plain Roll back button is always there, because a person can always propose one. It is not advice."""
    row = page.main.find(id=f"environment-{environment_id}")
    advice = row.find(having="data-undo").text or row.find(having="data-decision").text or _get_primary_label(page)
    return Surface("overview", advice, page.document.text)


def read_command(readiness: Json) -> Surface:
    output = format_result(PRODUCTION | readiness)
    return Surface("command", output.partition("Next step: ")[2], output)


def read_email(email: EmailMessage) -> Surface:
    """The subject of an approval request names its plan, which is no advice."""
    return Surface(f"email “{email.subject}”", f"\n{email.body}", email.body)


def _get_primary_label(page: Page) -> str:
    button = find_primary_button(page)
    return button.element.text if button else ""
