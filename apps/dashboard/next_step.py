"""Puts an incident's recommended next step into words, for a viewer with given permissions."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from zlib import crc32

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, PROPOSE
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.health.status import Health
from apps.incidents.models import Incident
from apps.releases.targets import Target
from apps.rollbacks.advice import Remedy, find_button
from apps.rollbacks.diagnosis import Advice, Diagnosis, Recommendation, get_overdue_time
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import has_later_release
from apps.rollbacks.planning import SuggestedAction, TargetRisk
from apps.rollbacks.states import StageState


@dataclass(frozen=True)
class NextStep:
    """The recommended next action. `state` and `of` select its indicator; `url` and `action` define its button.

    Without a button, `waiting_reason` explains who or what it is waiting for.
    """

    title: str
    text: str
    state: str = "open"
    of: str = "incident"
    url: str = ""
    action: str = ""
    icon: str = ""
    waiting_reason: str = ""
    proposal_url: str = ""  # if a rollback is not recommended, but may turn out to be needed
    overdue_since: datetime | None = None  # the last evaluation, if no worker has made the next one
    live_version: str = ""  # which the target would replace
    risk: TargetRisk | None = None
    target: Target | None = field(default=None, repr=False)  # of the suggested rollback

    @property
    def digest(self) -> str:
        """A checksum by which the incident page detects that the recommended action has changed and must be redrawn."""
        summary = repr(self)
        if self.target:  # left out of the repr because its age changes constantly, so add only its stable fields
            summary += f"{self.target.state} {self.target.eligibility.label} {self.target.staleness}"
        return f"{crc32(summary.encode()):x}"


def get_failed_check_step(incident: Incident, runs: Iterable[Rollback]) -> NextStep | None:
    """Suggest viewing the first run whose follow-up checks failed, unless a resolution or another release followed."""
    for run in runs:
        if run.outcome and run.outcome.has_ended:
            continue
        for stage in reversed(list(run.stages.all())):  # each stage is a round of checks after the rollback
            if stage.state != StageState.FAILED or stage.ended_before(incident.resolved_at):
                continue
            if has_later_release(run) and stage.ended_before(run.environment.live_since):
                continue
            is_one_of_several_environments = bool(run.group_id)
            return NextStep(
                "Follow-up checks failed",
                f"{run.environment}: {stage.message}" if is_one_of_several_environments else stage.message,
                state="failed",
                of="rollback",  # display `state` as that of a rollback, not of an incident
                url=run.get_absolute_url(),
                action="View checks",
                overdue_since=get_overdue_time(run.environment),
            )
    return None


def build_step(
    incident: Incident,
    person: Person | None,
    diagnosis: Diagnosis,
    overall_health: Health,
    list_remedies: Callable[[], Sequence[Remedy]],
) -> NextStep:
    """Return the step for the diagnosis, which is about one of the incident's environments."""
    environment, recommendation = diagnosis.environment, diagnosis.recommendation
    assert recommendation is not None  # an incident is a problem
    query = {"incident": str(incident.pk)}
    if environment.pk != incident.environment_id:
        query["environment"] = str(environment.pk)
    proposal_url = reverse("rollbacks:new", query=query)

    if recommendation.advice is Advice.MONITOR:
        step = _restrict_to_permitted(person, DECLARE, incident, _build_monitoring_step(incident, overall_health))
    else:
        step = _describe_advice(diagnosis, recommendation, proposal_url)
        if button := find_button(diagnosis, proposal_url, list_remedies):
            step = replace(step, url=button.url, action=button.label, icon=button.icon)
        if (step.url or step.proposal_url) and not recommendation.is_about_run:
            step = _restrict_to_permitted(person, PROPOSE, environment, step)
    names_environment = recommendation.advice in (Advice.MONITOR, Advice.ROLL_BACK)
    if incident.additional_environments and not names_environment:
        step = replace(step, title=f"{environment}: {step.title}")
    return replace(step, overdue_since=get_overdue_time(environment))


def _describe_advice(diagnosis: Diagnosis, recommendation: Recommendation, proposal_url: str) -> NextStep:
    environment, health, target = diagnosis.environment, diagnosis.health, recommendation.target
    step = NextStep(recommendation.title, recommendation.explanation)
    symptoms = f"{health.summary}." if health.has_problem else ""
    if target:
        recommended, conflict = diagnosis.choice.recommended, diagnosis.choice.schema_conflict
        risk = recommended.risk if recommended else diagnosis.choice.risk
        step = replace(step, target=target, risk=risk, live_version=diagnosis.live_version)
        if recommendation.advice is Advice.RESTORE_CONFIGURATION:
            return step
        title = f"Roll back {environment} to {target.deployment.version}?"
        if conflict:  # the panel shows the risk of the recommended target by itself
            text = conflict.advice if risk == conflict.risk else conflict.explanation
            return replace(step, title=title, text=f"{symptoms} {text}".strip())
        return replace(step, title=title, text=symptoms or diagnosis.changes.suggestion.reason)
    service_url = reverse("releases:service", args=[environment.service.slug])
    match recommendation.advice:
        case Advice.DIAGNOSE | Advice.REVIEW_RISKS:
            return replace(step, text=f"{symptoms} {step.text}".strip(), proposal_url=proposal_url)
        case Advice.CONFIRM_RECOVERY:
            step = replace(step, text=f"{symptoms} {step.text}".strip(), proposal_url=proposal_url)
            # A changed page is accepted there.
            return replace(step, url=service_url, action="View service") if symptoms else step
        case Advice.DEPLOY_FIX if diagnosis.objection is None:  # only the schema stands in the way of a rollback
            return replace(step, proposal_url=proposal_url)
        case Advice.NO_TARGET if diagnosis.choice.candidate is None:
            return replace(step, url=service_url, action="Select a known-good release")
        case Advice.FOLLOW_SUGGESTION:
            return _describe_suggestion(step, diagnosis.changes.suggestion.action, proposal_url)
    return step


def _describe_suggestion(step: NextStep, action: SuggestedAction, proposal_url: str) -> NextStep:
    """A rollback stays available under "Compare options"."""
    if action is SuggestedAction.RESTORE_CONFIGURATION:
        reason = "No earlier configuration is known to be good and available. Correct it at the host."
        return replace(step, waiting_reason=reason)
    return replace(step, proposal_url=proposal_url) if action is SuggestedAction.INVESTIGATE else step


def _build_monitoring_step(incident: Incident, health: Health) -> NextStep:
    health_text = health.summary or "No health data is available. Verify the service manually"
    environments = (incident.environment, *(row.environment for row in incident.additional_environments))
    caveat = next((environment.jobs_caveat for environment in environments if environment.jobs_caveat), "")
    sentences = (f"{health_text}.", caveat, "Resolve the incident once the service has stayed healthy.")
    return NextStep(
        "Monitor the recovery",
        " ".join(filter(None, sentences)),
        state="monitoring",
        url=reverse("incidents:resolve", args=[incident.pk]),
        action="Resolve incident",
    )


def build_ready_step(incident: Incident, person: Person | None) -> NextStep:
    text = "Every affected environment is marked as recovered."
    url = reverse("incidents:resolve", args=[incident.pk])
    step = NextStep("Ready to resolve", text, state="monitoring", url=url, action="Resolve incident")
    return _restrict_to_permitted(person, DECLARE, incident, step)


def build_group_step(incident: Incident, title: str, count: int) -> NextStep:
    return NextStep(
        title,
        "Roll them back under one approval, in parallel or in stages.",
        url=f"{reverse('rollbacks:new_group')}?incident={incident.pk}",
        action=f"Roll back {count} environments",
        icon="undo-2",
    )


def build_resolved_step(incident: Incident, person: Person | None, current_health: Health) -> NextStep:
    """Report the service's current health, because resolving an incident does not repair anything."""
    if not current_health.is_failing:
        text = (
            f"Current health: {current_health.summary}." if current_health.summary else "No health data is available."
        )
        url = reverse("postmortems:postmortem", args=[incident.pk])
        return NextStep("Resolved", text, state="resolved", url=url, action="Open post-mortem")
    declare_url = f"{reverse('incidents:new')}?environment={incident.environment_id}"
    step = NextStep(
        "Resolved, but currently failing",
        f"{current_health.summary}.",
        state="open",
        url=declare_url,
        action="Declare incident",
    )
    return _restrict_to_permitted(person, DECLARE, incident, step)


def _restrict_to_permitted(
    person: Person | None, permission_code: str, target: Incident | Environment, step: NextStep
) -> NextStep:
    """Replace the step's button with the denial reason if the person lacks the permission."""
    if person is None:
        return step
    permission = may(person, permission_code, target)
    if permission:
        return step
    return replace(step, url="", action="", proposal_url="", waiting_reason=permission.reason)
