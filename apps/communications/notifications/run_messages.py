"""Message texts for a run that has started, needs action, has finished or has failed."""

from __future__ import annotations

from collections.abc import Sequence

from django.conf import settings
from django.urls import reverse

from apps.communications.updates.message_templates import list_templates
from apps.deployments.models import Pin
from apps.incidents.health import get_health
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.rollbacks.states import RollbackState
from apps.timeline.models import Event, Visibility

STARTED_TEMPLATE_NAME = "rollback started"  # name of the playbook message to use
VISITOR_IMPACT = {"maintenance": "Visitors will see the maintenance page until the run continues."}


def format_stopped_message(run: Rollback, stop_event: Event) -> str:
    """Format the message for a stopped run: the action needed, visitor impact, the step and a decision link."""
    steps = list(run.steps.prefetch_related("attempts"))
    step = next(candidate for candidate in steps if candidate.position == stop_event.details["position"])
    is_manual = step.kind == "human"
    step_line = f"Step {step.position} of {len(steps)}{' (manual)' if is_manual else ''}: {step.name}"
    lines = [f"Action needed: {run.approval_request.title}", *_describe_visitor_impact(run, steps), step_line]
    if not is_manual:
        lines.append(str(stop_event.details["reason"]))
    return "\n".join([*lines, f"Choose an action: {_build_run_url('rollbacks:decision', run, step.position)}"])


def _describe_visitor_impact(run: Rollback, steps: Sequence[Step]) -> list[str]:
    """Return one line per toggle that the run has left on (such as maintenance mode), or else the live version."""
    active_switches = list_active_toggles(run, load_plan(run), steps)
    if active_switches:
        return [f"“{switch.name}” is on. {VISITOR_IMPACT.get(switch.name, '')}".strip() for switch in active_switches]
    live = run.incident.environment.live
    version = live.version if live else "unknown"
    return [f"This run has not enabled a maintenance page. Last known live version: {version}."]


def format_started_message(run: Rollback) -> str:
    """Format the start message: the run's title, then the playbook's own text if it has one."""
    lines = [f"Started: {run.approval_request.title}", f"{run.incident.severity} {run.incident.title}"]
    playbook_text = next(
        (
            template.text
            for template in list_templates(run.incident)
            if template.name.casefold() == STARTED_TEMPLATE_NAME
            and template.audience == Visibility.INTERNAL
            and "[[" not in template.text  # skip templates with unfilled placeholders
        ),
        "",
    )
    return "\n".join([lines[0], playbook_text or lines[1], _build_run_url("rollbacks:detail", run)])


def format_ended_message(run: Rollback) -> str:
    """Format the message with a run's outcome and its consequences."""
    if run.state == RollbackState.FAILED:
        lines = [f"Failed: {run.approval_request.title}", f"{run.incident.severity} {run.incident.title}", run.reason]
        live = run.environment.live
        lines += [f"Live release: {live}." if live else "", _describe_health(run), "Next steps:"]
    else:
        lines = [
            f"Completed: {run.approval_request.title}",
            "All required steps and checks passed.",
            _describe_health(run),
        ]
        if Pin.objects.filter(rollback_id=run.pk, lifted_at=None).exists():
            lines.append(f"Releases are blocked: production stays on {run.target.version} until someone rolls forward.")
    return "\n".join([*filter(None, lines), settings.BASE_URL + run.incident.get_absolute_url()])


def _describe_health(run: Rollback) -> str:
    """Describe the latest measurement against its threshold, or state that there is none."""
    return (
        f"Service health: {measurement_text}."
        if (measurement_text := get_health(run.environment).text)
        else "No service health data is available."
    )


def _build_run_url(view_name: str, run: Rollback, *args: int) -> str:
    return settings.BASE_URL + reverse(view_name, args=[run.pk, *args])
