"""Tells a correction where the first words went: a chat shows the new ones in place, a pager gets a note.

Mails stay as they are, and nobody is mailed again for a slip.
"""

from __future__ import annotations

from django.db import transaction

from apps.communications.models import LivingNotice, Notice, Shows
from apps.communications.outbox.formats import conversing
from apps.communications.outbox.outbox import CORRECTED, put
from apps.timeline.clock import database_now
from apps.timeline.models import Event


@transaction.atomic
def put_right_update(event: Event) -> int:
    """Give each message of a corrected update its new words, also those that still wait. Returns how many."""
    before, after = event.revises.details["text"] if event.revises else "", event.details["text"]
    rows = Notice.objects.filter(
        organisation_id=event.organisation_id, update__pk=event.subject_id, connection__isnull=False
    )
    found = [
        notice
        for notice in rows.select_for_update(of=("self",)).select_related("connection")
        if before and before in notice.text and (notice.state == "waiting" or conversing(notice.through))
    ]
    for notice in found:
        notice.text = notice.text.replace(before, after)
        notice.save(update_fields=["text"])
        if notice.state != "waiting":
            LivingNotice.objects.update_or_create(
                organisation_id=notice.organisation_id, notice=notice, shows=Shows.INCIDENT,
                defaults={"said": "", "look_at": database_now()},
            )  # fmt: skip
    return len(found)


def tell_pagers(event: Event) -> int:
    """Write on the pages of an incident that its title or severity is another now. Returns how many are new."""
    rows = Notice.objects.filter(incident=event.incident_id, reason__startswith="alarm:", state="delivered")
    sent = rows.filter(connection__isnull=False).select_related("connection")
    pagers = {one.through for one in sent if not conversing(one.through)}
    return sum(bool(put(one, event.text, reason=f"{CORRECTED}{event.pk}", incident=event.incident)) for one in pagers)
