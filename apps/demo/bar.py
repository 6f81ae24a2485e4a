"""What the demo bar offers on a page: other accounts, missing approvers and the scenarios."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.db.models import QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.voters.voters import get_eligible_assignments
from apps.demo import access
from apps.demo.scenarios import SCENARIOS
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE_STATES, StepKind, StepState
from apps.web.requests import Request

ROLE_LABELS = {
    "incident-commander": "Commander",
    "stakeholder": "Stakeholder",
    "reliability-partner": "Reliability partner",
}


@dataclass(frozen=True)
class PageActions:
    """What a page waits for. `approver_role` is the key of `approver` in the team."""

    path: str
    approver_role: str = ""
    approver: Person | None = None
    run_awaiting_commit: Rollback | None = None


def list_teammates(person: Person) -> dict[str, Person]:
    """Return the shared accounts of the person's team by role, or nothing unless the person's own is one of them."""
    team = access.list_shared_people(person.organisation.slug)
    return team if person in team.values() else {}


def build_bar(request: Request) -> dict[str, object]:
    """Return the bar's template context, which is empty for anyone who may not use it."""
    team = list_teammates(request.person)
    if not team:
        return {}
    own_role = request.person.email.partition("@")[0]
    return {
        "current": ROLE_LABELS.get(own_role, request.person.name),
        "roles": {role: label for role, label in ROLE_LABELS.items() if role in team},
        "scenarios": SCENARIOS,
        "actions": build_actions(request.person, team, request.path if request.method == "GET" else ""),
    }


def build_actions(person: Person, team: dict[str, Person], path: str) -> PageActions:
    """Find a missing approver other than `person` on the page at `path`, and a hotfix that needs a commit."""
    if not may(person, SEE_INTERNAL):
        return PageActions(path)
    runs = get_runs_awaiting_commit(person) if path.startswith(reverse("rollbacks:list")) else ()
    run = next((run for run in runs if run.get_absolute_url() == path), None)
    open_requests = ApprovalRequest.objects.filter(organisation=person.organisation, state=ApprovalState.OPEN)
    for approval_request in open_requests:
        incident_id = approval_request.incident_id
        incident_url = reverse("incidents:incident", args=[incident_id]) if incident_id else None
        if path not in (approval_request.url, incident_url):
            continue
        approver_ids = _list_missing_approver_ids(approval_request)
        roles = [role for role, teammate in team.items() if teammate.pk in approver_ids]
        if roles and person.pk not in approver_ids:
            return PageActions(path, roles[0], team[roles[0]], run)
    return PageActions(path, run_awaiting_commit=run)


def _list_missing_approver_ids(approval_request: ApprovalRequest) -> set[UUID]:
    voters_by_slot = dict(approval_request.votes.values_list("slot", "person"))
    open_slots = list(approval_request.slots.exclude(pk__in=voters_by_slot))
    slot_roles = [slot.roles for slot in open_slots]
    if not slot_roles:
        return set()
    # A slot without roles accepts any role.
    roles = [role for accepted_roles in slot_roles for role in accepted_roles] if all(slot_roles) else []
    eligible_ids = set(get_eligible_assignments(approval_request, roles).values_list("person", flat=True))
    for slot in open_slots:
        if slot.substitutes_from and slot.substitutes_from <= timezone.now():
            eligible_ids.update(slot.substitutes)
    return eligible_ids.difference(voters_by_slot.values())


def get_runs_awaiting_commit(person: Person) -> QuerySet[Rollback]:
    """Return the runs that have created a branch and now wait at a manual step, if the person can see them."""
    runs = Rollback.objects.filter(organisation=person.organisation, state__in=ACTIVE_STATES)
    with_branch = runs.filter(steps__action="create_branch", steps__state=StepState.SUCCEEDED)
    waiting = with_branch.filter(steps__kind=StepKind.MANUAL, steps__state=StepState.RUNNING).distinct()
    return waiting if may(person, SEE_INTERNAL) else waiting.none()
