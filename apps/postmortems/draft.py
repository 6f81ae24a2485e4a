"""Generate a postmortem's first draft from the incident's data. The authors add the analysis."""

from __future__ import annotations

from datetime import tzinfo

from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.incidents.causes import describe_changes
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import describe_environments, get_recovery, get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.metrics.definitions import FALSE_ALARM_RATE, LOSS_RATE, SUCCESS_RATE
from apps.metrics.report import get_incident_metrics
from apps.postmortems import timeline_selection
from apps.postmortems.causes import list_cause_seqs, list_suspects
from apps.releases.gate import list_root_causes
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import get_effects, has_confirmed_loss, prefetch_effects
from apps.rollbacks.states import RollbackState
from apps.status_pages.updates import list_data_losses
from rollback_portal.sdk.durations import format_duration

ADVERSE_OUTCOMES = {
    SUCCESS_RATE.name: "A rollback did not succeed, or failed a follow-up check.",
    FALSE_ALARM_RATE.name: "An alert was a false positive.",
    LOSS_RATE.name: "A rollback caused data loss.",
}
UNCONFIRMED_LOSS_OUTCOME = "A rollback may have caused data loss."


def build_initial_content(incident: Incident) -> dict[str, object]:
    """Return the section texts and selected events of the first revision."""
    key_seqs = timeline_selection.select_key_events(timeline_selection.list_candidates(incident))
    return {
        "summary": _draft_summary(incident),
        "impact": _draft_impact(incident),
        "causes": _draft_causes(incident),
        "went_well": "",
        "went_badly": "\n".join(_list_adverse_outcomes(incident)),
        # "chosen" is the field name for the events in the timeline.
        "chosen": sorted({*key_seqs, *list_cause_seqs(incident)}),
    }


def _draft_summary(incident: Incident) -> str:
    """Describe when and where the incident happened, followed by a line for each run and the recovery time."""
    zone = get_organisation_time_zone(incident.organisation)
    started_at = timezone.localtime(incident.started_at, zone)
    period = f"from {started_at:%d %B %Y, %H:%M %Z}"
    if incident.resolved_at:
        resolved_at = timezone.localtime(incident.resolved_at, zone)
        end_format = "%H:%M %Z" if resolved_at.date() == started_at.date() else "%d %B, %H:%M %Z"
        duration = format_duration((incident.resolved_at - incident.started_at).total_seconds())
        period += f" to {resolved_at:{end_format}}, lasting {duration}"
    location = describe_environments(incident)
    headline = f"{incident.title} ({incident.severity}; {location}), {period}."
    return "\n".join([headline, *_describe_runs(incident, zone), *_describe_recovery(incident)])


def _describe_recovery(incident: Incident) -> list[str]:
    recovery = get_recovery(incident)
    if recovery.recovered_at is None:
        return ["Resolved before recovery."] if incident.resolved_at else []
    duration = format_duration((recovery.recovered_at - incident.started_at).total_seconds())
    verdict = "exceeding" if recovery.is_exceeded else "within"
    return [f"Recovered after {duration}, {verdict} the RTO of {format_duration(recovery.objective.total_seconds())}."]


def _describe_runs(incident: Incident, zone: tzinfo) -> list[str]:
    """Describe each successful standalone run, then each coordinated rollback that started and has finished."""
    lines = []
    runs = get_runs_with_duplicates(incident)
    successful_runs = runs.filter(state=RollbackState.SUCCEEDED, finished_at__isnull=False, group=None)
    successful_runs = successful_runs.select_related("environment__service").order_by("finished_at")
    prefetch_effects(successful_runs)
    for run in successful_runs:
        finished_at = timezone.localtime(run.finished_at, zone)
        result = get_effects(run).result
        lines.append(f"{run.environment}: {result}. Completed at {finished_at:%H:%M %Z} ({run.reference}).")

    # A group that is still at stage 0 never started.
    groups = RollbackGroup.objects.filter(build_incident_filter(incident.pk))
    finished_groups = groups.filter(finished_at__isnull=False, current_stage__gt=0)
    for group in finished_groups.select_related("joint_approval").order_by("finished_at"):
        outcome = "completed" if group.state == RollbackState.SUCCEEDED else group.get_state_display().lower()
        finished_at = timezone.localtime(group.finished_at, zone)
        lines.append(f"{group.title}: {outcome} at {finished_at:%H:%M %Z} ({group.reference}). {group.reason}".strip())
    return lines


def _draft_impact(incident: Incident) -> str:
    affected_percent = incident.affected_users_percent
    lines = [f"About {affected_percent:g}% of users were affected."] if affected_percent is not None else []
    if incident.externally_visible:  # False may only mean that no one set the flag, so the opposite is never stated
        lines.append("The incident was visible to customers.")
    lines += [f"Data loss: {loss}" for loss in list_data_losses(incident)]
    return "\n".join(lines)


def list_reported_causes(incident: Incident) -> list[str]:
    """Return the root causes that were submitted with redeployment requests, oldest first."""
    reports = list_root_causes(get_runs_with_duplicates(incident).values_list("pk", flat=True))
    return list(dict.fromkeys(f"{report['root_cause']}\n\nFix and testing: {report['evidence']}" for report in reports))


def _draft_causes(incident: Incident) -> str:
    """List the releases that were blamed and the root causes that were reported. An unknown cause stays empty."""
    paragraphs = []
    for suspect in list_suspects(incident):
        changes = describe_changes(suspect)
        author_suffix = f" by {suspect.author}" if suspect.author else ""
        changes_suffix = f" ({changes})" if changes else ""
        summary = suspect.summary or "no summary"
        paragraphs.append(f"Release {suspect.version}{author_suffix}: {summary}{changes_suffix}.")
    paragraphs += list_reported_causes(incident)
    return "\n\n".join(paragraphs)


def _list_adverse_outcomes(incident: Incident) -> list[str]:
    """State what lies behind each imperfect rate, instead of the rate."""
    outcomes = dict(ADVERSE_OUTCOMES)
    if not has_confirmed_loss(Rollback.objects.filter(build_incident_filter(incident.pk))):
        outcomes[LOSS_RATE.name] = UNCONFIRMED_LOSS_OUTCOME
    return [
        f"- {outcomes[result.metric.name]}"
        for result in get_incident_metrics(incident)
        if result.metric.is_ratio
        and result.stats.matching != (result.stats.cases if result.metric.higher_is_better else 0)
    ]
