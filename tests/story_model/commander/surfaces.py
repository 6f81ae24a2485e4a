"""What each page, message and command tells the commander to do."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from django.core.mail import EmailMessage

from rollback_portal.client.readiness import format_result
from tests.story_model.commander.browser import Page
from tests.story_model.portal import PRODUCTION
from tests.story_model.views import Json


class Remedy(StrEnum):
    UNDO = "undo"
    TURN_OFF_FLAGS = "turn off the flags"
    ROLL_BACK = "roll back"
    DEPLOY_FIX = "deploy a fix"


TITLE_PREFIXES = {
    Remedy.UNDO: "Undo ",
    Remedy.TURN_OFF_FLAGS: "Turn off ",
    Remedy.ROLL_BACK: "Roll back ",
    Remedy.DEPLOY_FIX: "Deploy a fix",
}


@dataclass(frozen=True)
class Surface:
    name: str
    advice: str  # the title of its next step, or ""
    text: str  # all of it
    rule: str | None = None  # of a page's next step, or ""

    @property
    def remedy(self) -> Remedy | None:
        """None if it leaves the choice open, or points to a run."""
        return next((remedy for remedy, prefix in TITLE_PREFIXES.items() if self.advice.startswith(prefix)), None)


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


def read_state_panel(name: str, page: Page) -> Surface:
    panel = page.document.find(id="state-panel")
    title = panel.find("h2").text if panel.get("data-state-panel") == "step" else ""
    return Surface(name, title, page.document.text, panel.get("data-next-step") or "")


def read_overview(page: Page, environment_id: object) -> Surface:
    """The row's plain Roll back button is always there, because a person can always propose one. It is not advice."""
    step = page.main.find(id=f"environment-{environment_id}").find(having="data-next-step")
    return Surface("overview", step.text, page.document.text, step.get("data-next-step") or "")


def read_command(readiness: Json) -> Surface:
    title = readiness["next_step"]["title"] if readiness["next_step"] else ""
    return Surface("command", title, format_result(PRODUCTION | readiness))


def read_email(email: EmailMessage) -> Surface:
    title = re.search(r"^Next step: (.*)\.$", email.body, re.MULTILINE)
    return Surface(f"email “{email.subject}”", title[1] if title else "", email.body)
