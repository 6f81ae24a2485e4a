"""What each page, API response and command says about production. Reads only what a user gets."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from rollback_portal.client.readiness import format_result
from tests.story_model.markup import Element

VERSION = r"v1\.\d+\.0"
NO_TARGET = "no target"
OVERDUE_TEXT = "Last evaluated at"
Json = dict[str, Any]


class Advice(StrEnum):
    ROLL_BACK = "roll back"
    UNDO = "undo"
    OTHER = "other"


@dataclass(frozen=True)
class View:
    """One view's answers. None means that it gives no answer."""

    health: str | None = None
    suspect: str | None = None
    target: str | None = None  # a version, or NO_TARGET
    advice: Advice | None = None
    reason: str | None = None  # the code of the environment's decision
    is_overdue: bool | None = None  # whether it warns that no worker has updated the decision
    outcome: str | None = None  # of the latest run
    text: str = ""  # the part of it that explains these


@dataclass(frozen=True)
class Views:
    internal: dict[str, View]  # by name
    external: dict[str, str]  # the text of each page for stakeholders or the public
    decision: Json | None
    incidents: list[Json]  # oldest first; the pages are those of the last
    runs: list[Json]
    recent_changes: str  # on the incident page
    is_target_cleared: bool  # by a current readiness check that found no risk

    def get_answers(self, question: str) -> dict[str, Any]:
        """Return the answers by view. `question` is a field of `View`."""
        answers = {name: getattr(view, question) for name, view in self.internal.items()}
        return {name: answer for name, answer in answers.items() if answer is not None}

    def list_advising(self, advice: Advice) -> list[str]:
        return [f"{name}: {view.text}" for name, view in self.internal.items() if view.advice is advice]

    @property
    def open_incident(self) -> Json | None:
        return next((incident for incident in self.incidents[-1:] if not incident["resolved_at"]), None)


def read_overview(page: Element, environment_id: str) -> View:
    """Its Roll back button is always there, because a person can always propose one. It is not advice."""
    row = page.find(id=f"environment-{environment_id}")
    rollback_status = row.find(having="data-readiness").get("title")
    return View(
        health=row.find_value("data-health"),
        target=_search(rf"\bTo ({VERSION})", rollback_status) or NO_TARGET,
        advice=Advice.UNDO if row.find(having="data-undo") else Advice.OTHER,
        reason=row.find_value("data-decision"),  # shown only if it is about a rollback's outcome
        is_overdue=OVERDUE_TEXT in row.text,
        text=row.text,
    )


def read_service_page(page: Element, environment_id: str) -> View:
    matrix, offer = page.find(id="release-matrix"), page.find(having="data-rollback-offer")
    target = page.find(id=f"status-{environment_id}").find_definition("Rollback target")
    assert target, "The service page has no rollback target."
    advice = Advice.ROLL_BACK if offer.text.startswith("Roll back") else Advice.OTHER
    return View(
        health=matrix.find_value("data-health"),
        target=target.find("b").text or NO_TARGET,
        advice=Advice.UNDO if matrix.find(having="data-undo") else advice,
        reason=matrix.find_value("data-decision"),
        is_overdue=OVERDUE_TEXT in matrix.text,
        text=f"{offer.text} {matrix.find(having='data-decision').text}",
    )


def read_incident_page(page: Element) -> View:
    panel = page.find(id="decision")
    assert panel, "The incident page has no first panel."
    step = panel.find(having="data-step-state")
    advice = Advice.UNDO if _offers_undo(panel) else Advice.OTHER
    primary_links = [link for link in step.find_all("a") if "button-primary" in (link.get("class") or "")]
    if any(link.text.startswith("Roll back") for link in primary_links):
        advice = Advice.ROLL_BACK
    title = step.find("h2").text
    return View(
        health=_read_panel_health(panel),
        suspect=_search(f"({VERSION})", page.find(id="cause").find_definition("Suspected cause").text),
        target=NO_TARGET if title == "No rollback target" else _search(rf"^Roll back .* to ({VERSION})$", title),
        advice=advice,
        is_overdue=OVERDUE_TEXT in step.text if step else None,
        text=panel.text,
    )


def read_proposal_form(page: Element) -> View:
    releases = page.find(id="releases")
    assert releases, "The proposal form shows no releases."
    selected = (label for label in releases.find_all("label") if label.find("input", having="checked", name="target"))
    return View(target=_search(f"({VERSION})", next(selected, Element()).text) or NO_TARGET, text=releases.text)


def read_message_template(composer: Element) -> View:
    text = " ".join(field.text for field in composer.find_all("textarea"))
    assert "We will restore" in text, composer.text
    return View(target=_search(f"We will restore ({VERSION})", text) or NO_TARGET, text=text)


def read_run_page(page: Element, run: Json) -> View:
    panel = page.find(id=f"panel-{run['id']}")
    assert panel, "The run page has no panel."
    return View(
        advice=Advice.UNDO if _offers_undo(panel) else None,
        outcome=panel.find_value("data-outcome"),
        text=panel.text,
    )


def read_run(run: Json) -> View:
    outcome = run["outcome"] or {}
    return View(outcome=outcome.get("verdict"), text=outcome.get("reason", ""))


def read_readiness(readiness: Json, *, is_current: bool) -> View:
    """Its checks are stored results, whereas its decision is always the present one."""
    decision = readiness["decision"] or {}
    message = next((check["message"] for check in readiness["checks"] if check["name"] == "target"), "")
    return View(
        target=_search(f"The target is ({VERSION})", message) if is_current else None,
        advice=Advice.UNDO if decision.get("action") == "offer_undo" else Advice.OTHER,
        reason=decision.get("reason"),
        text=f"{message} {decision.get('explanation', '')}",
    )


def read_command_output(readiness: Json) -> View:
    output = format_result({"service": "shop", "environment": "production", **readiness})
    return View(advice=Advice.UNDO if "portal undo" in output else Advice.OTHER, text=output)


def read_incident(incident: Json) -> View:
    suspect = incident["suspect"] or {}
    return View(suspect=suspect.get("version"), text=suspect.get("reason", ""))


def read_advice(advice: Json) -> View:
    return View(target=advice["target"]["version"] if advice["target"] else NO_TARGET, text=advice["reason"])


def _read_panel_health(panel: Element) -> str | None:
    return "healthy" if " is healthy" in panel.find(having="data-result").find("h2").text else None


def _offers_undo(panel: Element) -> bool:
    return any(control.text in ("Undo rollback", "Review undo") for control in panel.find_all())


def _search(pattern: str, text: str | None) -> str | None:
    match = re.search(pattern, text or "")
    return match[1] if match else None
