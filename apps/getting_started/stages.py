"""How far an organisation is on its way to a possible rollback. Read from what is there, so nothing has to be kept."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from itertools import chain
from typing import Any

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.urls import reverse

from apps.accounts.models import Membership, Organisation, Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.models import Rule
from apps.approvals.rules.deciders import deciders, deciding_roles, takes_part
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.incidents.page.home import Missing
from apps.playbooks.library import Published, offered, published_for

SHOWN = 10  # productions; a large company has hundreds, and a page of its own for them
LACKING = ("error", "warning")  # the levels of a connection's findings that somebody has to see to


class Progress:
    """What somebody's organisation has: production in their sight, a rollback target, who can approve, a playbook.

    Each is read once.
    """

    def __init__(self, person: Person) -> None:
        self._person, self._team = person, person.organisation_id

    @cached_property
    def everywhere(self) -> QuerySet[Environment]:
        """Every production that has a host, by its service."""
        rows = Environment.objects.visible_to(self._person).exclude(elsewhere()).filter(connections__role="hosting")
        return rows.order_by("service__name", "name", "pk")

    @cached_property
    def production(self) -> list[Environment]:
        """The first of them, and before all others those whose host's connection lacks something."""
        lacks = Q()
        for level in LACKING:
            lacks |= Q(connection__findings__contains=[{"level": level}])
        hosts = EnvironmentConnection.objects.filter(lacks, environment=OuterRef("pk"), role="hosting")
        first = self.everywhere.order_by(Exists(hosts).desc(), *self.everywhere.query.order_by)
        return list(first.prefetch_related("service", "live")[:SHOWN])

    @cached_property
    def has_target(self) -> bool:
        """Whether one could go back to anything there."""
        good = Deployment.objects.filter(environment__in=self.everywhere, good=True, taken_back_by="")
        return good.filter(~Q(pk=F("environment__live_id")) | Q(environment__live=None)).exists()

    @cached_property
    def approvers(self) -> list[Person]:
        """Who can approve."""
        return list(deciders(self._team))

    @cached_property
    def invited(self) -> list[Person]:
        """Who could approve once they have accepted."""
        rows = Person.objects.filter(organisation_id=self._team, membership=Membership.INVITED)
        return list(rows.filter(roles__slug__in=deciding_roles(self._team)).distinct().order_by("name"))

    @cached_property
    def works_alone(self) -> bool:
        """Whether the organisation has said that it works without a second person."""
        return _works_alone(self._team).exists()

    @cached_property
    def has_approver(self) -> bool:
        """Whether a rollback that one person asks for can be approved by another, or needs nobody."""
        return _has_approver(self._team)

    @cached_property
    def has_playbook(self) -> bool:
        """Whether a published playbook fits."""
        return self.first_with_playbook is not None

    @cached_property
    def first_with_playbook(self) -> tuple[Environment, Published] | None:
        """A production with the first published playbook that fits it. Most often it is the first of them."""
        places = chain(self.everywhere[:1], self.everywhere[1:])
        return next(((place, playbook) for place in places for playbook in published_for(place)), None)

    @cached_property
    def stage(self) -> str:
        """Return what comes next: production, releases, people, playbook, or ready."""
        if not self.production:
            return "production"
        if not self.has_target:
            return "releases"
        if not self.has_approver:
            return "people"
        return "ready" if self.has_playbook else "playbook"


NOBODY, NO_PLAYBOOK = "Nobody can approve", "No playbook fits"  # in place of “Available” beside a target
TEXTS = {
    "production": ("No production is connected yet.", "Connect the host that serves it"),
    "releases": ("No earlier release is known to be good.", "Say which releases worked"),
    "people": ("Nobody could approve a rollback.", "Invite who may approve"),
    "playbook": ("No published playbook fits production.", "See what is missing"),
}


def what_is_missing(person: Person) -> Missing | None:
    """Return what the overview says while nothing can be rolled back, with the way there for whoever may go it."""
    if _looks_ready(person.organisation_id):
        return None
    there = Progress(person)
    if there.stage == "ready":
        return None
    fact, deed = TEXTS[there.stage]
    if there.stage == "people" and there.invited:
        fact = f"Nobody could approve a rollback until {there.invited[0].name} accepts the invitation."
    if not may(person, ADMINISTER):
        return Missing(fact, "Nothing can be rolled back until then. An administrator of the portal can change that.")
    return Missing(fact, "Nothing can be rolled back until then.", reverse("getting_started:start"), deed)


def obstacle(organisation_id: Any, environments: Sequence[Environment]) -> str:
    """Return in a few words why nobody can go back to a target that is there; an empty text costs one query."""
    rows = Organisation.objects.annotate(ready=_everything(organisation_id), approvable=_approvable(organisation_id))
    there = rows.values("ready", "approvable").get(pk=organisation_id)
    if there["ready"]:
        return ""
    if not there["approvable"]:
        return NOBODY
    return "" if any(published_for(environment) for environment in environments) else NO_PLAYBOOK


def _works_alone(organisation_id: Any) -> QuerySet[Rule]:
    return Rule.objects.filter(organisation_id=organisation_id, active=True, demand__alone=True)


def _approvable(organisation_id: Any) -> Q:
    """Return the condition that a rollback which one person asks for can be approved by another, or needs nobody."""
    a_second = takes_part(organisation_id)[1:2]
    return Q(Exists(_works_alone(organisation_id))) | Q(Exists(deciders(organisation_id)) & Exists(a_second))


def _has_approver(organisation_id: Any) -> bool:
    return Organisation.objects.filter(pk=organisation_id).filter(_approvable(organisation_id)).exists()


def _everything(organisation_id: Any) -> Q:
    """Return the condition that nothing needs a closer look: each thing is there, of whatever service."""
    production = Environment.objects.filter(organisation_id=organisation_id, connections__role="hosting")
    good = Deployment.objects.filter(organisation_id=organisation_id, good=True, taken_back_by="")
    playbooks = offered(organisation_id)
    rest = Q(Exists(production.exclude(elsewhere())) & Exists(good) & Exists(playbooks))
    return rest & _approvable(organisation_id)


def _looks_ready(organisation_id: Any) -> bool:
    """Say whether nothing needs a closer look. One query."""
    return Organisation.objects.filter(pk=organisation_id).filter(_everything(organisation_id)).exists()
