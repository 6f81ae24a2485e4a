"""What each page, API response and command says about production. Reads only what a user gets."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from apps.rollbacks.diagnosis import StateReport
from rollback_portal.client.readiness import format_result
from tests.story_model.markup import Element

VERSION = r"v1\.\d+\.0"
NO_TARGET = "no target"
NO_STEP = "no step"
OVERDUE_TEXT = "Last evaluated at"
Json = dict[str, Any]


class Advice(StrEnum):
    ROLL_BACK = "roll back"
    UNDO = "undo"
    OTHER = "other"


ADVICE_BY_CODE = {"roll_back": Advice.ROLL_BACK, "undo": Advice.UNDO}


@dataclass(frozen=True)
class View:
    """One view's answers. None means that it gives no answer."""

    health: str | None = None
    suspect: str | None = None
    target: str | None = None  # a version, or NO_TARGET
    advice: Advice | None = None
    rule: str | None = None  # of the next step, or NO_STEP
    step_title: str | None = None  # or NO_STEP; lists have a shorter title, so they give only the rule
    observed: str | None = None  # the text of its observations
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
    report: StateReport  # which every internal view must show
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
        rule=row.find_value("data-next-step") or NO_STEP,
        observed=_read_part(row, "observed"),
        is_overdue=None if row.find("a", having="data-next-step") else OVERDUE_TEXT in row.text,
        text=row.text,
    )


def read_matrix(page: Element, environment_id: str) -> View:
    matrix = page.find(id="release-matrix")
    target = page.find(id=f"status-{environment_id}").find_definition("Rollback target")
    assert target, "The service page has no rollback target."
    return View(
        health=matrix.find_value("data-health"),
        target=target.find("b").text or NO_TARGET,
        rule=matrix.find(**{"data-part": "next-step"}).find("td").find_value("data-next-step") or NO_STEP,
        observed=matrix.find(**{"data-part": "observed"}).find("td").find("ul").text,
        is_overdue=OVERDUE_TEXT in matrix.text,
        text=matrix.text,
    )


def read_state_panel(page: Element) -> View:
    """Read the panel of the service page or the incident page. A healthy service has none."""
    panel = page.find(id="state-panel")
    title = panel.find("h2").text if panel.get("data-state-panel") == "step" else NO_STEP
    target = _search(rf"^Roll back to ({VERSION})$", title)
    return View(
        target=target,
        advice=Advice.UNDO if _offers_undo(panel) else Advice.ROLL_BACK if target else Advice.OTHER,
        rule=panel.get("data-next-step") or NO_STEP,
        step_title=title,
        observed=_read_part(panel, "observed"),
        reason=panel.find(having="data-decision").get("data-decision"),
        is_overdue=OVERDUE_TEXT in panel.text if panel else None,
        text=panel.text,
    )


def read_incident_page(page: Element) -> View:
    assert page.find(id="state-panel"), "The incident page has no state panel."
    view = replace(read_state_panel(page), suspect=_search(f"({VERSION})", page.find(id="cause").text))
    run_panels = page.find(id="decision")
    if view.rule != NO_STEP and view.step_title == NO_STEP:  # the panel of the step's own run takes its place
        assert run_panels.text, f"The incident page does not show its next step: {view}"
        view = replace(view, step_title=None, advice=Advice.UNDO if _offers_undo(run_panels) else Advice.OTHER)
    return view


def read_resolved_incident_page(page: Element) -> View:
    return View(suspect=_search(f"({VERSION})", page.find(id="cause").text))


def read_proposal_form(page: Element) -> View:
    releases = page.find(id="releases")
    assert releases, "The proposal form shows no releases."
    selected = (label for label in releases.find_all("label") if label.find("input", having="checked", name="target"))
    return View(
        target=_search(f"({VERSION})", next(selected, Element()).text) or NO_TARGET,
        step_title=page.find_definition("Next step").text or NO_STEP,
        observed=_read_part(page, "observed"),
        text=releases.text,
    )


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
    decision, step = readiness["decision"] or {}, readiness["next_step"] or {}
    message = next((check["message"] for check in readiness["checks"] if check["name"] == "target"), "")
    return View(
        target=_search(f"The target is ({VERSION})", message) if is_current else None,
        advice=ADVICE_BY_CODE.get(step.get("advice"), Advice.OTHER),
        step_title=step.get("title", NO_STEP),
        reason=decision.get("reason"),
        text=f"{message} {decision.get('details', '')} {step.get('explanation', '')}",
    )


def read_command_output(readiness: Json) -> View:
    output = format_result({"service": "shop", "environment": "production", **readiness})
    return View(advice=Advice.UNDO if "portal undo" in output else Advice.OTHER, text=output)


def read_incident(incident: Json) -> View:
    suspect = incident["suspect"] or {}
    return View(suspect=suspect.get("version"), text=suspect.get("reason", ""))


def read_advice(advice: Json) -> View:
    return View(target=advice["target"]["version"] if advice["target"] else NO_TARGET, text=advice["reason"])


def _read_part(parent: Element, name: str) -> str:
    return parent.find(**{"data-part": name}).text


def _offers_undo(panel: Element) -> bool:
    return any(control.text in ("Undo rollback", "Review undo") for control in panel.find_all())


def _search(pattern: str, text: str | None) -> str | None:
    match = re.search(pattern, text or "")
    return match[1] if match else None
