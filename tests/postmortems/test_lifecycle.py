"""A postmortem is made of the record, written by several people, read by another one, and keeps every wording."""

from __future__ import annotations

import re
from html import escape
from io import BytesIO
from zipfile import ZipFile

import pytest
from django.db import DatabaseError, transaction
from markdown_it import MarkdownIt

from apps.communications.models import Notice
from apps.communications.notifications import delivery
from apps.incidents import corrections, notes, terms
from apps.incidents.commitments import open_pledges
from apps.postmortems import evidence, follow_ups, lifecycle
from apps.postmortems.document import markdown_of
from apps.postmortems.html_as_text import without_html
from apps.postmortems.meeting import calendar_file, those_who_were_there
from apps.postmortems.models import Postmortem, Wording
from apps.postmortems.public_version import document_for_outside
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def postmortem(incident, ian):
    return lifecycle.begin(incident, by=ian)


def test_the_first_draft_is_made_of_what_the_record_knows(incident, postmortem, ian):
    text = markdown_of(incident, postmortem.newest)
    assert "Share links fail for agencies (P1; portal, production), from " in text
    assert "About 65 % of users were affected." in text
    assert "- Time to detection: 9 min; the target is 5 min." in postmortem.newest.went_badly
    assert f"{ian.name} declared P1: Share links fail for agencies" in text
    assert lifecycle.begin(incident, by=ian) == postmortem


def test_readers_outside_get_no_names_and_nothing_internal(incident, postmortem, ian, tom):
    terms.name_clients(incident.organisation, by=SYSTEM, names=["Northwind Ltd"])
    corrections.correct(incident, by=ian, title="Some share links fail")
    words = f"{tom.name} told Northwind Ltd by x@y.example (INC-4). Tom was right, see https://wiki.example/a."
    lifecycle.revise(postmortem, by=ian, based_on=1, words={"causes": words, "went_badly": "Secret"})
    text = document_for_outside(incident, Postmortem.objects.get(pk=postmortem.pk).newest)
    assert "a colleague told a client by [left out]. Tom was right, see [left out]" in text
    assert "We declared P1: Some share links fail" in text
    assert "corrected" not in text
    assert "Secret" not in text
    assert ian.name not in text


def test_the_meeting_invites_those_who_were_there_by_a_calendar_file(incident, ian, tom):
    notes.note(incident, by=tom, text="I looked")
    text = calendar_file(incident, database_now(), those_who_were_there(incident), by=ian)
    assert max(len(line.encode()) for line in text.split("\r\n")) <= 75
    whole = text.replace("\r\n ", "")
    assert f"mailto:{tom.email}" in whole
    assert "SUMMARY:Post-mortem of INC-1: Share links fail for agencies" in whole


def test_the_evidence_of_an_incident_is_one_file(incident, postmortem, ian):
    notes.note(incident, by=ian, text="Seen", files=[notes.File("seen.txt", b"500")])
    packed = ZipFile(BytesIO(evidence.answer(incident).content))
    names = [name.rpartition("-")[2] if name.startswith("files/") else name for name in packed.namelist()]
    assert {"incident.json", "timeline.json", "postmortem.md", "record.jsonl", "seen.txt", "SHA256SUMS"} <= set(names)
    assert "Seen" in packed.read("timeline.json").decode()


def test_the_document_lets_no_html_through(incident, postmortem, ian):
    """Read by a real reader of CommonMark, which takes a tag for one behind a blank, a backslash and a false fence."""
    tag = "<img src=https://example.com/x>"
    words = f"{tag}\n {tag} \\{tag}\n- `{tag}` is code, ``{tag}` is not\n\n```\n{tag}\n```\n<!-- {tag}\n\n2 < 3"
    lifecycle.revise(postmortem, by=ian, based_on=1, words={"causes": words, "impact": "~~~\n```\n~~~"})
    html = MarkdownIt("commonmark").render(markdown_of(incident, Postmortem.objects.get(pk=postmortem.pk).newest))
    assert "<img" not in html
    assert "<!--" not in html
    assert f"<code>{escape(tag)}</code> is code" in html
    assert "2 &lt; 3" in html


@pytest.mark.parametrize("text", ["```\n<b>\n````x\n<i>", "- ```\n<b>\n", "\\`<b>`", "`a\n\n`<b>`", "    ```\n<b>"])
def test_what_only_looks_like_code_is_text_as_well(text):
    assert not re.search("<[bi]>", MarkdownIt("commonmark").render(without_html(text)))


def test_nothing_is_learned_before_it_is_over(environment, ian):
    with pytest.raises(Refused, match="Resolve it first"):
        lifecycle.begin(IncidentFactory(environment=environment), by=ian)


def test_two_write_at_once_and_nothing_is_lost(postmortem, ian, tom):
    lifecycle.revise(postmortem, by=ian, based_on=1, words={"causes": "The key was changed."})
    merged = lifecycle.revise(postmortem, by=tom, based_on=1, words={"impact": "Agencies."})
    assert (merged.causes, merged.impact) == ("The key was changed.", "Agencies.")
    with pytest.raises(Refused, match="Put both together") as refused:
        lifecycle.revise(postmortem, by=tom, based_on=1, words={"causes": "Nobody looked."})
    assert refused.value.extra["theirs"] == {"causes": "The key was changed."}
    assert postmortem.newest.number == 3


def test_somebody_else_reads_it_before_it_is_published_and_new_words_are_read_again(postmortem, ian, tom):
    with pytest.raises(Refused, match="Somebody else has to read it first"):
        lifecycle.publish(postmortem, by=ian, number=1)
    with pytest.raises(Forbidden, match="You wrote"):
        lifecycle.review(postmortem, by=ian, number=1)
    lifecycle.review(postmortem, by=tom, number=1)
    assert lifecycle.publish(postmortem, by=ian, number=1).state == "published"
    lifecycle.revise(postmortem, by=ian, based_on=1, words={"causes": "More is known."})
    postmortem = Postmortem.objects.get(pk=postmortem.pk)
    assert (postmortem.state, postmortem.reviewer) == ("draft", None)
    with pytest.raises(Refused, match="Read revision 2"):
        lifecycle.review(postmortem, by=tom, number=1)


def test_what_was_written_never_changes(postmortem):
    with pytest.raises(DatabaseError), transaction.atomic():
        Wording.objects.filter(postmortem=postmortem).update(causes="Nothing happened")


def test_its_timeline_tells_events_of_this_incident_only(postmortem, ian):
    declared = postmortem.newest.chosen[0]
    told = lifecycle.revise(postmortem, by=ian, based_on=1, words={"chosen": [declared]})
    assert told.chosen == [declared]
    with pytest.raises(Unacceptable, match="does not belong"):
        lifecycle.revise(postmortem, by=ian, based_on=2, words={"chosen": [999_999]})


def test_a_task_is_a_promise_and_an_issue_in_the_tracker(postmortem, incident, ian, tom):
    due = database_now().date()
    follow_ups.add_task(postmortem, by=ian, text="Check the key", owner=tom, due_on=due, tracked=True)
    assert [(one.what, one.owner) for one in open_pledges(incident)] == [("Check the key", "Tom Lead")]
    assert delivery.deliver_due() == 1
    issue = Notice.objects.get()
    assert issue.external_url.startswith("https://linear.app/")
    assert [task.issue for task in follow_ups.tasks_of(incident)] == [issue]
    assert "- [ ] Check the key, Tom Lead, by " in markdown_of(incident, postmortem.newest)
