"""Previews of message templates: they match what is sent, and say where an audience is not reached."""

from __future__ import annotations

import re

import pytest

from apps.communications.incidents.routes import create_route
from apps.communications.template_preview import TemplateRenderer
from apps.incidents.models import Incident
from apps.playbooks import lifecycle
from apps.playbooks.definition.guidance import Message
from apps.playbooks.definition.placeholders import PLACEHOLDER_DESCRIPTIONS
from apps.playbooks.definition.vocabulary import Audience
from apps.playbooks.editor.message_preview import SAMPLE_VALUES
from apps.playbooks.file_format.parser import parse
from apps.status_pages.updates.fact_check import find_placeholders
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

CONTENT = """
version: 1
slug: back
name: Back
inputs:
  impact: {title: Impact}
steps:
  - {name: Tell the team, use: chat.post, with: {text: "Back to {target.version}."}}
messages:
  - {name: Started, text: "Expect {inputs.impact}."}
"""
HOSTILE_TEXT = "<!channel> <b>R&D</b>\u202e\nSecond line"
API_URL = "/api/v1/message-previews"


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin", "reliability-partner"])


@pytest.fixture
def draft(amy):
    return lifecycle.create_draft(amy.organisation, by=amy, content=CONTENT)


def preview(organisation, text, audience="internal", **fields):
    return TemplateRenderer(organisation, parse(CONTENT)).render(Message("", Audience(audience), text, **fields))


def mask_times(text):
    return re.sub(r"(?<=Next update by ).*", "TIME", text)


@pytest.mark.django_db(transaction=True)
def test_preview_equals_what_is_sent(incident, ian, amy, chat, provider_simulators):
    organisation = incident.organisation
    mail = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="resend")
    rule_fields = {"by": amy, "audience": "stakeholder"}
    chat_rule = create_route(organisation, name="Chat", connection=chat, **rule_fields)
    mail_rule = create_route(organisation, name="Mail", connection=mail, recipients=["a@example.com"], **rule_fields)
    Incident.objects.filter(pk=incident.pk).update(title=SAMPLE_VALUES["incident.title"])
    post_update(incident, by=ian, audience="stakeholder", text=HOSTILE_TEXT, phase="rolling_back")
    consume_events()
    slack, email, *_ = preview(organisation, HOSTILE_TEXT, "stakeholder").renderings
    assert (slack.delivery, email.delivery) == ("enabled", "enabled")
    assert mask_times(slack.text) == mask_times(chat_rule.notifications.get().text)
    sent_email = mail_rule.notifications.get()
    assert (email.subject, mask_times(email.text)) == (sent_email.subject, mask_times(sent_email.text))
    assert not chat_rule.notifications.get().mentions


@pytest.mark.parametrize(
    ("audience", "channel", "expected_deliveries"),
    [
        ("internal", "", ["not_configured", "not_configured", "not_in_audience"]),
        ("internal", "#ops", ["enabled", "not_configured", "not_in_audience"]),
        ("stakeholder", "#ops", ["not_configured", "not_configured", "enabled"]),
        ("public", "", ["not_configured", "not_configured", "not_configured"]),
    ],
)
def test_preview_says_which_channels_are_reached(environment, chat, audience, channel, expected_deliveries):
    renderings = preview(environment.organisation, "Started.", audience, channel=channel).renderings
    assert [rendering.channel for rendering in renderings] == ["chat", "email", "status_page"]
    assert [rendering.delivery for rendering in renderings] == expected_deliveries


def test_every_placeholder_has_a_sample_unless_the_playbook_must_set_it(environment):
    text = " ".join(f"{{{name}}}" for name in (*PLACEHOLDER_DESCRIPTIONS, "inputs.impact"))
    message_preview = preview(environment.organisation, text)
    assert find_placeholders(message_preview.renderings[0].text) == ["playbook.update_cadence_minutes"]
    assert len(message_preview.notes) == 1


@pytest.mark.parametrize("headers", [{}, {"HX-Request": "true"}], ids=["page", "fragment"])
def test_form_previews_input_as_text_without_saving(draft, amy, headers):
    form_data = {"operation": "preview", "audience": "public", "text": "<b>{inputs.impact}</b>"}
    response = sign_in(amy, force=True).post("/message-templates/?playbook=back", form_data, headers=headers)
    assert response.content.decode().count("&lt;b&gt;[Impact]&lt;/b&gt;") == 3
    draft.refresh_from_db()
    assert draft.content == CONTENT


@pytest.mark.parametrize(("path", "expected_text"), [("", "Expect [Impact]."), ("steps/1/", "Back to v2.30.4.")])
def test_yaml_tab_and_message_step_have_previews(draft, amy, path, expected_text):
    html = sign_in(amy, force=True).get(f"/playbooks/back/draft/{path}").content.decode()
    assert expected_text in html
    assert 'data-insert="{inputs.impact}"' in html


def test_api_previews_with_the_playbook_inputs(draft, amy):
    client = make_api_client(amy, "write")
    body = client.post(API_URL, {"text": "{inputs.impact}", "playbook": "back"}, "application/json").json()
    assert "[Impact]" in body["renderings"][0]["text"]
    assert body["placeholders"][0]["text"] == "{inputs.impact}"


@pytest.mark.parametrize(
    "body",
    [
        {"text": "{inputs.impact}"},
        {"text": " "},
        {"text": "a\x07"},
        {"text": "a" * 4001},
        {"text": "a", "playbook": "x"},
    ],
)
def test_api_rejects_what_cannot_be_posted(amy, body):
    assert make_api_client(amy, "write").post(API_URL, body, "application/json").status_code == 422
