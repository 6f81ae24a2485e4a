"""A playbook's checklists appear on the approval and the run's page, and close when their work is done."""

import re
from html import unescape

import pytest
from django.urls import reverse

from apps.checklists.lifecycle import set_item_result
from apps.checklists.models import Item, ItemKind
from apps.playbooks.lifecycle.upkeep import confirm
from apps.rollbacks import checklists, lifecycle
from apps.rollbacks.proposals.undo import prepare_undo, propose_undo
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.fleet import BOTH_APPROVERS
from tests.rollbacks.support.outcomes import DOWN, HEALTHY, assess_at, store_rounds
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.support.undo import COMPENSATING_PLAYBOOK
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

SWITCH = "Put the previous version back"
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
    checklists.check_off_verified_items([run.incident.events.get(kind="rollback.step_succeeded")])
    confirm(run.revision.playbook, by=PersonFactory(organisation=run.organisation, roles=["reliability-partner"]))
    consume_events()
    assert set(Item.objects.filter(state="open").values_list("text", flat=True)) == {"Watch", "Tidy", "Report"}


def test_run_pages_its_items_and_a_live_update_keeps_the_page(scenario, monkeypatch):
    monkeypatch.setattr("apps.checklists.pagination.MAX_PAGE_ROWS", 1)
    browser = sign_in(scenario.rae)
    run = scenario.approve(scenario.propose(ONLY_HOSTING + CHECKLISTS))
    assert list_labels(browser, run) == ["Call"]
    next_url = re.search(r'href="([^"]*)" rel="next"', browser.get(run.get_absolute_url()).text)[1]
    page = browser.get(next_url).text
    panel_url = unescape(re.search(r'class="rollback-panel"[^>]*hx-get="([^"]*)"', page)[1])
    for html in (page, browser.get(panel_url).text):
        assert re.findall(r'<label id="text-[^>]*>(\w+)', html) == ["Watch"]


def build_verified_checklist(when, **steps_by_text):
    items = ", ".join(f"{{text: {text}, verified_by: {step}}}" for text, step in steps_by_text.items())
    return f"  - {{title: {when}, when: {when}, items: [{items}]}}\n"


@pytest.mark.parametrize("is_consumed_late", [False, True])
def test_compensation_reopens_only_what_the_portal_completed(scenario, is_consumed_late):
    playbook = COMPENSATING_PLAYBOOK + "checklists:\n" + build_verified_checklist("during", Live=SWITCH, Seen=SWITCH)
    run = scenario.run_first_step(scenario.approve(scenario.propose(playbook)))
    if not is_consumed_late:
        consume_events()
        assert Item.objects.get(text="Live").state == "done"
    set_item_result(Item.objects.get(text="Seen"), by=scenario.rae, result="done")
    assert scenario.run(run).steps.get(position=1).compensated
    consume_events()
    assert dict(Item.objects.filter(kind=ItemKind.STEP).values_list("text", "state")) == {
        "Live": "open",
        "Seen": "done",
    }
    assert sign_in(scenario.rae).get(run.incident.get_absolute_url()).status_code == 200


def test_undo_reopens_the_items_of_the_switch_and_of_later_checks(scenario):
    playbook = ONLY_HOSTING + (
        "  - {name: Purge, use: cache.delete_prefix, with: {prefix: 'share:'}}\n"
        "  - {name: Probe, check: {path: /api/health, status: 200, within_seconds: 60}}\n"
        "checklists:\n" + build_verified_checklist("during", Live=SWITCH, Purged="Purge", Healthy="Probe")
    )
    run = scenario.run(scenario.approve(scenario.propose(playbook)))
    consume_events()
    items = Item.objects.filter(checklist__rollback_id=run.pk, kind=ItemKind.STEP, state="done")
    assert items.count() == 3
    store_rounds(run, -120, 0, HEALTHY)
    store_rounds(run, 20, 400, DOWN)
    run = assess_at(run, 400)
    assert scenario.run(scenario.approve(propose_undo(run, prepare_undo(run, by=scenario.rae)))).state == "succeeded"
    consume_events()
    assert [item.text for item in items] == ["Purged"]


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
