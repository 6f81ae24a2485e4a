"""Finds services, environments and releases by what people call them; the ones in use are offered first."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.db.models import Case, F, Max, Q, QuerySet, Value, When
from django.utils import timezone

from apps.accounts.permission_codes import SEE
from apps.accounts.pickers.picker import SHOWN, Choice, Rows, Several
from apps.accounts.pickers.spelling import legible
from apps.accounts.visibility import sight_of, within
from apps.deployments.models import Deployment, Environment, Service
from apps.deployments.permissions import may_freeze, releases_seen_by
from apps.deployments.versions import MARK, spellings

PRODUCTION_FIRST = Case(When(kind="production", then=Value(0)), default=Value(1))


class Environments(Rows):
    """Environments by service, production first."""

    one = "environment"
    names = (("service__name", "name"), ("service__slug", "name"))

    def likely_first(self) -> QuerySet[Environment]:
        """Return where something was released last before the others."""
        newest = F("live__deployed_at").desc(nulls_last=True)
        return self.rows.order_by(PRODUCTION_FIRST, newest, "service__name", "name")


class Services(Rows):
    """Services by name."""

    one = "service"
    key = "slug"
    names: Sequence[Sequence[Any]] = (("name",), ("slug",))

    def likely_first(self) -> QuerySet[Service]:
        """Return what was released last before the others."""
        rows = self.rows.alias(released=Max("environments__live__deployed_at"))
        return rows.order_by(F("released").desc(nulls_last=True), "name")


class WholeServices(Services):
    """Services as places: each with all of its environments."""

    key = "pk"
    names = (("name",), ("slug",), (Value("all of"), "name"))

    def text_of(self, row: Service) -> str:
        """Return what tells the service from one of its environments."""
        return f"All of {row.name}"


class Releases(Rows):
    """The deployments of one environment, newest first. A version is found with and without its “v”."""

    one = "release"

    def found(self, typed: str) -> list[Choice]:
        """Return those whose version, commit, author or words hold all that was typed. One query."""
        rows = self.rows
        for word in legible(typed).split():
            version = word[1:] if MARK.match(word) else word
            told = Q(author__icontains=word) | Q(summary__icontains=word) | Q(reference__iexact=word)
            rows = rows.filter(Q(version__icontains=version) | Q(commit__istartswith=word) | told)
        return self._read(rows[: SHOWN + 1])

    def called(self, typed: str) -> list[Choice]:
        """Return every deployment of a version, or the one with that commit or id. One query."""
        said = legible(typed)
        same = Q(commit__iexact=said) | Q(reference=said)
        for version in spellings(said):
            same |= Q(version__iexact=version)
        return self._read(self.rows.filter(same)[: SHOWN + 1]) if said else []

    def note_of(self, row: Deployment) -> str:
        """Return when it went out, and by whom: a version can go out more than once."""
        at = timezone.localtime(row.deployed_at)
        return " · ".join(filter(None, (f"{at:%-d %b %Y, %H:%M}", row.author)))


def environments(person: Any, of: str) -> Environments:
    """Return the environments that a person sees, or those where they have the right that `of` names."""
    seen = within(Environment.objects.visible_to(person), sight_of(person, of or SEE))
    return Environments(seen.select_related("service").order_by("service__name", PRODUCTION_FIRST, "name"))


def services(person: Any, of: str) -> Services:
    """Return the services that a person sees."""
    return Services(Service.objects.visible_to(person).order_by("name", "slug"))


def places(person: Any, of: str) -> Several:
    """Return services and environments, for something that holds in either."""
    return Several({"service": WholeServices(services(person, "").rows), "environment": environments(person, "")})


def places_to_freeze(person: Any, of: str) -> Several:
    """Return what can be frozen: everything, one service, or one environment."""
    every = Choice("all", "Every organisation of this installation", thing="all")
    return Several(
        places(person, "").kinds,
        first=[Choice("organisation", "Everything here", thing="organisation")],
        last=[every] if may_freeze(person, "all") else [],
    )


def releases(person: Any, of: str) -> Releases:
    """Return the deployments of the environment whose id is `of`."""
    rows = Deployment.objects.visible_to(person).order_by("-deployed_at")
    try:
        here = rows.filter(environment_id=UUID(of))
    except ValueError:
        here = rows.none()
    return Releases(within(here, releases_seen_by(person)))
