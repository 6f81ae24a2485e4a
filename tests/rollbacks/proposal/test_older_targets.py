"""Any release can be selected as a target, however many deployments followed it."""

from datetime import timedelta

import pytest
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.releases.targets import get_target_page
from apps.rollbacks.groups.views.member_form import MemberForm
from apps.rollbacks.planning.available_playbooks import list_available
from tests.accounts.factories import PASSWORD
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]

PLAYBOOK = """
version: 1
slug: switch
name: Switch
approvals: {all_of: [founder]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


@pytest.fixture
@shared_setup
def oldest(scenario):
    scenario.publish(PLAYBOOK)
    deployed_at = timezone.now() - timedelta(days=90)  # equal times must not hide a row between two pages
    environment = scenario.incident.environment
    for number in range(42):
        DeploymentFactory(environment=environment, version=f"v0.{number}.0", deployed_at=deployed_at)
    return environment.deployments.earliest("deployed_at", "pk")


def test_pages_list_every_deployment(oldest):
    environment = oldest.environment
    first_page = get_target_page(environment, None, cursor="", selected="unknown", query_host=False)
    listed = set()
    for cursor, _ in first_page.cursor_choices:
        page = get_target_page(environment, None, cursor=cursor, selected="", query_host=False)
        listed |= {target.deployment for target in page.listed}
    assert len(first_page.cursor_choices) == 3
    assert listed == set(environment.deployments.all())


@pytest.mark.core
def test_old_deployment_links_to_a_proposal_that_selects_it(scenario, oldest):
    client = Client()
    client.post("/accounts/login/", {"login": scenario.rae.email, "password": PASSWORD})
    url = f"/rollbacks/new/?environment={oldest.environment_id}&target={oldest.pk}"
    assert url.replace("&", "&amp;") in client.get(oldest.history_url).text
    assert client.get(url, follow=True).context["preview"].target == oldest


def test_coordinated_rollback_accepts_an_old_target(scenario, oldest):
    playbooks = list_available(scenario.incident.environment, "rollback")
    values = {"selected": "on", "playbook": "switch", "target": str(oldest.pk)}
    form = MemberForm(scenario.incident, oldest.environment, playbooks, values, max_stage=2, is_submitted=True)
    assert form.is_valid()
    assert form.to_request().target == str(oldest.pk)
    assert "and older" in str(form["target_page"])


def test_schema_page_reaches_the_oldest_release(scenario, oldest):
    client = sign_in(scenario.rae)
    url = reverse("schema:detail", args=[oldest.environment.service.slug, oldest.environment.name])
    response = client.get(url)
    cursor, label = response.context["report"].older_pages[-1]
    assert f'<option value="{cursor}">{label}' in response.text
    assert oldest in client.get(url, {"target": cursor}).context["report"].targets
