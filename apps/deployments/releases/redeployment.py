"""Deploy again after a rollback: the root cause and the added tests are told, and others agree, before the gate opens.

The question is about one version and one pin: a later rollback asks afresh.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import roles_that_may
from apps.approvals.models import Question
from apps.approvals.outdated_questions import hold_rules
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.lifecycle import Fact
from apps.approvals.rules.evaluation import Own, Ruling, rule_for
from apps.approvals.voters.unfilled_seats import refuse_alone
from apps.deployments import events, permissions, validation
from apps.deployments.models import Environment, Pin
from apps.deployments.production.live_release import open_pin
from apps.deployments.releases import identity
from apps.deployments.versions import is_same
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event

KIND = "deployment.redeploy"
EXPIRES_MINUTES = 24 * 60
TOLD = ("pin", "version", "root_cause", "evidence")


@transaction.atomic
def ask_to_redeploy(environment: Environment, *, by: Person, version: str, root_cause: str, evidence: str) -> Question:
    """Ask others to let `version` go out although production was rolled back; returns the question they answer.

    `evidence` says what was changed and which tests were added. Raises Forbidden, Unacceptable, or Refused when nothing
    holds the version back, it is asked already, or nobody else may agree.
    """
    permissions.may_register(by, environment).or_refuse()
    told: dict[str, Any] = {
        "version": validation.name(version, "version", limit=100),
        "root_cause": validation.text(root_cause, "root_cause", limit=2000),
        "evidence": validation.text(evidence, "evidence", limit=2000),
    }
    hold_rules(environment.organisation_id)
    pin = _held(environment, told["version"])
    ruling = _ruling(environment)
    refuse_alone(environment.organisation_id, ruling.demand, by=by, advice="give a second person a role that approves.")
    told["pin"] = str(pin.pk)
    question = questions.ask(
        organisation=by.organisation,
        kind=KIND,
        title=f"Deploy {told['version']} to {environment} after the rollback",
        url=reverse("deployments:redeployments", args=[environment.service.slug, environment.name]),
        subject=pin,
        requester=by,
        content=told,
        environment=environment,
        rule_reason=ruling.because[:300],
        **ruling.asked(),
    )
    record(
        events.REDEPLOYMENT_ASKED, environment, by=by, environment=environment.name, service=environment.service.name,
        question=str(question.pk), **told,
    )  # fmt: skip
    return question


def grant(question: Question, by: Any) -> None:
    """Write that the version may go out; the gate reads it from the question."""
    pin = Pin.objects.select_related("environment__service").get(pk=question.subject_id)
    told = _told(question) or {}
    record(
        events.REDEPLOYMENT_ALLOWED, pin.environment, by=by, environment=pin.environment.name,
        service=pin.environment.service.name, version=told.get("version", ""), question=str(question.pk),
    )  # fmt: skip


def why_not(environment: Environment, version: str, commit: str = "") -> str:
    """Say why `version` may not go out after a rollback, and what would help; empty when it may."""
    pin = open_pin(environment)
    if pin is None or identity.is_release(pin.deployment, version, commit):
        return ""
    is_ambiguous = identity.is_ambiguous(environment, version, commit)
    asked = [question for question in _questions(pin) if _covers(question, "" if is_ambiguous else version, commit)]
    if any(question.state == "granted" for question in asked):
        return ""
    held = (
        f"{environment} was rolled back to {pin.deployment.version} on {pin.since:%Y-%m-%d %H:%M} UTC. "
        f"{version} goes out again only when somebody else has approved its root cause and its added tests"
    )
    waiting = next((question for question in asked if question.state == "open"), None)
    if waiting:
        until = f"{waiting.expires_at:%Y-%m-%d %H:%M} UTC"
        return f"{held}: {waiting.requester.name} has asked, and it waits for an answer until {until}."
    if is_ambiguous:
        advice = (
            f"Request approval for {commit}" if commit else "Send the commit to the gate, and request approval for it"
        )
        return f"{held}: {version} refers to more than one release. {advice}."
    return f"{held}: nobody has asked yet."


def why_taken_back(environment: Environment, version: str, commit: str = "") -> str:
    """Say which rollback took `version` back, where nothing holds the environment any more; empty for any other."""
    if open_pin(environment):
        return ""
    gone = identity.find_rolled_back(environment, version, commit)
    if gone is None:
        return ""
    return (
        f"{version} was rolled back by {gone.taken_back_by}. Release the fix as another version, or mark {version} "
        "as good again with the reason."
    )


def asked_about(environment: Environment) -> list[tuple[Question, Mapping[str, str]]]:
    """Return what was asked since the rollback that holds the environment, newest first, with what was told."""
    pin = open_pin(environment)
    found = [(question, _told(question)) for question in _questions(pin)] if pin else []
    return [(question, told) for question, told in found if told]


def told_about(rollback_ids: Iterable[Any]) -> list[Mapping[str, str]]:
    """Return what was told of the causes of these rollbacks (`root_cause`, `evidence`), oldest first."""
    pins = [str(key) for key in Pin.objects.filter(rollback_id__in=rollback_ids).values_list("pk", flat=True)]
    asked = Question.objects.filter(kind=KIND, subject_kind="pin", subject_id__in=pins).order_by("asked_at")
    return [told for question in asked if (told := _told(question))]


def facts(question: Question) -> list[Fact]:
    """Return what those who are asked should know: what broke, what was done about it, what follows."""
    told = _told(question) or {}
    pin = Pin.objects.select_related("deployment", "environment__service").get(pk=question.subject_id)
    return [
        Fact("Version", told.get("version", "")),
        Fact("Rolled back to", f"{pin.deployment.version} in {pin.environment}"),
        Fact("Root cause", told.get("root_cause", "")),
        Fact("What was changed and tested", told.get("evidence", "")),
        Fact(
            "If you approve", "The deploy gate lets this version pass. It goes live when somebody rolls forward to it."
        ),
    ]


def _held(environment: Environment, version: str) -> Pin:
    """Return the pin that holds the version back, with its row locked: one asks at a time."""
    pin = open_pin(environment)
    if pin is None or not Pin.objects.select_for_update(no_key=True).filter(pk=pin.pk, lifted_at=None).exists():
        raise Refused(f"No rollback holds {environment}, so nothing has to be allowed.", code="not_pinned")
    if identity.is_ambiguous(environment, version):
        raise Refused(
            f"{version} refers to more than one release in {environment}. Enter the commit SHA as the version.",
            code="ambiguous_version",
        )
    for question in _questions(pin):
        if question.state in {"open", "granted"} and _is_about(question, version):
            words = "waits for an answer" if question.state == "open" else "is allowed already"
            raise Refused(
                f"{version} {words}. Nothing was asked again.", code="already_asked", approval=str(question.pk)
            )
    return pin


def _questions(pin: Pin) -> list[Question]:
    rows = Question.objects.filter(
        organisation_id=pin.organisation_id, kind=KIND, subject_kind="pin", subject_id=str(pin.pk)
    )
    return list(rows.select_related("requester").order_by("-asked_at"))


def _is_about(question: Question, version: str) -> bool:
    told = _told(question)
    return told is not None and is_same(told["version"], version)


def _covers(question: Question, version: str, commit: str) -> bool:
    """Return whether the approval request names this version or this commit."""
    content = _told(question)
    if content is None:
        return False
    return is_same(content["version"], version) or identity.is_sha_of(content["version"], commit)


def _told(question: Question) -> dict[str, str] | None:
    """Return what was told when it was asked; None unless it is, by its hash, what the question is about."""
    asked = Event.objects.filter(
        organisation_id=question.organisation_id, kind=events.REDEPLOYMENT_ASKED.name,
        subject_kind="environment", details__question=str(question.pk),
    ).first()  # fmt: skip
    told = {name: asked.details[name] for name in TOLD} if asked else {}
    return told if questions.digest(told) == question.content_hash else None


def _ruling(environment: Environment) -> Ruling:
    """Return who must agree: at least one more of those who approve there."""
    roles = sorted(role.slug for role in roles_that_may(environment.organisation_id, APPROVE, environment))
    own = Own("Somebody else who approves", {"any_of": roles, "needed": 1}, None, EXPIRES_MINUTES, floor=True)
    return rule_for(environment.organisation_id, kind=KIND, environment=environment, otherwise=own)
