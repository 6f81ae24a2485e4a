"""The states of a postmortem and the only moves between them. Whoever changes its words makes it a draft again."""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.db.models import TextChoices

from apps.timeline.exceptions import Refused

if TYPE_CHECKING:
    from apps.postmortems.models import Postmortem


class PostmortemState(TextChoices):
    """Where a postmortem is."""

    DRAFT = "draft", "Draft"
    REVIEWED = "reviewed", "Reviewed"
    PUBLISHED = "published", "Published"


S = PostmortemState

MOVES: dict[str, frozenset[str]] = {
    S.DRAFT: frozenset({S.REVIEWED}),
    S.REVIEWED: frozenset({S.DRAFT, S.PUBLISHED}),
    S.PUBLISHED: frozenset({S.DRAFT}),
}


def move(postmortem: Postmortem, to: str) -> None:
    """Give the postmortem its new state; the caller saves it. Raises Refused with a sentence."""
    if to not in MOVES[postmortem.state]:
        here = S(postmortem.state)
        first = " Somebody else has to read it first." if here == S.DRAFT else ""
        raise Refused(f"This post-mortem is {here.label.lower()}. Nothing was changed.{first}", state=here.value)
    postmortem.state = to
