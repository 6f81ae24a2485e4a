"""Warns when a rollback turns out not to have helped, or its follow-up checks do not pass."""

from __future__ import annotations

from django.conf import settings

from apps.accounts.permissions import get_scope
from apps.chat.live_messages import is_internal_chat
from apps.chat.threads import enqueue_in_thread
from apps.communications.runs.outcomes import OUTCOME_PREFIX, send_outcome
from apps.communications.runs.run_messages import describe_deploy_block
from apps.notifications.outbox import fit_subject
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection, list_run_connections
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import StageState
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

WARNING_BY_STATE = {
    StageState.FAILED: "failed its follow-up checks",
    StageState.UNKNOWN: "had inconclusive follow-up checks",
}


@event_handler("warn of ineffective rollbacks", events.DID_NOT_HELP)
def warn_of_ineffective_rollback(event: Event) -> None:
    """Notify the recipients of the outcome, unless the outcome message has the result or is still to come."""
    run = Rollback.objects.get(pk=event.subject_id)
    outcomes = run.incident.notifications.filter(
        deduplication_key__startswith=f"{OUTCOME_PREFIX}{run.group_or_self.pk}"
    )
    if not run.group_or_self.finished_at or outcomes.filter(created_at__gt=event.recorded_at).exists():
        return
    advice = f"Check the other environments of {run.group.reference} too." if run.group else "Look for another cause."
    text = "\n".join([event.text, advice, *describe_deploy_block(run)])
    subject = fit_subject("{}: rollback {} did not help", run.environment, run.reference)
    deduplication_key = f"did-not-help:{run.group_or_self.pk}"
    send_outcome(
        [run],
        lambda visibility: text,
        subject=subject,
        deduplication_key=deduplication_key,
        link_url=run.get_absolute_url(),
    )
    for chat in list_run_connections(CHAT_ROLE, run.incident, run.environment_id):
        if is_internal_chat(chat) and not run.is_unattended_drill:
            message = f"{text}\n{settings.BASE_URL}{run.get_absolute_url()}"
            enqueue_in_thread(
                chat, message, deduplication_key=deduplication_key, scopes=[get_scope(run)], incident=run.incident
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
    if state == StageState.FAILED and not run.is_unattended_drill:
        subject = fit_subject("{}: follow-up checks failed after {}", run.environment, run.reference)
        send_outcome(
            [run],
            lambda visibility: text,
            subject=subject,
            deduplication_key=deduplication_key,
            link_url=run.get_absolute_url(),
        )

    if chat := find_connection(CHAT_ROLE, run.incident, run.organisation_id):
        lines = [text, settings.BASE_URL + run.get_absolute_url()]
        if run.group:
            group_url = settings.BASE_URL + run.group.get_absolute_url()
            lines.append(f"Check the other environments of {run.group.reference} too: {group_url}")
        else:
            deduplication_key = f"not-well:{stage.pk}"
        enqueue_in_thread(
            chat, "\n".join(lines), deduplication_key=deduplication_key, scopes=[get_scope(run)], incident=run.incident
        )
