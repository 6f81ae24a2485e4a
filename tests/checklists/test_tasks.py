"""Assigning a task, and notifying its assignee."""

import pytest
from django.urls import reverse

from apps.checklists import lifecycle
from apps.checklists.models import Item
from apps.incidents.lifecycle import merging, resolve
from apps.notifications.models import Notification
from apps.timeline.consumers import consume_events
from tests.incidents.factories import IncidentFactory

TEXT = "Check the CDN logs"


def test_task_on_a_resolved_incident_is_logged_and_completed(api_client_for, incident, ian, tess):
    resolve(incident, by=ian)
    response = api_client_for(ian).post(f"/incidents/{incident.pk}/tasks", {"text": TEXT, "owner": str(tess.pk)})
    assert (response.status_code, response.json()["owner"]["name"]) == (201, tess.name)
    assert incident.events.filter(kind="checklist.task_assigned").count() == 1
    completion = api_client_for(tess).post(f"/checklist-items/{response.json()['id']}/completions", {"result": "done"})
    assert completion.json()["item"]["state"] == "done"


def test_assignee_must_have_access(browser_for, incident, ian, stella, mallory, tess):
    browser, url = browser_for(ian), reverse("checklists:assign_task", args=[incident.pk])
    for owner in (stella, mallory):
        response = browser.post(url, {"text": TEXT, "owner": owner.pk})
        assert (response.status_code, list(response.context["form"].errors)) == (422, ["owner"])
    assert browser.post(url, {"text": TEXT, "owner": tess.pk}).url == Item.objects.get().get_absolute_url()


def test_duplicate_takes_no_new_task_and_its_tasks_stay_usable(api_client_for, browser_for, incident, ian, tess):
    task = lifecycle.assign_task(incident, by=ian, text=TEXT, owner=tess)
    merging.merge(incident, IncidentFactory(environment=incident.environment), by=ian)
    response = api_client_for(ian).post(f"/incidents/{incident.pk}/tasks", {"text": TEXT, "owner": str(tess.pk)})
    assert response.status_code == 409
    page = browser_for(tess).post(reverse("checklists:complete_item"), {"completion": f"{task.pk}:done"}, follow=True)
    assert f'id="item-{task.pk}" data-item-state="done"' in page.text


@pytest.mark.django_db(transaction=True)
def test_only_an_open_task_from_someone_else_is_notified(incident, ian, tess):
    lifecycle.assign_task(incident, by=ian, text="Call the provider", owner=ian)
    completed = lifecycle.assign_task(incident, by=ian, text="Restart the worker", owner=tess)
    lifecycle.set_item_result(completed, by=tess, result="done")
    task = lifecycle.assign_task(incident, by=ian, text=TEXT, owner=tess)
    consume_events()
    notification = Notification.objects.exclude(person=None).get()
    assert (notification.person, notification.link_url) == (tess, task.get_absolute_url())
    assert TEXT in notification.subject
