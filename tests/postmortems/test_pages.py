"""Postmortem pages and API."""

from __future__ import annotations

import re
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest
from django.urls import reverse
from django.utils.html import strip_tags

from apps.accounts.models import Organisation
from apps.core.clock import database_now
from apps.incidents.lifecycle import corrections, terms
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.postmortems import lifecycle, review_requests
from apps.postmortems.models import Postmortem
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.editor_pages import EditorPage, OpenForm

pytestmark = pytest.mark.django_db(transaction=True)


def test_postmortem_is_drafted_reviewed_and_published_through_pages(browser_for, incident, ian, tom):
    url = f"{incident.get_absolute_url()}postmortem/"
    browser = browser_for(ian)
    assert url in browser.get(incident.get_absolute_url()).content.decode()
    assert "Start post-mortem" in browser.get(url).content.decode()
    # Ian drafts and edits it.
    assert browser.post(f"{url}new/").url == f"{url}edit/"
    EditorPage(browser, f"{url}edit/").fill({"causes": "## Why\n\n- The key <b>was</b> changed"}).press(
        operation="revise"
    )
    html = browser.get(url).content.decode()
    assert "The key &lt;b&gt;was&lt;/b&gt; changed" in html
    assert "You cannot review your own revision" in html
    browser.post(f"{url}tasks/", {"text": "Check it", "owner": tom.pk, "due_on": database_now().date()})
    assert browser.post(f"{url}tasks/", {"text": ""}).status_code == 422
    assert "Check it" in browser.get(f"{url}file/").content.decode()
    # Tom reviews and publishes it.
    browser = browser_for(tom)
    browser.post(f"{url}review/", {"number": 2})
    browser.post(f"{url}publication/", {"number": 2})
    assert Postmortem.objects.get().state == "published"
    assert "(outdated)" in browser.get(url, {"revision": 1}).content.decode()


def test_follow_up_added_in_the_editor_returns_to_it_even_after_an_error(browser_for, incident, ian, tom):
    url = lifecycle.start(incident, by=ian).get_absolute_url()
    browser = browser_for(ian)
    form = OpenForm(browser, f"{url}edit/", "due_on")
    assert form.save(text="Alert on key expiry") == 422
    assert form.submit(owner=tom.pk, due_on=database_now().date()).url == f"{url}edit/"
    assert "Alert on key expiry" in browser.get(f"{url}edit/").text


@pytest.mark.parametrize(("rto_minutes", "verdict"), [(60, "Met"), (5, "Exceeded")])
def test_editor_compares_the_recovery_with_the_rto(browser_for, incident, ian, rto_minutes, verdict):
    Incident.objects.filter(pk=incident.pk).update(rto_minutes=rto_minutes)
    url = lifecycle.start(incident, by=ian).get_absolute_url()
    text = " ".join(strip_tags(browser_for(ian).get(f"{url}edit/").text).split())
    assert re.search(rf"Time to declare ?9m.* Time to recover At most 9m.* RTO of \w+ {verdict}", text)


def test_api_enforces_same_rules_as_pages(api_client_for, incident, ian, tom, stella, mallory):
    """Ian is the author and Tom the reviewer; Stella is a stakeholder, and Mallory belongs to another organisation."""
    url = f"/incidents/{incident.pk}/postmortem"
    assert api_client_for(ian).get(url).status_code == 404
    create_response = api_client_for(ian).post(url)
    assert (create_response.status_code, create_response.json()["state"]) == (201, "draft")
    assert api_client_for(ian).post(f"{url}/review", {"number": 1}).status_code == 403
    assert api_client_for(tom).post(f"{url}/review", {"number": 1}).json()["state"] == "reviewed"
    revise_response = api_client_for(ian).post(f"{url}/revisions", {"based_on": 1, "causes": "The key"})
    assert (revise_response.json()["number"], revise_response.json()["state"]) == (2, "draft")
    assert api_client_for(ian).post(f"{url}/tasks", {"text": "Check it", "owner": str(mallory.pk)}).status_code == 422
    assert api_client_for(stella).get(url).status_code == 403
    assert api_client_for(mallory).get(url).status_code == 404


def test_api_publishes_postmortem_and_adds_action_item(api_client_for, incident, ian, tom):
    url = f"/incidents/{incident.pk}/postmortem"
    author = api_client_for(ian)
    author.post(url)
    api_client_for(tom).post(f"{url}/review", {"number": 1})

    published = author.post(f"{url}/publication", {"number": 1}).json()
    assert published["state"] == "published"
    assert author.get(url).json() == published
    assert author.get(f"{url}/public").json()["markdown"].startswith(f"# {incident.title}")

    action_item = author.post(f"{url}/tasks", {"text": "Check it"}).json()
    assert (action_item["text"], action_item["due_at"]) == ("Check it", None)


def test_requested_reviewer_is_notified_once_and_can_review(browser_for, incident, ian, tom, stella, mallory):
    url = lifecycle.start(incident, by=ian).get_absolute_url()
    page = EditorPage(browser_for(ian), f"{url}edit/").fill({"causes": "The key"})
    page.press(operation="request_review")
    for person, status in ((ian, 422), (stella, 422), (mallory, 422), (tom, 302), (tom, 302)):
        assert page.client.post(page.url, {"reviewer": person.pk}).status_code == status
    consume_events()
    assert Notification.objects.get(subject__startswith="Review requested").person == tom
    reviewer_page = browser_for(tom).get(url).text
    assert "The key" in reviewer_page
    assert "Mark as reviewed" in reviewer_page


def test_requested_review_is_in_the_reviewers_inbox_until_done(browser_for, incident, ian, tom):
    postmortem = lifecycle.start(incident, by=ian)
    inbox_url, title = "/now/pending-actions/", "Post-mortem review requested"
    review_requests.request_review(postmortem, by=ian, reviewer=tom)
    assert title in browser_for(tom).get(inbox_url).text
    assert title not in browser_for(ian).get(inbox_url).text

    lifecycle.review(postmortem, by=tom, number=1)
    assert title not in browser_for(tom).get(inbox_url).text


def test_public_version_names_no_client_and_escapes_html_once(browser_for, api_client_for, incident, ian, tom):
    terms.set_clients(incident.organisation, by=SYSTEM, names=["Example Ltd.", "Sample (EU)"])
    corrections.correct(incident, by=ian, title="<b> breaks links")
    postmortem = lifecycle.start(incident, by=ian)
    causes = "Imports by Example Ltd. and Sample (EU) overloaded the database of Northwind."
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": causes})
    api, api_url = api_client_for(ian), f"/incidents/{incident.pk}/postmortem/public"
    markdown = api.get(api_url).json()["markdown"]
    assert "Imports by a client and a client overloaded" in markdown
    assert markdown.startswith("# &lt;b> breaks links")
    browser, url = browser_for(ian), reverse("postmortems:public_version", args=[incident.pk])
    assert browser.get(url, {"format": "md"}).text == markdown
    assert "We declared P1: &lt;b&gt; breaks links" in browser.get(url).text

    lifecycle.review(postmortem, by=tom, number=2)
    terms.set_clients(incident.organisation, by=SYSTEM, names=["northwind"])
    assert api.get(api_url).json()["markdown"] == markdown.replace("Northwind", "a client")


@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "Pacific/Pago_Pago"])
def test_follow_up_is_due_today_at_the_earliest(browser_for, api_client_for, incident, ian, zone):
    Organisation.objects.update(time_zone=zone)
    url = lifecycle.start(incident, by=ian).get_absolute_url()
    today = database_now().astimezone(ZoneInfo(zone)).date()
    task = {"text": "Check it", "owner": str(ian.pk), "due_on": str(today - timedelta(days=1))}
    assert list(browser_for(ian).post(f"{url}tasks/", task).context["task_form"].errors) == ["due_on"]
    assert api_client_for(ian).post(f"/incidents/{incident.pk}/postmortem/tasks", task).status_code == 422
    assert browser_for(ian).post(f"{url}tasks/", {**task, "due_on": today}).status_code == 302
