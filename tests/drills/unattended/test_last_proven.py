"""The "last proven" check says what has succeeded, and whose write access that proves."""

from __future__ import annotations

import pytest
from django.utils import timezone

from apps.deployments.models import Environment
from apps.deployments.services import lifecycle as deployments
from apps.drills import lifecycle
from apps.incidents import lifecycle as incidents
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.providers.connections import lifecycle as connections
from apps.readiness.checks import drill
from apps.readiness.context import CheckContext
from apps.timeline.audit_log import SYSTEM
from tests.drills.unattended.conftest import PLAYBOOK
from tests.readiness.support.fixes import assert_fixes_open

pytestmark = pytest.mark.core


def check(environment):
    definition = get_definition(Playbook.objects.get(slug="release-rollback").published)
    (result,) = drill.run(CheckContext(Environment.objects.get(pk=environment.pk), None, definition, timezone.now()))
    return result


def roll_back(scenario):
    location = {"service": scenario.environment.service, "environment": scenario.environment}
    scenario.incident = incidents.declare(scenario.organisation, by=SYSTEM, title="Outage", severity="P3", **location)
    assert scenario.run(scenario.approve(scenario.propose(f"{PLAYBOOK}summary: Fixed"))).state == "succeeded"


def test_playbook_that_never_ran_is_ready_with_unproven_write_access(scenario):
    scenario.publish(PLAYBOOK)
    result = check(scenario.environment)
    assert result.state == "ready"
    assert result.message.endswith("Write access is unproven for Cache, Feature flags and Hosting.")


def test_drill_proves_only_the_connections_that_it_used(scenario):
    scenario.schedule()
    scenario.run_drill()
    today = f"{timezone.now():%-d %b %Y}"
    assert check(scenario.environment).message == f"A drill with this playbook last succeeded here on {today}."
    assert check(scenario.production).message == (
        f"A drill with this playbook last succeeded in another environment on {today}. "
        "Write access is unproven for Hosting."
    )
    cache = scenario.get_connection("cache")
    deployments.change_environment(scenario.production, by=SYSTEM, connections={"cache": cache})
    result = check(scenario.production)
    assert "unproven for Cache" not in result.message
    assert result.message.endswith("unproven for Hosting.")
    assert scenario.environment.name not in result.message

    connections.replace_credentials(cache, by=SYSTEM, credentials={"rest_token": "another-token"})
    scenario.publish(f"{PLAYBOOK}summary: Changed")
    result = check(scenario.environment)
    assert "(earlier revision 1)" in result.message
    assert result.message.endswith("unproven for Cache.")


def test_failed_drill_is_at_risk_until_a_run_succeeds(scenario):
    scenario.schedule()
    scenario.outside.inject_fault("status", slug="vercel", status=403)
    failed_drill = scenario.run_drill()
    local, remote = check(scenario.environment), check(scenario.production)
    assert (local.state, remote.state, local.cause) == ("at_risk", "at_risk", remote.cause)
    assert local.fix.url == failed_drill.get_absolute_url()
    assert str(failed_drill.pk) not in remote.fix.url
    assert_fixes_open(scenario.organisation, [local, remote])
    assert scenario.environment.name not in remote.message
    roll_back(scenario)
    assert check(scenario.production).state == "ready"
    assert check(scenario.environment).message.startswith("A run with this playbook last succeeded here")


def test_tabletop_drill_proves_nothing(scenario):
    playbook = scenario.publish(PLAYBOOK).playbook
    tabletop = lifecycle.start(playbook, by=scenario.rae, environment=scenario.environment)
    lifecycle.close(tabletop, by=scenario.rae, outcome="worked", lessons="Read the steps together.")
    assert check(scenario.environment).message.startswith("No rollback or drill has succeeded")
