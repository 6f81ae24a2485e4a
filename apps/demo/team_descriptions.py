"""Writes what the demo's teams say of themselves, by the same verbs as their administrators."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Organisation, Person, Role
from apps.accounts.on_call import rotations, working_days
from apps.demo.terms import CALLED_AS, TERMS, Terms
from apps.deployments import lifecycle, reservations, service_description
from apps.deployments.models import Environment
from apps.deployments.releases import windows
from apps.incidents import terms
from apps.timeline.audit_log import SYSTEM


def say(organisation: Organisation, environment: Environment, people: Mapping[str, Person]) -> None:
    """Write down everything that `TERMS` has for a team."""
    said = TERMS[organisation.slug]
    needs = [service_description.read_line(line, {}) for line in said.needs]
    service_description.change_service(environment.service, by=SYSTEM, parts=said.parts, dependencies=needs)
    for severity, (name, meaning, minutes) in said.severities.items():
        terms.define_severity(
            organisation, by=SYSTEM, severity=severity, name=name, meaning=meaning, respond_minutes=minutes
        )
    if said.clients:
        terms.name_clients(organisation, by=SYSTEM, names=said.clients)
    working_days.set_calendar(organisation, by=SYSTEM, region=said.region, closed=[], worked=[])
    _take_turns(organisation, said, people)
    _plan_the_release(environment)
    if said.staging:
        staging = lifecycle.create_environment(environment.service, by=SYSTEM, name="staging", kind="staging")
        until = timezone.now() + timedelta(hours=3)
        reservations.take(staging, by=people["technical-lead"], reason=said.staging, until=until)


def say_late(organisation: Organisation) -> None:
    """Write it down for a team that was made by an older demo."""
    place = Environment.objects.select_related("service", "live").get(organisation=organisation, kind="production")
    roles = Role.objects.filter(organisation=organisation, people__isnull=False).distinct().prefetch_related("people")
    say(organisation, place, {role.slug: role.people.order_by("created_at")[0] for role in roles})


def _take_turns(organisation: Organisation, said: Terms, people: Mapping[str, Person]) -> None:
    monday = timezone.localdate() - timedelta(days=timezone.localdate().weekday())
    for duty, order in said.rotations.items():
        role = Role.objects.filter(organisation=organisation, slug=CALLED_AS.get(duty, "")).first()
        in_turn = [people[one] for one in order]
        if role:
            for person in in_turn:
                accounts.give_role(person, role, by=SYSTEM)
        rotations.set_rotation(
            organisation, by=SYSTEM, duty=duty, people=in_turn, role=role, first_day=monday - timedelta(days=14)
        )


def _plan_the_release(environment: Environment) -> None:
    """Keep the window in which the newest release went out."""
    if environment.live:
        start = environment.live.deployed_at - timedelta(minutes=10)
        windows.plan_window(
            environment, by=SYSTEM, name=f"{environment.service.name} {environment.live.version}",
            starts_at=start, ends_at=start + timedelta(hours=2),
        )  # fmt: skip
