"""The one draft that every editor page reads and saves. Saving merges with changes that others made meanwhile."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import transaction

from apps.accounts.models import Organisation, Person
from apps.core.editing.forms import EditConflictError
from apps.core.editing.merge import Side
from apps.core.exceptions import ApplicationError
from apps.playbooks import library, lifecycle, permissions
from apps.playbooks.definition.field_names import standardise_text
from apps.playbooks.editor import merging
from apps.playbooks.editor.edit_text import set_fields
from apps.playbooks.lifecycle import review
from apps.playbooks.models import Playbook, Revision

STARTER_PLAYBOOK = """\
version: 1
slug: my-rollback
name: My rollback
approvals: {any_of: [incident-commander, technical-lead], due_minutes: 5}
steps:
  - name: Roll back to the target release
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Check the public URL
    check: {path: /, status: 200, within_seconds: 180}
"""


def get_content(playbook: Playbook) -> str:
    """Return the YAML of the latest draft, or else of the published revision, or else of the starter playbook."""
    return _get_content(playbook, library.find_latest_draft(playbook))


@transaction.atomic
def save(playbook: Playbook, *, by: Person, base: str, content: str, choices: Mapping[str, Side] | None = None) -> str:
    """Apply the changes from `base` to `content` to the draft, creating it if necessary. Return the draft's YAML.

    Raises `EditConflictError` for each field that someone else changed since `base`, unless `choices` has a side for
    it, and `InvalidInputError` if the playbook would be invalid. Nothing is saved then.
    """
    permissions.may_edit(by, playbook).raise_if_denied()
    if draft := library.find_latest_draft(playbook):
        review.lock_open_requests(draft)
    playbook = lifecycle.lock_playbook(playbook)
    draft = library.find_latest_draft(playbook)
    current = _get_content(playbook, draft)
    if current != base:
        revision = draft or playbook.published
        local = lifecycle.parse_content(content).content
        content, conflicts = merging.merge_yaml(
            base, local, current, revision.authors if revision else {}, choices or {}
        )
        if conflicts:
            raise EditConflictError(merging.describe_conflicts(conflicts, by))
    if content == current:
        return current
    if draft:
        return lifecycle.revise(draft, by=by, content=content, edits=draft.edits, is_autosave=True).content
    if lifecycle.parse_content(content).definition.slug != playbook.slug:
        raise lifecycle.build_slug_mismatch_error(playbook)
    return lifecycle.create_draft(playbook.organisation, by=by, content=content).content


def create(organisation: Organisation, *, by: Person, content: str) -> Revision:
    """Save a new playbook as a draft. Raises `ApplicationError` if the slug is taken."""
    definition = lifecycle.parse_content(content).definition
    if library.exists(organisation.pk, definition.slug):
        raise ApplicationError(
            f"A playbook with the slug “{definition.slug}” already exists. Edit that playbook or use a different slug."
        )
    return lifecycle.create_draft(organisation, by=by, content=content)


def _get_content(playbook: Playbook, draft: Revision | None) -> str:
    if draft:
        return draft.content
    if playbook.published:
        return standardise_text(playbook.published.content)
    return set_fields(STARTER_PLAYBOOK, {"slug": playbook.slug, "name": playbook.name})  # its only draft was discarded
