"""Message texts for a run that has started, needs action, or has ended."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from django.conf import settings
from django.urls import reverse

from apps.accounts.visibility import Visibility as ScopeVisibility
from apps.chat import group_progress
from apps.deployments.models import Pin
from apps.health.status import get_health
from apps.rollbacks.groups.status import GroupStatus
from apps.rollbacks.interventions.failure_summary import build_summary, load_summary
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.status_pages.updates.message_templates import list_templates
from apps.timeline.models import Visibility

STARTED_TEMPLATE_NAME = "rollback started"  # name of the playbook message to use
MAX_MEMBERS_DETAILED = 3
VISITOR_IMPACT = {"maintenance": "Visitors will see the maintenance page until the run continues."}


@dataclass(frozen=True)
class StoppedMessage:
    """The message for a run that needs an operator. `link_path` is the page on which to decide."""

    subject: str
    body: str
    link_path: str

    @property
    def text(self) -> str:
        """The body followed by the link, for channels that do not add a link of their own."""
        return f"{self.body}\nChoose an action: {settings.BASE_URL}{self.link_path}"


def build_stopped_message(run: Rollback) -> StoppedMessage | None:
    """Build the message from the run's failure summary. Return None if the run is not stopped."""
    plan = load_plan(run)
    steps = list(run.steps.prefetch_related("attempts"))
    failure = build_summary(run, plan, steps)
    if failure is None:
        return None
    subject = f"Action needed: {run.approval_request.title}"
    lines = [subject]
    # Warn about temporary settings that the run has left on, such as a maintenance page.
    for toggle in list_active_toggles(run, plan, steps):
        impact = VISITOR_IMPACT.get(toggle.name, "")
        lines.append(f"“{toggle.name}” is on. {impact}".strip())

    operator_options = list_options(run, failure.step, None)  # no user, so permissions are not checked
    # `why_not` is the reason that an option is disabled.
    available_options = [option.label for option in operator_options if not option.why_not]
    lines += [line for line in failure.lines if line]
    if failure.connection_url:
        lines.append(f"Connection: {settings.BASE_URL}{failure.connection_url}")
    if available_options:
        lines.append(f"Options: {', '.join(available_options)}")
    return StoppedMessage(subject, "\n".join(lines), failure.step_url)


def build_stopped_group_message(
    status: GroupStatus, member_messages: Mapping[Rollback, StoppedMessage], visibility: ScopeVisibility
) -> StoppedMessage:
    """Build a coordinated rollback's message: the version in each environment, then why its members have stopped."""
    group = status.group
    subject = f"Action needed: {group.title}"
    stuck_members = group_progress.filter_visible(list(member_messages), visibility)[:MAX_MEMBERS_DETAILED]
    lines = [subject, group.reason, *group_progress.describe_stages(status, visibility)]
    lines += [f"\n{member_messages[member].body}" for member in stuck_members]
    return StoppedMessage(subject, "\n".join(lines), group.get_absolute_url())


def format_started_message(run: Rollback) -> str:
    """Format the start message: the run's title, then the playbook's own text if it has one."""
    body = f"{run.incident.severity} {run.incident.title}"
    for template in list_templates(run.incident):
        is_start_message = (
            template.name.casefold() == STARTED_TEMPLATE_NAME and template.audience == Visibility.INTERNAL
        )
        if is_start_message and "[[" not in template.text:  # "[[" marks an unfilled placeholder
            body = template.text or body
            break
    return f"Started: {run.approval_request.title}\n{body}\n{_build_run_url(run)}"


def format_ended_message(run: Rollback) -> str:
    """Format the message with a run's outcome and its consequences."""
    if failure := load_summary(run):  # None unless the run is stuck, has failed or was cancelled
        lines = [
            f"{run.get_state_display()}: {run.approval_request.title}",
            f"{run.incident.severity} {run.incident.title}",
            *failure.lines,
            _describe_health(run),
        ]
        return "\n".join([*lines, _build_run_url(run)])
    lines = [f"Completed: {run.approval_request.title}", "All required steps and checks passed.", _describe_health(run)]
    blocks_new_releases = Pin.objects.filter(rollback_id=run.pk, lifted_at=None).exists()
    if blocks_new_releases:
        environment_name = run.environment.name
        version = run.target.version
        lines.append(f"Releases are blocked: {environment_name} stays on {version} until someone rolls forward.")
    return "\n".join([*lines, settings.BASE_URL + run.incident.get_absolute_url()])


def _describe_health(run: Rollback) -> str:
    """Describe the latest measurement against its threshold, or state that there is none."""
    health = get_health(run.environment)
    return f"Service health: {health.text}." if health.text else "No service health data is available."


def _build_run_url(run: Rollback) -> str:
    return settings.BASE_URL + reverse("rollbacks:detail", args=[run.pk])
