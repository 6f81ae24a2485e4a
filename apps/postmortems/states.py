"""Postmortem states and their allowed transitions. Any edit returns a postmortem to draft."""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.db.models import TextChoices

from apps.core.exceptions import ApplicationError

if TYPE_CHECKING:
    from apps.postmortems.models import Postmortem


class PostmortemState(TextChoices):
    """The review state of a postmortem."""

    DRAFT = "draft", "Draft"
    REVIEWED = "reviewed", "Reviewed"
    PUBLISHED = "published", "Published"


S = PostmortemState

TRANSITIONS: dict[str, frozenset[str]] = {
    S.DRAFT: frozenset({S.REVIEWED}),
    S.REVIEWED: frozenset({S.DRAFT, S.PUBLISHED}),
    S.PUBLISHED: frozenset({S.DRAFT}),
}


def transition(postmortem: Postmortem, new_state: str) -> None:
    """Set the new state without saving. Raises `ApplicationError` if the transition is not allowed."""
    if new_state not in TRANSITIONS[postmortem.state]:
        current = PostmortemState(postmortem.state)
        review_hint = " Another user must review it first." if current == PostmortemState.DRAFT else ""
        raise ApplicationError(
            f"This action is not available for a {current.label.lower()} post-mortem. Nothing was "
            f"changed.{review_hint}",
            state=current.value,
        )
    postmortem.state = new_state
