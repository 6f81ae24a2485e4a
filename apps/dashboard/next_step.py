"""An incident's recommended next step."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from zlib import crc32

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, PROPOSE
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.health.status import Health
from apps.incidents.impact import get_overall_health, list_statuses
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.releases.targets import Target, explain_no_target, list_targets, select_proposal_target
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import SuggestedAction, Suggestion, describe_shared_obstacle, find_worse_run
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
    target: Target | None = field(default=None, repr=False)  # of the suggested rollback

    @property
    def digest(self) -> str:
        """A checksum by which the incident page detects that the recommended action has changed and must be redrawn."""
        summary = repr(self)
        if self.target:  # left out of the repr because its age changes constantly, so add only its stable fields
            summary += f"{self.target.state} {self.target.eligibility.label} {self.target.staleness}"
        return f"{crc32(summary.encode()):x}"


def get_failed_check_step(incident: Incident, runs: Iterable[Rollback]) -> NextStep | None:
    """Suggest viewing the first run whose follow-up checks failed, unless the incident was resolved afterwards."""
    for run in runs:
        if run.outcome and run.outcome.has_ended:
            continue
        for stage in reversed(list(run.stages.all())):  # each stage is a round of checks after the rollback
            if stage.state != StageState.FAILED or stage.ended_before(incident.resolved_at):
                continue
            is_one_of_several_environments = bool(run.group_id)
            return NextStep(
                "Follow-up checks failed",
                f"{run.environment}: {stage.message}" if is_one_of_several_environments else stage.message,
                state="failed",
                of="rollback",  # display `state` as that of a rollback, not of an incident
                url=run.get_absolute_url(),
                action="View checks",
            )
    return None


def get_default_step(incident: Incident, person: Person | None, suggestion: Suggestion) -> NextStep:
    """Return the next step if no existing rollback needs attention: resolve, or act on what changed."""
    current_health = get_overall_health(incident)
    if incident.state == IncidentState.RESOLVED:
        return _get_resolved_step(incident, person, current_health)
    if step := _get_remaining_environment_step(incident, person, current_health):
        return step
    if incident.state == IncidentState.MONITORING and not current_health.breaches:
        return _restrict_to_permitted(person, DECLARE, incident, _build_monitoring_step(incident, current_health))
    targets = list_targets(incident.environment, incident.started_at, query_host=False)
    rollback_target = select_proposal_target(targets)
    if suggestion.action != SuggestedAction.ROLL_BACK_CODE:
        step = _build_suggested_step(incident, suggestion, rollback_target)
        return _restrict_to_permitted(person, PROPOSE, incident, step) if step.url else step
    if rollback_target is None:
        return NextStep(
            "No rollback target",
            f"{explain_no_target(targets)} Mark a release as known good, or roll forward with a fix.",
            state="open",
            url=reverse("releases:service", args=[incident.service.slug]),
            action="Select a known-good release",
        )
    if obstacle := describe_shared_obstacle(incident.environment, rollback_target.deployment):
        return NextStep("No rollback target", f"{obstacle} Roll forward with a fix, or repair the cause.")
    proposal_step = _build_proposal_step(incident, rollback_target, current_health)
    return _restrict_to_permitted(person, PROPOSE, incident, proposal_step)


def _build_suggested_step(incident: Incident, suggestion: Suggestion, target: Target | None) -> NextStep:
    """Suggest something other than rolling back the code, which stays available under "Compare options"."""
    step = NextStep(suggestion.title, suggestion.reason)
    if suggestion.action == SuggestedAction.DEPLOY_FIX:
        return replace(
            step, url=reverse("rollbacks:roll_forward", args=[incident.environment_id]), action="Roll forward"
        )
    if suggestion.action == SuggestedAction.UNDO_ROLLBACK and (run := find_worse_run(incident.environment)):
        return replace(step, url=run.get_absolute_url(), action=f"Open {run.reference}")
    if suggestion.url:
        return replace(step, url=suggestion.url, action="View database schema", icon="database")
    if suggestion.action != SuggestedAction.RESTORE_CONFIGURATION:
        return step
    if target is None or not target.restores_configuration:
        return replace(
            step, waiting_reason="No earlier configuration is known to be good and available. Correct it at the host."
        )
    url = f"{reverse('rollbacks:new')}?incident={incident.pk}"
    return replace(step, url=url, action="Restore configuration", icon="undo-2", target=target)


def _build_monitoring_step(incident: Incident, health: Health) -> NextStep:
    health_text = health.summary or "No health data is available. Verify the service manually"
    return NextStep(
        "Monitor the recovery",
        f"{health_text}. Resolve the incident once the service has stayed healthy.",
        state="monitoring",
        url=reverse("incidents:resolve", args=[incident.pk]),
        action="Resolve incident",
    )


def _build_proposal_step(incident: Incident, rollback_target: Target, health: Health) -> NextStep:
    """Suggest a rollback. An incident that is being monitored gets this step only if it is still failing."""
    version = rollback_target.deployment.version
    text = f"{health.summary}." if health.breaches or health.warnings else ""
    if incident.state == IncidentState.MONITORING:
        text = f"The service is still failing after the last change. {text}"
    return NextStep(
        f"Roll back {incident.environment} to {version}?",
        text,
        url=f"{reverse('rollbacks:new')}?incident={incident.pk}",
        action="Roll back",
        icon="undo-2",
        target=rollback_target,
    )


def _get_remaining_environment_step(incident: Incident, person: Person | None, health: Health) -> NextStep | None:
    """Suggest resolving if every environment has recovered, or else rolling back those that are still affected.

    Return None if there is nothing specific to several environments to suggest.
    """
    statuses = list_statuses(incident)
    is_healthy = not health.failures  # no metric exceeds its threshold
    if is_healthy and all(status.affected.recovered_at for status in statuses):
        text = "Every affected environment is marked as recovered."
        url = reverse("incidents:resolve", args=[incident.pk])
        step = NextStep("Ready to resolve", text, state="monitoring", url=url, action="Resolve incident")
        return _restrict_to_permitted(person, DECLARE, incident, step)

    still_affected = [status.environment for status in statuses if not status.is_mitigated]
    permitted = [environment for environment in still_affected if person is None or may(person, PROPOSE, environment)]
    is_partly_mitigated = 0 < len(still_affected) < len(statuses)
    if is_partly_mitigated:
        title = f"{len(still_affected)} of {len(statuses)} environments still affected"
    else:
        title = f"{len(still_affected)} environments affected"

    may_roll_back_several = len(permitted) > 1
    if may_roll_back_several:
        return NextStep(
            title,
            "Roll them back under one approval, in parallel or in stages.",
            url=f"{reverse('rollbacks:new_group')}?incident={incident.pk}",
            action=f"Roll back {len(permitted)} environments",
            icon="undo-2",
        )
    if not is_partly_mitigated:
        return None
    next_environment = still_affected[0]
    step = NextStep(
        title,
        f"Roll back {next_environment}, or mark it as recovered.",
        url=f"{reverse('rollbacks:new')}?incident={incident.pk}&environment={next_environment.pk}",
        action=f"Roll back {next_environment}",
        icon="undo-2",
    )
    return _restrict_to_permitted(person, PROPOSE, next_environment, step)


def _get_resolved_step(incident: Incident, person: Person | None, current_health: Health) -> NextStep:
    """Report the service's current health, because resolving an incident does not repair anything."""
    if not current_health.breaches:
        text = f"{current_health.summary}." if current_health.summary else "No health data is available."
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
    return replace(step, url="", action="", waiting_reason=permission.reason)
