"""Completing checklist items on the incident page, the item page and through the API."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.checklists import lifecycle
from apps.checklists.models import ItemCompletion

pytestmark = pytest.mark.core


def test_incident_page_shows_checklists_with_one_shared_form(browser_for, ian, incident, checklist, item):
    text = browser_for(ian).get(incident.get_absolute_url(), {"tab": "follow-ups"}).text
    assert "Data integrity" in text
    assert text.count('data-item-state="open"') == 3
    assert f'value="{item.pk}:done"' in text
    # "tick" is the ID of the form that all the item buttons submit.
    assert text.count('id="tick"') == 1


@pytest.mark.django_db(transaction=True)
def test_completed_item_is_shown_to_other_users(browser_for, ian, tess, incident, item):
    response = browser_for(ian).post(reverse("checklists:complete_item"), {"completion": f"{item.pk}:done"})
    assert response.url == f"{incident.get_absolute_url()}?tab=follow-ups&at={item.pk}#item-{item.pk}"
    fragment = (
        browser_for(tess).get(reverse("incidents:tab", args=[incident.pk]), {"tab": "follow-ups"}).content.decode()
    )
    assert fragment.count('data-item-state="done"') == 1
    assert "Ian Commander" in fragment
    assert "csrf" not in fragment


def test_htmx_completion_returns_204(browser_for, ian, item):
    form_data = {"completion": f"{item.pk}:done"}
    response = browser_for(ian).post(reverse("checklists:complete_item"), form_data, headers={"HX-Request": "true"})
    assert (response.status_code, response.content) == (204, b"")


def test_note_and_evidence_are_kept_and_shown(browser_for, ian, item):
    browser = browser_for(ian)
    form_data = {"result": "done", "note": "Same <b>counts</b>", "evidence": "https://counts.example/1"}
    response = browser.post(reverse("checklists:complete_item_with_note", args=[item.pk]), form_data)
    assert response.status_code == 302
    text = browser.get(reverse("checklists:item", args=[item.pk])).content.decode()
    assert "Same &lt;b&gt;counts" in text
    assert "https://counts.example/1" in text


def test_item_is_inaccessible_to_outsiders_and_stakeholders(browser_for, mallory, stella, item):
    for person, status in ((mallory, 404), (stella, 403)):
        browser = browser_for(person)
        assert browser.get(reverse("checklists:item", args=[item.pk])).status_code == status
        form_data = {"completion": f"{item.pk}:done"}
        assert browser.post(reverse("checklists:complete_item"), form_data).status_code == status
    assert not ItemCompletion.objects.exists()


@pytest.mark.parametrize("tick_value", ["", "x", "x:done", ":", "\x00:done"])
def test_malformed_completion_returns_404(browser_for, ian, item, tick_value):
    assert browser_for(ian).post(reverse("checklists:complete_item"), {"completion": tick_value}).status_code == 404


def test_api_lists_and_completes_items(api_client_for, ian, incident, item):
    client = api_client_for(ian)
    checklist_json = client.get(f"/incidents/{incident.pk}/checklists").json()["items"][0]
    assert [entry["state"] for entry in checklist_json["items"]] == ["open", "open", "open"]
    response = client.post(f"/checklist-items/{item.pk}/completions", {"result": "done", "evidence": "graph 7"})
    assert (response.status_code, response.json()["item"]["state"]) == (201, "done")
    checklist_json = client.get(f"/incidents/{incident.pk}/checklists").json()["items"][0]
    assert checklist_json["items"][0]["completion"]["person"]["name"] == "Ian Commander"
    assert client.post(f"/checklist-items/{item.pk}/completions", {"result": "perhaps"}).json()["field"] == "result"


def test_api_returns_404_for_other_organisation(api_client_for, mallory, incident, item):
    client = api_client_for(mallory)
    assert client.get(f"/incidents/{incident.pk}/checklists").status_code == 404
    assert client.post(f"/checklist-items/{item.pk}/completions", {"result": "done"}).status_code == 404


def test_item_closed_by_tracker_is_unattributed_and_can_be_reopened(browser_for, ian, incident, item):
    lifecycle.close_from_tracker(item, result="done", closed_at=None, source="Linear", status="Done", url="")
    assert (
        "Closed in the issue tracker" in browser_for(ian).get(incident.get_absolute_url(), {"tab": "follow-ups"}).text
    )
    assert (
        "closed automatically when the linked issue was closed"
        in browser_for(ian).get(reverse("checklists:item", args=[item.pk])).content.decode()
    )
    browser_for(ian).post(reverse("checklists:complete_item"), {"completion": f"{item.pk}:undone"})
    item.refresh_from_db()
    assert (item.state, item.is_closed_externally) == ("open", False)


def test_only_a_closed_item_offers_reopen(browser_for, ian, item):
    browser, url = browser_for(ian), reverse("checklists:complete_item_with_note", args=[item.pk])
    page_url = reverse("checklists:item", args=[item.pk])
    assert 'value="undone"' not in browser.get(page_url).text
    assert browser.post(url, {"result": "undone"}).context["form"].has_error("result")

    browser.post(url, {"result": "done"})
    assert 'value="undone"' in browser.get(page_url).text
    assert [browser.post(url, {"result": "undone"}).status_code for _ in range(2)] == [302, 302]
