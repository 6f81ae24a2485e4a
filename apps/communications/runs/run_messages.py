"""Message texts for a run that has started, needs action, or has ended."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from django.conf import settings
from django.urls import reverse

from apps.accounts.permissions import Visibility as ScopeVisibility
from apps.approvals.rules import requires_redeployment_approval
from apps.chat import group_progress
from apps.communications.approvals.approval_messages import format_request_subject
from apps.deployments.models import Deployment
from apps.notifications.outbox import fit_subject
from apps.playbooks.definition import Operation
from apps.releases.gate import (
    find_verdicts,
    get_fix_block,
    get_fix_path,
    get_pin_block_reason,
    list_blocking_rollbacks,
    resolve_release_name,
)
from apps.releases.identity import parse_name
from apps.releases.tracking import get_active_pin
from apps.releases.verdicts import KNOWN_BAD
from apps.rollbacks.interventions import build_summary, list_options, load_summary
from apps.rollbacks.models import GroupStatus, Rollback
from apps.rollbacks.outcomes import (
    find_effectiveness_event,
    find_worse_outcome,
    get_effects,
    get_losses,
    prefetch_loss_data,
)
from apps.rollbacks.planning import EffectOutcome, Effects, load_plan
from apps.rollbacks.progress import list_active_toggles
from apps.rollbacks.states import RollbackState, StageState
from apps.status_pages.updates import list_templates
from apps.timeline.models import Visibility
from rollback_portal.sdk.shortening import format_loss_statement
from rollback_portal.text import join_names

STARTED_TEMPLATE_NAME = "rollback started"  # name of the playbook message to use
MAX_MEMBERS_DETAILED = 3
VISITOR_IMPACT = {"maintenance": "Visitors will see the maintenance page until the run continues."}


@dataclass(frozen=True)
class StoppedMessage:
    """The message for a run that needs an operator. `link_path` is the page on which to decide."""

    subject: str
    body: str
    link_path: str
    is_planned: bool

    @property
    def text(self) -> str:
        """The body followed by the link, for channels that do not add a link of their own."""
        prompt = "Open the step" if self.is_planned else "Choose an action"
        return f"{self.body}\n{prompt}: {settings.BASE_URL}{self.link_path}"


def build_stopped_message(run: Rollback) -> StoppedMessage | None:
    """Build the message from the run's failure summary. Return None if the run is not stopped."""
    plan = load_plan(run)
    steps = list(run.steps.prefetch_related("attempts"))
    failure = build_summary(run, plan, steps)
    if failure is None:
        return None
    label = "Manual step" if failure.is_planned else "Action needed"
    subject = format_request_subject(label, run.approval_request, run.title)
    lines = [f"{label}: {run.title}"]
    # Warn about temporary settings that the run has left on, such as a maintenance page.
    for toggle in list_active_toggles(run, plan, steps):
        impact = VISITOR_IMPACT.get(toggle.name, "")
        lines.append(f"“{toggle.name}” is on. {impact}".strip())

    operator_options = list_options(run, failure.step, None)  # no user, so permissions are not checked
    available_options = [option.label for option in operator_options if not option.unavailable_reason]
    lines += [line for line in failure.lines if line]
    if failure.connection_url:
        lines.append(f"Connection: {settings.BASE_URL}{failure.connection_url}")
    if available_options and not failure.is_planned:
        lines.append(f"Options: {', '.join(available_options)}")
    if run.is_still_worse:
        lines += describe_effectiveness(run)
    return StoppedMessage(subject, "\n".join(lines), failure.step_url, failure.is_planned)


def build_stopped_group_message(
    status: GroupStatus, member_messages: Mapping[Rollback, StoppedMessage], visibility: ScopeVisibility
) -> StoppedMessage:
    """Build a coordinated rollback's message: the version in each environment, then why its members have stopped."""
    group = status.group
    has_failed_member = any(run.finished_at for run in status.unverified)
    is_planned = not has_failed_member and {message.is_planned for message in member_messages.values()} == {True}
    label = "Manual step" if is_planned else "Action needed"
    subject = fit_subject(label + ": {}", group.title)
    stuck_members = group_progress.filter_visible(list(member_messages), visibility)[:MAX_MEMBERS_DETAILED]
    lines = [f"{label}: {group.title}"]
    if not is_planned:
        lines.append(group.reason)
    lines += group_progress.describe_stages(status, visibility)
    lines += [f"\n{member_messages[member].body}" for member in stuck_members]
    return StoppedMessage(subject, "\n".join(lines), group.get_absolute_url(), is_planned)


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
    return f"Started: {run.approval_request.title}\n{body}\n{settings.BASE_URL}{run.get_absolute_url()}"


def format_ended_subject(run: Rollback) -> str:
    is_ineffective = run.outcome is not None and run.outcome.is_ineffective
    if run.made_worse or is_ineffective or run.purpose.restores_known_fault:
        result = "did not help" if is_ineffective else _get_end_label(run).lower()
        result = "made things worse" if run.made_worse else result
        return fit_subject(f"{{}}: {run.purpose.noun} {run.reference} {result}", run.environment)
    effects = get_effects(run)
    if _has_rolled_back(run, effects):
        manner = " automatically" if _is_automatic(run) else ""
        return fit_subject(f"{{}} was rolled back{manner} to {{}}", run.environment, run.target.version)
    state = _get_end_label(run).lower()
    if effects.release is None:
        return fit_subject(f"{{}}: {run.reference} {state}. {{}}", run.environment, effects.result)
    return fit_subject(f"{{}}: {run.purpose.noun} {run.reference} {state}", run.environment)


def format_ended_message(run: Rollback) -> str:
    """State what a run did, what was measured before and after it, and what blocks the next release."""
    if run.is_still_worse:  # it may not have ended
        lines = [f"{run.reference}: {run.title}", *_describe_losses(run), *describe_effectiveness(run)]
        return "\n".join([*lines, *describe_deploy_block(run)])
    lines = [f"{_get_end_label(run)}: {run.reference} on {run.environment}. {get_effects(run).result}."]
    if run.incident.environment_id == run.environment_id:  # otherwise a reader may have no access to the incident
        lines.append(f"{run.incident.severity} {run.incident.reference}: {run.incident.title}")
    if _is_automatic(run):
        lines.append("It started automatically under a pre-approval.")
    failure = load_summary(run)  # None unless the run has failed or was cancelled
    lines += failure.lines if failure else _describe_losses(run)
    return "\n".join([*lines, *describe_effectiveness(run), *describe_deploy_block(run)])


def find_successor(run: Rollback) -> Deployment | None:
    """Return the live release if it went live after the run had ended, and is not its target."""
    live_since = run.environment.live_since
    is_later = live_since and run.finished_at and live_since > run.finished_at
    return run.environment.live if is_later and not run.is_target_in_place else None


def _describe_losses(run: Rollback) -> list[str]:
    losses = get_losses(prefetch_loss_data(Rollback.objects.filter(pk=run.pk)).get())
    return list(map(format_loss_statement, losses))


def _get_end_label(run: Rollback) -> str:
    return "Completed" if run.state == RollbackState.SUCCEEDED else run.get_state_display()


def _has_rolled_back(run: Rollback, effects: Effects) -> bool:
    """Return whether the run succeeded, and its main effect is a verified rollback to another version."""
    effect = effects.primary
    if run.state != RollbackState.SUCCEEDED or run.previous is None or effect is None:
        return False
    is_verified_rollback = effect.operation == Operation.ROLL_BACK and effect.outcome == EffectOutcome.DONE
    return is_verified_rollback and run.previous.version != run.target.version


def _is_automatic(run: Rollback) -> bool:
    return run.approval_request.pre_approval_id is not None


def describe_effectiveness(run: Rollback) -> list[str]:
    """State what was measured around the run and, while it is worse, how to undo it."""
    outcome, verdict = run.outcome, find_effectiveness_event(run)
    lines = [outcome.figures] if outcome and outcome.figures else []
    # Figures that show no fault say more than the reason for having no verdict.
    is_redundant = bool(lines and outcome and outcome.is_unknown and not (outcome.is_adverse or outcome.changed_after))
    if verdict and not is_redundant:
        lines.insert(0, verdict.text)
    if verdict is None and run.purpose.is_backward and run.state == RollbackState.SUCCEEDED:
        lines.append("Its outcome has not been measured.")
    lines += [f"Follow-up checks failed: {stage.message}" for stage in run.stages.filter(state=StageState.FAILED)]
    if successor := find_successor(run):
        lines.append(f"{successor.version} has gone live since.")
    if worse := find_worse_outcome(run):
        undo_url = settings.BASE_URL + (worse.undo_run or run).get_absolute_url()
        lines += [worse.undo_refusal] if worse.undo_refusal else [f"Undo rollback: {undo_url}", worse.undo_description]
        lines += [f"When the plan was made: {risk}" for risk in worse.accepted_risks]
        if worse.schema_url:
            lines.append(f"Schema changes: {settings.BASE_URL}{worse.schema_url}")
    return lines


def describe_deploy_block(run: Rollback) -> list[str]:
    """State what would stop a new release in the run's environment, if anything."""
    environment = run.environment
    pin = get_active_pin(environment)
    lines = []
    if get_fix_block(environment):
        url = f"{settings.BASE_URL}{get_fix_path(environment)}"
        lines.append(f"The deploy gate blocks new releases until someone names the fix: {url}")
    if pin is None:
        return lines
    if requires_redeployment_approval(environment):
        exempt = [pin.deployment, *environment.deployments.filter(pk__in=pin.exempt_deployment_ids)]
        allowed = list(dict.fromkeys(deployment.version for deployment in exempt if not _is_refused(deployment)))
        exception = f" except {join_names(allowed, 'and')}" if allowed else ""
        path = reverse("releases:redeployments", args=[environment.service.slug, environment.name])
        lines += [
            f"Without approval, the deploy gate refuses everything{exception}.",
            f"To deploy again, request approval: {settings.BASE_URL}{path}",
        ]
    if environment.hold_reason:
        lines.append(environment.hold_reason)
    elif pin.is_enforced_by_provider:
        lines.append(f"The host keeps {environment.name} on {pin.deployment.version} until someone rolls forward.")
    return lines


def _is_refused(deployment: Deployment) -> bool:
    """Ask the deploy gate's checks whether a rollback or a known-bad mark blocks the deployment's version."""
    environment, version, commit = deployment.environment, deployment.version, deployment.commit
    verdicts = find_verdicts(environment, resolve_release_name(environment, parse_name(version, commit)))
    return bool(
        any(verdict.kind == KNOWN_BAD for verdict in verdicts)
        or list_blocking_rollbacks(environment, version, commit, verdicts, run_approval=None)
        or get_pin_block_reason(environment, version, commit)
    )
