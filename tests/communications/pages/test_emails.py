"""A template's subject reaches reviewers and recipients, in an email with a text and an HTML version."""

from __future__ import annotations

import pytest
from django.db import DatabaseError, transaction

from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.communications.incidents.routes import create_route
from apps.core.email_layout import EmailBlock, split_blocks
from apps.core.exceptions import InvalidInputError
from apps.status_pages.models import Update
from apps.status_pages.subscribers.mailing import email_subscribers
from apps.status_pages.updates.lifecycle import post_update
from rollback_portal.adapters.resend.provider import Resend
from tests.communications import workspace
from tests.communications.support.external_messages import cleo, rule
from tests.communications.support.subscribing import (
    ADA,
    amy,
    api_environment,
    create_subscriptions,
    deliver,
    list_emails,
    mail,
    organisation,
)
from tests.communications.support.templates import published
from tests.editor_pages import read_post_forms

__all__ = ["amy", "api_environment", "cleo", "mail", "organisation", "published", "rule"]


@pytest.mark.django_db(transaction=True)
@pytest.mark.usefixtures("published")
@pytest.mark.parametrize("source", ["api", "composer"])
def test_template_subject_is_delivered(
    source, organisation, incident, ian, amy, mail, browser_for, api_client_for, provider_simulators
):
    create_subscriptions(organisation, ADA)
    create_route(organisation, by=amy, name="Mail", audience="public", connection=mail, recipients=["bo@example.com"])
    selection = {"audience": "public", "template": "Notice"}
    if source == "api":
        api_client_for(ian).post(f"/incidents/{incident.pk}/updates", selection)
    else:
        browser = browser_for(ian)
        path = f"/incidents/{incident.pk}/composer/"
        page = browser.post(path, selection)
        [fields] = [form.data for form in read_post_forms(page.text) if "subject" in form.data]
        browser.post(path, fields)
    email_subscribers(Update.objects.get())
    deliver()
    for recipient in (ADA, "bo@example.com"):
        emails = {email["subject"]: email for email in list_emails(provider_simulators, recipient)}
        email = emails[f"Update: {incident.title}"]
        assert "Some <b>links</b> fail." in email["text"]
        assert "Some &lt;b&gt;links&lt;/b&gt; fail." in email["html"]
        assert ("/subscriptions/" in email["html"]) == (recipient == ADA)


@pytest.mark.django_db(transaction=True)
def test_adapter_without_html_unsubscribe_link_sends_plain_text(
    organisation, incident, ian, provider_simulators, monkeypatch
):
    monkeypatch.delattr(Resend, "inserts_unsubscribe_link")  # like a plugin that predates the attribute
    create_subscriptions(organisation, ADA)
    email_subscribers(post_update(incident, by=ian, audience="public", text="Links fail."))
    deliver()
    (email,) = [email for email in list_emails(provider_simulators) if "Links fail." in email["text"]]
    assert "/subscriptions/" in email["text"]
    assert not email.get("html")


def test_subject_is_reviewed_and_cannot_change_afterwards(incident, ian, rule, cleo, browser_for):
    approval_request = post_update(incident, by=ian, audience="public", subject="Sorry\nagain", text="Links fail.")
    for path in (approval_request.url, f"/approvals/{approval_request.pk}/"):
        assert b"Sorry again" in browser_for(cleo).get(path).content
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=cleo)
    assert Update.objects.get().subject == "Sorry again"
    with pytest.raises(DatabaseError), transaction.atomic():
        Update.objects.update(subject="Not reviewed")


@pytest.mark.django_db(transaction=True)
def test_chat_card_without_the_subject_offers_no_vote(slack, incident, ian, rule, cleo):
    post_update(incident, by=ian, audience="public", subject="Sorry again", text="Links fail.")
    workspace.deliver()
    card = str(slack.find_message("Pending approval"))
    assert ("Review request" in card, "Approve" in card) == (True, False)


def test_subject_with_unfilled_placeholder_is_rejected(incident, ian):
    with pytest.raises(InvalidInputError) as raised:
        post_update(incident, by=ian, audience="public", subject="[[target.version]]", text="Links fail.")
    assert raised.value.extra["field"] == "subject"


def test_only_portal_urls_become_buttons(settings):
    settings.BASE_URL = "https://portal.example"
    foreign_link = "Acknowledge: https://portal.example.other.example/"
    blocks = split_blocks("Subject", f"Subject\n{foreign_link}\n\nStatus page:\nhttps://portal.example/status/")
    assert blocks == [EmailBlock(foreign_link), EmailBlock("Status page", "https://portal.example/status/")]
