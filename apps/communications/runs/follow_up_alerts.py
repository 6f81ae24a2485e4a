"""Warns when a rollback turns out not to have helped, or its follow-up checks do not pass."""

from __future__ import annotations

from django.conf import settings

from apps.accounts.permissions import get_scope
from apps.chat.threads import enqueue_in_thread
from apps.communications.runs.group_notifications import send_group_outcome
from apps.communications.runs.message_history import get_sent_outcomes
from apps.communications.runs.outcomes import send_outcome
from apps.communications.runs.run_messages import describe_deploy_block, describe_effectiveness, find_successor
from apps.communications.runs.run_notifications import send_run_outcome
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import fit_subject
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection, list_run_connections
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import expect_outcome
from apps.rollbacks.states import StageState
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

WARNING_BY_STATE = {
    StageState.FAILED: "failed its follow-up checks",
    StageState.UNKNOWN: "had inconclusive follow-up checks",
}


@event_handler("warn of ineffective rollbacks", *events.OUTCOME_EVENTS)
def announce_assessment(event: Event) -> None:
    """Send the outcome message that waited for this result. Warn of a bad result that no such message has."""
    run = Rollback.objects.get(pk=event.subject_id)
    is_sent = send_group_outcome(run.group) if run.group else send_run_outcome(run)
    is_worse = event.kind == events.MADE_WORSE.name and run.is_still_worse
    if run.has_target_recovered:
        return
    if not is_worse and not (event.kind == events.DID_NOT_HELP.name and run.group_or_self.finished_at):
        return
    text = "\n".join([*describe_effectiveness(run), *describe_deploy_block(run)])
    deduplication_key = f"made-worse:{run.pk}" if is_worse else f"did-not-help:{run.group_or_self.pk}"
    sent_outcomes = get_sent_outcomes(run.group_or_self)
    is_announced = is_sent or sent_outcomes.filter(created_at__gt=event.recorded_at).exists()
    if not is_announced and (is_worse or sent_outcomes.exists()):
        result = "made things worse" if is_worse else "did not help"
        send_outcome(
            [run],
            lambda visibility: text,
            subject=fit_subject(f"{{}}: {run.purpose.noun} {{}} {result}", run.environment, run.reference),
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUN_WARNING,
            link_url=run.get_absolute_url(),
        )
    if run.is_unattended_drill:
        return
    for chat in list_run_connections(CHAT_ROLE, run.incident, run.environment_id):
        enqueue_in_thread(
            chat,
            f"{text}\n{settings.BASE_URL}{run.get_absolute_url()}",
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUN_WARNING,
            scopes=[get_scope(run)],
            incident=run.incident,
        )


@event_handler("warn of failed follow-up checks", events.STAGE_FAILED, events.STAGE_UNKNOWN)
def warn_of_follow_up_checks(event: Event) -> None:
    """Warn the incident's chat. The first failure also goes to the recipients of the outcome."""
    run = Rollback.objects.get(pk=event.subject_id)
    state = StageState.FAILED if event.kind == events.STAGE_FAILED.name else StageState.UNKNOWN
    stage = run.stages.filter(state=state, title=event.details["stage"]).last()
    if stage is None or run.environment.archived_at:
        return
    text = f"{run.service.slug} {WARNING_BY_STATE[state]} after {run.reference}.\n{stage.message}".strip()
    # One warning of each kind, however many runs a group has.
    deduplication_key = f"not-well:{run.group_or_self.pk}:{state}"
    if state == StageState.FAILED and not run.is_unattended_drill and _is_news(run):
        subject = fit_subject("{}: follow-up checks failed after {}", run.environment, run.reference)
        send_outcome(
            [run],
            lambda visibility: text,
            subject=subject,
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUN_WARNING,
            link_url=run.get_absolute_url(),
        )

    if chat := find_connection(CHAT_ROLE, run.incident, run.organisation_id):
        lines = [text, settings.BASE_URL + run.get_absolute_url()]
        if run.group:
            lines.append(f"{run.group.reference}: {settings.BASE_URL}{run.group.get_absolute_url()}")
        else:
            deduplication_key = f"not-well:{stage.pk}"
        enqueue_in_thread(
            chat,
            "\n".join(lines),
            deduplication_key=deduplication_key,
            kind=NotificationKind.RUN_WARNING,
            scopes=[get_scope(run)],
            incident=run.incident,
        )


def _is_news(run: Rollback) -> bool:
    """Return whether a failed follow-up check is about the run's release, and shows a fault that no one was told of."""
    if run.purpose.restores_known_fault:
        return False
    if run.finished_at:
        later_failures = run.environment.failures.filter(ended_at=None, reported_at__gt=run.finished_at)
        if find_successor(run) or later_failures.exists():
            return False
    return not _is_in_outcome_message(run)


def _is_in_outcome_message(run: Rollback) -> bool:
    """Return whether the outcome message has reported that the service fails, or is about to."""
    if outcome := run.outcome:
        return outcome.has_left_failure and not run.has_target_recovered
    return not get_sent_outcomes(run.group_or_self).exists() and expect_outcome(run)
