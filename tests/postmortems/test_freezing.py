"""A reviewed post-mortem is frozen, and becomes out of date when its facts change."""

from datetime import timedelta

import pytest
from django.db import DatabaseError, transaction
from django.urls import reverse

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Organisation, Person
from apps.checklists.lifecycle import create_checklist, set_item_result
from apps.checklists.models import ChecklistKind
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Freeze
from apps.deployments.services import archiving, renaming
from apps.detection.alarms.verdicts import set_verdict
from apps.detection.models import IncidentDetection
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope_changes
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.timeline import notes
from apps.people.users.erasure import erase
from apps.postmortems import follow_ups, lifecycle, staleness
from apps.postmortems.document import OUT_OF_DATE_NOTICE, UNSTORED_METRICS_NOTICE, export_download, export_markdown
from apps.postmortems.models import Postmortem, ReviewSnapshot, WorkingCopy
from apps.postmortems.public_version import SECTIONS, render_public_document
from apps.rollbacks.proposals import prepare_flag_restoration, propose_flag_restoration
from apps.status_pages.updates import lifecycle as updates
from apps.status_pages.updates.posting import apply_correction
from apps.timeline.audit_log import SYSTEM
from apps.timeline.event_kinds import EVENT_KINDS
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.editor_pages import EditorPage
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.rollbacks.conftest import ONLY_HOSTING, get_deployment_id, scenario
from tests.rollbacks.support.flags import FLAGS_ONLY

__all__ = ["scenario"]

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def publish(incident, ian, tom):
    def publish_latest():
        postmortem = lifecycle.start(incident, by=ian)
        number = postmortem.latest_revision.number
        lifecycle.review(postmortem, by=tom, number=number)
        return lifecycle.publish(postmortem, by=ian, number=number)

    return publish_latest


def render_both_versions(number=1):
    postmortem = Postmortem.objects.get()
    revision = postmortem.revisions.get(number=number)
    return export_markdown(postmortem.incident, revision) + render_public_document(
        postmortem.incident, revision, SECTIONS
    )


def correct_start(incident, by):
    corrections.correct(incident, by=by, started_at=incident.resolved_at - timedelta(hours=9))


def rename(incident, by):
    corrections.correct(incident, by=by, title="Exports fail")


def raise_severity(incident, by):
    incidents.change_severity(incident, by=by, severity="P0", reason="Everyone was affected")


def reopen(incident, by):
    incidents.reopen(incident, by=by, reason="It is back")


def move(incident, by):
    scope_changes.move(incident, create_production_environment(incident.organisation, slug="api"), by=by)


def merge_duplicate(incident, by):
    duplicate = incidents.resolve(IncidentFactory(environment=incident.environment), by=by)
    merging.merge(duplicate, incident, by=by)


def test_fact_event_kinds_exist():
    assert set(staleness.FACT_EVENT_KINDS) <= set(EVENT_KINDS)


@pytest.mark.parametrize("change", [correct_start, rename, raise_severity, reopen, move, merge_duplicate])
def test_changed_fact_marks_the_document_without_changing_it(change, incident, ian, publish):
    publish()
    reviewed_text = render_both_versions()
    assert staleness.find_out_of_date([incident]) == set()
    change(incident, ian)
    assert render_both_versions() == reviewed_text
    assert staleness.find_out_of_date([incident]) == {incident.pk}


def test_every_rendering_is_marked(incident, ian, publish, browser_for, api_client_for):
    url = publish().get_absolute_url()
    correct_start(incident, ian)
    api = api_client_for(ian)
    response = api.get(f"/incidents/{incident.pk}/postmortem").json()
    assert response["out_of_date"]
    assert "start time" in response["changes"][0]
    assert api.get(f"/incidents/{incident.pk}/postmortem/public").json()["out_of_date"]
    browser = browser_for(ian)
    for path in (url, f"{url}edit/", f"{url}file/", f"{url}public/", reverse("postmortems:list")):
        assert "Out of date" in browser.get(path).content.decode()
    public_text = browser.get(f"{url}public/?format=md").content.decode()
    assert OUT_OF_DATE_NOTICE in public_text
    assert ian.name not in public_text


def test_new_revision_updates_generated_text_and_keeps_edits(incident, ian, publish, browser_for):
    lifecycle.revise(lifecycle.start(incident, by=ian), by=ian, based_on=1, changes={"impact": "Agencies."})
    url = f"{publish().get_absolute_url()}edit/"
    reviewed_text = render_both_versions(2)
    correct_start(incident, ian)
    assert EditorPage(browser_for(ian), url).press(operation="revise") == 200

    postmortem = publish()
    assert not staleness.is_out_of_date(postmortem)
    assert postmortem.latest_revision.impact == "Agencies."
    assert "after 9h" in render_both_versions(3)
    assert "| Time to close | 9h" in render_both_versions(3)
    assert render_both_versions(2) == reviewed_text


def test_changed_facts_block_review_and_publication(incident, ian, tom):
    postmortem = lifecycle.start(incident, by=ian)
    correct_start(incident, ian)
    with raises_code("postmortem_out_of_date"):
        lifecycle.review(postmortem, by=tom, number=1)
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={})
    lifecycle.review(postmortem, by=tom, number=2)
    reopen(incident, ian)
    with raises_code("postmortem_out_of_date"):
        lifecycle.publish(postmortem, by=ian, number=2)
    lifecycle.revise(postmortem, by=ian, based_on=2, changes={})
    with pytest.raises(ApplicationError, match="reopened"):
        lifecycle.review(postmortem, by=tom, number=3)


def test_routine_work_neither_changes_nor_marks_the_document(incident, ian, publish):
    postmortem = lifecycle.start(incident, by=ian)
    item = follow_ups.add_task(postmortem, by=ian, text="Rotate the key")
    draft_text = render_both_versions()
    publish()
    set_item_result(item, by=ian, result="done")
    follow_ups.add_task(postmortem, by=ian, text="Alert on expiry")
    notes.correct(notes.add_note(incident, by=ian, text="Later"), by=ian, text="Much later")
    incidents.close(incident, by=ian, reason="Done")
    Person.objects.filter(pk=ian.pk).update(name="Ian Renamed")
    with transaction.atomic():
        renaming.rename_service(incident.service, "storefront", by=SYSTEM)
        renaming.rename_environment(incident.environment, "live", by=SYSTEM)
    archiving.archive_service(incident.service, by=SYSTEM)
    Organisation.objects.update(time_zone="Asia/Tokyo")
    assert render_both_versions() == draft_text
    assert staleness.find_out_of_date([incident]) == set()


def test_update_is_shown_with_the_corrections_that_were_reviewed(incident, ian, publish):
    update = updates.post_update(incident, by=ian, audience="stakeholder", text="First text")
    correct_update = transaction.atomic(apply_correction)
    correct_update(update, "Second text", by=ian)
    correct_update(update, "Third text", by=ian)
    postmortem = publish()
    correct_update(update, "Fourth text", by=ian)
    assert render_both_versions().count("Third text") == 2
    assert staleness.is_out_of_date(postmortem)


def test_redacting_a_note_reaches_frozen_text(incident, ian, publish):
    note = notes.add_note(incident, by=ian, text="The password is hunter2")
    postmortem = publish()
    notes.correct(note, by=ian, text="It was hunter2")
    notes.correct(note, by=ian, text="The password was rotated")
    text = export_download(incident, postmortem.latest_revision)
    assert "hunter2" not in text
    assert "The password was rotated" in text
    assert OUT_OF_DATE_NOTICE in text


def test_erasure_reaches_frozen_text(incident, ian, publish):
    person = PersonFactory(organisation=incident.organisation, roles=["technical-lead"], name="Zelda")
    notes.add_note(incident, by=person, text="Restarted it")
    postmortem = lifecycle.start(incident, by=ian)
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": "Zelda found it."})
    follow_ups.add_task(postmortem, by=ian, text="Rotate the key", owner=person)
    publish()
    assert render_both_versions(2).count("Zelda") == 3
    erase(deactivate_person(person, by=SYSTEM), by=SYSTEM)
    assert "Zelda" not in render_both_versions(2)
    assert not staleness.is_out_of_date(postmortem)


def test_one_word_name_is_erased_from_snapshots_and_autosaves_but_not_time_zones(incident, ian, publish):
    organisation = incident.organisation
    Organisation.objects.update(time_zone="Australia/Sydney")
    start_freeze(organisation, by=ian, stops="deployments", scope="organisation", reason="Ask Sydney")
    Freeze.objects.update(time_zone="Australia/Sydney")
    postmortem = lifecycle.start(incident, by=ian)
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": "Sydney found it."})
    publish()
    WorkingCopy.objects.create(
        organisation=organisation,
        postmortem=postmortem,
        base=postmortem.latest_revision,
        edits={"causes": "Ask Sydney"},
    )
    assert ReviewSnapshot.objects.get().public_sections["causes"] == "Sydney found it."
    person = PersonFactory(organisation=organisation, name="Sydney")

    erase(deactivate_person(person, by=SYSTEM), by=SYSTEM)

    person.refresh_from_db()
    snapshot, freeze = ReviewSnapshot.objects.get(), Freeze.objects.get()
    assert "Sydney" not in person.name
    assert snapshot.public_sections["causes"] == f"{person.name} found it."
    assert WorkingCopy.objects.get().edits["causes"] == freeze.reason == f"Ask {person.name}"
    assert snapshot.time_zone == freeze.time_zone == "Australia/Sydney"


def test_review_by_an_earlier_version_is_read_from_the_audit_log(incident, ian, publish, monkeypatch):
    monkeypatch.setattr(lifecycle, "_create_snapshot", lambda incident, revision: None)
    postmortem = publish()
    reviewed_text = render_both_versions()
    assert UNSTORED_METRICS_NOTICE in reviewed_text
    assert not staleness.is_out_of_date(postmortem)
    rename(incident, ian)
    assert render_both_versions() == reviewed_text
    assert staleness.is_out_of_date(postmortem)


def test_snapshot_is_immutable(publish):
    publish()
    with pytest.raises(DatabaseError), transaction.atomic():
        ReviewSnapshot.objects.update(metrics_table="")


def test_details_tag_does_not_cut_the_page(incident, ian, browser_for):
    postmortem = lifecycle.start(incident, by=ian)
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"impact": "Log:\n<details>\nAfter the tag"})
    assert "After the tag" in browser_for(ian).get(postmortem.get_absolute_url()).content.decode()


def test_confirming_the_alert_is_routine_but_changing_the_verdict_is_not(incident, ian, publish):
    IncidentDetection.objects.create(organisation=incident.organisation, incident=incident, severity="P1")
    postmortem = publish()
    set_verdict(incident, by=ian, is_real=True)
    assert not staleness.is_out_of_date(postmortem)
    set_verdict(incident, by=ian, is_real=False)
    assert staleness.is_out_of_date(postmortem)
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={})
    postmortem = publish()
    set_verdict(incident, by=ian, is_real=True)
    assert staleness.is_out_of_date(postmortem)


def resolve_and_publish(scenario):
    scenario.incident = incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    reviewer = PersonFactory(organisation=scenario.organisation, roles=["technical-lead"])
    postmortem = lifecycle.start(scenario.incident, by=scenario.rae)
    lifecycle.review(postmortem, by=reviewer, number=1)
    return lifecycle.publish(postmortem, by=scenario.rae, number=1)


def test_rollback_after_publication_needs_a_new_revision(scenario):
    postmortem = resolve_and_publish(scenario)
    reviewed_text = render_both_versions()
    scenario.incident = incidents.reopen(scenario.incident, by=scenario.rae, reason="It is back")
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    assert render_both_versions() == reviewed_text
    success = scenario.incident.events.get(kind="rollback.succeeded")
    assert success.text in staleness.list_changes(scenario.incident, postmortem.latest_revision)

    incidents.resolve(scenario.incident, by=scenario.rae, anyway=True)
    revision = lifecycle.revise(postmortem, by=scenario.rae, based_on=1, changes={})
    assert run.reference in revision.summary
    assert success.seq in revision.event_seqs


def test_deploying_the_fix_after_publication_is_routine(scenario):
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    postmortem = resolve_and_publish(scenario)
    reference = get_deployment_id(scenario, "v2.30.3")
    fix = DeploymentFactory(environment=scenario.environment, reference=reference, version="v2.30.3", hours_ago=50)
    playbook = ONLY_HOSTING.replace("only-hosting", "fix").replace("hosting.rollback", "hosting.promote")
    run = scenario.propose(f"{playbook}kind: forward", target=fix)
    assert scenario.run(scenario.approve(run)).state == "succeeded"
    assert not staleness.is_out_of_date(postmortem)


def test_turning_a_flag_back_on_is_not_routine(scenario):
    run = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    postmortem = resolve_and_publish(scenario)
    scenario.approve(propose_flag_restoration(run, prepare_flag_restoration(run, by=scenario.rae)))
    assert staleness.is_out_of_date(postmortem)


def test_action_items_from_a_playbook_are_listed(incident, ian, publish):
    create_checklist(
        incident, None, "Action items", [{"text": "Add a smoke test"}], by=SYSTEM, kind=ChecklistKind.ACTION_ITEMS
    )
    follow_ups.add_task(publish(), by=ian, text="Alert on expiry")
    assert "- [ ] Add a smoke test" in render_both_versions()
    assert "Alert on expiry" not in render_both_versions()


def test_api_client_can_publish_after_a_correction(incident, ian, tom, api_client_for):
    path = f"/incidents/{incident.pk}/postmortem"
    assert api_client_for(ian).post(path, {}).status_code == 201
    correct_start(incident, ian)
    assert api_client_for(ian).post(f"{path}/revisions", {"based_on": 1}).json()["number"] == 2
    assert api_client_for(tom).post(f"{path}/review", {"number": 2}).status_code == 201
    published = api_client_for(ian).post(f"{path}/publication", {"number": 2}).json()
    assert published["state"] == "published"
    assert not published["out_of_date"]


def test_events_of_a_duplicate_are_labelled(incident, ian, publish):
    postmortem = publish()
    merge_duplicate(incident, ian)
    resolution = f"{ian.name} resolved the incident (INC-2)"
    assert resolution in staleness.list_changes(incident, postmortem.latest_revision)
    revision = lifecycle.revise(postmortem, by=ian, based_on=1, changes={})
    assert export_markdown(incident, revision).count(resolution) == 1
