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
from apps.portal.backup.revocations.kinds import CREDENTIAL_KINDS, MFA_KINDS, PASSWORD_KINDS
from apps.portal.backup.revocations.revocation import Revocation, refuse, repeat_event, require_readable
from apps.portal.backup.revocations.snapshot import ModelT, Snapshot
from apps.providers.connections.key_rotation import iter_tokens
from apps.timeline.audit_log import SYSTEM
from apps.timeline.event_kinds import EVENT_KINDS, EventKind
from apps.timeline.models import Event

TAKEOVER_ADVICE = "If that change was not theirs, restore again with --skip-changes-since."


def find_account_changes(snapshot: Snapshot) -> Iterator[Revocation]:
    """An account can belong to several organisations. Each gets its own revocation, and so its own audit event."""
    former_users = snapshot.get_rows(User)
    former_factors = _group_by_user(snapshot.get_rows(Authenticator).values())
    restored_factors = _group_by_user(Authenticator.objects.all())
    for person in (
        Person.objects.filter(user__in=list(former_users)).select_related("user").prefetch_related("user__people")
    ):
        user = person.user
        assert user is not None
        former = former_users[user.pk]

        # A first password counts too, because without it the used invite link would work again.
        event = _find_account_event(snapshot, person, user, PASSWORD_KINDS)
        if former.password != user.password and snapshot.is_later(person, event):
            yield Revocation(
                person,
                f"keep the newer password of {person.email}",
                partial(_replace_password, person, former, event),
                event,
                outcome=f"The newer password of {person.email} was kept",
                review_if_applied=TAKEOVER_ADVICE,
                review_if_skipped=f"{person.email} has the backup's password again. Have them change it now.",
            )

        event = _find_account_event(snapshot, person, user, MFA_KINDS)
        factors = former_factors[user.pk]
        are_factors_changed = _identify_factors(factors) != _identify_factors(restored_factors[user.pk])
        if snapshot.has_table(Authenticator) and are_factors_changed and snapshot.is_later(person, event):
            label = "passkeys, authenticator app and recovery codes"
            yield Revocation(
                person,
                f"update the {label} of {person.email}",
                partial(_replace_factors, person, factors, event),
                event,
                outcome=f"The newer {label} of {person.email} were kept",
                review_if_applied=TAKEOVER_ADVICE,
                review_if_skipped=f"{person.email} has the backup's {label} again, if any. Have them check those.",
            )

        for flag in ("is_active", "is_staff", "is_superuser"):
            if getattr(user, flag) and not getattr(former, flag) and snapshot.is_later(person, None):
                yield Revocation(person, f"clear {flag} for {person.email}", partial(_clear_flag, person, flag), None)


def _find_account_event(snapshot: Snapshot, person: Person, user: User, kinds: Iterable[EventKind]) -> Event | None:
    """Return the latest change. One that is skipped counts everywhere, though only active memberships record it."""
    for membership in user.people.all():
        event = snapshot.find_event(membership, *kinds)
        if event and snapshot.is_skipped(event.occurred_at):
            return event
    return snapshot.find_event(person, *kinds)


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
        for lost, event in _find_lost_permissions(snapshot, role, former_roles[role.pk].permission_codes, candidates):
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
        former_codes = former_grants.get(_identify_grant(grant), [])
        for lost, event in _find_lost_permissions(snapshot, grant, former_codes, candidates):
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
) -> Iterator[tuple[set[str], Event | None]]:
    """Yield the permissions that were removed after the backup, and the latest event that removed one.

    Those whose removal is skipped are yielded separately.
    """
    missing = set(row.permission_codes) - set(former_codes)
    events_by_code = {code: event for event in candidates for code in event.details.get("lost", []) if code in missing}
    lost = {code for code in missing if snapshot.is_later(row, events_by_code.get(code))}
    times_by_code = {code: event.occurred_at for code, event in events_by_code.items()}
    skipped = {code for code in lost if snapshot.is_skipped(times_by_code.get(code))}
    for codes in (lost - skipped, skipped):
        if codes:
            causes = [event for code, event in events_by_code.items() if code in codes]
            yield codes, max(causes, key=lambda event: event.occurred_at, default=None)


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
    # Erasure removes a user's roles, and leaves no event about them.
    erasures = {item.subject.pk: item for item in find_erasures(snapshot)}
    spared_ids = {pk for pk, item in erasures.items() if snapshot.is_skipped(item.occurred_at)}
    former_roles = snapshot.get_rows(Role)
    for assignment in _list_removed_rows(snapshot, RoleAssignment, "role_id", "person_id"):
        person, role = assignment.person, assignment.role
        event = snapshot.find_event(person, events.ROLE_REVOKED, role=role.name)
        event = event or snapshot.find_event(person, events.ROLE_REVOKED, role=former_roles.get(role.pk, role).name)
        is_left_to_erasure = person.pk in erasures and not (event and person.pk in spared_ids)
        if not is_left_to_erasure and snapshot.is_later(person, event):
            apply = partial(lifecycle.revoke_role, person, role, by=SYSTEM)
            yield Revocation(person, f"remove the {role} role from {person.email}", apply, event)
    for substitute in _list_removed_rows(snapshot, Substitute, "role_id", "person_id"):
        event = snapshot.find_event(substitute.role, events.ROLE_SUBSTITUTES_CHANGED)
        if substitute.person_id in erasures:
            if not event or substitute.person_id not in spared_ids:
                continue
            event = None  # either it or the skipped erasure removed them
        if snapshot.is_later(substitute, event):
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
            apply = partial(lifecycle.deactivate_person, person, by=SYSTEM)
            is_skippable = person.active or event is None or EVENT_KINDS[event.kind] not in CREDENTIAL_KINDS
            yield Revocation(person, action, apply, event, is_skippable=is_skippable)


def find_removed_sso_links(snapshot: Snapshot) -> Iterator[Revocation]:
    """Find the links of users who were reactivated. An administrator who could not be deactivated keeps theirs."""
    active_ids = [pk for pk, person in snapshot.get_rows(Person).items() if person.active]
    key_fields = ("user_id", "provider") if snapshot.is_redacted else ("user_id", "provider", "uid")
    for account in _list_removed_rows(snapshot, SocialAccount, *key_fields):
        for person in Person.objects.filter(pk__in=active_ids, user=account.user_id):
            event = snapshot.find_event(person, events.PERSON_DEACTIVATED)
            if snapshot.is_later(person, event):
                apply = SocialAccount.objects.filter(pk=account.pk).delete
                yield Revocation(person, f"unlink the SSO account of {person.email}", apply, event)


def find_erasures(snapshot: Snapshot) -> Iterator[Revocation]:
    erasure_times = {pk: person.erased_at for pk, person in snapshot.get_rows(Person).items() if person.erased_at}
    for person in Person.objects.filter(pk__in=list(erasure_times), erased_at=None):
        erased_at = erasure_times[person.pk]
        event = snapshot.find_event(person, events.PERSON_ERASED)
        # The operator chooses by the event's time, which follows `erased_at` by as long as the redaction took.
        is_skipped = event is not None and snapshot.is_skipped(event.occurred_at)
        yield Revocation(
            person,
            f"erase {person.email}",
            partial(_erase, person, erased_at),
            event,
            None if is_skipped else erased_at,
            outcome=f"{person.email} was restored from the backup and erased again",
        )


def _erase(person: Person, erased_at: datetime) -> None:
    erasure.erase(person, by=SYSTEM)
    Person.objects.filter(pk=person.pk).update(erased_at=erased_at)
