"""The overview's "Needs you" list: what the viewer can act on, most urgent first."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Protocol
from uuid import UUID

from django.db.models import Exists, OuterRef, Prefetch, Q, QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, COMMUNICATE, DECLARE, OPERATE, PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import ORGANISATION_SCOPE, get_permissions, get_scope, get_visibility
from apps.approvals.break_glass.rule_review import find_rule_review
from apps.approvals.models import ApprovalRequest
from apps.checklists.models import build_item_url
from apps.checks.certificates import get_expiring_certificates
from apps.communications.assignments import get_announced_assignments
from apps.communications.token_expiry import get_expiring_tokens, get_token_url
from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.dashboard.due_items import get_items_by_incident, list_due_items
from apps.dashboard.environment_rows import EnvironmentRow
from apps.dashboard.overview import Overview
from apps.dashboard.ownership import Ownership
from apps.dashboard.personal_work import load_personal_work
from apps.dashboard.status_page_prompts import iter_status_page_prompts
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.models import Notification
from apps.paging.lifecycle import may_acknowledge
from apps.paging.models import Page
from apps.paging.status import list_recipients
from apps.postmortems.review_requests import list_requested_reviews
from apps.readiness.links import get_readiness_url
from apps.readiness.permissions import may_apply_fix
from apps.readiness.results import NO_TARGET_CODE, ReadinessState
from apps.rollbacks.advice import get_run_action
from apps.rollbacks.diagnosis import Observation, Rule, find_response
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_planned_effects
from apps.rollbacks.states import RollbackState
from apps.status_pages.updates import UPDATE_REQUEST_KIND
from apps.timeline.models import Event
from rollback_portal.text import format_count, join_names

MAX_UNFOLDED_ITEMS = 3
MAX_FOLLOW_UPS = 20
NO_DEADLINE = datetime.max.replace(tzinfo=UTC)


class PendingItem(Protocol):
    """A vote, acknowledgement or invitation that the page shell has loaded."""

    title: str
    url: str
    approval_request: ApprovalRequest | None


@dataclass(frozen=True)
class Task:
    """One line of the list. `state` is a key of the "task" marks."""

    state: str
    title: str
    subject: str
    url: str
    action: str
    due_at: datetime | None = None
    approval_request: ApprovalRequest | None = None
    loss_count: int = 0
    risk_count: int = 0
    release_change: Rollback | None = None  # the run to approve, if it is a single release switch
    request_ids: Sequence[UUID] = ()  # the approval requests that the vote decides
    observations: Sequence[Observation] = ()


@dataclass(frozen=True)
class UnattendedIncident:
    """An open incident with an unacknowledged page, no commander, or a handover that the viewer has not accepted."""

    incident: Incident
    environment: Environment
    page: Page | None
    can_take_command: bool
    is_handover: bool

    @property
    def paged_names(self) -> str:
        """The users and external pagers to which the page was delivered."""
        recipients = list_recipients(self.page) if self.page else []
        return join_names([recipient.name for recipient in recipients if recipient.is_delivered], limit=3)


@dataclass(frozen=True)
class Inbox:
    """A viewer's rows, in display order."""

    incidents: list[UnattendedIncident]
    tasks: list[Task]
    folded_incidents: list[UnattendedIncident]
    folded_tasks: list[Task]
    outage_pages: Sequence[Page] = ()  # unacknowledged, and without an incident
    undo_tasks: Sequence[Task] = ()  # shown before everything else

    @property
    def count(self) -> int:
        return len(self.undo_tasks) + len(self.outage_pages) + len(self.incidents) + len(self.tasks) + self.folded_count

    @property
    def folded_count(self) -> int:
        return len(self.folded_incidents) + len(self.folded_tasks)

    @property
    def folded_urgent_count(self) -> int:
        return len(self.folded_incidents) + sum(task.state in ("urgent", "overdue") for task in self.folded_tasks)


def build_inbox(overview: Overview, person: Person, pending_items: Sequence[PendingItem]) -> Inbox:
    """Return the person's to-do list, most urgent first. Without internal access, it has only `pending_items`.

    Undos, pages, handovers, approvals, waiting runs, the first problems, overdue updates and assigned tasks are
    never folded.
    """
    requests = [item.approval_request for item in pending_items if item.approval_request]
    pinned_tasks = _list_approvals([request for request in requests if request.incident_id])
    incidents: list[UnattendedIncident] = []
    undo_tasks: list[Task] = []
    other_tasks: list[Task] = []
    if can_see_internal(person):
        ownership = Ownership(person)
        work = load_personal_work(person)
        incidents = _list_unattended_incidents(overview, person, work["handover_numbers"])
        updates = list(_iter_updates(overview, ownership))
        undo_tasks = list(_iter_worse_runs(overview, person))
        undo_urls = {task.url for task in undo_tasks}
        pinned_tasks += [task for task in _iter_waiting_runs(overview, person) if task.url not in undo_urls]
        problems = list(_iter_problems(overview, person, undo_tasks + pinned_tasks))
        pinned_tasks += problems[:MAX_UNFOLDED_ITEMS]
        pinned_tasks += [update for update in updates if update.state == "overdue"]
        assigned_tasks, follow_ups = _list_checklist_tasks(overview, ownership)
        pinned_tasks += assigned_tasks
        other_tasks += problems[MAX_UNFOLDED_ITEMS:]
        other_tasks += _iter_unlisted_problems(overview)
        other_tasks += [update for update in updates if update.state != "overdue"]
        other_tasks += [Task("open", *prompt) for prompt in iter_status_page_prompts(person, work)]
        other_tasks += _iter_failing_channels(person)
        other_tasks += _iter_readiness_problems(overview, person)
        if work["has_review_requests"]:
            other_tasks += _iter_postmortem_reviews(person)
        other_tasks += _iter_break_glass_reviews(person)
        if work["role_event_ids"]:
            other_tasks += _iter_new_roles(work["role_event_ids"])
        if work["has_expiring_tokens"]:
            other_tasks += _iter_expiring_tokens(person)
        other_tasks += _iter_expiring_certificates(overview, person)
        follow_ups += _iter_reviews_and_drills(ownership)
        other_tasks += sorted(follow_ups, key=lambda task: task.due_at or NO_DEADLINE)[:MAX_FOLLOW_UPS]
    pinned_tasks += _list_approvals([request for request in requests if not request.incident_id])
    other_tasks += [
        Task("open", item.title, "", item.url, "Review") for item in pending_items if not item.approval_request
    ]
    other_tasks.sort(key=lambda task: task.state == "upcoming")

    # A backlog of incidents without a commander must not push an approval off the screen.
    incident_limit = max(sum(row.page is not None or row.is_handover for row in incidents), MAX_UNFOLDED_ITEMS)
    pages = _list_outage_pages(overview, person)
    task_limit = max(len(pinned_tasks), MAX_UNFOLDED_ITEMS - len(incidents) - len(pages))
    tasks = pinned_tasks + other_tasks
    folded_incidents, folded_tasks = incidents[incident_limit:], tasks[task_limit:]
    inbox = Inbox(incidents[:incident_limit], tasks[:task_limit], folded_incidents, folded_tasks, pages, undo_tasks)
    if inbox.folded_count == 1:  # a control to expand one row would take as much room as the row
        return Inbox(incidents, tasks, [], [], pages, undo_tasks)
    return inbox


def _has_permission(person: Person, permission: str, target: object) -> bool:
    """Like `may`, without the query that explains a denial."""
    return get_visibility(person, permission).includes(get_scope(target))


def _list_approvals(requests: Sequence[ApprovalRequest]) -> list[Task]:
    """Return a task for each approval request, with the number of data losses and risks that a vote accepts.

    Requests with the same `joint_id` are decided by one vote, so their counts are added together.
    """
    joint_ids = [request.joint_id for request in requests if request.joint_id]
    joint_loss_counts: Counter[UUID | None] = Counter()
    joint_risk_counts: Counter[UUID | None] = Counter()
    request_ids_by_joint: dict[UUID | None, list[UUID]] = defaultdict(list)
    if joint_ids:
        for member in ApprovalRequest.objects.filter(joint__in=joint_ids).only("joint", "losses", "risks"):
            joint_loss_counts[member.joint_id] += len(member.losses)
            joint_risk_counts[member.joint_id] += len(member.risks)
            request_ids_by_joint[member.joint_id].append(member.pk)
    request_ids = [request.pk for request in requests if request.kind == "rollback.start"]
    runs = _fetch_runs(request_ids) if request_ids else []
    switches = {run.approval_request_id: run for run in runs if get_planned_effects(run).release}
    return [
        Task(
            state="open",
            title=request.decision_title,
            subject=f"Requested by {request.requester_label}",
            url=request.url,
            action="Review rollback" if request.pk in switches else _get_review_label(request),
            release_change=None if request.joint_id else switches.get(request.pk),
            approval_request=request,
            loss_count=joint_loss_counts[request.joint_id] if request.joint_id else len(request.losses),
            risk_count=joint_risk_counts[request.joint_id] if request.joint_id else len(request.risks),
            request_ids=request_ids_by_joint.get(request.joint_id, [request.pk]),
        )
        for request in requests
    ]


@compiled_query
def _fetch_runs(request_ids: list[UUID]) -> QuerySet[Rollback]:
    runs = Rollback.objects.filter(match_ids("approval_request", request_ids))
    return runs.select_related("plan", "organisation", "previous", "target")


def _get_review_label(request: ApprovalRequest) -> str:
    if request.kind == "rollback.start":
        return "Review plan"
    return "Review update" if request.kind == UPDATE_REQUEST_KIND else "Review request"


def _iter_waiting_runs(overview: Overview, person: Person) -> Iterator[Task]:
    for rollback in overview.rollbacks:
        if not _has_permission(person, OPERATE, rollback):
            continue
        subject = str(overview.environments.get(rollback.environment_id, ""))
        url = rollback.get_absolute_url()
        if step := overview.manual_steps.get(rollback.pk):
            yield Task("open", f"Manual step: {step.name}", f"{rollback.reference} · {subject}", url, "Open step")
        elif rollback.state == RollbackState.NEEDS_OPERATOR:
            yield Task("urgent", f"{rollback.reference} has stopped", subject, url, "View rollback")
        elif rollback.state == RollbackState.PAUSED:
            yield Task("open", f"{rollback.reference} is paused", subject, url, "View rollback")


def _list_unattended_incidents(
    overview: Overview, person: Person, handover_numbers: list[int]
) -> list[UnattendedIncident]:
    """Return the incidents with a page that the person may acknowledge, then handovers, then the rest."""
    pages = _get_pages_by_incident(overview, person)
    rows = []
    for incident in overview.incidents:
        page = pages.get(incident.pk)
        needs_commander = incident.commander_id is None and not incident.is_drill
        is_handover = incident.number in handover_numbers
        can_take_command = (needs_commander or is_handover) and _has_permission(person, DECLARE, incident)
        if page or can_take_command:
            source = page or incident
            environment = overview.environments.get(source.environment_id) or source.environment
            rows.append(UnattendedIncident(incident, environment, page, can_take_command, is_handover))
    return sorted(rows, key=lambda row: (row.page is None, not row.is_handover))


def _get_pages_by_incident(overview: Overview, person: Person) -> dict[UUID, Page]:
    """Return the page to acknowledge first in each incident: the person's own, or else the most severe."""
    responder_incidents = [incident for incident in overview.incidents if _has_permission(person, DECLARE, incident)]
    own_notifications = Notification.objects.filter(page=OuterRef("pk"), person=person)
    pages = (
        overview.triggered_pages.annotate(is_recipient=Exists(own_notifications))
        .filter(Q(is_recipient=True) | Q(incident__in=responder_incidents, target_person=None, target_role=None))
        .exclude(sender=person)
        .order_by("incident_id", "-is_recipient", "severity", "triggered_at")
        .distinct("incident_id")
        .select_related("sender")
        .prefetch_related(Prefetch("notifications", Notification.objects.select_related("person", "connection")))
    )
    return {page.incident_id: page for page in pages if page.incident_id}


def _list_outage_pages(overview: Overview, person: Person) -> list[Page]:
    """Return the outages' pages that the person can acknowledge."""
    # An open failure always has a next check, so a quiet overview needs no query.
    responses = [find_response(row.environment) for row in _list_production_rows(overview) if row.health]
    environments = [response.environment_id for response in responses if response and response.next_check_at]
    pages = Page.objects.triggered().filter(incident=None, environment__in=environments).order_by("triggered_at")
    return [page for page in pages.select_related("environment__service") if may_acknowledge(person, page)]


def _list_production_rows(overview: Overview) -> list[EnvironmentRow]:
    return [row for row in overview.environment_rows if row.environment.is_production]


def _iter_worse_runs(overview: Overview, person: Person) -> Iterator[Task]:
    for row in overview.environment_rows:
        step = row.next_step
        if step and step.rule is Rule.WORSE_RUN and _has_permission(person, PROPOSE, row.environment):
            action, observations = get_run_action(step), (step.evidence, *row.report.observed)
            yield Task("urgent", step.title, str(row.environment), action.url, action.label, observations=observations)


def _iter_problems(overview: Overview, person: Person, listed_tasks: Sequence[Task]) -> Iterator[Task]:
    """Yield a task for each production environment with a problem, unless its run is already listed."""
    listed_urls = {task.url for task in listed_tasks}
    request_ids = {request_id for task in listed_tasks for request_id in task.request_ids}
    for row in _list_production_rows(overview):
        if row.next_step_url in listed_urls or (row.rollback and row.rollback.approval_request_id in request_ids):
            continue
        if task := _build_problem_task(overview, person, row):
            yield task


def _build_problem_task(overview: Overview, person: Person, row: EnvironmentRow) -> Task | None:
    environment, step, observed = row.environment, row.next_step, row.report.observed
    is_failing = (row.health or overview.health[environment.pk]).is_failing
    incidents = (row for row in overview.incidents if environment.pk in (row.environment_id, *row.affected_ids))
    incident = next((row for row in incidents if not row.is_drill), None)
    # An incident is itself observed, as a person's report, and has its own rows.
    has_problem = bool(is_failing or row.measured or row.summary.live_fault or (observed and not incident))
    if step and _has_permission(person, PROPOSE, environment):
        task = Task("urgent", step.title, str(environment), row.next_step_url, "View next step", observations=observed)
        if step.rule is Rule.FAULTY_RELEASE:
            return replace(
                task, title="Decide what to do", observations=tuple(dict.fromkeys((step.evidence, *observed)))
            )
        if step.rule is Rule.OPEN_RUN and (has_problem or observed):
            return replace(task, state="open", action="View run")
    if not has_problem or not _has_permission(person, DECLARE, environment):
        return None
    if incident:
        url, action = incident.get_absolute_url(), f"Open {incident.reference}"
    elif is_failing:
        url, action = reverse("incidents:new", query={"environment": str(environment.pk)}), "Declare incident"
    else:
        url, action = row.state_url, "View service"
    title = f"{environment} is failing" if is_failing else str(environment)
    is_unexplained = row.health and not row.measured and (is_failing or row.summary.live_fault)
    subject = row.health_status.detail if is_unexplained else ""
    return Task("urgent" if is_failing else "open", title, subject, url, action, observations=observed)


def _iter_unlisted_problems(overview: Overview) -> Iterator[Task]:
    """Yield one summary task for the environments with problems that do not fit on the overview's first page."""
    count = overview.unlisted_problem_count
    if count:
        title = format_count(count, "more environment has a problem", "more environments have problems")
        yield Task("urgent", title, "", reverse("incidents:all_environments", query={"page": "2"}), "View list")


def _iter_updates(overview: Overview, ownership: Ownership) -> Iterator[Task]:
    """Yield the stakeholder updates to post. Each is the commander's until it is overdue, and then everyone's."""
    for incident in overview.incidents:
        due_at = incident.next_update_at
        commander_id = None if _get_deadline_state(due_at) == "overdue" else incident.commander_id
        if not ownership.is_responsible(COMMUNICATE, get_scope(incident), commander_id=commander_id):
            continue
        subject = f"{incident.reference} {incident.title}"
        url = f"{incident.get_absolute_url()}#update"
        if due_at:
            title = "Next update" if incident.is_announced else "No stakeholder update yet"
            yield Task(_get_deadline_state(due_at), title, subject, url, "Post update", due_at)
        elif not incident.is_announced:
            yield Task("open", "No stakeholder update yet", subject, url, "Post update")


def _iter_readiness_problems(overview: Overview, person: Person) -> Iterator[Task]:
    is_administrator = ADMINISTER in get_permissions(person)
    for row in _list_production_rows(overview):
        may_fix = is_administrator or _has_permission(person, PROPOSE, row.environment)
        if may_fix and _has_urgent_readiness_problem(row):
            state, title = "urgent", "Not ready to roll back"
        elif may_fix and _can_fix_unknown_readiness(row, person):
            state, title = "open", "Rollback readiness is unknown"
        else:
            continue
        yield Task(state, title, str(row.environment), get_readiness_url(row.environment), "View fix")


def _can_fix_unknown_readiness(row: EnvironmentRow, person: Person) -> bool:
    """A missing or stale result has no problems, and a pending recheck may settle them, so neither needs a person."""
    if row.readiness.state != ReadinessState.UNKNOWN or row.readiness.is_recheck_pending:
        return False
    return any(check.fix and may_apply_fix(person, check.fix, row.environment) for check in row.readiness.problems)


def _has_urgent_readiness_problem(row: EnvironmentRow) -> bool:
    if row.readiness.state != ReadinessState.NOT_READY or row.readiness.is_expected:
        return False
    blocker_codes = {check.code for check in row.readiness.problems if check.state == ReadinessState.NOT_READY}
    return not (row.rollback and blocker_codes == {NO_TARGET_CODE})  # an open run does not need a default target


def _iter_failing_channels(person: Person) -> Iterator[Task]:
    """Yield every failing channel for an administrator, and their own for anyone else."""
    for failure in ChannelHealth(person.organisation_id).list_failures():
        if ADMINISTER in get_permissions(person):
            url = reverse("communications:channel_failures")
        elif failure.recipient == person:
            url = reverse("communications:notification_settings")
        else:
            continue
        state = "open" if failure.recipient else "urgent"
        yield Task(state, f"{failure.label} is failing", failure.error, url, "View fix")


def _iter_expiring_tokens(person: Person) -> Iterator[Task]:
    may_replace = Q(person=person) | Q(person=None) if ADMINISTER in get_permissions(person) else Q(person=person)
    for token in get_expiring_tokens().filter(may_replace, organisation=person.organisation_id).order_by("expires_at"):
        yield Task("upcoming", "API token expires soon", token.name, get_token_url(token), "Replace", token.expires_at)


def _iter_expiring_certificates(overview: Overview, person: Person) -> Iterator[Task]:
    production_ids = [pk for pk, environment in overview.environments.items() if environment.is_production]
    certificates = get_expiring_certificates(production_ids)
    for pk in sorted(certificates, key=lambda pk: certificates[pk].expires_at):
        environment, (host, expires_at, _) = overview.environments[pk], certificates[pk]
        may_fix = ADMINISTER in get_permissions(person) or _has_permission(person, PROPOSE, environment)
        if may_fix and _has_permission(person, SEE_INTERNAL, environment):
            title, url = f"Renew the certificate of {host}", get_readiness_url(environment)
            yield Task(_get_deadline_state(expires_at), title, str(environment), url, "View", expires_at)


def _iter_break_glass_reviews(person: Person) -> Iterator[Task]:
    if not person.organisation.break_glass_allowed:  # saves a query
        return
    if review := find_rule_review(person):
        url = reverse("rules:rules", fragment="emergency-rule")
        yield Task("open", "Review the emergency rule", review.reason, url, "Review rule")


def _iter_new_roles(event_ids: list[str]) -> Iterator[Task]:
    for assignment in get_announced_assignments(Event.objects.filter(pk__in=event_ids)):
        role = assignment.role
        yield Task("open", f"You now have the {role.name} role", role.duties, reverse("people:profile"), "View profile")


def _iter_postmortem_reviews(person: Person) -> Iterator[Task]:
    for postmortem in list_requested_reviews(person):
        subject = f"{postmortem.incident.reference} {postmortem.incident.title}"
        yield Task("open", "Post-mortem review requested", subject, postmortem.get_absolute_url(), "Review")


def _list_checklist_tasks(overview: Overview, ownership: Ownership) -> tuple[list[Task], list[Task]]:
    """Return a task for each item assigned to the viewer in an open incident, and one per incident for the rest."""
    assigned_tasks = []
    follow_ups = []
    for incident, items in get_items_by_incident(ownership, overview.visibility).items():
        subject = f"{incident.reference} {incident.title}"
        remaining = []
        for item in items:
            if item.owner_id == ownership.viewer.pk and not incident.resolved_at:
                state = "overdue" if _get_deadline_state(item.due_at) == "overdue" else "open"
                url = build_item_url(incident.get_absolute_url(), item.pk)
                assigned_tasks.append(Task(state, item.text, subject, url, "View task", item.due_at))
            else:
                remaining.append(item)
        if remaining:
            earliest = remaining[0]
            title = earliest.text if len(remaining) == 1 else format_count(len(remaining), "follow-up")
            url = build_item_url(incident.get_absolute_url(), earliest.pk)
            follow_ups.append(Task(_get_deadline_state(earliest.due_at), title, subject, url, "View", earliest.due_at))
    return assigned_tasks, follow_ups


def _iter_reviews_and_drills(ownership: Ownership) -> Iterator[Task]:
    for item in list_due_items(ownership.viewer.organisation_id):
        if ownership.is_responsible(item.permission, ORGANISATION_SCOPE, assignee_id=item.assignee_id):
            yield Task(_get_deadline_state(item.due_at), item.title, item.text, item.url, "View", item.due_at)


def _get_deadline_state(due_at: datetime | None) -> str:
    return "overdue" if due_at and due_at < timezone.now() else "upcoming"
