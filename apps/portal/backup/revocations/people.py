"""Finds the sign-in methods, roles and users that a restore revived."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import partial
from operator import attrgetter
from uuid import UUID

from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount

from apps.accounts import events, lifecycle
from apps.accounts.models import (
    Grant,
    GroupMapping,
    Person,
    Role,
    RoleAssignment,
    ScimGroupMember,
    Substitute,
    User,
)
from apps.accounts.permission_codes import ADMINISTER
from apps.people.roles import changes as role_changes
from apps.people.users import erasure
from apps.portal.backup.revocations.revocation import Revocation, refuse, repeat_event, require_readable
from apps.portal.backup.revocations.snapshot import MFA_KINDS, ModelT, Snapshot
from apps.providers.connections.key_rotation import iter_tokens
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event


def find_account_changes(snapshot: Snapshot) -> Iterator[Revocation]:
    """An account can belong to several organisations. Each gets its own revocation, and so its own audit event."""
    former_users = snapshot.get_rows(User)
    former_factors = _group_by_user(snapshot.get_rows(Authenticator).values())
    restored_factors = _group_by_user(Authenticator.objects.all())
    for person in Person.objects.filter(user__in=list(former_users)).select_related("user"):
        user = person.user
        assert user is not None
        former = former_users[user.pk]

        # A first password counts too, because without it the used invite link would work again.
        event = snapshot.find_event(person, events.PASSWORD_CHANGED, events.ACCOUNT_RECLAIMED)
        if former.password != user.password and snapshot.is_later(person, event):
            apply = partial(_replace_password, person, former, event)
            yield Revocation(person, f"keep the newer password of {person.email}", apply, event)

        event = snapshot.find_event(person, *MFA_KINDS)
        factors = former_factors[user.pk]
        are_factors_changed = _identify_factors(factors) != _identify_factors(restored_factors[user.pk])
        if snapshot.has_table(Authenticator) and are_factors_changed and snapshot.is_later(person, event):
            action = f"update the passkeys, authenticator app and recovery codes of {person.email}"
            yield Revocation(person, action, partial(_replace_factors, person, factors, event), event)

        for flag in ("is_active", "is_staff", "is_superuser"):
            if getattr(user, flag) and not getattr(former, flag) and snapshot.is_later(person, None):
                yield Revocation(person, f"clear {flag} for {person.email}", partial(_clear_flag, person, flag), None)


def _group_by_user(factors: Iterable[Authenticator]) -> dict[UUID, list[Authenticator]]:
    factors_by_user = defaultdict(list)
    for factor in factors:
        factors_by_user[factor.user_id].append(factor)
    return factors_by_user


def _identify_factors(factors: Iterable[Authenticator]) -> set[tuple[str, datetime, int | None]]:
    """Ignore the secrets, which key rotation changes. `used_mask` records which recovery codes have been used."""
    return {(factor.type, factor.created_at, factor.data.get("used_mask")) for factor in factors}


def _replace_password(person: Person, former: User, event: Event | None) -> None:
    # The flag says whether the password was set through a copied invite link, so the two belong together.
    User.objects.filter(pk=former.pk).update(password=former.password, is_email_unverified=former.is_email_unverified)
    repeat_event(event, person)


def _replace_factors(person: Person, factors: list[Authenticator], event: Event | None) -> None:
    """Carry newer factors over too. Removing only the old ones could leave an account with just a password."""
    for factor in factors:
        if factor.type != Authenticator.Type.WEBAUTHN:  # passkeys store no secret
            for ciphertext in iter_tokens(factor.data):
                require_readable(ciphertext, "Run `rollback-portal person reset-2fa` for this user.")
    Authenticator.objects.filter(user=person.user).delete()
    for factor in factors:
        factor.pk = None  # the restored sequence has not reached the IDs of newer rows
    Authenticator.objects.bulk_create(factors)
    repeat_event(event, person)


def _clear_flag(person: Person, flag: str) -> None:
    if flag == "is_active":
        administrators = Person.objects.filter(
            active=True, user__is_active=True, roles__permission_codes__contains=[ADMINISTER]
        )
        others = administrators.exclude(user=person.user).values("organisation")
        if administrators.filter(user=person.user).exclude(organisation__in=others).exists():
            refuse(f"{person.name} is the only administrator. Assign an administrator role to another user first.")
    User.objects.filter(people=person).update(**{flag: False})


def find_removed_permissions(snapshot: Snapshot) -> Iterator[Revocation]:
    former_roles = snapshot.get_rows(Role)
    for role in Role.objects.filter(pk__in=list(former_roles)):
        candidates = snapshot.list_events(role, events.ROLE_CHANGED)
        lost, event = _find_lost_permissions(snapshot, role, former_roles[role.pk].permission_codes, candidates)
        if lost:
            remaining = set(role.permission_codes) - lost
            apply = partial(
                role_changes.change_role,
                role,
                name=role.name,
                duties=role.duties,
                permission_codes=remaining,
                by=SYSTEM,
            )
            yield Revocation(role, f"remove from the {role} role: {', '.join(sorted(lost))}", apply, event)

    if not snapshot.has_table(Grant):
        return
    former_grants = {_identify_grant(grant): grant.permission_codes for grant in snapshot.get_rows(Grant).values()}
    for grant in Grant.objects.select_related("role"):
        scope = grant.service or grant.environment
        candidates = snapshot.list_events(grant.role, events.ROLE_GRANT_CHANGED)
        # Events name the scope as it was then called. If none matches, it has been renamed.
        candidates = [event for event in candidates if event.details.get("place") == str(scope)] or candidates
        lost, event = _find_lost_permissions(snapshot, grant, former_grants.get(_identify_grant(grant), []), candidates)
        if lost:
            narrow_grant = partial(
                role_changes.set_grant,
                grant.role,
                scope,
                permission_codes=set(grant.permission_codes) - lost,
                by=SYSTEM,
            )
            yield Revocation(
                grant, f"remove from the {grant.role} role in {scope}: {', '.join(sorted(lost))}", narrow_grant, event
            )


def _identify_grant(grant: Grant) -> tuple[UUID, UUID | None, UUID | None]:
    return grant.role_id, grant.service_id, grant.environment_id


def _find_lost_permissions(
    snapshot: Snapshot, row: Role | Grant, former_codes: Iterable[str], candidates: Iterable[Event]
) -> tuple[set[str], Event | None]:
    """Return the permissions that were removed after the backup, and the latest event that removed one."""
    missing = set(row.permission_codes) - set(former_codes)
    events_by_code = {code: event for event in candidates for code in event.details.get("lost", []) if code in missing}
    lost = {code for code in missing if snapshot.is_later(row, events_by_code.get(code))}
    return lost, max(events_by_code.values(), key=lambda event: event.occurred_at, default=None)


def find_removed_group_access(snapshot: Snapshot) -> Iterator[Revocation]:
    """Without these, the next sync with the identity provider would assign the removed roles again."""
    for mapping in _list_removed_rows(snapshot, GroupMapping, "provider", "group", "role_id"):
        event = snapshot.find_event(mapping.role, events.GROUP_UNMAPPED, group=mapping.group)
        if snapshot.is_later(mapping, event):
            action = f"remove the mapping from the SSO group {mapping.group} to the {mapping.role} role"
            yield Revocation(mapping, action, partial(_delete_mapping, mapping, event), event)
    for member in _list_removed_rows(snapshot, ScimGroupMember, "group_id", "person_id"):
        if snapshot.is_later(member, None):
            action = f"remove {member.person.email} from the SCIM group {member.group.name}"
            yield Revocation(member, action, ScimGroupMember.objects.filter(pk=member.pk).delete, None)


def _delete_mapping(mapping: GroupMapping, event: Event | None) -> None:
    GroupMapping.objects.filter(pk=mapping.pk).delete()
    repeat_event(event, mapping.role)


def find_removed_roles(snapshot: Snapshot) -> Iterator[Revocation]:
    erased_ids = {pk for pk, person in snapshot.get_rows(Person).items() if person.erased_at}  # erasure removes theirs
    former_roles = snapshot.get_rows(Role)
    for assignment in _list_removed_rows(snapshot, RoleAssignment, "role_id", "person_id"):
        person, role = assignment.person, assignment.role
        event = snapshot.find_event(person, events.ROLE_REVOKED, role=role.name)
        event = event or snapshot.find_event(person, events.ROLE_REVOKED, role=former_roles.get(role.pk, role).name)
        if person.pk not in erased_ids and snapshot.is_later(person, event):
            apply = partial(lifecycle.revoke_role, person, role, by=SYSTEM)
            yield Revocation(person, f"remove the {role} role from {person.email}", apply, event)
    for substitute in _list_removed_rows(snapshot, Substitute, "role_id", "person_id"):
        event = snapshot.find_event(substitute.role, events.ROLE_SUBSTITUTES_CHANGED)
        if substitute.person_id not in erased_ids and snapshot.is_later(substitute, event):
            action = f"remove {substitute.person.email} from the backup approvers for {substitute.role}"
            yield Revocation(substitute, action, partial(_remove_substitute, substitute), event)


def _remove_substitute(substitute: Substitute) -> None:
    remaining = substitute.role.substitutes.filter(person__active=True).exclude(person=substitute.person)
    role_changes.set_substitutes(substitute.role, [row.person for row in remaining], by=SYSTEM)


def _list_removed_rows(snapshot: Snapshot, model: type[ModelT], *key_fields: str) -> list[ModelT]:
    """Return the restored rows that the replaced database lacked. One added again has a new ID but the same key."""
    if not snapshot.has_table(model):
        return []
    get_key = attrgetter(*key_fields)
    former_keys = set(map(get_key, snapshot.get_rows(model).values()))
    return [row for row in model._base_manager.all() if get_key(row) not in former_keys]


def find_deactivations(snapshot: Snapshot) -> Iterator[Revocation]:
    former_people = snapshot.get_rows(Person)
    inactive_ids = [pk for pk, person in former_people.items() if not person.active]
    for person in Person.objects.filter(pk__in=inactive_ids):
        former = former_people[person.pk]
        event = snapshot.find_event(
            person, events.PERSON_DEACTIVATED, events.INVITATION_REVOKED, events.INVITATION_DECLINED
        )
        if person.active:
            action = f"deactivate {person.email}"
        elif person.is_invited and (event or not former.is_invited):  # a new invitation does not revive the old link
            action = f"revoke the invitation for {person.email}"
        else:
            continue
        event = event or snapshot.find_event(person, events.PERSON_ERASED)
        if former.erased_at or snapshot.is_later(person, event):
            yield Revocation(person, action, partial(lifecycle.deactivate_person, person, by=SYSTEM), event)


def find_removed_sso_links(snapshot: Snapshot) -> Iterator[Revocation]:
    """Find the links of users who were reactivated. An administrator who could not be deactivated keeps theirs."""
    active_ids = [pk for pk, person in snapshot.get_rows(Person).items() if person.active]
    for account in _list_removed_rows(snapshot, SocialAccount, "user_id", "provider", "uid"):
        for person in Person.objects.filter(pk__in=active_ids, user=account.user_id):
            event = snapshot.find_event(person, events.PERSON_DEACTIVATED)
            if snapshot.is_later(person, event):
                apply = SocialAccount.objects.filter(pk=account.pk).delete
                yield Revocation(person, f"unlink the SSO account of {person.email}", apply, event)


def find_erasures(snapshot: Snapshot) -> Iterator[Revocation]:
    erasure_times = {pk: person.erased_at for pk, person in snapshot.get_rows(Person).items() if person.erased_at}
    for person in Person.objects.filter(pk__in=list(erasure_times), erased_at=None):
        erased_at = erasure_times[person.pk]
        yield Revocation(
            person,
            f"erase {person.email}",
            partial(_erase, person, erased_at),
            snapshot.find_event(person, events.PERSON_ERASED),
            erased_at,
            outcome=f"{person.email} was restored from the backup and erased again",
        )


def _erase(person: Person, erased_at: datetime) -> None:
    erasure.erase(person, by=SYSTEM)
    Person.objects.filter(pk=person.pk).update(erased_at=erased_at)
