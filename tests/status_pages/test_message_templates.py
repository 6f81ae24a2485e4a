"""Rendering of playbook message templates."""

from __future__ import annotations

import re

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.communications.incidents.routes import build_route_message
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.playbooks import lifecycle
from apps.playbooks.models import Playbook
from apps.status_pages.models import Update
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.message_templates import list_templates, render_template
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.shortening import LONG_LOSS_NOTICE, shorten_text
from tests.incidents.factories import create_live_deployment
from tests.providers.factories import ConnectionFactory

CONTENT = """
version: 1
slug: back
name: Back
update_cadence_minutes: 15
inputs:
  impact: {title: Impact, default: a short break}
steps:
  - {name: Answers, check: {path: /, status: 200}}
messages:
  - name: Started
    audience: internal
    text: >-
      {release.version} goes back to {target.version}: {incident.title}. Expect {inputs.impact}.
      Next in {playbook.update_cadence_minutes} minutes.
  - {name: Public, audience: public, text: "We are putting it right ({rollback.url})."}
"""


@pytest.fixture
def published(environment):
    draft = lifecycle.create_draft(environment.organisation, by=SYSTEM, content=CONTENT)
    return lifecycle.publish(draft, by=SYSTEM, comment="first")


def test_template_is_rendered_and_marks_missing_values(incident, environment, published):
    create_live_deployment(environment, "v2.30.4", 500, good=True)
    create_live_deployment(environment, "v2.31.0", 10)
    started, public = list_templates(incident)
    assert started.text == (
        "v2.31.0 goes back to v2.30.4: Share links fail for agencies. Expect a short break. Next in 15 minutes."
    )
    assert (started.audience, started.cadence_minutes) == ("internal", 15)
    assert public.text == "We are putting it right ([[rollback.url]])."


def test_templates_of_a_retired_playbook_are_not_offered(incident, published):
    assert list_templates(incident)
    Playbook.objects.update(retired_at=timezone.now(), retirement_reason="Replaced.")
    assert list_templates(incident) == []


def test_template_fills_incident_and_organisation_placeholders(incident, environment):
    content = CONTENT.replace("({rollback.url})", "{organisation.name}: {incident.summary} {release.flags}")
    content = content.replace("audience: public", "audience: stakeholder")
    lifecycle.publish(
        lifecycle.create_draft(environment.organisation, by=SYSTEM, content=content), by=SYSTEM, comment="1"
    )
    create_live_deployment(environment, "v2.31.0", 10, flags=["a", "b"])
    incident.summary = "Links fail."
    assert list_templates(incident)[1].text.endswith(f"{environment.organisation.name}: Links fail. a, b.")


def test_template_lookup_by_name_lists_choices_on_error(incident, published):
    assert render_template(incident, " public ").audience == "public"
    with pytest.raises(InvalidInputError, match="“Started”, “Public”"):
        render_template(incident, "Poem")


def test_error_rate_placeholder_requires_metrics_connection(
    provider_simulators, api_client_for, ian, incident, environment
):
    content = CONTENT.replace("We are putting it right ({rollback.url}).", "Now {now.error_rate} of requests fail.")
    draft = lifecycle.create_draft(environment.organisation, by=SYSTEM, content=content)
    lifecycle.publish(draft, by=SYSTEM, comment="first")
    path, payload = f"/incidents/{incident.pk}/updates", {"audience": "internal", "template": "Public"}
    error_response = api_client_for(ian).post(path, payload)
    assert (error_response.status_code, error_response.json()["missing"]) == (422, ["now.error_rate"])
    assert "no connected provider or synthetic check reports it" in error_response.json()["detail"]
    # With a metrics connection, the placeholder is filled in.
    connection = ConnectionFactory(
        organisation=environment.organisation, provider="prometheus", simulators=provider_simulators
    )
    EnvironmentConnection.objects.create(
        organisation=environment.organisation, environment=environment, role="metrics", connection=connection
    )
    response = api_client_for(ian).post(path, payload)
    assert response.status_code == 201
    assert re.fullmatch(r"Now [\d.]+% of requests fail\.", Update.objects.get().text)


def test_placeholders_in_incident_title_are_not_evaluated(incident, environment, published):
    incident.title = "{release.version} {0.__class__} %(x)s"
    assert "{release.version} {0.__class__} %(x)s" in render_template(incident, "Started").text


def test_api_and_pages_use_same_templates(api_client_for, browser_for, ian, incident, published):
    path = f"/incidents/{incident.pk}/updates"
    response = api_client_for(ian).post(path, {"audience": "internal", "template": "Started"})
    assert (response.status_code, response.json()["missing"]) == (422, ["release.version", "target.version"])
    response = api_client_for(ian).post(path, {"audience": "public", "text": "We are putting it right."})
    assert response.status_code == 201
    assert Update.objects.get().text == "We are putting it right."
    text = browser_for(ian).get(incident.get_absolute_url(), {"audience": "stakeholder", "template": "Started"}).text
    assert "Expect a short break" in text


def test_different_templates_with_the_same_name_are_both_offered(incident, published):
    content = CONTENT.replace("slug: back", "slug: other").replace("putting it right", "restoring data")
    lifecycle.publish(lifecycle.create_draft(incident.organisation, by=SYSTEM, content=content), by=SYSTEM, comment="1")
    assert [template.name for template in list_templates(incident)] == ["Started", "Public", "Public (other)"]
    assert "restoring data" in render_template(incident, "Public (other)").text


def test_typed_placeholders_are_filled_and_other_braces_stay(api_client_for, ian, incident):
    literal = '{"a": 1} /users/{id} {{name}} {user.name}'
    client, name = api_client_for(ian), incident.service.name
    body = {
        "audience": "public",
        "text": "{incident.affected} fails: " + literal,
        "instructions": "Avoid {service.name}",
    }
    update = client.post(f"/incidents/{incident.pk}/updates", body).json()
    assert (update["text"], update["instructions"]) == (f"{name} fails: {literal}", f"Avoid {name}")
    assert (
        client.put(f"/updates/{update['id']}", {"text": "{service.name} is slow"}).json()["text"] == f"{name} is slow"
    )


@pytest.mark.parametrize(
    ("audience", "name", "status"),
    [
        ("internal", "incident.summary", 201),
        ("stakeholder", "incident.summary", 422),
        ("public", "incident.summary", 422),
        ("internal", "incident.afected", 422),
        ("internal", "rollback.url", 422),
    ],
)
def test_typed_placeholder_needs_a_value_that_the_audience_may_see(
    api_client_for, ian, incident, audience, name, status
):
    incident.summary = "The password leaked."
    incident.save()
    response = api_client_for(ian).post(
        f"/incidents/{incident.pk}/updates", {"audience": audience, "text": f"{{{name}}}"}
    )
    assert (response.status_code, response.json().get("missing", [name])) == (status, [name])


def test_template_withholds_internal_values_from_the_public(api_client_for, ian, incident, environment):
    content = CONTENT + '  - {name: Cause, text: "{incident.title}: {incident.summary}"}'
    lifecycle.publish(
        lifecycle.create_draft(environment.organisation, by=SYSTEM, content=content), by=SYSTEM, comment="1"
    )
    incident.title, incident.summary = "{service.name} is shown", "The password leaked."
    incident.save()
    client, path = api_client_for(ian), f"/incidents/{incident.pk}/updates"
    assert client.post(path, {"audience": "public", "template": "Cause"}).json()["missing"] == ["incident.summary"]
    update = client.post(path, {"audience": "internal", "template": "Cause"}).json()
    assert update["text"] == "{service.name} is shown: The password leaked."


@pytest.mark.parametrize("field", ["text", "subject", "instructions", "data_loss_notice"])
def test_composer_names_an_unfilled_placeholder_and_keeps_the_input(browser_for, ian, incident, field):
    browser, url = browser_for(ian), reverse("status_pages:compose", args=[incident.pk])
    fields = {"audience": ["internal", "public"], "text": "Slow", field: "See {incident.url} {incident.afected}"}
    error = "Replace {incident.afected} with text"
    assert error in browser.post(url, {**fields, "show": "preview"}).text
    response = browser.post(url, fields)
    assert (response.status_code, list(response.context["form"].errors)) == (422, [field])
    assert error in response.text
    assert fields[field] in response.text
    assert not incident.updates.exists()


@pytest.mark.parametrize(("count", "has_link"), [(1, False), (100, True)])
def test_long_loss_notice_gives_stakeholder_rules_a_link(ian, incident, count, has_link):
    notice = "Orders are lost. " * count
    update = post_update(incident, by=ian, audience="stakeholder", text="Restored", data_loss_notice=notice)
    text = shorten_text(build_route_message(update, "stakeholder").body, 1000)
    assert (text.endswith(incident.status_url), LONG_LOSS_NOTICE in text) == (has_link, has_link)
