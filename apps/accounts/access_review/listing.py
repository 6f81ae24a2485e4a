"""Who has which access now: everybody's roles, rights, last sign-in, second factors and tokens."""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any
from uuid import UUID

from allauth.mfa.models import Authenticator
from django.db.models import Prefetch, QuerySet
from django.utils import timezone

from apps.accounts.mfa_policy import DECIDING
from apps.accounts.models import Grant, Organisation, Person, Role, Token
from apps.accounts.permission_codes import DEEDS
from apps.accounts.roles.holders import Holder, holders_in
from apps.timeline.entries import moment

LONG_AWAY = timedelta(days=90)
COLUMNS = (
    *("name", "email", "roles", "rights", "rights_in_places"),
    *("last_sign_in", "second_factors", "tokens", "oldest_token", "remarks"),
)
FACTORS = {Authenticator.Type.TOTP: "authenticator app", Authenticator.Type.WEBAUTHN: "passkey"}


@dataclass(frozen=True)
class Access:
    """What one person can reach, and by what. `rights` count in the whole organisation, `places` only there."""

    person: Holder
    roles: tuple[str, ...]
    rights: frozenset[str]
    places: tuple[tuple[str, str], ...]  # (place, right)
    factors: tuple[str, ...]
    tokens: Sequence[Token]

    @property
    def pk(self) -> UUID:
        """What a list of programs goes on from."""
        return self.person.pk

    @property
    def last_sign_in(self) -> datetime | None:
        """When they last signed in, if ever."""
        return self.person.last_sign_in

    @property
    def decides(self) -> bool:
        """Whether they administer or approve anywhere."""
        return bool(DECIDING & (self.rights | {right for _, right in self.places}))

    @cached_property
    def deeds(self) -> list[str]:
        """What they may in the whole organisation, in words."""
        return [DEEDS[right] for right in DEEDS if right in self.rights]

    @cached_property
    def remarks(self) -> list[str]:
        """What whoever reviews should look at."""
        now = timezone.now()
        said = []
        if self.decides and not self.factors:
            said.append("Decides without a second factor")
        if self.last_sign_in is not None and now - self.last_sign_in > LONG_AWAY:
            said.append(f"Away for {(now - self.last_sign_in).days} days")
        if not self.roles:
            said.append("Has no role")
        if any(token.approves_for_ever for token in self.tokens):
            said.append("Has a token that may approve for ever")
        return said


def everybody(organisation: Organisation) -> list[Access]:
    """Return the access of every active person, by name. Five queries, however many people there are."""
    people, tokens, factors = holders_in(organisation.pk), _tokens_in(organisation), _factors_in(organisation)
    grants = Grant.objects.select_related("service", "environment__service")
    rows = Role.objects.filter(organisation=organisation).prefetch_related(Prefetch("grants", grants, "given_in"))
    roles = list(rows.order_by("name"))
    held = {frozenset(person.role_ids) for person in people}  # many hold the same
    given = {keys: _given_by([role for role in roles if role.pk in keys]) for keys in held}
    return [
        Access(one, *given[frozenset(one.role_ids)], factors.get(one.user_id, ()), tokens.get(one.pk, ()))
        for one in people
    ]


def tokens_of_services(organisation: Organisation) -> list[Token]:
    """Return the tokens that act for nobody, the oldest first."""
    return list(_living_tokens(organisation).filter(person=None))


def as_json(access: Access) -> dict[str, Any]:
    """Return one person's access for programs, and as it is kept with a confirmation."""
    return {
        "id": str(access.person.pk),
        "name": access.person.name,
        "email": access.person.email,
        "roles": list(access.roles),
        "rights": sorted(access.rights),
        "rights_in_places": [{"place": place, "right": right} for place, right in access.places],
        "last_sign_in": moment(access.last_sign_in),
        "second_factors": list(access.factors),
        "tokens": [_token_as_json(token) for token in access.tokens],
        "remarks": access.remarks,
    }


def words_of(access: Access) -> str:
    """Return the words by which somebody is found in the list."""
    return " ".join((access.person.name, access.person.email, *access.roles, *access.remarks))


def lines(found: Sequence[Access]) -> Iterator[dict[str, str]]:
    """Yield the rows of the file."""
    for one in found:
        said = as_json(one)
        yield {
            **{name: said[name] for name in ("name", "email")},
            **{name: "; ".join(said[name]) for name in ("roles", "rights", "second_factors", "remarks")},
            "rights_in_places": "; ".join(f"{right} in {place}" for place, right in one.places),
            "last_sign_in": said["last_sign_in"] or "",
            "tokens": str(len(one.tokens)),
            "oldest_token": moment(one.tokens[0].created_at) or "" if one.tokens else "",
        }


def seal_of(found: Sequence[Access]) -> str:
    """Return a hash of who has which access. It stays the same while people only sign in and use their tokens."""
    said = [
        [str(one.person.pk), one.roles, sorted(one.rights), one.places, one.factors, [str(t.pk) for t in one.tokens]]
        for one in sorted(found, key=lambda one: str(one.person.pk))
    ]
    return hashlib.sha256(json.dumps(said).encode()).hexdigest()


def _given_by(roles: Sequence[Any]) -> tuple[tuple[str, ...], frozenset[str], tuple[tuple[str, str], ...]]:
    """Return the names of roles, what they may everywhere, and what in places."""
    places = {(_place(grant), right) for role in roles for grant in role.given_in for right in grant.rights}
    rights = frozenset(right for role in roles for right in role.rights)
    return tuple(role.name for role in roles), rights, tuple(sorted(places))


def _living_tokens(organisation: Organisation) -> QuerySet[Token]:
    rows = Token.objects.filter(organisation=organisation, revoked_at=None)
    return rows.exclude(expires_at__lte=timezone.now()).order_by("created_at")


def _tokens_in(organisation: Organisation) -> Mapping[Any, Sequence[Token]]:
    found: dict[Any, list[Token]] = defaultdict(list)
    for token in _living_tokens(organisation):
        found[token.person_id].append(token)
    return found


def _factors_in(organisation: Organisation) -> Mapping[Any, tuple[str, ...]]:
    found: dict[Any, set[str]] = defaultdict(set)
    users = Person.objects.filter(organisation=organisation).values("user")
    rows = Authenticator.objects.filter(user__in=users, type__in=FACTORS)
    for user, kind in rows.values_list("user", "type"):
        found[user].add(FACTORS[kind])
    return {user: tuple(sorted(names)) for user, names in found.items()}


def _place(grant: Grant) -> str:
    if grant.environment is not None:
        return f"{grant.environment.service.slug} {grant.environment.name}"
    return grant.service.slug if grant.service else ""


def _token_as_json(token: Token) -> dict[str, Any]:
    return {
        "id": str(token.pk),
        "name": token.name,
        "scopes": token.scopes,
        "created_at": moment(token.created_at),
        "last_used_at": moment(token.last_used_at),
        "expires_at": moment(token.expires_at),
    }
