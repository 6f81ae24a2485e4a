"""Template contexts for the playbook pages. These functions do not write to the database."""

from __future__ import annotations

from datetime import datetime

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.rules import PolicyDecision, format_approvers, list_approver_roles
from apps.core.exceptions import ApplicationError
from apps.core.list_pages import ListPage
from apps.playbooks import defaults, library, permissions
from apps.playbooks.definition.labelled_text import with_labels
from apps.playbooks.definition.playbook import SEVERITIES
from apps.playbooks.editor.forms import PublicationForm
from apps.playbooks.editor.reference_names import ReferenceNames
from apps.playbooks.file_format.difference import Difference, diff_playbooks
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.lifecycle.review import (
    describe_weakening,
    find_reviewed_revision,
    list_open_reviews,
    may_submit,
    preview_review,
)
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views import presenters, publishing
from apps.playbooks.views.run_approvers import predict_policies

LISTED_SEVERITY = "P1"  # also the default of a dry run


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
        **_build_changes_context(revision, person),
        "form": form,
        "publish_error": with_labels(error.message) if error else "",
        "justifications": justifications,
        "may_edit": permissions.may_edit(person),
        "may_publish": permissions.may_publish(person),
        "is_live": playbook.published_id == revision.pk,
        "is_latest_draft": is_draft and revision == library.find_latest_draft(playbook),
        "submission_blocker": may_submit(revision, by=person).reason if is_draft else "",
        "review_card": preview_review(revision, by=person) if is_draft else None,
        "weakening": describe_weakening(revision, playbook) if is_draft else "",  # of the approval requirements
        **publishing.build_review_context(revision),
        **_build_definition_context(playbook, revision, person),
    }


def build_review_section(approval_request: ApprovalRequest, viewer: Person) -> dict[str, object] | None:
    """Return the diff for a review request's page, or None if the draft was edited or discarded since."""
    revision = find_reviewed_revision(approval_request)
    if revision is None or not permissions.may_read(viewer):
        return None
    return {
        "template": "playbooks/_review_section.html",
        "revision": revision,
        **_build_changes_context(revision, viewer),
    }


def _build_changes_context(revision: Revision, viewer: Person) -> dict[str, object]:
    previous = revision.playbook.revisions.filter(number__lt=revision.number, state="published").first()
    old, old_text = (library.get_definition(previous), previous.content) if previous else (None, None)
    diff = diff_playbooks(old, library.get_definition(revision), old_text=old_text, new_text=revision.content)
    return {
        "previous_revision": previous,
        "diff": build_diff_context(diff, viewer),
        "default_changes": defaults.describe_publication(revision, viewer) if revision.state == "draft" else [],
    }


def _build_definition_context(playbook: Playbook, revision: Revision, person: Person) -> dict[str, object]:
    definition = library.get_definition(revision)
    role_labels = get_role_names(playbook.organisation_id)
    steps = presenters.build_step_rows(definition, role_labels, library.build_host_catalogue(playbook.organisation_id))
    policies = predict_policies(person, [(revision, severity) for severity in SEVERITIES])
    return {
        "definition": definition,
        "steps": steps,
        "checklists": [
            (checklist, [(item, role_labels.get(item.role, item.role)) for item in checklist.items])
            for checklist in definition.checklists
        ],
        "typical_seconds": sum(step.typical_seconds or 0 for step in steps),
        "rules": [
            {"severity": policy.situation.severity, "approvers": _format_policy(policy, role_labels), "policy": policy}
            for policy in policies
        ],
        "triggers": [presenters.describe_trigger(trigger) for trigger in definition.triggers],
    }


def build_diff_context(diff: Difference | None, viewer: Person) -> dict[str, object] | None:
    if diff is None:
        return None
    organisation_id = viewer.organisation_id
    approver_roles = list_approver_roles(organisation_id) if diff.old is None else ()  # a first revision's baseline
    changes = diff.list_changes(get_role_names(organisation_id), approver_roles, ReferenceNames(viewer).get_name)
    rows = [(change, presenters.split_values(change)) for change in changes]
    risky_rows = [row for row in rows if row[0].risk]
    return {"rows": rows, "risky_rows": risky_rows, "lines": presenters.build_diff_rows(diff)}
