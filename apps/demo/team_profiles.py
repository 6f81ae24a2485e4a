"""Applies each demo team's profile through the same functions that its administrators would use."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from django.utils import timezone

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Organisation, Person, Role
from apps.demo.profile_data import ROLE_BY_ROTATION, TEAM_PROFILES, TeamProfile
from apps.deployments.models import Environment
from apps.deployments.scheduling import reservations, windows
from apps.deployments.services import description, lifecycle
from apps.incidents.lifecycle import terms
from apps.people.on_call import rotations, working_days
from apps.timeline.audit_log import SYSTEM


def apply_profile(organisation: Organisation, environment: Environment, people: Mapping[str, Person]) -> None:
    """Configure a demo organisation with its sample settings. `people` has one person per role slug."""
    profile = TEAM_PROFILES[organisation.slug]
    dependencies = [description.parse_dependency(line, services={}) for line in profile.dependencies]
    description.change_service(environment.service, by=SYSTEM, components=profile.components, dependencies=dependencies)
    for severity, (name, meaning, respond_minutes) in profile.severities.items():
        terms.define_severity(
            organisation, by=SYSTEM, severity=severity, name=name, meaning=meaning, respond_minutes=respond_minutes
        )
    if profile.clients:
        terms.set_clients(organisation, by=SYSTEM, names=profile.clients)
    working_days.set_calendar(organisation, by=SYSTEM, region=profile.region, closed=[], extra_working_days=[])
    _create_rotations(organisation, profile, people)
    _create_release_window(environment)
    starts_with_staging_reserved = bool(profile.staging_reason)
    if starts_with_staging_reserved:
        staging = environment.service.environments.filter(name="staging").first()
        if staging is None:
            staging = lifecycle.create_environment(environment.service, by=SYSTEM, name="staging", kind="staging")
        until = timezone.now() + timedelta(hours=3)
        reservations.reserve(staging, by=people["technical-lead"], reason=profile.staging_reason, until=until)


def backfill_profile(organisation: Organisation) -> None:
    """Add the sample settings (on-call, severities and so on) to a demo team that was created without them."""
    production = Environment.objects.select_related("service", "live").get(organisation=organisation, kind="production")
    roles = Role.objects.filter(organisation=organisation, people__isnull=False).distinct().prefetch_related("people")
    first_person_by_role = {role.slug: role.people.order_by("created_at")[0] for role in roles}
    apply_profile(organisation, production, first_person_by_role)


def _create_rotations(organisation: Organisation, profile: TeamProfile, people: Mapping[str, Person]) -> None:
    """Create the demo team's on-call rotations, starting two weeks ago. `people` has one person per role slug."""
    monday = timezone.localdate() - timedelta(days=timezone.localdate().weekday())
    for duty, member_slugs in profile.rotations.items():
        # Some on-call duties come with a role, which every member of the rotation is given.
        role = Role.objects.filter(organisation=organisation, slug=ROLE_BY_ROTATION.get(duty, "")).first()
        members = [people[slug] for slug in member_slugs]
        if role:
            for person in members:
                accounts.assign_role(person, role, by=SYSTEM)
        rotations.set_rotation(
            organisation, by=SYSTEM, duty=duty, people=members, role=role, first_day=monday - timedelta(days=14)
        )


def _create_release_window(environment: Environment) -> None:
    """Create the release window in which the live release was deployed."""
    if environment.live:
        start = environment.live.deployed_at - timedelta(minutes=10)
        windows.plan_window(
            environment,
            by=SYSTEM,
            name=f"{environment.service.name} {environment.live.version}",
            starts_at=start,
            ends_at=start + timedelta(hours=2),
        )
