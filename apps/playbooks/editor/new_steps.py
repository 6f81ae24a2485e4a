"""What a new step can do here: what the connections offer, in words, and what needs none."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from apps.deployments.connection_roles import ROLES
from apps.deployments.models import EnvironmentConnection
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.shipped import shipped
from apps.playbooks.yaml_text import reader
from apps.timeline.exceptions import Unacceptable

WITHOUT_CONNECTION: dict[str, tuple[str, dict[str, Any]]] = {
    "human": (
        "Something a person does",
        {"name": "Look at it yourself", "human": "Say what to do and what to look for."},
    ),
    "check": ("The application answers", {"name": "The application answers", "check": {"path": "/", "status": 200}}),
    "gate": (
        "Approval before it continues",
        {"name": "It may go on", "approvals": {"all_of": ["technical-lead"], "due_minutes": 10}},
    ),
}
Group = tuple[str, list[tuple[str, str]]]


def offered_steps(organisation_id: Any) -> list[Group]:
    """Return (heading, [(what, words)]) of every step that can be added, what needs no connection first."""
    alone = [(what, words) for what, (words, _) in WITHOUT_CONNECTION.items()]
    return [("Without a connection", alone), *_connected(organisation_id)]


def new_step(what: str) -> dict[str, Any]:
    """Return a step that does `what`, filled in as shipped playbooks do it. Raises Unacceptable for anything else."""
    if what in WITHOUT_CONNECTION:
        return dict(WITHOUT_CONNECTION[what][1])
    kind, _, use = what.partition(":")
    if kind == "use" and (offers := installed().offers(use)):
        return {"name": offers[0].action.title, "use": use} | _as_shipped("use", use)
    if kind == "ask" and (questions := installed().questions(use)):
        return {"name": questions[0].check.title, "check": {"use": use, **_as_shipped("check", use)}}
    raise Unacceptable("Choose what the step does. Nothing was added.", field="what")


def _connected(organisation_id: Any) -> Iterator[Group]:
    uses = EnvironmentConnection.objects.filter(organisation_id=organisation_id).order_by()
    connected = set(uses.values_list("role", "connection__provider").distinct())
    for role, heading in ROLES.items():
        found = {
            f"use:{use}": offer.action.title
            for use, offers in installed().offers_by_use
            for offer in offers
            if use.startswith(f"{role}.") and (role, offer.provider) in connected
        }
        found |= {
            f"ask:{use}": f"Check: {question.check.title}"
            for use, questions in installed().questions_by_use
            for question in questions
            if use.startswith(f"{role}.") and (role, question.provider.slug) in connected
        }
        if found:
            yield heading[:1].upper() + heading[1:], list(found.items())


def _as_shipped(kind: str, use: str) -> dict[str, Any]:
    """Return the parameters that a shipped playbook gives to the same action or check: a good beginning."""
    for one in shipped():
        for step in reader.read(one.text).plain()["steps"]:
            inner = step if kind == "use" else step.get("check") or {}
            if inner.get("use") == use and inner.get("with"):
                return {"with": inner["with"]}
    return {}
