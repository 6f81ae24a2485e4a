"""Autosaves edits to a working copy. They change no revision, review or publication until they are committed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Any

from django.db import transaction

from apps.accounts.models import Person
from apps.core.editing.forms import ConflictRow, EditConflictError
from apps.core.editing.merge import Conflict, Merger, Side
from apps.core.exceptions import ApplicationError
from apps.incidents.permissions import may_lead
from apps.postmortems import events, lifecycle
from apps.postmortems.models import SECTION_TITLES, Postmortem, PostmortemRevision, WorkingCopy
from apps.timeline.audit_log import record_event
from rollback_portal.text import join_names


def has_edits(postmortem: Postmortem) -> bool:
    return WorkingCopy.objects.filter(postmortem=postmortem).exists()


def get_content(postmortem: Postmortem) -> dict[str, Any]:
    """Return the latest revision's content with the autosaved edits."""
    return {**lifecycle.get_content(postmortem.latest_revision), **_load(postmortem).edits}


@transaction.atomic
def save(
    postmortem: Postmortem,
    *,
    by: Person,
    base: Mapping[str, Any],
    changes: Mapping[str, Any],
    choices: Mapping[str, Side],
) -> dict[str, Any]:
    """Merge the user's `changes` to `base` into the working copy, and return its content. Records no audit event.

    Raises `EditConflictError` for sections that someone else also changed and `choices` does not settle.
    """
    postmortem = lifecycle.lock(postmortem)
    may_lead(by, postmortem.incident).raise_if_denied()
    copy = _load(postmortem)
    latest = postmortem.latest_revision
    committed = lifecycle.get_content(latest)
    stored = {**committed, **copy.edits}
    merger = Merger(choices)
    content = lifecycle.merge_content(base, lifecycle.clean_changes(postmortem, changes), stored, merger)
    if merger.conflicts:
        raise EditConflictError([_describe_conflict(conflict, copy, latest, by) for conflict in merger.conflicts])
    if copy.base != latest:  # the API has added a revision, which may have changed the edited fields too
        rebased = lifecycle.merge_changes(copy.base, latest, {name: content[name] for name in copy.edits}, merger, by)
        content |= {name: rebased[name] for name in copy.edits}

    copy.base = latest
    copy.edits = {name: value for name, value in content.items() if value != committed[name]}
    copy.author_ids |= {name: str(by.pk) for name in copy.edits if content[name] != stored[name]}
    if copy.edits:
        copy.save()
    else:
        WorkingCopy.objects.filter(postmortem=postmortem).delete()
    return content


@transaction.atomic
def commit(
    postmortem: Postmortem, *, by: Person, expected_content: Mapping[str, Any], expected_state: str
) -> PostmortemRevision:
    """Turn the working copy into a revision, and return the latest one.

    Raises what `lifecycle.revise` raises, and `ApplicationError` if it has text that the user has not seen.
    """
    postmortem = lifecycle.lock(postmortem)
    content = get_content(postmortem)
    if unseen := [title for name, title in SECTION_TITLES.items() if content[name] != expected_content[name]]:
        raise ApplicationError(
            f"There are newer edits to {join_names(unseen, 'and')}. Your edits are saved in the draft, but no revision "
            "was created. Read the merged text and try again.",
            code="changed_meanwhile",
        )
    copy = _load(postmortem)
    revision = lifecycle.revise(
        postmortem,
        by=by,
        based_on=copy.base.number,
        changes=copy.edits,
        expected_state=expected_state,
        writer=_find_main_writer(copy),
    )
    WorkingCopy.objects.filter(postmortem=postmortem).delete()
    return revision


def _find_main_writer(copy: WorkingCopy) -> Person | None:
    """Return who added the most words, counting each section for its last editor. None if no text was edited."""
    word_counts: Counter[str] = Counter()
    for name in SECTION_TITLES:
        if name in copy.edits:
            added_words = Counter(copy.edits[name].split()) - Counter(getattr(copy.base, name).split())
            word_counts[copy.author_ids[name]] += added_words.total()
    return Person.objects.get(pk=word_counts.most_common(1)[0][0]) if word_counts else None


@transaction.atomic
def discard(postmortem: Postmortem, *, by: Person, expected_content: Mapping[str, Any]) -> None:
    """Delete the working copy. Raises `ApplicationError` if it has edits that the user has not seen."""
    postmortem = lifecycle.lock(postmortem)
    may_lead(by, postmortem.incident).raise_if_denied()
    copy = _load(postmortem)
    if any(value != expected_content[name] for name, value in copy.edits.items()):
        raise ApplicationError("The post-mortem has newer edits, so nothing was discarded. Read them and try again.")
    if copy.edits:
        copy.delete()
        record_event(events.EDITS_DISCARDED, postmortem, by=by, incident=postmortem.incident_id)


def _load(postmortem: Postmortem) -> WorkingCopy:
    """Return the working copy, or an unsaved one without edits."""
    return WorkingCopy.objects.filter(postmortem=postmortem).first() or WorkingCopy(
        organisation_id=postmortem.organisation_id, postmortem=postmortem, base=postmortem.latest_revision
    )


def _describe_conflict(
    conflict: Conflict, copy: WorkingCopy, latest: PostmortemRevision, viewer: Person
) -> ConflictRow:
    name = str(conflict.path[0])
    if name not in copy.edits:
        return lifecycle.describe_conflict(conflict, latest, viewer)
    author = Person.objects.get(pk=copy.author_ids[name])
    return ConflictRow(
        conflict.key, SECTION_TITLES[name], conflict.local, conflict.remote, author.name, is_own=author == viewer
    )
