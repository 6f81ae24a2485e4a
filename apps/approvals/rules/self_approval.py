"""Self-approval: while break-glass is in force, a user who works alone needs no approval and gives no reason."""

from __future__ import annotations

from datetime import UTC
from uuid import UUID

from django.db import connection
from django.db.models import Exists

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.approvals.models import ApprovalRequest
from apps.approvals.rules.approvers import get_approvers, get_participants, get_people_with_login
from apps.approvals.rules.matching import EnvironmentLike, Situation
from apps.approvals.rules.removed_approvers import (
    APPROVER_REMOVAL_COOLDOWN,
    PARTICIPANT_PERMISSIONS,
    describe_removal_remedy,
    find_recent_removal,
)
from apps.approvals.rules.self_approvers import SelfApprovers
from apps.timeline.models import Event

SELF_APPROVAL_NAME = "Self-approval"
SELF_APPROVAL_REASON = "Break-glass is enabled, and no other user can propose or approve."
RUN_SELF_APPROVAL_REASON = "Break-glass is enabled, and no other user can propose or approve where the plan reaches."
OTHER_REQUESTER_ID = "other"  # a `Situation.requester_id` that rules out self-approval, as for a service token
# It names no environment, because the reader may not be allowed to see it.
COLLEAGUE_IN_REACH_MESSAGE = (
    "Self-approval does not apply, because another user can propose or approve in an environment that a run "
    "here could affect. Add an approver here, or give each environment its own resources and credentials. Changes to "
    "connections count once they are reviewed, which the portal operator can do with “rollback-portal baseline”."
)
SOLE_RESPONDER_SQL = """
SELECT * FROM list_participants(%(organisation)s, ARRAY[%(environment)s]::uuid[])
 WHERE is_break_glass_in_force(%(organisation)s, '') LIMIT 2
"""


def find_self_approver_id(organisation_id: UUID) -> UUID | None:
    """Return the ID of the user who needs no approval for anything, if there is one. Postgres decides. One query."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT find_self_approver(%s)", [organisation_id])
        person_id: UUID | None = cursor.fetchone()[0]
    return person_id


def may_self_approve(person: Person) -> bool:
    """Return whether the person works alone in the whole organisation. Runs and pre-approvals need less."""
    return find_self_approver_id(person.organisation_id) == person.pk


def may_self_approve_request(approval_request: ApprovalRequest) -> bool:
    """Return whether the request's requester could grant it alone now."""
    if "decided_by" not in approval_request.rule:  # the oldest requests do not say what they are about
        return may_self_approve(approval_request.requester)
    situation = Situation.from_json(approval_request.rule["decided_by"]["situation"])
    return SelfApprovers(approval_request.organisation_id).find_id(situation) == approval_request.requester_id


def explain_missing_self_approval(environment: EnvironmentLike) -> str:
    """Say why the environment's only responder cannot self-approve a run there, or return "".

    The answer is "" if they can. `explain_self_approval_cooldown` covers requests that are not about a run.
    """
    with connection.cursor() as cursor:
        cursor.execute(SOLE_RESPONDER_SQL, {"organisation": environment.organisation_id, "environment": environment.pk})
        person_ids = [person_id for (person_id,) in cursor.fetchall()]
    if len(person_ids) != 1:
        return ""
    self_approvers = SelfApprovers(environment.organisation_id)
    reach = self_approvers.list_reach(environment.pk)
    if removal := find_recent_removal(Person.objects.get(pk=person_ids[0]), PARTICIPANT_PERMISSIONS, reach):
        return _describe_suspension(removal, "because a colleague was removed or lost permissions")
    is_alone_here = self_approvers.find_id_in([environment.pk]) is not None
    return COLLEAGUE_IN_REACH_MESSAGE if is_alone_here and self_approvers.find_id_in(reach) is None else ""


def _describe_suspension(removal: Event, cause: str) -> str:
    return (
        f"Self-approval is suspended until {_format_cooldown_end(removal)} {cause}. Break-glass still works. For what "
        f"it does not cover, {describe_removal_remedy(removal)}."
    )


def _format_cooldown_end(removal: Event) -> str:
    return f"{removal.occurred_at.astimezone(UTC) + APPROVER_REMOVAL_COOLDOWN:%-d %b %Y, %H:%M} UTC"


def explain_self_approval_cooldown(organisation_id: UUID) -> str:
    """Return what a team can do during the cooldown if a removal left it one user or no approver, or else ""."""
    team = get_participants(organisation_id).annotate(team_has_approver=Exists(get_approvers(organisation_id)))
    participants = list(team[:2])
    removal = None
    if len(participants) == 1:
        removal = find_recent_removal(participants[0], PARTICIPANT_PERMISSIONS)
    elif participants and not participants[0].team_has_approver:
        # An administrator who gave up their own approver role can still assign one.
        administrators = get_people_with_login(organisation_id).filter(roles__permission_codes__contains=[ADMINISTER])
        removals = [find_recent_removal(administrator) for administrator in administrators.distinct()]
        removal = removals[0] if removals and all(removals) else None
    if removal is None:
        return ""
    period = f"until {_format_cooldown_end(removal)} because a colleague was removed"
    remedy = describe_removal_remedy(removal)
    if len(participants) > 1:
        return f"Approver roles cannot be assigned {period}. To get an approver sooner, {remedy}."
    if participants[0].organisation.break_glass_allowed:
        cause = "because a colleague was removed"
        if find_recent_removal(participants[0], PARTICIPANT_PERMISSIONS, environment_ids=()) is None:
            cause += ", except for runs that reach none of their environments"
        return _describe_suspension(removal, cause)
    return f"Break-glass cannot be enabled {period}. To roll back before then, {remedy}."


def suggest_self_approval(person: Person) -> str:
    """Tell the team's only user how or when they can act without approval. Return "" for anyone else."""
    if list(get_participants(person.organisation_id)[:2]) != [person]:
        return ""
    advice = "To work alone, enable break-glass under Settings → Approval rules."
    return explain_self_approval_cooldown(person.organisation_id) or advice
