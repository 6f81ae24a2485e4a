"""Factories for incidents and their environments, built through the lifecycle functions."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import factory
from django.db.models import F
from django.utils import timezone
from factory.django import DjangoModelFactory

from apps.accounts import grants, permission_codes
from apps.accounts.models import Grant, Organisation
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle as deployments
from apps.health.conditions import ROUND_KINDS
from apps.health.models import ProbeRound
from apps.health.samples.error_rate import MAX_WINDOW
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory, RoleFactory
from tests.approvals.baseline import approve_configuration
from tests.health.support.rounds import save_round


def create_production_environment(
    organisation: Organisation | None = None, slug: str = "portal", **fields: Any
) -> Environment:
    """Create a service and return its production environment."""
    organisation = organisation or OrganisationFactory()
    service = deployments.create_service(organisation, by=SYSTEM, slug=slug, name=slug, audience="agencies")
    return deployments.create_environment(service, by=SYSTEM, name="production", **fields)


def create_live_deployment(environment: Environment, version: str, minutes_ago: float, **fields: Any) -> Deployment:
    """Register a deployment that went live `minutes_ago` minutes ago."""
    deployed_at = timezone.now() - timedelta(minutes=minutes_ago)
    reference = fields.pop("reference", f"dpl_{version}")
    return register_deployment(
        environment, by=SYSTEM, reference=reference, version=version, deployed_at=deployed_at, **fields
    )


class IncidentFactory(DjangoModelFactory):
    """An incident in an environment: IncidentFactory(environment=…, by=…, title=…)."""

    class Meta:
        model = Incident

    by = SYSTEM
    title = "Share links fail for agencies"
    severity = "P1"
    environment = factory.LazyFunction(create_production_environment)

    @classmethod
    def _create(cls, model: type[Incident], *args: Any, **kwargs: Any) -> Incident:
        environment = kwargs["environment"]
        return lifecycle.declare(environment.organisation, service=environment.service, **kwargs)


def record_probe_round(environment: Environment, failures: int, requests: int = 20) -> None:
    """Record an external probe round at the current time, and move earlier ones out of the rolling window."""
    ProbeRound.objects.filter(environment=environment).update(at=F("at") - MAX_WINDOW)
    times = {name: F(name) - MAX_WINDOW for name in ("since", "last_seen_at", "until")}
    environment.conditions.filter(kind__in=ROUND_KINDS).update(**times)
    save_round(environment, at=timezone.now(), requests=requests, failures=failures)


def create_responder_for(service):
    """Create a user whose permissions cover only this service."""
    role = RoleFactory(organisation=service.organisation, slug=service.slug, name=service.slug, permission_codes=[])
    role.group = grants.create_group(role)
    role.save()
    codes = sorted(permission_codes.SCOPED_PERMISSIONS)
    Grant.objects.create(organisation=service.organisation, role=role, permission_codes=codes, service=service)
    approve_configuration()
    grants.sync_permissions([role])
    return PersonFactory(organisation=service.organisation, roles=[role.slug])
