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
from apps.rollbacks.advice import RECOMMENDATION_CAPTION, RECOMMENDATION_PANEL_ID, Remedy, build_recommendation_panel
from apps.rollbacks.diagnosis import Advice, Diagnosis, get_overdue_time
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import has_later_release
from apps.rollbacks.states import StageState
from apps.web.decision_panel import Action, DecisionPanel, Header, Why
from rollback_portal.text import join_names

MAX_NAMED_ENVIRONMENTS = 3


@dataclass(frozen=True)
class NextStep:
    """The recommended next action. `state` is "open", "monitoring", "resolved" or "failed"."""

    panel: DecisionPanel
    state: str = "open"
    overdue_since: datetime | None = None  # the last evaluation, if no worker has made the next one
    target: Target | None = field(default=None, repr=False)  # of the recommended rollback

    @property
    def digest(self) -> str:
        """A checksum by which the incident page detects that the recommended action has changed and must be redrawn."""
        why = self.panel.why or Why()
        # The signals change with each reading, and are updated together with the chart.
        stable = replace(self, panel=replace(self.panel, why=replace(why, signals=())))
        return f"{crc32(f'{stable!r} {bool(why.signals)}'.encode()):x}"

    def with_title(self, title: str) -> NextStep:
        return replace(self, panel=replace(self.panel, header=replace(self.panel.header, title=title)))


def _build_panel(icon: str, title: str, why: Why, primary: Action, note: str = "") -> DecisionPanel:
    header = Header(icon=icon, title=title, caption=RECOMMENDATION_CAPTION)
    return DecisionPanel(id=RECOMMENDATION_PANEL_ID, header=header, why=why, primary=primary, note=note)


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
            why = Why(detail=f"{run.environment}: {stage.message}" if is_one_of_several_environments else stage.message)
            action = Action("View checks", url=run.get_absolute_url())
            panel = _build_panel("circle-x", "Follow-up checks failed", why, action)
            return NextStep(panel, "failed", get_overdue_time(run.environment))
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
        panel = build_recommendation_panel(diagnosis, proposal_url, list_remedies)
        if panel.why and environment.pk != incident.environment_id:  # only the charted environment's are kept current
            panel = replace(panel, why=replace(panel.why, signals=()))
        step = NextStep(panel, target=recommendation.target)
        if (panel.primary or panel.secondary) and not recommendation.is_about_run:
            step = _restrict_to_permitted(person, PROPOSE, environment, step)
    title = step.panel.header.title
    is_about_one = incident.additional_environments and recommendation.advice is not Advice.MONITOR
    if is_about_one and str(environment) not in title:
        step = step.with_title(f"{environment}: {title}")
    return replace(step, overdue_since=get_overdue_time(environment))


def _build_resolve_action(incident: Incident) -> Action:
    return Action("Resolve incident", url=reverse("incidents:resolve", args=[incident.pk]), hook="dialog-link")


def _build_monitoring_step(incident: Incident, health: Health) -> NextStep:
    health_text = health.summary or "No health data is available. Verify the service manually"
    environments = (incident.environment, *(row.environment for row in incident.additional_environments))
    caveat = next((environment.jobs_caveat for environment in environments if environment.jobs_caveat), "")
    why = Why(headline=f"{health_text}.", detail=caveat)
    note = "Resolve the incident once the service has stayed healthy."
    return NextStep(
        _build_panel("activity", "Monitor the recovery", why, _build_resolve_action(incident), note), "monitoring"
    )


def build_ready_step(incident: Incident, person: Person | None) -> NextStep:
    why = Why(headline="Every affected environment is marked as recovered.")
    panel = _build_panel("check", "Ready to resolve", why, _build_resolve_action(incident))
    return _restrict_to_permitted(person, DECLARE, incident, NextStep(panel, "monitoring"))


def build_group_step(incident: Incident, title: str, environments: Sequence[Environment]) -> NextStep:
    """It names no targets, because choosing each one costs queries, and an incident can affect a hundred."""
    names = join_names([str(environment) for environment in environments], limit=MAX_NAMED_ENVIRONMENTS)
    why = Why(headline=f"A rollback is recommended for {names}.")
    url = reverse("rollbacks:new_group", query={"incident": str(incident.pk)})
    action = Action(f"Roll back {len(environments)} environments", url=url)
    note = "The plan shows each target and its risks. One approval covers them all, in parallel or in stages."
    return NextStep(_build_panel("undo-2", title, why, action, note))


def build_resolved_step(incident: Incident, person: Person | None, current_health: Health) -> NextStep:
    """Report the service's current health, because resolving an incident does not repair anything."""
    summary = current_health.summary
    if not current_health.is_failing:
        why = Why(detail=f"Current health: {summary}." if summary else "No health data is available.")
        action = Action("Open post-mortem", url=reverse("postmortems:postmortem", args=[incident.pk]))
        header = Header(icon="check", title="Resolved", caption="The incident ended", at=incident.resolved_at)
        return NextStep(DecisionPanel(id=RECOMMENDATION_PANEL_ID, header=header, why=why, primary=action), "resolved")
    action = Action("Declare incident", url=f"{reverse('incidents:new')}?environment={incident.environment_id}")
    panel = _build_panel("flame", "Resolved, but currently failing", Why(headline=f"{summary}."), action)
    return _restrict_to_permitted(person, DECLARE, incident, NextStep(panel))


def _restrict_to_permitted(
    person: Person | None, permission_code: str, target: Incident | Environment, step: NextStep
) -> NextStep:
    """Replace the step's buttons with the denial reason if the person lacks the permission."""
    if person is None:
        return step
    permission = may(person, permission_code, target)
    return step if permission else replace(step, panel=step.panel.without_actions(permission.reason))
