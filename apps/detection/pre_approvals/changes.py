"""Finds the pre-approvals that a change affects, and carries over those that its author granted alone."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from uuid import UUID

from django.db.models import BooleanField, Func, Model, Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Principal, filter_visible_to
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import is_self_approved
from apps.deployments.freezes import lock_organisation
from apps.deployments.models import Environment, EnvironmentConnection, Service
from apps.detection.models import PreApproval, Watch
from apps.detection.pre_approvals.lifecycle import reissue
from apps.detection.pre_approvals.status import (
    PreApprovalState,
    PreApprovalStatus,
    get_ineligible_reason,
    load_statuses,
)
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook, Revision
from apps.providers.models import Connection, Runner
from rollback_portal.text import join_names

MAX_NAMED_ENVIRONMENTS = 3


@contextmanager
def carry_over(subject: Model, approver_id: UUID | None, authenticate: Callable[[], None]) -> Iterator[None]:
    """Wrap a change to `subject`, and reissue the pre-approvals that its author granted alone and could grant again.

    `approver_id` is the author, or None if their credentials cannot approve.
    Only those that were active before qualify, so that an edit never adopts someone else's earlier change.
    """
    rows = PreApproval.objects.filter(watch__in=_get_watches(subject), ended_at=None).select_related("approval_request")
    self_approved = [row for row in rows if is_self_approved(row.approval_request)]
    own = []
    if self_approved:
        # The change may void open requests, which are locked before the organisation.
        environment_ids = [row.approval_request.environment_id for row in self_approved]
        open_requests = ApprovalRequest.objects.filter(environment__in=environment_ids, state=ApprovalState.OPEN)
        list(open_requests.select_for_update().order_by("pk"))
        lock_organisation(self_approved[0].organisation_id)  # no other change may commit between the two readings
        statuses = _load_by_watch(_get_watches(subject)).values()
        own = [
            status.pre_approval
            for status in statuses
            if status.pre_approval and _survives_change_by(status, approver_id)
        ]
    yield
    for pre_approval in own:
        reissue(pre_approval, authenticate)


def list_at_risk(subject: Model, person: Person, *, can_carry_over: bool = True) -> list[Watch]:
    """Return the visible watches whose active or pending pre-approval the person's change to `subject` can suspend."""
    statuses = _load_by_watch(filter_visible_to(_get_watches(subject), person))
    if statuses and isinstance(subject, Revision) and get_ineligible_reason(get_definition(subject)):
        can_carry_over = False
    return [
        watch
        for watch, status in statuses.items()
        if (status.is_active or status.pending) and not (can_carry_over and _survives_change_by(status, person.pk))
    ]


def list_self_approved(reader: Person) -> list[Watch]:
    """Return the visible watches whose active pre-approval a new colleague can suspend. One query if there is none."""
    without_votes = PreApproval.objects.filter(ended_at=None, approval_request__slots=None)
    watches = _get_watches(reader.organisation).filter(pk__in=without_votes.values("watch"))
    statuses = _load_by_watch(filter_visible_to(watches, reader))
    return [watch for watch, status in statuses.items() if status.is_active]


def list_covered_watch_ids(subject: Model) -> set[UUID]:
    """Return the IDs of the watches that depend on `subject` and have an active pre-approval."""
    return {watch.pk for watch, status in _load_by_watch(_get_watches(subject)).items() if status.is_active}


def list_suspended(watch_ids: set[UUID], reader: Principal) -> dict[Watch, PreApprovalStatus]:
    """Return the status of each of these watches that the reader can see and whose pre-approval is suspended."""
    statuses = _load_by_watch(filter_visible_to(Watch.objects.filter(pk__in=watch_ids), reader))
    return {watch: status for watch, status in statuses.items() if status.state is PreApprovalState.SUSPENDED}


def describe_suspensions(watch_ids: set[UUID], reader: Principal) -> str:
    """Say which of these watches no longer start a rollback automatically, or return ""."""
    suspended = list_suspended(watch_ids, reader)
    if not suspended:
        return ""
    reasons = {status.reason for status in suspended.values()}
    reason = f"{reasons.pop()} " if len(reasons) == 1 else ""
    return (
        f"This change suspended automatic rollback in {format_environments(list(suspended))}. "
        f"{reason}See More features → Automatic rollbacks."
    )


def format_environments(watches: list[Watch]) -> str:
    names = sorted({str(watch.environment) for watch in watches})
    if len(names) > MAX_NAMED_ENVIRONMENTS:
        return f"{len(names)} environments"
    return join_names(names, "and")


def _survives_change_by(status: PreApprovalStatus, person_id: UUID | None) -> bool:
    if status.pre_approval is None or not status.is_active:
        return False
    approval_request = status.pre_approval.approval_request
    return is_self_approved(approval_request) and approval_request.requester_id == person_id


def _load_by_watch(watches: QuerySet[Watch]) -> dict[Watch, PreApprovalStatus]:
    rows = list(watches.select_related("environment__service"))
    statuses = load_statuses(rows)
    return {watch: statuses[watch.pk] for watch in rows}


def _get_watches(subject: Model) -> QuerySet[Watch]:
    """Return the watches that depend on `subject` and have an unexpired pre-approval."""
    unexpired = PreApproval.objects.filter(ended_at=None, until__gt=Now())
    return Watch.objects.filter(_build_dependency_filter(subject), pk__in=unexpired.values("watch"))


def _build_dependency_filter(subject: Model) -> Q:
    can_change_systems = Func(
        "role", "connection__provider", function="can_change_systems", output_field=BooleanField()
    )
    links = EnvironmentConnection.objects.filter(can_change_systems)
    match subject:
        case Organisation():
            return Q(organisation=subject, environment__archived_at=None)
        case Service():
            return Q(environment__service=subject)
        case Environment():
            return Q(environment=subject)
        case Playbook():
            return Q(playbook=subject)
        case Revision():
            return Q(playbook=subject.playbook_id)
        case Connection():
            return Q(environment__in=links.filter(connection=subject).values("environment"))
        case Runner():
            return Q(environment__in=links.filter(connection__runner=subject).values("environment"))
    raise TypeError(f"No pre-approval depends on a {type(subject).__name__}.")
