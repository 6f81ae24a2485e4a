"""Template contexts for publishing a draft: its review state, and what to check before publishing."""

from __future__ import annotations

from django.utils.text import Truncator

from apps.playbooks import library
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.lifecycle import review
from apps.playbooks.models import Revision

MAX_SUGGESTED_DESCRIPTION_LENGTH = 300


def build_review_context(revision: Revision | None) -> dict[str, object]:
    """Return a draft's open review, or else how its last review request ended."""
    if revision is None or revision.state != "draft":
        return {"review": None}
    latest_request = review.find_latest_request(revision)
    state = latest_request.state if latest_request else ""
    return {
        "review": review.find_open_review(revision) if state == "open" else None,
        "last_review_state": state,
        "rejecting_vote": review.find_rejecting_vote(revision) if state == "rejected" else None,
    }


def suggest_change_description(revision: Revision) -> str:
    """Summarise the changes since the published revision. Returns "" if the definition is unchanged."""
    published = revision.playbook.published
    if published is None:
        return "First revision."
    changes = diff_playbooks(library.get_definition(published), library.get_definition(revision)).sentences
    summary = " ".join(f"{change.rstrip('.')}." for change in changes)
    printable_summary = "".join(character if character.isprintable() else " " for character in summary)
    return Truncator(printable_summary).chars(MAX_SUGGESTED_DESCRIPTION_LENGTH)
