"""A playbook's checklists appear on the approval and the run's page, and close when their work is done."""

import re

import pytest
from django.urls import reverse

from apps.checklists.lifecycle import set_item_result
from apps.checklists.models import Item, ItemKind
from apps.playbooks.lifecycle.upkeep import confirm
from apps.rollbacks import checklists, lifecycle
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.fleet import BOTH_APPROVERS
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

CHECKLISTS = """
owner: Founder
checklists:
  - {title: Checklist, when: before, items: [Call]}
  - {title: Checklist, when: during, items: [{text: Watch, verified_by: Put the previous version back}]}
  - {title: Checklist, items: [Tidy]}
  - {title: Post-rollback checklist, items: [Report]}
"""


def list_labels(browser, subject):
    return re.findall(r'<label id="[\w-]*text-[^>]*>\s*(\w+)', browser.get(subject.get_absolute_url()).text)


def test_checklists_with_the_same_title_are_completed_through_a_run(scenario):
    browser = sign_in(scenario.rae)
    run = scenario.propose(ONLY_HOSTING + CHECKLISTS)
    assert list_labels(browser, run) == list_labels(browser, run.incident) == ["Call"]
    item = Item.objects.get()
    data = {"completion": f"{item.pk}:done", "next": run.get_absolute_url()}
    assert browser.post(reverse("checklists:complete_item"), data).url == f"{data['next']}#item-{item.pk}"

    run = scenario.approve(run)
    assert list_labels(browser, run) == ["Call", "Watch"]
    assert scenario.run(run).state == "succeeded"
    consume_events()
    checklists.open_checklists(run, "after")  # opens nothing twice
    assert list_labels(browser, run) == ["Call", "Tidy", "Report", "Review", "Watch"]
    assert set(Item.objects.filter(state="done").values_list("text", flat=True)) == {"Call", "Watch"}

    set_item_result(Item.objects.get(text="Watch"), by=scenario.rae, result="undone")
    checklists.check_off_verified_items(run.incident.events.get(kind="rollback.step_succeeded"))
    confirm(run.revision.playbook, by=PersonFactory(organisation=run.organisation, roles=["reliability-partner"]))
    consume_events()
    assert set(Item.objects.filter(state="open").values_list("text", flat=True)) == {"Watch", "Tidy", "Report"}


def test_withdrawn_proposal_leaves_no_open_items(scenario):
    lifecycle.cancel(scenario.propose(ONLY_HOSTING + CHECKLISTS), by=scenario.rae, reason="Wrong target")
    consume_events()
    assert Item.objects.get().state == "not_applicable"


def test_team_of_one_gets_no_review_item(scenario):
    checklists.open_documentation_checklist(make_team_of_one(scenario).propose(ONLY_HOSTING + CHECKLISTS))
    assert list(Item.objects.values_list("kind", flat=True)) == [ItemKind.MANUAL]


def test_coordinated_approval_lists_the_items_of_each_environment(fleet):
    fleet.revision = fleet.publish("with-checklists", BOTH_APPROVERS + CHECKLISTS)
    assert list_labels(sign_in(fleet.ava), fleet.propose([fleet.eu, fleet.us])) == ["Call", "Call"]
