"""What each page of playbooks shows. Reads only."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from django.urls import reverse

from apps.accounts.models import Person, Role
from apps.accounts.rest_api import ListPage
from apps.playbooks import library, permissions, upkeep
from apps.playbooks.editor import drafts
from apps.playbooks.editor.forms import DraftForm, PublicationForm
from apps.playbooks.editor.new_steps import offered_steps
from apps.playbooks.editor.section_form import PartForm
from apps.playbooks.editor.sections import PARTS, Part
from apps.playbooks.editor.step_actions import digest_of_steps
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.file_format.difference import difference
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.review import asked_for_changes, needs_review, open_about
from apps.playbooks.views import as_rows
from apps.timeline.exceptions import Refused

LIVE = {
    "hx-trigger": "input changed delay:400ms",
    "hx-target": "#preview",
    "hx-swap": "outerHTML",
    "hx-include": "closest form",
}


def overview(playbooks: ListPage, person: Person) -> dict[str, Any]:
    """Return a page of the list of playbooks."""
    drafts, names = library.newest_drafts(playbooks), role_names(person.organisation_id)
    rows = [_overview_row(one, drafts.get(one.pk), names) for one in playbooks]
    return {"playbooks": playbooks.showing(rows), "may_edit": permissions.may_edit(person)}


def _overview_row(one: Playbook, draft: Revision | None, names: dict[str, str]) -> dict[str, Any]:
    shown = one.published or draft
    definition = library.definition_of(shown) if shown else None
    return {
        "playbook": one,
        "draft": draft,
        "definition": definition,
        "stale": list(upkeep.why_stale(one).values()),
        "who": as_rows.rules_of(definition, names)[0]["who"] if definition else "",
    }


def playbook(found: Playbook, shown: Revision | None, person: Person) -> dict[str, Any]:
    """Return the page of a playbook: what it does, who agrees, when it starts, its revisions."""
    return {
        "playbook": found,
        "shown": shown,
        "draft": library.newest_draft(found),
        "revisions": found.revisions.select_related("created_by", "published_by").defer("content"),
        "may_edit": permissions.may_edit(person),
        "may_publish": permissions.may_publish(person),
        "stale": list(upkeep.why_stale(found).values()),
        **(_contents(found, shown) if shown else {}),
    }


def revision(
    found: Playbook, shown: Revision, person: Person, form: PublicationForm, refusal: Refused | None = None
) -> dict[str, Any]:
    """Return the page of one revision with its text, what it changed, and what there is to say to publish it."""
    before = found.revisions.filter(number__lt=shown.number, state="published").first()
    changed = None
    if before is not None:
        definitions = library.definition_of(before), library.definition_of(shown)
        changed = difference(*definitions, old_text=before.content, new_text=shown.content)
    return {
        "playbook": found,
        "shown": shown,
        "before": before,
        "changed": _changes(changed),
        "form": form,
        "refusal": refusal,
        "reasons": [{**one, "at": datetime.fromisoformat(one["at"])} for one in shown.reasons],
        "may_edit": permissions.may_edit(person),
        "may_publish": permissions.may_publish(person),
        "is_live": found.published_id == shown.pk,
        "needs_review": shown.state != "published" and needs_review(shown.content, found, by=person),
        "question": open_about(shown).select_related("requester").first(),
        "sent_back": asked_for_changes(shown) if shown.state == "draft" else None,
        **_contents(found, shown),
    }


def editor(
    found: Playbook | None, form: DraftForm, content: str, person: Person, refusal: Refused | None
) -> dict[str, Any]:
    """Return the editor with the writer's text and everything that speaks about it."""
    number = form["number"].value()
    address = reverse("playbooks:preview", args=[found.slug]) if found else reverse("playbooks:preview_new")
    form.fields["content"].widget.attrs |= LIVE | {"hx-post": address}
    return {
        "playbook": found,
        "parts": PARTS,
        "here": "text",
        "form": form,
        "draft": library.newest_draft(found) if found and number else None,
        "refusal": refusal,
        "keep_url": address,
        "refused_difference": as_rows.sentences_of(refusal.extra.get("difference", ())) if refusal else [],
        "action": reverse("playbooks:draft", args=[found.slug]) if found else reverse("playbooks:create"),
        **preview(found, content, person),
    }


def step(
    found: Playbook,
    form: StepForm,
    content: str,
    position: int,
    person: Person,
    seen: dict[str, Any],
    refusal: Refused | None = None,
    kept: Any = None,
    typed: str = "",
) -> dict[str, Any]:
    """Return the page of one step: the list of steps, its form, and what the side of the editor says."""
    if refusal and refusal.code == "changed_meanwhile":
        form.began_from(seen)
    return {
        "form": form,
        "position": position,
        "arranged": digest_of_steps(content),
        "offered": offered_steps(found.organisation_id),
        **_editor_page(found, typed or content, "steps", person, refusal, kept),
    }


def part(
    found: Playbook,
    page: Part,
    form: PartForm,
    person: Person,
    refusal: Refused | None = None,
    kept: Any = None,
    typed: str = "",
) -> dict[str, Any]:
    """Return the page of one part: its fields, and what the side of the editor says of the draft."""
    content, _ = drafts.starting_text(found)
    return {"part": page, "form": form, **_editor_page(found, typed or content, page.slug, person, refusal, kept)}


def around(found: Playbook, here: str, person: Person) -> dict[str, Any]:
    """Return the head of the editor for a page that belongs to another app."""
    return _editor_page(found, drafts.starting_text(found)[0], here, person, None, None)


def _editor_page(
    found: Playbook, content: str, here: str, person: Person, refusal: Refused | None, kept: Any
) -> dict[str, Any]:
    """Return what every page of the editor shows around its form."""
    return {
        "parts": PARTS,
        "here": here,
        "refusal": refusal,
        "refused_difference": as_rows.sentences_of(refusal.extra.get("difference", ())) if refusal else [],
        "kept": kept,
        "draft": library.newest_draft(found),
        "only_save": True,
        **preview(found, content, person),
    }


def preview(found: Playbook | None, content: str, person: Person) -> dict[str, Any]:
    """Return the live side of the editor: findings, steps, difference to what is published."""
    catalogue = library.catalogue_for(person.organisation_id)
    shown = drafts.preview(content, found.published if found else None, catalogue)
    findings = [_leading(finding, found) for finding in as_rows.findings_of(shown)]
    return {
        "playbook": found,
        "preview": shown,
        "findings": findings,
        "steps": _marked(as_rows.rows_of(shown.definition, role_names(person.organisation_id)), findings)
        if shown.definition
        else [],
        "changed": _changes(shown.difference),
        "next_number": _next_number(found),
        "may_publish": permissions.may_publish(person) if found else None,
        "needs_review": bool(found and shown.definition and needs_review(content, found, by=person)),
    }


def _leading(finding: dict[str, Any], found: Playbook | None) -> dict[str, Any]:
    """Add to a finding where its line can be corrected."""
    if not finding["line"]:
        return finding
    page = reverse("playbooks:draft", args=[found.slug]) if found else ""
    return {**finding, "url": f"{page}#line-{finding['line']}", "link": "Show the line"}


def _marked(steps: list[dict[str, Any]], findings: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Add the worst finding to each step that has one."""
    worst = {one.get("step"): one["state"] for one in reversed(findings)}  # those that stop come first
    return [{**step, "state": worst.get(step["position"], "")} for step in steps]


def role_names(organisation_id: Any) -> dict[str, str]:
    """Return the names of the organisation's roles by slug."""
    return dict(Role.objects.filter(organisation_id=organisation_id).values_list("slug", "name"))


def _contents(found: Playbook, shown: Revision) -> dict[str, Any]:
    definition = library.definition_of(shown)
    names = role_names(found.organisation_id)
    steps = as_rows.rows_of(definition, names)
    return {
        "definition": definition,
        "steps": steps,
        "usual_seconds": sum(step["usual"] or 0 for step in steps),
        "rules": as_rows.rules_of(definition, names),
        "triggers": [as_rows.trigger_words(trigger) for trigger in definition.triggers],
    }


def _changes(changed: Any) -> dict[str, Any] | None:
    if changed is None:
        return None
    sentences, lines = as_rows.sentences_of(changed.sentences), as_rows.lines_of(changed)
    return {"sentences": sentences, "lines": lines, "is_empty": changed.is_empty}


def _next_number(found: Playbook | None) -> int:
    if found is None:
        return 1
    draft = library.newest_draft(found)
    if draft is not None:
        return draft.number
    newest = found.revisions.order_by("-number").first()
    return newest.number + 1 if newest else 1
