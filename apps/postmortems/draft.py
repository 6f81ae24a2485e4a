"""Generate a postmortem's first draft from the incident's data. The authors add the analysis."""

from __future__ import annotations

from datetime import tzinfo

from django.utils import timezone
from django.utils.text import capfirst

from apps.accounts.models import get_organisation_time_zone
from apps.core.dated_times import convert_utc_times
from apps.deployments.models import Deployment
from apps.incidents.causes import describe_changes
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import describe_environments, get_recovery, get_runs_with_duplicates
from apps.incidents.models import Incident, StartSource
from apps.metrics.definitions import FALSE_ALARM_RATE, LOSS_RATE
from apps.metrics.report import get_incident_metrics
from apps.postmortems import timeline_selection
from apps.postmortems.causes import list_cause_seqs, list_failed, list_suspects
from apps.postmortems.release_times import describe_go_live, get_incident_go_live
from apps.postmortems.setbacks import list_setbacks
from apps.releases.gate import list_root_causes
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import get_effects, has_confirmed_loss, prefetch_effects
from apps.rollbacks.states import RollbackState
from apps.status_pages.updates import list_data_losses
from rollback_portal.sdk.durations import format_duration

ADVERSE_OUTCOMES = {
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
    """Describe when and where the incident happened, followed by a line for each release and run, and the recovery."""
    zone = get_organisation_time_zone(incident.organisation)
    started_at = timezone.localtime(incident.started_at, zone)
    period = f"{incident.start_label} {started_at:%d %B %Y, %H:%M %Z}"
    if incident.resolved_at:
        resolved_at = timezone.localtime(incident.resolved_at, zone)
        end_format = "%H:%M %Z" if resolved_at.date() == started_at.date() else "%d %B, %H:%M %Z"
        duration = format_duration((incident.resolved_at - incident.started_at).total_seconds())
        period += f", resolved {resolved_at:{end_format}}, after {duration}"
    location = describe_environments(incident)
    headline = f"{incident.title} ({incident.severity}; {location}). {period}."
    return "\n".join(
        [headline, *_describe_releases(incident, zone), *_describe_runs(incident, zone), *_describe_recovery(incident)]
    )


def _describe_releases(incident: Incident, zone: tzinfo) -> list[str]:
    """Call a release the cause only if a user did. Of any other, state what was observed."""
    if suspects := list_suspects(incident):
        return [f"{_describe_release(incident, release, zone)} It was marked as the cause." for release in suspects]
    return [
        f"{_describe_release(incident, release, zone)} It failed verification." for release in list_failed(incident)
    ]


def _describe_release(incident: Incident, release: Deployment, zone: tzinfo) -> str:
    go_live = get_incident_go_live(incident, release)
    if not go_live.is_known:
        return f"{release.version} was already live in {release.environment} when monitoring began."
    live_at = timezone.localtime(go_live.at, zone)
    is_same_day = live_at.date() == timezone.localdate(incident.started_at, zone)
    text = describe_go_live(release.version, str(release.environment), go_live)
    text += f" by {live_at:%H:%M %Z}" if is_same_day else f" by {live_at:%d %B, %H:%M %Z}"
    return f"{text}."


def _describe_recovery(incident: Incident) -> list[str]:
    recovery = get_recovery(incident)
    if recovery.recovered_at is None:
        return ["Resolved before recovery."] if incident.resolved_at else []
    duration = format_duration((recovery.recovered_at - incident.started_at).total_seconds())
    origin = " from the declaration" if incident.start_source == StartSource.DECLARED else ""
    objective = format_duration(recovery.objective.total_seconds())
    verdict = "exceeding" if recovery.is_exceeded else "within"
    return [f"Recovered after at most {duration}{origin}, {verdict} the RTO of {objective}."]


def _describe_runs(incident: Incident, zone: tzinfo) -> list[str]:
    """Describe each standalone run that was approved, then each coordinated rollback that started."""
    lines = []
    runs = get_runs_with_duplicates(incident).filter(approved_at__isnull=False, group=None)
    runs = runs.select_related("environment__service").order_by("number")
    prefetch_effects(runs)
    for run in runs:
        outcome = capfirst(_describe_end(run, zone))
        lines.append(f"{run.environment}: {get_effects(run).result}. {outcome} ({run.reference}).")

    # A group that is still at stage 0 never started.
    groups = RollbackGroup.objects.filter(build_incident_filter(incident.pk))
    for group in groups.filter(current_stage__gt=0).select_related("joint_approval").order_by("number"):
        reason = group.reason if group.finished_at else ""
        lines.append(f"{group.title}: {_describe_end(group, zone)} ({group.reference}). {reason}".strip())
    return lines


def _describe_end(run: Rollback | RollbackGroup, zone: tzinfo) -> str:
    if run.finished_at is None:
        return "it had not finished when this was drafted"
    outcome = "completed" if run.state == RollbackState.SUCCEEDED else run.get_state_display().lower()
    return f"{outcome} at {timezone.localtime(run.finished_at, zone):%H:%M %Z}"


def _draft_impact(incident: Incident) -> str:
    affected_percent = incident.affected_users_percent
    lines = [f"About {affected_percent:g}% of users were affected."] if affected_percent is not None else []
    if incident.externally_visible:  # False may only mean that no one set the flag, so the opposite is never stated
        lines.append("The incident was visible to customers.")
    zone = get_organisation_time_zone(incident.organisation)
    lines += [f"Data loss: {convert_utc_times(loss, zone)}" for loss in list_data_losses(incident)]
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
        summary_suffix = f": {suspect.summary}" if suspect.summary else ""
        paragraphs.append(f"Release {suspect.version}{author_suffix}{summary_suffix}{changes_suffix}.")
    paragraphs += list_reported_causes(incident)
    return "\n\n".join(paragraphs)


def _list_adverse_outcomes(incident: Incident) -> list[str]:
    """List the setbacks of the runs, then what lies behind each other imperfect rate."""
    outcomes = dict(ADVERSE_OUTCOMES)
    if not has_confirmed_loss(Rollback.objects.filter(build_incident_filter(incident.pk))):
        outcomes[LOSS_RATE.name] = UNCONFIRMED_LOSS_OUTCOME
    lines = list_setbacks(incident, get_organisation_time_zone(incident.organisation))
    lines += [
        outcomes[result.metric.name]
        for result in get_incident_metrics(incident)
        if result.metric.name in outcomes and result.stats.matching
    ]
    return [f"- {line}" for line in lines]
