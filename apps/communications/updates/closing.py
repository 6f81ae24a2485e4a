"""The last word: whoever was told that something is wrong is told that it is over."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, Subquery
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.checklists import lifecycle
from apps.communications.models import Update, WaitingUpdate
from apps.communications.status_words import ENDED_WHILE_FAILING, PHASES
from apps.communications.updates import approval, playbook_words
from apps.communications.updates.fact_check import losses_of
from apps.communications.updates.posting import hold, tell
from apps.incidents.events import RESOLVED
from apps.incidents.health import health
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now
from apps.timeline.models import Event, Visibility

MISSED = timedelta(hours=1)
SUMMARY_WITHIN = timedelta(hours=24)
OVER = IncidentState.RESOLVED


def say_what_is_over() -> int:
    """Write the last word of every incident that was resolved without one; returns how many. Safe to repeat."""
    outside = Update.objects.filter(incident=OuterRef("pk")).exclude(audience=Visibility.INTERNAL)
    waiting = WaitingUpdate.objects.filter(incident=OuterRef("pk"), phase=OVER)
    rows = Incident.objects.filter(state=OVER, resolved_at__gt=Now() - MISSED)
    last_word = Subquery(outside.order_by("audience", "-created_at").values("phase")[:1])  # public before stakeholder
    opened = Exists(playbook_words.opened_entries().filter(rollback__incident=OuterRef("pk")))
    silent = rows.filter(Exists(outside) | opened, ~Exists(waiting)).annotate(last_word=last_word)
    silent = silent.filter(Q(last_word=None) | ~Q(last_word=OVER))
    return sum(say_it_is_over(incident) for incident in silent)


@transaction.atomic
def say_it_is_over(incident: Incident) -> int:
    """Tell the widest audience that heard of it, in the name of who resolved it. Returns 1 when it was news."""
    found = hold(incident.pk, incident.organisation_id)
    told = found.updates.exclude(audience=Visibility.INTERNAL)
    heard = set(told.values_list("audience", flat=True))
    heard |= {Visibility.PUBLIC} if playbook_words.entries_opened(found) else set()
    audience = Visibility.PUBLIC if Visibility.PUBLIC in heard else Visibility.STAKEHOLDER
    newest = told.filter(audience=audience).order_by("-created_at").first()  # it may have been reopened since the first
    if found.state != OVER or not heard or (newest and newest.phase == OVER):
        return 0
    given = {"audience": str(audience), "phase": str(OVER), "text": _last_words(found)}
    by = _who_resolved(found)
    ruling = approval.ruling_about(found, audience)
    _owe(found)
    if ruling and isinstance(by, Person):
        approval.ask(found, given, by=by, next_update_minutes=None, ruling=ruling)
    elif not ruling:
        tell(found, given, by=by, next_update_minutes=None)
    return int(not ruling or isinstance(by, Person))


def _last_words(incident: Incident) -> str:
    """Return that it is over; that it works again only where the newest measurement does not deny it."""
    return ENDED_WHILE_FAILING if health(incident.environment).state == "broken" else PHASES[OVER]


def _owe(incident: Incident) -> None:
    """Open what those outside are owed now: the summary within a day, and word of what was lost."""
    due_at = database_now() + SUMMARY_WITHIN
    items = [{"text": "Send the summary: what happened, what was done, what follows and by when.", "due_at": due_at}]
    for loss in losses_of(incident)[:5]:
        items.append({"text": f"Tell those affected what was lost: {loss}"[:500], "due_at": due_at})
    lifecycle.open_for(incident, None, "What those outside are owed", items, by=SYSTEM)


def _who_resolved(incident: Incident) -> Any:
    event = Event.objects.filter(incident=incident, kind=RESOLVED.name).select_related("actor").order_by("-id").first()
    return event.actor if event and event.actor else SYSTEM
