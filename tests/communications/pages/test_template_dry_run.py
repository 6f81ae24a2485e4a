"""A template's preview and dry run use an incident that the user may see, or else a labelled sample."""

from __future__ import annotations

import pytest

from apps.accounts import grants
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, SEE, SEE_INTERNAL
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.communications.support.templates import EDITOR_URL, author, published
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.editor_pages import EditorPage

__all__ = ["author", "published"]

pytestmark = pytest.mark.usefixtures("published")
NOTICE_URL = f"{EDITOR_URL}&template=Notice"


def test_preview_and_dry_run_show_the_message_with_an_incident(browser_for, author, incident):
    page = EditorPage(browser_for(author), NOTICE_URL)
    assert f"Data from {incident.reference}" in page.text
    page.fill({"text": "{incident.title} on {service.name}. See {rollback.url}."}).press(operation="dry_run")
    assert 'id="message-dry-run"' in page.response.text
    assert f"{incident.title} on {incident.service.name}. See [[rollback.url]]." in page.text


def test_sample_can_be_selected_and_is_labelled(browser_for, author, incident):
    page = EditorPage(browser_for(author), NOTICE_URL)
    page.fill({"text": "On {service.name}.", "incident": "sample"}).press(operation="dry_run")
    assert "Public status page Sample data" in page.text
    assert "On Shop." in page.text


@pytest.mark.parametrize("query", ["", "&dry_run=1"])
def test_incident_without_internal_access_is_not_used(browser_for, incident, query):
    organisation = incident.organisation
    role = RoleFactory(organisation=organisation, slug="crew", name="Crew", permission_codes=[EDIT_PLAYBOOKS])
    role.group = grants.create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, environment=EnvironmentFactory(service=ServiceFactory(organisation=organisation)))
    grant(role, SEE, environment=incident.environment)
    client = browser_for(PersonFactory(organisation=organisation, roles=["crew"]))
    page = EditorPage(client, f"{NOTICE_URL}&incident={incident.pk}{query}")
    assert incident.title not in page.response.text.partition("<main")[2]
    assert "Public status page Sample data" in page.text
