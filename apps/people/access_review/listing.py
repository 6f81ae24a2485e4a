"""The current access list: each person's roles, permissions, last sign-in, MFA factors and tokens."""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, NamedTuple
from uuid import UUID

from allauth.mfa.models import Authenticator
from django.db.models import Prefetch, QuerySet
from django.utils import timezone

from apps.accounts.authentication import PRIVILEGED_PERMISSIONS
from apps.accounts.models import Grant, Organisation, Person, Role, RoleAssignment, Token
from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.core.clock import format_timestamp
from apps.people.roles.holders import Holder, list_holders

INACTIVITY_THRESHOLD = timedelta(days=90)
CSV_COLUMNS = (
    *("name", "email", "roles", "rights", "rights_in_places"),
    *("last_sign_in", "second_factors", "tokens", "oldest_token", "remarks", "sso_roles"),
)
# Do not reword: these are the API values of `second_factors` and part of the digest (see `compute_digest`).
FACTOR_LABELS = {Authenticator.Type.TOTP: "authenticator app", Authenticator.Type.WEBAUTHN: "passkey"}


@dataclass(frozen=True)
class AccessEntry:
    """One person's access and credentials. `permissions` apply organisation-wide."""

    person: Holder
    roles: tuple[str, ...]
    permissions: frozenset[str]
    scoped_permissions: tuple[tuple[str, str], ...]  # (scope, permission)
    factors: tuple[str, ...]
    tokens: Sequence[Token]

    @property
    def pk(self) -> UUID:
        """The pagination key for API lists."""
        return self.person.pk

    @property
    def last_sign_in(self) -> datetime | None:
        return self.person.last_sign_in

    @property
    def is_privileged(self) -> bool:
        """Whether the person can administer or approve in any scope."""
        scoped_permissions = {permission for _scope, permission in self.scoped_permissions}
        all_permissions = self.permissions | scoped_permissions
        return any(permission in PRIVILEGED_PERMISSIONS for permission in all_permissions)

    @cached_property
    def permission_labels(self) -> list[str]:
        """Labels of the person's organisation-wide permissions."""
        return [PERMISSION_LABELS[permission] for permission in PERMISSION_LABELS if permission in self.permissions]

    @cached_property
    def remarks(self) -> list[str]:
        """Findings that the reviewer should check."""
        now = timezone.now()
        findings = []
        if self.is_privileged and not self.factors:
            findings.append("Privileged access without 2FA")
        if self.last_sign_in is not None and now - self.last_sign_in > INACTIVITY_THRESHOLD:
            findings.append(f"No sign-in for {(now - self.last_sign_in).days} days")
        if not self.roles:
            findings.append("No role assigned")
        if any(token.approves_without_expiry for token in self.tokens):
            findings.append("Has a non-expiring token with the approve scope")
        return findings


class RoleAccess(NamedTuple):
    """What a set of roles allows. The fields are those of `AccessEntry`."""

    roles: tuple[str, ...]
    permissions: frozenset[str]
    scoped_permissions: tuple[tuple[str, str], ...]


def list_access_entries(organisation: Organisation) -> list[AccessEntry]:
    """Return the access of every active person, by name. Runs five queries regardless of the number of people."""
    people = list_holders(organisation.pk)
    tokens = _group_tokens_by_person(organisation)
    factors = group_factors_by_user(organisation)
    roles = list_roles_with_grants(organisation)

    access_by_role_set: dict[frozenset[UUID], RoleAccess] = {}  # cached, because many people share a role set
    entries = []
    for person in people:
        role_ids = frozenset(person.role_ids)
        if role_ids not in access_by_role_set:
            assigned_roles = [role for role in roles if role.pk in role_ids]
            access_by_role_set[role_ids] = summarise_roles(assigned_roles)
        access = access_by_role_set[role_ids]
        entry = AccessEntry(
            person=person,
            roles=access.roles,
            permissions=access.permissions,
            scoped_permissions=access.scoped_permissions,
            factors=factors.get(person.user_id, ()),
            tokens=tokens.get(person.pk, ()),
        )
        entries.append(entry)
    return entries


def list_roles_with_grants(organisation: Organisation) -> list[Role]:
    """Return the roles by name, with their grants in `prefetched_grants`."""
    grants = Grant.objects.select_related("service", "environment__service")
    roles = Role.objects.filter(organisation=organisation).order_by("name")
    return list(roles.prefetch_related(Prefetch("grants", grants, to_attr="prefetched_grants")))


def group_sso_roles_by_person(person_ids: Collection[UUID]) -> Mapping[UUID, Sequence[str]]:
    """Return the names of the roles that each person holds only while an identity provider assigns them."""
    assignments = RoleAssignment.objects.filter(person__in=person_ids).exclude(source="").order_by("role__name")
    names_by_person = defaultdict(list)
    for person_id, name in assignments.values_list("person", "role__name"):
        names_by_person[person_id].append(name)
    return names_by_person


def format_access(access: RoleAccess | AccessEntry, sso_roles: Sequence[str]) -> dict[str, str]:
    """Return the CSV cells that describe a person's access. The user import reads them."""
    return {
        "roles": "; ".join(access.roles),
        "rights": "; ".join(sorted(access.permissions)),
        "rights_in_places": "; ".join(f"{permission} in {scope}" for scope, permission in access.scoped_permissions),
        "sso_roles": "; ".join(sso_roles),
    }


def list_service_tokens(organisation: Organisation) -> list[Token]:
    """Return the active service tokens, oldest first."""
    return list(_get_active_tokens(organisation).filter(person=None))


def get_search_text(entry: AccessEntry) -> str:
    return " ".join((entry.person.name, entry.person.email, *entry.roles, *entry.remarks))


def iter_csv_rows(entries: Sequence[AccessEntry]) -> Iterator[dict[str, str]]:
    """Yield one row per person. `rights` has organisation-wide permissions and `rights_in_places` scoped ones."""
    sso_roles = group_sso_roles_by_person([entry.pk for entry in entries])
    for entry in entries:
        yield {
            "name": entry.person.name,
            "email": entry.person.email,
            **format_access(entry, sso_roles.get(entry.pk, ())),
            "second_factors": "; ".join(entry.factors),
            "remarks": "; ".join(entry.remarks),
            "last_sign_in": format_timestamp(entry.last_sign_in) or "",
            "tokens": str(len(entry.tokens)),
            "oldest_token": format_timestamp(entry.tokens[0].created_at) if entry.tokens else "",
        }


def compute_digest(entries: Sequence[AccessEntry]) -> str:
    """Return a hash of the access list. Sign-ins and token use do not change it."""
    snapshot = [
        [
            str(entry.person.pk),
            entry.roles,
            sorted(entry.permissions),
            entry.scoped_permissions,
            entry.factors,
            [str(token.pk) for token in entry.tokens],
        ]
        for entry in sorted(entries, key=lambda entry: str(entry.person.pk))
    ]
    return hashlib.sha256(json.dumps(snapshot).encode()).hexdigest()


def summarise_roles(roles: Sequence[Any]) -> RoleAccess:
    """Combine roles that `list_roles_with_grants` returned."""
    permissions: set[str] = set()
    scoped_permissions: set[tuple[str, str]] = set()
    for role in roles:
        permissions.update(role.permission_codes)
        for grant in role.prefetched_grants:
            scoped_permissions.update((_format_scope(grant), permission) for permission in grant.permission_codes)
    role_names = tuple(role.name for role in roles)
    return RoleAccess(role_names, frozenset(permissions), tuple(sorted(scoped_permissions)))


def _get_active_tokens(organisation: Organisation) -> QuerySet[Token]:
    unrevoked = Token.objects.filter(organisation=organisation, revoked_at=None)
    return unrevoked.exclude(expires_at__lte=timezone.now()).order_by("created_at")


def _group_tokens_by_person(organisation: Organisation) -> Mapping[UUID | None, Sequence[Token]]:
    tokens_by_person: dict[UUID | None, list[Token]] = defaultdict(list)
    for token in _get_active_tokens(organisation):
        tokens_by_person[token.person_id].append(token)
    return tokens_by_person


def group_factors_by_user(organisation: Organisation) -> Mapping[UUID | None, tuple[str, ...]]:
    factors_by_user: dict[UUID | None, set[str]] = defaultdict(set)
    users = Person.objects.filter(organisation=organisation).values("user")
    authenticators = Authenticator.objects.filter(user__in=users, type__in=FACTOR_LABELS)
    for user_id, factor_type in authenticators.values_list("user", "type"):
        factors_by_user[user_id].add(FACTOR_LABELS[factor_type])
    return {user_id: tuple(sorted(labels)) for user_id, labels in factors_by_user.items()}


def _format_scope(grant: Grant) -> str:
    if grant.environment is not None:
        return f"{grant.environment.service.slug} {grant.environment.name}"
    return grant.service.slug if grant.service else ""
