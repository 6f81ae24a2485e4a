"""Template contexts for the playbook pages. These functions do not write to the database."""

from __future__ import annotations

from datetime import datetime

from django.forms import BaseForm
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.evaluation import PolicyDecision
from apps.approvals.rules.slots import format_approvers
from apps.core.exceptions import ApplicationError
from apps.core.list_pages import ListPage
from apps.playbooks import library, permissions, upkeep
from apps.playbooks.definition.playbook import SEVERITIES, Definition
from apps.playbooks.editor import drafts
from apps.playbooks.editor.forms import DraftForm, PublicationForm
from apps.playbooks.editor.message_preview import list_placeholders
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.editor.sections import SECTIONS
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.file_format.difference import Difference, diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.review import (
    describe_weakening,
    find_reviewed_revision,
    list_open_reviews,
    needs_review,
    preview_review,
)
from apps.playbooks.views import message_previews, presenters, publishing
from apps.playbooks.views.presenters import FindingRow
from apps.playbooks.views.run_approvers import predict_policies

LISTED_SEVERITY = "P1"  # also the default of a dry run
LIVE_PREVIEW_ATTRS = {
    "hx-trigger": "input changed delay:400ms",
    "hx-target": "#preview",
    "hx-swap": "outerHTML",
    "hx-include": "closest form",
}


def build_list_context(playbooks: ListPage, person: Person) -> dict[str, object]:
    drafts = library.find_latest_drafts(playbooks)
    role_labels = get_role_names(person.organisation_id)
    reviews = {review.revision.playbook_id: review for review in list_open_reviews(list(playbooks))}
    revisions = {
        playbook.pk: revision for playbook in playbooks if (revision := playbook.published or drafts.get(playbook.pk))
    }
    policies = predict_policies(person, [(revision, LISTED_SEVERITY) for revision in revisions.values()])
    approvers = {pk: _format_policy(policy, role_labels) for pk, policy in zip(revisions, policies, strict=True)}
    rows = [
        {
            "playbook": playbook,
            "draft": drafts.get(playbook.pk),
            "review": reviews.get(playbook.pk),
            "definition": library.get_definition(revisions[playbook.pk]) if playbook.pk in revisions else None,
            "stale": list(upkeep.list_current_stale_reasons(playbook).values()),
            "approvers": approvers.get(playbook.pk, ""),
        }
        for playbook in playbooks
    ]
    return {"playbooks": playbooks.with_rows(rows), "may_edit": permissions.may_edit(person)}


def _format_policy(policy: PolicyDecision, role_labels: dict[str, str]) -> str:
    return format_approvers(policy.required_approvers, role_labels) or "No approval required"


def build_detail_context(playbook: Playbook, draft: Revision | None, person: Person) -> dict[str, object]:
    """Return the context of a playbook's page: its steps, approvals, triggers and revisions."""
    revision = playbook.published or draft
    reviews = list_open_reviews([playbook])
    context: dict[str, object] = {
        "playbook": playbook,
        "draft": draft,
        "reviews": reviews,
        "numbers_in_review": [review.revision.number for review in reviews],
        "revisions": playbook.revisions.select_related("created_by", "published_by").defer("content"),
        "may_edit": permissions.may_edit(person),
        "may_publish": permissions.may_publish(person),
        "may_drill": may_in_any_scope(person, DECLARE),
        "stale_reasons": list(upkeep.list_current_stale_reasons(playbook).values()),
    }
    if revision:
        context |= _build_definition_context(playbook, revision, person)
    return context


def build_revision_context(
    revision: Revision, person: Person, form: PublicationForm, error: ApplicationError | None = None
) -> dict[str, object]:
    """Return the context of a revision's page: its content, its diff and the publication form."""
    playbook = revision.playbook
    is_draft = revision.state == "draft"
    justifications = [{**reason, "at": datetime.fromisoformat(reason["at"])} for reason in revision.reasons]
    return {
        "playbook": playbook,
        "revision": revision,
        **_build_changes_context(revision),
        "form": form,
        "publish_error": error,
        "justifications": justifications,
        "may_edit": permissions.may_edit(person),
        "may_publish": permissions.may_publish(person),
        "is_live": playbook.published_id == revision.pk,
        "is_latest_draft": is_draft and revision == library.find_latest_draft(playbook),
        "review_card": preview_review(revision, by=person) if is_draft else None,
        "weakening": describe_weakening(revision, playbook) if is_draft else "",  # of the approval requirements
        "unsaved_tabs": publishing.list_unsaved_tabs(revision, person) if is_draft else [],
        **publishing.build_review_context(revision),
        **_build_definition_context(playbook, revision, person),
    }


def build_review_section(approval_request: ApprovalRequest, viewer: Person) -> dict[str, object] | None:
    """Return the diff for a review request's page, or None if the draft was edited or discarded since."""
    revision = find_reviewed_revision(approval_request)
    if revision is None or not permissions.may_read(viewer):
        return None
    return {"template": "playbooks/_review_section.html", "revision": revision, **_build_changes_context(revision)}


def _build_changes_context(revision: Revision) -> dict[str, object]:
    previous = revision.playbook.revisions.filter(number__lt=revision.number, state="published").first()
    diff = None
    if previous is not None:
        definitions = library.get_definition(previous), library.get_definition(revision)
        diff = diff_playbooks(*definitions, old_text=previous.content, new_text=revision.content)
    return {"previous_revision": previous, "diff": _build_diff_context(diff)}


def build_editor_context(
    playbook: Playbook | None, form: DraftForm, person: Person, error: ApplicationError | None
) -> dict[str, object]:
    """Return the context of the YAML editor, including the preview. `playbook` is None when creating a new one."""
    if playbook:
        preview_url = reverse("playbooks:preview", args=[playbook.slug])
        save_url = reverse("playbooks:draft", args=[playbook.slug])
        opened_revision_number = form["number"].value()  # empty if the playbook had no revision
        draft = library.find_latest_draft(playbook) if opened_revision_number else None
    else:
        preview_url = reverse("playbooks:preview_new")
        save_url = reverse("playbooks:create")
        draft = None
    form.fields["content"].widget.attrs |= LIVE_PREVIEW_ATTRS | {"hx-post": preview_url}
    conflicting_changes = error.extra.get("difference", ()) if error else ()  # set after an edit conflict
    return {
        "playbook": playbook,
        "sections": SECTIONS,
        "active_tab": "text",
        "form": form,
        "draft": draft,
        "save_error": error,
        "autosave_url": preview_url,  # the preview view also autosaves
        "conflicting_changes": presenters.build_change_rows(conflicting_changes),
        "action": save_url,
        **build_preview_context(playbook, form.text, person, form, error),
    }


def build_editor_header_context(playbook: Playbook, active_tab: str, person: Person) -> dict[str, object]:
    """Return the editor's header context for a page that belongs to another app."""
    return build_form_tab_context(playbook, drafts.get_editor_content(playbook).text, active_tab, person)


def build_form_tab_context(
    playbook: Playbook,
    content: str,
    active_tab: str,
    person: Person,
    form: BaseForm | None = None,
    error: ApplicationError | None = None,
) -> dict[str, object]:
    """Return the context that the step and section editors share. `content` includes the unsaved input."""
    return {
        "sections": SECTIONS,
        "active_tab": active_tab,
        "save_error": error,
        "conflicting_changes": presenters.build_change_rows(error.extra.get("difference", ())) if error else [],
        "draft": library.find_latest_draft(playbook),
        "is_form_tab": True,
        **build_preview_context(playbook, content, person, form, error),
    }


def _mark_steps_with_findings(steps: list[presenters.StepRow], findings: list[FindingRow]) -> None:
    """Mark each step with its worst finding, which is the first because errors are listed before warnings."""
    for step in steps:
        finding_states = (finding.state for finding in findings if finding.step == step.position)
        step.finding_state = next(finding_states, "")


def build_preview_context(
    playbook: Playbook | None,
    content: str,
    person: Person,
    form: BaseForm | None = None,
    error: ApplicationError | None = None,
) -> dict[str, object]:
    """Return the live preview of the YAML in `content`: lint findings, steps and the diff to the published revision.

    The errors of `form`, and the `error` from a failed save, are listed too.
    """
    draft = library.find_latest_draft(playbook) if playbook else None
    review_context = publishing.build_review_context(draft)
    matches_saved_draft = draft is not None and draft.content == content.replace("\r\n", "\n")

    catalogue = library.build_catalogue(person.organisation_id)
    published = playbook.published if playbook else None
    preview = drafts.build_preview(content, published, catalogue)
    editor_url = reverse("playbooks:draft", args=[playbook.slug]) if playbook else ""
    findings = presenters.build_finding_rows(preview, editor_url)
    valid_content = content if preview.definition else None
    has_parse_or_lint_errors = bool(preview.blocker_count)
    save_error = None if has_parse_or_lint_errors else error  # show only the more specific errors

    definition = preview.definition
    if definition is None and playbook:
        # While the input is invalid, the saved content supplies the steps and the inputs.
        definition = parse(drafts.get_editor_content(playbook).text)
    steps = []
    if definition:
        steps = presenters.build_step_rows(definition, get_role_names(person.organisation_id), catalogue)
    _mark_steps_with_findings(steps, findings)

    return {
        "playbook": playbook,
        "preview": preview,
        "findings": findings,
        "input_errors": _list_input_errors(form, save_error),
        **_build_message_context(definition, preview, person, form),
        **review_context,
        "is_in_review": matches_saved_draft and bool(review_context["review"]),  # saving an edit withdraws the review
        "steps": steps,
        "diff": _build_diff_context(preview.difference),
        "next_number": draft.number if draft else _get_next_revision_number(playbook),
        "may_publish": permissions.may_publish(person),
        "needs_review": _needs_review(playbook, valid_content, person),
    }


def _build_message_context(
    definition: Definition | None, preview: drafts.Preview, person: Person, form: BaseForm | None
) -> dict[str, object]:
    """Return the template placeholders and the message previews for the open editor: section, step or YAML.

    While the input is invalid, `preview.definition` is None and `definition` is the last saved one.
    """
    context: dict[str, object] = {"placeholders": list_placeholders(definition)}
    if definition is None:
        return context
    if isinstance(form, SectionForm):  # a section has no message previews
        return context
    if isinstance(form, StepForm):
        context["message_previews"] = message_previews.list_step_previews(form, person.organisation, definition)
    elif preview.definition:  # the YAML editor previews all messages, but only while its text is valid
        context["message_definition"] = definition
        context["message_templates"] = definition.messages
    return context


def _needs_review(playbook: Playbook | None, valid_content: str | None, person: Person) -> bool:
    """Return True if publishing needs a review.

    `valid_content` is the editor's YAML, or None if that does not parse, in which case the saved YAML is checked.
    """
    if playbook is not None:
        return needs_review(valid_content or drafts.get_editor_content(playbook).text, playbook, by=person)
    if valid_content is None:
        return False
    # The playbook does not exist yet, so an unsaved instance stands in for it.
    new_playbook = Playbook(organisation_id=person.organisation_id, slug=parse(valid_content).slug)
    return needs_review(valid_content, new_playbook, by=person)


def _list_input_errors(form: BaseForm | None, error: ApplicationError | None) -> list[FindingRow]:
    """Return the form's errors and the save error as findings in the blocking ("stop") state."""
    rows = []
    if form:
        rows += [FindingRow("stop", str(message), str(field.label)) for field in form for message in field.errors]
        rows += [FindingRow("stop", str(message)) for message in form.non_field_errors()]
    if error:
        rows.append(FindingRow("stop", error.message))
    return rows


def _build_definition_context(playbook: Playbook, revision: Revision, person: Person) -> dict[str, object]:
    definition = library.get_definition(revision)
    role_labels = get_role_names(playbook.organisation_id)
    steps = presenters.build_step_rows(definition, role_labels, library.build_host_catalogue(playbook.organisation_id))
    policies = predict_policies(person, [(revision, severity) for severity in SEVERITIES])
    return {
        "definition": definition,
        "steps": steps,
        "typical_seconds": sum(step.typical_seconds or 0 for step in steps),
        "rules": [
            {"severity": policy.situation.severity, "approvers": _format_policy(policy, role_labels), "policy": policy}
            for policy in policies
        ],
        "triggers": [presenters.describe_trigger(trigger) for trigger in definition.triggers],
    }


def _build_diff_context(diff: Difference | None) -> dict[str, object] | None:
    if diff is None:
        return None
    sentences = presenters.build_change_rows(diff.sentences)
    lines = presenters.build_diff_rows(diff)
    return {"sentences": sentences, "lines": lines, "is_empty": diff.is_empty}


def _get_next_revision_number(playbook: Playbook | None) -> int:
    if playbook is None:
        return 1
    latest = playbook.revisions.order_by("-number").first()
    return latest.number + 1 if latest else 1
