"""Notes that name the on-call users and backup approvers who cannot do their duty in an environment."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from apps.accounts.models import Person, Substitute
from apps.accounts.permissions import get_scope
from apps.approvals.voters import get_roles_with_permission
from apps.deployments.models import Environment
from apps.paging import recipients
from apps.people.eligibility import BACKUP_APPROVER, ROTATION_MEMBER, BlockedAssignee, Obstacle, match_grants
from apps.people.on_call import OnCallAssignment
from apps.readiness.authorisation import Authorisation, Requirement
from apps.readiness.results import Note, NoteCode


def list_on_call_notes(
    assignments: Sequence[OnCallAssignment], environment: Environment, *, needs_channel: bool
) -> list[Note]:
    """Name those who could not be paged or respond. `needs_channel` means that the portal pages them for alerts."""
    assigned = Person.objects.filter(pk__in=[assignment.person.pk for assignment in assignments])
    people = ROTATION_MEMBER.annotate(assigned, match_grants(get_scope(environment)))
    obstacles = {person: Obstacle(person.obstacle) for person in people if person.obstacle}
    if needs_channel:
        joined = [person for person in people if person.active and person not in obstacles]
        unreachable = set(joined).difference(recipients.filter_with_channel(joined, environment))
        obstacles |= dict.fromkeys(unreachable, Obstacle.NO_CHANNEL)
    messages = ROTATION_MEMBER.explain_all(_list_blocked(assignments, obstacles), is_scoped=True)
    return [Note(NoteCode.INELIGIBLE_ON_CALL, message) for message in messages]


def list_backup_notes(authorisation: Authorisation) -> list[Note]:
    """Name the backups who cannot approve anything, or could not stand in for a role that this rollback requires."""
    backups = Substitute.objects.filter(organisation_id=authorisation.environment.organisation_id)
    backups = backups.annotate(obstacle=BACKUP_APPROVER.build_obstacle(prefix="person__"))
    assignments, obstacles = [], {}
    for backup in backups.select_related("person", "role").order_by("role__name", "position"):
        if obstacle := backup.obstacle or _find_voting_obstacle(backup, authorisation):
            assignments.append((backup.person, f"backup for {backup.role.name}"))
            obstacles[backup.person] = Obstacle(obstacle)
    messages = BACKUP_APPROVER.explain_all(_list_blocked(assignments, obstacles), is_scoped=True)
    return [Note(NoteCode.INELIGIBLE_BACKUP, message) for message in messages]


def _find_voting_obstacle(backup: Substitute, authorisation: Authorisation) -> Obstacle | None:
    """Return why an active approver would not count as this role's backup in the environment, if they would not."""
    for requirement in _iter_requirements(authorisation):
        for roles, eligible_ids in zip(requirement.slot_roles, requirement.eligible_ids, strict=True):
            if backup.role.slug in roles and backup.person_id not in eligible_ids:
                permitted_roles = get_roles_with_permission(requirement.approval_request)
                has_permission = permitted_roles.filter(assignments__person=backup.person_id).exists()
                return Obstacle.UNREVIEWED if has_permission else Obstacle.NO_APPROVAL
    return None


def _iter_requirements(authorisation: Authorisation) -> Iterator[Requirement]:
    for case in (*authorisation.cases.values(), *authorisation.impact_cases):
        for requirement in case.requirements:
            if requirement.approval_request.rule["due_minutes"] is not None:  # otherwise no backup ever votes
                yield requirement


def _list_blocked(
    assignments: Iterable[tuple[Person, str]], obstacles: Mapping[Person, Obstacle]
) -> list[BlockedAssignee]:
    """Return each person with an obstacle once, labelled with all of their assignments."""
    labels_by_person = defaultdict(list)
    for person, label in assignments:
        if person in obstacles:
            labels_by_person[person].append(label)
    return [
        BlockedAssignee(f"{person.name} ({', '.join(labels)})", obstacles[person])
        for person, labels in labels_by_person.items()
    ]
