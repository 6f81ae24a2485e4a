"""Finds who could have caused an automatic proposal (`ApprovalRequest.involved_ids`).

Their approval counts only together with that of a person who was not involved. A pre-approval can excuse the
monitor's owner, if enabling it is all that they did.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID

from django.db.models import Exists, Min, OuterRef, Q
from django.db.models.functions import Now

from apps.accounts.models import Token
from apps.approvals.models import ApprovalState, Vote
from apps.approvals.voters import ExcusableInvolvement
from apps.core.clock import database_now
from apps.deployments import events as deployment_events
from apps.deployments.models import MONITORING_SOURCE, PUBLIC_URL_SOURCE
from apps.detection.failed_releases.failed_verifications import filter_events, find_first_live_failure
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors.measurement import get_counted_reports
from apps.detection.monitors.trigger import MAX_READING_GAP, TriggerState
from apps.health.metrics import METRIC_ROLES
from apps.health.samples import match_connection_changes
from apps.playbooks.definition import Trigger
from apps.playbooks.models import Revision
from apps.providers import events as connection_events
from apps.timeline.audit_log import get_events_about
from apps.timeline.models import Event

CHANGE_LOOKBACK = timedelta(days=1)  # a change to what is measured within this period may have caused the reading
ENVIRONMENT_EVENT_KINDS = (deployment_events.ENVIRONMENT_CREATED, deployment_events.ENVIRONMENT_CHANGED)
EDITOR_ACTION = "changed the monitored environment or connection"


def find_involved_people(watch: Watch, trigger: Trigger, trigger_state: TriggerState) -> dict[str, str]:
    """Return who could have caused a trigger to fire, as person ID → action, such as “filed a user report”."""
    breach_started_at = trigger_state.breach_started_at or trigger_state.at
    # User reports are counted shortly before the result is timestamped, so add a margin to miss none of them.
    earliest_count_at = breach_started_at - MAX_READING_GAP
    reports = get_counted_reports(watch.environment, trigger, earliest_count_at)
    reporter_ids = reports.values_list("entered_by", flat=True)
    editor_ids = _list_trigger_editors(watch, trigger)
    involved = _first_action_by_person({"filed a user report": reporter_ids, EDITOR_ACTION: editor_ids})
    return {**find_watch_authors(watch), **involved}


def find_involved_in_verification(watch: Watch) -> dict[str, str]:
    """Return the people who could have caused a release to fail verification, like `find_involved_people`."""
    editor_ids = _list_recent_editors(watch, METRIC_ROLES)
    people_by_action = {EDITOR_ACTION: editor_ids}
    if failure := find_first_live_failure(watch.environment):
        requests = filter_events(failure.deployment, deployment_events.VERIFICATION_REQUESTED)
        recent_requests = requests.filter(time__range=(failure.failed_at - CHANGE_LOOKBACK, failure.failed_at))
        people_by_action["requested the verification"] = recent_requests.values_list("actor", flat=True)
    return {**find_watch_authors(watch), **_first_action_by_person(people_by_action)}


def find_watch_authors(watch: Watch) -> dict[str, str]:
    """Return who enabled the watch or published its playbook without review, as person ID → action."""
    revision = watch.playbook.published
    return _first_action_by_person(
        {
            "published the playbook without review": _list_sole_publisher(revision) if revision else [],
            ExcusableInvolvement.ENABLED_MONITOR: [watch.person_id],
        }
    )


def get_token_owner_id(token: Token) -> UUID | None:
    """Return the id of the person accountable for a token: its owner, or the creator of a service token."""
    if token.person_id:
        return token.person_id
    return get_events_about(token).filter(kind="token.created").values_list("actor_id", flat=True).first()


def _first_action_by_person(people_by_action: dict[str, Iterable[UUID | None]]) -> dict[str, str]:
    """Invert the mapping to user ID → action. The first action listed for a user wins."""
    actions: dict[str, str] = {}
    for action, person_ids in people_by_action.items():
        for person_id in person_ids:
            if person_id:
                actions.setdefault(str(person_id), action)
    return actions


def _list_trigger_editors(watch: Watch, trigger: Trigger) -> Iterable[UUID | None]:
    """Return who recently changed the environment or connection that a trigger measures.

    Triggers on user reports depend on neither.
    """
    if trigger.signal in {"critical_reports", "user_reports"}:
        return []
    connection_role, _, _check_name = trigger.use.partition(".")  # `use` is "<connection role>.<check>"
    return _list_recent_editors(watch, [connection_role])


def _list_recent_editors(watch: Watch, roles: Iterable[str]) -> Iterable[UUID | None]:
    """Return who recently changed the environment, or its connections with these roles.

    Also includes everyone whose change suspended a current pre-approval, however long ago that was. The owner's
    changes before their monitor's pre-approval are the settings that it approves, and so part of enabling the monitor.
    """
    environment = watch.environment
    subject_filter = Q(
        subject_kind="environment",
        subject_id=str(environment.pk),
        kind__in=[event_kind.name for event_kind in ENVIRONMENT_EVENT_KINDS],
    )
    for source in environment.connections.filter(role__in=roles):
        connection_id = source.connection_id
        subject_filter |= Q(
            subject_kind="connection", subject_id=str(connection_id), kind=connection_events.CREATED.name
        )
        subject_filter |= match_connection_changes(connection_id)
    change_events = Event.objects.filter(subject_filter, organisation_id=environment.organisation_id)
    is_recent = Q(recorded_at__gt=database_now() - CHANGE_LOOKBACK)
    pre_approvals = PreApproval.objects.filter(watch__environment=environment, ended_at=None, until__gt=Now())
    suspended_pre_approval = Q(
        Exists(pre_approvals.filter(approval_request__requested_at__lt=OuterRef("recorded_at"))),
        details__sources__has_any_keys=[MONITORING_SOURCE, PUBLIC_URL_SOURCE],
    )
    own = pre_approvals.filter(watch=watch, approval_request__state=ApprovalState.GRANTED)
    if reviewed_at := own.aggregate(at=Min("approval_request__requested_at"))["at"]:
        change_events = change_events.exclude(actor=watch.person_id, recorded_at__lt=reviewed_at)
    return change_events.filter(is_recent | suspended_pre_approval).values_list("actor", flat=True)


def _list_sole_publisher(revision: Revision) -> Iterable[UUID | None]:
    """Return the publisher's id, in a list, if no one else approved the revision."""
    approvals = Vote.objects.filter(
        organisation_id=revision.organisation_id,
        approval_request__subject_kind="revision",
        decision="approve",
        approval_request__subject_id=str(revision.pk),
        approval_request__state=ApprovalState.GRANTED,
    )
    return [] if approvals.exists() else [revision.published_by_id]
