"""Changes roles: makes and renames them, gives them rights in certain places, and names substitutes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from django.apps import apps
from django.core.exceptions import ValidationError
from django.db import IntegrityError, transaction
from django.utils.text import slugify

from apps.accounts import grants
from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.events import ROLE_CHANGED, ROLE_CREATED, ROLE_GRANTED, ROLE_SUBSTITUTED
from apps.accounts.grants import refuse_raising_oneself
from apps.accounts.models import Grant, GroupMapping, Organisation, Person, Role, RoleHolding, Substitute
from apps.accounts.permission_codes import ADMINISTER, DEEDS, EVERY, SCOPED
from apps.accounts.permissions import may
from apps.accounts.scopes import ENVIRONMENT, SERVICE, kind_of
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

MOST_SUBSTITUTES = 10


@transaction.atomic
def create_role(
    organisation: Organisation, *, name: str, by: Any, slug: str = "", duties: str = "", rights: Iterable[str] = ()
) -> Role:
    """Return a new role that nobody holds yet. Raises Unacceptable for a slug that is taken or an unknown right."""
    may(by, ADMINISTER, organisation).or_refuse()
    _lock(organisation.pk)
    role = Role(organisation=organisation, name=name.strip(), slug=(slug or slugify(name)).lower(), duties=duties)
    role.rights = _known(rights, EVERY)
    _check(role)
    role.group = grants.make_group(role)
    try:
        with transaction.atomic():
            role.save()
    except IntegrityError as taken:
        raise Unacceptable(f"slug: there is already a role {role.slug}.", field="slug") from taken
    grants.keep_in_step([role])
    record(ROLE_CREATED, role, by=by, name=role.name, deeds=_deeds(role.rights))
    return role


@transaction.atomic
def change_role(role: Role, *, name: str, duties: str, rights: Iterable[str], by: Any) -> Role:
    """Rename a role, say its duties, and set its rights in the whole organisation.

    They count from the next request of whoever holds it. Raises Refused when nobody would be left to administer.
    Where somebody else has to agree to what it gains, nothing is changed yet (`controls.waiting_about` tells).
    """
    may(by, ADMINISTER, role).or_refuse()
    role = _locked(role)
    gained = _gained(role, set(_known(rights, EVERY)) - set(role.rights))
    said = {"role": str(role.pk), "name": name, "duties": duties, "rights": sorted(rights)}
    wider = Loosening("role.change", role, f"Let {role.name} also {_deeds(gained)}", said, gained)
    if gained:
        refuse_raising_oneself(by, role, gained)
    return role if agreement_needed(wider, by=by) else _change(role, name, duties, rights, by)


def change_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Change the role as somebody else has agreed."""
    role = _locked(_role(by, said))
    may(by, ADMINISTER, role).or_refuse()
    _change(role, said["name"], said["duties"], said["rights"], by)


def _change(role: Role, name: str, duties: str, rights: Iterable[str], by: Any) -> Role:
    before, role.name, role.duties = role.name, name.strip(), duties.strip()
    had, role.rights = set(role.rights), _known(rights, EVERY)
    _check(role)
    gained, lost = set(role.rights) - had, had - set(role.rights)
    if ADMINISTER in lost:
        _refuse_without_administrator(role)
    role.save(update_fields=["name", "duties", "rights"])
    grants.keep_in_step([role])
    record(
        ROLE_CHANGED, role, by=by, name=role.name, before=before, gained=sorted(gained), lost=sorted(lost),
        deeds=_deeds(role.rights),
    )  # fmt: skip
    return role


@transaction.atomic
def grant_in(role: Role, thing: Any, *, rights: Iterable[str], by: Any) -> Grant | None:
    """Set which rights a role has in one service or one environment (`thing`), beside those it has everywhere.

    No rights take the grant away, and None is returned. Where somebody else has to agree to what it gains, the grant is
    returned as it is (`controls.waiting_about` tells).
    """
    may(by, ADMINISTER, role).or_refuse()
    may(by, ADMINISTER, thing).or_refuse()
    role = _locked(role)
    place = "service" if kind_of(thing) == SERVICE else "environment"
    grant = Grant.objects.filter(role=role, **{place: thing}).first()
    new = set(_known(rights, SCOPED)) - set(grant.rights if grant else ())
    refuse_raising_oneself(by, role, new)
    gained = _gained(role, new - set(role.rights))
    said = {"role": str(role.pk), "place": place, "id": str(thing.pk), "rights": sorted(rights)}
    wider = Loosening("role.grant", role, f"Let {role.name} also {_deeds(gained)} in {thing}", said, gained)
    return grant if agreement_needed(wider, by=by) else _grant(role, place, thing, rights, by)


def grant_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Set the rights in one place as somebody else has agreed."""
    role = _locked(_role(by, said))
    may(by, ADMINISTER, role).or_refuse()
    there = apps.get_model(SERVICE if said["place"] == "service" else ENVIRONMENT)
    thing = there.objects.filter(pk=said["id"], organisation_id=by.organisation_id).first()
    if thing is None:
        raise Refused("The place is gone. Nothing was changed.")
    _grant(role, said["place"], thing, said["rights"], by)


def _grant(role: Role, place: str, thing: Any, rights: Iterable[str], by: Any) -> Grant | None:
    grant = Grant.objects.filter(role=role, **{place: thing}).first() or Grant(
        organisation_id=role.organisation_id, role=role, **{place: thing}
    )
    had, grant.rights = set(grant.rights), _known(rights, SCOPED)
    if grant.rights:
        grant.save()
    elif not grant._state.adding:
        grant.delete()
    grants.keep_in_step([role])
    record(ROLE_GRANTED, role, by=by, name=role.name, place=str(thing), deeds=_deeds(grant.rights), had=sorted(had))
    return grant if grant.rights else None


@transaction.atomic
def name_substitutes(role: Role, people: Sequence[Person], *, by: Any) -> Role:
    """Name who takes the role's seat when its holders let their time run out, in this order. None empties it.

    Questions that were asked before keep the substitutes they were asked with. Somebody else has to agree to new ones.
    """
    may(by, ADMINISTER, role).or_refuse()
    role = _locked(role)
    chosen = list(dict.fromkeys(people))
    if len(chosen) > MOST_SUBSTITUTES:
        raise Unacceptable(f"people: name at most {MOST_SUBSTITUTES}.", field="people")
    for person in chosen:
        if person.organisation_id != role.organisation_id or not person.active:
            raise Unacceptable("people: there is no such thing here.", code="unknown_reference", field="people")
    had = set(Substitute.objects.filter(role=role).values_list("person_id", flat=True))
    if any(person.pk == by.pk and person.pk not in had for person in chosen):
        refuse_raising_oneself(by, role, set(role.rights), named=True)
    new = [person.name for person in chosen if person.pk not in had]
    opens = frozenset(role.rights) if new else frozenset()
    said = {"role": str(role.pk), "people": [str(person.pk) for person in chosen]}
    more = Loosening("role.substitutes", role, f"Let {' and '.join(new)} stand in for {role.name}", said, opens)
    return role if agreement_needed(more, by=by) else _name(role, chosen, by)


def substitutes_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Name the substitutes to whom somebody else has agreed; whoever has left meanwhile is none."""
    role = _locked(_role(by, said))
    may(by, ADMINISTER, role).or_refuse()
    here = {str(one.pk): one for one in Person.objects.filter(organisation_id=by.organisation_id, active=True)}
    _name(role, [here[key] for key in said["people"] if key in here], by)


def _name(role: Role, chosen: Sequence[Person], by: Any) -> Role:
    Substitute.objects.filter(role=role).delete()
    Substitute.objects.bulk_create(
        Substitute(organisation_id=role.organisation_id, role=role, person=person, position=position)
        for position, person in enumerate(chosen, start=1)
    )
    record(ROLE_SUBSTITUTED, role, by=by, name=role.name, people=", ".join(one.name for one in chosen) or "nobody")
    return role


def _gained(role: Role, rights: Iterable[str]) -> frozenset[str]:
    """Return the rights that somebody really gains: nobody does by a role that no person and no group has."""
    has = (RoleHolding, GroupMapping, Substitute)
    return frozenset(rights) if any(each.objects.filter(role=role).exists() for each in has) else frozenset()


def _role(by: Any, said: Mapping[str, Any]) -> Role:
    role = Role.objects.filter(pk=said["role"], organisation_id=by.organisation_id).first()
    if role is None:
        raise Refused("The role is gone. Nothing was changed.")
    return role


def _lock(organisation_id: Any) -> None:
    """Whoever changes who administers an organisation waits for the other; lifecycle takes the same lock."""
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


def _locked(role: Role) -> Role:
    _lock(role.organisation_id)
    return Role.objects.select_for_update(of=["self"], no_key=True).select_related("group").get(pk=role.pk)


def _known(rights: Iterable[str], allowed: frozenset[str]) -> list[str]:
    wanted = set(rights)
    if unknown := sorted(wanted - allowed):
        where = "" if unknown[0] not in EVERY else " in one place only"
        raise Unacceptable(f"rights: {unknown[0]!r} cannot be given{where}.", field="rights")
    return sorted(wanted)


def _refuse_without_administrator(role: Role) -> None:
    """Refuse to take the right to administer from a role when nobody has it by another one."""
    others = RoleHolding.objects.filter(
        organisation_id=role.organisation_id, role__rights__contains=[ADMINISTER], person__active=True
    ).exclude(role=role)
    if not others.exists():
        raise Refused(f"Nobody would be left to look after people here: {role.name} keeps that right.")


def _deeds(rights: Iterable[str]) -> str:
    return "; ".join(DEEDS[right] for right in DEEDS if right in set(rights)) or "nothing"


def _check(role: Role) -> None:
    try:
        role.clean_fields(exclude={"organisation", "group", "rights"})
    except ValidationError as problem:
        field, told = next(iter(problem.message_dict.items()))
        raise Unacceptable(f"{field}: {told[0]}", field=field) from problem
