"""A staging environment on the simulators, beside a production environment with its own Vercel project."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.approvals.requests import lifecycle as approvals
from apps.approvals.requests.ballot import Ballot
from apps.deployments.models import Deployment
from apps.drills.models import Drill
from apps.drills.unattended import results, schedules, starting
from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario

PLAYBOOK = """
version: 1
slug: release-rollback
name: Release rollback
owner: Reliability Partner
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Page the team, use: paging.trigger, with: {summary: Rolling back}, on_failure: continue}
  - {name: Turn off the flags, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Move sessions, use: hosting.drain_release, with: {deployment: "{previous.reference}"}, on_failure: continue}
  - {name: Clear the cache, use: cache.delete_prefix, with: {prefix: "share:"}}
  - {name: Check the URL, check: {path: /api/health, status: 200, within_seconds: 10}}
verification:
  - {title: Afterwards, from_minutes: 0, until_minutes: 15, checks: [{name: Responds, check: {path: /}}]}
"""
# For tests that run a drill but do not look at the flags or the cache.
HOSTING_PLAYBOOK = re.sub(r".*use: (flags|cache)\..*\n", "", PLAYBOOK)
PROVIDERS = {"hosting": "vercel", "flags": "launchdarkly", "cache": "upstash", "chat": "slack", "paging": "pagerduty"}


class DrillScenario(Scenario):
    """`environment` is staging, where `bad` is live and `good` is the default target. Rae owns the schedules."""

    @property
    def production(self):
        return self.environment.service.environments.get(name="production")

    def get_connection(self, role):
        return self.environment.connections.get(role=role).connection

    def request_schedule(self, text=PLAYBOOK, *, environment=None, every_days=7, delay=timedelta()):
        terms = schedules.ScheduleTerms(timezone.now() + delay, every_days)
        return schedules.create(self.publish(text).playbook, environment or self.environment, terms, by=self.rae)

    def grant(self, schedule):
        approval_request = schedule.pre_approval.approval_request
        for person in (self.ava, self.cleo):
            approvals.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)
        return schedules.get_schedules().get(pk=schedule.pk)

    def schedule(self, text=PLAYBOOK, **options):
        return self.grant(self.request_schedule(text, **options))

    def start_drill(self):
        assert starting.start_due_drills() == 1
        return Drill.objects.exclude(schedule=None).latest("scheduled_at")

    def finish_drill(self, drill):
        """Act as the engine and the periodic task until the drill has a result."""
        for _ in range(4):
            if drill.state != "under_way":
                return drill
            self.run(Rollback.objects.get(incident=drill.incident_id))
            results.follow_running_drills()
            drill.refresh_from_db()
        raise AssertionError("The drill has no result.")

    def run_drill(self):
        return self.finish_drill(self.start_drill())

    def list_changes(self, provider):
        return [entry["path"] for entry in self.outside.journal(provider) if entry["effects"]]

    def list_emails(self, person=None):
        """Return the texts of the drill notifications for a user, by default the owner."""
        emails = Notification.objects.filter(person=person or self.rae, deduplication_key__startswith="drill-")
        return list(emails.values_list("text", flat=True))


@pytest.fixture
def scenario(transactional_db, provider_simulators, fast_engine, settings):
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"  # notifications are only queued
    provider_simulators.update_settings("vercel", propagation_seconds=0.5, edge_delay_seconds=0.2)
    return DrillScenario(provider_simulators, *create_rows(provider_simulators), incident=None)


@shared_rows(max_age_seconds=300)
def create_rows(simulators):
    organisation = OrganisationFactory(slug="motion-mavericks")
    roles = {"Rae": "incident-commander", "Ava": "founder", "Cleo": "client-success-lead", "Mallory": "stakeholder"}
    people = [PersonFactory(organisation=organisation, name=name, roles=[role]) for name, role in roles.items()]
    service = ServiceFactory(organisation=organisation, slug="portal")
    production_hosting = ConnectionFactory(
        organisation=organisation, base_url=simulators.get_url("vercel"), settings={"project_id": "prj_production"}
    )
    EnvironmentFactory(service=service, connections={"hosting": production_hosting})
    staging = EnvironmentFactory(
        service=service,
        name="rehearsal",
        kind="staging",
        public_url=f"{simulators.get_url('site')}/motion-mavericks",
        version_endpoint={"path": "/api/health", "header": "x-deployment-id"},
        connections={
            role: ConnectionFactory(organisation=organisation, simulators=simulators, provider=provider)
            for role, provider in PROVIDERS.items()
        },
    )
    references = {row["version"]: row["id"] for row in simulators.account("vercel")["objects"]["deployments"]}
    target = DeploymentFactory(
        environment=staging, reference=references["v2.30.4"], version="v2.30.4", hours_ago=96, good=True
    )
    live = DeploymentFactory(
        environment=staging, reference=references["v2.31.0"], version="v2.31.0", flags=["new-share-links"]
    )
    Deployment.objects.update(verification_state="inconclusive")
    staging.refresh_from_db()
    return (organisation, *people, staging, target, live)
