"""A world in which the commander reads every page when an email arrives, and after each step."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cached_property
from typing import Literal

from django.core import mail
from django.core.mail import EmailMessage

from tests.story_model.commander import surfaces
from tests.story_model.commander.browser import Browser
from tests.story_model.commander.model import CommanderModel
from tests.story_model.commander.surfaces import Reading
from tests.story_model.portal import ENVIRONMENT_PATH
from tests.story_model.world import TICK_SECONDS, World

EntryPoint = Literal["incident", "service", "email"]
SERVICE_URL = "/services/shop/"


class CommanderWorld(World):
    model: CommanderModel

    def __init__(self, *args) -> None:
        super().__init__(*args)
        self.unchecked_readings: list[Reading] = []
        self.presses: list[str] = []

    @cached_property
    def browser(self) -> Browser:
        return Browser(self.portal.owner)

    @cached_property
    def colleague_browser(self) -> Browser:
        return Browser(self.portal.approver)

    def wait(self, seconds: int, **options) -> None:
        for _ in range(seconds // TICK_SECONDS):
            read_count = len(self._list_emails())
            super().wait(TICK_SECONDS, **options)
            if emails := self._list_emails()[read_count:]:
                self.unchecked_readings.append(self.read(emails))

    def read(self, emails: Sequence[EmailMessage] = ()) -> Reading:
        model, browser = self.model, self.browser
        pages = [
            surfaces.read_state_panel("service page", browser.open(SERVICE_URL)),
            surfaces.read_overview(browser.open("/"), self.portal.environment_id),
        ]
        if url := self.find_url("incident"):
            pages.append(surfaces.read_state_panel("incident page", browser.open(url)))
        readiness = self.portal.get(f"{ENVIRONMENT_PATH}/readiness")
        messages = [surfaces.read_email(email) for email in emails]
        command = surfaces.read_command(readiness)
        return Reading(model.now, pages, command, messages, readiness, model.healthy_seconds, model.is_stable)

    def find_url(self, entry_point: EntryPoint) -> str | None:
        if entry_point == "incident":
            return next((incident["html_url"] for incident in self.portal.get("/incidents")["items"]), None)
        if entry_point == "email":
            links = [link for email in self._list_emails() for link in re.findall(r"https?://\S+", email.body)[:1]]
            return links[-1] if links else None
        return SERVICE_URL

    def press_primary_buttons(self, url: str) -> bool:
        """Return whether there was one to press. A colleague who is asked to approve is as obedient as she is."""
        page, labels = self.browser.press_through(self.browser.open(url))
        if self.model.team_size > 1 and page.main.find(having="data-ballot"):
            labels += self.colleague_browser.press_through(self.colleague_browser.open(page.url))[1]
        self.presses += [f"{self.model.now} s: {label}" for label in labels]
        return bool(labels)

    def roll_back_unadvised(self) -> None:
        """Use the service's plain Roll back button, and accept the form's defaults."""
        matrix = self.browser.open(SERVICE_URL).document.find(id="release-matrix")
        if url := matrix.find("thead").find(having="data-roll-back").get("href"):
            self.presses.append(f"{self.model.now} s: Roll back, without advice")
            self.press_primary_buttons(url)

    def _list_emails(self) -> list[EmailMessage]:
        return [email for email in mail.outbox if self.portal.owner.email in email.to]
