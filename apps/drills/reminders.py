"""Tell the chat, and by mail who leads, that a drill is near or was missed: each once, through the outbox."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.time_zones import zone_of
from apps.communications.notifications.scoped_channels import connection_of
from apps.communications.outbox.outbox import put
from apps.drills.models import Drill
from apps.drills.upcoming import Coming, coming
from apps.incidents.next_step import Promise

SOON = timedelta(days=7)
TOLD_LATE = timedelta(days=30)  # whoever has not practised for longer knows it; the page goes on saying so


def remind() -> int:
    """Remind every organisation of its drills. Returns how many messages are new; safe to do twice."""
    return sum(_remind(organisation) for organisation in Organisation.objects.all())


def promises(organisation_id: UUID) -> list[Promise]:
    """Return the planned drills of the next days that somebody leads: the others are nobody's promise."""
    until = timezone.localdate() + SOON
    rows = Drill.objects.filter(organisation_id=organisation_id, state="planned", leader__isnull=False, day__lte=until)
    return [
        Promise(f"Drill: {one.playbook.name}", _begins(one.day, one.organisation), one.leader.name, _address())
        for one in rows.select_related("playbook", "leader", "organisation")
        if one.leader
    ]


def _remind(organisation: Organisation) -> int:
    today = timezone.localdate(timezone=zone_of(organisation))
    due = [one for one in coming(organisation) if today - TOLD_LATE <= one.day <= today + SOON]
    waiting = [one for one in due if one.drill is None or one.drill.state == "planned"]
    return sum(_tell(organisation, one, today) for one in waiting)


def _tell(organisation: Organisation, one: Coming, today: date) -> int:
    late = one.day < today
    when = f"was to be practised on {one.day:%d %B}, and was not" if late else f"is practised on {one.day:%A, %d %B}"
    who = f"{one.leader.name} leads." if one.leader else "Nobody leads it yet."
    text = f"“{one.playbook.name}” {when}. {who}\n{settings.BASE_URL}{_address()}"
    about: dict[str, Any] = {"reason": f"drill-{'late' if late else 'soon'}:{one.playbook.pk}:{one.day}"}
    chat = connection_of("chat", None, organisation.pk)
    made = put(chat, text, **about) if chat else 0
    mail = connection_of("mail", None, organisation.pk) if one.leader and one.leader.email else None
    to = [one.leader.email] if one.leader else []
    return made + (put(mail, text, subject=f"Drill: {one.playbook.name}"[:200], recipients=to, **about) if mail else 0)


def _begins(day: date, organisation: Organisation) -> datetime:
    return datetime.combine(day, time(9), zone_of(organisation))


def _address() -> str:
    return reverse("drills:drills")
