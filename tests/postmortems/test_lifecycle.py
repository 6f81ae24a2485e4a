"""A postmortem is drafted from the audit log, edited by several people, peer-reviewed and versioned."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime
from html import escape
from io import BytesIO
from uuid import uuid4
from zipfile import ZipFile

import pytest
from django.db import DatabaseError, transaction
from markdown_it import MarkdownIt

from apps.checklists import lifecycle as checklists
from apps.checklists.models import Checklist, ChecklistKind
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.follow_ups.commitments import list_open_follow_ups
from apps.incidents.lifecycle import corrections, terms
from apps.incidents.timeline import notes
from apps.notifications.models import Notification
from apps.postmortems import draft, evidence, follow_ups, lifecycle
from apps.postmortems.document import export_markdown
from apps.postmortems.html_as_text import escape_html
from apps.postmortems.meeting import list_participants, render_calendar
from apps.postmortems.models import Postmortem, PostmortemRevision
from apps.postmortems.public_version import render_public_document
from apps.timeline.audit_log import SYSTEM
from tests.communications.support.worker import deliver_messages
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory

pytestmark = [pytest.mark.core, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def postmortem(incident, ian):
    return lifecycle.start(incident, by=ian)


def test_first_draft_is_generated_from_audit_log(incident, postmortem, ian):
    text = export_markdown(incident, postmortem.latest_revision)
    assert "Share links fail for agencies (P1; portal, production). Started " in text
    assert "About 65% of users were affected." in text
    assert "| Time to declare | 9m | 5m |" in text
    assert postmortem.latest_revision.causes == ""
    assert f"{ian.name} declared P1: Share links fail for agencies" in text
    # Starting again returns the existing postmortem.
    assert lifecycle.start(incident, by=ian) == postmortem


def test_summary_gives_the_elapsed_time_across_a_clock_change(incident):
    incident.organisation.time_zone = "Europe/Berlin"
    incident.started_at = datetime(2026, 10, 25, 0, 0, tzinfo=UTC)
    incident.resolved_at = datetime(2026, 10, 25, 2, 0, tzinfo=UTC)
    assert "02:00 CEST, resolved 03:00 CET, after 2h" in draft._draft_summary(incident)


def test_external_version_omits_a_whole_url_that_contains_a_client_name(incident, postmortem, ian):
    terms.set_clients(incident.organisation, by=SYSTEM, names=["Acme"])
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": "See https://wiki.example/Acme/contract-7"})
    text = render_public_document(incident, Postmortem.objects.get(pk=postmortem.pk).latest_revision)
    assert "See [redacted]" in text
    assert "contract-7" not in text


def test_external_version_omits_names_and_internal_details(incident, postmortem, ian, tom):
    terms.set_clients(incident.organisation, by=SYSTEM, names=["Northwind Ltd"])
    corrections.correct(incident, by=ian, title="Some share links fail")
    causes = f"{tom.name} told Northwind Ltd by x@y.example (INC-4). Tom was right, see https://wiki.example/a."
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": causes, "went_badly": "Secret"})
    text = render_public_document(incident, Postmortem.objects.get(pk=postmortem.pk).latest_revision)
    assert "a colleague told a client by [redacted]. Tom was right, see [redacted]" in text
    assert "We declared P1: Some share links fail" in text
    assert "changed the title" not in text
    assert "Secret" not in text
    assert ian.name not in text


def test_calendar_file_invites_participants(incident, ian, tom):
    notes.add_note(incident, by=tom, text="I looked")
    text = render_calendar(incident, database_now(), list_participants(incident), by=ian)
    assert max(len(line.encode()) for line in text.split("\r\n")) <= 75  # RFC 5545 line folding
    unfolded = text.replace("\r\n ", "")
    assert f"mailto:{tom.email}" in unfolded
    assert "SUMMARY:INC-1 post-mortem: Share links fail for agencies" in unfolded


def test_evidence_is_exported_as_one_zip(incident, postmortem, ian):
    notes.add_note(incident, by=ian, text="Seen", files=[notes.UploadedAttachment("seen.txt", b"500")])
    archive = ZipFile(BytesIO(evidence.build_response(incident).content))
    # Attachments are stored as files/<prefix>-<name>; keep only the name.
    names = [name.rpartition("-")[2] if name.startswith("files/") else name for name in archive.namelist()]
    assert {"incident.json", "timeline.json", "postmortem.md", "record.jsonl", "seen.txt", "SHA256SUMS"} <= set(names)
    assert "Seen" in archive.read("timeline.json").decode()


def test_markdown_export_escapes_html(incident, postmortem, ian):
    """Uses a real CommonMark parser, which recognises tags after a space, a backslash or a fake fence."""
    tag = "<img src=https://example.com/x>"
    causes = f"{tag}\n {tag} \\{tag}\n- `{tag}` is code, ``{tag}` is not\n\n```\n{tag}\n```\n<!-- {tag}\n\n2 < 3"
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": causes, "impact": "~~~\n```\n~~~"})
    html = MarkdownIt("commonmark").render(
        export_markdown(incident, Postmortem.objects.get(pk=postmortem.pk).latest_revision)
    )
    assert "<img" not in html
    assert "<!--" not in html
    assert f"<code>{escape(tag)}</code> is code" in html
    assert "2 &lt; 3" in html


@pytest.mark.parametrize("text", ["```\n<b>\n````x\n<i>", "- ```\n<b>\n", "\\`<b>`", "`a\n\n`<b>`", "    ```\n<b>"])
def test_html_in_fake_code_blocks_is_escaped(text):
    assert not re.search("<[bi]>", MarkdownIt("commonmark").render(escape_html(text)))


def test_postmortem_requires_resolved_incident(environment, ian):
    with pytest.raises(ApplicationError, match="Resolve the incident before starting"):
        lifecycle.start(IncidentFactory(environment=environment), by=ian)


def test_concurrent_edits_merge_unless_same_field_changed(postmortem, ian, tom):
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": "The key was changed."})
    merged = lifecycle.revise(postmortem, by=tom, based_on=1, changes={"impact": "Agencies."})
    assert (merged.causes, merged.impact) == ("The key was changed.", "Agencies.")
    with raises_code("changed_meanwhile") as exc_info:
        lifecycle.revise(postmortem, by=tom, based_on=1, changes={"causes": "Nobody looked."})
    # "theirs" holds the saved values of the conflicting fields.
    assert exc_info.value.extra["theirs"] == {"causes": "The key was changed."}
    assert postmortem.latest_revision.number == 3


def test_publishing_requires_peer_review_and_edits_reset_it(postmortem, ian, tom):
    with pytest.raises(ApplicationError, match="Another user must review it first"):
        lifecycle.publish(postmortem, by=ian, number=1)
    with pytest.raises(ForbiddenError, match="your own revision"):
        lifecycle.review(postmortem, by=ian, number=1)
    lifecycle.review(postmortem, by=tom, number=1)
    assert lifecycle.publish(postmortem, by=ian, number=1).state == "published"
    # An edit resets the review.
    lifecycle.revise(postmortem, by=ian, based_on=1, changes={"causes": "More is known."})
    postmortem = Postmortem.objects.get(pk=postmortem.pk)
    assert (postmortem.state, postmortem.reviewer) == ("draft", None)
    with pytest.raises(ApplicationError, match="Review revision 2"):
        lifecycle.review(postmortem, by=tom, number=1)


def test_revisions_are_immutable(postmortem):
    with pytest.raises(DatabaseError), transaction.atomic():
        PostmortemRevision.objects.filter(postmortem=postmortem).update(causes="Nothing happened")


def test_timeline_accepts_only_events_of_its_incident(postmortem, ian):
    # "chosen" is the sequence numbers of the audit events to show in the timeline.
    declared_event = postmortem.latest_revision.event_seqs[0]
    revision = lifecycle.revise(postmortem, by=ian, based_on=1, changes={"chosen": [declared_event]})
    assert revision.event_seqs == [declared_event]
    with pytest.raises(InvalidInputError, match="does not belong"):
        lifecycle.revise(postmortem, by=ian, based_on=2, changes={"chosen": [999_999]})


@pytest.mark.parametrize("due_on", [date.min, date.max])
def test_task_with_an_implausible_due_date_is_rejected(postmortem, ian, due_on):
    with pytest.raises(InvalidInputError) as raised:
        follow_ups.add_task(postmortem, by=ian, text="Check the key", due_on=due_on)
    assert raised.value.extra["field"] == "due_on"


def test_task_creates_follow_up_and_tracker_issue(postmortem, incident, ian, tom):
    due_on = database_now().date()
    follow_ups.add_task(postmortem, by=ian, text="Check the key", owner=tom, due_on=due_on, tracked=True)
    assert [(follow_up.title, follow_up.owner) for follow_up in list_open_follow_ups(incident)] == [
        ("Check the key", "Tom Lead")
    ]
    deliver_messages()
    issue = Notification.objects.exclude(deduplication_key__startswith="assignment:").get()
    assert issue.external_url.startswith("https://linear.app/")
    assert [task.issue for task in follow_ups.list_tasks(incident)] == [issue]
    assert "- [ ] Check the key, Tom Lead, due " in export_markdown(incident, postmortem.latest_revision)


def test_due_date_is_the_entered_day_west_of_utc(postmortem, incident, ian):
    for organisation in (incident.organisation, postmortem.incident.organisation):
        organisation.time_zone = "America/Los_Angeles"
    follow_ups.add_task(postmortem, by=ian, text="Check the key", due_on=date(2031, 3, 14))
    assert "due 14 March 2031" in export_markdown(incident, postmortem.latest_revision)


@pytest.mark.parametrize("rollback_id", [None, uuid4()], ids=["general", "playbook"])
def test_title_does_not_make_a_checklist_action_items(postmortem, incident, ian, rollback_id):
    checklists.create_checklist(incident, rollback_id, ChecklistKind.ACTION_ITEMS.label, [{"text": "Look"}], by=ian)
    item = follow_ups.add_task(postmortem, by=ian, text="Alert on key expiry")
    assert [task.item for task in follow_ups.list_tasks(incident)] == [item]


def test_action_items_are_found_by_kind(postmortem, incident, ian):
    old_item = checklists.add_item(incident, ChecklistKind.ACTION_ITEMS, by=ian, text="Rotate the key")
    Checklist.objects.filter(pk=old_item.checklist_id).update(title="Any title")
    new_item = follow_ups.add_task(postmortem, by=ian, text="Alert on key expiry")
    assert new_item.checklist == old_item.checklist
    assert [task.item for task in follow_ups.list_tasks(incident)] == [old_item, new_item]
