"""The stage of drills: a playbook that is practised every month, and somewhere to do it."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments import lifecycle
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import SYSTEM
from tests.incidents.factories import released
from tests.incidents.stage import environment, ian, mallory, page, program, stella

__all__ = ["environment", "ian", "mallory", "page", "program", "stella"]
TEXT = """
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
    draft = playbooks.draft(environment.organisation, by=SYSTEM, content=TEXT)
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    found = Playbook.objects.select_related("published").get(slug="by-hand")
    found.last_drilled_at = timezone.now() - timedelta(days=80)
    found.save()
    return found


@pytest.fixture
def staging(environment):
    made = lifecycle.create_environment(environment.service, by=SYSTEM, name="staging", kind="staging")
    released(made, "v1", 600, good=True)
    released(made, "v2", 60)
    made.refresh_from_db()
    return made
