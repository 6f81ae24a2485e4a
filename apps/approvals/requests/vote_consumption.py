"""Lets Postgres count the votes once more at the moment of the deed, and mark them as used."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from django.db import DatabaseError, connection, transaction

from apps.approvals.models import Question
from apps.timeline.exceptions import Refused

REJECTED = "RG010"
VOTES_MISSING = "RG018"


def consume(question: Question) -> None:
    """Consume the votes that grant `question`, inside the deciding transaction. Raises what `counted_anew` raises."""
    with counted_anew(question), connection.cursor() as cursor:
        cursor.execute(
            "SELECT consume_votes(%s, %s, %s)", [question.organisation_id, question.pk, question.content_hash]
        )


@contextmanager
def counted_anew(question: Question) -> Iterator[None]:
    """Do within what has Postgres count the votes.

    Raises Refused when one of them no longer counts: its person was deactivated or has lost the role since.
    """
    try:
        with transaction.atomic():
            yield
    except DatabaseError as refused:
        code = getattr(refused.__cause__, "sqlstate", "")
        if code not in (REJECTED, VOTES_MISSING):
            raise
        raise Refused(
            "An earlier approval stopped counting at this very moment: its person left or lost the role. "
            "Your vote was not taken. Vote again; the page then names who else must approve.",
            code="votes_missing",
            state=question.state,
        ) from refused
