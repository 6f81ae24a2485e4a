"""Two people edit one post-mortem, and no edit is lost."""

from __future__ import annotations

import random

import pytest

from apps.core.exceptions import ForbiddenError
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.timeline import notes
from apps.postmortems import follow_ups, lifecycle, timeline_selection, working_copy
from apps.postmortems.history import IncidentHistory
from apps.postmortems.models import SECTION_TITLES, Postmortem
from tests.editor_pages import EditorPage
from tests.incidents.factories import IncidentFactory
from tests.support.clients import sign_in

pytestmark = pytest.mark.django_db(transaction=True)  # events get their sequence numbers on commit


@pytest.fixture
def postmortem(incident, ian):
    return lifecycle.start(incident, by=ian)


def open_editor(postmortem, person):
    return EditorPage(sign_in(person), f"{postmortem.get_absolute_url()}edit/")


def test_conflict_names_the_author_and_resolving_it_keeps_other_sections(postmortem, ian, tom):
    page = open_editor(postmortem, ian)
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "Nobody looked", "impact": "Agencies"})
    lifecycle.revise(postmortem, by=ian, based_on=2, changes={"went_well": "Paging"})
    assert page.fill({"causes": "The key", "summary": "Links failed"}).press(operation="revise") == 409
    assert "You, on this page The key Keep mine Tom Lead Nobody looked Keep theirs" in page.text
    assert page.press(operation="revise") == 409

    # A choice does not overwrite a text that the user has not seen.
    lifecycle.revise(postmortem, by=tom, based_on=3, changes={"causes": "No alert"})
    assert page.press(keep=f"ours:{page.response.context['form'].conflicts[0].key}") == 409
    assert page.keep("ours") == 200
    page.press(operation="revise")
    latest = postmortem.latest_revision
    assert [latest.summary, latest.impact, latest.causes, latest.went_well] == [
        "Links failed",
        "Agencies",
        "The key",
        "Paging",
    ]


def test_unseen_review_or_publication_is_withdrawn_only_after_a_warning(postmortem, ian, tom):
    page = open_editor(postmortem, ian).fill({"causes": "The key"})
    for advance, state in ((lifecycle.review, "reviewed"), (lifecycle.publish, "published")):
        advance(postmortem, by=tom, number=1)
        page.press(operation="revise")
        assert f"was {state} while you were editing" in page.text
        assert (Postmortem.objects.get().state, page["causes"]) == (state, "The key")
    assert page.press(operation="revise") == 200
    assert (Postmortem.objects.get().state, postmortem.latest_revision.causes) == ("draft", "The key")


def test_edit_survives_a_merge_and_a_reopening(postmortem, incident, environment, ian, tom):
    page = open_editor(postmortem, ian)
    merging.merge(incidents.resolve(IncidentFactory(environment=environment, by=tom), by=tom), incident, by=tom)
    corrections.correct(incident, by=tom, title="Some share links fail")
    incidents.reopen(incident, by=tom, reason="It is back")
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={})
    regenerated_events = postmortem.latest_revision.event_seqs
    assert page.fill({"summary": "Links failed"}).press(operation="revise") == 409
    assert "Generated from the timeline Some share links fail" in page.text
    page.keep("ours")
    page.press(operation="revise")
    latest = postmortem.latest_revision
    assert (latest.summary, latest.event_seqs) == ("Links failed", regenerated_events)


def test_saving_keeps_a_selected_event_that_is_not_a_candidate(postmortem, incident, ian):
    started_event = IncidentHistory(incident).events.get(kind="postmortem.begun").seq
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"chosen": [started_event]})
    assert open_editor(postmortem, ian).fill({"causes": "The key"}).press(operation="revise") == 200
    assert postmortem.latest_revision.event_seqs == [started_event]


def test_restoring_an_action_item_shows_it_without_saving(postmortem, incident, ian, tom):
    page = open_editor(postmortem, ian)
    task = {"text": "Check it", "owner": tom.pk, "due_on": incident.resolved_at.date(), "operation": "restore"}
    assert "Check it" in page.client.post(f"{postmortem.get_absolute_url()}tasks/", task).text
    assert not follow_ups.list_tasks(incident)
    assert page.client.get(f"{postmortem.get_absolute_url()}tasks/").url == postmortem.get_absolute_url()


def test_api_conflict_has_their_text_and_revision(api_client_for, postmortem, incident, ian, tom):
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "Nobody looked", "chosen": []})
    body = {"based_on": 1, "causes": "The key", "timeline_events": postmortem.revisions.last().event_seqs[:1]}
    problem = api_client_for(ian).post(f"/incidents/{incident.pk}/postmortem/revisions", body).json()
    assert (problem["status"], problem["code"]) == (409, "changed_meanwhile")
    assert (problem["number"], problem["theirs"]) == (2, {"causes": "Nobody looked"})


def test_interleaved_edits_are_saved_or_shown_in_a_conflict(postmortem, incident, ian, tom):
    rng = random.Random(7)
    for index in range(3):
        notes.add_note(incident, by=ian, text=f"Note {index}")
    event_numbers = [event.seq for event in timeline_selection.list_candidates(incident)]
    pages = {person: open_editor(postmortem, person) for person in (ian, tom)}
    texts = {name: getattr(postmortem.latest_revision, name) for name in SECTION_TITLES}
    selected = set(postmortem.latest_revision.event_seqs)
    authors, conflict_count = {}, 0

    for turn in range(10):
        person = rng.choice([ian, tom])
        page = pages[person]
        edits = {name: f"Edit {turn} of {name}" for name in rng.sample(list(SECTION_TITLES), 2)}
        conflicting = [name for name in SECTION_TITLES if name in edits and page[name] != texts[name]]
        has_unseen_text = any(page[name] != texts[name] for name in SECTION_TITLES)
        toggled = rng.choice(event_numbers)
        checked = {int(number) for number in page.data.get("chosen", [])} ^ {toggled}
        status = page.fill({**edits, "chosen": sorted(checked)}).press(operation="revise")

        assert status == (409 if conflicting else 200)
        for name in conflicting:
            assert f"{edits[name]} Keep mine {authors[name]} {texts[name]} Keep theirs" in page.text
        conflict_count += len(conflicting)
        side = rng.choice(["ours", "theirs"])
        if conflicting:
            assert page.keep(side) == 200
        if has_unseen_text:
            page.press(operation="revise")
        saved = {name: text for name, text in edits.items() if side == "ours" or name not in conflicting}
        texts |= saved
        authors |= dict.fromkeys(saved, person.name)
        selected = selected | {toggled} if toggled in checked else selected - {toggled}
        assert lifecycle.get_content(postmortem.latest_revision) == {**texts, "chosen": sorted(selected)}
        pages[person] = EditorPage(page.client, f"{postmortem.get_absolute_url()}edit/")
    assert conflict_count


def test_autosave_changes_no_revision_publication_or_audit_log(postmortem, incident, ian, tom):
    page = open_editor(postmortem, ian)
    lifecycle.publish(lifecycle.review(postmortem, by=tom, number=1), by=tom, number=1)
    event_count = IncidentHistory(incident).events.count()
    for text in ("The ", "The key\r\nwas", "The key expired"):
        assert page.type({"causes": text}) == 200
    assert open_editor(postmortem, tom)["causes"] == "The key expired"
    assert "The key expired" not in page.client.get(postmortem.get_absolute_url()).text
    assert (Postmortem.objects.get().state, postmortem.revisions.count()) == ("published", 1)
    assert IncidentHistory(incident).events.count() == event_count


def test_autosaves_of_two_editors_merge_or_conflict(postmortem, ian, tom):
    first, second = open_editor(postmortem, ian), open_editor(postmortem, tom)
    assert second.type({"impact": "Agencies"}) == first.type({"causes": "The"}) == first.type({"causes": "Key"}) == 200
    assert first.type({"impact": "Everyone"}) == 409
    assert "Tom Lead Agencies" in first.text
    first.keep("theirs")
    first.press(operation="revise")
    latest = postmortem.latest_revision
    assert (latest.number, latest.impact, latest.causes) == (2, "Agencies", "Key")
    assert not working_copy.has_edits(postmortem)


def test_autosaved_text_conflicts_with_a_later_api_revision(postmortem, ian, tom):
    open_editor(postmortem, ian).type({"causes": "The key"})
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "No alert", "impact": "Agencies"})
    page = open_editor(postmortem, ian)
    assert page.press(operation="revise") == 409
    page.keep("ours")
    assert (page["causes"], page["impact"]) == ("The key", "Agencies")


def test_only_edits_that_the_user_has_seen_are_discarded(postmortem, ian, tom):
    page = open_editor(postmortem, ian)
    open_editor(postmortem, tom).type({"causes": "The key"})
    page.press(operation="discard")
    assert page["causes"] == "The key"
    page.press(operation="discard")
    assert not working_copy.has_edits(postmortem)


def test_base_must_be_valid_content(postmortem, ian):
    page = open_editor(postmortem, ian)
    assert page.type({"base": "[1]", "causes": "The key"}) == 422


@pytest.mark.parametrize("their_operation", ["save", "revise"])
def test_unseen_text_is_shown_before_it_becomes_a_revision(postmortem, ian, tom, their_operation):
    page = open_editor(postmortem, ian)
    open_editor(postmortem, tom).fill({"impact": "Agencies"}).press(operation=their_operation)
    latest = postmortem.latest_revision

    page.fill({"causes": "The key"}).press(operation="request_review")

    assert postmortem.latest_revision == latest
    assert (page["impact"], page["causes"]) == ("Agencies", "The key")
    page.press(operation="revise")
    assert (postmortem.latest_revision.author, postmortem.latest_revision.causes) == (ian, "The key")


@pytest.mark.parametrize("their_edit", [{}, {"went_well": "Paging"}, {"chosen": []}])
def test_requesting_a_review_keeps_the_writer_as_author(postmortem, ian, tom, their_edit):
    open_editor(postmortem, tom).fill({"causes": "The key had expired"}).press(operation="save")
    open_editor(postmortem, ian).fill(their_edit).press(operation="request_review")
    assert (postmortem.latest_revision.number, postmortem.latest_revision.author) == (2, tom)
    with pytest.raises(ForbiddenError):
        lifecycle.review(postmortem, by=tom, number=2)
    assert lifecycle.review(postmortem, by=ian, number=2).reviewer == ian


def test_regenerating_an_outdated_revision_keeps_its_author(postmortem, incident, ian, tom):
    lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "The key had expired"})
    corrections.correct(incident, by=ian, title="Exports fail")
    open_editor(postmortem, ian).press(operation="request_review")
    assert (postmortem.latest_revision.number, postmortem.latest_revision.author) == (3, tom)
