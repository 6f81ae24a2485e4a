"""Creates and edits roles, their scoped grants and their substitutes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from typing import Any
from uuid import UUID

from django.apps import apps
from django.core.exceptions import ValidationError
from django.db import IntegrityError, transaction
from django.db.models import Q
from django.utils.text import slugify

from apps.accounts import grants
from apps.accounts.baseline_entries import EntryKind, Selector, select_role
from apps.accounts.dual_control import SensitiveChange, record_change, request_second_approval
from apps.accounts.events import ROLE_CHANGED, ROLE_CREATED, ROLE_GRANT_CHANGED, ROLE_SUBSTITUTES_CHANGED
from apps.accounts.grants import get_role_permissions, reject_self_escalation
from apps.accounts.models import Grant, GroupMapping, Organisation, Person, Role, RoleAssignment, Substitute
from apps.accounts.permission_codes import ADMINISTER, ALL_PERMISSIONS, PERMISSION_LABELS, SCOPED_PERMISSIONS
from apps.accounts.permissions import ENVIRONMENT_LABEL, SERVICE_LABEL, get_model_label, may
from apps.core.editing.merge import Merger
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.people.roles.prerequisites import list_missing_prerequisites, load_grants, reject_new_gaps
from apps.timeline.audit_log import System, record_event
from apps.timeline.isolation.foreign_keys import OrganisationRow

MAX_SUBSTITUTES = 10


@transaction.atomic
def create_role(
    organisation: Organisation,
    *,
    name: str,
    by: Person | System,
    slug: str = "",
    duties: str = "",
    permission_codes: Iterable[str] = (),
) -> Role:
    """Create a role without holders. Raises InvalidInputError for a duplicate slug or invalid permissions."""
    may(by, ADMINISTER, organisation).raise_if_denied()
    _lock_organisation(organisation.pk)
    role = Role(organisation=organisation, name=name.strip(), slug=(slug or slugify(name)).lower(), duties=duties)
    requested_permissions = _clean_permissions(permission_codes, ALL_PERMISSIONS)
    _require_prerequisites(role, requested_permissions, by)
    role.permission_codes = requested_permissions
    _validate_role(role)
    role.group = grants.create_group(role)
    try:
        with transaction.atomic():
            role.save()
    except IntegrityError as error:
        raise InvalidInputError(f"slug: a role with the slug {role.slug} already exists.", field="slug") from error
    grants.sync_permissions([role])
    permission_labels = _format_permissions(role.permission_codes)
    record_event(ROLE_CREATED, role, by=by, name=role.name, deeds=permission_labels)
    record_change(organisation.pk, by, *select_role(role.pk))
    return role


@transaction.atomic
def change_role(role: Role, *, name: str, duties: str, permission_codes: Iterable[str], by: Person | System) -> Role:
    """Set a role's name, duties and organisation-wide permissions, effective from each holder's next request.

    Raises ApplicationError if no administrator would remain. If added permissions need a second approval, nothing
    changes yet; see `dual_control.list_pending_changes`.
    """
    may(by, ADMINISTER, role).raise_if_denied()
    role = _lock_role(role)
    requested_permissions = set(_clean_permissions(permission_codes, ALL_PERMISSIONS))
    _require_prerequisites(role, requested_permissions, by)
    added_permissions = requested_permissions - set(role.permission_codes)
    gained_permissions = _get_effective_gain(role, added_permissions)  # empty if no one can use the role

    # `apply_approved_change` receives these arguments once the change is approved.
    arguments = {
        "role": str(role.pk),
        "name": name,
        "duties": duties,
        "rights": sorted(permission_codes),
        "base": {"name": role.name, "duties": role.duties},
    }
    change = SensitiveChange(
        action="role.change",
        subject=role,
        title=f"Allow {role.name} to {_format_permissions(gained_permissions)}",
        arguments=arguments,
        affected_permissions=gained_permissions,
        depends_on=select_role(role.pk),
    )
    if gained_permissions:
        reject_self_escalation(by, role, gained_permissions)
    pending_change = request_second_approval(change, by=by)
    if pending_change:
        return role
    return _apply_change(role, name, duties, permission_codes, by)


def apply_approved_change(by: Person, arguments: Mapping[str, Any]) -> None:
    """Change the role after a second person has approved it, keeping newer changes to its name and duties."""
    role = _lock_role(_get_role_from_arguments(by, arguments))
    may(by, ADMINISTER, role).raise_if_denied()
    stored = {"name": role.name, "duties": role.duties}
    base = arguments.get("base", stored)  # requests from earlier versions have none
    merger = Merger()
    merged = merger.merge(base, {name: arguments[name] for name in stored}, stored)
    if merger.conflicts:
        raise ApplicationError(
            "The role's name or duties have changed since this request was made. Nothing was changed. Reject it, and "
            "ask the requester to submit the change again.",
            code="stale_plan",
        )
    _require_prerequisites(role, arguments["rights"], by)
    _apply_change(role, merged["name"], merged["duties"], arguments["rights"], by)


def _apply_change(role: Role, name: str, duties: str, permission_codes: Iterable[str], by: Person | System) -> Role:
    """Save the role's name, duties and organisation-wide permissions, and record the change in the audit log."""
    old_name = role.name
    old_permissions = set(role.permission_codes)
    role.name = name.strip()
    role.duties = duties.strip()
    role.permission_codes = _clean_permissions(permission_codes, ALL_PERMISSIONS)
    _validate_role(role)

    gained_permissions = set(role.permission_codes) - old_permissions
    lost_permissions = old_permissions - set(role.permission_codes)
    if ADMINISTER in lost_permissions:
        _require_other_admin_role(role)
    role.save(update_fields=["name", "duties", "permission_codes"])
    grants.sync_permissions([role])
    permission_labels = _format_permissions(role.permission_codes)
    record_event(
        ROLE_CHANGED,
        role,
        by=by,
        name=role.name,
        before=old_name,
        gained=sorted(gained_permissions),
        lost=sorted(lost_permissions),
        deeds=permission_labels,
    )
    record_change(role.organisation_id, by, *select_role(role.pk))
    return role


@transaction.atomic
def set_grant(role: Role, target: Any, *, permission_codes: Iterable[str], by: Person | System) -> Grant | None:
    """Set the permissions that a role has only in `target`, a service or an environment, and return that grant.

    An empty list deletes the grant and returns None. If a second person must approve first, nothing changes yet.
    """
    may(by, ADMINISTER, role).raise_if_denied()
    may(by, ADMINISTER, target).raise_if_denied()
    role = _lock_role(role)
    scope_field = "service" if get_model_label(target) == SERVICE_LABEL else "environment"
    current_grant = Grant.objects.filter(role=role, **{scope_field: target}).first()

    current_permissions = current_grant.permission_codes if current_grant else []
    requested_permissions = _clean_permissions(permission_codes, SCOPED_PERMISSIONS)
    _require_grant_prerequisites(role, scope_field, target, requested_permissions, by)
    added_permissions = set(requested_permissions) - set(current_permissions)
    reject_self_escalation(by, role, added_permissions)
    organisation_wide_permissions = set(role.permission_codes)  # these already apply in `target`
    new_in_target = added_permissions - organisation_wide_permissions
    gained_permissions = _get_effective_gain(role, new_in_target)  # empty if no one can use the role

    # `apply_approved_grant` receives these arguments once the change is approved.
    arguments = {"role": str(role.pk), "place": scope_field, "id": str(target.pk), "rights": sorted(permission_codes)}
    change = SensitiveChange(
        action="role.grant",
        subject=role,
        title=f"Allow {role.name} to {_format_permissions(gained_permissions)} in {target}",
        arguments=arguments,
        affected_permissions=gained_permissions,
        depends_on=select_role(role.pk),
    )
    pending_change = request_second_approval(change, by=by)
    if pending_change:
        return current_grant
    return _apply_grant(role, scope_field, target, permission_codes, by)


def apply_approved_grant(by: Person, arguments: Mapping[str, Any]) -> None:
    """Set the scoped permissions after a second person has approved them."""
    role = _lock_role(_get_role_from_arguments(by, arguments))
    may(by, ADMINISTER, role).raise_if_denied()
    scope_field = arguments["place"]  # "service" or "environment"
    target_model = apps.get_model(SERVICE_LABEL if scope_field == "service" else ENVIRONMENT_LABEL)
    target = target_model.objects.filter(pk=arguments["id"], organisation_id=by.organisation_id).first()
    if target is None:
        raise ApplicationError("The service or environment no longer exists. Nothing was changed.")
    _require_grant_prerequisites(role, scope_field, target, arguments["rights"], by)
    _apply_grant(role, scope_field, target, permission_codes=arguments["rights"], by=by)


def _apply_grant(
    role: Role, scope_field: str, target: OrganisationRow, permission_codes: Iterable[str], by: Person | System
) -> Grant | None:
    """Save the role's grant for a service or environment. Without permissions, delete it and return None."""
    existing_grant = Grant.objects.filter(role=role, **{scope_field: target}).first()
    grant = existing_grant or Grant(organisation_id=role.organisation_id, role=role, **{scope_field: target})
    old_permissions = set(grant.permission_codes)
    grant.permission_codes = _clean_permissions(permission_codes, SCOPED_PERMISSIONS)
    has_permissions = bool(grant.permission_codes)
    if has_permissions:
        grant.save()
    elif existing_grant:
        existing_grant.delete()
    grants.sync_permissions([role])
    new_permission_labels = _format_permissions(grant.permission_codes)
    lost_permissions = old_permissions - set(grant.permission_codes)
    record_event(
        ROLE_GRANT_CHANGED,
        role,
        by=by,
        name=role.name,
        place=str(target),
        deeds=new_permission_labels,
        had=sorted(old_permissions),
        lost=sorted(lost_permissions),
        lost_by_scope={str(target.pk): sorted(lost_permissions)},
    )
    record_change(role.organisation_id, by, *select_role(role.pk))
    return grant if has_permissions else None


@transaction.atomic
def set_substitutes(role: Role, people: Sequence[Person], *, by: Person | System) -> Role:
    """Set the role's ordered substitutes, who may approve in its place if its members do not respond in time.

    An empty list removes them all. Existing approval requests keep their original substitutes. Adding a substitute
    needs a second person's approval.
    """
    may(by, ADMINISTER, role).raise_if_denied()
    role = _lock_role(role)
    substitutes = list(dict.fromkeys(people))
    if len(substitutes) > MAX_SUBSTITUTES:
        raise InvalidInputError(f"people: a role can have at most {MAX_SUBSTITUTES} backup approvers.", field="people")
    existing_ids = set(Substitute.objects.filter(role=role).values_list("person_id", flat=True))
    added_people = [person for person in substitutes if person.pk not in existing_ids]
    for person in added_people:  # a deactivated backup may stay, so that they do not block other edits
        if person.organisation_id != role.organisation_id or not person.active:
            raise InvalidInputError("people: not found.", code="unknown_reference", field="people")

    role_permissions = get_role_permissions(role)
    if any(person.pk == by.pk for person in added_people):
        reject_self_escalation(by, role, role_permissions, self_assigning=True)

    added_names = " and ".join(person.name for person in added_people)
    # Removing or reordering substitutes affects no permissions, so it needs no second approval.
    affected_permissions = frozenset(role_permissions) if added_people else frozenset()
    arguments = {"role": str(role.pk), "people": [str(person.pk) for person in substitutes]}
    change = SensitiveChange(
        action="role.substitutes",
        subject=role,
        title=f"Add {added_names} to the backup approvers for {role.name}",
        arguments=arguments,
        affected_permissions=affected_permissions,
        depends_on=[Selector(EntryKind.ROLE, role.pk), Selector(EntryKind.SUBSTITUTE, role.pk)],
    )
    pending_change = request_second_approval(change, by=by)
    if pending_change:
        return role
    return _replace_substitutes(role, substitutes, by)


def apply_approved_substitutes(by: Person, arguments: Mapping[str, Any]) -> None:
    """Set the approved substitutes, skipping any new ones who have since been deactivated."""
    role = _lock_role(_get_role_from_arguments(by, arguments))
    may(by, ADMINISTER, role).raise_if_denied()
    is_active_or_kept = Q(active=True) | Q(pk__in=role.substitutes.values("person"))
    people = Person.objects.filter(is_active_or_kept, organisation_id=by.organisation_id)
    people_by_id = {str(person.pk): person for person in people}
    substitutes = [people_by_id[person_id] for person_id in arguments["people"] if person_id in people_by_id]
    _replace_substitutes(role, substitutes, by)


def _replace_substitutes(role: Role, substitutes: Sequence[Person], by: Person | System) -> Role:
    former_ids = set(role.substitutes.values_list("person", flat=True))
    Substitute.objects.filter(role=role).delete()
    Substitute.objects.bulk_create(
        Substitute(organisation_id=role.organisation_id, role=role, person=person, position=position)
        for position, person in enumerate(substitutes, start=1)
    )
    record_event(
        ROLE_SUBSTITUTES_CHANGED,
        role,
        by=by,
        name=role.name,
        people=", ".join(substitute.name for substitute in substitutes) or "none",
        added_ids=[str(person.pk) for person in substitutes if person.pk not in former_ids],
    )
    record_change(role.organisation_id, by, Selector(EntryKind.SUBSTITUTE, role.pk))
    return role


def _get_effective_gain(role: Role, permission_codes: Iterable[str]) -> frozenset[str]:
    """Return the permissions that people would gain if these were added to the role: none, if no one can use it."""
    referencing_models = (RoleAssignment, GroupMapping, Substitute)
    is_in_use = any(model.objects.filter(role=role).exists() for model in referencing_models)
    return frozenset(permission_codes) if is_in_use else frozenset()


def _get_role_from_arguments(by: Person, arguments: Mapping[str, Any]) -> Role:
    role = Role.objects.filter(pk=arguments["role"], organisation_id=by.organisation_id).first()
    if role is None:
        raise ApplicationError("The role no longer exists. Nothing was changed.")
    return role


def _lock_organisation(organisation_id: UUID) -> None:
    """Serialize changes to who administers the organisation. `lifecycle` takes the same lock."""
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


def _lock_role(role: Role) -> Role:
    _lock_organisation(role.organisation_id)
    return Role.objects.select_for_update(of=["self"], no_key=True).select_related("group").get(pk=role.pk)


def _clean_permissions(permission_codes: Iterable[str], allowed: frozenset[str]) -> list[str]:
    """Return the codes sorted and deduplicated. Raises `InvalidInputError` for one that is not in `allowed`."""
    requested_permissions = set(permission_codes)
    if invalid_permissions := sorted(requested_permissions - allowed):
        permission = invalid_permissions[0]
        # A valid permission is disallowed only in a grant for a single service or environment.
        problem = "can only be granted organisation-wide" if permission in ALL_PERMISSIONS else "is not a permission"
        raise InvalidInputError(f"permissions: {permission!r} {problem}.", field="permissions")
    return sorted(requested_permissions)


def _require_prerequisites(role: Role, permission_codes: Iterable[str], by: Person | System) -> None:
    """Refuse organisation-wide permissions with which the role could act on a run that it cannot read."""
    if isinstance(by, System):  # a restore must repeat every revocation
        return
    changed_role = copy(role)
    changed_role.permission_codes = list(permission_codes)
    role_grants = load_grants(role)
    reject_new_gaps(
        list_missing_prerequisites(role, role_grants), list_missing_prerequisites(changed_role, role_grants)
    )


def _require_grant_prerequisites(
    role: Role, scope_field: str, target: OrganisationRow, permission_codes: Iterable[str], by: Person | System
) -> None:
    """Like `_require_prerequisites`, for the role's permissions in a service or an environment."""
    if isinstance(by, System):
        return
    role_grants = load_grants(role)
    current = next((grant for grant in role_grants if getattr(grant, scope_field) == target), None)
    changed_grant = copy(current) if current else Grant(role=role, **{scope_field: target})
    changed_grant.permission_codes = list(permission_codes)
    changed_grants = [changed_grant, *(grant for grant in role_grants if grant is not current)]
    reject_new_gaps(list_missing_prerequisites(role, role_grants), list_missing_prerequisites(role, changed_grants))


def _require_other_admin_role(role: Role) -> None:
    """Raise ApplicationError unless an active person has ADMINISTER through another role."""
    other_assignments = RoleAssignment.objects.filter(
        organisation_id=role.organisation_id, role__permission_codes__contains=[ADMINISTER], person__active=True
    ).exclude(role=role)
    if not other_assignments.exists():
        raise ApplicationError(
            f"Cannot remove the administrator permission from {role.name}: no one would be able to manage users."
        )


def _format_permissions(permission_codes: Iterable[str]) -> str:
    codes = set(permission_codes)
    labels = [label for code, label in PERMISSION_LABELS.items() if code in codes]
    return "; ".join(labels) or "none"


def _validate_role(role: Role) -> None:
    try:
        role.clean_fields(exclude={"organisation", "group", "permission_codes"})
    except ValidationError as error:
        field, error_messages = next(iter(error.message_dict.items()))
        raise InvalidInputError(f"{field}: {error_messages[0]}", field=field) from error
