"""Fixtures for drill tests: a playbook drilled monthly and a staging environment."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.services import lifecycle
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import SYSTEM
from tests.incidents.factories import create_live_deployment
from tests.incidents.stage import api_client_for, browser_for, environment, ian, mallory, stella

__all__ = ["api_client_for", "browser_for", "environment", "ian", "mallory", "stella"]
PLAYBOOK_YAML = """
version: 1
slug: by-hand
name: Back by hand
drill_every_days: 31
only_practice: true
approvals: {all_of: []}
steps: [{name: Put it back, human: By hand., usual_seconds: 60}]
"""


@pytest.fixture
def playbook(environment):
    """Return a published drill-only playbook whose monthly drill is overdue."""
    draft = playbooks.create_draft(environment.organisation, by=SYSTEM, content=PLAYBOOK_YAML)
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    drilled_playbook = Playbook.objects.select_related("published").get(slug="by-hand")
    drilled_playbook.last_drilled_at = timezone.now() - timedelta(days=80)
    drilled_playbook.save()
    return drilled_playbook


@pytest.fixture
def staging(environment):
    """A staging environment with a known good v1 and a newer, live v2."""
    staging_environment = lifecycle.create_environment(environment.service, by=SYSTEM, name="staging", kind="staging")
    create_live_deployment(staging_environment, "v1", 600, good=True)
    create_live_deployment(staging_environment, "v2", 60)
    staging_environment.refresh_from_db()
    return staging_environment
